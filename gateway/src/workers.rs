//! One handle to all workers of a gateway. It broadcasts commands and merges the replies.
//!
//! ```text
//!                         ┌─> worker 0 ─┐
//!   control ─> broadcast ─┼─> worker 1 ─┼─> merged reply
//!                         └─> worker … ─┘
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
use rialto_types::traffic::TrafficReport;
use rialto_wire::identity::{Identity, TrustBundle};
use tokio::sync::{mpsc, oneshot};

use crate::access_log::AccessLog;
use crate::config::CaptureMode;
use crate::metrics::Metrics;
use crate::trace::Tracer;
use crate::traffic;
use crate::tunnel::quic::{BindError, WorkerSocket};
use crate::tunnel::{TunnelOptions, bind_worker_sockets};
use crate::worker::{
    self, Tables, WorkerCommand, WorkerDump, WorkerGroup, WorkerOptions, WorkerStartError,
};

/// The command channels to all workers. Clones reach the same workers.
#[derive(Debug, Clone)]
pub(crate) struct Workers {
    commands: Arc<[mpsc::Sender<WorkerCommand>]>,
}

/// The workers' threads, to be awaited after `Workers::stop`.
#[derive(Debug)]
pub(crate) struct WorkerThreads {
    threads: Vec<worker::WorkerThread>,
    /// Kept open, because the kernel renumbers the sockets on the tunnel address when one is
    /// closed.
    _sockets: Vec<WorkerSocket>,
}

/// The configuration that all workers of a gateway share.
#[derive(Debug)]
pub(crate) struct WorkersConfig {
    pub(crate) gateway: InstanceId,
    pub(crate) identity: Identity,
    pub(crate) tunnel: TunnelOptions,
    pub(crate) capture: CaptureMode,
    pub(crate) http: crate::config::HttpConfig,
    pub(crate) cluster: ClusterName,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) access_log: AccessLog,
    pub(crate) tracer: Option<Tracer>,
    pub(crate) udp: crate::config::UdpLimits,
}

impl WorkersConfig {
    fn for_worker(&self, group: WorkerGroup, socket: WorkerSocket) -> WorkerOptions {
        WorkerOptions {
            group,
            gateway: self.gateway.clone(),
            identity: self.identity.clone(),
            tunnel: self.tunnel.for_worker(socket),
            capture: self.capture,
            http: self.http,
            tables: Tables::empty(self.cluster.clone()),
            metrics: Arc::clone(&self.metrics),
            access_log: self.access_log.for_worker(),
            tracer: self.tracer.as_ref().map(Tracer::for_worker),
            udp: self.udp,
        }
    }
}

/// A worker's thread has exited, or is about to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the gateway is stopping")]
pub(crate) struct Stopping;

impl Workers {
    /// Starts the threads and waits until all have bound the tunnel address, which it returns.
    pub(crate) async fn start(
        count: usize,
        setup: &WorkersConfig,
    ) -> Result<(Self, WorkerThreads, SocketAddr), WorkerStartError> {
        let listen = setup.tunnel.quic.listen;
        let sockets = bind_worker_sockets(&setup.tunnel, count).map_err(|source| {
            WorkerStartError::Bind(BindError::Socket { address: listen, source })
        })?;
        let (commands, received): (Vec<_>, Vec<_>) =
            sockets.iter().map(|_| mpsc::channel(limits::WORKER_COMMANDS_MAX)).unzip();
        let mut threads = Vec::new();
        let mut address = listen;
        for (index, (socket, received)) in sockets.iter().zip(received).enumerate() {
            let others = commands.iter().enumerate().filter(|(other, _)| *other != index);
            let others = others.map(|(_, commands)| commands.downgrade()).collect();
            let options = setup.for_worker(WorkerGroup { index, others }, socket.clone());
            let (thread, bound) = worker::start(options, received).await?;
            threads.push(thread);
            address = bound;
        }
        Ok((
            Self { commands: commands.into() },
            WorkerThreads { threads, _sockets: sockets },
            address,
        ))
    }

    /// Returns once all new flows use this snapshot.
    pub(crate) async fn apply_snapshot(
        &self,
        snapshot: &Arc<Snapshot>,
        runtime: &Runtime,
    ) -> Result<(), Stopping> {
        let snapshot = |done| WorkerCommand::Snapshot {
            snapshot: Arc::clone(snapshot),
            runtime: runtime.clone(),
            done,
        };
        self.request_all(snapshot).await.map(drop)
    }

    /// Returns once all new flows use this local table.
    pub(crate) async fn apply_table(&self, table: &Arc<LocalTable>) -> Result<(), Stopping> {
        self.request_all(|done| WorkerCommand::Table { table: Arc::clone(table), done })
            .await
            .map(drop)
    }

    /// Notifies the workers of a new certificate.
    pub(crate) async fn renew(&self) -> Result<(), Stopping> {
        self.broadcast(|| WorkerCommand::Renew).await
    }

    /// Notifies the workers that the trust anchors have changed.
    pub(crate) async fn recheck(&self, rotated: &Arc<TrustBundle>) -> Result<(), Stopping> {
        self.broadcast(|| WorkerCommand::Recheck { rotated: Arc::clone(rotated) }).await
    }

    /// Uses the first worker's view. All workers soon learn the same about endpoints and peers.
    pub(crate) async fn explain(&self, request: ExplainRequest) -> Result<Explanation, Stopping> {
        let (reply, explained) = oneshot::channel();
        let command = WorkerCommand::Explain { request, reply };
        self.commands[0].send(command).await.map_err(|_| Stopping)?;
        explained.await.map_err(|_| Stopping)
    }

    /// The merged traffic of all workers since the last report.
    pub(crate) async fn report_traffic(&self) -> Result<TrafficReport, Stopping> {
        let reports = self.request_all(|reply| WorkerCommand::Traffic { reply }).await?;
        Ok(traffic::merge(reports))
    }

    /// The state of the workers that respond in time. Blocks for at most `INSPECT_TIME_MAX`.
    pub(crate) fn inspect(&self) -> Vec<WorkerDump> {
        let (reply, inspected) = std::sync::mpsc::sync_channel(self.commands.len());
        for commands in &*self.commands {
            // A worker whose queue is full is left out.
            let _ = commands.try_send(WorkerCommand::Inspect { reply: reply.clone() });
        }
        drop(reply);
        let deadline = Instant::now() + limits::INSPECT_TIME_MAX;
        let next = || {
            let left = deadline.saturating_duration_since(Instant::now());
            inspected.recv_timeout(left).ok()
        };
        std::iter::from_fn(next).collect()
    }

    /// Tells all workers to stop accepting, drain open flows for at most `within`, and exit.
    pub(crate) async fn stop(&self, within: Duration) {
        // An error only means that a worker has already exited.
        let _ = self.broadcast(|| WorkerCommand::Stop { within }).await;
    }

    /// Resolves when any worker's thread has exited.
    pub(crate) async fn ended(&self) {
        let closed = self.commands.iter().map(|commands| Box::pin(commands.closed()));
        futures::future::select_all(closed).await;
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.commands.iter().any(mpsc::Sender::is_closed)
    }

    async fn broadcast(&self, make: impl Fn() -> WorkerCommand) -> Result<(), Stopping> {
        let sends = self.commands.iter().map(|commands| commands.send(make()));
        let sends = futures::future::join_all(sends).await;
        if sends.iter().all(Result::is_ok) { Ok(()) } else { Err(Stopping) }
    }

    async fn request_all<T>(
        &self,
        make: impl Fn(oneshot::Sender<T>) -> WorkerCommand,
    ) -> Result<Vec<T>, Stopping> {
        let requests = self.commands.iter().map(async |commands| {
            let (reply, replied) = oneshot::channel();
            commands.send(make(reply)).await.map_err(|_| Stopping)?;
            replied.await.map_err(|_| Stopping)
        });
        futures::future::try_join_all(requests).await
    }
}

impl WorkerThreads {
    /// Waits for all threads to exit. The workers must have been told to stop.
    pub(crate) async fn join(self) {
        futures::future::join_all(self.threads.into_iter().map(worker::WorkerThread::join)).await;
    }
}
