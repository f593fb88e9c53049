//! Which form of its documents a part reads, so that parts of several releases understand each
//! other.
//!
//! Each part says its format in its first message to another, and gets only what it can read. Who
//! says none is of the first release. A document that is not the same in all formats has one
//! function `for_reader`, which writes it for an older reader and states what becomes of what the
//! older form cannot say.
//!
//! A new field or variant of a document gets a constant here, which becomes [`Format::OWN`], and a
//! place in that document's `format` and `for_reader`.

use serde::{Deserialize, Serialize};

/// Higher ones read everything that lower ones do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "u32", into = "u32")]
pub struct Format(u8);

impl Format {
    /// What a part reads that does not say what it reads.
    pub const FIRST: Self = Self(1);
    /// Gateways have an address for the tunnel over TCP.
    pub const GATEWAY_TCP: Self = Self(2);
    /// Members of the control plane can go; accounts of workloads have names with dots.
    pub const THIRD: Self = Self(3);
    /// Ports speak HTTP/2; routes change requests and answers; the administrator's token can be
    /// replaced.
    pub const FOURTH: Self = Self(4);
    /// Ports of UDP; routes of datagrams, by the server name of TLS and of gRPC; HTTPRoutes with
    /// regular expressions, retries, sessions, mirrors and CORS.
    pub const FIFTH: Self = Self(5);
    /// More ways to treat the calls of a service.
    pub const SIXTH: Self = Self(6);
    /// Limits for busy endpoints, and for each endpoint; importance by headers.
    pub const SEVENTH: Self = Self(7);
    /// Shifts that move every port and rule of a service; rollout steps with a deadline; rate
    /// limits that are divided for each caller; rotation of CAs and of the sealing key; join tokens
    /// that last longer than a day; virtual IPs that survive a restore.
    pub const EIGHTH: Self = Self(8);
    /// What this release reads and writes.
    pub const CURRENT: Self = Self::EIGHTH;

    /// The format in which something is stored; `None` if a newer release wrote it.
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

/// What another part said. Of a newer one it is enough to know that it reads all that we write.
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
