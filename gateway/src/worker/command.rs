//! Starts a worker's thread and defines the commands that it accepts.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use rialto_core::runtime::Runtime;
use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::id::InstanceId;
use rialto_types::local::LocalTable;
use rialto_types::service::Transport;
use rialto_types::snapshot::Snapshot;
use rialto_types::traffic::TrafficReport;
use rialto_wire::identity::{Identity, TrustBundle};
use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;

use super::{Tables, Worker, WorkerDump, WorkerParts};
use crate::access_log::AccessLog;
use crate::config::CaptureMode;
use crate::metrics::Metrics;
use crate::trace::Tracer;
use crate::tunnel::TunnelOptions;
use crate::tunnel::quic::BindError;

/// A command to a worker.
#[derive(Debug)]
pub enum WorkerCommand {
    /// Apply this snapshot. `done` fires once all new flows use it.
    Snapshot {
        snapshot: Arc<Snapshot>,
        runtime: Runtime,
        done: oneshot::Sender<()>,
    },
    /// Apply this local table, with the same acknowledgement.
    Table {
        table: Arc<LocalTable>,
        done: oneshot::Sender<()>,
    },
    /// The gateway has a new certificate.
    Renew,
    /// The trust anchors have changed.
    Recheck {
        /// CAs replaced by rotation. Connections that they authenticated may stay open.
        rotated: Arc<TrustBundle>,
    },
    Explain {
        request: ExplainRequest,
        reply: oneshot::Sender<Explanation>,
    },
    /// Another worker has ejected an endpoint.
    Ejected {
        transport: Transport,
        address: SocketAddr,
        duration: Duration,
    },
    /// Report the traffic since the last report.
    Traffic {
        reply: oneshot::Sender<TrafficReport>,
    },
    /// Report the worker's state for the debug endpoint.
    Inspect {
        reply: std::sync::mpsc::SyncSender<WorkerDump>,
    },
    /// Stop accepting, drain open flows for at most `within`, then exit.
    Stop {
        within: Duration,
    },
}

/// The join handle of a worker's thread.
#[derive(Debug)]
pub struct WorkerThread(thread::JoinHandle<()>);

impl WorkerThread {
    /// Waits for the thread to exit. The worker must have been told to stop.
    pub async fn join(self) {
        let joined = tokio::task::spawn_blocking(move || self.0.join()).await;
        if !matches!(joined, Ok(Ok(()))) {
            tracing::error!("the worker's thread panicked");
        }
    }
}

/// A worker's index, and the channels to the gateway's other workers.
#[derive(Debug, Default)]
pub struct WorkerGroup {
    /// Starts at 0.
    pub index: usize,
    /// Weak, so that the control side alone keeps the workers running.
    pub others: Vec<mpsc::WeakSender<WorkerCommand>>,
}

impl WorkerGroup {
    pub(super) fn broadcast(&self, make: impl Fn() -> WorkerCommand) {
        for other in self.others.iter().filter_map(mpsc::WeakSender::upgrade) {
            if other.try_send(make()).is_err() {
                // That worker will detect the failure itself.
                tracing::debug!("notification to another worker dropped");
            }
        }
    }
}

/// Why a worker did not start.
#[derive(Debug, thiserror::Error)]
pub enum WorkerStartError {
    #[error("the tunnel cannot start")]
    Bind(#[source] BindError),
    #[error("the worker's thread cannot start")]
    Thread(#[source] io::Error),
    #[error("the worker's thread exited during startup")]
    Ended,
}

/// Everything that a new worker needs.
#[derive(Debug)]
pub struct WorkerOptions {
    pub group: WorkerGroup,
    pub gateway: InstanceId,
    pub identity: Identity,
    pub tunnel: TunnelOptions,
    pub capture: CaptureMode,
    pub http: crate::config::HttpConfig,
    pub tables: Tables,
    pub metrics: Arc<Metrics>,
    pub access_log: AccessLog,
    pub tracer: Option<Tracer>,
    pub udp: crate::config::UdpLimits,
}

/// Starts the worker's thread and waits until its tunnel is bound.
pub async fn start(
    options: WorkerOptions,
    commands: mpsc::Receiver<WorkerCommand>,
) -> Result<(WorkerThread, SocketAddr), WorkerStartError> {
    let (ready, bound) = oneshot::channel();
    let thread = thread::Builder::new()
        .name(format!("worker-{}", options.group.index))
        .spawn(move || run_thread(options, commands, ready))
        .map_err(WorkerStartError::Thread)?;
    let address = bound.await.map_err(|_| WorkerStartError::Ended)??;
    Ok((WorkerThread(thread), address))
}

type ReadySender = oneshot::Sender<Result<SocketAddr, WorkerStartError>>;

fn run_thread(options: WorkerOptions, commands: mpsc::Receiver<WorkerCommand>, ready: ReadySender) {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            let _ = ready.send(Err(WorkerStartError::Thread(error)));
            return;
        }
    };
    let local = LocalSet::new();
    local.block_on(&runtime, async move {
        let parts = WorkerParts {
            group: options.group,
            gateway: options.gateway,
            identity: options.identity,
            tunnel: options.tunnel,
            capture: options.capture,
            http: options.http,
            tables: options.tables,
            metrics: options.metrics,
            access_log: options.access_log,
            tracer: options.tracer,
            udp: options.udp,
        };
        let worker = match Worker::new(parts) {
            Ok(worker) => worker,
            Err(error) => {
                // `start` is waiting for this result.
                let _ = ready.send(Err(WorkerStartError::Bind(error)));
                return;
            }
        };
        let address = worker.inner.shared.pool().endpoint().local_address();
        let _ = ready.send(address.map_err(WorkerStartError::Thread));
        worker.run(commands).await;
    });
}
