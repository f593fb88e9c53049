//! The whole federation at one moment: every service and cluster with its health level.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rialto_control::liveness::{AgentReport, GatewayPresence, GatewaysByCluster};
use rialto_control::traffic::MetricsWindow;
use rialto_types::error::Problem;
use rialto_types::id::{ClusterName, Revision, ServiceName, Timestamp};
use rialto_types::ordered::CollectTree as _;
use rialto_types::report::HealthSummary;
use rialto_types::text::abbreviate;
use rialto_types::traffic::{ReportingGap, check_window};
use rialto_types::view::clusters::{ClusterCard, Clusters, ClustersQuery};
use rialto_types::view::services::{ServiceInClusterCell, ServiceRow};
use rialto_types::view::{Level, LevelCounts};

use super::card::{self, Assessment, CardInput};
use super::catalog::{self, Catalog};
use super::findings::{failed_subjects, service_failures};
use super::level::{self, ClusterCell, is_connected};
use super::stats::ServedCalls;
use super::subsets::SubsetHealth;
use super::{ViewLiveness, ViewMetrics, text};
use crate::visibility::Visibility;

/// The data from which all views are derived.
#[derive(Debug, Clone)]
pub struct FederationView {
    pub catalog: Arc<Catalog>,
    pub liveness: ViewLiveness,
    pub stats: ViewMetrics,
    pub rows: BTreeMap<ServiceName, ServiceRow>,
    pub(super) subsets: SubsetHealth,
    pub(super) cards: BTreeMap<ClusterName, ClusterCard>,
    /// The health of each cluster's agent and gateways, regardless of its services.
    pub(super) component_health: BTreeMap<ClusterName, Assessment>,
    gateways: GatewaysByCluster,
    pub now: Timestamp,
}

/// An agent's report, with its health summaries indexed by service.
struct AgentHealth<'a> {
    agent: &'a AgentReport,
    health: BTreeMap<&'a ServiceName, Vec<&'a HealthSummary>>,
}

impl FederationView {
    pub fn new(
        catalog: Arc<Catalog>,
        liveness: ViewLiveness,
        stats: ViewMetrics,
        now: Timestamp,
    ) -> Self {
        let presence = |(name, cluster): (&ClusterName, &catalog::CatalogCluster)| {
            let mut agents = liveness.agents.iter();
            let has_agent = agents.any(|it| it.cluster == *name && is_connected(&it.contact));
            let subscribers = liveness.subscribers.iter().filter(|it| it.cluster == *name);
            (name.clone(), GatewayPresence::assess(has_agent, &cluster.gateways, subscribers))
        };
        let gateways = catalog.clusters.iter().map(presence).collect();
        Self::with_gateways(catalog, liveness, stats, gateways, now)
    }

    fn with_gateways(
        catalog: Arc<Catalog>,
        liveness: ViewLiveness,
        stats: ViewMetrics,
        gateways: GatewaysByCluster,
        now: Timestamp,
    ) -> Self {
        let health: BTreeMap<&ClusterName, AgentHealth<'_>> = liveness
            .agents
            .iter()
            .map(|agent| (&agent.cluster, AgentHealth::new(agent)))
            .collect_tree();
        let served = ServedCalls::from_flows(&stats.flows);
        let failures = service_failures(&liveness.agents);
        let services = catalog.services.iter();
        let row = |(name, service): (&ServiceName, &catalog::CatalogService)| {
            let cells = cluster_cells(name, service, &catalog, &health, &gateways, &served);
            (name.clone(), service_row(name, service, &cells, &health, &stats, failures.get(name)))
        };
        let mut rows: BTreeMap<ServiceName, ServiceRow> = services.map(row).collect_tree();
        let subsets = SubsetHealth::new(catalog.compiled.state(), &liveness.agents);
        add_dead_backends(&mut rows, &catalog, &subsets);
        let mut proportions: BTreeMap<&ClusterName, LevelCounts> = BTreeMap::new();
        for cell in rows.values().flat_map(|row| &row.clusters).filter(|cell| cell.exported) {
            proportions.entry(&cell.name).or_default().add(cell.level);
        }
        let mut cards = BTreeMap::new();
        let mut component_health = BTreeMap::new();
        for (name, cluster) in &catalog.clusters {
            let of_cluster = liveness.subscribers.iter().filter(|part| part.cluster == *name);
            let input = CardInput {
                name,
                cluster,
                agent: health.get(name).map(|health| &health.agent.contact),
                subscribers: of_cluster.collect(),
                services: proportions.get(name).copied().unwrap_or_default(),
                rates: stats.cluster_rates(name),
                revision: catalog.revision,
                failures: health.get(name).map(|it| failed_subjects(it.agent)).unwrap_or_default(),
            };
            let (card, assessment) = card::build_card(input);
            cards.insert(name.clone(), card);
            component_health.insert(name.clone(), assessment);
        }
        Self { catalog, liveness, stats, rows, subsets, cards, component_health, gateways, now }
    }

    /// The same moment as one user sees it. `catalog` is that of the state that they see.
    #[must_use]
    pub fn restricted(&self, visibility: &Visibility, catalog: Arc<Catalog>) -> Self {
        let liveness = ViewLiveness {
            agents: visibility.agents(&self.liveness.agents),
            subscribers: visibility.subscribers(&self.liveness.subscribers),
            members: self.liveness.members.clone(),
            starved: self.liveness.starved.clone(),
            starved_members: self.liveness.starved_members.clone(),
            gaps: self.liveness.gaps.clone(),
        };
        let window = self.metrics_window().map(|it| Arc::new(visibility.window(it).into_owned()));
        let mut stats = window.map(|it| ViewMetrics::new(it, &catalog)).unwrap_or_default();
        stats.refused.clone_from(&self.stats.refused);
        stats.refused.retain(|service, _| visibility.reads_services_in(&service.namespace));
        // A gateway that the user cannot see still serves their services.
        Self::with_gateways(catalog, liveness, stats, self.gateways.clone(), self.now)
    }

    pub(crate) fn gateways_by_cluster(&self) -> &GatewaysByCluster {
        &self.gateways
    }

    pub fn agents(&self) -> &[AgentReport] {
        &self.liveness.agents
    }

    /// The same view with rates over a different time span. Levels do not change, because they are
    /// always based on the last 30 seconds.
    pub(super) fn with_rate_window(
        &self,
        over: Option<Duration>,
    ) -> Result<Cow<'_, Self>, Problem> {
        let over =
            over.map(check_window).transpose()?.filter(|over| *over != self.stats.rate_window);
        let (Some(over), Some(window)) = (over, self.stats.window.clone()) else {
            return Ok(Cow::Borrowed(self));
        };
        let mut view = self.clone();
        let stats = ViewMetrics::aggregate(window, &self.catalog, over);
        for (name, row) in &mut view.rows {
            row.rates = stats.service_rates(name);
            row.remote_share = stats.remote_share(name);
        }
        for (name, card) in &mut view.cards {
            card.rates = stats.cluster_rates(name);
        }
        view.stats = stats;
        Ok(Cow::Owned(view))
    }

    pub fn revision(&self) -> Revision {
        self.catalog.revision
    }

    pub fn service_count(&self) -> usize {
        self.rows.len()
    }

    /// The gateways' metrics from which the rates were computed.
    pub fn metrics_window(&self) -> Option<&MetricsWindow> {
        self.stats.window.as_deref()
    }

    /// The services that are not healthy, or whose health is unknown.
    pub fn failing_services(&self) -> Vec<ServiceRow> {
        self.rows
            .values()
            .filter(|row| level::needs_attention(row.level))
            .cloned()
            .chain(self.missed_services())
            .collect()
    }

    /// The services that no longer exist, and that had callers until then.
    pub(super) fn missed_services(&self) -> impl Iterator<Item = ServiceRow> {
        let gone = self.stats.refused.keys().filter(|name| !self.rows.contains_key(*name));
        gone.map(|name| {
            let service = &catalog::CatalogService::default();
            service_row(name, service, &[], &BTreeMap::new(), &self.stats, None)
        })
    }

    pub fn clusters(&self, query: &ClustersQuery) -> Result<Clusters, Problem> {
        let view = self.with_rate_window(query.over)?;
        let items = view.cards.values().cloned().collect();
        let over_ms = view.stats.over_ms();
        Ok(Clusters { items, over_ms, revision: self.revision(), gaps: self.gaps() })
    }

    /// The gateways and nodes whose data is missing.
    pub fn gaps(&self) -> Vec<ReportingGap> {
        let mut gaps = self.stats.gaps.clone();
        let listed = |gap: &ReportingGap| gaps.iter().any(|listed| listed.member == gap.member);
        let unlisted: Vec<ReportingGap> =
            self.liveness.gaps.iter().filter(|gap| !listed(gap)).cloned().collect();
        gaps.extend(unlisted);
        gaps
    }

    pub(super) fn service_levels(&self) -> impl Iterator<Item = Level> {
        self.rows.values().map(|row| row.level).chain(self.missed_services().map(|row| row.level))
    }

    pub(super) fn service_level_counts(&self) -> LevelCounts {
        LevelCounts::from_levels(self.service_levels())
    }

    /// A port's healthy and total endpoints as the cluster's agent reported them, and the report's
    /// age.
    pub(super) fn endpoint_counts(
        &self,
        service: &ServiceName,
        cluster: &ClusterName,
        port: u16,
    ) -> Option<(u32, u32, u64)> {
        let agent = self.agent(cluster)?;
        let mut health = agent.health.iter();
        let found = health.find(|summary| summary.service == *service && summary.port == port)?;
        Some((found.healthy, found.total, agent.health_age_ms?))
    }

    pub fn agent(&self, cluster: &ClusterName) -> Option<&AgentReport> {
        self.liveness.agents.iter().find(|agent| agent.cluster == *cluster)
    }

    pub(super) fn is_agent_connected(&self, cluster: &ClusterName) -> bool {
        self.agent(cluster).is_some_and(|agent| is_connected(&agent.contact))
    }
}

impl<'a> AgentHealth<'a> {
    fn new(agent: &'a AgentReport) -> Self {
        let mut health: BTreeMap<&ServiceName, Vec<&HealthSummary>> = BTreeMap::new();
        for summary in &agent.health {
            health.entry(&summary.service).or_default().push(summary);
        }
        Self { agent, health }
    }

    /// The healthy and total endpoints of the service's least healthy port.
    fn endpoint_counts(
        &self,
        service: &ServiceName,
        presence: &catalog::ServicePresence,
    ) -> Option<(u32, u32)> {
        let summaries = self.health.get(service)?.iter();
        let is_served =
            |port: u16| presence.exported_by.is_none() || presence.ports.contains(&port);
        let ports = summaries.filter(|summary| is_served(summary.port));
        ports.map(|summary| (summary.healthy, summary.total)).min()
    }
}

/// One cell for each cluster that has the service.
fn cluster_cells<'a>(
    name: &ServiceName,
    service: &'a catalog::CatalogService,
    catalog: &Catalog,
    health: &BTreeMap<&ClusterName, AgentHealth<'_>>,
    gateways: &GatewaysByCluster,
    served: &ServedCalls<'_>,
) -> Vec<ClusterCell<'a>> {
    let cell = |(cluster, presence): (&'a ClusterName, &catalog::ServicePresence)| {
        let health = health.get(cluster);
        let source = health.and_then(|it| it.agent.examined.as_ref()).zip(presence.origin.as_ref());
        ClusterCell {
            cluster,
            is_exported: presence.exported_by.is_some(),
            is_excluded: presence.is_excluded,
            is_drained: catalog.clusters.get(cluster).is_some_and(|cluster| cluster.is_drained),
            is_agent_connected: health.is_some_and(|health| is_connected(&health.agent.contact)),
            is_source_failing: source
                .is_some_and(|(it, origin)| it.source_failure(origin).is_some()),
            gateways: gateways.get(cluster).copied().unwrap_or(GatewayPresence::Unconfirmed),
            endpoints: health.and_then(|health| health.endpoint_counts(name, presence)),
            calls: served.get(name, cluster),
        }
    };
    service.clusters.iter().map(cell).collect()
}

fn service_row(
    name: &ServiceName,
    service: &catalog::CatalogService,
    cells: &[ClusterCell<'_>],
    health: &BTreeMap<&ClusterName, AgentHealth<'_>>,
    stats: &ViewMetrics,
    failure: Option<&String>,
) -> ServiceRow {
    let rates = stats.service_rates(name);
    let refused = stats.refused.get(name);
    let is_dead = cells.iter().all(|cell| matches!(cell.endpoints, Some((0, _))));
    let problems = [
        refused.map(|refused| level::refusal_level(refused, rates.as_ref())),
        failure.map(|text| (if is_dead { Level::Failing } else { Level::Degraded }, text.clone())),
    ];
    let own = level::service_level(cells, &service.conflicts, rates.as_ref());
    let (level, text) = problems.into_iter().flatten().fold(own, level::add_problem);
    let shown = cells.iter().map(|cell| ServiceInClusterCell {
        name: cell.cluster.clone(),
        level: cell.level(),
        text: cell.problem(),
        exported: cell.is_exported,
        healthy: cell.endpoints.map(|(healthy, _)| healthy),
        total: cell.endpoints.map(|(_, total)| total),
        age_ms: health.get(cell.cluster).and_then(|health| health.agent.health_age_ms),
    });
    ServiceRow {
        namespace: name.namespace.clone(),
        name: name.name.clone(),
        workspace: service.workspace.clone(),
        level,
        text,
        failing_requests: level::failing_requests(cells, rates.as_ref()),
        refused_callers: refused.map(|refused| refused.text.clone()),
        clusters: shown.collect(),
        ports: text::format_ports(&service.ports),
        rates,
        remote_share: stats.remote_share(name),
    }
}

/// A service's own endpoints say nothing about the calls that its routes send elsewhere.
fn add_dead_backends(
    rows: &mut BTreeMap<ServiceName, ServiceRow>,
    catalog: &Catalog,
    subsets: &SubsetHealth,
) {
    for (service, backends) in catalog.compiled.routed_services() {
        let cannot_serve = |backend: &&&ServiceName| {
            if let Some(level) = subsets.level(backend, None) {
                return level == Level::Failing;
            }
            let mut cells = rows.get(**backend).into_iter().flat_map(|row| &row.clusters);
            cells.all(|cell| !cell.exported || cell.healthy == Some(0))
        };
        let dead: Vec<_> = backends.iter().filter(cannot_serve).collect();
        let Some(row) = rows.get_mut(service) else { continue };
        if row.level == Level::Healthy && !dead.is_empty() {
            row.level = if dead.len() == backends.len() { Level::Failing } else { Level::Degraded };
            row.text = format!("routed to {}, which cannot serve", abbreviate(&dead, 2));
        }
    }
}

/// The most common level. The more urgent one wins a tie.
pub(super) fn most_common_level(proportions: &LevelCounts) -> Level {
    let LevelCounts { healthy, degraded, failing, idle, unknown, draining } = *proportions;
    let counts = [
        (failing, Level::Failing),
        (degraded, Level::Degraded),
        (unknown, Level::Unknown),
        (draining, Level::Draining),
        (healthy, Level::Healthy),
        (idle, Level::Idle),
    ];
    let most = counts.iter().map(|(count, _)| *count).max().unwrap_or_default();
    let found = counts.iter().find(|(count, _)| *count == most);
    found.map_or(Level::Unknown, |(_, level)| *level)
}
