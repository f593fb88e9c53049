//! Serves a UDP flow at the destination gateway.

use rialto_gateway_tunnel::datagrams::DatagramSender;
use rialto_gateway_tunnel::header::OpenResponse;
use rialto_gateway_tunnel::{RecvStream, SendStream};
use tokio::time::sleep;

use super::endpoint::UdpEndpoint;
use super::filter::{DatagramFilter, RelayPosition};
use super::relay::{RelayEnd, relay};
use super::state::UdpFlowState;
use super::stream::UdpTunnelStream;
use crate::call::inbound::Inbound;
use crate::call::peer::{self, AdmittedStream};
use crate::call::{AttemptError, CallProtocol, EndpointAttempt};
use crate::limits;
use crate::observe::FlowInfo;
use crate::shared::{DrainPhase, WorkerState};

/// Serves a peer's stream until it ends.
pub(crate) async fn serve(
    shared: &WorkerState,
    admitted: AdmittedStream,
    send: SendStream,
    mut recv: RecvStream,
) {
    let AdmittedStream { guard: _guard, open, caller } = admitted;
    recv.expect_datagrams();
    let mut flow = FlowInfo::inbound(caller, &open);
    let unaccepted = Some((send, recv));
    let mut peer = InboundUdp { shared, unaccepted, stream: None, state: UdpFlowState::new() };
    let mut inbound = Inbound { shared, flow: &mut flow, open: &open, request: None };
    match inbound.run(&mut peer).await {
        Ok(()) => peer.stream.into_iter().for_each(UdpTunnelStream::finish),
        // Dropping an accepted stream resets it, and the source gateway chooses again.
        Err(abort) => {
            let rejection = abort.into_rejection();
            match &mut peer.unaccepted {
                Some((send, recv)) => peer::refuse_flow(&mut flow, send, recv, rejection).await,
                None => flow.record_failure(rejection.code, rejection.reason),
            }
        }
    }
    flow.bytes = peer.state.bytes;
    flow.end(shared);
}

struct InboundUdp<'a> {
    shared: &'a WorkerState,
    /// The stream until the flow is accepted.
    unaccepted: Option<(SendStream, RecvStream)>,
    stream: Option<UdpTunnelStream>,
    state: UdpFlowState,
}

impl CallProtocol for InboundUdp<'_> {
    type Done = ();

    async fn proxy_to_endpoint(
        &mut self,
        attempt: &EndpointAttempt<'_>,
    ) -> Result<(), AttemptError> {
        let shared = self.shared;
        let mut endpoint = UdpEndpoint::connect(shared, attempt, &self.state.replay)?;
        if let Some((mut send, recv)) = self.unaccepted.take()
            && send.write_chunk(OpenResponse::Accepted.encode()).await.is_ok()
        {
            self.stream = Some(UdpTunnelStream::inbound(shared, DatagramSender::new(send), recv));
        }
        let Some(stream) = &mut self.stream else { return Ok(()) };
        let filter = DatagramFilter::new(shared, attempt.flow, RelayPosition::PeerAndEndpoint);
        let is_current = || super::is_endpoint_current(shared, attempt);
        let ended = tokio::select! {
            ended = relay(stream, &mut endpoint, &mut self.state, &filter, is_current) => ended,
            () = drained(shared) => RelayEnd::Idle,
        };
        super::finish_attempt(ended, &mut self.state)
    }
}

/// Resolves once the gateway has drained long enough that further datagrams should go to another
/// gateway.
async fn drained(shared: &WorkerState) {
    shared.flows.reached(DrainPhase::Stopping).await;
    sleep(limits::UDP_DRAIN_TIME).await;
}
