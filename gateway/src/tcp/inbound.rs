//! Serves a TCP connection at the destination gateway.

use rialto_gateway_io::socket::reset_on_drop;
use rialto_gateway_relay::copy::{self, RelayBytes, RelayMeter, TcpRelayError};
use rialto_gateway_tunnel::header::OpenResponse;
use rialto_gateway_tunnel::{RecvStream, ResetCode, SendStream, StreamError};

use super::{RelayResult, connect};
use crate::call::dial::EndpointSocket;
use crate::call::inbound::Inbound;
use crate::call::peer::{self, AdmittedStream};
use crate::call::{AttemptError, CallProtocol, EndpointAttempt};
use crate::observe::{ByteCounts, FlowInfo};
use crate::shared::WorkerState;
use crate::throttle::Throttle;

/// Serves a peer's stream until it ends.
pub(crate) async fn serve(
    shared: &WorkerState,
    admitted: AdmittedStream,
    send: SendStream,
    recv: RecvStream,
) {
    let AdmittedStream { guard: _guard, open, caller } = admitted;
    let mut flow = FlowInfo::inbound(caller, &open);
    let bytes = RelayBytes::default();
    let mut stream = InboundTcp { shared, send, recv, endpoint: None, bytes: &bytes };
    let mut inbound = Inbound { shared, flow: &mut flow, open: &open, request: None };
    match inbound.run(&mut stream).await {
        Ok(relayed) => {
            super::record_relay_result(&mut flow, relayed, bytes.other_closed_after_reply.get())
        }
        Err(abort) => {
            let rejection = abort.into_rejection();
            match &stream.endpoint {
                Some(endpoint) => {
                    flow.record_failure(rejection.code, rejection.reason);
                    reset_on_drop(&endpoint.stream);
                    stream.send.reset(ResetCode::Revoked);
                    stream.recv.stop(ResetCode::Revoked);
                }
                None => {
                    peer::refuse_flow(&mut flow, &mut stream.send, &mut stream.recv, rejection)
                        .await
                }
            }
        }
    }
    flow.bytes = ByteCounts { from_client: bytes.written.get(), to_client: bytes.read.get() };
    flow.end(shared);
}

struct InboundTcp<'a> {
    shared: &'a WorkerState,
    send: SendStream,
    recv: RecvStream,
    /// Set once the endpoint has accepted the connection.
    endpoint: Option<EndpointSocket>,
    bytes: &'a RelayBytes,
}

impl CallProtocol for InboundTcp<'_> {
    type Done = RelayResult;

    async fn proxy_to_endpoint(
        &mut self,
        attempt: &EndpointAttempt<'_>,
    ) -> Result<RelayResult, AttemptError> {
        let Self { shared, send, recv, bytes, .. } = self;
        let endpoint = self.endpoint.insert(connect(shared, attempt).await?);
        if let Err(error) = send.write_chunk(OpenResponse::Accepted.encode()).await {
            return Ok(Err(TcpRelayError::Tunnel(error)));
        }
        let throttle = Throttle { shared, call: attempt.flow.as_call() };
        let meter = RelayMeter {
            bytes,
            traffic: None,
            idle_max: attempt.permit.idle_timeout(),
            throttle: Some(&throttle),
        };
        let endpoint =
            (&mut endpoint.stream, endpoint.tls.as_deref(), TcpRelayError::Endpoint as _);
        let relayed = copy::relay_tunnel(&shared.scratch, endpoint, send, recv, &meter);
        Ok(relayed.await.map_err(|failure| match failure {
            TcpRelayError::Tunnel(
                error @ (StreamError::Reset(ResetCode::Reset)
                | StreamError::Stopped(ResetCode::Reset)),
            ) => TcpRelayError::Client(error.into()),
            TcpRelayError::Client(_)
            | TcpRelayError::Endpoint(_)
            | TcpRelayError::Tunnel(_)
            | TcpRelayError::Idle => failure,
        }))
    }
}
