//! Relays a UDP flow in both directions between any two ends.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use rialto_gateway_tunnel::StreamError;
use tokio::time::{Instant, sleep_until};

use super::filter::DatagramFilter;
use super::state::UdpFlowState;
use crate::limits;
use crate::udp_flows::FlowSlot;

/// One end of a flow.
pub(super) trait DatagramIo {
    /// Appends the received datagrams to `into`. Returns `false` when this end has closed.
    fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        into: &mut Vec<Bytes>,
    ) -> Poll<Result<bool, UdpRelayError>>;

    /// Sends as many datagrams as possible without blocking, and drops the rest.
    fn send(&mut self, context: &mut Context<'_>, datagrams: &[Bytes])
    -> Result<(), UdpRelayError>;

    /// The flow's slot in the worker's flow limits. Only the client-facing end has one.
    fn slot(&self) -> Option<&FlowSlot> {
        None
    }

    /// Continues a partial send.
    fn flush(&mut self, _context: &mut Context<'_>) -> Result<(), UdpRelayError> {
        Ok(())
    }
}

/// Why one end of a flow failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum UdpRelayError {
    /// The endpoint's host reported that it is unreachable (ICMP).
    #[error("the endpoint is unreachable")]
    Endpoint(#[source] io::Error),
    #[error("the stream to the other gateway broke")]
    Stream(#[source] StreamError),
}

/// Why a relay ended.
#[derive(Debug)]
pub(super) enum RelayEnd {
    Idle,
    /// The client's end is gone.
    Client,
    /// The service's end is gone. The flow may fail over to another target.
    Service(Option<UdpRelayError>),
}

/// Relays datagrams until one end is gone or the flow is idle. `is_current` is checked before each
/// batch and says whether the service's end is still a valid target.
pub(super) async fn relay(
    client: &mut impl DatagramIo,
    service: &mut impl DatagramIo,
    state: &mut UdpFlowState,
    filter: &DatagramFilter<'_>,
    is_current: impl Fn() -> bool,
) -> RelayEnd {
    let mut batch = Vec::new();
    let mut idle = pin!(sleep_until(state.expires_at()));
    poll_fn(|context| {
        for turn in 1.. {
            match relay_once(client, service, state, filter, &is_current, &mut batch, context) {
                Err(ended) => return Poll::Ready(ended),
                Ok(Poll::Pending) => break,
                Ok(Poll::Ready(())) if turn < limits::UDP_TURNS_MAX => {}
                Ok(Poll::Ready(())) => {
                    context.waker().wake_by_ref();
                    return Poll::Pending;
                }
            }
        }
        if let Err(error) = service.flush(context) {
            return Poll::Ready(RelayEnd::Service(Some(error)));
        }
        if client.flush(context).is_err() {
            return Poll::Ready(RelayEnd::Client);
        }
        // An evicted flow ends only here, after it has forwarded everything that it received.
        if let Some(slot) = client.slot() {
            if slot.is_evicted() {
                return Poll::Ready(RelayEnd::Idle);
            }
            slot.update(state.last_active(), state.expires_at(), context.waker());
        }
        // A response may have shortened the idle timeout.
        if state.expires_at() < idle.deadline() {
            idle.as_mut().reset(state.expires_at());
        }
        while idle.as_mut().poll(context).is_ready() {
            let end = state.expires_at();
            if end <= Instant::now() {
                return Poll::Ready(RelayEnd::Idle);
            }
            idle.as_mut().reset(end);
        }
        Poll::Pending
    })
    .await
}

/// Forwards one batch in each direction. Returns `Pending` if neither end had data.
fn relay_once(
    client: &mut impl DatagramIo,
    service: &mut impl DatagramIo,
    state: &mut UdpFlowState,
    filter: &DatagramFilter<'_>,
    is_current: &impl Fn() -> bool,
    batch: &mut Vec<Bytes>,
    context: &mut Context<'_>,
) -> Result<Poll<()>, RelayEnd> {
    let mut turn = Poll::Pending;
    match client.poll_receive(context, batch) {
        Poll::Ready(Ok(is_open)) => {
            filter.filter_requests(&state.limiter, batch);
            if !batch.is_empty() {
                state.record_requests(batch);
                if !is_current() {
                    return Err(RelayEnd::Service(None));
                }
                let sent = service.send(context, &state.replay);
                sent.map_err(|error| RelayEnd::Service(Some(error)))?;
            }
            if !is_open {
                return Err(RelayEnd::Client);
            }
            turn = Poll::Ready(());
        }
        Poll::Ready(Err(_)) => return Err(RelayEnd::Client),
        Poll::Pending => {}
    }
    match service.poll_receive(context, batch) {
        Poll::Ready(Ok(is_open)) => {
            // The other gateway cleanly closed an idle flow, so it has delivered everything.
            if !is_open && batch.is_empty() && state.is_idle() {
                return Err(RelayEnd::Idle);
            }
            filter.filter_responses(&state.limiter, batch);
            state.record_responses(batch);
            let sent = client.send(context, batch);
            batch.clear();
            sent.map_err(|_| RelayEnd::Client)?;
            if !is_open {
                return Err(RelayEnd::Service(None));
            }
            turn = Poll::Ready(());
        }
        Poll::Ready(Err(error)) => return Err(RelayEnd::Service(Some(error))),
        Poll::Pending => {}
    }
    Ok(turn)
}
