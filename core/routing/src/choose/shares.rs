//! The probability of each result of [`super::choose`], for predictions. It runs the same steps,
//! but follows every branch with its weight where `choose` draws one.

use std::time::Instant;

use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::{Boundary, Snapshot, WeightedBackend};

use super::route::{self, PinMode, SelectedBackend};
use super::{CallError, Excluded, NoTrace, RouteRequest, cluster, find_service, local_endpoints};
use crate::health::Health;

/// A backend that a route can select.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoutedBackend {
    pub service: ServiceName,
    pub transport: Transport,
    pub port: u16,
    /// The cluster that the route prefers.
    pub cluster: Option<ClusterName>,
    /// The boundaries of the services that pass the call to it.
    pub inherited: Vec<Boundary>,
}

/// A backend or a routing error, and the fraction of calls that get it.
pub type BackendShare = (Result<RoutedBackend, CallError>, f64);

/// How the route divides calls like `request` between backends.
pub fn backend_shares(snapshot: &Snapshot, request: &RouteRequest<'_>) -> Vec<BackendShare> {
    let transport = request.flow.transport();
    let to_owned = |selected: SelectedBackend<'_>| RoutedBackend {
        service: selected.backend.name.clone(),
        transport,
        port: selected.port,
        cluster: selected.cluster.cloned(),
        inherited: super::boundary::of(snapshot, request.service).to_vec(),
    };
    let rule = find_service(snapshot, request.service, transport, request.port)
        .and_then(|parent| route::find_rule(snapshot, parent, request, &mut NoTrace));
    let Ok(Some(rule)) = rule else { return vec![only_result(snapshot, request, to_owned)] };
    let total: f64 = rule.backends.iter().map(|backend| f64::from(backend.weight)).sum();
    if total == 0.0 {
        return vec![only_result(snapshot, request, to_owned)];
    }
    let share = |backend: &WeightedBackend| {
        let selected = route::resolve_backend(snapshot, rule, backend, request, None);
        (selected.map(to_owned), f64::from(backend.weight) / total)
    };
    rule.backends.iter().filter(|backend| backend.weight > 0).map(share).collect()
}

/// The result of a route that does not depend on the draw.
fn only_result(
    snapshot: &Snapshot,
    request: &RouteRequest<'_>,
    to_owned: impl Fn(SelectedBackend<'_>) -> RoutedBackend,
) -> BackendShare {
    let routed = super::route(snapshot, request, 0, PinMode::Ignored, &mut NoTrace);
    (routed.map(|(_, selected)| to_owned(selected)), 1.0)
}

/// Whether a rule matches the request, or no route is attached to its port.
pub fn is_matched(snapshot: &Snapshot, request: &RouteRequest<'_>) -> bool {
    let routed = super::route(snapshot, request, 0, PinMode::Ignored, &mut NoTrace);
    !routed.is_err_and(|error| error.code == Code::RouteUnmatched)
}

/// How the gateways of `table`'s cluster divide a backend's calls between clusters.
pub fn cluster_shares(
    snapshot: &Snapshot,
    table: &LocalTable,
    health: &Health,
    backend: &RoutedBackend,
    excluded: &[Excluded<'_>],
    now: Instant,
) -> Result<Vec<(ClusterName, f64)>, CallError> {
    let RoutedBackend { service, transport, port, cluster: preferred, inherited } = backend;
    let ctx = cluster::PickContext {
        snapshot,
        table,
        health,
        endpoints: local_endpoints(table, service),
        service: find_service(snapshot, service, *transport, *port)?,
        transport: *transport,
        is_request: false,
        port: *port,
        preferred: preferred.as_ref(),
        inherited,
        affinity: None,
        balancing: None,
        excluded,
        now,
    };
    let shares = cluster::distribution(&ctx)?;
    Ok(shares.into_iter().map(|(cluster, share)| (cluster.clone(), share)).collect())
}
