//! The detail page of one service: endpoints, routes, failover, access and traffic.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::compile::Compilation;
use rialto_control::liveness::GatewayPresence;
use rialto_control::state::State;
use rialto_routing::answer::endpoint_fqdn;
use rialto_types::api::{HistoryEntry, ObjectChange, command};
use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, ResourceName, ServiceName};
use rialto_types::object::Kind;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::route::{BackendRef, HttpMatch, PathMatchKind, ValueMatchKind};
use rialto_types::resource::service::ServiceStatus;
use rialto_types::snapshot::{
    HeadlessEndpoint, RouteRule, ServiceEntry, Snapshot, WeightedBackend,
};
use rialto_types::view::changes::ChangeLine;
use rialto_types::view::diagnosis::{SubsetEndpoints, SubsetLine};
use rialto_types::view::service::{
    BackendView, ClusterVirtualIps, EndpointsLine, FailoverView, FaultLine, HeadlessEndpointLine,
    HeadlessView, HealthReason, RouteView, ServicePage, ServicePageQuery, ShiftBackend, ShiftView,
};
use rialto_types::view::services::ServiceInClusterCell;
use rialto_types::view::{Level, Ref};

use super::access::{access_view, filter_lines};
use super::cluster::unknown_cluster;
use super::diagnosis::suspect_change;
use super::failover::routed_backends;
use super::faults::fault_lines;
use super::level::{CallCounts, ClusterCell};
use super::policies::effective_policies;
use super::route_settings::route_settings;
use super::{FederationView, LevelHistory, changes};
use crate::{direct_access, limits, local_rules};

impl FederationView {
    pub fn service_page(
        &self,
        state: &State,
        since: &LevelHistory,
        service: &ServiceName,
        query: &ServicePageQuery,
    ) -> Result<ServicePage, Problem> {
        let unknown = || {
            Problem::new(Code::NotFound, format!("no cluster has a service {service}"))
                .with_hint("compare the name with `rialto get services`")
        };
        let federation = self.with_rate_window(query.over)?;
        let row = federation.rows.get(service).ok_or_else(unknown)?;
        let status = state.service_status(service).ok_or_else(unknown)?;
        let caller_clusters = caller_clusters(state, service, query)?;
        let snapshot = match caller_clusters.first() {
            Some(viewer) => self.compile_snapshot(state, viewer, service),
            None => Snapshot::default(),
        };
        let entry = snapshot.services.get(service);
        // An edge applies the policies of a service that no cluster exports.
        let local = (entry.is_none() && state.covers_edges())
            .then(|| Compilation::new(state, &self.catalog.compiled).backend_snapshot(service));
        let routes = federation.routes(&snapshot, service, entry);
        let (traffic, statuses) = self.service_traffic(service, query, &routes);
        let backends = routes.iter().flat_map(|it| &it.backends).map(|it| it.service.clone());
        let own: BTreeSet<ServiceName> = backends.chain([service.clone()]).collect();
        let mut page = ServicePage {
            row: row.clone(),
            since_ms: since.service_since(service).map(|since| self.age_ms(since)),
            reasons: self.health_reasons(since, service),
            causes: Vec::new(),
            suspect_change: None,
            dns_name: status.dns_name.clone(),
            aliases: status.aliases.clone(),
            external_host: status.external_host.clone(),
            virtual_ips: virtual_ips(&status),
            endpoints: self.endpoint_lines(service, &status),
            headless: status.headless.then(|| headless_view(state, service, &status.dns_name)),
            stateful: Some(status.stateful.clone()).filter(|it| !it.is_empty()),
            direct_access: direct_access::by_cluster(state, self.agents(), service),
            local_rules: local_rules::of_service(self.agents(), service),
            routes,
            subsets: federation.subset_lines(state, service),
            filters: filter_lines(local.as_ref().unwrap_or(&snapshot), service),
            shift: state.default_backends(service).map(|backends| {
                shift_view(service, &backends, self.cluster_weights(state, service, &backends))
            }),
            failover: self.failover_view(state, &snapshot, entry, &caller_clusters),
            policies: effective_policies(&snapshot, service),
            faults: fault_lines(&snapshot, service, self.now),
            callers: self.callers(service, query),
            dependencies: self.dependencies(&own, query),
            refusals: self.refusals(service, query),
            access: access_view(local.as_ref().unwrap_or(&snapshot), service),
            traffic,
            not_carried: status.not_carried.iter().map(ToString::to_string).collect(),
            conflicts: status.refusals().chain(status.conflicts.iter().cloned()).collect(),
            changes: Vec::new(),
            revision: self.revision(),
            gaps: self.gaps(),
        };
        page.changes = self.related_changes(state, &own, &page);
        page.causes = self.probable_causes(service, &page, &statuses);
        page.suspect_change = suspect_change(&page);
        Ok(page)
    }

    /// The changes to `own` services and to the Guardrails in effect, and drains of their clusters.
    fn related_changes(
        &self,
        state: &State,
        own: &BTreeSet<ServiceName>,
        page: &ServicePage,
    ) -> Vec<ChangeLine> {
        let mut related: BTreeSet<Ref> = own.iter().map(Ref::service).collect();
        let in_effect = page.policies.iter().filter_map(|it| it.source.as_ref());
        let in_effect = in_effect.chain(page.access.policies.iter().map(|it| &it.subject));
        related.extend(in_effect.filter(|it| it.kind == Kind::Guardrail.as_str()).cloned());
        let cells = own.iter().filter_map(|it| self.rows.get(it)).flat_map(|row| &row.clusters);
        let clusters: BTreeSet<&str> = cells.map(|cell| cell.name.as_str()).collect();
        let is_drain = |change: &ObjectChange| {
            let [before, after] = [&change.before, &change.after]
                .map(|it| it.as_ref().is_some_and(|it| it.spec["drained"] == true));
            let is_cluster = change.key.kind == Kind::Cluster;
            is_cluster && before != after && clusters.contains(change.key.name.as_str())
        };
        let is_related = |entry: &HistoryEntry| {
            entry.changes.iter().any(is_drain) || !changes::subjects(entry).is_disjoint(&related)
        };
        changes::newest(state, limits::VIEW_SERVICE_CHANGES_MAX, self.now, is_related)
    }

    fn subset_lines(&self, state: &State, service: &ServiceName) -> Vec<SubsetLine> {
        let line = |name: ServiceName| {
            let labels = state.subset(&name)?.labels.to_string();
            let agents = self.agents().iter().filter(|it| self.is_agent_connected(&it.cluster));
            let clusters = agents.filter_map(|agent| {
                let ports = agent.health.iter().filter(|it| it.service == name && it.total > 0);
                let (healthy, total) = ports.map(|it| (it.healthy, it.total)).min()?;
                Some(SubsetEndpoints { cluster: agent.cluster.clone(), healthy, total })
            });
            let clusters: Vec<SubsetEndpoints> = clusters.collect();
            // The last report of a lost agent does not make a subset healthy.
            let level = self.subsets.level(&name, None);
            let level = level.filter(|it| *it != Level::Healthy || !clusters.is_empty());
            let rates = self.stats.window.as_ref().and_then(|window| {
                window.rates(self.stats.rate_window, |flow| flow.backend == Some(&name))
            });
            let level = level.unwrap_or(Level::Unknown);
            Some(SubsetLine { subject: subset_ref(&name), labels, level, clusters, rates })
        };
        let names = state.with_subsets(service).into_iter().filter(|name| name != service);
        names.take(limits::VIEW_CALLERS_MAX).filter_map(line).collect()
    }

    /// The faults that are being injected into the service's calls.
    pub(super) fn active_faults(&self, state: &State, service: &ServiceName) -> Vec<FaultLine> {
        let viewer = state.clusters().find(|cluster| cluster.has_namespace(&service.namespace));
        let Some(viewer) = viewer else { return Vec::new() };
        fault_lines(&self.compile_snapshot(state, viewer.name, service), service, self.now)
    }

    /// The clusters in which the service is unhealthy, with their agents' findings.
    fn health_reasons(&self, since: &LevelHistory, service: &ServiceName) -> Vec<HealthReason> {
        let cells = self.rows.get(service).into_iter().flat_map(|row| &row.clusters);
        let reason = |cell: &ServiceInClusterCell| {
            let since = since.service_since_in(service, &cell.name);
            Some(HealthReason {
                cluster: cell.name.clone(),
                level: cell.level,
                text: cell.text.clone()?,
                since_ms: since.map(|since| self.age_ms(since)),
                why: self.unhealthy_reason(service, &cell.name).map(Into::into),
            })
        };
        cells.filter_map(reason).collect()
    }

    /// The exporting clusters with their weights, if a shift can split the service between them.
    fn cluster_weights(
        &self,
        state: &State,
        service: &ServiceName,
        backends: &[BackendRef],
    ) -> BTreeMap<ResourceName, u32> {
        let is_split = is_by_cluster(backends);
        let current = |name: &ResourceName| backends.iter().find(|one| one.shift_name() == *name);
        let cells = self.rows.get(service).into_iter().flat_map(|row| &row.clusters);
        let exporters = cells.filter(|cell| cell.exported);
        let weights = exporters.filter_map(|cell| {
            let name: ResourceName = cell.name.as_str().parse().ok()?;
            let weight =
                if is_split { current(&name).map_or(0, |current| current.weight) } else { 1 };
            Some((name, weight))
        });
        let weights: BTreeMap<ResourceName, u32> = weights.collect_tree();
        let is_divisible = weights.len() > 1 && state.pinning(service).is_none();
        let can_split = (is_divisible || is_split) && state.is_cluster_split(service, &weights);
        if can_split { weights } else { BTreeMap::new() }
    }

    /// Compiles the entries that a cluster's gateways would get for one service from the current
    /// state.
    fn compile_snapshot(
        &self,
        state: &State,
        viewer: &ClusterName,
        service: &ServiceName,
    ) -> Snapshot {
        let entries = Compilation::new(state, &self.catalog.compiled).entries_for(viewer, service);
        Snapshot::from_entries(state.revision(), entries)
    }

    fn endpoint_lines(&self, service: &ServiceName, status: &ServiceStatus) -> Vec<EndpointsLine> {
        // Health is reported by port number, for TCP and UDP together.
        let ports: BTreeSet<u16> = status.ports.iter().map(|port| port.port.get()).collect();
        let mut lines = Vec::new();
        for (cluster, in_cluster) in &status.clusters {
            let cluster_of = self.catalog.clusters.get(cluster);
            let source_problem = in_cluster.origin.as_ref().and_then(|origin| {
                self.diagnosis(cluster)?.source_failure(origin).map(str::to_owned)
            });
            for &port in &ports {
                let reported = self.endpoint_counts(service, cluster, port);
                let cell = ClusterCell {
                    cluster,
                    is_exported: in_cluster.exported,
                    is_excluded: in_cluster.excluded,
                    is_drained: cluster_of.is_some_and(|cluster| cluster.is_drained),
                    is_agent_connected: self.is_agent_connected(cluster),
                    is_source_failing: source_problem.is_some(),
                    // These lines show health checks alone, without gateways and calls.
                    gateways: GatewayPresence::Connected,
                    endpoints: reported.map(|(healthy, total, _)| (healthy, total)),
                    calls: CallCounts::default(),
                };
                lines.push(EndpointsLine {
                    cluster: cluster.clone(),
                    port,
                    level: cell.level(),
                    healthy: reported.map(|(healthy, ..)| healthy),
                    total: reported.map(|(_, total, _)| total),
                    age_ms: reported.map(|(.., age)| age),
                    exported: in_cluster.exported,
                    exported_by: in_cluster.exported_by.clone(),
                    origin: in_cluster.origin.clone(),
                    source_problem: source_problem.clone(),
                });
            }
        }
        lines
    }

    /// The route rules in order of precedence, or the service itself if it has none.
    fn routes(
        &self,
        snapshot: &Snapshot,
        service: &ServiceName,
        entry: Option<&ServiceEntry>,
    ) -> Vec<RouteView> {
        let rules = snapshot.routes.get(service).into_iter().flat_map(|entry| &entry.rules);
        let mut views: Vec<RouteView> = rules.map(|rule| self.route(service, rule)).collect();
        if views.is_empty() && entry.is_some() {
            let itself =
                WeightedBackend { service: service.clone(), port: None, cluster: None, weight: 1 };
            let backends = self.backends(service, &[itself]);
            views.push(RouteView {
                source: None,
                matches: Vec::new(),
                port: None,
                settings: Vec::new(),
                backends,
            });
        }
        views
    }

    fn route(&self, service: &ServiceName, rule: &RouteRule) -> RouteView {
        RouteView {
            source: Some(rule.source.clone()),
            matches: rule.condition.iter().flat_map(describe_match).collect(),
            port: rule.port,
            settings: route_settings(rule),
            backends: self.backends(service, &rule.backends),
        }
    }

    fn backends(&self, service: &ServiceName, backends: &[WeightedBackend]) -> Vec<BackendView> {
        let total: u64 = backends.iter().map(|backend| u64::from(backend.weight)).sum();
        let view = |backend: &WeightedBackend| BackendView {
            service: backend.service.clone(),
            subset: (self.catalog.compiled.state().subset(&backend.service))
                .map(|_| subset_ref(&backend.service)),
            cluster: backend.cluster.clone(),
            weight: backend.weight,
            share: share(backend.weight, total),
            level: (self.subsets.level(&backend.service, None))
                .or_else(|| Some(self.rows.get(&backend.service)?.level))
                .unwrap_or(Level::Unknown),
            rates: self.stats.backend_rates(service, backend),
        };
        backends.iter().map(view).collect()
    }

    fn failover_view(
        &self,
        state: &State,
        snapshot: &Snapshot,
        entry: Option<&ServiceEntry>,
        caller_clusters: &[ClusterName],
    ) -> FailoverView {
        let (Some(entry), Some(viewer)) = (entry, caller_clusters.first()) else {
            return FailoverView { policy: None, per_cluster: Vec::new() };
        };
        let backends = routed_backends(snapshot, entry, |name| {
            let mut entry = self.compile_snapshot(state, viewer, name).services.get(name)?.clone();
            // The snapshot has the pinning of one cluster's callers only.
            entry.stateful.pinning = state.pinning(name);
            Some(entry)
        });
        let policy = backends.iter().find_map(|it| it.entry.as_ref()?.failover.policy.as_ref());
        let policy = policy.map(|name| name.as_str());
        let policy =
            policy.map(|it| changes::object_ref(Kind::FailoverPolicy, &entry.name.namespace, it));
        let per_cluster = caller_clusters
            .iter()
            .map(|from| self.failover_order(snapshot, &entry.name, &backends, from));
        FailoverView { policy, per_cluster: per_cluster.collect() }
    }
}

/// The clusters whose workloads can call the service, limited to the query's cluster if it has one.
fn caller_clusters(
    state: &State,
    service: &ServiceName,
    query: &ServicePageQuery,
) -> Result<Vec<ClusterName>, Problem> {
    if let Some(name) = &query.cluster {
        let view = state.cluster(name).ok_or_else(|| unknown_cluster(name))?;
        let can_call = view.has_namespace(&service.namespace);
        return Ok(if can_call { vec![name.clone()] } else { Vec::new() });
    }
    let all = state.clusters().filter(|cluster| cluster.has_namespace(&service.namespace));
    Ok(all.map(|cluster| cluster.name.clone()).collect())
}

fn virtual_ips(status: &ServiceStatus) -> Vec<ClusterVirtualIps> {
    let all = status.virtual_ips.iter().map(|(cluster, addresses)| ClusterVirtualIps {
        cluster: cluster.clone(),
        addresses: addresses.clone(),
    });
    all.collect()
}

fn subset_ref(name: &ServiceName) -> Ref {
    changes::object_ref(Kind::ServiceSubset, &name.namespace, name.name.as_str())
}

fn headless_view(state: &State, service: &ServiceName, dns_name: &str) -> HeadlessView {
    let all = state.definition(service).endpoints;
    let line = |endpoint: &HeadlessEndpoint| HeadlessEndpointLine {
        cluster: endpoint.cluster.clone(),
        dns_name: endpoint_fqdn(endpoint, dns_name).trim_end_matches('.').into(),
        address: endpoint.address,
    };
    let endpoints = all.iter().take(limits::VIEW_HEADLESS_ENDPOINTS_MAX).map(line).collect();
    HeadlessView { total: all.len(), endpoints }
}

fn shift_view(
    service: &ServiceName,
    backends: &[BackendRef],
    clusters: BTreeMap<ResourceName, u32>,
) -> ShiftView {
    let weights: BTreeMap<_, _> =
        backends.iter().map(|backend| (backend.shift_name(), backend.weight)).collect_tree();
    let current = backends.iter().map(|backend| (backend.shift_name(), backend.weight));
    ShiftView {
        backends: shares(current.collect()),
        by_cluster: is_by_cluster(backends),
        clusters: shares(clusters.into_iter().collect()),
        command: command::shift(service, &weights, None, None),
    }
}

fn is_by_cluster(backends: &[BackendRef]) -> bool {
    backends.iter().all(|backend| backend.cluster.is_some())
}

fn shares(weights: Vec<(ResourceName, u32)>) -> Vec<ShiftBackend> {
    let total: u64 = weights.iter().map(|(_, weight)| u64::from(*weight)).sum();
    let backend = |(name, weight)| ShiftBackend { name, weight, share: share(weight, total) };
    weights.into_iter().map(backend).collect()
}

fn share(weight: u32, total: u64) -> f64 {
    if total == 0 { 0.0 } else { f64::from(weight) / total as f64 }
}

/// Describes each condition of a match in a few words.
fn describe_match(condition: &HttpMatch) -> Vec<String> {
    let mut words = Vec::new();
    words.extend(condition.method.clone());
    words.extend(condition.path.as_ref().map(|path| match path.kind {
        PathMatchKind::Exact => format!("path {}", path.value),
        PathMatchKind::PathPrefix => format!("path {}/*", path.value.trim_end_matches('/')),
        PathMatchKind::RegularExpression => format!("path matching {}", path.value),
    }));
    words.extend(condition.headers.iter().map(|header| match header.kind {
        ValueMatchKind::Exact => format!("header {}: {}", header.name, header.value),
        ValueMatchKind::RegularExpression => {
            format!("header {} matching {}", header.name, header.value)
        }
    }));
    words.extend(condition.query_params.iter().map(|param| match param.kind {
        ValueMatchKind::Exact => format!("parameter {}={}", param.name, param.value),
        ValueMatchKind::RegularExpression => {
            format!("parameter {} matching {}", param.name, param.value)
        }
    }));
    words
}
