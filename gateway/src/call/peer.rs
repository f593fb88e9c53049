//! What a stream of a peer gateway must pass before it is served: room, time, and a caller that the
//! peer may speak for.

use rialto_core::authorize::{self, Caller};
use rialto_core::choose;
use rialto_core::refusal::Rejection;

use crate::metrics::{Side, SideReason};
use crate::observe::Flow;
use crate::shared::{FlowGuard, Shared, Tables};
use crate::tunnel::header::{Answer, Open, Refusal, RefusalCode};
use crate::tunnel::pool::PeerId;
use crate::tunnel::{RecvStream, ResetCode, SendStream};

/// A stream whose header was read and whose caller is believed.
pub(crate) struct Admitted {
    pub(crate) guard: FlowGuard,
    pub(crate) open: Open,
    pub(crate) caller: Caller,
}

pub(crate) fn admit(shared: &Shared, peer: &PeerId, open: Open) -> Result<Admitted, Refusal> {
    let guard = enter(shared)?;
    let tables = shared.tables();
    if !tables.local.is_told() {
        // Another gateway of this cluster may know its endpoints.
        let text = "the gateway has just started and knows no endpoints yet";
        return Err(Refusal::new(RefusalCode::Overloaded, text));
    }
    let caller = believe(&tables, peer, &open)?;
    Ok(Admitted { guard, open, caller })
}

/// Counts a peer's flow in, if there is room and time for it.
pub(crate) fn enter(shared: &Shared) -> Result<FlowGuard, Refusal> {
    if shared.is_draining() {
        return Err(Refusal::new(RefusalCode::Draining, "the gateway is stopping"));
    }
    let too_many = || Refusal::new(RefusalCode::Overloaded, "too many flows are open");
    shared.enter(Side::Far).ok_or_else(too_many)
}

/// The caller, if the peer may speak for it.
pub(crate) fn believe(tables: &Tables, peer: &PeerId, open: &Open) -> Result<Caller, Refusal> {
    let stated = open.caller.clone();
    authorize::check_caller(&tables.snapshot, &peer.cluster, stated).map_err(|refusal| {
        // A gateway with a good certificate lies: somebody has to look at that cluster.
        tracing::warn!(%peer, reason = %refusal, "caller stated by a peer is not believed");
        convert(&refusal)
    })
}

/// A decision of `core`, as it is told to the peer.
fn convert(refusal: &choose::Refusal) -> Refusal {
    Refusal::new(RefusalCode::of(refusal.code), refusal.text.clone())
}

/// Counts and answers what is refused before it is a flow.
pub(crate) async fn turn_away(
    shared: &Shared,
    peer: &PeerId,
    send: &mut SendStream,
    recv: &mut RecvStream,
    refusal: Refusal,
) {
    let labels = SideReason { side: Side::Far, reason: refusal.code.label() };
    shared.metrics().refusals.get_or_create(&labels).inc();
    tracing::debug!(%peer, %refusal, "stream refused");
    refuse(send, recv, refusal).await;
}

/// The same for a connection or a flow of datagrams, which counts it.
pub(crate) async fn refuse_flow(
    flow: &mut Flow,
    send: &mut SendStream,
    recv: &mut RecvStream,
    rejection: Rejection,
) {
    flow.fail(rejection.refusal.code(), rejection.refusal.label());
    refuse(send, recv, rejection.into()).await;
}

/// Answers that nothing was delivered.
async fn refuse(send: &mut SendStream, recv: &mut RecvStream, refusal: Refusal) {
    recv.stop(ResetCode::Cancelled);
    let answer = Answer::Refused(refusal).encode();
    // Who no longer listens needs no answer.
    if send.write_chunk(answer).await.is_ok() {
        let _ = send.finish();
    }
}
