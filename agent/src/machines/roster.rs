//! What one agent knows of its fleet's other machines. It survives restarts. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_types::backend_tls::TlsTable;
use rialto_types::finding::Finding;
use rialto_types::fleet::{FleetTable, HostReport, Sightings};
use rialto_types::id::{GatewayName, InstanceId, Namespace, ServiceName, Timestamp};
use rialto_types::local::LocalCaller;
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::resource::host::{HostState, HostStatus, MachineAddresses};
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::provider::{RegistryEndpoint, RegistryService};

/// What one gateway machine has found by itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct MachineReport {
    pub(crate) namespaces: Option<BTreeSet<Namespace>>,
    pub(crate) services: BTreeMap<ServiceName, Arc<RegistryService>>,
    pub(crate) stale_sources: BTreeSet<String>,
    pub(crate) callers: Arc<BTreeMap<IpAddr, LocalCaller>>,
    pub(crate) tls: Arc<TlsTable>,
    pub(crate) gateways: Vec<GatewayAddress>,
    /// Brings revocations to an agent that is cut off from the control plane.
    pub(crate) table: Option<Arc<FleetTable>>,
    pub(crate) findings: Vec<Finding>,
    /// The hosts that its gateways cannot call directly.
    pub(crate) unreached: BTreeSet<InstanceId>,
    /// The address and report of each host with services that another agent may not hear from.
    pub(crate) hosts: BTreeMap<InstanceId, (IpAddr, Arc<HostReport>)>,
    /// The Gateways that have an edge there.
    pub(crate) edges: BTreeSet<GatewayName>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Roster {
    pub(crate) table: Arc<FleetTable>,
    /// Where this machine listens, while the fleet is open.
    pub(crate) own: Option<MachineAddresses>,
    /// A new standby serves nothing before it knows what another machine has.
    pub(crate) awaits_peer: bool,
    pub(crate) peers: BTreeMap<InstanceId, Machine<MachineReport>>,
    pub(crate) hosts: BTreeMap<InstanceId, Machine<HostReport>>,
    /// The address of a copy of this machine, and when it was last refused.
    #[serde(skip)]
    pub(crate) copy: Option<(IpAddr, Instant)>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Machine<R> {
    pub(crate) report: Arc<R>,
    pub(crate) address: Option<IpAddr>,
    /// When this agent learned of it.
    pub(crate) listed_at: Timestamp,
    /// `None` while it is connected.
    pub(crate) away_since: Option<Timestamp>,
    /// Whether a host's port does not accept connections from here.
    pub(crate) is_blocked: bool,
    #[serde(skip)]
    last_seen: Option<Instant>,
    /// The address of a copy of the host, and when it was last refused.
    #[serde(skip)]
    pub(crate) copy: Option<(IpAddr, Instant)>,
}

/// A host as this agent sees it, or else as another one does.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HostView<'a> {
    pub(crate) name: &'a InstanceId,
    pub(crate) report: &'a HostReport,
    pub(crate) listed_at: Timestamp,
    /// `None` unless it is connected to some agent.
    pub(crate) address: Option<IpAddr>,
    /// Whether this machine's gateways can call it.
    pub(crate) is_direct: bool,
}

impl<R: PartialEq> Machine<R> {
    pub(crate) fn is_connected(&self) -> bool {
        self.away_since.is_none()
    }

    /// Returns whether anything but the time has changed. The first message has a report.
    pub(crate) fn handle_message(
        &mut self,
        address: IpAddr,
        report: Option<R>,
        now: Instant,
    ) -> bool {
        let report = report.filter(|it| *it != *self.report);
        let is_changed = report.is_some() || !self.is_connected() || self.address != Some(address);
        self.report = report.map_or_else(|| self.report.clone(), Arc::new);
        (self.address, self.away_since, self.last_seen) = (Some(address), None, Some(now));
        is_changed
    }

    /// A restored machine gets its whole grace period.
    fn expire(&mut self, now: Instant, clock: Timestamp) -> bool {
        self.copy.take_if(|(_, at)| now > *at + limits::MACHINE_GRACE);
        let is_lost =
            self.is_connected() && now > *self.last_seen.get_or_insert(now) + limits::MACHINE_GRACE;
        if is_lost {
            self.away_since = Some(clock);
        }
        is_lost
    }

    fn status(&self, has_stopped: bool) -> HostStatus {
        let state = match self.is_connected() {
            _ if has_stopped => HostState::Stopped,
            true => HostState::Connected,
            false => HostState::Unreachable,
        };
        HostStatus { state, address: self.address }
    }
}

impl Roster {
    /// Ignores the table of a control plane node that lags.
    pub(crate) fn handle_table(
        &mut self,
        table: FleetTable,
        own: &InstanceId,
        clock: Timestamp,
    ) -> bool {
        if table.revision < self.table.revision {
            return false;
        }
        set_members(&mut self.hosts, table.hosts.keys(), clock);
        set_members(&mut self.peers, table.gateway_machines.keys().filter(|it| *it != own), clock);
        self.awaits_peer &= !(self.peers.is_empty() && table.gateway_machines.contains_key(own));
        self.table = Arc::new(table);
        true
    }

    /// A removed machine learns of no more revocations, so it serves no host.
    pub(crate) fn handle_removal(&mut self) -> bool {
        let was_open = self.table.is_open;
        *self = Self { awaits_peer: self.awaits_peer, ..Self::default() };
        was_open
    }

    /// This agent stood still and read no heartbeats, so that time counts against no machine.
    pub(crate) fn handle_pause(&mut self, pause: Duration, now: Instant) {
        let hosts = self.hosts.values_mut().map(|it| &mut it.last_seen);
        for at in hosts.chain(self.peers.values_mut().map(|it| &mut it.last_seen)).flatten() {
            *at = now.min(*at + pause);
        }
    }

    pub(crate) fn handle_tick(
        &mut self,
        own: Option<&MachineReport>,
        now: Instant,
        clock: Timestamp,
    ) -> bool {
        self.copy.take_if(|(_, at)| now > *at + limits::MACHINE_COPY_REPORTED_FOR);
        let mut is_changed = false;
        self.hosts.values_mut().for_each(|host| is_changed |= host.expire(now, clock));
        self.peers.values_mut().for_each(|peer| is_changed |= peer.expire(now, clock));
        let (live, lost): (Vec<_>, Vec<_>) =
            self.peers.values_mut().partition(|it| it.is_connected());
        for peer in lost {
            for heir in live.iter().map(|it| &*it.report).chain(own) {
                is_changed |= Arc::make_mut(&mut peer.report).hand_over(heir);
            }
        }
        is_changed
    }

    pub(crate) fn unreached_hosts(&self) -> BTreeSet<InstanceId> {
        let unreached = self.hosts.iter().filter(|(_, it)| it.is_blocked || !it.is_connected());
        unreached.map(|(name, _)| name.clone()).collect()
    }

    pub(crate) fn hosts_to_share(&self) -> BTreeMap<InstanceId, (IpAddr, Arc<HostReport>)> {
        let is_wanted = |name| {
            self.peers.values().any(|it| !it.is_connected() || it.report.unreached.contains(name))
        };
        let shared = self.hosts.iter().filter(|(name, host)| {
            host.is_connected() && !host.report.services.is_empty() && is_wanted(*name)
        });
        shared
            .filter_map(|(name, it)| Some((name.clone(), (it.address?, it.report.clone()))))
            .collect()
    }

    pub(crate) fn host_views(&self) -> impl Iterator<Item = HostView<'_>> {
        self.hosts.iter().map(|(name, host)| {
            let own = host.address.filter(|_| host.is_connected()).map(|it| (it, &*host.report));
            let peers = self.peers.values().filter(|it| it.is_connected());
            let shared = peers.filter_map(|it| it.report.hosts.get(name));
            let seen = own.or_else(|| shared.map(|(address, it)| (*address, &**it)).next());
            HostView {
                name,
                report: seen.map_or(&*host.report, |(_, report)| report),
                listed_at: host.listed_at,
                address: seen.map(|(address, _)| address),
                is_direct: own.is_some() && !host.is_blocked,
            }
        })
    }

    /// The gateway of another machine that can call the host.
    pub(crate) fn detour_to(&self, host: &InstanceId) -> Option<SocketAddr> {
        let (name, _) = self
            .peers
            .iter()
            .find(|(_, it)| it.is_connected() && !it.report.unreached.contains(host))?;
        Some(self.table.gateway_machines.get(name)?.as_ref()?.gateway)
    }

    pub(crate) fn sightings(&self, own: &InstanceId, trust: String) -> Sightings {
        let hosts =
            self.hosts.iter().map(|(name, it)| (name.clone(), it.status(it.report.is_stopping)));
        let peers = self.peers.iter().map(|(name, it)| (name.clone(), it.status(false)));
        let status =
            HostStatus { state: HostState::Connected, address: self.own.map(|it| it.agent.ip()) };
        let connected = self.hosts.values().filter(|it| it.is_connected());
        Sightings {
            machines: hosts.chain(peers).chain([(own.clone(), status)]).collect(),
            trust: connected.map(|it| it.report.trust.clone()).chain([trust]).collect(),
        }
    }

    /// The hosts to forget. An agent that is cut off from another cannot tell what that one sees.
    pub(crate) fn overdue(&self, clock: Timestamp) -> Vec<InstanceId> {
        let is_isolated = self.peers.values().any(|it| !it.is_connected())
            && !self.hosts.values().any(Machine::is_connected);
        let overdue = self.table.hosts.iter().filter(|(name, grant)| {
            let since = self.hosts.get(*name).and_then(|host| host.away_since);
            !is_isolated && since.is_some_and(|since| since.age(clock) >= grant.forget_after)
        });
        overdue.map(|(name, _)| name.clone()).collect()
    }
}

fn set_members<'a, R: Default>(
    known: &mut BTreeMap<InstanceId, Machine<R>>,
    names: impl Iterator<Item = &'a InstanceId>,
    clock: Timestamp,
) {
    let unseen = || Machine { listed_at: clock, away_since: Some(clock), ..Machine::default() };
    *known = names.map(|name| (name.clone(), known.remove(name).unwrap_or_else(unseen))).collect();
}

impl MachineReport {
    /// Drops from a lost machine's report what `heir` has too, so that removing it there takes
    /// effect. The rest stays in service. Returns whether anything was dropped.
    fn hand_over(&mut self, heir: &Self) -> bool {
        let size = |it: &Self| {
            it.callers.len()
                + it.tls.ports.len()
                + it.services.values().map(|it| 1 + it.endpoints.len()).sum::<usize>()
        };
        let before = size(self);
        Arc::make_mut(&mut self.callers).retain(|address, _| !heir.callers.contains_key(address));
        Arc::make_mut(&mut self.tls).ports.retain(|name, _| !heir.tls.ports.contains_key(name));
        self.services.retain(|name, service| {
            let Some(inherited) = heir.services.get(name) else { return true };
            let taken: BTreeSet<_> = inherited.endpoints.iter().map(endpoint_key).collect();
            Arc::make_mut(service)
                .endpoints
                .retain(|it| !it.address.is_loopback() && !taken.contains(&endpoint_key(it)));
            !service.endpoints.is_empty()
        });
        size(self) != before
    }
}

/// What makes two machines' endpoints the same one.
pub(super) fn endpoint_key(endpoint: &RegistryEndpoint) -> (IpAddr, Vec<u16>) {
    (
        endpoint.address,
        endpoint.ports.values().chain(endpoint.udp_ports.values()).copied().collect(),
    )
}
