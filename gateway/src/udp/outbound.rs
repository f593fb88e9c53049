//! Serves a UDP flow at the source gateway.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::task::{Context, Waker};

use rialto_gateway_tunnel::TunnelConnection;
use rialto_gateway_tunnel::datagrams::DatagramSender;
use rialto_gateway_tunnel::header::{RefusalCode, StreamMode};
use rialto_gateway_tunnel::pool::OpenedStream;
use rialto_routing::choose::FlowKind;
use rialto_routing::failure::retry::AttemptFailure;
use rialto_types::format::Format;
use tokio::time::timeout;

use super::client::UdpClient;
use super::endpoint::UdpEndpoint;
use super::filter::{DatagramFilter, RelayPosition};
use super::relay::{DatagramIo, relay};
use super::state::UdpFlowState;
use super::stream::UdpTunnelStream;
use crate::call::outbound::{PeerAttempt, PeerProtocol, run_flow};
use crate::call::permit::Grant;
use crate::call::select::TargetQuery;
use crate::call::{AttemptError, CallAbort, CallProtocol, EndpointAttempt};
use crate::limits;
use crate::observe::FlowInfo;
use crate::shared::WorkerState;

/// Serves a client's flow until it ends.
pub(crate) async fn serve(shared: &WorkerState, mut client: UdpClient, grant: Option<&dyn Grant>) {
    let source = client.source;
    let caller = shared.tables.new_caller(source);
    let service = client.service.clone();
    let endpoint = client.listener.endpoint.clone();
    let port = client.port;
    // Hash the client, so that it gets the same endpoint after an idle timeout or through another
    // gateway.
    let draw = hash_client(client.address());
    let id = u128::from(rand::random::<u64>()) << 64 | u128::from(draw);
    let mut flow = FlowInfo::outbound(caller, source, service.clone(), port, id).with_udp();
    let mut state = UdpFlowState::new();
    let mut first = Vec::new();
    let _ = client.poll_receive(&mut Context::from_waker(Waker::noop()), &mut first);
    state.record_requests(&mut first);
    let endpoint = endpoint.as_ref();
    let query = TargetQuery {
        service: &service,
        endpoint,
        port,
        flow: FlowKind::Udp,
        caller: source,
        draw,
    };
    let mut sender = OutboundUdp { shared, client, state };
    let served = run_flow(shared, &mut flow, query, grant, &mut sender);
    let stopped = served.await.err().map(CallAbort::into_rejection);
    if let Some(rejection) = &stopped {
        flow.record_error((rejection.code, rejection.reason), &rejection.text, shared);
    }
    flow.bytes = sender.state.bytes;
    flow.end(shared);
    if stopped.is_some() {
        let _ = timeout(limits::UDP_REFUSED_TIME, sender.client.discard_until_closed()).await;
    }
}

/// A hash that is the same in every process.
fn hash_client(client: SocketAddr) -> u64 {
    let mut hasher = DefaultHasher::new();
    client.hash(&mut hasher);
    hasher.finish()
}

struct OutboundUdp<'a> {
    shared: &'a WorkerState,
    client: UdpClient,
    state: UdpFlowState,
}

impl<'a> OutboundUdp<'a> {
    /// Creates the attempt's filter. The first attempt also applies it to the flow's initial
    /// datagrams; the relay filters later ones.
    fn start_filter<'s>(
        &mut self,
        flow: &'s FlowInfo,
        position: RelayPosition,
    ) -> DatagramFilter<'s>
    where
        'a: 's,
    {
        let filter = DatagramFilter::new(self.shared, flow, position);
        if flow.attempts == 1 {
            filter.filter_requests(&self.state.limiter, &mut self.state.replay);
        }
        filter
    }
}

impl CallProtocol for OutboundUdp<'_> {
    type Done = ();

    async fn proxy_to_endpoint(
        &mut self,
        attempt: &EndpointAttempt<'_>,
    ) -> Result<(), AttemptError> {
        let shared = self.shared;
        let filter = self.start_filter(attempt.flow, RelayPosition::ClientAndEndpoint);
        let mut endpoint = UdpEndpoint::connect(shared, attempt, &self.state.replay)?;
        self.state.counter = Some(attempt.flow.traffic_counter(&shared.telemetry.traffic));
        let is_current = || super::is_endpoint_current(shared, attempt);
        let ended =
            relay(&mut self.client, &mut endpoint, &mut self.state, &filter, is_current).await;
        super::finish_attempt(ended, &mut self.state)
    }
}

impl PeerProtocol for OutboundUdp<'_> {
    async fn proxy_to_peer(&mut self, attempt: &PeerAttempt<'_>) -> Result<(), AttemptError> {
        let filter = self.start_filter(attempt.flow, RelayPosition::ClientAndPeer);
        if !self.shared.pool.supports(attempt.peer, Format::FIFTH) {
            let failure = AttemptFailure::Refused(RefusalCode::NotUnderstood);
            return Err(AttemptError::new(failure, "peer_too_old"));
        }
        let (mut stream, connection) = tokio::select! {
            opened = open_peer_flow(attempt, &self.state) => opened?,
            () = self.client.closed() => return Ok(()),
        };
        self.state.counter = Some(attempt.flow.traffic_counter(&self.shared.telemetry.traffic));
        // Datagrams do not wait out an outage.
        let is_current = || !connection.is_stalled();
        let ended =
            relay(&mut self.client, &mut stream, &mut self.state, &filter, is_current).await;
        stream.finish();
        super::finish_attempt(ended, &mut self.state)
    }
}

/// Opens the flow at the peer and sends the datagrams that have no response yet.
async fn open_peer_flow(
    attempt: &PeerAttempt<'_>,
    state: &UdpFlowState,
) -> Result<(UdpTunnelStream, TunnelConnection), AttemptError> {
    let opened = attempt.open(StreamMode::Udp, None).await?;
    let OpenedStream { send, mut recv, connection } = opened;
    recv.expect_datagrams();
    let mut sender = DatagramSender::new(send);
    if sender.send_first(&state.replay).await.is_err() {
        return Err(AttemptError::new(AttemptFailure::NotAccepted, "broken"));
    }
    attempt.wait_accepted(&mut recv, &connection, || true).await?;
    Ok((UdpTunnelStream::new(sender, recv), connection))
}
