//! Selects the target of an outbound call with `core::choose`, and converts the result to owned
//! types that outlive the tables.

use std::fmt::{self, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use rialto_core::choose::{self, CallError, Choice, Excluded, Stage};
use rialto_core::retry::{Retries, TriedTarget};
use rialto_types::error::Code;
use rialto_types::id::ServiceName;
use tokio::time::timeout_at;

use super::{Tables, WorkerState};
use crate::limits;
use crate::tunnel::pool::PeerId;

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
                CallTarget::Remote(PeerId { cluster: cluster.clone(), gateway: gateway.clone() })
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

/// The input for selecting an outbound flow's target; see [`choose::Request`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct TargetQuery<'a> {
    pub(crate) service: &'a ServiceName,
    pub(crate) port: u16,
    pub(crate) flow: choose::FlowKind<'a>,
    /// The caller's address.
    pub(crate) caller: IpAddr,
    /// A random number that stays the same for all attempts of one flow or request.
    pub(crate) draw: u64,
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

impl WorkerState {
    /// Selects the target of an outbound flow or request. Peers that timed out or are reconnecting
    /// are used only if there is no alternative.
    pub(crate) fn choose(
        &self,
        tables: &Tables,
        query: &TargetQuery<'_>,
        tried: &[TriedTarget],
    ) -> Result<SelectedTarget, CallError> {
        let suspects = self.suspects();
        match self.choose_without(tables, query, (tried, &suspects)) {
            Err(_) if !suspects.is_empty() => self.choose_without(tables, query, (tried, &[])),
            decided => decided,
        }
    }

    fn suspects(&self) -> Vec<TriedTarget> {
        self.inner.pool.suspects().into_iter().map(TriedTarget::Gateway).collect()
    }

    fn choose_without(
        &self,
        tables: &Tables,
        query: &TargetQuery<'_>,
        (tried, suspects): (&[TriedTarget], &[TriedTarget]),
    ) -> Result<SelectedTarget, CallError> {
        let excluded: Vec<Excluded<'_>> =
            tried.iter().chain(suspects).map(TriedTarget::as_excluded).collect();
        self.choose_among(tables, query, &excluded, &mut choose::NoTrace).map(SelectedTarget::from)
    }

    fn choose_among<'a>(
        &self,
        tables: &'a Tables,
        query: &TargetQuery<'_>,
        excluded: &[Excluded<'_>],
        trace: &mut impl choose::DecisionTrace,
    ) -> Result<Choice<'a>, CallError> {
        let TargetQuery { service, port, flow, caller, draw } = *query;
        let request = choose::RouteRequest { service, port, flow, caller: Some(caller), excluded };
        let Tables { snapshot, local, .. } = tables;
        let now = self.active_now();
        let health = self.inner.health.borrow();
        choose::choose_traced(snapshot, local, &health, &request, now, draw, trace)
    }

    /// The reasons for the selected cluster, as `rialto explain` prints them.
    pub(crate) fn reasons(
        &self,
        tables: &Tables,
        query: &TargetQuery<'_>,
        tried: &[TriedTarget],
    ) -> String {
        let suspects = self.suspects();
        let excluded: Vec<Excluded<'_>> =
            tried.iter().chain(&suspects).map(TriedTarget::as_excluded).collect();
        let mut reasons = ReasonCollector::default();
        // The target is already selected; this run only collects the reasons.
        let _ = self.choose_among(tables, query, &excluded, &mut reasons);
        reasons.0
    }

    /// The backend that the route selected, for a call that found no target.
    pub(crate) fn intended_backend(
        tables: &Tables,
        query: &TargetQuery<'_>,
    ) -> Option<ServiceName> {
        let TargetQuery { service, port, flow, caller, draw } = *query;
        let caller = Some(caller);
        let request = choose::RouteRequest { service, port, flow, caller, excluded: &[] };
        choose::routed_backend(&tables.snapshot, &request, draw).cloned()
    }

    /// The current time, capped shortly after the last tick. After the process was suspended, the
    /// first flow must not mistake the pause for unresponsive peers.
    fn active_now(&self) -> Instant {
        let latest = self.inner.last_tick.get() + 2 * limits::WORKER_TICK;
        latest.min(Instant::now())
    }

    /// Like [`Self::choose`], but retries targets that timed out or broke if no other is left. If
    /// all suitable gateways are being dialled, as after startup or a network outage, it waits for
    /// the first to connect.
    pub(crate) async fn choose_or_wait(
        &self,
        tables: &Tables,
        query: &TargetQuery<'_>,
        retries: &mut Retries<'_>,
    ) -> Result<SelectedTarget, CallError> {
        let pool = &self.inner.pool;
        if retries.fails_fast() {
            return self.choose_without(tables, query, (retries.excluded(), &self.suspects()));
        }
        loop {
            let changed = pool.changed();
            let deadline = match self.choose(tables, query, retries.excluded()) {
                Ok(chosen) => {
                    let CallTarget::Remote(peer) = &chosen.target else { return Ok(chosen) };
                    let Some(until) = pool.wait_deadline(peer) else { return Ok(chosen) };
                    until
                }
                Err(_) if retries.handle_no_target() => continue,
                Err(refusal) => {
                    let is_nobody_up = refusal.code == Code::NoHealthyEndpoint;
                    let lost = is_nobody_up.then(|| pool.reconnect_deadline()).flatten();
                    let Some(until) = lost else { return Err(refusal) };
                    until
                }
            };
            // After the deadline, the next selection is final.
            let _ = timeout_at(deadline, changed).await;
        }
    }
}
