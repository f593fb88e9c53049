//! All workers of a gateway behind one handle: each is told the same, and they answer as one.
//!
//! ```text
//!                    ┌─> worker 0 ─┐
//!   control ─> tell ─┼─> worker 1 ─┼─> one answer
//!                    └─> worker … ─┘
//! ```

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits;
use rialto_core::runtime::Runtime;
use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::id::{ClusterName, InstanceId};
use rialto_types::local::LocalTable;
use rialto_types::snapshot::Snapshot;
use rialto_types::traffic::Report;
use rialto_wire::identity::{Identity, TrustBundle};
use tokio::sync::{mpsc, oneshot};

use crate::access_log::AccessLog;
use crate::config::Capture;
use crate::metrics::Metrics;
use crate::trace::Tracer;
use crate::traffic;
use crate::tunnel::quic::{BindError, Seat};
use crate::tunnel::{Settings, bind_seats};
use crate::worker::{self, Command, Inspection, Place, Start, StartError, Tables};

/// What the control side tells its workers by. Clones reach the same ones.
#[derive(Debug, Clone)]
pub(crate) struct Workers {
    commands: Arc<[mpsc::Sender<Command>]>,
}

/// The workers' threads, to be awaited after `Workers::stop`.
#[derive(Debug)]
pub(crate) struct Threads {
    threads: Vec<worker::Thread>,
    /// The kernel numbers the workers anew when one of them leaves the tunnel's address.
    _seats: Vec<Seat>,
}

/// What all workers of a gateway are made of.
#[derive(Debug)]
pub(crate) struct Setup {
    pub(crate) gateway: InstanceId,
    pub(crate) identity: Identity,
    pub(crate) carrier: Settings,
    pub(crate) capture: Capture,
    pub(crate) http: crate::config::Http,
    pub(crate) cluster: ClusterName,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) access_log: AccessLog,
    pub(crate) tracer: Option<Tracer>,
    pub(crate) udp: crate::config::UdpLimits,
}

impl Setup {
    fn start(&self, place: Place, seat: Seat) -> Start {
        Start {
            place,
            gateway: self.gateway.clone(),
            identity: self.identity.clone(),
            carrier: self.carrier.at(seat),
            capture: self.capture,
            http: self.http,
            tables: Tables::empty(self.cluster.clone()),
            metrics: Arc::clone(&self.metrics),
            access_log: self.access_log.another(),
            tracer: self.tracer.as_ref().map(Tracer::another),
            udp: self.udp,
        }
    }
}

/// A worker's thread has ended, or is about to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the gateway is stopping")]
pub(crate) struct Stopping;

impl Workers {
    /// Starts the threads and waits until all serve the tunnel's address, which is returned.
    pub(crate) async fn start(
        count: usize,
        setup: &Setup,
    ) -> Result<(Self, Threads, SocketAddr), StartError> {
        let listen = setup.carrier.quic.listen;
        let seats = bind_seats(&setup.carrier, count)
            .map_err(|source| StartError::Bind(BindError::Socket { address: listen, source }))?;
        let (commands, received): (Vec<_>, Vec<_>) =
            seats.iter().map(|_| mpsc::channel(limits::WORKER_COMMANDS_MAX)).unzip();
        let mut threads = Vec::new();
        let mut address = listen;
        for (number, (seat, received)) in seats.iter().zip(received).enumerate() {
            let others = commands.iter().enumerate().filter(|(other, _)| *other != number);
            let others = others.map(|(_, commands)| commands.downgrade()).collect();
            let start = setup.start(Place { number, others }, seat.clone());
            let (thread, bound) = worker::start(start, received).await?;
            threads.push(thread);
            address = bound;
        }
        Ok((Self { commands: commands.into() }, Threads { threads, _seats: seats }, address))
    }

    /// Returns when every new flow is decided by this snapshot.
    pub(crate) async fn serve_snapshot(
        &self,
        snapshot: &Arc<Snapshot>,
        runtime: &Runtime,
    ) -> Result<(), Stopping> {
        let snapshot = |done| Command::Snapshot {
            snapshot: Arc::clone(snapshot),
            runtime: runtime.clone(),
            done,
        };
        self.ask_all(snapshot).await.map(drop)
    }

    /// The same for the local table.
    pub(crate) async fn serve_table(&self, table: &Arc<LocalTable>) -> Result<(), Stopping> {
        self.ask_all(|done| Command::Table { table: Arc::clone(table), done }).await.map(drop)
    }

    /// The gateway has a new certificate.
    pub(crate) async fn renew(&self) -> Result<(), Stopping> {
        self.tell_all(|| Command::Renew).await
    }

    /// The anchors have changed.
    pub(crate) async fn recheck(&self, rotated: &Arc<TrustBundle>) -> Result<(), Stopping> {
        self.tell_all(|| Command::Recheck { rotated: Arc::clone(rotated) }).await
    }

    /// By the first worker's view: what one learns of endpoints and peers, all know soon.
    pub(crate) async fn explain(&self, request: ExplainRequest) -> Result<Explanation, Stopping> {
        let (answer, explained) = oneshot::channel();
        let command = Command::Explain { request, answer };
        self.commands[0].send(command).await.map_err(|_| Stopping)?;
        explained.await.map_err(|_| Stopping)
    }

    /// What all have counted since the last report, as one.
    pub(crate) async fn report_traffic(&self) -> Result<Report, Stopping> {
        let reports = self.ask_all(|answer| Command::Traffic { answer }).await?;
        Ok(traffic::merge(reports))
    }

    /// What those workers say that answer at once. Blocks for `INSPECT_TIME_MAX` at most.
    pub(crate) fn inspect(&self) -> Vec<Inspection> {
        let (answer, inspected) = std::sync::mpsc::sync_channel(self.commands.len());
        for commands in &*self.commands {
            // One that is too busy to take it is missing in the answer.
            let _ = commands.try_send(Command::Inspect { answer: answer.clone() });
        }
        drop(answer);
        let deadline = Instant::now() + limits::INSPECT_TIME_MAX;
        let next = || {
            let left = deadline.saturating_duration_since(Instant::now());
            inspected.recv_timeout(left).ok()
        };
        std::iter::from_fn(next).collect()
    }

    /// Has all take nothing new, end what is open within the bound, then stop.
    pub(crate) async fn stop(&self, within: Duration) {
        // One that has ended already needs no word.
        let _ = self.tell_all(|| Command::Stop { within }).await;
    }

    /// Resolves when a worker's thread has ended.
    pub(crate) async fn ended(&self) {
        let closed = self.commands.iter().map(|commands| Box::pin(commands.closed()));
        futures::future::select_all(closed).await;
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.commands.iter().any(mpsc::Sender::is_closed)
    }

    async fn tell_all(&self, make: impl Fn() -> Command) -> Result<(), Stopping> {
        let told = self.commands.iter().map(|commands| commands.send(make()));
        let told = futures::future::join_all(told).await;
        if told.iter().all(Result::is_ok) { Ok(()) } else { Err(Stopping) }
    }

    async fn ask_all<T>(
        &self,
        make: impl Fn(oneshot::Sender<T>) -> Command,
    ) -> Result<Vec<T>, Stopping> {
        let asked = self.commands.iter().map(async |commands| {
            let (answer, answered) = oneshot::channel();
            commands.send(make(answer)).await.map_err(|_| Stopping)?;
            answered.await.map_err(|_| Stopping)
        });
        futures::future::try_join_all(asked).await
    }
}

impl Threads {
    /// Waits for all; the workers must have been told to stop.
    pub(crate) async fn ended(self) {
        futures::future::join_all(self.threads.into_iter().map(worker::Thread::ended)).await;
    }
}
