//! Wakes the driver when its socket is ready, but only for the events that it waits for.
//!
//! The runtime would watch a socket in both directions all the time. Its thread would then wake for
//! every datagram that arrives between two batched reads, and for every one that has been sent.

use std::io;
use std::net::UdpSocket;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SocketEvents {
    pub(super) readable: bool,
    pub(super) writable: bool,
}

pub(super) struct SocketReadiness {
    socket: Arc<UdpSocket>,
    watched: SocketEvents,
    /// `None` while no event is watched.
    registration: Option<AsyncFd<Arc<UdpSocket>>>,
}

impl SocketReadiness {
    pub(super) fn new(socket: Arc<UdpSocket>) -> Self {
        Self { socket, watched: SocketEvents::default(), registration: None }
    }

    /// Waits for these events, and stops watching for others. May be ready without cause.
    pub(super) fn poll_ready(
        &mut self,
        context: &mut Context<'_>,
        events: SocketEvents,
    ) -> Poll<io::Result<()>> {
        if events != self.watched {
            self.register(events)?;
        }
        let Some(socket) = &self.registration else { return Poll::Pending };
        if events.writable
            && let Poll::Ready(mut guard) = socket.poll_write_ready(context)?
        {
            // The driver sends until the socket is full again, and then needs a new event.
            guard.clear_ready();
            return Poll::Ready(Ok(()));
        }
        if events.readable { socket.poll_read_ready(context).map_ok(drop) } else { Poll::Pending }
    }

    /// Calls `receive` unless the socket is known to be empty. Both return the number of messages
    /// read, and whether the socket is now empty.
    pub(super) fn receive(
        &self,
        context: &mut Context<'_>,
        receive: impl FnOnce() -> (usize, bool),
    ) -> (usize, bool) {
        let Some(socket) = self.registration.as_ref().filter(|_| self.watched.readable) else {
            return receive();
        };
        let Poll::Ready(Ok(mut guard)) = socket.poll_read_ready(context) else { return (0, true) };
        let (count, is_empty) = receive();
        if is_empty {
            guard.clear_ready();
        }
        (count, is_empty)
    }

    /// The kernel reports an event to a new registration even if it has already happened.
    fn register(&mut self, events: SocketEvents) -> io::Result<()> {
        (self.watched, self.registration) = Default::default();
        let interest = match (events.readable, events.writable) {
            (true, true) => Interest::READABLE | Interest::WRITABLE,
            (true, false) => Interest::READABLE,
            (false, true) => Interest::WRITABLE,
            (false, false) => return Ok(()),
        };
        #[expect(deprecated, reason = "what replaces it is unsafe; this descriptor never changes")]
        let registration = AsyncFd::with_interest(Arc::clone(&self.socket), interest)?;
        (self.watched, self.registration) = (events, Some(registration));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
