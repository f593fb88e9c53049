//! What flows ask `core` for, and what it chose, in forms that outlive the tables.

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

/// `core`'s choice, in a form that outlives the tables.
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
    /// The exclusion that makes a retry go elsewhere.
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

/// What a near flow asks for, as in [`choose::Request`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct TargetQuery<'a> {
    pub(crate) service: &'a ServiceName,
    pub(crate) port: u16,
    pub(crate) flow: choose::FlowKind<'a>,
    /// The caller's address.
    pub(crate) caller: IpAddr,
    /// The same for all attempts of one flow or request.
    pub(crate) draw: u64,
}

/// Why it is this cluster; the span has the gateway or endpoint itself.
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
    /// Where a flow or request of a local workload goes. Peers that met silence, or are dialled
    /// anew, are left out while there is another.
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
        let (now, health) = (self.active_now(), self.inner.health.borrow());
        choose::choose_traced(snapshot, local, &health, &request, now, draw, trace)
    }

    /// Why a flow or request goes to the cluster where it goes, as `rialto explain` says it.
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
        // The choice is made; this only says it.
        let _ = self.choose_among(tables, query, &excluded, &mut reasons);
        reasons.0
    }

    /// Who was to serve what nobody could.
    pub(crate) fn intended_backend(
        tables: &Tables,
        query: &TargetQuery<'_>,
    ) -> Option<ServiceName> {
        let TargetQuery { service, port, flow, caller, draw } = *query;
        let caller = Some(caller);
        let request = choose::RouteRequest { service, port, flow, caller, excluded: &[] };
        choose::routed_backend(&tables.snapshot, &request, draw).cloned()
    }

    /// The time, as far as this worker ran: the first flow after a standstill must not take for
    /// silence what nobody listened to.
    fn active_now(&self) -> Instant {
        let latest = self.inner.last_tick.get() + 2 * limits::WORKER_TICK;
        latest.min(Instant::now())
    }

    /// As [`Self::choose`], with patience where it helps. Who was silent or broke off is asked
    /// again when nobody else can serve. While the gateways that could are being dialled, waits for
    /// the first that comes up: just after the start, or a network's trouble, nobody is connected.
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
            // Past that moment the choice stands as it is.
            let _ = timeout_at(deadline, changed).await;
        }
    }
}
