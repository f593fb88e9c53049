//! Confirmation for destructive commands: prints the plan, and prompts on a terminal.

use std::io::{self, IsTerminal as _, Write as _};

use crate::failure::CliError;
use crate::print;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct ConfirmOptions {
    /// Do not ask for confirmation; implied unless stdin and stderr are terminals
    #[arg(short, long)]
    yes: bool,
}

impl ConfirmOptions {
    pub(crate) fn ask(self, plan: &str) -> Result<(), CliError> {
        print::note(plan);
        if self.yes || !io::stdin().is_terminal() || !io::stderr().is_terminal() {
            return Ok(());
        }
        let mut answer = String::new();
        let asked = write!(io::stderr(), "Continue? [y/N] ");
        let is_read = asked.and_then(|()| io::stdin().read_line(&mut answer)).is_ok();
        if is_read && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes") {
            return Ok(());
        }
        Err(CliError::failed("not confirmed; nothing was changed"))
    }
}
