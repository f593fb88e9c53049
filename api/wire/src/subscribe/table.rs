//! Subscribes to the agent's local table, and an edge's table, and persists the last good ones.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::advertise::{AdvertisedAddress, AdvertisedNames};
use crate::limits;
use crate::{probe, reload};
use prost::Message;
use rialto_types::edge::EdgeTable;
use rialto_types::error::Chain;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::format::Format;
use rialto_types::id::ZoneName;
use rialto_types::inventory::CertificateSummary;
use rialto_types::local::LocalTable;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use super::error::SubscriptionError;
use super::{Backoff, ConfigHandler, DiskCache};
use crate::grpc::local_client::LocalClient;
use crate::grpc::local_message::Message as ToAgent;
use crate::grpc::local_reply::Message as FromAgent;
use crate::grpc::{
    EdgeDocument, Heartbeat, LocalHello, LocalMessage, ProbeRound, Table, TablePosition,
};
use crate::heartbeat::{HeartbeatTick, HeartbeatTimer};
use crate::identity::{self, Identity};

const PEER: &str = "the agent";

/// The configuration of a local table subscription.
#[derive(Debug, Clone)]
pub struct TableConfig {
    /// The channel to the cluster's agent, which reconnects by itself.
    pub channel: Channel,
    /// The identity whose warnings, such as upcoming expiry, are reported to the agent.
    pub identity: Identity,
    /// Where the last good table is persisted.
    pub dir: PathBuf,
    /// A gateway's UDP address as other clusters see it; `None` for DNS proxies.
    pub advertise: Option<AdvertisedAddress>,
    /// Its TCP address, if that is another one.
    pub advertise_tcp: Option<AdvertisedAddress>,
    /// A gateway's configured zone.
    pub zone: Option<ZoneName>,
    pub link: AgentLink,
}

/// The state of the connection to the agent, shared by clones.
#[derive(Debug, Clone, Default)]
pub struct AgentLink {
    /// Since when there is no connection.
    down_since: watch::Sender<Option<Instant>>,
    /// Why the component has never reached the control plane, which then does not know it. Only
    /// the agent can report that.
    pub(super) control_plane_failure: watch::Sender<Option<String>>,
    /// The agent's last heartbeat, with its control plane addresses and CAs.
    heartbeat: watch::Sender<Heartbeat>,
}

impl AgentLink {
    fn control_plane_finding(&self) -> Option<Finding> {
        let reason = self.control_plane_failure.borrow().clone()?;
        let text = format!("it has not reached the control plane since it started: {reason}");
        let fix = "let it connect as its agent does; behind a proxy, it needs RIALTO_PROXY too";
        Some(Finding::new("control plane", FindingLevel::Failed, text).with_fix(fix).truncated())
    }

    /// Whether the agent has been unreachable for longer than a restart takes.
    pub fn is_lost(&self) -> bool {
        self.down_since.borrow().is_some_and(|since| since.elapsed() >= limits::AGENT_LOST_AFTER)
    }

    pub(super) async fn wait_down(&self) {
        // Cannot fail, because `self` holds the sender.
        let _ = self.down_since.subscribe().wait_for(Option::is_some).await;
    }

    pub(super) async fn wait_connected(&self) {
        // Cannot fail, because `self` holds the sender.
        let _ = self.down_since.subscribe().wait_for(Option::is_none).await;
    }

    pub fn heartbeats(&self) -> watch::Receiver<Heartbeat> {
        self.heartbeat.subscribe()
    }

    /// Marks the connection as down, and returns whether it was up.
    fn set_down(&self) -> bool {
        self.down_since.send_if_modified(|since| {
            let was_up = since.is_none();
            since.get_or_insert_with(Instant::now);
            was_up
        })
    }
}

/// Subscribes until the future is dropped. `current` is the table in use; `connected` publishes
/// whether the agent is connected.
pub async fn watch_table(
    config: TableConfig,
    current: Option<Arc<LocalTable>>,
    receiver: Arc<dyn ConfigHandler>,
    connected: watch::Sender<bool>,
) {
    let to_persist = Unpersisted::default();
    let errors = config.identity.disk_errors();
    let encode = |table: &LocalTable| Table::from_table(&table.without_usage()).encode_to_vec();
    let disk = DiskCache::new(&config.dir, "local");
    let local = persist("local table", disk, to_persist.local.subscribe(), encode, errors);
    let encode = |table: &EdgeTable| EdgeDocument::from_table(table).encode_to_vec();
    let disk = DiskCache::new(&config.dir, "edge");
    let edge = persist("edge table", disk, to_persist.edge.subscribe(), encode, errors);
    let names =
        AdvertisedNames::resolve([&config.advertise, &config.advertise_tcp], &config.dir).await;
    let subscription = subscribe(&config, &names, receiver, connected, current, to_persist);
    tokio::join!(subscription, local, edge, names.follow(errors));
}

/// Passes the newest tables to the tasks that persist them.
#[derive(Default)]
struct Unpersisted {
    local: watch::Sender<CurrentTable>,
    edge: watch::Sender<Option<Arc<EdgeTable>>>,
}

async fn subscribe(
    config: &TableConfig,
    names: &AdvertisedNames,
    receiver: Arc<dyn ConfigHandler>,
    connected: watch::Sender<bool>,
    mut current: CurrentTable,
    to_persist: Unpersisted,
) {
    let mut backoff = Backoff::default();
    loop {
        let mut addresses = names.addresses.subscribe();
        let mut session = TableSession {
            config,
            names,
            to_persist: &to_persist,
            receiver: &receiver,
            connected: &connected,
            backoff: &mut backoff,
            edge_table: None,
            has_table: false,
        };
        let Err(ended) = tokio::select! {
            ended = session.run(config.channel.clone(), &mut current) => ended,
            () = reload::replaced(), if !reload::phase().is_replaced() => continue,
            _ = addresses.changed() => continue,
        };
        connected.send_replace(false);
        let wait = backoff.next(rand::random());
        if config.link.set_down() || config.link.is_lost() {
            tracing::info!(reason = %ended, "local table stream is down; serving the last good \
                 table");
        }
        let wait_max = if config.link.is_lost() { wait } else { limits::AGENT_RECONNECT_MAX };
        tokio::time::sleep(wait.min(wait_max)).await;
    }
}

/// The table in service.
type CurrentTable = Option<Arc<LocalTable>>;

fn position(current: &CurrentTable) -> (u64, u64) {
    current.as_ref().map_or((0, 0), |table| (table.epoch, table.revision))
}

/// Applies the tables persisted in `dir`, if any. Call this before serving a persisted snapshot:
/// the snapshot opens listeners, and the local table has their endpoints.
pub async fn restore_table(dir: &Path, receiver: &dyn ConfigHandler) -> Option<Arc<LocalTable>> {
    let local = restore_local_table(dir, receiver).await;
    let stored = load(dir, "edge").await;
    let edge =
        stored.iter().find_map(|it| EdgeDocument::decode(it.as_slice()).ok()?.to_table().ok());
    if let Some(table) = edge {
        receiver.apply_edge_table(Arc::new(table)).await;
        tracing::info!("serving the edge table persisted on disk");
    }
    local
}

async fn load(dir: &Path, name: &str) -> Vec<Vec<u8>> {
    let disk = DiskCache::new(dir, name);
    tokio::task::spawn_blocking(move || disk.load()).await.unwrap_or_default()
}

async fn restore_local_table(dir: &Path, receiver: &dyn ConfigHandler) -> CurrentTable {
    for document in load(dir, "local").await {
        let decoded = Table::decode(document.as_slice());
        let Some(Ok(table)) = decoded.ok().map(|table| table.to_table()) else { continue };
        let table = Arc::new(table);
        receiver.apply_table(table.clone()).await;
        tracing::info!("serving the local table persisted on disk");
        return Some(table);
    }
    None
}

/// Persists the latest table, the first one immediately, and records write errors.
async fn persist<T: Send + Sync + 'static>(
    what: &'static str,
    disk: DiskCache,
    mut tables: watch::Receiver<Option<Arc<T>>>,
    encode: fn(&T) -> Vec<u8>,
    errors: &identity::DiskErrors,
) {
    while tables.changed().await.is_ok() {
        reload::owned().await;
        let Some(table) = tables.borrow_and_update().clone() else { continue };
        let disk = disk.clone();
        let store = move || disk.store(&encode(&table));
        let stored = tokio::task::spawn_blocking(store).await.unwrap_or(Ok(()));
        errors.record(what, &stored);
        if stored.is_err() {
            tables.mark_changed();
        }
        tokio::time::sleep(limits::LOCAL_TABLE_PERSIST_INTERVAL).await;
    }
}

struct TableSession<'a> {
    config: &'a TableConfig,
    names: &'a AdvertisedNames,
    to_persist: &'a Unpersisted,
    receiver: &'a Arc<dyn ConfigHandler>,
    connected: &'a watch::Sender<bool>,
    backoff: &'a mut Backoff,
    /// The table that the next delta applies to.
    edge_table: Option<Arc<EdgeTable>>,
    /// An agent that cannot read its registry sends heartbeats, but no table.
    has_table: bool,
}

impl TableSession<'_> {
    fn hello(&self, current: &CurrentTable) -> LocalHello {
        let (epoch, revision) = position(current);
        let tcp = self.config.advertise_tcp.as_ref().or(self.config.advertise.as_ref());
        LocalHello {
            position: Some(TablePosition { epoch, revision }),
            advertise: address_text(self.names.get(&self.config.advertise)),
            takes_changes: true,
            is_replaced: reload::phase().is_replaced(),
            format: Format::CURRENT.into(),
            advertise_tcp: address_text(self.names.get(&self.config.advertise_tcp)),
            tcp_host: tcp.and_then(AdvertisedAddress::host_name).unwrap_or_default().into(),
            zone: self.config.zone.clone().map(String::from).unwrap_or_default(),
        }
    }

    fn handle_heartbeat(&self, heartbeat: Heartbeat) {
        if self.has_table {
            self.receiver.confirm_table();
        }
        self.receiver.apply_routing(heartbeat.routing());
        self.config.link.heartbeat.send_replace(heartbeat);
    }

    async fn run(
        &mut self,
        channel: Channel,
        current: &mut CurrentTable,
    ) -> Result<Infallible, SubscriptionError> {
        let (sender, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
        send(&sender, ToAgent::Hello(self.hello(current))).await?;
        let mut client = LocalClient::new(channel)
            .max_decoding_message_size(limits::LOCAL_TABLE_BYTES_MAX)
            .max_encoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX);
        let mut incoming = client.table(ReceiverStream::new(outgoing)).await?.into_inner();
        self.connected.send_replace(true);
        self.config.link.down_since.send_replace(None);
        let mut findings = self.receiver.findings();
        if let Some(findings) = &mut findings {
            findings.mark_changed();
        }
        let mut beat = HeartbeatTimer::client();
        let mut reporter = FindingReporter::default();
        let mut probing = JoinSet::new();
        loop {
            let message = tokio::select! {
                message = incoming.message() => message,
                found = next_findings(&mut findings) => {
                    reporter.findings = found;
                    reporter.report(&sender).await?;
                    continue;
                }
                Some(Ok(reached)) = probing.join_next() => {
                    send(&sender, ToAgent::Reached(reached)).await?;
                    continue;
                }
                due = beat.next() => {
                    if due == HeartbeatTick::TimedOut {
                        return Err(SubscriptionError::Idle { peer: PEER });
                    }
                    let mut warnings = self.config.identity.findings(identity::now());
                    warnings.extend(self.config.link.control_plane_finding());
                    warnings.extend(self.names.findings.borrow().clone());
                    reporter.heartbeat(&sender, warnings).await?;
                    let mut certificates = vec![self.config.identity.svid().summary()];
                    certificates.extend(self.receiver.certificates());
                    reporter.report_certificates(&sender, certificates).await?;
                    continue;
                }
            };
            beat.record_activity();
            let message = message?.ok_or(SubscriptionError::Ended { peer: PEER })?.message;
            if let Some(message) = message {
                self.handle_message(message, current, &mut probing, &sender).await?;
            }
        }
    }

    async fn handle_message(
        &mut self,
        message: FromAgent,
        current: &mut CurrentTable,
        probing: &mut JoinSet<ProbeRound>,
        sender: &mpsc::Sender<LocalMessage>,
    ) -> Result<(), SubscriptionError> {
        match message {
            FromAgent::Table(table) => {
                let table = table.to_table().map_err(SubscriptionError::InvalidTable)?;
                self.handle_table(table, current, sender).await?;
            }
            FromAgent::Change(change) => {
                let base = current.as_ref().ok_or(SubscriptionError::NoBaseTable)?;
                let table = change.apply(base).map_err(SubscriptionError::InvalidTable)?;
                self.handle_table(table, current, sender).await?;
            }
            FromAgent::Heartbeat(heartbeat) => self.handle_heartbeat(heartbeat),
            FromAgent::Edge(document) => self.handle_edge_table(&document).await,
            FromAgent::EdgeChange(document) => self.handle_edge_change(&document).await?,
            // Dropping the set aborts an earlier round.
            FromAgent::Probe(round) => *probing = JoinSet::from_iter([probe::respond(round)]),
        }
        Ok(())
    }

    /// An unreadable table does not end the stream, so that endpoints stay current.
    async fn handle_edge_table(&mut self, document: &EdgeDocument) {
        match document.to_table() {
            Ok(table) => self.serve_edge_table(table).await,
            Err(error) => {
                tracing::error!(error = %Chain(&error), "keeping the last good edge table")
            }
        }
    }

    /// A delta that cannot be applied ends the stream, and the next one starts with a whole table.
    async fn handle_edge_change(
        &mut self,
        document: &EdgeDocument,
    ) -> Result<(), SubscriptionError> {
        let change = document.to_change().map_err(SubscriptionError::InvalidTable)?;
        let table = self.edge_table.as_ref().and_then(|before| change.apply(before));
        self.serve_edge_table(table.ok_or(SubscriptionError::NoBaseTable)?).await;
        Ok(())
    }

    async fn serve_edge_table(&mut self, table: EdgeTable) {
        let table = Arc::new(table);
        self.receiver.apply_edge_table(Arc::clone(&table)).await;
        self.edge_table = Some(Arc::clone(&table));
        self.to_persist.edge.send_replace(Some(table));
    }

    async fn handle_table(
        &mut self,
        table: LocalTable,
        current: &mut CurrentTable,
        sender: &mpsc::Sender<LocalMessage>,
    ) -> Result<(), SubscriptionError> {
        let offered = (table.epoch, table.revision);
        let position = position(current);
        if offered < position {
            return Err(SubscriptionError::OlderTable { offered, current: position });
        }
        let table = Arc::new(table);
        self.receiver.apply_table(table.clone()).await;
        self.has_table = true;
        self.receiver.confirm_table();
        *current = Some(table.clone());
        self.to_persist.local.send_replace(Some(table));
        self.backoff.reset();
        let ack = TablePosition { epoch: offered.0, revision: offered.1 };
        send(sender, ToAgent::Ack(ack)).await
    }
}

/// Waits for new findings. Never resolves for a component that has none.
async fn next_findings(findings: &mut Option<watch::Receiver<Vec<Finding>>>) -> Vec<Finding> {
    if let Some(findings) = findings
        && findings.changed().await.is_ok()
    {
        return findings.borrow_and_update().clone();
    }
    std::future::pending().await
}

/// The findings last sent to the agent.
#[derive(Debug, Default)]
struct FindingReporter {
    findings: Vec<Finding>,
    warnings: Vec<Finding>,
    certificates: Vec<CertificateSummary>,
}

impl FindingReporter {
    async fn report(&self, sender: &mpsc::Sender<LocalMessage>) -> Result<(), SubscriptionError> {
        let findings: Vec<&Finding> = self.findings.iter().chain(&self.warnings).collect();
        let bytes = serde_json::to_vec(&findings).expect("findings are JSON");
        send(sender, ToAgent::Findings(bytes.into())).await
    }

    /// Sends them if they changed. An agent of an earlier release ignores the message.
    async fn report_certificates(
        &mut self,
        sender: &mpsc::Sender<LocalMessage>,
        certificates: Vec<CertificateSummary>,
    ) -> Result<(), SubscriptionError> {
        if self.certificates == certificates {
            return Ok(());
        }
        let bytes = serde_json::to_vec(&certificates).expect("certificates are JSON");
        self.certificates = certificates;
        send(sender, ToAgent::Certificates(bytes.into())).await
    }

    /// Sends a heartbeat, or the findings if the warnings changed.
    async fn heartbeat(
        &mut self,
        sender: &mpsc::Sender<LocalMessage>,
        warnings: Vec<Finding>,
    ) -> Result<(), SubscriptionError> {
        if self.warnings == warnings {
            return send(sender, ToAgent::Heartbeat(Heartbeat::default())).await;
        }
        self.warnings = warnings;
        self.report(sender).await
    }
}

fn address_text(address: Option<SocketAddr>) -> String {
    address.map(|address| address.to_string()).unwrap_or_default()
}

async fn send(
    sender: &mpsc::Sender<LocalMessage>,
    message: ToAgent,
) -> Result<(), SubscriptionError> {
    Ok(sender.send(LocalMessage { message: Some(message) }).await?)
}
