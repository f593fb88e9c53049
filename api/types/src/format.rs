//! Document format versions, which let components of different releases interoperate.
//!
//! Each component announces its format in its first message and receives only what it can read. A
//! component that announces none is from the first release. A document that differs between formats
//! has one `for_reader` function, which converts it for an older reader and documents what happens
//! to anything the older format cannot represent.
//!
//! To add a field or variant to a document, handle it in that document's `format` and `for_reader`.
//! The format rises once per release: add a constant here and make it [`Format::CURRENT`] only if
//! the current one has been released.

use serde::{Deserialize, Serialize};

/// A format version. A reader of one format also reads all lower ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "u32", into = "u32")]
pub struct Format(u8);

impl Format {
    /// Assumed for a component that announces no format.
    pub const FIRST: Self = Self(1);
    /// Gateways have an address for the tunnel over TCP.
    pub const GATEWAY_TCP: Self = Self(2);
    /// Removal of control plane nodes; service account names with dots.
    pub const THIRD: Self = Self(3);
    /// HTTP/2 ports; route filters; replacement of the admin token.
    pub const FOURTH: Self = Self(4);
    /// UDP ports; UDPRoute, TLSRoute and GRPCRoute; HTTPRoutes with regular expressions, retries,
    /// session persistence, mirrors and CORS.
    pub const FIFTH: Self = Self(5);
    /// More TrafficPolicy features.
    pub const SIXTH: Self = Self(6);
    /// Rate limits by endpoint utilization and per endpoint; importance by headers.
    pub const SEVENTH: Self = Self(7);
    /// Shifts that move every port and rule of a service; rollout steps with a deadline; rate
    /// limits that are divided for each caller; rotation of CAs and of the sealing key; join tokens
    /// that last longer than a day; virtual IPs that survive a restore; tenants, roles and API
    /// tokens; namespace patterns, guardrails and deletion protection; outbound-only gateways and
    /// relays; virtual IPs of endpoints, and exports without failover; aliases, external services
    /// and the origins of services.
    pub const EIGHTH: Self = Self(8);
    /// Policies and Guardrails for services that are not exported; outside clients as a class of
    /// callers; budgets of workspaces; exports that deny direct calls.
    pub const NINTH: Self = Self(9);
    /// Tunnels that are silent while idle; health summaries as changes; reports of CPU starvation.
    pub const TENTH: Self = Self(10);
    /// What this release reads and writes.
    pub const CURRENT: Self = Self::TENTH;

    /// Parses a stored format number; `None` if a newer release wrote it.
    pub fn from_stored(number: u8) -> Option<Self> {
        (Self::FIRST.0..=Self::CURRENT.0).contains(&number).then_some(Self(number))
    }

    /// All formats before this one.
    pub fn older_than(format: Self) -> impl Iterator<Item = Self> {
        (Self::FIRST.0..format.0).map(Self)
    }

    pub fn number(self) -> u8 {
        self.0
    }
}

impl Default for Format {
    fn default() -> Self {
        Self::FIRST
    }
}

/// Converts a peer's announced format. A newer one is clamped, since it reads all that we write.
impl From<u32> for Format {
    fn from(announced: u32) -> Self {
        Self(u8::try_from(announced).unwrap_or(u8::MAX)).clamp(Self::FIRST, Self::CURRENT)
    }
}

impl From<Format> for u32 {
    fn from(format: Format) -> Self {
        format.0.into()
    }
}

#[cfg(test)]
mod tests;
