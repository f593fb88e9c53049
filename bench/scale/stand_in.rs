//! The stand-ins for one cluster's agent and gateways. Each has its own certificate and connection,
//! and reconnects as the real one does. They verify and acknowledge snapshots, but store none.

mod reports;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Instant;

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use rand::seq::SliceRandom as _;
use rialto_types::format::Format;
use rialto_types::id::Role;
use rialto_types::limits;
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_wire::enroll;
use rialto_wire::grpc::agent_message::Message as FromAgent;
use rialto_wire::grpc::agent_reply::Message as ToAgent;
use rialto_wire::grpc::bridge_message::Message as ToSubscriber;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::subscriber_message::Message as FromSubscriber;
use rialto_wire::grpc::{
    AgentHello, AgentMessage, Delta, EntryName, Heartbeat, ImportRequest, IssueRequest, Revision,
    SubscriberHello, SubscriberMessage,
};
use rialto_wire::identity::{ExpectedPeer, Identity, KeyRequest, token};
use rialto_wire::subscribe::Backoff;
use rialto_wire::transport;
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use super::control_plane::{ControlPlane, grpc_addresses};
use super::plan::{self, Plan};
use super::process::wait_for;
use reports::TrafficReporter;

static STAND_IN_RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Runtime::new().expect("threads can be started"));

/// What the stand-ins have seen.
#[derive(Default)]
pub(crate) struct Observations {
    /// Streams that have had their first snapshot or reply.
    connected: AtomicUsize,
    /// When gateways got a new route of the common service.
    pub(crate) route_arrivals: Mutex<Vec<Instant>>,
    /// Set when all services are exported, so that clusters can request them.
    may_import: watch::Sender<bool>,
    importing_clusters: AtomicUsize,
    /// Why the last stream ended.
    last_error: Mutex<String>,
}

/// Counts a stream as connected for as long as it lives.
struct Connected<'a>(&'a Observations);

impl Drop for Connected<'_> {
    fn drop(&mut self) {
        self.0.connected.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Observations {
    fn connect(&self) -> Connected<'_> {
        self.connected.fetch_add(1, Ordering::Relaxed);
        Connected(self)
    }

    pub(crate) fn connected_streams(&self) -> usize {
        self.connected.load(Ordering::Relaxed)
    }

    pub(crate) async fn wait_until_connected(&self, streams: usize) -> anyhow::Result<()> {
        let are_connected = async || (self.connected_streams() == streams).then_some(());
        let waited = wait_for("the stand-ins", are_connected).await;
        waited.with_context(|| self.last_error.lock().expect("no panic").clone())
    }

    fn record_error(&self, error: &anyhow::Error) {
        *self.last_error.lock().expect("no panic") = format!("the last failure: {error:#}");
    }

    pub(crate) async fn request_imports(&self, clusters: usize) -> anyhow::Result<()> {
        self.may_import.send_replace(true);
        let is_done = || self.importing_clusters.load(Ordering::Relaxed) == clusters;
        wait_for("the stand-ins' imports", async || is_done().then_some(())).await
    }
}

#[derive(Clone)]
pub(crate) struct StandInCluster {
    plan: Arc<Plan>,
    number: usize,
    agent: Identity,
    /// The name of the agent's join token.
    joined_by: String,
    observations: Arc<Observations>,
}

/// A subscriber's place in the stream of snapshots.
struct Subscriber {
    channel: Channel,
    revision: Option<Revision>,
    hashes: BTreeMap<String, Bytes>,
    /// Only gateways report traffic.
    traffic: Option<TrafficReporter>,
}

fn connect(identity: &Identity) -> Channel {
    let mut addresses = grpc_addresses();
    addresses.shuffle(&mut rand::rng());
    let member = ExpectedPeer::Component { domain: bridge_trust_domain(), role: Role::Member };
    transport::connect(addresses, identity, member)
}

impl StandInCluster {
    pub(crate) async fn join(
        control_plane: &ControlPlane,
        plan: &Arc<Plan>,
        number: usize,
        observations: &Arc<Observations>,
    ) -> anyhow::Result<Self> {
        let token = token::decode(&control_plane.add_cluster(number).await?)?;
        let (enrolled, _) = enroll::redeem(&token, &"agent".parse()?, "").await?;
        let agent = Identity::new(enrolled.svid, enrolled.bundle);
        let (plan, observations) = (Arc::clone(plan), Arc::clone(observations));
        Ok(Self { plan, number, agent, joined_by: token.name.to_string(), observations })
    }

    /// The returned future owns the stand-ins, and ends when one of them fails.
    pub(crate) async fn start(self) -> anyhow::Result<impl Future<Output = anyhow::Result<()>>> {
        let spawn = || STAND_IN_RUNTIME.block_on(self.spawn_tasks());
        let mut tasks = tokio::task::spawn_blocking(spawn).await??;
        Ok(async move { tasks.join_next().await.context("no stand-in runs")?? })
    }

    async fn spawn_tasks(self) -> anyhow::Result<JoinSet<anyhow::Result<()>>> {
        let mut tasks = JoinSet::new();
        let agent = connect(&self.agent);
        for gateway in 0..self.plan.gateways_of(self.number) {
            // A node may not have applied the join yet.
            let issue = async || self.certify_gateway(&agent, gateway).await.ok();
            let channel = connect(&wait_for("a gateway's certificate", issue).await?);
            let traffic = TrafficReporter::new(&self.plan, self.number, gateway);
            tasks.spawn(self.clone().keep_subscribed(channel.clone(), Some(traffic)));
            if gateway == 0 {
                tasks.spawn(self.clone().import(channel));
            }
        }
        tasks.spawn(self.clone().keep_subscribed(agent.clone(), None));
        tasks.spawn(async move {
            let mut backoff = Backoff::default();
            loop {
                let Err(error) = self.run_session(agent.clone(), &mut backoff).await;
                self.observations.record_error(&error);
                sleep(backoff.next(rand::random())).await;
            }
        });
        Ok(tasks)
    }

    async fn certify_gateway(&self, agent: &Channel, gateway: usize) -> anyhow::Result<Identity> {
        let key = KeyRequest::new()?;
        let request = IssueRequest {
            certificate_request: key.csr().to_vec().into(),
            role: Role::Gateway.to_string(),
            id: reports::gateway_id(gateway).to_string(),
            gateway: String::new(),
        };
        let issued = ControlClient::new(agent.clone()).issue(request).await?.into_inner();
        let chain = issued.chain.iter().map(|der| der.to_vec()).collect();
        Ok(Identity::new(key.into_svid(chain)?, (*self.agent.bundle()).clone()))
    }

    /// Requests the services that the cluster calls. Returns only on an error.
    async fn import(self, channel: Channel) -> anyhow::Result<()> {
        self.observations.may_import.subscribe().wait_for(|may| *may).await?;
        let services = self.plan.calls_of(self.number).map(|it| plan::service_name(it).to_string());
        let request = ImportRequest { services: services.collect(), wait: false };
        // The node may lag behind the last export.
        loop {
            let reply = ControlClient::new(channel.clone()).import(request.clone()).await;
            if reply.is_ok_and(|reply| reply.get_ref().unknown.is_empty()) {
                self.observations.importing_clusters.fetch_add(1, Ordering::Relaxed);
                return std::future::pending().await;
            }
            sleep(limits::IMPORT_RENEWAL_INTERVAL).await;
        }
    }

    async fn run_session(
        &self,
        channel: Channel,
        backoff: &mut Backoff,
    ) -> anyhow::Result<Infallible> {
        let (sender, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
        let send = async |message| sender.send(AgentMessage { message: Some(message) }).await;
        let (id, format, version) = ("agent".into(), Format::CURRENT.into(), VERSION.into());
        let joined_by = self.joined_by.clone();
        send(FromAgent::Hello(AgentHello {
            epoch: 1,
            revision: 1,
            id,
            format,
            version,
            joined_by,
        }))
        .await?;
        let stream = ControlClient::new(channel).agent(ReceiverStream::new(outgoing)).await;
        let mut incoming = stream?.into_inner();
        let health = reports::health(&self.plan, self.number)?;
        let mut connected = None;
        let mut beat = interval(limits::HEARTBEAT_INTERVAL);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let reply = tokio::select! {
                reply = incoming.message() => reply?.context("the session has ended")?,
                _ = beat.tick() => {
                    send(FromAgent::Heartbeat(heartbeat(&self.agent))).await?;
                    continue;
                }
            };
            match reply.message {
                Some(ToAgent::Position(position)) if position.revision == 0 => {
                    send(FromAgent::Report(reports::services(&self.plan, self.number)?)).await?;
                }
                Some(ToAgent::Position(_) | ToAgent::Committed(_)) => {
                    send(FromAgent::Health(health.clone())).await?;
                    connected.get_or_insert_with(|| self.observations.connect());
                    backoff.reset();
                }
                Some(ToAgent::Refused(problem)) => bail!("{}", String::from_utf8_lossy(&problem)),
                Some(_) | None => {}
            }
        }
    }

    async fn keep_subscribed(
        self,
        channel: Channel,
        traffic: Option<TrafficReporter>,
    ) -> anyhow::Result<()> {
        let mut subscriber =
            Subscriber { channel, revision: None, hashes: BTreeMap::new(), traffic };
        let mut backoff = Backoff::default();
        loop {
            let Err(error) = self.subscribe(&mut subscriber, &mut backoff).await;
            self.observations.record_error(&error);
            sleep(backoff.next(rand::random())).await;
        }
    }

    async fn subscribe(
        &self,
        subscriber: &mut Subscriber,
        backoff: &mut Backoff,
    ) -> anyhow::Result<Infallible> {
        let (sender, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
        let send = async |message| sender.send(SubscriberMessage { message: Some(message) }).await;
        send(FromSubscriber::Hello(subscriber.hello())).await?;
        let client = ControlClient::new(subscriber.channel.clone());
        let mut client = client.max_decoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX);
        let mut incoming = client.subscribe(ReceiverStream::new(outgoing)).await?.into_inner();
        let mut connected = None;
        let mut beat = interval(limits::HEARTBEAT_INTERVAL);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let message = tokio::select! {
                message = incoming.message() => message?.context("the subscription has ended")?,
                _ = beat.tick() => {
                    send(FromSubscriber::Heartbeat(heartbeat(&self.agent))).await?;
                    if let Some(traffic) = &mut subscriber.traffic {
                        send(FromSubscriber::Traffic(traffic.next_report())).await?;
                    }
                    continue;
                }
            };
            let Some(ToSubscriber::Delta(delta)) = message.message else { continue };
            if let Some(revision) = subscriber.apply(delta, &self.observations)? {
                send(FromSubscriber::Ack(revision)).await?;
                connected.get_or_insert_with(|| self.observations.connect());
                backoff.reset();
            }
        }
    }
}

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn heartbeat(identity: &Identity) -> Heartbeat {
    Heartbeat { trust: identity.trust_digest(), ..Heartbeat::default() }
}

impl Subscriber {
    fn hello(&self) -> SubscriberHello {
        let have = self.hashes.clone().into_iter().map(|(name, hash)| EntryName { name, hash });
        SubscriberHello {
            replaced_generation: 0,
            takes_taps: false,
            revision: self.revision,
            have: have.collect(),
            version: VERSION.into(),
            format: Format::CURRENT.into(),
            addresses: Bytes::new(),
        }
    }

    /// Returns the revision to acknowledge, after the last part of a delta.
    fn apply(
        &mut self,
        delta: Delta,
        observations: &Observations,
    ) -> anyhow::Result<Option<Revision>> {
        delta.removed.iter().for_each(|name| drop(self.hashes.remove(name)));
        for entry in delta.entries {
            ensure!(entry.verify().is_ok(), "the entry {} is damaged", entry.name);
            if self.traffic.is_some() && entry.name.starts_with("route/") {
                observations.route_arrivals.lock().expect("no panic").push(Instant::now());
            }
            // A copy does not keep the whole message alive.
            self.hashes.insert(entry.name, Bytes::copy_from_slice(&entry.hash));
        }
        let complete = delta.revision.filter(|_| delta.last);
        self.revision = complete.or(self.revision);
        Ok(complete)
    }
}
