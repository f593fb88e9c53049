//! The agent's side of edge gateways: what both sources of Gateways share.
//!
//! ```text
//!  files, or kubernetes::edge ─▶ EdgeInputs ─▶ core::edge::compile ─┬─▶ EdgeTables ─▶ feed
//!  the report's services ────────┘                                  └─▶ statuses and findings
//! ```

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use futures::FutureExt as _;
use rialto_routing::edge::{self, EdgeCompilation, PortsByService, SecretError};
use rialto_types::edge::{CertificateFiles, EdgeRule, EdgeSettings, EdgeTable, ObjectName};
use rialto_types::id::GatewayName;
use rialto_types::local::LocalTable;
use rialto_types::local_rules::LocalRules;
use rialto_types::ordered::CollectTree as _;
use rialto_types::report::ClusterReport;
use tokio::sync::watch;

use crate::events::send_if_changed;

pub(crate) mod backend_tls;
pub(crate) mod files;
pub(crate) mod findings;

pub use files::directory_errors;
pub use findings::ConnectedEdges;

/// The table of each Gateway. It is `None` for a Gateway that was rejected ever since the agent
/// started; its edges keep the table that they have.
pub type EdgeTables = Arc<BTreeMap<GatewayName, Option<Arc<EdgeTable>>>>;

/// Publishes the compiled tables. A rejected Gateway keeps its previous one.
pub(crate) fn publish_tables(
    compilation: &EdgeCompilation,
    sender: &watch::Sender<Option<EdgeTables>>,
) {
    let previous = sender.borrow().clone().unwrap_or_default();
    let mut tables = BTreeMap::new();
    for (name, compiled) in &compilation.gateways {
        let Some(name) = name.as_gateway() else { continue };
        let before = previous.get(&name).cloned().flatten();
        let changed = compiled.table.as_ref().filter(|table| before.as_deref() != Some(*table));
        let changed = changed.map(|table| {
            let earlier = before.as_ref().map_or(&[][..], |it| &it.rules);
            Arc::new(EdgeTable { rules: share_equal(&table.rules, earlier), ..table.clone() })
        });
        tables.insert(name, changed.or(before));
    }
    send_if_changed(sender, Some(Arc::new(tables)));
}

/// Edges receive and store only the rules that are not shared with the previous table. The compiler
/// makes all of them anew when a file is read again, or when a Service changes.
fn share_equal(rules: &[Arc<EdgeRule>], earlier: &[Arc<EdgeRule>]) -> Vec<Arc<EdgeRule>> {
    let mut by_source: BTreeMap<&str, Vec<&Arc<EdgeRule>>> = BTreeMap::new();
    for rule in earlier {
        by_source.entry(&rule.rule.source).or_default().push(rule);
    }
    let shared = |rule: &Arc<EdgeRule>| {
        let mut candidates = by_source.get(&*rule.rule.source).into_iter().flatten();
        Arc::clone(candidates.find(|it| **it == rule).unwrap_or(&rule))
    };
    rules.iter().map(shared).collect()
}

/// Publishes a summary of the tables and the BackendTLSPolicies. Runs until dropped.
pub(crate) async fn summarize(
    mut tables: watch::Receiver<Option<EdgeTables>>,
    mut local: watch::Receiver<Option<Arc<LocalTable>>>,
    sender: watch::Sender<LocalRules>,
) {
    let tls_of =
        |it: &Option<Arc<LocalTable>>| it.as_ref().map(|it| it.tls.clone()).unwrap_or_default();
    loop {
        let (edges, tls) =
            (tables.borrow_and_update().clone().unwrap_or_default(), tls_of(&local.borrow()));
        let mut summary = edge::summarize(&tls, edges.values().flatten().map(Arc::as_ref));
        summary.is_truncated |= edges.values().any(Option::is_none);
        send_if_changed(&sender, summary);
        tokio::select! {
            Ok(()) = tables.changed() => {}
            true = local.wait_for(|it| tls_of(it) != tls).map(|it| it.is_ok()) => {}
            else => std::future::pending().await,
        }
    }
}

/// The settings of the published tables.
pub(crate) fn served_settings(
    sender: &watch::Sender<Option<EdgeTables>>,
) -> BTreeMap<ObjectName, EdgeSettings> {
    let tables = sender.borrow().clone().unwrap_or_default();
    tables.values().flatten().map(|it| (it.gateway.clone(), it.settings.clone())).collect_tree()
}

/// The table of a Gateway that does not exist.
pub(crate) fn empty_table(gateway: &GatewayName) -> EdgeTable {
    let GatewayName { namespace, name } = gateway;
    EdgeTable {
        client_certificate: None,
        gateway: ObjectName { namespace: namespace.clone(), name: name.to_string() },
        settings: EdgeSettings::default(),
        listeners: Vec::new(),
        rules: Vec::new(),
        services: BTreeMap::new(),
    }
}

/// The cluster's services, exported or not. The local table has the endpoints of each.
pub(crate) fn local_services(report: &ClusterReport) -> PortsByService {
    Arc::new(report.services.iter().map(|(name, it)| (name.clone(), it.ports.clone())).collect())
}

/// A Secret's files are `DIRECTORY/NAMESPACE/NAME/tls.crt` and `tls.key`.
pub(crate) fn certificate_files(
    directory: &Path,
    secret: &ObjectName,
) -> Result<CertificateFiles, SecretError> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-.".contains(&byte);
    let name = &secret.name;
    if name.is_empty() || name.starts_with('.') || !name.bytes().all(is_plain) {
        return Err(SecretError::Name);
    }
    let directory = directory.join(secret.namespace.as_str()).join(name);
    Ok(CertificateFiles { chain: directory.join("tls.crt"), key: directory.join("tls.key") })
}

#[cfg(test)]
mod tests;
