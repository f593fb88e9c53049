//! The sender's side of one stream's flow control.

use crate::limits;

/// What one stream may still send.
#[derive(Debug, Clone)]
pub struct SendCredit {
    available: usize,
    /// Taken from the connection's spare credit since the stream last ran without waiting.
    borrowed: usize,
    /// Since the last call of `release_unused`.
    sent: usize,
    has_waited: bool,
    /// Whether it has only the initial credit, which the receiver does not count.
    is_initial: bool,
}

impl Default for SendCredit {
    fn default() -> Self {
        Self::new(limits::WINDOW_INITIAL_BYTES)
    }
}

impl SendCredit {
    pub fn new(available: usize) -> Self {
        Self { available, borrowed: 0, sent: 0, has_waited: false, is_initial: true }
    }

    pub fn available(&self) -> usize {
        self.available
    }

    pub fn handle_grant(&mut self, bytes: usize) {
        self.available = self.available.saturating_add(bytes);
        self.is_initial = false;
    }

    /// Counts bytes that were sent; they must have been available.
    pub fn spend(&mut self, bytes: usize) {
        self.available -= bytes;
        self.sent = self.sent.saturating_add(bytes);
    }

    /// Borrows from the connection's `spare` credit if `wanted` bytes are not available.
    /// Returns the loan, which doubles the stream's total, up to a fraction of the spare credit.
    pub fn borrow(&mut self, wanted: usize, spare: usize) -> usize {
        if wanted <= self.available {
            return 0;
        }
        let total_max = spare.saturating_add(self.borrowed) / limits::WINDOW_BORROW_DIVISOR;
        let loan = (wanted - self.available).max(self.borrowed).max(limits::WINDOW_INITIAL_BYTES);
        let loan = loan.min(total_max.saturating_sub(self.borrowed));
        if loan < limits::WINDOW_BYTES_MIN {
            self.has_waited |= self.available == 0;
            return 0;
        }
        self.borrowed += loan;
        self.handle_grant(loan);
        loan
    }

    /// Called at regular intervals. Gives up credit beyond what the stream sent in the last
    /// interval, so that an idle stream does not hold the receiver's budget, and returns how much.
    pub fn release_unused(&mut self) -> usize {
        let keep = std::mem::take(&mut self.sent).max(limits::WINDOW_BYTES_MIN);
        if std::mem::take(&mut self.has_waited) || self.available == 0 || self.is_initial {
            return 0;
        }
        self.borrowed = 0;
        let unused = self.available.saturating_sub(keep);
        self.available -= unused;
        unused
    }
}

#[cfg(test)]
mod tests;
