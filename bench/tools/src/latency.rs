//! Latency samples in microseconds, and their statistics.

use std::time::Duration;

/// The value of every statistic of no samples.
const NO_SAMPLES: f64 = -1.0;

#[derive(Default)]
pub struct Latencies(Vec<u32>);

impl Latencies {
    pub fn with_capacity(samples: usize) -> Self {
        Self(Vec::with_capacity(samples))
    }

    pub fn record(&mut self, latency: Duration) {
        self.0.push(u32::try_from(latency.as_micros()).unwrap_or(u32::MAX));
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub fn mean(&self) -> f64 {
        if self.0.is_empty() {
            return NO_SAMPLES;
        }
        self.0.iter().copied().map(f64::from).sum::<f64>() / self.0.len() as f64
    }

    /// The nearest-rank quantiles: 0.5 is the median, 1.0 the maximum.
    pub fn quantiles<const N: usize>(&mut self, fractions: [f64; N]) -> [f64; N] {
        if self.0.is_empty() {
            return [NO_SAMPLES; N];
        }
        self.0.sort_unstable();
        fractions.map(|fraction| {
            let rank = (self.0.len() as f64 * fraction).ceil() as usize;
            f64::from(self.0[rank.clamp(1, self.0.len()) - 1])
        })
    }
}
