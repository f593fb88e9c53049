//! Admission of a stream from a peer gateway. The gateway must have capacity and not be draining,
//! and the peer must be allowed to vouch for the caller.

use rialto_gateway_tunnel::header::{OpenHeader, OpenResponse, RefusalCode, StreamRefusal};
use rialto_gateway_tunnel::pool::PeerId;
use rialto_gateway_tunnel::{RecvStream, ResetCode, SendStream};
use rialto_routing::authorize::{self, CallerInfo};
use rialto_routing::failure::refusal::Rejection;

use crate::metrics::Side;
use crate::observe::FlowInfo;
use crate::shared::{FlowGuard, Tables, WorkerState};

/// A stream whose header was read and whose caller is verified.
pub(crate) struct AdmittedStream {
    pub(crate) guard: FlowGuard,
    pub(crate) open: OpenHeader,
    pub(crate) caller: CallerInfo,
}

pub(crate) fn admit(
    shared: &WorkerState,
    peer: &PeerId,
    open: OpenHeader,
) -> Result<AdmittedStream, StreamRefusal> {
    let guard = acquire_flow(shared)?;
    let tables = shared.tables.current();
    if !tables.local.is_from_agent() {
        // Another gateway of this cluster may know its endpoints.
        let text = "the gateway has just started and has no endpoints yet";
        return Err(StreamRefusal::new(RefusalCode::Overloaded, text));
    }
    if peer.cluster == tables.local.cluster {
        let text = "a gateway only relays for the edges of its own cluster";
        return Err(StreamRefusal::new(RefusalCode::Denied, text));
    }
    let caller = verify_caller(&tables, peer, &open)?;
    Ok(AdmittedStream { guard, open, caller })
}

/// Registers an inbound flow, unless the gateway is draining or at its flow limit.
pub(crate) fn acquire_flow(shared: &WorkerState) -> Result<FlowGuard, StreamRefusal> {
    if shared.flows.refuses_peers() {
        return Err(StreamRefusal::new(RefusalCode::Draining, "the gateway is stopping"));
    }
    let too_many = || StreamRefusal::new(RefusalCode::Overloaded, "too many flows are open");
    shared.flows.track(Side::Far).ok_or_else(too_many)
}

/// Returns the caller if the peer may vouch for it.
pub(crate) fn verify_caller(
    tables: &Tables,
    peer: &PeerId,
    open: &OpenHeader,
) -> Result<CallerInfo, StreamRefusal> {
    let claimed = open.caller.clone();
    let verified = authorize::verify_edge_caller(peer.edge.as_ref(), claimed.as_ref())
        .and_then(|()| authorize::verify_peer_caller(&tables.snapshot, &peer.cluster, claimed));
    verified.map(|it| CallerInfo { has_certificate: open.has_certificate, ..it }).map_err(
        |refusal| {
            // An authenticated gateway claims a false identity; an operator should investigate that
            // cluster.
            tracing::warn!(%peer, reason = %refusal, "caller identity claimed by a peer is not \
             trusted");
            StreamRefusal::new(RefusalCode::from_code(refusal.code), refusal.text)
        },
    )
}

/// Refuses a stream that has no flow yet, and counts the refusal.
pub(crate) async fn refuse_stream(
    shared: &WorkerState,
    peer: &PeerId,
    send: &mut SendStream,
    recv: &mut RecvStream,
    refusal: StreamRefusal,
) {
    shared.metrics.count_refusal(Side::Far, refusal.code.label());
    tracing::debug!(%peer, %refusal, "stream refused");
    refuse(send, recv, refusal).await;
}

/// Refuses a TCP or UDP flow. The flow counts the refusal when it ends.
pub(crate) async fn refuse_flow(
    flow: &mut FlowInfo,
    send: &mut SendStream,
    recv: &mut RecvStream,
    rejection: Rejection,
) {
    flow.record_failure(rejection.refusal.code(), rejection.refusal.label());
    refuse(send, recv, rejection.into()).await;
}

/// Tells the peer that nothing was delivered.
pub(crate) async fn refuse(send: &mut SendStream, recv: &mut RecvStream, refusal: StreamRefusal) {
    recv.stop(ResetCode::Cancelled);
    let reply = OpenResponse::Refused(refusal).encode();
    // A write error means that the peer no longer waits for the reply.
    if send.write_chunk(reply).await.is_ok() {
        let _ = send.finish();
    }
}
