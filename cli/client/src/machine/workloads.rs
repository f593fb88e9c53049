//! The options of `join machine` that become a host's first workloads file.

use std::num::NonZeroU16;

use rialto_types::id::{AccountName, Namespace, ServiceName};
use rialto_types::resource::service::AppProtocol;

const HEADER: &str = "\
# This host's callers and services; read every second. Servers listen on 127.0.0.1. Such as:
#
# callers:
# - {user: www-data, namespace: books, account: storefront}
# services:
# - {namespace: books, name: details, export: true, ports: [{port: 9080, protocol: http}]}
";

/// Each value is an item of the file.
#[derive(Debug, Default, clap::Args)]
pub struct WorkloadOptions {
    /// On a host, give a Unix user an identity; `*` is every other user; may be repeated
    #[arg(long = "caller", value_name = "USER=NAMESPACE/ACCOUNT", value_parser = caller)]
    callers: Vec<String>,
    /// On a host, serve and export a server on 127.0.0.1; may be repeated
    #[arg(long = "export", value_name = "NAMESPACE/NAME:PORT[/PROTOCOL]", value_parser = service)]
    services: Vec<String>,
}

impl WorkloadOptions {
    pub(super) fn is_empty(&self) -> bool {
        self.callers.is_empty() && self.services.is_empty()
    }

    pub fn render(&self) -> String {
        format!("{HEADER}callers:\n{}services:\n{}", self.callers.concat(), self.services.concat())
    }
}

fn caller(text: &str) -> anyhow::Result<String> {
    let parts = text.split_once('=').and_then(|(user, rest)| Some((user, rest.split_once('/')?)));
    let Some((user, (namespace, account))) = parts else {
        anyhow::bail!("expected USER=NAMESPACE/ACCOUNT")
    };
    let (namespace, account): (Namespace, AccountName) = (namespace.parse()?, account.parse()?);
    let user = serde_json::to_string(user)?;
    Ok(format!("- {{user: {user}, namespace: \"{namespace}\", account: \"{account}\"}}\n"))
}

fn service(text: &str) -> anyhow::Result<String> {
    let Some((service, port)) = text.split_once(':') else {
        anyhow::bail!("expected NAMESPACE/NAME:PORT, such as books/details:9080/http")
    };
    let (port, protocol) = port.split_once('/').unwrap_or((port, "tcp"));
    let (ServiceName { namespace, name }, port): (_, NonZeroU16) =
        (service.parse()?, port.parse()?);
    let is_tcp =
        serde_json::from_value(protocol.into()).is_ok_and(|it: AppProtocol| it != AppProtocol::Udp);
    anyhow::ensure!(is_tcp, "the protocol is tcp, http, http2 or auto");
    Ok(format!(
        "- namespace: \"{namespace}\"\n  name: \"{name}\"\n  export: true\n  \
         ports:\n  - {{port: {port}, protocol: {protocol}}}\n"
    ))
}
