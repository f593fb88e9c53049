//! Cluster checks: agent diagnostics, clock and version skew, and gateway connectivity between each
//! pair of clusters.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::liveness::{GatewayPresence, GatewaysByCluster, is_replaced};
use rialto_types::error::Code;
use rialto_types::finding::{self, AgentDiagnostics, FindingLevel};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, Role};
use rialto_types::object::Document;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::cluster::{ClusterSpec, ClusterStatus, ContactState};
use rialto_types::text::abbreviate;
use rialto_types::traffic::{LinkRates, TrafficSummary};
use serde::Deserialize as _;

use super::text::{self, parse_status};
use super::{CheckOutcome, Level};
use crate::connectivity::{EdgeProcesses, addresses, connection_fix, relays, relays_text};
use crate::limits;
use crate::view::clock_skew;

const INSIDE: &str = "inside the clusters";
const BETWEEN: &str = "between the clusters";

type ClusterStatuses = BTreeMap<ClusterName, ClusterStatus>;

fn parse_statuses(documents: &[Document]) -> ClusterStatuses {
    let named = documents.iter().filter_map(|document| {
        let name = document.metadata.name.as_str().parse().ok()?;
        Some((name, parse_status::<ClusterStatus>(document)?))
    });
    named.collect()
}

pub(super) fn gateways_by_cluster(documents: &[Document]) -> GatewaysByCluster {
    let presence = |(name, cluster): (ClusterName, ClusterStatus)| {
        let has_agent = cluster.agent.state == ContactState::Connected;
        (name, GatewayPresence::assess(has_agent, &cluster.gateways, cluster.subscribers.iter()))
    };
    parse_statuses(documents).into_iter().map(presence).collect()
}

/// Checks each cluster's agent diagnostics, clock skew and component versions.
pub(super) fn check_each(documents: &[Document], version: &str) -> Vec<CheckOutcome> {
    let clusters = parse_statuses(documents);
    let mut findings = Vec::new();
    for (name, cluster) in &clusters {
        let Some(diagnosis) = &cluster.examined else { continue };
        findings
            .extend(diagnosis.findings.iter().filter_map(|found| from_agent_finding(name, found)));
        if cluster.agent.state == ContactState::Connected {
            findings.extend(passing_summary(name, diagnosis));
        }
        let clock =
            clock_skew(diagnosis.clock_ahead_ms).and_then(|found| from_agent_finding(name, &found));
        findings.extend(clock.map(|finding| finding.with_code(Code::IdentityRefused)));
    }
    findings.extend(check_versions(&clusters, version));
    for name in on_demand_clusters(documents) {
        findings.extend(clusters.get(&name).and_then(|it| check_importers(&name, it)));
    }
    findings
}

/// A component of an earlier release neither requests services nor reports their use.
fn check_importers(name: &ClusterName, cluster: &ClusterStatus) -> Option<CheckOutcome> {
    let mut connected =
        cluster.subscribers.iter().filter(|it| it.contact.state == ContactState::Connected);
    let old = connected.find(|it| it.format.is_some_and(|it| Format::from(it) < Format::EIGHTH))?;
    let text = format!("{name}  {} {} cannot import services on demand", old.role, old.id);
    let finding = CheckOutcome::new(INSIDE, Level::Failed, text);
    let fix = "upgrade the cluster's components, or remove `spec.imports` from its Cluster";
    Some(finding.with_subject(format!("imports of {name}")).with_fix(fix))
}

fn from_agent_finding(cluster: &ClusterName, found: &finding::Finding) -> Option<CheckOutcome> {
    let level = match found.level {
        FindingLevel::Good => return None,
        FindingLevel::Warning => Level::Warning,
        FindingLevel::Failed => Level::Failed,
        FindingLevel::Unknown => Level::Skipped,
    };
    let text = format!("{cluster}  {}: {}", found.about, found.text);
    let finding = CheckOutcome::new(INSIDE, level, text)
        .with_subject(format!("{} of {cluster}", found.about));
    // The subject of an owned finding is a kind and a name.
    let kind = found.owner.as_ref().and_then(|_| found.about.split(' ').next());
    let cause = kind.map(|kind| format!("{kind} findings of {cluster}"));
    Some(CheckOutcome { fix: found.fix.clone(), owner: found.owner.clone(), cause, ..finding })
}

/// Summarizes all of an agent's passing findings in one line.
fn passing_summary(cluster: &ClusterName, diagnosis: &AgentDiagnostics) -> Option<CheckOutcome> {
    let good = diagnosis.findings.iter().filter(|found| found.level == FindingLevel::Good);
    let about: Vec<&str> = good.map(|found| found.about.as_str()).collect();
    let text = format!("{cluster}  {}: in order", about.join(", "));
    (!about.is_empty()).then(|| CheckOutcome::new(INSIDE, Level::Good, text))
}

/// Warns about components that run a different release from this program.
fn check_versions(clusters: &ClusterStatuses, own: &str) -> Vec<CheckOutcome> {
    let mut others: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for (name, cluster) in clusters {
        let agent = cluster.examined.as_ref().map(|diagnosis| (&diagnosis.version, Role::Agent));
        let subscribers = cluster.subscribers.iter();
        let parts = subscribers.filter_map(|part| Some((part.version.as_ref()?, part.role)));
        for (version, role) in agent.into_iter().chain(parts).filter(|(version, _)| *version != own)
        {
            others.entry(version).or_default().insert(format!("{role} of {name}"));
        }
    }
    let finding = |(version, parts): (&str, BTreeSet<String>)| {
        let parts: Vec<String> = parts.into_iter().collect();
        let text = format!("release {version}: {}; this one is {own}", parts.join(", "));
        CheckOutcome::new(INSIDE, Level::Warning, text).with_fix(
            "upgrade the older components: control plane nodes first, one at a time, and agents \
             last",
        )
    };
    others.into_iter().map(finding).collect()
}

/// Checks that every live gateway is connected to each other cluster. A connection works in both
/// directions, whichever side opened it.
pub(super) fn check_connectivity(
    documents: &[Document],
    traffic: Option<&TrafficSummary>,
) -> Vec<CheckOutcome> {
    let clusters = parse_statuses(documents);
    let live = |name: &ClusterName| live_gateways(&clusters[name]);
    let edges = edge_processes(&clusters);
    let by_pair = links_by_pair(traffic, &edges);
    let on_demand = on_demand_clusters(documents);
    let mut findings = Vec::new();
    let mut connected_pairs = 0;
    let mut relayed: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (left, right) in pairs(&clusters) {
        let is_optional = |name| on_demand.contains(name);
        let links = by_pair.get(&(left, right));
        if is_optional(left) && is_optional(right) && links.is_none() {
            continue;
        }
        let left_live = live(left);
        let right_live = live(right);
        if left_live.is_empty() || right_live.is_empty() {
            continue;
        }
        if !is_reporting(traffic, left, &left_live) && !is_reporting(traffic, right, &right_live) {
            let text = format!("{left} and {right}: gateway connectivity is unknown");
            findings.push(CheckOutcome::new(BETWEEN, Level::Skipped, text));
            continue;
        }
        let links = links.into_iter().flatten().copied();
        let links: Vec<&LinkRates> = links.filter(|link| link.connections > 0).collect();
        let ends =
            links.iter().flat_map(|it| [(&it.from, &it.from_gateway), (&it.to, &it.to_gateway)]);
        let connected: BTreeSet<(&ClusterName, &InstanceId)> = ends.collect_tree();
        if !connected.is_empty() {
            connected_pairs += 1;
            if let Some(by) = relays_text(&relays(links.into_iter())) {
                relayed.entry(by).or_default().push(format!("{left} and {right}"));
            }
            let sides = [(left, left_live, right), (right, right_live, left)];
            // A gateway that has had no call for the other cluster need not be connected.
            let sides = sides.into_iter().filter(|_| !(is_optional(left) && is_optional(right)));
            for (own, live, other) in sides {
                let alone = live.into_iter().filter(|id| !connected.contains(&(own, id)));
                findings
                    .extend(alone.map(|id| isolated_gateway((own, &clusters[own]), &id, other)));
            }
            continue;
        }
        let tried = by_pair.get(&(left, right)).and_then(|links| links.first());
        let tried = tried.filter(|_| is_optional(left) && is_optional(right));
        findings.push(disconnected(&clusters, (left, right), tried.copied()));
    }
    findings.extend(isolated_edges(traffic, &edges));
    for (by, pairs) in relayed {
        let text = format!("{by}: {}", abbreviate(&pairs, limits::CHECK_NAMES_MAX));
        findings.push(CheckOutcome::new(BETWEEN, Level::Good, text));
    }
    if connected_pairs > 0 {
        let pairs =
            text::pluralize(connected_pairs, "pair of clusters is", "pairs of clusters are");
        findings.push(CheckOutcome::new(BETWEEN, Level::Good, format!("{pairs} connected")));
    }
    findings
}

/// `tried` is a failed dial between two clusters that open tunnels on demand. Only the caller dials
/// there.
fn disconnected(
    clusters: &ClusterStatuses,
    (left, right): (&ClusterName, &ClusterName),
    tried: Option<&LinkRates>,
) -> CheckOutcome {
    let gateways = |name: &ClusterName| &clusters[name].gateways[..];
    let is_dialled = |name| !gateways(name).iter().any(|it| it.is_outbound_only());
    let fix = match tried.filter(|link| is_dialled(&link.to)) {
        Some(LinkRates { from, to, .. }) => {
            format!("allow UDP or TCP from {from} to {to} at {}", addresses(gateways(to)))
        }
        None => connection_fix((left, gateways(left)), (right, gateways(right))),
    };
    let text = format!("no gateway of {left} is connected to one of {right}");
    let finding = CheckOutcome::new(BETWEEN, Level::Failed, text);
    finding.with_subject(format!("link {left}/{right}")).with_fix(fix)
}

/// Warns about each edge that has dialled a cluster, and has reached none of its gateways.
fn isolated_edges(
    traffic: Option<&TrafficSummary>,
    edges: &EdgeProcesses<'_>,
) -> Vec<CheckOutcome> {
    let mut reached: BTreeMap<_, BTreeMap<&ClusterName, bool>> = BTreeMap::new();
    for link in traffic.into_iter().flat_map(|it| &it.links).filter(|it| edges.owns(it)) {
        let of_edge = reached.entry((&link.from, &link.from_gateway)).or_default();
        *of_edge.entry(&link.to).or_default() |= link.connections > 0;
    }
    reached.retain(|(_, id), _| !is_replaced(id));
    let warnings = reached.into_iter().filter_map(|((cluster, id), reached)| {
        let missing = reached.into_iter().filter(|(_, is_reached)| !is_reached);
        let missing: Vec<String> = missing.map(|(name, _)| name.to_string()).collect();
        let names = (!missing.is_empty()).then(|| abbreviate(&missing, limits::CHECK_NAMES_MAX))?;
        let text = format!("edge {id} of {cluster} is connected to no gateway of {names}");
        let fix = "if those gateways are running, let the edge dial them as its cluster's gateways \
             do; behind a proxy, it needs RIALTO_PROXY; for an outbound-only site, it must reach \
             an upgraded gateway of a cluster with `spec.relay: true`, which may be its own";
        let finding = CheckOutcome::new(BETWEEN, Level::Warning, text);
        Some(finding.with_subject(format!("edge {cluster}/{id}")).with_fix(fix))
    });
    warnings.collect()
}

fn isolated_gateway(
    (own, status): (&ClusterName, &ClusterStatus),
    id: &InstanceId,
    other: &ClusterName,
) -> CheckOutcome {
    let text = format!("{id} of {own} is connected to no gateway of {other}");
    let at = addresses(status.gateways.iter().filter(|it| it.id == *id));
    let fix = format!("allow UDP or TCP between this gateway ({at}) and {other}");
    let finding = CheckOutcome::new(BETWEEN, Level::Warning, text);
    finding.with_subject(format!("gateway {own}/{id}")).with_fix(fix)
}

/// The pairs of clusters that both have live gateways, but no connection.
pub(super) fn disconnected_pairs(
    documents: &[Document],
    traffic: Option<&TrafficSummary>,
) -> Vec<(ClusterName, ClusterName)> {
    let mut clusters = parse_statuses(documents);
    clusters.retain(|_, cluster| !live_gateways(cluster).is_empty());
    let edges = edge_processes(&clusters);
    let (by_pair, on_demand) = (links_by_pair(traffic, &edges), on_demand_clusters(documents));
    let reports = |name| is_reporting(traffic, name, &live_gateways(&clusters[name]));
    let known = pairs(&clusters).filter(|(left, right)| reports(left) || reports(right));
    let disconnected = known.filter(|pair| match by_pair.get(pair) {
        Some(links) => links.iter().all(|link| link.connections == 0),
        None => !on_demand.contains(pair.0) || !on_demand.contains(pair.1),
    });
    disconnected.map(|(left, right)| (left.clone(), right.clone())).collect()
}

/// Whether the links of one of a cluster's gateways are known. None are just after the control
/// plane has stood still.
fn is_reporting(
    traffic: Option<&TrafficSummary>,
    cluster: &ClusterName,
    gateways: &BTreeSet<InstanceId>,
) -> bool {
    traffic.is_some_and(|traffic| {
        let gaps = traffic.gaps.iter().filter(|gap| gap.cluster.as_ref() == Some(cluster));
        gateways.iter().any(|id| gaps.clone().all(|gap| gap.gateway.as_ref() != Some(id)))
    })
}

fn live_gateways(cluster: &ClusterStatus) -> BTreeSet<InstanceId> {
    let gateways = cluster.subscribers.iter().filter(|part| part.role == Role::Gateway);
    let live = gateways.filter(|part| part.contact.state == ContactState::Connected);
    live.map(|part| part.id.clone()).filter(|id| !is_replaced(id)).collect()
}

fn edge_processes(clusters: &ClusterStatuses) -> EdgeProcesses<'_> {
    EdgeProcesses::new(clusters.values().flat_map(|cluster| &cluster.subscribers))
}

/// The gateways' links in both directions, by the pair of clusters in the order of their names.
fn links_by_pair<'a>(
    traffic: Option<&'a TrafficSummary>,
    edges: &EdgeProcesses<'_>,
) -> BTreeMap<(&'a ClusterName, &'a ClusterName), Vec<&'a LinkRates>> {
    let mut by_pair: BTreeMap<_, Vec<&LinkRates>> = BTreeMap::new();
    for link in traffic.into_iter().flat_map(|it| &it.links).filter(|it| !edges.owns(it)) {
        let (from, to) = (&link.from, &link.to);
        by_pair.entry((from.min(to), from.max(to))).or_default().push(link);
    }
    by_pair
}

/// Two such clusters need a connection only if a gateway reports that it has dialled.
fn on_demand_clusters(documents: &[Document]) -> BTreeSet<ClusterName> {
    let on_demand = documents.iter().filter(|document| {
        ClusterSpec::deserialize(&document.spec).is_ok_and(|spec| spec.imports.is_on_demand())
    });
    on_demand.filter_map(|document| document.metadata.name.as_str().parse().ok()).collect()
}

fn pairs(clusters: &ClusterStatuses) -> impl Iterator<Item = (&ClusterName, &ClusterName)> {
    let names = clusters.keys();
    names.clone().flat_map(move |left| {
        clusters.keys().filter(move |right| left < *right).map(move |right| (left, right))
    })
}

#[cfg(test)]
mod tests;
