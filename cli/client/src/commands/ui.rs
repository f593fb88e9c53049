//! `ui`: prints a sign-in link for the web UI.

use crate::limits;
use rialto_types::duration;

use super::ApiOptions;
use crate::failure::{CliError, Exit};
use crate::print;

/// Print a single-use link that opens the web UI and signs in
///
/// The code is in the URL fragment, which browsers never send to a server, so it is not logged.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let (client, printer) = arguments.api.client_and_printer()?;
    let code = client.create_sign_in_code().await?;
    let ttl = duration::format(limits::SIGN_IN_CODE_TTL);
    print::note(&format!("Valid once, for {ttl}, at the control plane node that issued it:"));
    printer.print(&code, |_| format!("{}/{}\n", client.server(), code.fragment))?;
    Ok(Exit::Done)
}
