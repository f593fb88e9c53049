//! Parses ORCA (Open Request Cost Aggregation) load reports, as gRPC (gRFC A51) and Envoy do.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::Value;

/// `TEXT cpu_utilization=0.3,eps=1`, `JSON {"cpu_utilization":0.3}` or `BIN` and base64.
pub const HEADER: &str = "endpoint-load-metrics";
/// The message `xds.data.orca.v3.OrcaLoadReport` in base64. gRPC sends it as a trailer.
pub const BINARY_HEADER: &str = "endpoint-load-metrics-bin";

/// The message's fields that are read: number, name, and name in JSON.
const FIELDS: [(u64, &str, &str); 5] = [
    (1, "cpu_utilization", "cpuUtilization"),
    (2, "mem_utilization", "memUtilization"),
    (6, "rps_fractional", "rpsFractional"),
    (7, "eps", "eps"),
    (9, "application_utilization", "applicationUtilization"),
];

/// Every value is finite and not negative. Utilization is a fraction of 1.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct LoadReport {
    pub cpu: Option<f64>,
    pub memory: Option<f64>,
    application: Option<f64>,
    requests_per_second: Option<f64>,
    errors_per_second: Option<f64>,
}

impl LoadReport {
    /// `None` for another header. A malformed report is an empty one.
    pub fn from_header(name: &[u8], value: &[u8]) -> Option<Self> {
        if name.eq_ignore_ascii_case(BINARY_HEADER.as_bytes()) {
            return Some(Self::from_binary(value).unwrap_or_default());
        }
        name.eq_ignore_ascii_case(HEADER.as_bytes()).then(|| Self::parse(value))
    }

    /// Parses the value of [`HEADER`], and ignores what it does not recognize.
    pub fn parse(value: &[u8]) -> Self {
        let text = str::from_utf8(value).unwrap_or_default();
        match text.trim().split_once(' ').unwrap_or_default() {
            ("TEXT", pairs) => Self::new(FIELDS.map(|(_, name, _)| {
                let mut pairs = pairs.split(',').filter_map(|pair| pair.split_once(['=', ':']));
                pairs.rfind(|(key, _)| key.trim() == name)?.1.trim().parse().ok()
            })),
            ("JSON", json) => {
                let json: Value = serde_json::from_str(json).unwrap_or_default();
                Self::new(
                    FIELDS.map(|(_, name, camel)| json[name].as_f64().or(json[camel].as_f64())),
                )
            }
            ("BIN", encoded) => Self::from_binary(encoded.as_bytes()).unwrap_or_default(),
            _ => Self::default(),
        }
    }

    /// The application's own measure, or else that of the CPU.
    pub fn utilization(&self) -> Option<f64> {
        self.application.filter(|it| *it > 0.0).or(self.cpu).or(self.application)
    }

    /// The requests per second that it could serve, with a penalty for errors (gRFC A58).
    pub fn weight(&self) -> Option<f64> {
        let rate = self.requests_per_second?;
        let utilization = self.utilization().filter(|it| *it > 0.0)?;
        let weight = rate / (utilization + self.errors_per_second.unwrap_or(0.0) / rate);
        // Sums of weights must stay finite.
        (weight as f32).is_normal().then_some(weight)
    }

    fn new(values: [Option<f64>; FIELDS.len()]) -> Self {
        let [cpu, memory, requests_per_second, errors_per_second, application] =
            values.map(|value| value.filter(|it| it.is_finite() && *it >= 0.0));
        Self { cpu, memory, application, requests_per_second, errors_per_second }
    }

    fn from_binary(encoded: &[u8]) -> Option<Self> {
        let encoded = str::from_utf8(encoded).ok()?.trim().trim_end_matches('=');
        let message = STANDARD_NO_PAD.decode(encoded).ok()?;
        let rest = &mut &message[..];
        let mut values = [None; FIELDS.len()];
        while !rest.is_empty() {
            let tag = read_varint(rest)?;
            let length = match tag & 7 {
                0 => read_varint(rest).map(|_| 0)?,
                1 => 8,
                2 => usize::try_from(read_varint(rest)?).ok()?,
                5 => 4,
                _ => return None,
            };
            let bytes = rest.split_off(..length)?;
            if let Some(at) = FIELDS.iter().position(|(number, ..)| number << 3 | 1 == tag) {
                values[at] = Some(f64::from_le_bytes(bytes.try_into().ok()?));
            }
        }
        Some(Self::new(values))
    }
}

fn read_varint(rest: &mut &[u8]) -> Option<u64> {
    let last = rest.iter().take(10).position(|byte| byte & 0x80 == 0)?;
    let bytes = rest.split_off(..=last)?;
    Some(bytes.iter().rfold(0, |value, byte| value << 7 | u64::from(byte & 0x7f)))
}

#[cfg(test)]
mod tests;
