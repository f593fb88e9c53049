//! Parses the ORCA (Open Request Cost Aggregation) load report in a health check response. gRPC and
//! Envoy read the same format. Pure.

use rialto_types::usage::EndpointUsage;
use serde::Deserialize;

/// `TEXT cpu_utilization=0.3,mem_utilization=0.8` or `JSON {"cpu_utilization":0.3}`.
pub(super) const HEADER: &str = "endpoint-load-metrics";

/// Utilization as fractions of 1.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct OrcaLoadReport {
    cpu_utilization: Option<f64>,
    mem_utilization: Option<f64>,
}

/// Parses the header value and ignores what it does not recognize.
pub(super) fn parse_usage(value: &[u8]) -> EndpointUsage {
    let Ok(text) = std::str::from_utf8(value) else { return EndpointUsage::default() };
    let (form, payload) = text.trim().split_once(' ').unwrap_or_default();
    let load = match form {
        "TEXT" => parse_text(payload),
        "JSON" => serde_json::from_str(payload).unwrap_or_default(),
        _ => OrcaLoadReport::default(),
    };
    EndpointUsage {
        cpu_percent: load.cpu_utilization.and_then(percent),
        memory_percent: load.mem_utilization.and_then(percent),
    }
}

fn parse_text(text: &str) -> OrcaLoadReport {
    let mut load = OrcaLoadReport::default();
    for (name, value) in text.split(',').filter_map(|part| part.split_once('=')) {
        let value = value.trim().parse().ok();
        match name.trim() {
            "cpu_utilization" => load.cpu_utilization = value,
            "mem_utilization" => load.mem_utilization = value,
            _ => {}
        }
    }
    load
}

/// `None` if the fraction is out of range.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is in range")]
fn percent(share: f64) -> Option<u32> {
    (0.0..=f64::from(u16::MAX)).contains(&share).then(|| (share * 100.0).round() as u32)
}

#[cfg(test)]
mod tests;
