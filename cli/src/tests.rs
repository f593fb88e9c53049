use super::*;

/// Every visible command, option and argument, as `rialto COMMAND: NAME`.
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
fn every_command_and_argument_has_help_text() {
    let mut found = Vec::new();
    silent(&Arguments::command(), "", &mut found);
    assert!(found.is_empty(), "no help for {found:#?}");
}

/// The example command lines in help texts, without shell syntax.
fn examples(command: &clap::Command) -> Vec<String> {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let shown = help.lines().filter_map(|line| line.strip_prefix("  "));
    let own = shown.map(|line| line.split(['>', '|']).next().unwrap_or(line).to_owned());
    own.chain(command.get_subcommands().flat_map(examples)).collect()
}

#[test]
fn every_help_example_parses() {
    let examples = examples(&Arguments::command());
    assert!(examples.len() > 20, "{examples:?}");
    for example in examples {
        // Quoted text is one argument.
        let parts = example.split('\'').enumerate();
        let words = parts.flat_map(|(at, part)| match at % 2 {
            0 => part.split_whitespace().map(str::to_owned).collect(),
            _ => vec![part.to_owned()],
        });
        let arguments = commands::reorder_common_options(words.map(Into::into));
        if let Err(error) = Arguments::try_parse_from(arguments) {
            panic!("{example}: {error}");
        }
    }
}

#[test]
fn context_stays_the_kubeconfigs_in_commands_that_reach_kubernetes() {
    for command in ["join", "uninstall"] {
        let line = format!("rialto --context prod {command} kubernetes east --context kind");
        let arguments = commands::reorder_common_options(line.split(' ').map(Into::into));
        let parsed = format!("{:?}", Arguments::try_parse_from(arguments).expect("valid"));
        assert!(parsed.contains("rialto_context: Some(\"prod\")"), "{parsed}");
        assert!(parsed.contains(" context: Some(\"kind\")"), "{parsed}");
    }
}
