//! Keeps the roster current: polls the control plane, follows the other agents, and opens the port.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use rialto_control::state::hosts::gateway_machine_name;
use rialto_types::error::{Chain, Code, Problem};
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::fleet::{FleetPoll, FleetTable};
use rialto_types::id::{GatewayName, InstanceId, Role};
use rialto_types::resource::cluster::trust_domain;
use rialto_types::resource::host::MachineAddresses;
use rialto_types::snapshot::Snapshot;
use rialto_wire::control_plane::local_address_for;
use rialto_wire::enroll::IdentityDir;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::fleet_client::FleetClient;
use rialto_wire::grpc::{Json, status_to_problem};
use rialto_wire::identity::{self, ClientAuth, ExpectedPeer};
use rialto_wire::listener::with_large_backlog;
use rialto_wire::starvation;
use rialto_wire::ticks::{next_tick, tick};
use rialto_wire::transport;
use tokio::net::{TcpListener, lookup_host};
use tokio::sync::watch;
use tokio::time::{sleep, timeout, timeout_at};

use super::copy::{CopiedMachine, is_local, refuse_copy};
use super::findings;
use super::roster::{MachineReport, Roster};
use super::server::FleetService;
use crate::config::FleetConfig;
use crate::discovery::store::StateFile;
use crate::edge::ConnectedEdges;
use crate::events::send_if_changed;
use crate::external::ExternalSpecs;
use crate::feed::ComponentFindings;
use crate::limits;
use crate::link::{FindingSources, LinkStatus};

/// The name of the roster's state file.
pub(crate) const ROSTER_FILE: &str = "machines";
/// Keys of [`ComponentFindings`]: about the other machines, and about this one's port and copy.
const OTHERS: u64 = 0;
const OWN_PORT: u64 = 1;
const OWN_COPY: u64 = 2;
/// Keys of [`ConnectedEdges`]; those of local streams are random.
const PEER_EDGE_KEYS: Range<u64> = 0..1 << 16;
/// Only the default route leads there (RFC 5737). Nothing is sent.
const ELSEWHERE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 9);

pub(crate) struct MachineTasks {
    pub(crate) service: FleetService,
    pub(crate) config: FleetConfig,
    pub(crate) agent: InstanceId,
    pub(crate) dir: IdentityDir,
    pub(crate) file: StateFile,
    /// From the agent's loop, without findings.
    pub(crate) own: watch::Receiver<Option<Arc<MachineReport>>>,
    pub(crate) own_findings: FindingSources,
    pub(crate) findings: watch::Sender<ComponentFindings>,
    pub(crate) snapshot: watch::Receiver<Option<Arc<Snapshot>>>,
    pub(crate) edges: watch::Sender<ConnectedEdges>,
    pub(crate) link: watch::Sender<LinkStatus>,
    pub(crate) external: watch::Sender<ExternalSpecs>,
}

impl MachineTasks {
    /// Runs until dropped, or until this machine turns out to be a copy.
    pub(crate) async fn run(self) {
        let once_open = async {
            let _ = self.service.roster.subscribe().wait_for(|it| it.table.is_open).await;
            tokio::join!(
                self.listen(),
                self.follow_peers(),
                self.maintain(),
                self.persist(),
                self.encode_names()
            )
        };
        tokio::select! {
            _ = async { tokio::join!(self.keep_polling(), once_open) } => {}
            error = self.until_copied() => tracing::error!(%error, "the agent stops"),
        }
    }

    /// Of two copies, the one that the fleet does not list stops.
    async fn until_copied(&self) -> CopiedMachine {
        let FleetService { cluster, bridges, roster, .. } = &self.service;
        loop {
            let _ = roster.subscribe().wait_for(|it| it.table.is_open).await;
            tick(limits::FLEET_POLL_INTERVAL).await;
            let table = roster.borrow().table.clone();
            if let Err(error) =
                refuse_copy(&table, (cluster, &self.name()), bridges.identity()).await
            {
                return error;
            }
        }
    }

    fn name(&self) -> InstanceId {
        gateway_machine_name(&self.service.cluster, &self.agent)
    }

    async fn keep_polling(&self) {
        let started = Instant::now();
        loop {
            let mut link = self.link.subscribe();
            let waits = link.borrow().connected && !self.service.roster.borrow().table.is_open;
            let held = if waits { limits::FLEET_POLL_WAIT_MAX } else { Duration::ZERO };
            // Hosts need a moment to find a restarted agent.
            let may_forget = started.elapsed() > limits::HOST_FORGET_AFTER_MIN;
            let polling = self.poll(may_forget, waits);
            let polled = tokio::select! {
                polled = timeout(held + limits::STREAM_IDLE_TIMEOUT, polling) => polled,
                // The node that holds the poll may be gone.
                _ = link.wait_for(|it| !it.connected), if waits => continue,
            };
            if matches!(&polled, Ok(Err(problem)) if problem.code == Code::InUse) {
                self.service.roster.send_if_modified(Roster::handle_removal);
            }
            let pause = if matches!(polled, Ok(Ok(()))) {
                1
            } else {
                send_if_changed(&self.service.trust, String::new());
                2
            };
            tick(pause * limits::FLEET_POLL_INTERVAL).await;
        }
    }

    async fn poll(&self, may_forget: bool, waits: bool) -> Result<(), Problem> {
        let FleetService { bridges, roster, trust, .. } = &self.service;
        let unreadable = |error| Problem::new(Code::AgentSilent, Chain(&error).to_string());
        let joined_by = self.dir.join_token_name().map_err(unreadable)?;
        let (name, clock) = (self.name(), identity::now());
        let poll = {
            let roster = roster.borrow();
            FleetPoll {
                joined_by,
                digest: roster.table.digest.clone(),
                addresses: roster.own,
                sightings: roster.sightings(&name, bridges.identity().trust_digest()),
                overdue: if may_forget { roster.overdue(clock) } else { Vec::new() },
                waits,
            }
        };
        let failed = |status| status_to_problem(&status);
        let mut client = ControlClient::new(bridges.channel())
            .max_decoding_message_size(limits::LOCAL_TABLE_BYTES_MAX);
        let reply = client.poll_fleet(Json::of(&poll)).await.map_err(failed)?.into_inner();
        if let Some(table) =
            reply.table.unwrap_or_default().parse::<FleetTable>().map_err(failed)?
        {
            roster.send_if_modified(|roster| roster.handle_table(table, &name, clock));
        }
        let (heartbeat, table) =
            (reply.heartbeat.unwrap_or_default(), roster.borrow().table.clone());
        if table.is_open && !self.link.borrow().connected {
            bridges.set_addresses(&heartbeat.bridges);
            bridges.identity().set_expected_trust(&heartbeat.trust);
            let agreed = heartbeat.agreed_format.into();
            self.link.send_if_modified(|it| std::mem::replace(&mut it.agreed, agreed) != agreed);
            send_if_changed(&self.external, Some(table.external.clone()));
        }
        send_if_changed(trust, heartbeat.trust);
        Ok(())
    }

    async fn listen(&self) {
        let FleetService { bridges, roster, .. } = &self.service;
        loop {
            let _ = roster.subscribe().wait_for(|it| it.table.is_open).await;
            let ip = self.own_address().await;
            let [agent, gateway] = [self.config.agent_port, self.config.gateway_port]
                .map(|port| SocketAddr::new(ip, port));
            let bound = TcpListener::bind(agent).await.and_then(with_large_backlog);
            let failure = bound.as_ref().err().map(|error| {
                Finding::new(
                    "fleet port",
                    FindingLevel::Failed,
                    format!("cannot listen for other machines on {agent}: {error}"),
                )
                .with_fix("correct the agent's `fleet`")
            });
            self.set_findings(OWN_PORT, Vec::from_iter(failure));
            let Ok(listener) = bound else {
                sleep(limits::MACHINE_HEARTBEAT).await;
                continue;
            };
            tracing::info!(%agent, "listening for the fleet's other machines");
            roster.send_modify(|roster| roster.own = Some(MachineAddresses { agent, gateway }));
            let (identity, clients) =
                (bridges.identity().clone(), ClientAuth::Optional(ExpectedPeer::Anyone));
            let serving = transport::serve(
                listener,
                identity,
                clients,
                self.service.routes(),
                Default::default(),
            );
            let mut changes = roster.subscribe();
            tokio::select! {
                () = serving => {}
                _ = changes.wait_for(|it| it.own.is_none()) => {}
                () = until_lost(ip) => tracing::warn!(%ip, "this machine has lost its address"),
            }
        }
    }

    /// The earlier address is kept while the machine has it, because hosts know that one.
    async fn own_address(&self) -> IpAddr {
        let earlier = self.service.roster.borrow().own.map(|it| it.agent.ip());
        let earlier = earlier.filter(|ip| !ip.is_loopback() && is_local(*ip));
        if let Some(address) = self.config.address.or(earlier) {
            return address;
        }
        for node in self.service.bridges.addresses() {
            if let Some(address) =
                lookup_host(node).await.into_iter().flatten().find_map(local_address_for)
            {
                return address;
            }
        }
        local_address_for(ELSEWHERE).unwrap_or(Ipv4Addr::LOCALHOST.into())
    }

    async fn follow_peers(&self) {
        let (mut roster, own) = (self.service.roster.subscribe(), self.name());
        loop {
            let machines = roster.borrow().table.gateway_machines.clone();
            let others = machines.iter().filter(|(name, _)| **name != own);
            let following = Vec::from_iter(
                others.filter_map(|(name, at)| Some(self.keep_following(name, at.as_ref()?.agent))),
            );
            let has_peers = !following.is_empty();
            tokio::select! {
                _ = join_all(following), if has_peers => {}
                _ = roster.wait_for(|it| it.table.gateway_machines != machines) => {}
            }
        }
    }

    async fn keep_following(&self, name: &InstanceId, address: SocketAddr) {
        loop {
            if let Err(error) = self.follow(name, address).await {
                tracing::debug!(%name, %error, "no report from another agent");
            }
            sleep(limits::MACHINE_HEARTBEAT).await;
        }
    }

    async fn follow(&self, name: &InstanceId, address: SocketAddr) -> anyhow::Result<()> {
        let FleetService { cluster, bridges, roster, .. } = &self.service;
        let agent = ExpectedPeer::Component { domain: trust_domain(cluster), role: Role::Agent };
        let channel = transport::connect(vec![address.to_string()], bridges.identity(), agent);
        let mut client =
            FleetClient::new(channel).max_decoding_message_size(limits::LOCAL_TABLE_BYTES_MAX);
        let mut reports = client.share(Json::of(name)).await?.into_inner();
        let mut last: Option<MachineReport> = None;
        while let Some(message) =
            starvation::timeout(limits::STREAM_IDLE_TIMEOUT, reports.message()).await??
        {
            let mut report: Option<MachineReport> = message.parse()?;
            if let Some(table) = report.as_mut().and_then(|it| it.table.take()) {
                let (table, clock) = (Arc::unwrap_or_clone(table), identity::now());
                roster.send_if_modified(|it| {
                    it.table.digest != table.digest && it.handle_table(table, &self.name(), clock)
                });
            }
            let is_new = report.is_some();
            last = report.or(last);
            roster.send_if_modified(|roster| {
                let Some(peer) = roster.peers.get_mut(name) else { return false };
                roster.awaits_peer = false;
                // Parts of a lost machine's report were handed over.
                let report = last.as_ref().filter(|_| is_new || !peer.is_connected()).cloned();
                peer.handle_message(address.ip(), report, Instant::now())
            });
        }
        Ok(())
    }

    /// Expires machines, and refreshes this machine's report and the findings.
    async fn maintain(&self) {
        let (mut own, mut sources) = (self.own.clone(), self.own_findings.clone());
        let mut pauses = starvation::Pauses::default();
        loop {
            let others = self.findings.borrow().get(&OTHERS).cloned().unwrap_or_default();
            let mut findings = sources.merge_latest();
            findings.retain(|it| !others.contains(it));
            findings.extend(self.service.bridges.identity().findings(identity::now()));
            // The active agent's heartbeat says so.
            findings.extend(starvation::finding().filter(|_| self.link.borrow().is_standby));
            let unreached = self.service.roster.borrow().unreached_hosts();
            let hosts = self.service.roster.borrow().hosts_to_share();
            let edges = self.exchange_edges();
            let report = own.borrow_and_update().as_deref().map(|it| {
                Arc::new(MachineReport { findings, unreached, hosts, edges, ..it.clone() })
            });
            send_if_changed(&self.service.shared, report.clone());
            let roster = &self.service.roster;
            roster.send_if_modified(|it| {
                if let Some(pause) = pauses.take() {
                    it.handle_pause(pause, Instant::now());
                }
                it.handle_tick(report.as_deref(), Instant::now(), identity::now())
            });
            let found = findings::collect(&roster.borrow(), &report.unwrap_or_default());
            self.set_findings(OTHERS, found);
            let copy = findings::of_copy(&roster.borrow());
            self.set_findings(OWN_COPY, Vec::from_iter(copy));
            if let Ok(Err(_)) =
                timeout_at(next_tick(limits::MACHINE_HEARTBEAT), own.changed()).await
            {
                return;
            }
        }
    }

    /// Counts the other machines' edges as connected, and returns the Gateways of this one's.
    fn exchange_edges(&self) -> BTreeSet<GatewayName> {
        let roster = self.service.roster.borrow();
        let others = roster
            .peers
            .values()
            .filter(|it| it.is_connected())
            .flat_map(|it| it.report.edges.iter().cloned());
        let mut own = BTreeSet::new();
        self.edges.send_if_modified(|all| {
            let mut next = all.clone().split_off(&PEER_EDGE_KEYS.end);
            own.extend(next.values().cloned());
            next.extend(PEER_EDGE_KEYS.zip(others));
            std::mem::replace(all, next) != *all
        });
        own
    }

    fn set_findings(&self, key: u64, findings: Vec<Finding>) {
        self.findings.send_if_modified(|all| all.insert(key, findings.clone()) != Some(findings));
    }

    async fn persist(&self) {
        let mut roster = self.service.roster.subscribe();
        while roster.changed().await.is_ok() {
            let current = roster.borrow_and_update().clone();
            if !self.file.save(current).await {
                roster.mark_changed();
            }
            sleep(limits::FLEET_POLL_INTERVAL).await;
        }
    }

    async fn encode_names(&self) {
        let (mut snapshots, mut before) = (self.snapshot.clone(), Arc::<Snapshot>::default());
        snapshots.mark_changed();
        while snapshots.changed().await.is_ok() {
            let Some(after) = snapshots.borrow_and_update().clone() else { continue };
            self.service.names.send_if_modified(|names| names.update(&before, &after));
            before = after;
        }
    }
}

/// A listener reports no error when its address goes, as with a new DHCP lease.
async fn until_lost(ip: IpAddr) {
    while is_local(ip) {
        tick(limits::MACHINE_GRACE).await;
    }
}
