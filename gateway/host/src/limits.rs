//! The host proxy's limits and timeouts, each with its rationale.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

/// After this long without a handshake, the next gateway is tried too.
pub(crate) const GATEWAY_ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// A gateway that was slower than a later one is tried last for this long.
pub(crate) const GATEWAY_AVOID_TIME: Duration = Duration::from_secs(5);
/// How long a gateway may take to accept a header; it only looks into its tables.
pub(crate) const GATEWAY_RESPONSE_TIME_MAX: Duration = Duration::from_millis(1_500);
/// If this many gateways cannot pass a call on, the fault is probably at the other end.
pub(crate) const CUT_OFF_GATEWAYS_MAX: usize = 3;
/// How long refused calls are retried. A gateway learns of a new host or service a moment later.
pub(crate) const REFUSAL_RETRY_TIME: Duration = Duration::from_secs(1);
/// A gateway that was sent data and is silent for this long is probed, and a probe has as long.
pub(crate) const GATEWAY_PROBE_TIME: Duration = Duration::from_millis(300);
/// How long connections wait for a silent gateway machine. Those to HTTP ports wait briefly if
/// there is another one, because their clients' pools would stall new requests.
pub(crate) const HTTP_OUTAGE_MAX: Duration = Duration::from_millis(800);
pub(crate) const OUTAGE_MAX: Duration = Duration::from_secs(30);
/// How often the workloads file is read, servers are probed, and listeners are opened again.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// How long a server on loopback may take to accept a probe.
pub(crate) const SERVER_PROBE_TIME_MAX: Duration = Duration::from_secs(2);
/// The pause before connecting to an agent again, which keeps a host's endpoints for 5 s.
pub(crate) const AGENT_RECONNECT_MAX: Duration = Duration::from_secs(2);
/// How often a host that no agent accepts asks the control plane and tries its token.
pub(crate) const RECOVERY_INTERVAL: Duration = Duration::from_secs(5);
/// How long a failed call stays a finding.
pub(crate) const FAILURE_FINDING_TIME: Duration = Duration::from_secs(30);
/// How long gateways need to stop sending calls to a host that shuts down.
pub(crate) const WITHDRAWAL_TIME: Duration = Duration::from_secs(1);
/// How long a replaced process serves its open connections.
pub(crate) const RELOAD_DRAIN_TIME_DEFAULT: Duration = Duration::from_secs(3_600);
/// Handshakes of unauthenticated peers at one time.
pub(crate) const HANDSHAKES_MAX: usize = 1_024;
