//! Clusters, the order in which a service's calls try them, and where those calls may not go.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{ClusterName, ResourceName, TrustDomain};
use crate::resource::cluster::{EgressPrices, GatewayAddress, Price};

/// A peer cluster or the local one: its gateways and trust anchors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClusterEntry {
    pub name: ClusterName,
    pub trust_domain: TrustDomain,
    /// The CA certificates (DER, base64) that are trusted for this trust domain only.
    pub anchors: Vec<String>,
    pub gateways: Vec<GatewayAddress>,
    pub drained: bool,
    /// Whether its gateways relay between other clusters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relay: bool,
    #[serde(default)]
    pub region: Option<String>,
    #[serde(default, skip_serializing_if = "EgressPrices::is_empty")]
    pub egress_prices: EgressPrices,
}

impl ClusterEntry {
    /// What it pays for a GiB to another cluster; `None` if that is not known.
    pub fn price_to(&self, other: &Self) -> Option<Price> {
        self.egress_prices.between(self.region.as_deref(), other.region.as_deref())
    }

    pub(super) fn format(&self) -> Format {
        if !self.egress_prices.is_empty() {
            return Format::NINTH;
        }
        let least = if self.relay { Format::EIGHTH } else { Format::FIRST };
        self.gateways.iter().map(GatewayAddress::format).fold(least, Format::max)
    }

    pub(super) fn for_reader(&self, reader: Format) -> Self {
        let gateways = self.gateways.iter().cloned();
        Self {
            gateways: gateways.filter_map(|gateway| gateway.for_reader(reader)).collect(),
            relay: self.relay && reader >= Format::EIGHTH,
            egress_prices: EgressPrices::default(),
            ..self.clone()
        }
    }
}

/// A service's failover order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FailoverEntry {
    /// The FailoverPolicy in effect; `None` for the default (local first, then all others).
    pub policy: Option<ResourceName>,
    pub order: Vec<ClusterName>,
    pub overprovisioning_percent: u32,
    /// Whether prices order the other clusters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cheapest: bool,
    /// A call must stay inside all of these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub boundaries: Vec<Boundary>,
}

/// The `only` and `sameRegion` of one FailoverPolicy or Guardrail.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Boundary {
    /// The object's kind and name.
    pub source: String,
    pub only: Option<Vec<ClusterName>>,
    pub same_region: bool,
}

impl Boundary {
    /// Whether a call from one cluster may reach another, or stay where it is.
    pub fn allows<'r>(
        &self,
        (from, to): (&ClusterName, &ClusterName),
        region_of: impl Fn(&ClusterName) -> Option<&'r str>,
    ) -> bool {
        let is_near = || from == to || region_of(to).is_some_and(|it| region_of(from) == Some(it));
        self.only.as_ref().is_none_or(|only| only.contains(to)) && (!self.same_region || is_near())
    }
}

impl fmt::Display for Boundary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let source = &self.source;
        let names: Vec<&str> = self.only.iter().flatten().map(ClusterName::as_str).collect();
        let region = if self.same_region { " in the caller's region" } else { "" };
        match self.only.as_deref() {
            None => write!(f, "{source} allows only clusters{region}"),
            Some([]) => write!(f, "{source} allows no cluster"),
            Some(_) => write!(f, "{source} allows only {}{region}", names.join(", ")),
        }
    }
}
