//! The port at which hosts and the other agents reach this one.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use rialto_control::state::hosts::gateway_machine_name;
use rialto_types::error::{Code, Problem};
use rialto_types::finding::Finding;
use rialto_types::fleet::{HostReport, HostUpdate};
use rialto_types::id::{ClusterName, InstanceId, Role};
use rialto_types::resource::cluster::trust_domain;
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::fleet_server::{Fleet, FleetServer};
use rialto_wire::grpc::join_client::JoinClient;
use rialto_wire::grpc::join_server::{Join, JoinServer};
use rialto_wire::grpc::{
    Credentials, Delta, ImportReply, ImportRequest, IssueRequest, Json, RedeemRequest,
    problem_to_status,
};
use rialto_wire::heartbeat::{HeartbeatTick, HeartbeatTimer};
use rialto_wire::probe::probe_tcp;
use rialto_wire::starvation;
use rialto_wire::ticks::{next_tick, tick};
use rialto_wire::transport::{PeerAddress, PeerIdentity};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use super::names::NameTable;
use super::roster::{MachineReport, Roster};
use crate::limits;

type Replies<T> = ReceiverStream<Result<T, Status>>;
type ReplySender<T> = mpsc::Sender<Result<T, Status>>;

#[derive(Clone)]
pub(crate) struct FleetService {
    pub(crate) cluster: ClusterName,
    pub(crate) bridges: ControlPlaneNodes,
    pub(crate) roster: watch::Sender<Roster>,
    /// This machine's report with its findings, once it has read its registry.
    pub(crate) shared: watch::Sender<Option<Arc<MachineReport>>>,
    pub(crate) names: watch::Sender<NameTable>,
    /// The digest of CAs that the control plane asks for; empty while it is unreachable.
    pub(crate) trust: watch::Sender<String>,
}

fn refusal(code: Code, text: String) -> Status {
    problem_to_status(&Problem::new(code, text))
}

fn not_member(name: &InstanceId) -> Status {
    refusal(
        Code::IdentityRefused,
        format!("{name} is no member of the fleet: it was deleted, or away for too long"),
    )
}

/// Runs `serve` until it fails or the client is gone.
fn stream<T: Send + 'static, F: Future<Output = Result<(), Status>> + Send + 'static>(
    serve: impl FnOnce(ReplySender<T>) -> F,
) -> Response<Replies<T>> {
    let (sender, replies) = mpsc::channel(1);
    let serving = serve(sender.clone());
    tokio::spawn(async move {
        tokio::select! {
            Err(status) = serving => drop(sender.send(Err(status)).await),
            () = sender.closed() => {}
        }
    });
    Response::new(ReceiverStream::new(replies))
}

async fn send<T>(sender: &ReplySender<T>, message: T) -> Result<(), Status> {
    sender.send(Ok(message)).await.map_err(|_| Status::cancelled("the client is gone"))
}

impl FleetService {
    pub(super) fn routes(&self) -> Routes {
        let max = limits::HOST_REPORT_BYTES_MAX;
        Routes::new(FleetServer::new(self.clone()).max_decoding_message_size(max))
            .add_service(JoinServer::new(self.clone()).max_decoding_message_size(max))
    }

    /// Returns the name of the sender's machine.
    fn identify<T>(&self, request: &Request<T>, role: Role) -> Result<InstanceId, Status> {
        let peer = request.extensions().get::<PeerIdentity>().and_then(|peer| peer.0.as_ref());
        match peer
            .filter(|it| it.is_in(&trust_domain(&self.cluster)))
            .and_then(|it| it.as_component())
        {
            Some((Role::Agent, id)) if role == Role::Agent => {
                Ok(gateway_machine_name(&self.cluster, &id))
            }
            Some((Role::Host, id)) if role == Role::Host => Ok(id),
            Some(_) | None => Err(refusal(
                Code::IdentityRefused,
                format!("this needs the role {role} in `{}`", self.cluster),
            )),
        }
    }

    fn check_member(&self, name: &InstanceId) -> Result<(), Status> {
        let roster = self.roster.borrow();
        if roster.hosts.contains_key(name) || roster.peers.contains_key(name) {
            Ok(())
        } else {
            Err(not_member(name))
        }
    }

    async fn serve_host(
        &self,
        (name, address): (&InstanceId, IpAddr),
        mut reports: Streaming<Json>,
        sender: ReplySender<Json>,
    ) -> Result<(), Status> {
        let (mut beat, mut sent) = (HeartbeatTimer::server(), None);
        loop {
            tokio::select! {
                message = reports.message() => {
                    beat.record_activity();
                    let message = message?.ok_or_else(|| Status::cancelled("the host is gone"))?;
                    self.handle_report(name, address, message.parse()?)?;
                }
                due = beat.next() => match due {
                    HeartbeatTick::TimedOut => return Err(Status::cancelled("no heartbeat")),
                    HeartbeatTick::Send => continue,
                },
            }
            let update = self.update_for(name)?;
            let is_new = sent.replace(update.clone()).as_ref() != Some(&update);
            send(&sender, if is_new { Json::of(&update) } else { Json::default() }).await?;
        }
    }

    fn handle_report(
        &self,
        name: &InstanceId,
        address: IpAddr,
        mut report: Option<HostReport>,
    ) -> Result<(), Status> {
        if let Some(HostReport { services, findings, .. }) = &mut report {
            *services =
                std::mem::take(services).into_iter().take(limits::HOST_SERVICES_MAX).collect();
            let kept = findings.drain(..).take(limits::HOST_FINDINGS_MAX);
            *findings = kept.map(|it| Finding { owner: None, ..it.truncated() }).collect();
        }
        let (now, mut verdict) = (Instant::now(), Ok(()));
        self.roster.send_if_modified(|roster| match roster.hosts.get_mut(name) {
            Some(host) if host.is_connected() && host.address != Some(address) => {
                host.copy = Some((address, now));
                verdict =
                    Err(refusal(Code::InUse, format!("{name} is connected from another address")));
                false
            }
            Some(host) => host.handle_message(address, report, now),
            None => false,
        });
        verdict
    }

    fn update_for(&self, name: &InstanceId) -> Result<HostUpdate, Status> {
        let table = self.roster.borrow().table.clone();
        Ok(HostUpdate {
            revision: table.revision,
            gateway_machines: table.gateway_machines.values().flatten().copied().collect(),
            grant: table.hosts.get(name).ok_or_else(|| not_member(name))?.clone(),
            zone: self.shared.borrow().as_ref().and_then(|it| it.gateways.first()?.zone.clone()),
            names: self.names.borrow().revision,
            trust: self.trust.borrow().clone(),
        })
    }

    /// A host checks its servers itself, but cannot see a firewall before its own port. Runs until
    /// dropped.
    async fn probe_host(&self, name: &InstanceId, address: IpAddr) -> Result<(), Status> {
        loop {
            tick(limits::FLEET_POLL_INTERVAL).await;
            let report = self
                .roster
                .borrow()
                .hosts
                .get(name)
                .map(|it| it.report.clone())
                .unwrap_or_default();
            let probing = starvation::timeout(
                limits::PROBE_CONNECT_TIMEOUT,
                probe_tcp(SocketAddr::new(address, report.port)),
            );
            let is_blocked = !report.services.is_empty() && !matches!(probing.await, Ok(Ok(())));
            self.roster.send_if_modified(|roster| {
                roster.hosts.get_mut(name).is_some_and(|it| {
                    std::mem::replace(&mut it.is_blocked, is_blocked) != is_blocked
                })
            });
            if !is_blocked && !report.services.is_empty() {
                sleep(limits::HOST_PROBE_INTERVAL).await;
            }
        }
    }
}

#[tonic::async_trait]
impl Join for FleetService {
    async fn redeem(
        &self,
        request: Request<RedeemRequest>,
    ) -> Result<Response<Credentials>, Status> {
        let redeemed = JoinClient::new(self.bridges.channel()).redeem(request.into_inner()).await;
        Ok(Response::new(redeemed?.into_inner()))
    }
}

#[tonic::async_trait]
impl Fleet for FleetService {
    type AttendStream = Replies<Json>;
    type NamesStream = Replies<Delta>;
    type ShareStream = Replies<Json>;

    async fn attend(
        &self,
        request: Request<Streaming<Json>>,
    ) -> Result<Response<Replies<Json>>, Status> {
        let (own, name) = (self.clone(), self.identify(&request, Role::Host)?);
        let address = request.extensions().get::<PeerAddress>().and_then(|it| it.0);
        let address = address.ok_or_else(|| Status::cancelled("the host is gone"))?;
        // A host that has just joined is listed after the next poll.
        let deadline = Instant::now() + 2 * limits::FLEET_POLL_INTERVAL;
        while self.check_member(&name).is_err() && Instant::now() < deadline {
            sleep(limits::ROSTER_INTERVAL).await;
        }
        self.check_member(&name)?;
        Ok(stream(|sender| async move {
            let serving = own.serve_host((&name, address), request.into_inner(), sender);
            tokio::try_join!(serving, own.probe_host(&name, address)).map(drop)
        }))
    }

    async fn names(&self, request: Request<Json>) -> Result<Response<Replies<Delta>>, Status> {
        let (own, name) = (self.clone(), self.identify(&request, Role::Host)?);
        self.check_member(&name)?;
        Ok(stream(|sender| async move {
            let (mut names, mut sent) = (own.names.subscribe(), NameTable::default());
            loop {
                let newest = names
                    .wait_for(|it| it.revision != sent.revision)
                    .await
                    .expect("`own` has the sender")
                    .clone();
                own.check_member(&name)?;
                send(&sender, newest.delta_since(&sent)).await?;
                sent = newest;
            }
        }))
    }

    async fn share(&self, request: Request<Json>) -> Result<Response<Replies<Json>>, Status> {
        let (own, name) = (self.clone(), self.identify(&request, Role::Agent)?);
        // A replacement may have taken over the address of the machine that the client asks for.
        let agent = self.bridges.identity().id().as_component();
        let own_name = agent.map(|(_, id)| gateway_machine_name(&self.cluster, &id));
        if request.get_ref().parse()? != own_name {
            return Err(refusal(Code::NotFound, "this is another machine".into()));
        }
        if own_name.as_ref() == Some(&name) {
            let address = request.extensions().get::<PeerAddress>().and_then(|it| it.0);
            self.roster.send_modify(|roster| roster.copy = address.map(|it| (it, Instant::now())));
            return Err(refusal(Code::Conflict, format!("{name} runs here")));
        }
        Ok(stream(|sender| async move {
            let mut shared = own.shared.subscribe();
            shared.mark_changed();
            loop {
                let due = next_tick(limits::MACHINE_HEARTBEAT);
                let is_changed = timeout_at(due, shared.changed()).await.is_ok();
                own.check_member(&name)?;
                let Some(report) = shared.borrow().clone() else { continue };
                send(&sender, if is_changed { Json::of(&report) } else { Json::default() }).await?;
            }
        }))
    }

    /// The control plane checks that the host is a member.
    async fn renew(&self, request: Request<IssueRequest>) -> Result<Response<Credentials>, Status> {
        let id = self.identify(&request, Role::Host)?.into();
        let request = IssueRequest { role: Role::Host.to_string(), id, ..request.into_inner() };
        Ok(Response::new(
            ControlClient::new(self.bridges.channel()).issue(request).await?.into_inner(),
        ))
    }

    async fn import(
        &self,
        request: Request<ImportRequest>,
    ) -> Result<Response<ImportReply>, Status> {
        self.check_member(&self.identify(&request, Role::Host)?)?;
        let reply = ControlClient::new(self.bridges.channel()).import(request.into_inner()).await;
        Ok(Response::new(reply?.into_inner()))
    }
}
