//! The TCP socket under an HTTP/2 connection.
//!
//! `h2` flushes after nearly every frame and reads for as long as there is input. This socket
//! batches the frames of one turn (one poll of the connection) into one write, and limits the bytes
//! read per turn.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::limits;
use crate::socket::tls::{ClientTls, PlainReader};
use crate::socket::{TcpStats, poll_send_slices};

mod empty_frames;

use empty_frames::EmptyFrames;

/// Clones share the same connection. I/O only works inside [`Http2Socket::drive`].
#[derive(Debug, Clone)]
pub(super) struct Http2Socket(Rc<RefCell<Http2SocketState>>);

#[derive(Debug)]
struct Http2SocketState {
    stream: TcpStream,
    /// Set if an edge terminates the client's TLS.
    tls: Option<Rc<ClientTls>>,
    /// Read before the connection was known to be HTTP/2.
    prefix: Bytes,
    /// The remaining read budget of this turn.
    read_bytes_left: usize,
    empty_frames: EmptyFrames,
    unsent: Vec<u8>,
    is_blocked: bool,
    /// The error of an end-of-turn write, which `h2` has not seen yet.
    failure: Option<io::ErrorKind>,
    activity: u64,
}

impl Http2Socket {
    /// `prefix` holds the bytes already read, from the start of the preface.
    pub(super) fn for_client(stream: TcpStream, tls: Option<Rc<ClientTls>>, prefix: Bytes) -> Self {
        let socket = Self::new(stream, prefix, EmptyFrames::for_client());
        socket.0.borrow_mut().tls = tls;
        socket
    }

    pub(super) fn for_endpoint(stream: TcpStream) -> Self {
        Self::new(stream, Bytes::new(), EmptyFrames::for_endpoint())
    }

    fn new(stream: TcpStream, prefix: Bytes, empty_frames: EmptyFrames) -> Self {
        Self(Rc::new(RefCell::new(Http2SocketState {
            stream,
            tls: None,
            prefix,
            read_bytes_left: 0,
            empty_frames,
            unsent: Vec::new(),
            is_blocked: false,
            failure: None,
            activity: 0,
        })))
    }

    /// Runs `connection`. Each poll of it is a turn, at whose end its frames are sent.
    pub(super) async fn drive<T>(&self, connection: impl Future<Output = T>) -> T {
        let mut connection = pin!(connection);
        poll_fn(|context| {
            self.0.borrow_mut().read_bytes_left = limits::HTTP2_READ_TURN_BYTES;
            let polled = connection.as_mut().poll(context);
            let mut state = self.0.borrow_mut();
            if let Poll::Ready(Err(error)) = state.poll_send_unsent(context) {
                state.failure = Some(error.kind());
                state.unsent.clear();
                context.waker().wake_by_ref();
            }
            polled
        })
        .await
    }

    /// A counter that increases whenever the peer sends data or unblocks a full socket.
    pub(super) fn activity(&self) -> u64 {
        self.0.borrow().activity
    }

    pub(super) fn tcp_info(&self) -> Option<TcpStats> {
        TcpStats::from_socket(&self.0.borrow().stream)
    }

    /// Shuts down both directions, which ends the task that drives the connection.
    pub(super) fn shut_down(&self) {
        // This only fails if the connection is already closed.
        let _ = SockRef::from(&self.0.borrow().stream).shutdown(Shutdown::Both);
    }
}

impl Http2SocketState {
    fn poll_send_unsent(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            ready!(self.poll_send(context, &[]))?;
        }
        match &self.tls {
            Some(tls) if self.failure.is_none() => tls.poll_flush(&self.stream, context),
            Some(_) | None => Poll::Ready(Ok(())),
        }
    }

    /// Writes the buffered bytes and then `more` in one system call. Returns how many bytes of
    /// `more` were written.
    fn poll_send(
        &mut self,
        context: &mut Context<'_>,
        more: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let more = |index: usize| more.get(index).copied().unwrap_or(IoSlice::new(&[]));
        let slices = [IoSlice::new(&self.unsent), more(0), more(1)];
        let polled = match &self.tls {
            None => poll_send_slices(&self.stream, context, &slices),
            Some(tls) => tls.poll_encrypt(&self.stream, context, &slices),
        };
        let was_blocked = std::mem::replace(&mut self.is_blocked, polled.is_pending());
        let count = ready!(polled)?;
        if count == 0 {
            return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
        }
        self.activity += u64::from(was_blocked);
        let of_unsent = count.min(self.unsent.len());
        self.unsent.drain(..of_unsent);
        Poll::Ready(Ok(count - of_unsent))
    }
}

impl AsyncRead for Http2Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let state = &mut *self.0.borrow_mut();
        if state.read_bytes_left == 0 {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let start = buffer.filled().len();
        if state.prefix.is_empty() {
            let mut reader = PlainReader { socket: &mut state.stream, tls: state.tls.as_deref() };
            let polled = Pin::new(&mut reader).poll_read(context, buffer);
            if let (Poll::Pending, Some(failure)) = (&polled, state.failure) {
                return Poll::Ready(Err(failure.into()));
            }
            ready!(polled)?;
        } else {
            buffer.put_slice(&state.prefix.split_to(state.prefix.len().min(buffer.remaining())));
        }
        let read = &mut buffer.filled_mut()[start..];
        state.empty_frames.mask_empty_frames(read);
        state.read_bytes_left = state.read_bytes_left.saturating_sub(read.len());
        state.activity += 1;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Http2Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let state = &mut *self.0.borrow_mut();
        if let Some(failure) = state.failure {
            return Poll::Ready(Err(failure.into()));
        }
        let bytes: usize = slices.iter().map(|slice| slice.len()).sum();
        while state.unsent.len() + bytes > limits::HTTP2_WRITE_BATCH_BYTES {
            let count = ready!(state.poll_send(context, slices))?;
            if count > 0 {
                return Poll::Ready(Ok(count));
            }
        }
        slices.iter().for_each(|slice| state.unsent.extend_from_slice(slice));
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    /// Buffered bytes are sent at the end of the turn.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let state = &mut *self.0.borrow_mut();
        ready!(state.poll_send_unsent(context))?;
        if let Some(tls) = &state.tls {
            ready!(tls.poll_close(&state.stream, context))?;
        }
        Pin::new(&mut state.stream).poll_shutdown(context)
    }
}
