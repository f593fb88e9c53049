use clap::CommandFactory as _;

use super::*;
use crate::Arguments;

#[test]
fn every_command_is_in_one_group() {
    let root = Arguments::command();
    let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
    let mut commands: Vec<&str> = visible.map(Command::get_name).collect();
    let grouped = GROUPS.iter().flat_map(|(_, names)| names.iter().copied());
    let mut listed: Vec<&str> = EVERYDAY.into_iter().chain(grouped).collect();
    commands.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, commands);
}

#[test]
fn the_everyday_commands_are_on_the_first_screen() {
    let mut root = grouped(Arguments::command());
    for help in [root.render_help(), root.render_long_help()].map(|help| help.to_string()) {
        let screen: Vec<&str> = help.lines().take(24).collect();
        for name in EVERYDAY {
            assert!(screen.iter().any(|line| line.starts_with(&format!("  {name} "))), "{help}");
        }
    }
}
