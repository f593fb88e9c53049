//! The `order` of a FailoverPolicy.

use std::fmt;

use schemars::JsonSchema;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{self, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::id::ClusterName;

/// A list of clusters, or `Cheapest`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub enum FailoverOrder {
    /// By the `egressPrices` of the caller's cluster and of the other one, added up.
    Cheapest,
    #[serde(untagged)]
    Clusters(Vec<ClusterName>),
}

impl FailoverOrder {
    /// The clusters that it names.
    pub fn clusters(&self) -> &[ClusterName] {
        match self {
            Self::Cheapest => &[],
            Self::Clusters(clusters) => clusters,
        }
    }
}

impl Default for FailoverOrder {
    fn default() -> Self {
        Self::Clusters(Vec::new())
    }
}

/// A derived implementation would not say which entry of the list is wrong.
impl<'de> Deserialize<'de> for FailoverOrder {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(OrderVisitor)
    }
}

struct OrderVisitor;

impl<'de> Visitor<'de> for OrderVisitor {
    type Value = FailoverOrder;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of clusters, or `Cheapest`")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<FailoverOrder, E> {
        match text {
            "Cheapest" => Ok(FailoverOrder::Cheapest),
            _ => Err(E::invalid_value(Unexpected::Str(text), &self)),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<FailoverOrder, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(list)).map(FailoverOrder::Clusters)
    }
}
