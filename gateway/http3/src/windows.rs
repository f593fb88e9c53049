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

    pub(crate) fn on_received(&self, bytes: usize) {
        if let Some(size) = grow(&self.receive, 4 * bytes, limits::RECEIVE_WINDOW_BYTES_MAX) {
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
