//! The service map: selects services, groups them until they fit, and keeps what is failing.

mod graph;
mod selection;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use rialto_types::error::Problem;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::ordered::SharedSort as _;
use rialto_types::traffic::Rates;
use rialto_types::view::map::{MapCluster, MapNode, MapNodeKind, MapProblem, MapQuery, MapView};
use rialto_types::view::services::ServiceRow;
use rialto_types::view::topology::ClusterLink;
use rialto_types::view::{Level, Ref};

use super::FederationView;
use super::level::{needs_attention, urgency};
use super::services::{check_search, service_name};
use crate::limits;
use graph::Graph;
use selection::Selection;

impl FederationView {
    pub fn map(&self, query: &MapQuery) -> Result<MapView, Problem> {
        check_search(&query.search)?;
        let view = self.with_rate_window(query.over)?;
        let selection = Selection::new(&view, query);
        let detail = selection.detail();
        let mut links = view.links();
        links.shared_sort_by_key(|link| rank(link.level, link.rates.as_ref()));
        let drawn = Graph::new(&view, &selection, detail).draw(&links);

        let with_nodes: BTreeSet<&ClusterName> = drawn.nodes.iter().map(|it| &it.cluster).collect();
        let is_shown = |name: &ClusterName| selection.is_everything() || with_nodes.contains(name);
        let cards = view.cards.values().filter(|card| is_shown(&card.name));
        let clusters: Vec<MapCluster> = cards
            .map(|it| MapCluster { name: it.name.clone(), level: it.level, text: it.text.clone() })
            .collect();
        links.retain(|link| is_shown(&link.from) && is_shown(&link.to));
        // A service that is gone has no node, but its callers still need attention.
        let missed: Vec<ServiceRow> =
            view.missed_services().filter(|_| selection.is_everything()).collect();
        let mut services: Vec<&ServiceRow> = selection.rows().collect();
        services.extend(&missed);
        services.extend(view.neighbour_rows(&selection, &drawn.nodes));
        let (mut problems, links_unlisted) = view.map_problems(&services, &clusters, &links);
        Ok(MapView {
            detail,
            sentence: selection.sentence(),
            clusters,
            nodes: drawn.nodes,
            nodes_omitted: drawn.nodes_omitted,
            edges: drawn.edges,
            edges_omitted: drawn.edges_omitted,
            links_omitted: truncate(&mut links, limits::MAP_LINKS_MAX),
            links,
            problems_omitted: truncate(&mut problems, limits::MAP_PROBLEMS_MAX) + links_unlisted,
            problems,
            over_ms: view.stats.over_ms(),
            revision: self.revision(),
            gaps: self.gaps(),
        })
    }

    /// The services on the map that are selected in no cluster. One of them may be the cause.
    fn neighbour_rows(&self, selection: &Selection<'_>, nodes: &[MapNode]) -> Vec<&ServiceRow> {
        let services = nodes.iter().filter(|node| node.kind == MapNodeKind::Service);
        let names = services.filter_map(|node| {
            Some(ServiceName::new(node.namespace.clone()?, node.name.as_ref()?.parse().ok()?))
        });
        let names: BTreeSet<ServiceName> = names.filter(|it| !selection.has_row(it)).collect();
        names.iter().filter_map(|name| self.rows.get(name)).collect()
    }

    /// A few clusters and links come before services, whose problems they may cause. Also returns
    /// how many of them were left out to leave room for services.
    fn map_problems(
        &self,
        services: &[&ServiceRow],
        clusters: &[MapCluster],
        links: &[ClusterLink],
    ) -> (Vec<MapProblem>, u32) {
        let of_clusters = clusters.iter().filter_map(|cluster| {
            let (level, text) = self.component_health.get(&cluster.name)?.clone();
            Some(MapProblem { subject: Ref::cluster(&cluster.name), level, text })
        });
        let of_links = links.iter().map(|link| MapProblem {
            subject: Ref::component("Link", link.to.as_str(), Some(&link.from)),
            level: link.level,
            text: link.text.clone(),
        });
        let of_services = services.iter().map(|row| MapProblem {
            subject: Ref::service(&service_name(row)),
            level: row.level,
            text: row.text.clone(),
        });
        let mut problems = worst_first(of_clusters);
        problems.extend(worst_first(of_links));
        let unlisted = truncate(&mut problems, limits::MAP_CAUSES_MAX);
        problems.extend(worst_first(of_services));
        (problems, unlisted)
    }
}

fn worst_first(all: impl Iterator<Item = MapProblem>) -> Vec<MapProblem> {
    let mut problems: Vec<MapProblem> = all.filter(|it| needs_attention(it.level)).collect();
    problems.shared_sort_by_key(|problem| severity(problem.level));
    problems
}

/// Sorts what needs attention first, the worst of it in front.
fn severity(level: Level) -> Reverse<u8> {
    Reverse(if needs_attention(level) { urgency(level) } else { 0 })
}

/// Sorts by severity, then the busiest first. Only a doubling of the requests counts, so that the
/// picture does not change with every refresh.
fn rank(level: Level, rates: Option<&Rates>) -> (Reverse<u8>, Reverse<Option<u32>>) {
    (severity(level), Reverse(rates.and_then(|rates| rates.requests.checked_ilog2())))
}

/// Keeps the first `count` items, and returns how many it removed.
fn truncate<T>(items: &mut Vec<T>, count: usize) -> u32 {
    let removed = items.len().saturating_sub(count);
    items.truncate(count);
    u32::try_from(removed).unwrap_or(u32::MAX)
}
