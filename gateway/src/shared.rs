//! The per-worker state that all flows use. It never leaves the worker's thread.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use rialto_gateway_io::datagrams::UdpBatcher;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_relay::machine::MachineTls;
use rialto_gateway_relay::reset::ConnectionSet;
use rialto_gateway_telemetry::access_log::AccessLog;
use rialto_gateway_telemetry::tap::Taps;
use rialto_gateway_telemetry::trace::Tracer;
use rialto_gateway_tunnel::pool::{PeerId, TunnelPool};
use rialto_routing::choose::boundary;
use rialto_routing::health::PeerRef;
use rialto_types::api::tap::{TapBatch, TapPoll};
use rialto_types::error::Problem;
use rialto_types::id::{ClusterName, InstanceId, ServiceName};
use rialto_wire::identity::Identity;

use crate::jwt::TokenVerifier;
use crate::metrics::{Metrics, SideCounters};
use crate::traffic::TrafficCounters;
use crate::udp_flows::UdpFlows;

mod activity;
mod demand;
mod flows;
mod health;
mod loop_guard;
mod snapshot_watch;
mod tables;
mod unknown_sources;

pub(crate) use demand::{DemandTracker, OpenCall};
pub(crate) use flows::{DrainPhase, FlowGuard, FlowTracker};
pub(crate) use health::HealthTracker;
pub(crate) use loop_guard::{LoopGuard, LoopTargets};
pub(crate) use tables::{CallerValidity, FrontendTable, TableStore, Tables};

/// The components of one worker. Each has one job, and none depends on another.
pub(crate) struct WorkerState {
    pub(crate) tables: TableStore,
    pub(crate) health: HealthTracker,
    pub(crate) loops: LoopGuard,
    pub(crate) flows: Rc<FlowTracker>,
    pub(crate) udp_flows: Rc<UdpFlows>,
    pub(crate) pool: TunnelPool,
    pub(crate) demand: DemandTracker,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) telemetry: FlowTelemetry,
    pub(crate) scratch: ScratchBuffer,
    pub(crate) udp_batcher: UdpBatcher,
    pub(crate) tokens: TokenVerifier,
    pub(crate) machines: Rc<MachineLinks>,
    /// The setting `tunnel.earlyData`.
    pub(crate) sends_early_data: bool,
}

/// The connections from and to the other machines of a fleet.
#[derive(Debug)]
pub(crate) struct MachineLinks {
    pub(crate) tls: MachineTls,
    pub(crate) hosts: ConnectionSet<InstanceId>,
    /// The connections of hosts' unlisted users, by source address.
    pub(crate) anonymous: ConnectionSet<IpAddr>,
}

impl MachineLinks {
    pub(crate) fn new(identity: &Identity, metrics: &Metrics) -> Rc<Self> {
        let (budget, endpoints) = (metrics.memory.clone(), metrics.endpoint_tls.clone());
        Rc::new(Self {
            tls: MachineTls { identity: identity.clone(), budget, endpoints },
            hosts: ConnectionSet::default(),
            anonymous: ConnectionSet::default(),
        })
    }
}

/// The worker's buffers for what it records about each flow.
pub(crate) struct FlowTelemetry {
    pub(crate) access_log: AccessLog,
    /// `None` if tracing is off.
    pub(crate) tracer: Option<Tracer>,
    pub(crate) taps: Taps,
    pub(crate) traffic: TrafficCounters,
    /// Indexed by side.
    pub(crate) counters: [SideCounters; 2],
}

impl WorkerState {
    /// Installs the tables for all new flows and returns the previous ones.
    pub(crate) fn replace_tables(&self, tables: Tables) -> Rc<Tables> {
        if self.tables.with(|before| !Arc::ptr_eq(&before.snapshot, &tables.snapshot)) {
            self.health.state.borrow_mut().handle_runtime(tables.runtime.clone());
        }
        self.tables.replace(tables)
    }

    /// Marks the service as in use, and dials the clusters that serve it if they have no tunnels.
    pub(crate) fn begin_call(&self, service: &ServiceName) -> OpenCall {
        let (call, needs_peers) = self.tables.with(|it| self.demand.begin(&it.snapshot, service));
        if needs_peers {
            self.update_peers();
        }
        call
    }

    /// Why calls to these services may not use the tunnel to `peer`, if its relay is not allowed.
    pub(crate) fn forbidden_relay<'s>(
        &self,
        tables: &Tables,
        services: impl IntoIterator<Item = &'s ServiceName>,
        peer: &PeerId,
    ) -> Option<String> {
        let relays = Some(self.pool.relays_to(peer)).filter(|it| !it.is_empty())?;
        let Tables { snapshot, local, .. } = tables;
        services.into_iter().flat_map(|it| boundary::of(snapshot, it)).find_map(|it| {
            let is_outside = |relay: &&ClusterName| {
                boundary::crossed_by_relay(snapshot, [it], (&local.cluster, relay)).is_some()
            };
            let relay = relays.iter().find(is_outside)?;
            Some(format!("the tunnel to {peer} passes the relay `{relay}`, but {it}"))
        })
    }

    pub(crate) fn poll_tap(&self, poll: &TapPoll, now: Instant) -> Result<TapBatch, Problem> {
        self.flows.activity.mark();
        self.tables.with(|it| self.telemetry.taps.handle_poll(poll, &it.snapshot, now))
    }

    /// Opens and closes tunnels according to the demand.
    pub(crate) fn update_peers(&self) {
        let peers = self.tables.with(|Tables { snapshot, local, .. }| {
            self.demand.peers(snapshot, &local.cluster, self.pool.is_relayed_by(&local.cluster))
        });
        self.pool.set_peers(&peers);
        self.forget_idle_peers();
    }

    /// A peer that is not dialled must not count as unreachable.
    pub(crate) fn forget_idle_peers(&self) {
        if self.demand.is_on_demand() {
            let has_tunnel = |peer: PeerRef<'_>| {
                self.pool.has_peer(&PeerId::new(peer.cluster.clone(), peer.gateway.clone()))
            };
            self.health.state.borrow_mut().retain_gateways(has_tunnel, Instant::now());
        }
    }
}

impl FlowTelemetry {
    /// Publishes the buffered counts and spans. The access log has its own interval.
    pub(crate) fn flush(&self) {
        self.counters.iter().for_each(SideCounters::flush);
        self.tracer.iter().for_each(Tracer::flush);
    }
}
