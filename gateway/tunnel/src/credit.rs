//! Flow control of a connection's streams under the memory budget, for both transports.
//!
//! ```text
//!   sender                                  receiver
//!   sends the initial window
//!                   <── Grant ──────────    the reader has passed data on
//!                   <── GrantSpare ─────    credit for whichever stream needs it first
//!   runs out ────────── Borrow ─────────>   moves spare credit to the stream, without a round trip
//!   is idle ─────────── Return ─────────>   frees the stream's part of the budget
//!   has no flows ────── ReturnSpare ────>
//! ```
//!
//! The sizes are decided by `rialto_transport::memory`. The transports carry the updates in order.

use std::time::Instant;

use rialto_gateway_io::memory::{MemoryBudget, Reservation};
use rialto_transport::memory::{MemoryUsage, PathRtt, ReceiveWindow, SendCredit};

use crate::limits;

/// The version of the tunnel protocol, which the TLS handshake negotiates (ALPN).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TunnelVersion {
    /// Large windows that the protocol fixes.
    V1,
    /// Small initial windows, and all kinds of credit updates.
    #[default]
    V2,
}

/// The ALPN names of one transport, preferred version first.
pub(crate) struct AlpnProtocols(pub(crate) [(TunnelVersion, &'static [u8]); 2]);

impl AlpnProtocols {
    pub(crate) fn up_to(&self, version_max: TunnelVersion) -> Vec<Vec<u8>> {
        let offered = self.0.iter().filter(|(version, _)| *version <= version_max);
        offered.map(|(_, name)| name.to_vec()).collect()
    }

    pub(crate) fn version_of(&self, negotiated: &[u8]) -> Option<TunnelVersion> {
        self.0.iter().find(|(_, name)| *name == negotiated).map(|(version, _)| *version)
    }
}

/// A flow control update. `stream` is unused in updates of spare credit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CreditUpdate {
    pub(crate) kind: CreditKind,
    pub(crate) stream: u64,
    pub(crate) bytes: u32,
}

/// The discriminants are the wire encoding on both transports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CreditKind {
    Grant = 4,
    Borrow = 9,
    Return = 10,
    GrantSpare = 11,
    ReturnSpare = 12,
}

impl CreditKind {
    pub(crate) fn from_number(number: u8) -> Option<Self> {
        let all = [Self::Grant, Self::Borrow, Self::Return, Self::GrantSpare, Self::ReturnSpare];
        all.into_iter().find(|kind| *kind as u8 == number)
    }
}

/// The peer used spare credit that it did not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CreditExceeded;

/// The flow control of one connection.
#[derive(Debug)]
pub(crate) struct FlowControl {
    version: TunnelVersion,
    /// The windows of all streams, and `spare_granted`.
    reservation: Reservation,
    path: PathRtt,
    /// Spare credit that local streams may borrow, and that the peer's streams may borrow.
    spare: usize,
    spare_granted: usize,
    updates: Vec<CreditUpdate>,
    next_sweep: Option<Instant>,
    idle_sweeps: u32,
    had_flows: bool,
}

/// The credit of one stream in both directions.
#[derive(Debug, Default)]
pub(crate) struct StreamCredit {
    pub(crate) send: SendCredit,
    pub(crate) window: ReceiveWindow,
    /// This stream's part of the connection's reservation.
    reserved: usize,
    /// Bytes of the last read. They count as buffered until the reader reads again.
    last_read: usize,
    is_closed: bool,
}

impl StreamCredit {
    /// For a protocol in which both directions start with a window of this size.
    pub(crate) fn fixed(size: usize) -> Self {
        let window = ReceiveWindow::at_least(size);
        Self { send: SendCredit::new(size), window, ..Self::default() }
    }

    /// How many bytes the reader should take at once.
    pub(crate) fn read_size(&self) -> usize {
        self.window.read_size().max(limits::TUNNEL_READ_BYTES_MIN)
    }

    pub(crate) fn record_read(&mut self, bytes: usize) {
        self.last_read += bytes;
    }
}

impl FlowControl {
    pub(crate) fn new(version: TunnelVersion, budget: &MemoryBudget) -> Self {
        Self {
            version,
            reservation: budget.reserve(0),
            path: PathRtt::default(),
            spare: 0,
            spare_granted: 0,
            updates: Vec::new(),
            next_sweep: None,
            idle_sweeps: 0,
            had_flows: false,
        }
    }

    pub(crate) fn version(&self) -> TunnelVersion {
        self.version
    }

    pub(crate) fn usage(&self) -> MemoryUsage {
        self.reservation.usage()
    }

    pub(crate) fn set_path(&mut self, path: PathRtt) {
        self.path = path;
    }

    pub(crate) fn has_updates(&self) -> bool {
        !self.updates.is_empty()
    }

    /// Takes the updates to send to the peer.
    pub(crate) fn take_updates(&mut self) -> impl Iterator<Item = CreditUpdate> {
        self.updates.drain(..)
    }

    /// A flow was opened by either side.
    pub(crate) fn handle_opened(&mut self) {
        self.had_flows = true;
        self.idle_sweeps = 0;
        self.refill_spare();
    }

    /// What [`Self::take_had_flows`] would return.
    pub(crate) fn had_flows(&self) -> bool {
        self.had_flows
    }

    /// Whether a flow was open at any time since the last call. Call it after `sweep`.
    pub(crate) fn take_had_flows(&mut self) -> bool {
        std::mem::take(&mut self.had_flows)
    }

    /// Whether sweeps must go on without flows, until they have returned the spare credit.
    pub(crate) fn awaits_sweep(&self) -> bool {
        self.spare > 0 && !self.had_flows
    }

    /// Borrows spare credit if the stream cannot send `wanted` bytes otherwise.
    pub(crate) fn borrow_spare(&mut self, id: u64, stream: &mut StreamCredit, wanted: usize) {
        let loan = stream.send.borrow(wanted, self.spare);
        self.spare -= loan;
        self.queue_update(CreditKind::Borrow, id, loan);
    }

    /// Called on each read: the reader has forwarded the previous one, so its credit can be
    /// granted.
    pub(crate) fn grant_consumed(&mut self, id: u64, stream: &mut StreamCredit) {
        if stream.window.consume(std::mem::take(&mut stream.last_read)) && !stream.is_closed {
            let grant = stream.window.update(self.path, self.usage(), Instant::now());
            self.queue_update(CreditKind::Grant, id, grant);
            self.sync_reservation(stream);
        }
    }

    /// Nothing more will be read from the stream.
    pub(crate) fn close_stream(&mut self, stream: &mut StreamCredit) {
        stream.is_closed = true;
        self.sync_reservation(stream);
    }

    /// The connection is lost. Its streams keep their reservations until their readers are dropped.
    pub(crate) fn handle_lost(&mut self) {
        self.set_spare_granted(0);
    }

    /// Applies an update from the peer. `stream` is `None` if it has already ended locally.
    pub(crate) fn apply_update(
        &mut self,
        update: CreditUpdate,
        stream: Option<&mut StreamCredit>,
    ) -> Result<(), CreditExceeded> {
        let bytes = update.bytes as usize;
        if matches!(update.kind, CreditKind::Borrow | CreditKind::ReturnSpare) {
            self.set_spare_granted(self.spare_granted.checked_sub(bytes).ok_or(CreditExceeded)?);
        }
        match (update.kind, stream) {
            (CreditKind::Grant, Some(stream)) => stream.send.handle_grant(bytes),
            (CreditKind::Borrow, Some(stream)) => {
                stream.window.handle_borrowed(bytes);
                self.sync_reservation(stream);
                self.refill_spare();
            }
            (CreditKind::Return, Some(stream)) => {
                stream.window.handle_returned(bytes);
                self.sync_reservation(stream);
            }
            (CreditKind::GrantSpare, _) => self.spare = self.spare.saturating_add(bytes),
            (CreditKind::ReturnSpare, _)
            | (CreditKind::Grant | CreditKind::Borrow | CreditKind::Return, None) => {}
        }
        Ok(())
    }

    /// Returns unused credit if a sweep is due. `has_flows` is false if only control streams are
    /// open.
    pub(crate) fn sweep<'a>(
        &mut self,
        streams: impl Iterator<Item = (u64, &'a mut StreamCredit)>,
        has_flows: bool,
        now: Instant,
    ) {
        self.had_flows |= has_flows;
        if self.version == TunnelVersion::V1 || self.next_sweep.is_some_and(|next| now < next) {
            return;
        }
        // Ticks are not exactly on time, and the one in a second must not be too early.
        self.next_sweep = Some(now + limits::CREDIT_SWEEP_INTERVAL - limits::TUNNEL_TICK / 2);
        for (id, stream) in streams {
            self.queue_update(CreditKind::Return, id, stream.send.release_unused());
        }
        if has_flows {
            self.handle_opened();
        } else if self.idle_sweeps < limits::CREDIT_IDLE_SWEEPS {
            self.idle_sweeps += 1;
        } else {
            let spare = std::mem::take(&mut self.spare);
            self.queue_update(CreditKind::ReturnSpare, 0, spare);
        }
    }

    fn refill_spare(&mut self) {
        let wanted = self.path.spare_credit(self.spare_granted, self.usage());
        if self.version > TunnelVersion::V1 && self.spare_granted < wanted / 4 * 3 {
            self.queue_update(CreditKind::GrantSpare, 0, wanted - self.spare_granted);
            self.set_spare_granted(wanted);
        }
    }

    fn set_spare_granted(&mut self, bytes: usize) {
        self.reservation.resize(self.reservation.bytes() - self.spare_granted + bytes);
        self.spare_granted = bytes;
    }

    fn sync_reservation(&mut self, stream: &mut StreamCredit) {
        let bytes = if stream.is_closed { 0 } else { stream.window.reserved_bytes() };
        self.reservation.resize(self.reservation.bytes() - stream.reserved + bytes);
        stream.reserved = bytes;
    }

    fn queue_update(&mut self, kind: CreditKind, stream: u64, bytes: usize) {
        if bytes > 0 {
            // Overflows only if the peer granted an absurd amount.
            let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
            self.updates.push(CreditUpdate { kind, stream, bytes });
        }
    }
}

#[cfg(test)]
mod tests;
