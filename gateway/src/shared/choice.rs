//! What flows ask `core` for, and what it chose, in forms that outlive the tables.

use std::fmt::{self, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use rialto_core::choose::{self, Choice, Excluded, Refusal, Stage};
use rialto_core::retry::{Retries, Tried};
use rialto_types::error::Code;
use rialto_types::id::ServiceName;
use tokio::time::timeout_at;

use super::{Shared, Tables};
use crate::limits;
use crate::tunnel::pool::PeerId;

/// `core`'s choice, in a form that outlives the tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Chosen {
    pub(crate) backend: ServiceName,
    pub(crate) port: u16,
    pub(crate) target: Target,
    pub(crate) route: Option<String>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) affinity: Option<choose::affinity::Key>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Target {
    Local(SocketAddr),
    Remote(PeerId),
}

impl Target {
    /// The exclusion that makes a retry go elsewhere.
    pub(crate) fn as_tried(&self) -> Tried {
        match self {
            Self::Local(address) => Tried::Endpoint(*address),
            Self::Remote(peer) => Tried::Gateway(peer.clone()),
        }
    }
}

impl From<Choice<'_>> for Chosen {
    fn from(choice: Choice<'_>) -> Self {
        let target = match choice.target {
            choose::Target::Local { endpoint } => Target::Local(endpoint),
            choose::Target::Remote { cluster, gateway, address: _ } => {
                Target::Remote(PeerId { cluster: cluster.clone(), gateway: gateway.clone() })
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
pub(crate) struct Ask<'a> {
    pub(crate) service: &'a ServiceName,
    pub(crate) port: u16,
    pub(crate) flow: choose::Flow<'a>,
    /// The caller's address.
    pub(crate) caller: IpAddr,
    /// The same for all attempts of one flow or request.
    pub(crate) draw: u64,
}

/// Why it is this cluster; the span has the gateway or endpoint itself.
#[derive(Default)]
struct Reasons(String);

impl choose::Trace for Reasons {
    const IS_ON: bool = true;

    fn step(&mut self, stage: Stage, text: fmt::Arguments<'_>) {
        if matches!(stage, Stage::Endpoint | Stage::Gateway) {
            return;
        }
        let between = if self.0.is_empty() { "" } else { "; " };
        let _ = write!(self.0, "{between}{text}");
    }
}

impl Shared {
    /// Where a flow or request of a local workload goes. Peers that met silence, or are dialled
    /// anew, are left out while there is another.
    pub(crate) fn choose(
        &self,
        tables: &Tables,
        ask: &Ask<'_>,
        tried: &[Tried],
    ) -> Result<Chosen, Refusal> {
        let suspects = self.suspects();
        match self.choose_without(tables, ask, (tried, &suspects)) {
            Err(_) if !suspects.is_empty() => self.choose_without(tables, ask, (tried, &[])),
            decided => decided,
        }
    }

    fn suspects(&self) -> Vec<Tried> {
        self.inner.pool.suspects().into_iter().map(Tried::Gateway).collect()
    }

    fn choose_without(
        &self,
        tables: &Tables,
        ask: &Ask<'_>,
        (tried, suspects): (&[Tried], &[Tried]),
    ) -> Result<Chosen, Refusal> {
        let excluded: Vec<Excluded<'_>> =
            tried.iter().chain(suspects).map(Tried::as_excluded).collect();
        self.choose_among(tables, ask, &excluded, &mut choose::Off).map(Chosen::from)
    }

    fn choose_among<'a>(
        &self,
        tables: &'a Tables,
        ask: &Ask<'_>,
        excluded: &[Excluded<'_>],
        trace: &mut impl choose::Trace,
    ) -> Result<Choice<'a>, Refusal> {
        let Ask { service, port, flow, caller, draw } = *ask;
        let request = choose::Request { service, port, flow, caller: Some(caller), excluded };
        let Tables { snapshot, local, .. } = tables;
        let (now, health) = (self.lived(), self.inner.health.borrow());
        choose::choose_traced(snapshot, local, &health, &request, now, draw, trace)
    }

    /// Why a flow or request goes to the cluster where it goes, as `rialto explain` says it.
    pub(crate) fn reasons(&self, tables: &Tables, ask: &Ask<'_>, tried: &[Tried]) -> String {
        let suspects = self.suspects();
        let excluded: Vec<Excluded<'_>> =
            tried.iter().chain(&suspects).map(Tried::as_excluded).collect();
        let mut reasons = Reasons::default();
        // The choice is made; this only says it.
        let _ = self.choose_among(tables, ask, &excluded, &mut reasons);
        reasons.0
    }

    /// Who was to serve what nobody could.
    pub(crate) fn wanted(tables: &Tables, ask: &Ask<'_>) -> Option<ServiceName> {
        let Ask { service, port, flow, caller, draw } = *ask;
        let caller = Some(caller);
        let request = choose::Request { service, port, flow, caller, excluded: &[] };
        choose::wanted(&tables.snapshot, &request, draw).cloned()
    }

    /// The time, as far as this worker ran: the first flow after a standstill must not take for
    /// silence what nobody listened to.
    fn lived(&self) -> Instant {
        let latest = self.inner.ticked.get() + 2 * limits::WORKER_TICK;
        latest.min(Instant::now())
    }

    /// As [`Self::choose`], with patience where it helps. Who was silent or broke off is asked
    /// again when nobody else can serve. While the gateways that could are being dialled, waits for
    /// the first that comes up: just after the start, or a network's trouble, nobody is connected.
    pub(crate) async fn choose_patiently(
        &self,
        tables: &Tables,
        ask: &Ask<'_>,
        retries: &mut Retries<'_>,
    ) -> Result<Chosen, Refusal> {
        let pool = &self.inner.pool;
        if retries.fails_fast() {
            return self.choose_without(tables, ask, (retries.excluded(), &self.suspects()));
        }
        loop {
            let news = pool.news();
            let awaited = match self.choose(tables, ask, retries.excluded()) {
                Ok(chosen) => {
                    let Target::Remote(peer) = &chosen.target else { return Ok(chosen) };
                    let Some(until) = pool.awaited(peer) else { return Ok(chosen) };
                    until
                }
                Err(_) if retries.handle_no_target() => continue,
                Err(refusal) => {
                    let is_nobody_up = refusal.code == Code::NoHealthyEndpoint;
                    let lost = is_nobody_up.then(|| pool.awaits_lost()).flatten();
                    let Some(until) = lost else { return Err(refusal) };
                    until
                }
            };
            // Past that moment the choice stands as it is.
            let _ = timeout_at(awaited, news).await;
        }
    }
}
