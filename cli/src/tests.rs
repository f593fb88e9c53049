use clap::CommandFactory as _;

use super::*;

/// Every command, option and argument that people see, as `rialto VERB: NAME`.
fn silent(command: &clap::Command, path: &str, found: &mut Vec<String>) {
    let path = format!("{path}{}", command.get_name());
    if command.is_hide_set() {
        return;
    }
    if command.get_about().is_none() {
        found.push(path.clone());
    }
    let arguments = command.get_arguments().filter(|argument| !argument.is_hide_set());
    let arguments = arguments.filter(|argument| argument.get_help().is_none());
    found.extend(arguments.map(|argument| format!("{path}: {}", argument.get_id())));
    for inner in command.get_subcommands() {
        silent(inner, &format!("{path} "), found);
    }
}

#[test]
fn every_command_and_argument_says_what_it_is() {
    let mut found = Vec::new();
    silent(&Arguments::command(), "", &mut found);
    assert!(found.is_empty(), "no help for {found:#?}");
}

/// The command lines that help texts show, without what a shell does with them.
fn examples(command: &clap::Command) -> Vec<String> {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let shown = help.lines().filter_map(|line| line.strip_prefix("  "));
    let own = shown.map(|line| line.split(['>', '|']).next().unwrap_or(line).to_owned());
    own.chain(command.get_subcommands().flat_map(examples)).collect()
}

#[test]
fn every_example_of_a_help_text_is_understood() {
    let examples = examples(&Arguments::command());
    assert!(examples.len() > 20, "{examples:?}");
    for example in examples {
        // What stands in quotes is one word.
        let parts = example.split('\'').enumerate();
        let words = parts.flat_map(|(at, part)| match at % 2 {
            0 => part.split_whitespace().map(str::to_owned).collect(),
            _ => vec![part.to_owned()],
        });
        let arguments = client::reorder_common_options(words.map(Into::into));
        if let Err(error) = Arguments::try_parse_from(arguments) {
            panic!("{example}: {error}");
        }
    }
}
