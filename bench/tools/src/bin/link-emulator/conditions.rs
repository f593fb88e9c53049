//! The link's delay, loss and rate, which commands can change while it runs.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use rialto_bench_tools::random::Random;

pub struct Conditions {
    is_down: AtomicBool,
    loss_per_million: AtomicU64,
    delay_us: AtomicU64,
    /// 0 means unlimited.
    bits_per_second: AtomicU64,
}

impl Conditions {
    pub const fn new() -> Self {
        Self {
            is_down: AtomicBool::new(false),
            loss_per_million: AtomicU64::new(0),
            delay_us: AtomicU64::new(0),
            bits_per_second: AtomicU64::new(0),
        }
    }

    pub fn set_delay_ms(&self, delay: f64) {
        self.delay_us.store((delay * 1e3) as u64, Relaxed);
    }

    pub fn set_loss_percent(&self, loss: f64) {
        self.loss_per_million.store((loss * 1e4) as u64, Relaxed);
    }

    pub fn set_rate_mbit(&self, rate: f64) {
        self.bits_per_second.store((rate * 1e6) as u64, Relaxed);
    }

    pub fn apply(&self, command: &str) {
        let mut words = command.split_whitespace();
        match (words.next(), words.next().map(str::parse)) {
            (Some("loss"), Some(Ok(loss))) => self.set_loss_percent(loss),
            (Some("delay"), Some(Ok(delay))) => self.set_delay_ms(delay),
            (Some("rate"), Some(Ok(rate))) => self.set_rate_mbit(rate),
            (Some("down"), None) => self.is_down.store(true, Relaxed),
            (Some("up"), None) => self.is_down.store(false, Relaxed),
            _ => eprintln!("unknown command {command:?}"),
        }
    }

    pub fn loses_packet(&self, random: &mut Random) -> bool {
        let draw = random.bits() % 1_000_000;
        self.is_down.load(Relaxed) || draw < self.loss_per_million.load(Relaxed)
    }

    pub fn delay(&self) -> Duration {
        Duration::from_micros(self.delay_us.load(Relaxed))
    }

    pub fn transmission_time(&self, bytes: usize) -> Duration {
        let scaled_bits = bytes as u64 * 8 * 1_000_000_000;
        let nanoseconds = scaled_bits.checked_div(self.bits_per_second.load(Relaxed));
        Duration::from_nanos(nanoseconds.unwrap_or(0))
    }
}
