//! A connection's flow control windows, which the memory budget pays for.

use std::cell::RefCell;

use quinn::VarInt;
use rialto_gateway_io::memory::{MemoryBudget, Reservation};
use rialto_transport::memory::Priority;

use crate::limits;

#[derive(Debug)]
pub(crate) struct Windows {
    quic: quinn::Connection,
    /// It never shrinks, because credit cannot be taken back.
    receive: RefCell<Reservation>,
    send: RefCell<Reservation>,
}

impl Windows {
    pub(crate) fn new(quic: quinn::Connection, budget: &MemoryBudget) -> Self {
        let smallest = || budget.reserve(limits::WINDOW_BYTES_MIN as usize).into();
        Self { quic, receive: smallest(), send: smallest() }
    }

    /// A body that waits unread must leave credit for other requests.
    pub(crate) fn expect_body(&self, length: Option<usize>) {
        let bytes = length.unwrap_or(usize::MAX).min(limits::STREAM_WINDOW_BYTES as usize);
        if let Some(size) = grow(&self.receive, bytes, limits::RECEIVE_WINDOW_BYTES_MAX) {
            self.quic.set_receive_window(VarInt::from_u32(size));
        }
    }

    pub(crate) fn on_sending(&self, bytes: usize) {
        if let Some(size) = grow(&self.send, bytes, limits::SEND_WINDOW_BYTES_MAX) {
            self.quic.set_send_window(size.into());
        }
    }

    /// For when the client has acknowledged every response.
    pub(crate) fn on_idle(&self) {
        self.send.borrow_mut().resize(limits::WINDOW_BYTES_MIN as usize);
        self.quic.set_send_window(limits::WINDOW_BYTES_MIN.into());
    }
}

fn grow(window: &RefCell<Reservation>, by: usize, max: usize) -> Option<u32> {
    let mut window = window.borrow_mut();
    let size = (window.bytes() + by).min(max).min(window.usage().buffer_limit(Priority::Normal));
    (size > window.bytes()).then(|| {
        window.resize(size);
        size as u32
    })
}
