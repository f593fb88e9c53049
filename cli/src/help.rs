//! Groups the commands in the top-level help by task. `-h` fits one screen, and `--help` describes
//! every command.

use std::ffi::OsString;

use clap::{Command, Parser};

/// The commands of an ordinary day, which come first.
const EVERYDAY: [&str; 12] = [
    "demo", "join", "status", "check", "get", "describe", "apply", "top", "tap", "explain",
    "shift", "ui",
];

const GROUPS: [(&str, &[&str]); 8] = [
    ("Configuration", &["validate", "plan", "delete", "history", "revert", "import", "suggest"]),
    ("Traffic", &["rollout", "unshift", "drain", "undrain", "fault", "rehearse"]),
    ("Access", &["login", "logout", "context", "token", "auth", "who-can-call", "audit"]),
    ("Clusters", &["install", "uninstall", "leave", "register", "deregister"]),
    ("Control plane", &["members", "upgrade", "backup", "restore", "recover", "rotate"]),
    ("Servers", &["bridge", "node", "agent", "gateway", "edge", "dns", "reload"]),
    ("Support", &["explain-code", "support", "version"]),
    ("Tools", &["completion", "generate"]),
];

const TEMPLATE: &str = "\
{about-with-newline}
{usage-heading} {usage}

{before-help}Options:
{options}{after-help}";

/// The width of the column of names.
const NAME_WIDTH: usize = 14;

/// Like `Parser::parse_from`, with the grouped help.
pub(crate) fn parse<T: Parser>(words: Vec<OsString>) -> T {
    let mut root = grouped(T::command());
    let parsed = root.try_get_matches_from_mut(words).and_then(|mut matches| {
        T::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut root))
    });
    parsed.unwrap_or_else(|error| error.exit())
}

fn grouped(root: Command) -> Command {
    let style = root.get_styles().get_header();
    let heading = |title: &str| format!("{style}{title}:{style:#}\n");
    let describe = |names: &[&str]| -> String {
        let line = |command: &Command| {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            format!("  {:NAME_WIDTH$}{about}\n", command.get_name())
        };
        find(&root, names).into_iter().map(line).collect()
    };
    let everyday = heading("Everyday commands") + &describe(&EVERYDAY);
    let (mut short, mut long) = (everyday.clone() + "\n" + &heading("More commands"), everyday);
    for (title, names) in GROUPS {
        let found: Vec<&str> = find(&root, names).into_iter().map(Command::get_name).collect();
        // Only Linux has the servers.
        if !found.is_empty() {
            short += &format!("  {title:NAME_WIDTH$} {}\n", found.join(", "));
            long += &format!("\n{}{}", heading(&format!("{title} commands")), describe(names));
        }
    }
    let [short, long] = [short, long].map(|text| text.trim_end().to_owned());
    root.help_template(TEMPLATE).before_help(short).before_long_help(long)
}

fn find<'a>(root: &'a Command, names: &[&str]) -> Vec<&'a Command> {
    names.iter().filter_map(|name| root.find_subcommand(name)).collect()
}

#[cfg(test)]
mod tests;
