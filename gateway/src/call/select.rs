//! Selects the target of an outbound call with `routing::choose`, and converts the result to owned
//! types that outlive the tables.

use std::fmt::{self, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rialto_gateway_io::clock;
use rialto_gateway_tunnel::pool::PeerId;
use rialto_routing::choose::{self, CallError, Choice, NoTrace, RouteRequest, Stage};
use rialto_routing::failure::fallback;
use rialto_routing::failure::retry::{Retries, TriedTarget};
use rialto_types::error::Code;
use rialto_types::id::{EndpointName, ServiceName};
use tokio::time::timeout_at;

use crate::shared::{Tables, WorkerState};

/// An owned copy of `core`'s selection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SelectedTarget {
    pub(crate) backend: ServiceName,
    pub(crate) port: u16,
    pub(crate) target: CallTarget,
    pub(crate) route: Option<String>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) affinity: Option<choose::affinity::AffinityKey>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CallTarget {
    Local(SocketAddr),
    Remote(PeerId),
}

impl CallTarget {
    /// The entry that excludes this target from a retry.
    pub(crate) fn as_tried(&self) -> TriedTarget {
        match self {
            Self::Local(address) => TriedTarget::Endpoint(*address),
            Self::Remote(peer) => TriedTarget::Gateway(peer.clone()),
        }
    }
}

impl From<Choice<'_>> for SelectedTarget {
    fn from(choice: Choice<'_>) -> Self {
        let target = match choice.target {
            choose::RouteTarget::Local { endpoint } => CallTarget::Local(endpoint),
            choose::RouteTarget::Remote { cluster, gateway, address: _ } => {
                CallTarget::Remote(PeerId::new(cluster.clone(), gateway.clone()))
            }
        };
        Self {
            backend: choice.backend.clone(),
            port: choice.port,
            target,
            route: choice.route.map(str::to_owned),
            timeout: choice.timeout,
            affinity: choice.affinity,
        }
    }
}

/// The input for selecting an outbound flow's target; see [`RouteRequest`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct TargetQuery<'a> {
    pub(crate) service: &'a ServiceName,
    /// Set if the caller dialled the virtual IP of one endpoint.
    pub(crate) endpoint: Option<&'a EndpointName>,
    pub(crate) port: u16,
    pub(crate) flow: choose::FlowKind<'a>,
    /// The caller's address.
    pub(crate) caller: IpAddr,
    /// A random number that stays the same for all attempts of one flow or request.
    pub(crate) draw: u64,
}

impl TargetQuery<'_> {
    pub(super) fn has_fallback(&self, tables: &Tables) -> bool {
        matches!(self.flow, choose::FlowKind::Http(_))
            && fallback::configured(&tables.snapshot, self.service, Code::NoHealthyEndpoint)
                .is_some()
    }
}

/// Collects the reasons for choosing a cluster. The span already records the gateway or endpoint.
#[derive(Default)]
struct ReasonCollector(String);

impl choose::DecisionTrace for ReasonCollector {
    const ENABLED: bool = true;

    fn step(&mut self, stage: Stage, text: fmt::Arguments<'_>) {
        if matches!(stage, Stage::Endpoint | Stage::Gateway) {
            return;
        }
        let separator = if self.0.is_empty() { "" } else { "; " };
        let _ = write!(self.0, "{separator}{text}");
    }
}

/// Evaluates a query against one version of the tables and the worker's current health.
#[derive(Clone, Copy)]
pub(super) struct TargetSelector<'a> {
    pub(super) shared: &'a WorkerState,
    pub(super) tables: &'a Tables,
    pub(super) query: &'a TargetQuery<'a>,
}

impl<'a> TargetSelector<'a> {
    /// Peers that timed out or are reconnecting are used only if there is no alternative.
    pub(super) fn choose(self, tried: &[TriedTarget]) -> Result<SelectedTarget, CallError> {
        let suspects = self.suspects();
        let choice = match self.choose_without(tried, &suspects, &mut NoTrace) {
            Err(_) if !suspects.is_empty() => self.choose_without(tried, &[], &mut NoTrace),
            decided => decided,
        };
        choice.map(SelectedTarget::from)
    }

    /// Like [`Self::choose`], but retries targets that timed out or broke if no other is left. If
    /// all suitable gateways are being dialled, as after startup or a network outage, it waits for
    /// the first to connect.
    pub(super) async fn choose_or_wait(
        self,
        retries: &mut Retries<'_>,
    ) -> Result<SelectedTarget, CallError> {
        let pool = &self.shared.pool;
        if retries.fails_fast() {
            let choice = self.choose_without(retries.excluded(), &self.suspects(), &mut NoTrace);
            return choice.map(SelectedTarget::from);
        }
        loop {
            let changed = pool.changed();
            let deadline = match self.choose(retries.excluded()) {
                Ok(chosen) => {
                    let CallTarget::Remote(peer) = &chosen.target else { return Ok(chosen) };
                    let Some(until) = pool.wait_deadline(peer) else { return Ok(chosen) };
                    until
                }
                Err(_) if retries.readmit_targets() => continue,
                Err(refusal) => {
                    let is_nobody_up = refusal.code == Code::NoHealthyEndpoint;
                    let silent =
                        || pool.outage_deadline().filter(|_| !self.query.has_fallback(self.tables));
                    let lost = is_nobody_up
                        .then(|| silent().or_else(|| pool.reconnect_deadline()))
                        .flatten();
                    let Some(until) = lost else { return Err(refusal) };
                    until
                }
            };
            // After the deadline, the next selection is final.
            let _ = timeout_at(deadline, changed).await;
        }
    }

    /// The reasons for the selected cluster, as `rialto explain` prints them.
    pub(super) fn explain_choice(self, tried: &[TriedTarget]) -> String {
        let mut reasons = ReasonCollector::default();
        // The target is already selected; this run only collects the reasons.
        let _ = self.choose_without(tried, &self.suspects(), &mut reasons);
        reasons.0
    }

    /// The backend that the route selected, for a call that found no target.
    pub(super) fn intended_backend(self) -> Option<ServiceName> {
        let TargetQuery { service, endpoint, port, flow, caller, draw } = *self.query;
        if endpoint.is_some() {
            return Some(service.clone());
        }
        let request = RouteRequest { service, port, flow, caller: Some(caller), excluded: &[] };
        choose::intended_backend(&self.tables.snapshot, &request, draw)
    }

    fn suspects(self) -> Vec<TriedTarget> {
        self.shared.pool.suspects().into_iter().map(TriedTarget::Gateway).collect()
    }

    fn choose_without(
        self,
        tried: &[TriedTarget],
        suspects: &[TriedTarget],
        trace: &mut impl choose::DecisionTrace,
    ) -> Result<Choice<'a>, CallError> {
        let excluded: &Vec<_> =
            &tried.iter().chain(suspects).map(TriedTarget::as_excluded).collect();
        let TargetQuery { service, endpoint, port, flow, caller, draw } = *self.query;
        let request = RouteRequest { service, port, flow, caller: Some(caller), excluded };
        let Tables { snapshot, local, .. } = self.tables;
        let now = clock::coarse();
        let health = self.shared.health.state.borrow();
        if let Some(endpoint) = endpoint {
            let named = (&request, endpoint);
            return choose::named::choose_gateway(
                snapshot, local, &health, named, now, draw, trace,
            );
        }
        choose::choose_traced(snapshot, local, &health, &request, now, draw, trace)
    }
}
