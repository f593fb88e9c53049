//! The worker's thread, and what the control side asks of it.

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
use rialto_types::traffic::Report;
use rialto_wire::identity::{Identity, TrustBundle};
use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;

use super::{Inspection, Parts, Tables, Worker};
use crate::access_log::AccessLog;
use crate::config::Capture;
use crate::metrics::Metrics;
use crate::trace::Tracer;
use crate::tunnel::Settings;
use crate::tunnel::quic::BindError;

/// What the control side asks of a worker.
#[derive(Debug)]
pub enum Command {
    /// Serve this snapshot; answered when every new flow is decided by it.
    Snapshot {
        snapshot: Arc<Snapshot>,
        runtime: Runtime,
        done: oneshot::Sender<()>,
    },
    /// The same for the local table.
    Table {
        table: Arc<LocalTable>,
        done: oneshot::Sender<()>,
    },
    /// The gateway has a new certificate.
    Renew,
    /// The anchors have changed.
    Recheck {
        /// CAs that were replaced; what they vouched for may stay connected.
        rotated: Arc<TrustBundle>,
    },
    Explain {
        request: ExplainRequest,
        answer: oneshot::Sender<Explanation>,
    },
    /// Another worker has ejected an endpoint.
    Ejected {
        transport: Transport,
        address: SocketAddr,
        duration: Duration,
    },
    /// What was counted since the last report.
    Traffic {
        answer: oneshot::Sender<Report>,
    },
    /// What the worker has, for people who debug.
    Inspect {
        answer: std::sync::mpsc::SyncSender<Inspection>,
    },
    /// Take nothing new, end what is open within the bound, then stop.
    Stop {
        within: Duration,
    },
}

/// A worker's thread, to be awaited.
#[derive(Debug)]
pub struct Thread(thread::JoinHandle<()>);

impl Thread {
    /// Waits for its end; the worker must have been told to stop.
    pub async fn ended(self) {
        let joined = tokio::task::spawn_blocking(move || self.0.join()).await;
        if !matches!(joined, Ok(Ok(()))) {
            tracing::error!("the worker's thread panicked");
        }
    }
}

/// A worker among those of its gateway.
#[derive(Debug, Default)]
pub struct Place {
    /// From 0.
    pub number: usize,
    /// Weak, so that the control side alone keeps the workers running.
    pub others: Vec<mpsc::WeakSender<Command>>,
}

impl Place {
    pub(super) fn tell_others(&self, make: impl Fn() -> Command) {
        for other in self.others.iter().filter_map(mpsc::WeakSender::upgrade) {
            if other.try_send(make()).is_err() {
                // It finds out by itself.
                tracing::debug!("another worker is too busy for news");
            }
        }
    }
}

/// Why a worker did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("the tunnel cannot start")]
    Bind(#[source] BindError),
    #[error("the worker's thread cannot start")]
    Thread(#[source] io::Error),
    #[error("the worker's thread ended at once")]
    Ended,
}

/// What the control side hands to a new worker.
#[derive(Debug)]
pub struct Start {
    pub place: Place,
    pub gateway: InstanceId,
    pub identity: Identity,
    pub carrier: Settings,
    pub capture: Capture,
    pub http: crate::config::Http,
    pub tables: Tables,
    pub metrics: Arc<Metrics>,
    pub access_log: AccessLog,
    pub tracer: Option<Tracer>,
    pub udp: crate::config::UdpLimits,
}

/// Starts the worker's thread and waits until its tunnel is bound.
pub async fn start(
    start: Start,
    commands: mpsc::Receiver<Command>,
) -> Result<(Thread, SocketAddr), StartError> {
    let (ready, bound) = oneshot::channel();
    let thread = thread::Builder::new()
        .name(format!("worker-{}", start.place.number))
        .spawn(move || run_thread(start, commands, ready))
        .map_err(StartError::Thread)?;
    let address = bound.await.map_err(|_| StartError::Ended)??;
    Ok((Thread(thread), address))
}

type Ready = oneshot::Sender<Result<SocketAddr, StartError>>;

fn run_thread(start: Start, commands: mpsc::Receiver<Command>, ready: Ready) {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            let _ = ready.send(Err(StartError::Thread(error)));
            return;
        }
    };
    let local = LocalSet::new();
    local.block_on(&runtime, async move {
        let parts = Parts {
            place: start.place,
            gateway: start.gateway,
            identity: start.identity,
            carrier: start.carrier,
            capture: start.capture,
            http: start.http,
            tables: start.tables,
            metrics: start.metrics,
            access_log: start.access_log,
            tracer: start.tracer,
            udp: start.udp,
        };
        let worker = match Worker::new(parts) {
            Ok(worker) => worker,
            Err(error) => {
                // The starter waits for this answer.
                let _ = ready.send(Err(StartError::Bind(error)));
                return;
            }
        };
        let address = worker.inner.shared.pool().endpoint().local_address();
        let _ = ready.send(address.map_err(StartError::Thread));
        worker.run(commands).await;
    });
}
