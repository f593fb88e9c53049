//! The limits of a conversion, each with its unit and reason.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

/// How long a converted fault lasts: the control plane's hour, less a margin for its clock.
pub(crate) const FAULT_LIFETIME: Duration = Duration::from_secs(55 * 60);
/// Matches of one VirtualService, with those added to keep its order. Each added match can cause
/// more, and Gateway API allows a route 128, of which one is for unmatched requests.
pub(crate) const MATCHES_MAX: usize = 127;
/// Bytes of a generated name: a DNS label, less room for a number.
pub(crate) const NAME_STEM_BYTES_MAX: usize = 56;
/// Istio's retries of a route that sets none.
pub(crate) const ISTIO_RETRIES_DEFAULT: u64 = 2;
/// ingress-nginx's burst, in seconds of `limit-rps`.
pub(crate) const NGINX_BURST_FACTOR_DEFAULT: u64 = 5;
