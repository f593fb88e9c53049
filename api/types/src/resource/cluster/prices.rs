//! What it costs to send data from one cluster to another.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits;

const BYTES_PER_GIB: f64 = (1_u64 << 30) as f64;
/// 730 hours, as in the clouds' price lists.
const SECONDS_PER_MONTH: f64 = 730.0 * 3_600.0;

/// Prices per GiB by destination region. `*` stands for all other regions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EgressPrices(pub BTreeMap<String, Price>);

impl EgressPrices {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The price from a cluster in region `own` to another cluster; `None` if it is not known.
    /// Traffic within a region is free, unless that region is listed.
    pub fn between(&self, own: Option<&str>, destination: Option<&str>) -> Option<Price> {
        let listed = destination.and_then(|region| self.0.get(region));
        let within = (own.is_some() && own == destination).then_some(&Price::FREE);
        listed.or(within).or_else(|| self.0.get("*")).copied()
    }
}

/// The price of one GiB, in the one currency that all clusters use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "f64", into = "f64")]
#[schemars(with = "f64")]
pub struct Price {
    millionths: u64,
}

impl Price {
    pub const FREE: Self = Self { millionths: 0 };

    pub fn millionths(self) -> u64 {
        self.millionths
    }

    /// The cost of sending at this rate for a month.
    pub fn per_month(self, bytes_per_second: f64) -> f64 {
        f64::from(self) * bytes_per_second * SECONDS_PER_MONTH / BYTES_PER_GIB
    }
}

/// The number is negative or too large.
#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not a price per GiB: expected 0 to {max}", max = limits::PRICE_MAX)]
pub struct InvalidPrice(f64);

impl TryFrom<f64> for Price {
    type Error = InvalidPrice;
    fn try_from(price: f64) -> Result<Self, InvalidPrice> {
        if !(0.0..=limits::PRICE_MAX).contains(&price) {
            return Err(InvalidPrice(price));
        }
        Ok(Self { millionths: (price * 1e6).round() as u64 })
    }
}

impl From<Price> for f64 {
    fn from(price: Price) -> Self {
        price.millionths as f64 / 1e6
    }
}
