//! Checks that pods get a service's virtual IP for each of its host names. The cluster's DNS
//! forwards only the names that an operator has listed.

use std::net::IpAddr;
use std::sync::Arc;

use futures::StreamExt;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::Hostname;
use rialto_types::snapshot::Snapshot;
use tokio::sync::watch;

use crate::events::send_if_changed;
use crate::limits;
use crate::resolver::Resolver;

const ABOUT: &str = "host names";

/// Runs until dropped.
pub(crate) async fn run(
    mut snapshots: watch::Receiver<Option<Arc<Snapshot>>>,
    findings: watch::Sender<Vec<Finding>>,
) {
    loop {
        let expected = expected_addresses(snapshots.borrow_and_update().as_deref());
        let lookups = futures::stream::iter(expected.clone()).map(find_unforwarded);
        let lookups = lookups.buffered(limits::EXTERNAL_LOOKUPS_MAX);
        let missing: Vec<Hostname> = lookups.filter_map(std::future::ready).collect().await;
        send_if_changed(&findings, evaluate(expected.len(), &missing).into_iter().collect());
        let differs = |new: &Option<Arc<Snapshot>>| expected_addresses(new.as_deref()) != expected;
        tokio::select! {
            () = tokio::time::sleep(limits::DIAGNOSE_INTERVAL) => {}
            changed = snapshots.wait_for(differs) => if changed.is_err() { return },
        }
    }
}

fn expected_addresses(snapshot: Option<&Snapshot>) -> Vec<(Hostname, Vec<IpAddr>)> {
    let hosts = snapshot.into_iter().flat_map(Snapshot::local_hosts);
    let hosts = hosts.filter(|(host, it)| !host.is_cluster_local() && !it.virtual_ips.is_empty());
    hosts.map(|(host, service)| (host.hostname.clone(), service.virtual_ips.clone())).collect()
}

async fn find_unforwarded((name, virtual_ips): (Hostname, Vec<IpAddr>)) -> Option<Hostname> {
    let found = Resolver::new(Vec::new()).lookup_host(name.as_str()).await;
    let is_forwarded = found.is_ok_and(|it| it.records.iter().all(|ip| virtual_ips.contains(ip)));
    (!is_forwarded).then_some(name)
}

fn evaluate(count: usize, missing: &[Hostname]) -> Option<Finding> {
    if missing.is_empty() {
        let text = "the cluster's DNS forwards every alias and external name to Rialto";
        return (count > 0).then(|| Finding::new(ABOUT, FindingLevel::Good, text));
    }
    let shown = missing.iter().take(limits::FINDING_ITEMS_MAX).map(Hostname::as_str);
    let shown = shown.collect::<Vec<_>>().join(",");
    let text = format!(
        "for {} of {count} names, pods do not get the virtual IP, so their calls fail or bypass \
         the gateways",
        missing.len()
    );
    let fix = format!("`rialto install dns --hostname {shown}`");
    Some(Finding::new(ABOUT, FindingLevel::Failed, text).with_fix(fix))
}
