//! Confirmation for destructive commands: prints the plan, and prompts on a terminal.

use std::io::{self, IsTerminal as _, Write as _};

use anyhow::ensure;
use nix::unistd::geteuid;

use crate::failure::CliError;
use crate::print;

#[derive(Debug, Clone, Copy, clap::Args)]
pub struct ConfirmOptions {
    /// Do not ask for confirmation; implied unless stdin and stderr are terminals
    #[arg(short, long)]
    yes: bool,
}

impl ConfirmOptions {
    pub fn ask(self, plan: &str) -> Result<(), CliError> {
        print::note(plan);
        if self.yes || !io::stdin().is_terminal() || !io::stderr().is_terminal() {
            return Ok(());
        }
        if prompt().is_ok_and(|answer| matches!(answer.to_lowercase().as_str(), "y" | "yes")) {
            return Ok(());
        }
        Err(CliError::failed("not confirmed; nothing was changed"))
    }
}

/// The confirmation of commands that change this machine. Unlike [`ConfirmOptions`], it is never
/// implied, and declining is not an error.
#[derive(Debug, clap::Args)]
pub(crate) struct RootConfirmOptions {
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

impl RootConfirmOptions {
    pub(crate) fn ask(&self, plan: &str) -> anyhow::Result<bool> {
        print::note(plan);
        ensure!(
            self.yes || io::stdin().is_terminal(),
            "nothing was done: pass `--yes` when stdin is not a terminal"
        );
        ensure!(geteuid().is_root(), "this needs root: run it with `sudo`");
        Ok(self.yes || matches!(prompt()?.as_str(), "y" | "Y" | "yes"))
    }
}

fn prompt() -> io::Result<String> {
    write!(io::stderr(), "Continue? [y/N] ")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(answer.trim().to_owned())
}
