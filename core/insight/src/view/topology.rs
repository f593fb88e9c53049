//! The topology graph: clusters, their services or workspaces, the calls between those, and links.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::liveness::{EdgeCount, count_edges};
use rialto_types::error::Problem;
use rialto_types::id::{ClusterName, GatewayName, ServiceName};
use rialto_types::ordered::SharedSort as _;
use rialto_types::traffic::Rates;
use rialto_types::view::services::ServiceRow;
use rialto_types::view::topology::{
    Grouping, NodeKind, Topology, TopologyCluster, TopologyEdge, TopologyNode, TopologyQuery,
};
use rialto_types::view::{Level, LevelCounts};

use super::federation::most_common_level;
use super::level::{CallCounts, group_level};
use super::services::{check_search, descending, matches_search, service_name};
use super::stats::{FlowStats, add_rates};
use super::{FederationView, text};
use crate::limits;

/// The ids of an edge's source and destination nodes.
type EdgeKey = (String, String);

/// An edge's source and destination clusters, and the summed rates of its flows.
type EdgeTotals = (ClusterName, ClusterName, Option<Rates>);

/// Whether a node stands for a service or for a workspace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Zoom {
    Services,
    Workspaces,
}

impl FederationView {
    pub fn topology(&self, query: &TopologyQuery) -> Result<Topology, Problem> {
        check_search(&query.search)?;
        let federation = self.with_rate_window(query.over)?;
        let matched: Vec<&ServiceRow> =
            federation.rows.values().filter(|row| matches_query(row, query)).collect();
        let zoom = match query.group {
            Grouping::Auto if matched.len() <= limits::VIEW_UNGROUPED_SERVICES_MAX => {
                Zoom::Services
            }
            Grouping::None => Zoom::Services,
            Grouping::Workspace | Grouping::Auto => Zoom::Workspaces,
        };
        let shown_max = match zoom {
            Zoom::Services => limits::VIEW_TOPOLOGY_SERVICES_MAX,
            Zoom::Workspaces => usize::MAX,
        };
        let shown = &matched[..matched.len().min(shown_max)];
        let mut clusters = federation.topology_clusters(shown, zoom, query);
        let groups = clusters.iter().flat_map(|cluster| &cluster.nodes);
        let groups: BTreeSet<&String> = groups.map(|node| &node.label).collect();
        let sentence = caption(groups.len(), shown.len(), matched.len(), self.rows.len(), zoom);
        federation.add_edge_gateways(&mut clusters, zoom, matched.len() == self.rows.len());
        let (edges, edges_omitted) = federation.edges(&clusters, zoom);
        Ok(Topology {
            grouped: zoom == Zoom::Workspaces,
            sentence,
            clusters,
            edges,
            edges_omitted,
            links: federation.links(),
            over_ms: federation.stats.over_ms(),
            revision: self.revision(),
            gaps: self.gaps(),
        })
    }

    /// Every cluster, including empty ones, with the nodes of its services.
    fn topology_clusters(
        &self,
        shown: &[&ServiceRow],
        zoom: Zoom,
        query: &TopologyQuery,
    ) -> Vec<TopologyCluster> {
        let mut nodes: BTreeMap<&ClusterName, BTreeMap<String, TopologyNode>> = BTreeMap::new();
        let mut proportions: BTreeMap<&ClusterName, LevelCounts> = BTreeMap::new();
        for row in shown {
            for cell in &row.clusters {
                if query.cluster.as_ref().is_some_and(|only| *only != cell.name) {
                    continue;
                }
                proportions.entry(&cell.name).or_default().add(cell.level);
                let id = node_id(&cell.name, row, zoom);
                let of_cluster = nodes.entry(&cell.name).or_default();
                let node = of_cluster.entry(id.clone()).or_insert_with(|| new_node(id, row, zoom));
                node.services.add(cell.level);
            }
        }
        let rates = self.rates_by_node(zoom);
        let only = query.cluster.as_ref();
        let cards = self.cards.values().filter(|card| only.is_none_or(|only| *only == card.name));
        let area = |card: &rialto_types::view::clusters::ClusterCard| {
            let of_cluster = nodes.remove(&card.name).unwrap_or_default().into_values();
            let finished = of_cluster.map(|node| {
                let rates = rates.get(&node.id).cloned().unwrap_or_else(|| self.stats.idle_rates());
                TopologyNode { level: node_level(&node.services, rates.as_ref()), rates, ..node }
            });
            TopologyCluster {
                name: card.name.clone(),
                level: card.level,
                text: card.text.clone(),
                services: proportions.get(&card.name).copied().unwrap_or_default(),
                nodes: finished.collect(),
            }
        };
        cards.map(area).collect()
    }

    /// Adds a node for each edge gateway. A filtered map has only those that call one of its nodes.
    fn add_edge_gateways(&self, clusters: &mut [TopologyCluster], zoom: Zoom, is_whole: bool) {
        let shown = clusters.iter().flat_map(|area| &area.nodes);
        let shown: BTreeSet<String> = shown.map(|node| node.id.clone()).collect();
        let mut rates: BTreeMap<String, Option<Rates>> = BTreeMap::new();
        for flow in &self.stats.flows {
            let Some(id) = edge_gateway_of(flow) else { continue };
            if self.destination_node(flow, zoom).is_some_and(|(_, to)| shown.contains(&to)) {
                let sum = rates.entry(id).or_default();
                if let Some(of_flow) = &flow.rates {
                    add_rates(sum.get_or_insert_default(), of_flow);
                }
            }
        }
        for ((gateway, cluster), count) in count_edges(&self.liveness.subscribers) {
            let Some(area) = clusters.iter_mut().find(|it| it.name == *cluster) else { continue };
            let id = edge_gateway_id(cluster, gateway);
            let rates = rates.remove(&id).or_else(|| is_whole.then(|| self.stats.idle_rates()));
            area.nodes.extend(rates.map(|rates| edge_gateway_node(id, gateway, count, rates)));
        }
    }

    /// The rates served at each node. A node with several flows has no quantiles.
    fn rates_by_node(&self, zoom: Zoom) -> BTreeMap<String, Option<Rates>> {
        let mut rates: BTreeMap<String, Option<Rates>> = BTreeMap::new();
        for flow in &self.stats.flows {
            let Some(to) = &flow.to else { continue };
            let Some(row) = self.rows.get(&flow.service) else { continue };
            let of_node = rates.entry(node_id(to, row, zoom)).or_default();
            if let Some(of_flow) = &flow.rates {
                add_rates(of_node.get_or_insert_default(), of_flow);
            }
        }
        rates
    }

    /// The calls between the visible nodes, busiest first, and the number of omitted edges.
    fn edges(&self, clusters: &[TopologyCluster], zoom: Zoom) -> (Vec<TopologyEdge>, u32) {
        let areas: BTreeSet<&ClusterName> = clusters.iter().map(|area| &area.name).collect();
        let nodes = clusters.iter().flat_map(|area| &area.nodes);
        let nodes: BTreeSet<&str> = nodes.map(|node| node.id.as_str()).collect();
        let mut sums: BTreeMap<EdgeKey, EdgeTotals> = BTreeMap::new();
        for flow in &self.stats.flows {
            let Some((to_cluster, to)) = self.destination_node(flow, zoom) else { continue };
            let from = self.source_node(flow, zoom, &nodes);
            if !nodes.contains(to.as_str()) || !areas.contains(&flow.from) {
                continue;
            }
            let sum = sums.entry((from, to)).or_insert((flow.from.clone(), to_cluster, None));
            if let Some(rates) = &flow.rates {
                add_rates(sum.2.get_or_insert_default(), rates);
            }
        }
        let edge =
            |((from, to), (from_cluster, to_cluster, rates)): (EdgeKey, EdgeTotals)| TopologyEdge {
                level: edge_level(rates.as_ref()),
                text: edge_text(rates.as_ref()),
                from,
                to,
                from_cluster,
                to_cluster,
                rates,
            };
        let mut edges: Vec<TopologyEdge> = sums.into_iter().map(edge).collect();
        let requests =
            |edge: &TopologyEdge| edge.rates.as_ref().map(|rates| rates.requests_per_second);
        edges.shared_sort_by(|a, b| descending(requests(a), requests(b)));
        let omitted = edges.len().saturating_sub(limits::VIEW_TOPOLOGY_EDGES_MAX);
        edges.truncate(limits::VIEW_TOPOLOGY_EDGES_MAX);
        (edges, u32::try_from(omitted).unwrap_or(u32::MAX))
    }

    /// The node that served a flow. Unserved calls are drawn to the first exporting cluster.
    fn destination_node(&self, flow: &FlowStats, zoom: Zoom) -> Option<(ClusterName, String)> {
        let row = self.rows.get(&flow.service)?;
        let exporter = || row.clusters.iter().find(|cell| cell.exported).map(|cell| &cell.name);
        let to = flow.to.as_ref().or_else(exporter)?;
        Some((to.clone(), node_id(to, row, zoom)))
    }

    /// The caller's node, guessed from its service account, which often has the service's name.
    /// Falls back to the caller's cluster.
    fn source_node(&self, flow: &FlowStats, zoom: Zoom, nodes: &BTreeSet<&str>) -> String {
        let workload = flow.caller.as_ref().and_then(|caller| caller.as_workload());
        let service = workload.and_then(|(namespace, account)| {
            Some(ServiceName::new(namespace, account.as_str().parse().ok()?))
        });
        let row = service.and_then(|service| self.rows.get(&service));
        let row = row.filter(|row| row.clusters.iter().any(|cell| cell.name == flow.from));
        let id = row.map(|row| node_id(&flow.from, row, zoom)).or_else(|| edge_gateway_of(flow));
        id.filter(|id| nodes.contains(id.as_str())).unwrap_or_else(|| flow.from.to_string())
    }
}

fn matches_query(row: &ServiceRow, query: &TopologyQuery) -> bool {
    let has = |cluster: &ClusterName| row.clusters.iter().any(|cell| cell.name == *cluster);
    let in_workspace = query.workspace.as_ref().is_none_or(|w| w.matches(row.workspace.as_ref()));
    let has_level = |level| row.level == level || row.clusters.iter().any(|c| c.level == level);
    query.cluster.as_ref().is_none_or(has)
        && in_workspace
        && query.level.is_none_or(has_level)
        && matches_search(row, &query.search)
}

fn caption(groups: usize, shown: usize, matched: usize, all: usize, zoom: Zoom) -> String {
    let matched_text = text::pluralize(matched, "service", "services");
    let mut sentence = match zoom {
        Zoom::Workspaces => {
            format!("{} of {matched_text}", text::pluralize(groups, "group", "groups"))
        }
        Zoom::Services if shown < matched => {
            let shown = text::with_commas(shown);
            format!("the first {shown} of {matched_text}: search or filter to narrow it down")
        }
        Zoom::Services => matched_text,
    };
    if matched < all {
        sentence.push_str(&format!(", out of {}", text::with_commas(all)));
    }
    sentence
}

/// The most common level of the services, but never healthy while one is failing, or beside a
/// high error rate. Few requests, or a longer time span, can show one for healthy services.
pub(super) fn node_level(services: &LevelCounts, rates: Option<&Rates>) -> Level {
    let most = most_common_level(services);
    let has_errors = rates.is_some_and(|it| it.error_share >= limits::VIEW_DEGRADED_ERROR_SHARE);
    let impaired = group_level(services).or(has_errors.then_some(Level::Degraded));
    impaired.filter(|_| most == Level::Healthy).unwrap_or(most)
}

fn node_id(cluster: &ClusterName, row: &ServiceRow, zoom: Zoom) -> String {
    match zoom {
        Zoom::Services => format!("{cluster}/{}", service_name(row)),
        Zoom::Workspaces => {
            let workspace = row.workspace.as_ref().map_or("-", |workspace| workspace.as_str());
            format!("{cluster}/@{workspace}")
        }
    }
}

fn new_node(id: String, row: &ServiceRow, zoom: Zoom) -> TopologyNode {
    let (kind, label, namespace, name) = match zoom {
        Zoom::Services => {
            let namespace = row.namespace.clone();
            let name = row.name.clone();
            (NodeKind::Service, name.to_string(), Some(namespace), Some(name))
        }
        Zoom::Workspaces => {
            let label = row.workspace.as_ref().map_or("no workspace".into(), ToString::to_string);
            (NodeKind::Workspace, label, None, None)
        }
    };
    TopologyNode {
        id,
        label,
        kind,
        gateway: None,
        namespace,
        name,
        workspace: row.workspace.clone(),
        level: Level::Unknown,
        services: LevelCounts::default(),
        rates: None,
    }
}

fn edge_gateway_id(cluster: &ClusterName, gateway: &GatewayName) -> String {
    format!("{cluster}/gateway:{gateway}")
}

/// The node id of the edge gateway that a flow comes from.
fn edge_gateway_of(flow: &FlowStats) -> Option<String> {
    Some(edge_gateway_id(&flow.from, &flow.caller.as_ref()?.as_edge_caller()?))
}

/// It has no `NodeKind` of its own, which released clients would reject.
fn edge_gateway_node(
    id: String,
    gateway: &GatewayName,
    count: EdgeCount,
    rates: Option<Rates>,
) -> TopologyNode {
    let level = edge_gateway_level(count.connected, count.total, rates.as_ref());
    TopologyNode {
        id,
        label: gateway.to_string(),
        kind: NodeKind::Service,
        gateway: Some(gateway.clone()),
        namespace: None,
        name: None,
        workspace: None,
        level,
        services: LevelCounts::default(),
        rates,
    }
}

pub(super) fn edge_gateway_level(connected: usize, total: usize, rates: Option<&Rates>) -> Level {
    match connected {
        0 => Level::Failing,
        _ if connected < total => Level::Degraded,
        _ => rates.map_or(Level::Healthy, |rates| edge_level(Some(rates))),
    }
}

pub(super) fn edge_level(rates: Option<&Rates>) -> Level {
    match rates {
        None => Level::Unknown,
        some => {
            CallCounts::from_rates(some).error_level().map_or(Level::Healthy, |(level, _)| level)
        }
    }
}

pub(super) fn edge_text(rates: Option<&Rates>) -> String {
    let Some(rates) = rates else { return "the gateways that carry it are not reporting".into() };
    let errors = match rates.errors {
        0 => String::new(),
        _ => format!(", {} fail", text::percent(rates.error_share)),
    };
    format!("{:.1} requests per second{errors}", rates.requests_per_second)
}
