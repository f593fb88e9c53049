//! Sums services into the map's nodes and flows into its edges, and keeps as many as fit.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use rialto_control::liveness::count_edges;
use rialto_types::id::{ClusterName, Namespace, ServiceName};
use rialto_types::ordered::SharedSort as _;
use rialto_types::traffic::Rates;
use rialto_types::view::map::{MapDetail, MapEdge, MapNode, MapNodeKind};
use rialto_types::view::topology::ClusterLink;
use rialto_types::view::{Level, LevelCounts};

use super::selection::{Selection, health_in_cluster};
use super::{rank, severity, truncate};
use crate::limits;
use crate::view::level::{needs_attention, worse};
use crate::view::stats::{FlowStats, add_rates, share};
use crate::view::topology::{edge_gateway_level, edge_level, edge_text, node_level};
use crate::view::{FederationView, text};

pub(super) struct Graph<'a> {
    view: &'a FederationView,
    selection: &'a Selection<'a>,
    detail: MapDetail,
    selected: BTreeMap<NodeKey, NodeTotals>,
    /// All that could become a neighbour.
    others: BTreeMap<NodeKey, NodeTotals>,
    calls: BTreeMap<(NodeKey, NodeKey), EdgeTotals>,
}

/// The part of a graph that is within the limits.
pub(super) struct Drawing {
    pub(super) nodes: Vec<MapNode>,
    pub(super) nodes_omitted: u32,
    pub(super) edges: Vec<MapEdge>,
    pub(super) edges_omitted: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct NodeKey {
    cluster: ClusterName,
    namespace: Option<Namespace>,
    name: Option<String>,
    kind: MapNodeKind,
}

#[derive(Debug, Default)]
struct NodeTotals {
    services: LevelCounts,
    /// What is wrong with a single service or edge gateway.
    text: Option<String>,
    /// An edge gateway's connected and total processes.
    processes: Option<(usize, usize)>,
    served: RateSum,
    sent: RateSum,
}

#[derive(Debug, Default)]
struct EdgeTotals {
    sum: RateSum,
    /// One of its flows fails or is newly refused, which the sum of many could hide.
    is_impaired: bool,
}

#[derive(Debug, Default)]
struct RateSum {
    rates: Option<Rates>,
    has_flows: bool,
}

/// One end of a call, and whether it is selected.
type CallEnd = (NodeKey, bool);

impl<'a> Graph<'a> {
    pub(super) fn new(
        view: &'a FederationView,
        selection: &'a Selection<'a>,
        detail: MapDetail,
    ) -> Self {
        let (selected, others, calls) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let mut graph = Self { view, selection, detail, selected, others, calls };
        graph.add_services();
        graph.add_edge_gateways();
        for flow in &view.stats.flows {
            graph.add_flow(flow);
        }
        graph
    }

    /// `links` are the edges between clusters, the worst first.
    pub(super) fn draw(&self, links: &[ClusterLink]) -> Drawing {
        let mut nodes: Vec<MapNode> =
            self.selected.iter().map(|(key, totals)| self.node(key, totals)).collect();
        nodes.shared_sort_by_key(|node| {
            (node_severity(node), rank(Level::Healthy, node.rates.as_ref()))
        });
        let nodes_omitted = truncate(&mut nodes, limits::MAP_NODES_MAX);
        let mut shown: BTreeSet<String> = nodes.iter().map(|node| node.id.clone()).collect();
        let mut room = limits::MAP_NEIGHBOURS_MAX;
        let (mut edges, mut edges_omitted) = (Vec::new(), 0);
        for (ends, edge) in self.edges(links) {
            let missing: Vec<&NodeKey> =
                ends.iter().filter(|key| !shown.contains(&key.id())).collect();
            if edges.len() == limits::MAP_EDGES_MAX
                || missing.len() > room
                || missing.iter().any(|key| self.selected.contains_key(*key))
            {
                edges_omitted += 1;
                continue;
            }
            room -= missing.len();
            for (key, totals) in missing.into_iter().filter_map(|it| self.others.get_key_value(it))
            {
                shown.insert(key.id());
                nodes.push(MapNode { is_neighbour: true, ..self.node(key, totals) });
            }
            edges.push(edge);
        }
        // Traffic decides what is kept but not where, so that nodes stay in their places.
        nodes.shared_sort_by_key(|it| {
            (it.is_neighbour, it.level.map_or(Reverse(0), severity), it.id.clone())
        });
        Drawing { nodes, nodes_omitted, edges, edges_omitted }
    }

    fn add_services(&mut self) {
        let view = self.view;
        if self.detail == MapDetail::Clusters {
            for name in view.cards.keys().filter(|it| self.selection.has_caller(it, None)) {
                self.selected.insert(NodeKey::cluster(name), NodeTotals::default());
            }
        }
        for (name, row) in &view.rows {
            for cell in &row.clusters {
                let is_selected = self.selection.has_service(name, &cell.name);
                let key = self.group(NodeKey::service(name, &cell.name));
                let (level, text) = health_in_cluster(row, cell);
                let text = text.filter(|_| key.kind == MapNodeKind::Service);
                let totals = self.totals((key, is_selected));
                totals.services.add(level);
                totals.text = text.map(String::from);
            }
        }
    }

    fn add_edge_gateways(&mut self) {
        let view = self.view;
        for ((gateway, cluster), count) in count_edges(&view.liveness.subscribers) {
            let name = gateway.name.as_str();
            let key = NodeKey::named(MapNodeKind::Gateway, cluster, &gateway.namespace, name);
            let is_selected = self.selection.has_caller(cluster, Some(&gateway.namespace))
                && self.detail != MapDetail::Clusters;
            let (connected, total) = (count.connected, count.total);
            let totals = self.totals((key, is_selected));
            totals.processes = Some((connected, total));
            totals.text = (connected < total).then(|| format!("{connected} of {total} connected"));
        }
    }

    fn add_flow(&mut self, flow: &FlowStats) {
        let Some((to, is_to_selected)) = self.destination(flow) else { return };
        let (from, is_from_selected) = self.source(flow);
        let (from, to) = (self.group(from), self.group(to));
        let is_to_drawn = is_to_selected && self.selected.contains_key(&to);
        let is_from_drawn = is_from_selected && self.selected.contains_key(&from);
        self.totals((to.clone(), is_to_drawn)).served.add(flow);
        if !is_from_selected && !is_to_selected {
            return;
        }
        self.totals((from.clone(), is_from_drawn)).sent.add(flow);
        if from != to {
            let is_impaired = flow.rates.as_ref().is_some_and(|rates| {
                needs_attention(edge_level(Some(rates)))
                    || (rates.refused > 0 && self.view.stats.refused.contains_key(&flow.service))
            });
            let edge = self.calls.entry((from, to)).or_default();
            edge.sum.add(flow);
            edge.is_impaired |= is_impaired;
        }
    }

    /// The service that served a flow. A call that reached no cluster is drawn to the caller's own
    /// cluster if that exports the service, and else to the first that does.
    fn destination(&self, flow: &FlowStats) -> Option<CallEnd> {
        let cells = &self.view.rows.get(&flow.service)?.clusters;
        let likely = cells.iter().min_by_key(|cell| (!cell.exported, cell.name != flow.from));
        let cluster = flow.to.as_ref().or(likely.map(|cell| &cell.name))?;
        let is_selected = self.selection.has_service(&flow.service, cluster);
        Some((NodeKey::service(&flow.service, cluster), is_selected))
    }

    /// The caller. It counts as a service if its service account has the name of one.
    fn source(&self, flow: &FlowStats) -> CallEnd {
        let cluster = &flow.from;
        let caller = flow.caller.as_ref();
        if let Some((namespace, account)) = caller.and_then(|it| it.as_workload()) {
            let key = NodeKey::named(MapNodeKind::Workload, cluster, &namespace, account.as_str());
            let is_located = self.selection.has_caller(cluster, Some(&namespace));
            let Ok(name) = account.as_str().parse() else { return (key, is_located) };
            let service = ServiceName::new(namespace, name);
            let row = self.view.rows.get(&service);
            if row.is_some_and(|row| row.clusters.iter().any(|cell| cell.name == *cluster)) {
                let is_selected = self.selection.has_service(&service, cluster);
                return (NodeKey::service(&service, cluster), is_selected);
            }
            return (key, is_located);
        }
        let gateway = caller.and_then(|it| it.as_edge_caller()).map(|it| {
            NodeKey::named(MapNodeKind::Gateway, cluster, &it.namespace, it.name.as_str())
        });
        // The user may not see every edge gateway.
        let gateway =
            gateway.filter(|it| self.selected.contains_key(it) || self.others.contains_key(it));
        let key =
            gateway.unwrap_or(NodeKey { kind: MapNodeKind::Callers, ..NodeKey::cluster(cluster) });
        let is_selected = self.selection.has_caller(cluster, key.namespace.as_ref());
        (key, is_selected)
    }

    /// The node that stands for `key` at the map's detail.
    fn group(&self, key: NodeKey) -> NodeKey {
        let only = self.selection.query.cluster.as_ref();
        let is_elsewhere = only.is_some_and(|cluster| *cluster != key.cluster);
        let is_in_namespace = matches!(key.kind, MapNodeKind::Service | MapNodeKind::Workload);
        match self.detail {
            MapDetail::Clusters => NodeKey::cluster(&key.cluster),
            MapDetail::Namespaces if is_elsewhere => NodeKey::cluster(&key.cluster),
            MapDetail::Namespaces if is_in_namespace => {
                NodeKey { kind: MapNodeKind::Namespace, name: None, ..key }
            }
            MapDetail::Namespaces | MapDetail::Services => key,
        }
    }

    fn totals(&mut self, (key, is_selected): CallEnd) -> &mut NodeTotals {
        let nodes = if is_selected { &mut self.selected } else { &mut self.others };
        nodes.entry(key).or_default()
    }

    fn node(&self, key: &NodeKey, totals: &NodeTotals) -> MapNode {
        let services = totals.services;
        let is_cluster = key.kind == MapNodeKind::Cluster;
        let sum = if services.total() > 0 || is_cluster { &totals.served } else { &totals.sent };
        let rates = if sum.has_flows { sum.rates.clone() } else { self.view.stats.idle_rates() };
        let (level, text) = match (self.view.cards.get(&key.cluster), totals.processes) {
            (Some(card), _) if is_cluster => {
                (Some(card.level), needs_attention(card.level).then(|| card.text.clone()))
            }
            (_, Some((connected, total))) => {
                (Some(edge_gateway_level(connected, total, rates.as_ref())), totals.text.clone())
            }
            (_, None) => {
                let level = (services.total() > 0).then(|| node_level(&services, rates.as_ref()));
                (level, totals.text.clone())
            }
        };
        MapNode {
            id: key.id(),
            kind: key.kind,
            cluster: key.cluster.clone(),
            namespace: key.namespace.clone(),
            name: key.name.clone(),
            is_neighbour: false,
            level,
            text,
            services,
            rates,
        }
    }

    /// Every edge with its two ends, the worst first.
    fn edges(&self, links: &[ClusterLink]) -> Vec<([NodeKey; 2], MapEdge)> {
        let edge = |ends: [NodeKey; 2], (level, text): (Level, String), rates: &Option<Rates>| {
            let (from, to) = (ends[0].id(), ends[1].id());
            (ends, MapEdge { from, to, level, text, rates: rates.clone() })
        };
        if self.detail == MapDetail::Clusters {
            let all = links.iter().map(|link| {
                let ends = [NodeKey::cluster(&link.from), NodeKey::cluster(&link.to)];
                edge(ends, (link.level, link.text.clone()), &link.rates)
            });
            let is_selected = |key: &NodeKey| self.selected.contains_key(key);
            return all.filter(|(ends, _)| ends.iter().all(is_selected)).collect();
        }
        let calls = self.calls.iter().map(|((from, to), totals)| {
            edge([from.clone(), to.clone()], totals.assess(), &totals.sum.rates)
        });
        let mut edges: Vec<([NodeKey; 2], MapEdge)> = calls.collect();
        edges.shared_sort_by_key(|(_, edge)| rank(edge.level, edge.rates.as_ref()));
        edges
    }
}

/// A group that is mostly healthy still comes before one that has no problem at all.
fn node_severity(node: &MapNode) -> (Reverse<u8>, Reverse<[u32; 3]>) {
    let LevelCounts { failing, degraded, unknown, .. } = node.services;
    (node.level.map_or(Reverse(0), severity), Reverse([failing, degraded, unknown]))
}

impl NodeKey {
    fn cluster(cluster: &ClusterName) -> Self {
        Self { cluster: cluster.clone(), namespace: None, name: None, kind: MapNodeKind::Cluster }
    }

    fn service(service: &ServiceName, cluster: &ClusterName) -> Self {
        Self::named(MapNodeKind::Service, cluster, &service.namespace, service.name.as_str())
    }

    fn named(kind: MapNodeKind, cluster: &ClusterName, namespace: &Namespace, name: &str) -> Self {
        let (namespace, name) = (Some(namespace.clone()), Some(name.to_owned()));
        Self { cluster: cluster.clone(), namespace, name, kind }
    }

    fn id(&self) -> String {
        let kind = match self.kind {
            MapNodeKind::Cluster => "cluster",
            MapNodeKind::Namespace => "namespace",
            MapNodeKind::Service => "service",
            MapNodeKind::Gateway => "gateway",
            MapNodeKind::Workload => "workload",
            MapNodeKind::Callers => "callers",
        };
        let mut id = format!("{kind}:{}", self.cluster);
        for part in self.namespace.iter().map(Namespace::as_str).chain(self.name.as_deref()) {
            id.push('/');
            id.push_str(part);
        }
        id
    }
}

impl EdgeTotals {
    fn assess(&self) -> (Level, String) {
        let rates = self.sum.rates.as_ref();
        let refused = rates.and_then(|it| share(it.refused as f64, it.requests as f64));
        let refused = refused.filter(|share| *share > 0.0);
        let level = if self.is_impaired {
            worse(edge_level(rates), Level::Degraded)
        } else if refused.is_some_and(|share| share >= 1.0) {
            Level::Idle
        } else {
            edge_level(rates)
        };
        let refusals = refused.map(|share| format!(", {} refused", text::percent(share)));
        (level, edge_text(rates) + &refusals.unwrap_or_default())
    }
}

impl RateSum {
    fn add(&mut self, flow: &FlowStats) {
        self.has_flows = true;
        if let Some(rates) = &flow.rates {
            add_rates(self.rates.get_or_insert_default(), rates);
        }
    }
}
