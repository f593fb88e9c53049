//! `probe-names`: checks that this machine's resolver forwards federated names.

use std::path::Path;

use rialto_agent::kubernetes::diagnose::names;
use rialto_client::failure::CliError;

use crate::limits;

/// Queries several times, each from a new port, so as to reach all of the cluster's DNS servers.
pub(crate) async fn run() -> Result<(), CliError> {
    for _ in 0..limits::DNS_PROBE_COUNT {
        let status = names::query(Path::new(names::RESOLVER_FILE)).await;
        let what = match status.map_err(|error| CliError::failed(error.to_string()))? {
            names::ForwardingStatus::Forwarded => continue,
            names::ForwardingStatus::NxDomain => "does not know clusterset.local".to_owned(),
            names::ForwardingStatus::Refused(code) => format!("answered with code {code}"),
        };
        return Err(CliError::failed(format!("this machine's resolver {what}")));
    }
    Ok(())
}
