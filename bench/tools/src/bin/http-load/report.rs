//! The result of a run, as one line of JSON.

use std::time::Duration;

use rialto_bench_tools::latency::Latencies;

use crate::client::Counters;

/// A key, its value, and the number of decimals to print.
type Metric = (&'static str, f64, usize);

pub struct Report {
    pub duration: Duration,
    pub latencies: Latencies,
    pub counters: Counters,
    /// What only this kind of load has.
    pub extra: Vec<Metric>,
}

impl Report {
    pub fn into_json(mut self, mode: &str) -> String {
        let seconds = self.duration.as_secs_f64();
        let done = self.latencies.count() as f64;
        let [p50, p90, p99, p999, max] = self.latencies.quantiles([0.5, 0.9, 0.99, 0.999, 1.0]);
        let metrics = [
            ("secs", seconds, 3),
            ("done", done, 0),
            ("rps", done / seconds, 1),
            ("errors", self.counters.errors as f64, 0),
            ("bad_status", self.counters.bad_status as f64, 0),
            ("mean_us", self.latencies.mean(), 1),
            ("p50_us", p50, 0),
            ("p90_us", p90, 0),
            ("p99_us", p99, 0),
            ("p999_us", p999, 0),
            ("max_us", max, 0),
            ("gbit_s", self.counters.bytes as f64 * 8.0 / seconds / 1e9, 4),
        ];
        let members: Vec<String> = (metrics.into_iter().chain(self.extra))
            .map(|(key, value, decimals)| format!(r#""{key}":{value:.decimals$}"#))
            .collect();
        format!(r#"{{"mode":"{mode}",{}}}"#, members.join(","))
    }
}
