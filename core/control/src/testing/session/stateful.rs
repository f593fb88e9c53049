//! The transcript commands that follow a stateful service from the state to one cluster's DNS
//! proxy and gateway.

use std::net::IpAddr;
use std::sync::Arc;

use rialto_routing::answer::{
    self, DnsAnswer, DnsQueryType, DnsQuestion, RoutedFamilies, ZoneData,
};
use rialto_routing::explain::{LocalView, explain};
use rialto_routing::testing::world::World;
use rialto_types::api::ExplainRequest;
use rialto_types::format::Format;
use rialto_types::id::ClusterName;
use rialto_types::local::LocalTable;
use rialto_types::resource::stateful::StatefulStatus;
use rialto_types::snapshot::Snapshot;
use serde_json::json;

use super::StateFixture;

impl StateFixture {
    /// `stateful dns CLUSTER[@FORMAT] NAME A|AAAA|SRV|PTR [ipv4-only]`, or
    /// `stateful explain CLUSTER[@FORMAT] SERVICE [HOST.CLUSTER]`. The cluster has no endpoints.
    pub(super) fn run_on_stateful(&self, words: &[&str]) -> String {
        let (cluster, format) = match words[1].split_once('@') {
            Some((cluster, format)) => (cluster, format.parse::<u32>().expect("a format").into()),
            None => (words[1], Format::CURRENT),
        };
        let cluster: ClusterName = cluster.parse().expect("a cluster");
        let (entries, _) = crate::compile::compile(&self.state, &cluster);
        let entries = entries.iter().filter_map(|entry| entry.for_reader(format));
        let snapshot = &Snapshot::from_entries(self.state.revision(), entries);
        if words[0] == "dns" {
            return resolve(snapshot, &words[2..]);
        }
        let request =
            json!({"fromCluster": cluster, "service": words[2], "endpoint": words.get(3)});
        let request: ExplainRequest = serde_json::from_value(request).expect("a request");
        let (services, callers, usage) = <(_, Arc<_>, _)>::default();
        let table = &LocalTable {
            tls: Default::default(),
            fleet: Default::default(),
            cluster,
            epoch: 1,
            revision: 1,
            services,
            callers,
            usage,
            unidentified: Default::default(),
            zones: Default::default(),
        };
        let view = LocalView { table, health: &Default::default() };
        let explained = explain(snapshot, Some(view), &request, (World::new().now, self.now), 0);
        let steps = explained.steps.iter().map(|it| format!("{:8} {}\n", it.stage, it.text));
        steps.collect::<String>() + &explained.outcome
    }
}

fn resolve(snapshot: &Snapshot, words: &[&str]) -> String {
    let kind = match words[1] {
        "A" => DnsQueryType::A,
        "AAAA" => DnsQueryType::Aaaa,
        "SRV" => DnsQueryType::Srv,
        _ => DnsQueryType::Ptr,
    };
    let is_ipv4_only = words.contains(&"ipv4-only");
    let routed = if is_ipv4_only { RoutedFamilies::Ipv4Only } else { RoutedFamilies::Both };
    let zone = ZoneData { snapshot, table: None, routed, reverse_index: &Default::default() };
    match answer::resolve(&zone, &DnsQuestion { name: words[0], kind }) {
        DnsAnswer::Records(groups) => {
            let records = groups.iter().flat_map(|group| &group.answers);
            records.map(|record| format!("{:?}\n", record.data)).collect()
        }
        DnsAnswer::NoData { .. } => "no data".into(),
        DnsAnswer::NxDomain { .. } => "no such name".into(),
        DnsAnswer::OutOfZone => "forwarded".into(),
    }
}

pub(super) fn format_status(status: &StatefulStatus) -> String {
    let mut text = String::new();
    text.extend(status.pinning.iter().map(|it| format!("  no failover: {it}\n")));
    for endpoint in &status.endpoints {
        let first = |(cluster, ips): (_, &Vec<IpAddr>)| format!(", {} in {cluster}", ips[0]);
        let addresses: String = endpoint.virtual_ips.iter().map(first).collect();
        let ready = if endpoint.ready { "ready" } else { "not ready" };
        text += &format!("  endpoint {}: {ready}{addresses}\n", endpoint.name);
    }
    text.extend(status.warnings.iter().map(|it| format!("  warning: {it}\n")));
    text
}
