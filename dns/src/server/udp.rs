//! Serves one UDP socket on a dedicated thread.

use std::io::{self, PipeReader};
use std::sync::Arc;

use crate::limits;
use rialto_wire::reload;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{DnsServer, DnsTransport, QueryAction};
use crate::answers::AnswerCache;
use crate::encode::EncodedAnswer;
use crate::listen::{DnsUdpSocket, QueryBatch};

impl DnsServer {
    /// Serves one socket until `stop`.
    pub(crate) async fn serve_udp(
        self: Arc<Self>,
        socket: Arc<DnsUdpSocket>,
        stop: CancellationToken,
    ) -> io::Result<()> {
        if stop.run_until_cancelled(reload::owned()).await.is_none() {
            return Ok(());
        }
        let tasks = TaskTracker::new();
        let forwards = tasks.clone();
        let runtime = Handle::current();
        let (ending, mut ended) = oneshot::channel::<()>();
        let reading = socket.clone();
        let stopping = stop.clone();
        let (closed, closing) = io::pipe()?;
        std::thread::Builder::new().name("dns-udp".into()).spawn(move || {
            // Dropped when the thread ends, even by a panic.
            let _ending = ending;
            self.receive_loop(&reading, &forwards, &runtime, (&stopping, &closed));
        })?;
        tokio::select! {
            // Check `stop` first, because it also ends the thread.
            biased;
            () = stop.cancelled() => {
                drop(closing);
                socket.shutdown_read();
                let _ = ended.await;
            }
            _ = &mut ended => return Err(io::Error::other("a UDP thread panicked")),
        }
        tasks.close();
        // Tasks that outlast the grace period end with the runtime.
        if timeout(limits::SHUTDOWN_GRACE, tasks.wait()).await.is_err() {
            tracing::debug!("queries were still waiting for an upstream at shutdown");
        }
        Ok(())
    }

    fn receive_loop(
        self: &Arc<Self>,
        socket: &Arc<DnsUdpSocket>,
        forwards: &TaskTracker,
        runtime: &Handle,
        (stop, closed): (&CancellationToken, &PipeReader),
    ) {
        let mut batch = QueryBatch::new(socket);
        let mut answers = AnswerCache::<EncodedAnswer>::default();
        while !stop.is_cancelled() {
            let received = batch.serve(socket, |bytes, path| {
                let source = path.client.ip();
                match self.handle_with(&mut answers, bytes, source, DnsTransport::Udp) {
                    QueryAction::Ignore => None,
                    QueryAction::Reply(bytes) => Some(bytes),
                    QueryAction::Defer(query) => {
                        let server = self.clone();
                        let socket = socket.clone();
                        let task = async move {
                            let bytes = server.respond_later(query, source).await;
                            socket.send(&bytes, &path);
                        };
                        forwards.spawn_on(task, runtime);
                        None
                    }
                }
            });
            match received {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    socket.wait_for_query(closed);
                }
                // Usually an error from an earlier response whose client is gone.
                Err(error) => tracing::debug!(%error, "no query was received"),
            }
        }
    }
}
