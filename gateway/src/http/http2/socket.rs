//! Moves bytes between a TCP socket and its HTTP/2 session.
//!
//! Requests only append to the session's output and wake the connection's task. That task runs
//! after them, so the frames of many streams leave in one write.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use rialto_gateway_http::http2::error::Violation;
use rialto_gateway_http::http2::session::Http2Session;
use rialto_gateway_io::memory::{MemoryBudget, Reservation};
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_io::socket::poll_send_slices;
use rialto_gateway_io::socket::tls::{PlainReader, SocketTls};
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::stream::SharedSession;
use crate::limits;

/// Dropping the socket fails the session's open streams.
#[derive(Debug)]
pub(super) struct Http2Socket {
    pub(super) session: SharedSession,
    /// The pool of upstream connections also reads the socket's statistics.
    pub(super) stream: Rc<RefCell<TcpStream>>,
    tls: Option<Rc<SocketTls>>,
    is_blocked: bool,
    reservation: Reservation,
}

/// Why a connection has ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectionEnd {
    #[error("its last stream finished after a GOAWAY")]
    Drained,
    #[error("the peer closed it")]
    ClosedByPeer,
    #[error(transparent)]
    Violation(#[from] Violation),
    #[error(transparent)]
    Broken(#[from] io::Error),
}

impl Http2Socket {
    pub(super) fn new(
        stream: TcpStream,
        tls: Option<Rc<SocketTls>>,
        session: Http2Session,
        budget: &MemoryBudget,
    ) -> Self {
        Self {
            session: Rc::new(RefCell::new(session)),
            stream: Rc::new(RefCell::new(stream)),
            tls,
            is_blocked: false,
            reservation: budget.reserve(0),
        }
    }

    /// Runs one turn: reads a limited number of bytes, and then writes all that it can.
    pub(super) fn poll_turn(
        &mut self,
        context: &mut Context<'_>,
        scratch: &ScratchBuffer,
    ) -> Poll<ConnectionEnd> {
        let session = Rc::clone(&self.session);
        let session = &mut *session.borrow_mut();
        session.set_driver(None);
        let has_more = match self.read(session, context, scratch) {
            Ok(has_more) => has_more,
            Err(end) => return Poll::Ready(end),
        };
        session.adapt_window();
        match self.poll_flush(session, context) {
            // A client may still be reading its last response, but an endpoint has responded.
            flushed if session.is_drained() && (flushed.is_ready() || !session.serves_client()) => {
                return Poll::Ready(ConnectionEnd::Drained);
            }
            Poll::Ready(Ok(())) | Poll::Pending => {}
            // Responses or a GOAWAY may have arrived before the failure, so read on until EOF.
            Poll::Ready(Err(_)) => {
                let unsent = session.output().len();
                session.consume_output(unsent);
                shut_down(&self.stream.borrow(), Shutdown::Both);
            }
        }
        self.reservation.resize(session.buffered_bytes());
        if has_more && session.wants_input() {
            context.waker().wake_by_ref();
        }
        session.set_driver(Some(context.waker()));
        Poll::Pending
    }

    /// Returns whether it stopped before the socket was empty.
    fn read(
        &self,
        session: &mut Http2Session,
        context: &mut Context<'_>,
        scratch: &ScratchBuffer,
    ) -> Result<bool, ConnectionEnd> {
        let socket = &mut *self.stream.borrow_mut();
        let reader = &mut PlainReader { socket, tls: self.tls.as_deref() };
        let mut bytes_left = limits::HTTP2_READ_TURN_BYTES;
        if session.should_yield() && session.wants_input() {
            session.resume()?;
        }
        while bytes_left > 0 && session.wants_input() && !session.should_yield() {
            let Poll::Ready(input) = scratch.poll_borrow(reader, context, bytes_left)? else {
                return Ok(false);
            };
            if input.is_empty() {
                return Err(ConnectionEnd::ClosedByPeer);
            }
            bytes_left -= input.len();
            session.receive(&input)?;
        }
        Ok(true)
    }

    fn poll_flush(
        &mut self,
        session: &mut Http2Session,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let stream = &*self.stream.borrow();
        while let output @ [_, ..] = session.output() {
            let slices = &[IoSlice::new(output)];
            let polled = match &self.tls {
                None => poll_send_slices(stream, context, slices),
                Some(tls) => tls.poll_encrypt(stream, context, slices),
            };
            let was_blocked = std::mem::replace(&mut self.is_blocked, polled.is_pending());
            session.consume_output(ready!(polled)?);
            if was_blocked {
                session.record_activity();
            }
        }
        self.tls.as_ref().map_or(Poll::Ready(Ok(())), |tls| tls.poll_flush(stream, context))
    }

    /// Sends the remaining output and waits for the peer's FIN. Input for a closed socket
    /// would reset the connection, which can destroy the last response or the GOAWAY.
    pub(super) async fn close(mut self, end: &ConnectionEnd, scratch: &ScratchBuffer) {
        let session = Rc::clone(&self.session);
        session.borrow_mut().close();
        let may_be_reading =
            matches!(end, ConnectionEnd::Drained) && session.borrow().serves_client();
        let time_max = if may_be_reading {
            limits::HTTP2_DRAINED_LINGER_TIME_MAX
        } else {
            limits::HTTP2_LINGER_TIME_MAX
        };
        let close = async {
            poll_fn(|context| self.poll_flush(&mut session.borrow_mut(), context)).await?;
            if let Some(tls) = &self.tls {
                poll_fn(|context| tls.poll_close(&self.stream.borrow(), context)).await?;
            }
            shut_down(&self.stream.borrow(), Shutdown::Write);
            poll_fn(|context| self.poll_discard_input(context, scratch)).await
        };
        // The connection has ended either way.
        let _ = timeout(time_max, close).await;
    }

    fn poll_discard_input(
        &self,
        context: &mut Context<'_>,
        scratch: &ScratchBuffer,
    ) -> Poll<io::Result<()>> {
        let socket = &mut *self.stream.borrow_mut();
        let bytes_max = limits::HTTP2_READ_TURN_BYTES;
        while !ready!(scratch.poll_borrow(socket, context, bytes_max))?.is_empty() {}
        Poll::Ready(Ok(()))
    }
}

impl Drop for Http2Socket {
    fn drop(&mut self) {
        self.session.borrow_mut().close();
    }
}

pub(super) fn shut_down(stream: &TcpStream, directions: Shutdown) {
    // This only fails if the connection is already closed.
    let _ = SockRef::from(stream).shutdown(directions);
}

#[cfg(test)]
mod tests;
