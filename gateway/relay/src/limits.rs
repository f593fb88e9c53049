//! The limits of relays, each with its rationale.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

/// Bytes that a relay reads from a socket at once.
pub(crate) const RELAY_READ_BYTES_MAX: usize = 64 * 1024;
/// A reset is forwarded no sooner than this delay, and this many round trips, after the last data.
/// Otherwise it would discard data in flight. The delay allows for one lost packet.
pub(crate) const RELAY_RESET_DELAY: Duration = Duration::from_millis(50);
pub(crate) const RELAY_RESET_ROUND_TRIPS: u32 = 3;
/// How long a stalled reader may still read a relay's buffered data after the sender has reset.
pub const RELAY_BROKEN_GRACE: Duration = Duration::from_secs(1);

/// The header of a connection between machines, which may contain a bundle of CAs.
pub(crate) const MACHINE_HEADER_BYTES_MAX: u32 = 2 * CA_BUNDLE_BYTES_MAX as u32;
/// How long a gateway that is cut off waits for a host, which tries other gateways meanwhile.
pub(crate) const INSIST_TIME_MAX: Duration = Duration::from_secs(15);
