//! Reads the ORCA load report in a health check response. Pure.

pub(super) use rialto_routing::load_report::HEADER;
use rialto_routing::load_report::LoadReport;
use rialto_types::usage::EndpointUsage;

pub(super) fn parse_usage(value: &[u8]) -> EndpointUsage {
    let LoadReport { cpu, memory, .. } = LoadReport::parse(value);
    EndpointUsage { cpu_percent: cpu.and_then(percent), memory_percent: memory.and_then(percent) }
}

/// `None` if the fraction is out of range.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is in range")]
fn percent(share: f64) -> Option<u32> {
    (0.0..=f64::from(u16::MAX)).contains(&share).then(|| (share * 100.0).round() as u32)
}

#[cfg(test)]
mod tests;
