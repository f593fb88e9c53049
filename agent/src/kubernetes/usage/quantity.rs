//! Kubernetes' quantities: a number with a suffix, such as `250m`, `12345n` or `64Mi`.

use serde::{Deserialize, Deserializer, de};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Quantity(pub(super) f64);

const SUFFIXES: [(&str, f64); 16] = [
    ("Ki", 1_024.0),
    ("Mi", 1_048_576.0),
    ("Gi", 1_073_741_824.0),
    ("Ti", 1_099_511_627_776.0),
    ("Pi", 1_125_899_906_842_624.0),
    ("Ei", 1_152_921_504_606_846_976.0),
    ("n", 1e-9),
    ("u", 1e-6),
    ("m", 1e-3),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("P", 1e15),
    ("E", 1e18),
    ("", 1.0),
];

impl Quantity {
    fn parse(text: &str) -> Option<Self> {
        let mut suffixes = SUFFIXES.iter();
        let (number, factor) =
            suffixes.find_map(|(suffix, factor)| Some((text.strip_suffix(suffix)?, factor)))?;
        let number: f64 = number.parse().ok()?;
        (number.is_finite() && number >= 0.0).then(|| Self(number * factor))
    }
}

impl<'de> Deserialize<'de> for Quantity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::parse(&text).ok_or_else(|| de::Error::custom(format!("`{text}` is no quantity")))
    }
}

/// `None` if `allowed` is zero.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is in range")]
pub(super) fn percent(used: f64, allowed: f64) -> Option<u32> {
    let percent = (used * 100.0 / allowed).round();
    (0.0..=f64::from(u32::MAX)).contains(&percent).then_some(percent as u32)
}

#[cfg(test)]
mod tests;
