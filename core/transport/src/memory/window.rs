//! The receive window of one stream. It starts small and adapts to the reader's throughput.

use std::time::{Duration, Instant};

use super::{MemoryUsage, Priority};
use crate::limits;

/// The round-trip times of the connection that carries a stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PathRtt {
    pub round_trip: Duration,
    /// Without queues and delayed acknowledgements.
    pub round_trip_min: Duration,
}

impl PathRtt {
    /// The largest window that is useful: the bandwidth-delay product of a fast link.
    pub fn window_max(self) -> usize {
        let product = micros(self.round_trip_min).saturating_mul(limits::WINDOW_LINK_BYTES_PER_US);
        product.clamp(limits::WINDOW_SHORT_PATH_BYTES_MAX, limits::WINDOW_BYTES_MAX)
    }

    /// The spare credit of a connection, from which new streams borrow without a round trip.
    /// `current` is its present spare credit.
    pub fn spare_credit(self, current: usize, usage: MemoryUsage) -> usize {
        let others = MemoryUsage { used: usage.used.saturating_sub(current), ..usage };
        (self.window_max() / 2).min(others.buffer_limit(Priority::Low))
    }

    /// The largest window for a reader that has taken this much without falling behind. Socket
    /// buffers make every reader look fast at first, so the window grows faster than the reader's
    /// progress only where a round trip is expensive.
    fn window_for_streak(self, streak: usize) -> usize {
        let quarters =
            (micros(self.round_trip_min) / 250).clamp(1, 4 * limits::WINDOW_STREAK_FACTOR);
        let quarters =
            if self.is_long() { 4 * limits::WINDOW_LONG_PATH_STREAK_FACTOR } else { quarters };
        (streak.saturating_mul(quarters) / 4).min(self.window_max())
    }

    fn is_long(self) -> bool {
        self.round_trip_min >= limits::WINDOW_LONG_PATH
    }
}

/// The receiver's side of one stream's flow control. Offsets count from the stream's first byte.
#[derive(Debug, Clone)]
pub struct ReceiveWindow {
    /// The window never shrinks below this.
    minimum: usize,
    size: usize,
    /// The offset up to which the sender may send.
    limit: u64,
    /// The offset up to which the reader has passed the data on.
    consumed: u64,
    /// The offset at which `update` is due. Never beyond `limit`, or the stream would hang.
    next_update: u64,
    /// Bytes consumed since the reader was last too slow for its window.
    streak: usize,
    /// Bytes consumed since `sample_start`.
    sample: usize,
    sample_start: Option<Instant>,
}

impl Default for ReceiveWindow {
    fn default() -> Self {
        Self { minimum: limits::WINDOW_BYTES_MIN, ..Self::at_least(limits::WINDOW_INITIAL_BYTES) }
    }
}

impl ReceiveWindow {
    /// A window that starts at `size` and never shrinks below it.
    pub fn at_least(size: usize) -> Self {
        Self {
            minimum: size,
            size,
            limit: size as u64,
            consumed: 0,
            next_update: size as u64 / 2,
            streak: 0,
            sample: 0,
            sample_start: None,
        }
    }

    /// The offset up to which the sender may send.
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// The bytes that count against the budget: what may arrive or is unread, above the minimum.
    pub fn reserved_bytes(&self) -> usize {
        self.size.max(self.outstanding()).saturating_sub(self.minimum)
    }

    /// Counts bytes that the reader has passed on. Returns whether `update` is due.
    pub fn consume(&mut self, bytes: usize) -> bool {
        self.consumed += bytes as u64;
        self.sample = self.sample.saturating_add(bytes);
        self.streak = self.streak.saturating_add(bytes);
        self.consumed >= self.next_update
    }

    /// How many bytes the reader should take at once, so that credit flows while it writes.
    pub fn read_size(&self) -> usize {
        (self.size / 4)
            .clamp(limits::WINDOW_BYTES_MIN, limits::WINDOW_GRANT_BYTES_MAX)
            .min(self.size / 2)
    }

    /// Resizes the window for the reader, the path and the budget. Returns the credit to grant.
    pub fn update(&mut self, path: PathRtt, usage: MemoryUsage, now: Instant) -> usize {
        let wanted = self.update_target_size(path, now).min(path.window_for_streak(self.streak));
        let earned =
            usage.buffer_limit(Priority::High).min(self.streak / limits::WINDOW_STREAK_DIVISOR);
        let allowed =
            usage.buffer_limit(Priority::Normal).max(earned).max(self.bulk_limit(path, usage));
        self.size = wanted.max(limits::WINDOW_STEADY_BYTES).min(allowed).max(self.minimum);
        let grant = (self.consumed + self.size as u64).saturating_sub(self.limit);
        self.limit += grant;
        // A young window grows much with each update, so it must not wait long for the next.
        let step = (self.streak / 4).max(limits::WINDOW_STEADY_BYTES).min(self.read_size());
        self.next_update = self.consumed + step as u64;
        usize::try_from(grant).unwrap_or(usize::MAX)
    }

    /// A reader that has taken more than socket buffers hold is really fast. While the budget is
    /// mostly free, it may have the window that one download needs on a long path with loss.
    fn bulk_limit(&self, path: PathRtt, usage: MemoryUsage) -> usize {
        let others =
            MemoryUsage { used: usage.used.saturating_sub(self.reserved_bytes()), ..usage };
        let (unproven, factor) = if path.is_long() {
            (limits::WINDOW_LONG_PATH_UNPROVEN_BYTES, limits::WINDOW_LONG_PATH_STREAK_FACTOR)
        } else {
            (limits::WINDOW_UNPROVEN_BYTES, limits::WINDOW_STREAK_FACTOR)
        };
        // The last third stays for the spare credit that new streams borrow.
        let free = others.free(Priority::Low);
        let share =
            if self.streak < limits::WINDOW_UNPROVEN_BYTES { free / 2 } else { free / 3 * 2 };
        share.min(self.streak.saturating_sub(unproven).saturating_mul(factor))
    }

    /// The sender took credit from the connection's spare credit.
    pub fn handle_borrowed(&mut self, bytes: usize) {
        self.limit += bytes as u64;
    }

    /// The sender gave back credit that it did not use.
    pub fn handle_returned(&mut self, bytes: usize) {
        self.limit = self.limit.saturating_sub(bytes as u64);
        self.size = self.size.min(self.outstanding()).max(self.minimum);
        self.next_update = self.next_update.min(self.consumed + self.outstanding() as u64 / 2);
    }

    /// Takes over what was learned about the reader when its flow moves to this stream.
    pub fn continue_from(&mut self, previous: &Self) {
        self.size = previous.size.max(self.minimum);
        self.streak = previous.streak;
        self.next_update = self.consumed;
    }

    /// What the reader takes in a few round trips. A window shrinks only when it is twice that.
    fn update_target_size(&mut self, path: PathRtt, now: Instant) -> usize {
        let period = path.round_trip.max(limits::WINDOW_SAMPLE_TIME_MIN);
        let elapsed = now.saturating_duration_since(*self.sample_start.get_or_insert(now));
        let per_period = self.sample.saturating_mul(micros(period)) / micros(elapsed.max(period));
        let is_starting = path.is_long() && self.consumed < limits::WINDOW_START_BYTES;
        let round_trips =
            if is_starting { limits::WINDOW_START_ROUND_TRIPS } else { limits::WINDOW_ROUND_TRIPS };
        let needed = per_period.saturating_mul(round_trips);
        if elapsed < period {
            return needed.max(self.size);
        }
        self.sample = 0;
        self.sample_start = Some(now);
        if needed < limits::WINDOW_BYTES_MIN / 2 {
            self.streak = 0;
        }
        self.size.clamp(needed, needed.saturating_mul(2))
    }

    fn outstanding(&self) -> usize {
        usize::try_from(self.limit.saturating_sub(self.consumed)).unwrap_or(usize::MAX)
    }
}

fn micros(duration: Duration) -> usize {
    usize::try_from(duration.as_micros()).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests;
