//! The TCP proxy: from a local workload to a local endpoint or a peer gateway, and from a peer
//! gateway to an endpoint.
//!
//! No payload is sent until the destination accepts, so a flow that times out can be retried
//! elsewhere without anything having been delivered. The client's bytes wait in the kernel.
//! `early_data` has the exceptions, which save a round trip on a long path.

use rialto_gateway_relay::copy::TcpRelayError;
use rialto_routing::failure::retry::AttemptFailure;
use rialto_routing::health::EndpointOutcome;
use rialto_types::error::{Chain, Code};
use rialto_types::resource::service::{AppProtocol, Transport};

use crate::call::dial::{EndpointSocket, TlsDialer};
use crate::call::outbound::revoked_by_peer;
use crate::call::{AttemptError, EndpointAttempt};
use crate::limits;
use crate::observe::FlowInfo;
use crate::shared::WorkerState;

pub(crate) mod detection;
mod early_data;
pub(crate) mod inbound;
pub(crate) mod outbound;
pub(crate) mod server_name;

pub(crate) use server_name::{accept_ssl_request, peek_server_name};

/// The result of relaying a connection that an endpoint accepted.
type RelayResult = Result<(), TcpRelayError>;

/// `client_is_done`: the client closed after a reply. A server that closes at the same time resets
/// the connection when the client's last bytes arrive, as PostgreSQL does with TLS. That is no
/// failure.
fn record_relay_result(flow: &mut FlowInfo, relayed: RelayResult, client_is_done: bool) {
    let Err(broken) = relayed else { return };
    if client_is_done && broken.is_endpoint_reset() {
        return;
    }
    tracing::debug!(error = %Chain(&broken), "flow ended with an error");
    match &broken {
        TcpRelayError::Tunnel(error) if error.is_revocation() => {
            let rejection = revoked_by_peer();
            flow.record_failure(rejection.code, rejection.reason);
        }
        TcpRelayError::Client(_) => flow.mark_abandoned(),
        TcpRelayError::Endpoint(_) | TcpRelayError::Tunnel(_) | TcpRelayError::Idle => {
            flow.record_failure(Code::UpstreamFailed, broken.label());
        }
    }
}

/// Connects to an endpoint and reports the result to outlier detection.
async fn connect(
    shared: &WorkerState,
    attempt: &EndpointAttempt<'_>,
) -> Result<EndpointSocket, AttemptError> {
    let endpoint = attempt.endpoint(Transport::Tcp);
    let (tls, time_max) =
        (TlsDialer::of(shared, attempt, false), limits::ENDPOINT_CONNECT_TIME_MAX);
    match EndpointSocket::dial(endpoint.address, tls.as_deref(), AppProtocol::Tcp, time_max).await {
        Ok(stream) => {
            shared.health.observe_endpoint(endpoint, EndpointOutcome::Success);
            Ok(stream)
        }
        Err(_) => {
            let outcome = EndpointOutcome::ConnectFailure;
            shared.health.observe_endpoint(endpoint, outcome);
            Err(AttemptError::new(AttemptFailure::NotConnected, "connect_failed"))
        }
    }
}
