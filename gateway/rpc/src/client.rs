//! Serves a client's connection: reads its calls, runs them concurrently, and writes the replies.

use bytes::{Buf as _, Bytes};
use futures::future::{Fuse, FusedFuture as _, LocalBoxFuture};
use futures::stream::{FuturesOrdered, FuturesUnordered};
use futures::{FutureExt as _, StreamExt as _};
use rialto_gateway_http::chunks::Chunks;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::buffer::Buffer;
use crate::limits;
use crate::message::{Call, Message, RpcError};
use crate::protocol::Protocol;
use crate::socket::Socket;

/// How a call has ended.
pub struct FinishedCall {
    /// The size of its frame.
    pub size: usize,
    /// Empty for a one-way call.
    pub reply: Bytes,
}

/// Runs `proxy` for each call and its frame, until the client closes or misbehaves. Calls that
/// outlast the connection must end when `gone` is cancelled. Once `draining` has resolved, the
/// connection is closed as soon as it has no call.
pub async fn serve<F: Future<Output = FinishedCall>>(
    protocol: Protocol,
    socket: Socket<'_>,
    (gone, draining): (&CancellationToken, LocalBoxFuture<'_, ()>),
    proxy: impl Fn(Call, Bytes) -> F,
) -> Result<(), RpcError> {
    let mut connection = ClientConnection {
        protocol,
        input: Buffer::new(socket.budget),
        socket,
        calls: OpenCalls {
            ordered: FuturesOrdered::new(),
            unordered: FuturesUnordered::new(),
            bytes: 0,
        },
        output: Chunks::default(),
        is_flushed: true,
    };
    let result = connection.run(proxy, draining.fuse()).await;
    // Calls that are left are cancelled below.
    let _ = timeout(limits::LINGER_TIME_MAX, connection.finish()).await;
    gone.cancel();
    while connection.calls.next().await.is_some() {}
    result
}

struct ClientConnection<'a, F: Future> {
    protocol: Protocol,
    socket: Socket<'a>,
    input: Buffer<'a>,
    calls: OpenCalls<F>,
    output: Chunks,
    /// Whether all replies are sent. With TLS, an empty `output` does not show that.
    is_flushed: bool,
}

struct OpenCalls<F: Future> {
    /// Most Thrift clients expect replies in the order of their calls.
    ordered: FuturesOrdered<F>,
    unordered: FuturesUnordered<F>,
    bytes: usize,
}

impl<F: Future<Output = FinishedCall>> OpenCalls<F> {
    fn count(&self) -> usize {
        self.ordered.len() + self.unordered.len()
    }

    /// The next reply; `None` if no call is open. Cancel safe.
    async fn next(&mut self) -> Option<Bytes> {
        let finished = tokio::select! {
            biased;
            Some(finished) = self.ordered.next() => finished,
            Some(finished) = self.unordered.next() => finished,
            else => return None,
        };
        self.bytes -= finished.size;
        Some(finished.reply)
    }
}

impl<F: Future<Output = FinishedCall>> ClientConnection<'_, F> {
    async fn run(
        &mut self,
        proxy: impl Fn(Call, Bytes) -> F,
        mut draining: Fuse<LocalBoxFuture<'_, ()>>,
    ) -> Result<(), RpcError> {
        loop {
            while self.has_room()
                && let Some(frame) = self.input.next_frame(self.protocol)?
            {
                self.start(frame, &proxy)?;
            }
            let may_close = draining.is_terminated() && self.is_idle();
            let may_read = self.has_room();
            let may_stall = !may_read || !self.input.bytes().is_empty();
            // Replies that are ready together leave in one write.
            tokio::select! {
                biased;
                Some(reply) = self.calls.next() => self.queue(reply),
                sent = self.socket.writer.send(&mut self.output), if !self.is_flushed => {
                    if sent.is_err() {
                        return Ok(());
                    }
                    self.is_flushed = true;
                }
                () = &mut draining => {}
                read = self.socket.reader.read(), if may_read => match read {
                    Ok(chunk) if !chunk.is_empty() => self.input.push(chunk)?,
                    Ok(_) | Err(_) => return Ok(()),
                },
                // After the read, so that a call that has arrived is served.
                () = async {}, if may_close => return Ok(()),
                () = async { sleep(limits::STALL_TIME_MAX).await }, if may_stall => {
                    return Err(RpcError::Stalled);
                }
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.calls.count() == 0 && self.is_flushed && self.input.bytes().is_empty()
    }

    /// While the memory budget is used up, a connection has one call at a time.
    fn has_room(&self) -> bool {
        let calls_max = match self.protocol {
            Protocol::Dubbo => limits::DUBBO_CALLS_MAX,
            Protocol::Thrift => limits::THRIFT_CALLS_MAX,
        };
        let bytes = self.calls.bytes + self.output.remaining();
        // Small frames are not charged to the budget, so the queue of replies has a limit too.
        let has_room_for_replies = self.output.iter().size_hint().0 < calls_max;
        bytes == 0
            || (self.calls.count() < calls_max
                && has_room_for_replies
                && bytes < limits::CONNECTION_BYTES_MAX
                && !self.socket.budget.usage().is_used_up())
    }

    fn start(&mut self, frame: Bytes, proxy: impl Fn(Call, Bytes) -> F) -> Result<(), RpcError> {
        match self.protocol.decode(&frame)? {
            Message::Call(call) => {
                self.calls.bytes += frame.len();
                if self.protocol == Protocol::Thrift && !call.is_one_way {
                    self.calls.ordered.push_back(proxy(call, frame));
                } else {
                    self.calls.unordered.push(proxy(call, frame));
                }
            }
            Message::Heartbeat(response) => self.queue(response),
            Message::ReadOnly | Message::Writable | Message::Ignored => {}
            Message::Reply(_) => return Err(RpcError::Malformed),
        }
        Ok(())
    }

    fn queue(&mut self, reply: Bytes) {
        self.is_flushed &= reply.is_empty();
        self.output.push(reply);
    }

    /// Completes the open calls, and sends their replies while the client takes them.
    async fn finish(&mut self) {
        loop {
            tokio::select! {
                biased;
                Some(reply) = self.calls.next() => self.queue(reply),
                _ = self.socket.writer.send(&mut self.output), if !self.is_flushed => {
                    self.output.clear();
                    self.is_flushed = true;
                }
                else => return,
            }
        }
    }
}
