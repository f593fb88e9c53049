//! Durations as text (`500ms`, `10s`, `1m30s`, `2h`), as Gateway API writes them (GEP-2257).

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serializer};

/// The JSON schema of a duration, for `#[schemars(with = "duration::Text")]`.
#[derive(Debug, JsonSchema)]
#[schemars(inline, extend("pattern" = "^([0-9]+(ms|s|m|h))+$"))]
pub struct Text(pub String);

/// The JSON schema of a live traffic window: the usual spellings of 2s to 5m.
#[derive(Debug, JsonSchema)]
#[schemars(inline, extend("pattern" = WINDOW))]
pub struct ShortWindow(pub String);

#[cfg(any(test, feature = "schemas"))]
const WINDOW: &str = "^(([2-9]|[1-9][0-9]|[12][0-9]{2}|300)s|[1-5]m|[1-4]m[0-5]?[0-9]s\
                      |([2-9]|[1-9][0-9]|[12][0-9]{2})[0-9]{3}ms|300000ms)$";

/// The JSON schema of a historical traffic window: 5m to 744h.
#[derive(Debug, JsonSchema)]
#[schemars(inline, extend("pattern" = LONG_WINDOW))]
pub struct LongWindow(pub String);

#[cfg(any(test, feature = "schemas"))]
const LONG_WINDOW: &str = "^(([3-9][0-9]{2}|[1-9][0-9]{3,5})s|([5-9]|[1-9][0-9]{1,3})m\
                           |([1-9][0-9]?|[1-6][0-9]{2}|7[0-3][0-9]|74[0-4])h)$";

/// The text is not a duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a duration: expected numbers with ms, s, m or h")]
pub struct InvalidDuration(String);

/// Parses whole numbers, each with one of the units `ms`, `s`, `m`, `h`, such as `1m30s`.
pub fn parse(text: &str) -> Result<Duration, InvalidDuration> {
    let invalid = || InvalidDuration(text.into());
    let mut rest = text;
    let mut whole_ms = 0_u64;
    while let Some((part_ms, after)) = parse_part(rest) {
        // A longer duration would not parse again after formatting.
        whole_ms = whole_ms.checked_add(part_ms).ok_or_else(invalid)?;
        rest = after;
    }
    let is_whole = rest.is_empty() && !text.is_empty();
    if is_whole { Ok(Duration::from_millis(whole_ms)) } else { Err(invalid()) }
}

/// Parses one number and unit. Returns the milliseconds and the remaining text.
fn parse_part(text: &str) -> Option<(u64, &str)> {
    let (number, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let (unit, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_lowercase).count());
    let factor = match unit {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => return None,
    };
    Some((number.parse::<u64>().ok()?.checked_mul(factor)?, rest))
}

/// The shortest exact form.
pub fn format(duration: Duration) -> String {
    let ms = duration.as_millis();
    match ms {
        0 => "0s".into(),
        ms if ms % 3_600_000 == 0 => format!("{}h", ms / 3_600_000),
        ms if ms % 60_000 == 0 => format!("{}m", ms / 60_000),
        ms if ms % 1000 == 0 => format!("{}s", ms / 1000),
        ms => format!("{ms}ms"),
    }
}

/// For `#[serde(with = "duration")]`.
pub fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&format(*duration))
}

/// For `#[serde(with = "duration")]`.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let text = String::deserialize(deserializer)?;
    parse(&text).map_err(serde::de::Error::custom)
}

/// For `#[serde(with = "duration::option")]`.
pub mod option {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(
        duration: &Option<Duration>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match duration {
            Some(duration) => serializer.serialize_str(&super::format(*duration)),
            None => serializer.serialize_none(),
        }
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Duration>, D::Error> {
        let text = Option::<String>::deserialize(deserializer)?;
        text.map(|text| super::parse(&text).map_err(serde::de::Error::custom)).transpose()
    }
}

#[cfg(test)]
mod tests;
