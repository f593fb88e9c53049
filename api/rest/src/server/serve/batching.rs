//! Sends the frames of all HTTP/2 streams of a connection in one write.
//!
//! By default each stream is a task, and `h2` flushes after each frame of more than 256 bytes. A
//! change would then cost one system call for each watch. Here the connection's task polls its
//! streams, then the connection, and flushes once.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};
use tokio::task::unconstrained;

/// Drives a connection that was built with its [`socket`](Self::socket) and
/// [`executor`](Self::executor).
pub(super) struct BatchingDriver<S> {
    socket: Arc<Mutex<BufWriter<S>>>,
    executor: StreamExecutor,
    streams: FuturesUnordered<BoxFuture<'static, ()>>,
}

impl<S: AsyncWrite + Unpin> BatchingDriver<S> {
    pub(super) fn new(socket: S, buffer_bytes: usize) -> Self {
        Self {
            socket: Arc::new(Mutex::new(BufWriter::with_capacity(buffer_bytes, socket))),
            executor: StreamExecutor::default(),
            streams: FuturesUnordered::new(),
        }
    }

    pub(super) fn socket(&self) -> BatchingSocket<S> {
        BatchingSocket(Arc::clone(&self.socket))
    }

    pub(super) fn executor(&self) -> StreamExecutor {
        self.executor.clone()
    }

    /// Cancel-safe: a later call continues the streams.
    pub(super) async fn drive<F: Future>(&mut self, mut connection: Pin<&mut F>) -> F::Output {
        poll_fn(|context| {
            self.poll_streams(context);
            let polled = connection.as_mut().poll(context);
            let opened = std::mem::take(&mut *lock(&self.executor.0));
            if !opened.is_empty() {
                self.streams.extend(opened);
                context.waker().wake_by_ref();
            }
            // The connection notices a broken socket when it next reads or writes.
            let _ = Pin::new(&mut *lock(&self.socket)).poll_flush(context);
            polled
        })
        .await
    }

    /// Leaves the task's budget to the connection, which busy streams could otherwise starve.
    fn poll_streams(&mut self, context: &mut Context<'_>) {
        while let Poll::Ready(Some(())) = pin!(unconstrained(self.streams.next())).poll(context) {}
    }
}

/// Collects the streams that the connection opens while it is polled.
#[derive(Clone, Default)]
pub(super) struct StreamExecutor(Arc<Mutex<Vec<BoxFuture<'static, ()>>>>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        lock(&self.0).push(Box::pin(stream));
    }
}

/// A socket that leaves it to the driver to flush the buffer.
pub(super) struct BatchingSocket<S>(Arc<Mutex<BufWriter<S>>>);

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for BatchingSocket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for BatchingSocket<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *lock(&self.0)).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *lock(&self.0)).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut socket = lock(&self.0);
        // Without a batch, as with HTTP/1.1, the caller must learn whether its bytes have left.
        match socket.buffer().is_empty() {
            true => Pin::new(&mut *socket).poll_flush(context),
            false => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_shutdown(context)
    }
}

/// Only the connection's task takes these locks, and a panic ends that task.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
