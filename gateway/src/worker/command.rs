//! Starts a worker's thread and defines the commands that it accepts.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use rialto_gateway_telemetry::access_log::AccessLog;
use rialto_gateway_telemetry::trace::Tracer;
use rialto_gateway_tunnel::TunnelOptions;
use rialto_gateway_tunnel::pool::SharedConnections;
use rialto_gateway_tunnel::quic::{BindError, WorkerSocket};
use rialto_routing::health::GatewayZones;
use rialto_types::id::{ClusterName, InstanceId};
use rialto_wire::identity::Identity;
use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;

use super::{Frontend, Worker};
use crate::caller_tls::CallerTls;
use crate::config::CaptureMode;
use crate::jwt::KeyStore;
use crate::metrics::Metrics;

/// A command to a worker.
pub(crate) enum WorkerCommand {
    /// Run this function, which sends its own reply if there is one.
    Request(Box<dyn FnOnce(&Worker) + Send>),
    /// Stop accepting, drain open flows for at most `within`, then exit.
    Stop { within: Duration },
}

/// A worker's index, and the channels to the gateway's other workers.
#[derive(Debug, Default)]
pub(crate) struct WorkerGroup {
    /// Starts at 0.
    pub(crate) index: usize,
    /// Weak, so that the control side alone keeps the workers running.
    pub(crate) others: Vec<mpsc::WeakSender<WorkerCommand>>,
    pub(crate) connections: SharedConnections,
}

impl WorkerGroup {
    pub(super) fn broadcast(&self, notify: impl Fn(&Worker) + Clone + Send + 'static) {
        for other in self.others.iter().filter_map(mpsc::WeakSender::upgrade) {
            if other.try_send(WorkerCommand::Request(Box::new(notify.clone()))).is_err() {
                // That worker will detect the failure itself.
                tracing::debug!("notification to another worker dropped");
            }
        }
    }
}

/// Why a worker did not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WorkerStartError {
    #[error("the tunnel cannot start")]
    Bind(#[source] BindError),
    #[error("the worker's thread cannot start")]
    Thread(#[source] io::Error),
    #[error("the worker's thread exited during startup")]
    Ended,
}

/// Everything that a new worker needs.
#[derive(Debug)]
pub(crate) struct WorkerOptions {
    pub(crate) group: WorkerGroup,
    pub(crate) gateway: InstanceId,
    pub(crate) zones: GatewayZones,
    pub(crate) identity: Identity,
    pub(crate) tunnel: TunnelOptions,
    pub(crate) sends_early_data: bool,
    pub(crate) capture: CaptureMode,
    pub(crate) caller_tls: Option<Arc<CallerTls>>,
    pub(crate) frontend: Option<&'static dyn Frontend>,
    pub(crate) http: rialto_gateway_http::config::HttpConfig,
    pub(crate) cluster: ClusterName,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) access_log: AccessLog,
    pub(crate) tracer: Option<Tracer>,
    pub(crate) udp: crate::config::UdpLimits,
    pub(crate) keys: Arc<KeyStore>,
}

impl WorkerOptions {
    /// Copies the options for the worker that owns `socket`.
    pub(crate) fn for_worker(&self, group: WorkerGroup, socket: WorkerSocket) -> Self {
        Self {
            group,
            gateway: self.gateway.clone(),
            zones: self.zones.clone(),
            identity: self.identity.clone(),
            tunnel: self.tunnel.for_worker(socket),
            cluster: self.cluster.clone(),
            metrics: Arc::clone(&self.metrics),
            access_log: self.access_log.for_worker(),
            tracer: self.tracer.as_ref().map(Tracer::for_worker),
            keys: Arc::clone(&self.keys),
            caller_tls: self.caller_tls.clone(),
            ..*self
        }
    }
}

/// Starts the worker's thread and waits until its tunnel is bound.
pub(crate) async fn start(
    options: WorkerOptions,
    commands: mpsc::Receiver<WorkerCommand>,
) -> Result<(thread::JoinHandle<()>, SocketAddr), WorkerStartError> {
    let (ready, bound) = oneshot::channel();
    let thread = thread::Builder::new().name(format!("worker-{}", options.group.index));
    // Sending to `ready` fails only if the caller has stopped waiting.
    let run = move || match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Err(error) => drop(ready.send(Err(WorkerStartError::Thread(error)))),
        Ok(runtime) => LocalSet::new().block_on(&runtime, async move {
            let worker = match Worker::new(options) {
                Ok(worker) => worker,
                Err(error) => return drop(ready.send(Err(WorkerStartError::Bind(error)))),
            };
            let address = worker.shared.pool.endpoint().local_address();
            let _ = ready.send(address.map_err(WorkerStartError::Thread));
            worker.run(commands).await;
        }),
    };
    let thread = thread.spawn(run).map_err(WorkerStartError::Thread)?;
    Ok((thread, bound.await.map_err(|_| WorkerStartError::Ended)??))
}
