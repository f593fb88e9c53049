//! One UDP socket and its thread.

use std::sync::Arc;

use crate::limits;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{DnsServer, DnsTransport, QueryAction};
use crate::answers::AnswerCache;
use crate::listen::{DnsUdpSocket, ReceiveBatch};

/// Where queries wait for an upstream.
struct ForwardTasks {
    runtime: Handle,
    tasks: TaskTracker,
}

impl DnsServer {
    /// Serves one socket until `stop`.
    pub(crate) async fn serve_udp(
        self: Arc<Self>,
        socket: Arc<DnsUdpSocket>,
        stop: CancellationToken,
    ) -> std::io::Result<()> {
        let tasks = TaskTracker::new();
        let forwards = ForwardTasks { runtime: Handle::current(), tasks: tasks.clone() };
        let (ending, mut ended) = oneshot::channel::<()>();
        let (reading, stopping) = (socket.clone(), stop.clone());
        std::thread::Builder::new().name("dns-udp".into()).spawn(move || {
            // Dropped at the thread's end, also by a panic.
            let _ending = ending;
            self.receive_loop(&reading, &forwards, &stopping);
        })?;
        tokio::select! {
            // First: the thread ends by the same word.
            biased;
            () = stop.cancelled() => {
                socket.wake();
                let _ = ended.await;
            }
            _ = &mut ended => return Err(std::io::Error::other("a thread for UDP panicked")),
        }
        tasks.close();
        // What is still under way is left to the runtime's end.
        if timeout(limits::SHUTDOWN_GRACE, tasks.wait()).await.is_err() {
            tracing::debug!("queries were still waiting for an upstream at the end");
        }
        Ok(())
    }

    fn receive_loop(
        self: &Arc<Self>,
        socket: &Arc<DnsUdpSocket>,
        forwards: &ForwardTasks,
        stop: &CancellationToken,
    ) {
        let (mut batch, mut answers) = (ReceiveBatch::new(socket), AnswerCache::default());
        while !stop.is_cancelled() {
            let received = batch.receive(socket, |bytes, path| {
                let source = path.client.ip();
                match self.handle_with(&mut answers, bytes, source, DnsTransport::Udp) {
                    QueryAction::Ignore => {}
                    QueryAction::Reply(bytes) => socket.send(&bytes, &path),
                    QueryAction::Forward(query) => {
                        let (server, socket) = (self.clone(), socket.clone());
                        let task = async move {
                            let limit = query.udp_limit();
                            let bytes = server.forward(&query, source, limit).await;
                            socket.send(&bytes, &path);
                        };
                        forwards.tasks.spawn_on(task, &forwards.runtime);
                    }
                }
            });
            if let Err(error) = received {
                // An earlier answer's, whose client is gone.
                tracing::trace!(%error, "no query was received");
            }
        }
    }
}
