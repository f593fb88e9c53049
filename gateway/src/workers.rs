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

use rialto_gateway_tunnel::bind_worker_sockets;
use rialto_gateway_tunnel::quic::{BindError, SocketGroup};
use tokio::sync::{mpsc, oneshot};

use crate::limits;
use crate::shared::Tables;
use crate::worker::{
    self, Worker, WorkerCommand, WorkerDump, WorkerGroup, WorkerOptions, WorkerStartError,
};

/// The command channels to all workers. Clones reach the same workers.
#[derive(Debug, Clone)]
pub(crate) struct Workers {
    commands: Arc<[mpsc::Sender<WorkerCommand>]>,
}

/// The workers' threads, to be awaited after `WorkerCommand::Stop`.
#[derive(Debug)]
pub(crate) struct WorkerThreads {
    threads: Vec<std::thread::JoinHandle<()>>,
    /// Kept open, because the kernel renumbers the sockets on the tunnel address when one is
    /// closed.
    pub(crate) sockets: Arc<SocketGroup>,
}

/// A worker's thread has exited, or is about to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the gateway is stopping")]
pub(crate) struct Stopping;

impl Workers {
    /// Starts the threads and waits until all have bound the tunnel address, which it returns.
    pub(crate) async fn start(
        count: usize,
        setup: &WorkerOptions,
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
            let group = WorkerGroup { index, others, connections: setup.group.connections.clone() };
            let options = setup.for_worker(group, socket.clone());
            let (thread, bound) = worker::start(options, received).await?;
            threads.push(thread);
            address = bound;
        }
        let threads = WorkerThreads { threads, sockets: Arc::clone(&sockets[0].group) };
        Ok((Self { commands: commands.into() }, threads, address))
    }

    /// Changes each worker's tables, and returns once all new flows use the result.
    pub(crate) async fn update_tables(
        &self,
        update: impl FnOnce(Tables) -> Tables + Clone + Send + 'static,
    ) -> Result<(), Stopping> {
        let apply = |it: &Worker| it.apply_tables(update(it.shared.tables.with(Tables::clone)));
        self.request_all(apply).await.map(drop)
    }

    /// Uses the first worker's view. All workers soon learn the same about endpoints and peers.
    pub(crate) async fn request_first<T: Send + 'static>(
        &self,
        serve: impl FnOnce(&Worker) -> T + Send + 'static,
    ) -> Result<T, Stopping> {
        request(self.commands.iter().find(|it| !it.is_closed()).ok_or(Stopping)?, serve).await
    }

    /// Skips the workers that have finished their drain, and fails if all have.
    pub(crate) async fn request_all<T: Send + 'static>(
        &self,
        serve: impl FnOnce(&Worker) -> T + Clone + Send + 'static,
    ) -> Result<Vec<T>, Stopping> {
        self.request_selected(|_| true, serve).await
    }

    /// The same for the workers whose index `is_selected`.
    pub(crate) async fn request_selected<T: Send + 'static>(
        &self,
        is_selected: impl Fn(usize) -> bool,
        serve: impl FnOnce(&Worker) -> T + Clone + Send + 'static,
    ) -> Result<Vec<T>, Stopping> {
        let selected = self.commands.iter().enumerate().filter(|(index, _)| is_selected(*index));
        let requests: Vec<_> = selected.map(|(_, it)| request(it, serve.clone())).collect();
        let replies =
            Vec::from_iter(futures::future::join_all(requests).await.into_iter().flatten());
        if replies.is_empty() { Err(Stopping) } else { Ok(replies) }
    }

    pub(crate) async fn notify_all(&self, notify: fn(&Worker)) {
        // An error only means that the gateway has stopped.
        let _ = self.request_all(notify).await;
    }

    /// Resolves once `holds` is true of no worker.
    pub(crate) async fn wait_while_any(&self, holds: fn(&Worker) -> bool) {
        while self.request_all(holds).await.is_ok_and(|replies| replies.contains(&true)) {
            tokio::time::sleep(limits::WORKER_TICK).await;
        }
    }

    /// The state of the workers that respond in time. Blocks for at most `INSPECT_TIME_MAX`.
    pub(crate) fn inspect(&self) -> Vec<WorkerDump> {
        let (reply, inspected) = std::sync::mpsc::sync_channel(self.commands.len());
        for commands in &*self.commands {
            let reply = reply.clone();
            let inspect = move |worker: &Worker| drop(reply.try_send(worker.inspect()));
            // A worker whose queue is full is left out.
            let _ = commands.try_send(WorkerCommand::Request(Box::new(inspect)));
        }
        drop(reply);
        let deadline = Instant::now() + limits::INSPECT_TIME_MAX;
        let next = || {
            let left = deadline.saturating_duration_since(Instant::now());
            inspected.recv_timeout(left).ok()
        };
        std::iter::from_fn(next).collect()
    }

    /// Resolves when any worker's thread has exited.
    pub(crate) async fn any_exited(&self) {
        let closed = self.commands.iter().map(|commands| Box::pin(commands.closed()));
        futures::future::select_all(closed).await;
    }

    pub(crate) fn has_any_exited(&self) -> bool {
        self.commands.iter().any(mpsc::Sender::is_closed)
    }

    /// Tells the workers that still run to drain for at most `within`.
    pub(crate) async fn stop(&self, within: Duration) {
        let sends = self.commands.iter().map(|it| it.send(WorkerCommand::Stop { within }));
        futures::future::join_all(sends).await;
    }
}

async fn request<T: Send + 'static>(
    commands: &mpsc::Sender<WorkerCommand>,
    serve: impl FnOnce(&Worker) -> T + Send + 'static,
) -> Result<T, Stopping> {
    let (reply, replied) = oneshot::channel();
    // The requester may be gone by the time of the reply.
    let command = WorkerCommand::Request(Box::new(|worker| drop(reply.send(serve(worker)))));
    commands.send(command).await.map_err(|_| Stopping)?;
    replied.await.map_err(|_| Stopping)
}

impl WorkerThreads {
    /// Waits for all threads to exit. The workers must have been told to stop.
    pub(crate) async fn join(self) {
        for thread in self.threads {
            if !matches!(tokio::task::spawn_blocking(|| thread.join()).await, Ok(Ok(()))) {
                tracing::error!("the worker's thread panicked");
            }
        }
    }
}
