//! The load generator's report. It reads no clock; callers pass the times.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::http::RequestFailure;
use crate::limits;

#[derive(Clone, Debug)]
pub(crate) struct Observation {
    /// When the request finished, relative to the start of the run.
    pub(crate) at: Duration,
    pub(crate) latency: Duration,
    pub(crate) outcome: RequestOutcome,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestOutcome {
    Good(Responder),
    /// A complete response with a status of 400 or more, and the start of its body.
    Refused {
        status: u16,
        reason: String,
    },
    Failed(RequestFailure),
}

/// The backend that responded, according to the response body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Responder {
    pub(crate) version: String,
    pub(crate) cluster: String,
    pub(crate) instance: String,
    pub(crate) size: u64,
}

impl Responder {
    pub(crate) fn from_body(body: &[u8], size: u64) -> Self {
        let json: Value = serde_json::from_slice(body).unwrap_or_default();
        let field = |name: &str| json[name].as_str().unwrap_or("?").to_owned();
        let version = field("version");
        let cluster = field("cluster");
        Self { version, cluster, instance: field("instance"), size }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LoadReport {
    pub(crate) good: u64,
    /// Failures by kind. A response of 400 or more is `status-NNN`.
    pub(crate) failed: BTreeMap<String, u64>,
    /// Counts of the first few distinct error texts.
    pub(crate) reasons: BTreeMap<String, u64>,
    pub(crate) versions: BTreeMap<String, u64>,
    pub(crate) clusters: BTreeMap<String, u64>,
    pub(crate) instances: BTreeMap<String, u64>,
    pub(crate) bytes: u64,
    pub(crate) seconds: f64,
    /// The longest time without a successful response, and when it began.
    pub(crate) longest_gap_ms: f64,
    pub(crate) longest_gap_began_ms: f64,
    /// The latency of successful responses.
    pub(crate) latency: Quantiles,
    /// The latency of responses with a status of 400 or more.
    #[serde(default)]
    pub(crate) refusal_latency: Quantiles,
    #[serde(skip)]
    last_good: Duration,
    #[serde(skip)]
    histogram: LoadHistogram,
    #[serde(skip)]
    refusals: LoadHistogram,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Quantiles {
    pub(crate) p50_ms: f64,
    pub(crate) p90_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) max_ms: f64,
}

impl Quantiles {
    fn from_histogram(histogram: &LoadHistogram) -> Self {
        Self {
            p50_ms: milliseconds(histogram.quantile(0.5)),
            p90_ms: milliseconds(histogram.quantile(0.9)),
            p99_ms: milliseconds(histogram.quantile(0.99)),
            max_ms: milliseconds(histogram.max),
        }
    }
}

impl LoadReport {
    pub(crate) fn observe(&mut self, observation: Observation) {
        let kind = match observation.outcome {
            RequestOutcome::Good(responder) => {
                self.good += 1;
                self.bytes += responder.size;
                *self.versions.entry(responder.version).or_default() += 1;
                let instance = format!("{}.{}", responder.cluster, responder.instance);
                *self.clusters.entry(responder.cluster).or_default() += 1;
                *self.instances.entry(instance).or_default() += 1;
                self.histogram.record(observation.latency);
                self.record_gap(observation.at);
                self.last_good = observation.at;
                return;
            }
            RequestOutcome::Refused { status, reason } => {
                self.note_reason(reason);
                self.refusals.record(observation.latency);
                format!("status-{status}")
            }
            RequestOutcome::Failed(failure) => {
                json!(failure).as_str().unwrap_or_default().to_owned()
            }
        };
        *self.failed.entry(kind).or_default() += 1;
    }

    pub(crate) fn finish(&mut self, elapsed: Duration) {
        self.record_gap(elapsed);
        self.seconds = elapsed.as_secs_f64();
        self.latency = Quantiles::from_histogram(&self.histogram);
        self.refusal_latency = Quantiles::from_histogram(&self.refusals);
    }

    pub(crate) fn failures(&self) -> u64 {
        self.failed.values().sum()
    }

    fn note_reason(&mut self, reason: String) {
        if self.reasons.len() < limits::LOAD_REASONS_MAX || self.reasons.contains_key(&reason) {
            *self.reasons.entry(reason).or_default() += 1;
        }
    }

    fn record_gap(&mut self, until: Duration) {
        let gap = milliseconds(until.saturating_sub(self.last_good));
        if gap > self.longest_gap_ms {
            self.longest_gap_ms = gap;
            self.longest_gap_began_ms = milliseconds(self.last_good);
        }
    }
}

fn milliseconds(duration: Duration) -> f64 {
    duration.as_micros() as f64 / 1_000.0
}

/// A histogram of microseconds with 16 buckets per doubling. Quantiles are accurate to within 7 %.
#[derive(Clone, Debug, Default)]
struct LoadHistogram {
    buckets: BTreeMap<u32, u64>,
    count: u64,
    max: Duration,
}

impl LoadHistogram {
    const STEPS_PER_DOUBLING: u32 = 16;

    fn record(&mut self, took: Duration) {
        *self.buckets.entry(Self::bucket(took)).or_default() += 1;
        self.count += 1;
        self.max = self.max.max(took);
    }

    fn quantile(&self, part: f64) -> Duration {
        let rank = (self.count as f64 * part).ceil() as u64;
        let mut seen = 0;
        for (bucket, count) in &self.buckets {
            seen += count;
            if seen >= rank {
                return Self::upper_end(*bucket).min(self.max);
            }
        }
        self.max
    }

    fn bucket(took: Duration) -> u32 {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX).max(1);
        (Self::STEPS_PER_DOUBLING as f64 * (micros as f64).log2()).floor() as u32
    }

    fn upper_end(bucket: u32) -> Duration {
        let exponent = f64::from(bucket + 1) / f64::from(Self::STEPS_PER_DOUBLING);
        Duration::from_micros(exponent.exp2().ceil() as u64)
    }
}

#[cfg(test)]
mod tests;
