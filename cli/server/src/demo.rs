//! Starts `rialto demo` and prints its error.

use std::process::ExitCode;

/// Must be called while the process has one thread.
pub(crate) fn run(arguments: rialto_demo::Arguments) -> ExitCode {
    // The demo's applications and load generator hold many sockets.
    crate::serve::open_files::raise_limit();
    rialto_demo::run(arguments).unwrap_or_else(|error| {
        rialto_client::print::note(&format!("rialto demo: {error:#}"));
        ExitCode::FAILURE
    })
}
