//! The capacity section of `describe service`: each cluster's capacity and current load.

use std::collections::BTreeMap;

use rialto_rest::client::RestClient;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::{Document, Key, Kind};
use rialto_types::resource::policy::Capacity;
use rialto_types::traffic::{TrafficQuery, TrafficSummary};
use serde::Serialize;

use crate::print::{Style, TextTable};

/// One cluster's capacity and load.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CapacityUsage {
    capacity: Capacity,
    /// Successful requests; absent if no gateway reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    served_per_second: Option<f64>,
}

/// The capacity from the oldest policy that sets one, with the current load.
pub(super) async fn fetch(
    client: &RestClient,
    key: &Key,
    related: &[Document],
) -> BTreeMap<ClusterName, CapacityUsage> {
    let policies = related.iter().filter(|item| item.kind == Kind::TrafficPolicy.as_str());
    let stating = policies.filter(|item| !item.spec["capacity"].is_null());
    let first = stating.min_by_key(|item| (item.metadata.created_at, item.metadata.name.clone()));
    let capacities = first.map(|item| serde_json::from_value(item.spec["capacity"].clone()));
    let Some(Ok(capacities)) = capacities else { return BTreeMap::new() };
    let namespace = key.namespace.clone();
    let service = namespace.map(|namespace| ServiceName::new(namespace, key.name.clone()));
    let traffic = client.traffic(&TrafficQuery { service, ..TrafficQuery::default() }).await.ok();
    usage_by_cluster(capacities, traffic.as_ref())
}

fn usage_by_cluster(
    capacities: BTreeMap<ClusterName, Capacity>,
    traffic: Option<&TrafficSummary>,
) -> BTreeMap<ClusterName, CapacityUsage> {
    let traffic = traffic.filter(|traffic| traffic.total.is_some());
    let served = |cluster: &ClusterName| {
        let flows = traffic?.flows.iter().filter(|flow| flow.to.as_ref() == Some(cluster));
        let rates = flows.filter_map(|flow| flow.rates.as_ref());
        // The sum of nothing would be -0.
        Some(rates.fold(0.0, |sum, it| sum + it.requests_per_second - it.errors_per_second))
    };
    let used = |(cluster, capacity): (ClusterName, Capacity)| {
        let served_per_second = served(&cluster).map(|served| served.max(0.0));
        (cluster, CapacityUsage { capacity, served_per_second })
    };
    capacities.into_iter().map(used).collect()
}

pub(super) fn render(used: &BTreeMap<ClusterName, CapacityUsage>, style: Style) -> String {
    if used.is_empty() {
        return String::new();
    }
    let mut table = TextTable::new(&["CLUSTER", "TAKES AT MOST", "SERVES"]);
    for (cluster, CapacityUsage { capacity, served_per_second }) in used {
        let serves = served_per_second.map_or("Unknown".into(), |served| {
            let share = capacity.requests_per_second.map(|most| {
                let percent = 100.0 * served / f64::from(most.get());
                format!(", {percent:.0} %")
            });
            format!("{served:.1} a second{}", share.unwrap_or_default())
        });
        table.add_row(vec![cluster.to_string(), capacity.to_string(), serves]);
    }
    format!("\n{}\n{}", style.heading("capacity"), table.render())
}

#[cfg(test)]
mod tests;
