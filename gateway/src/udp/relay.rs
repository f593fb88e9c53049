//! Both directions of a flow, between any two ends.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use super::life::Life;
use super::sieve::Sieve;
use crate::limits;
use crate::tunnel::StreamError;
use crate::udp_flows::FlowSlot;

/// One end of a flow.
pub(super) trait End {
    /// Takes what has come from there; `false` if nothing more will.
    fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        into: &mut Vec<Bytes>,
    ) -> Poll<Result<bool, Broken>>;

    /// Hands over what fits; the rest is dropped.
    fn send(&mut self, context: &mut Context<'_>, datagrams: &[Bytes]) -> Result<(), Broken>;

    /// The flow's place among the worker's flows, at the end that faces the client.
    fn slot(&self) -> Option<&FlowSlot> {
        None
    }

    /// Goes on with what was taken in part.
    fn flush(&mut self, _context: &mut Context<'_>) -> Result<(), Broken> {
        Ok(())
    }
}

/// Why an end is of no more use.
#[derive(Debug, thiserror::Error)]
pub(super) enum Broken {
    /// Nobody listens at the endpoint: its host has said so (ICMP).
    #[error("the endpoint takes no datagrams")]
    Endpoint(#[source] io::Error),
    #[error("the stream to the other gateway broke")]
    Stream(#[source] StreamError),
}

/// Why a flow is at an end, or at one with its endpoint.
#[derive(Debug)]
pub(super) enum Ended {
    Silent,
    /// The client's end is gone.
    Client,
    /// The service's end is gone; another may go on.
    Service(Option<Broken>),
}

/// Passes datagrams until an end is gone, or both are silent. `is_current` says whether the
/// service's end may get more: it is asked before each batch.
pub(super) async fn relay(
    client: &mut impl End,
    service: &mut impl End,
    life: &mut Life,
    sieve: &Sieve<'_>,
    is_current: impl Fn() -> bool,
) -> Ended {
    let mut batch = Vec::new();
    let mut silence = pin!(sleep_until(life.end()));
    poll_fn(|context| {
        let mut turns = 0;
        loop {
            let turn = match turn(client, service, life, sieve, &is_current, &mut batch, context) {
                Ok(turn) => turn,
                Err(ended) => return Poll::Ready(ended),
            };
            if turn.is_pending() {
                break;
            }
            turns += 1;
            if turns == limits::UDP_TURNS_MAX {
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
        if let Err(broken) = service.flush(context) {
            return Poll::Ready(Ended::Service(Some(broken)));
        }
        if client.flush(context).is_err() {
            return Poll::Ready(Ended::Client);
        }
        // An evicted flow ends only here, after it has passed on all that it had received.
        if let Some(slot) = client.slot() {
            if slot.is_evicted() {
                return Poll::Ready(Ended::Silent);
            }
            slot.update(life.last_active(), life.end(), context.waker());
        }
        // An answer may have made the silence that ends the flow shorter.
        if life.end() < silence.deadline() {
            silence.as_mut().reset(life.end());
        }
        while silence.as_mut().poll(context).is_ready() {
            let end = life.end();
            if end <= Instant::now() {
                return Poll::Ready(Ended::Silent);
            }
            silence.as_mut().reset(end);
        }
        Poll::Pending
    })
    .await
}

/// Passes what has come from either end; pending if nothing has.
fn turn(
    client: &mut impl End,
    service: &mut impl End,
    life: &mut Life,
    sieve: &Sieve<'_>,
    is_current: &impl Fn() -> bool,
    batch: &mut Vec<Bytes>,
    context: &mut Context<'_>,
) -> Result<Poll<()>, Ended> {
    let mut turn = Poll::Pending;
    match client.poll_receive(context, batch) {
        Poll::Ready(Ok(is_open)) => {
            sieve.questions(&life.limited, batch);
            if !batch.is_empty() {
                life.ask(batch);
                if !is_current() {
                    return Err(Ended::Service(None));
                }
                let sent = service.send(context, &life.unheard);
                sent.map_err(|broken| Ended::Service(Some(broken)))?;
            }
            if !is_open {
                return Err(Ended::Client);
            }
            turn = Poll::Ready(());
        }
        Poll::Ready(Err(_)) => return Err(Ended::Client),
        Poll::Pending => {}
    }
    match service.poll_receive(context, batch) {
        Poll::Ready(Ok(is_open)) => {
            // The other gateway closed an idle flow in order: it has delivered everything.
            if !is_open && batch.is_empty() && life.is_idle() {
                return Err(Ended::Silent);
            }
            sieve.answers(&life.limited, batch);
            life.answer(batch);
            let sent = client.send(context, batch);
            batch.clear();
            sent.map_err(|_| Ended::Client)?;
            if !is_open {
                return Err(Ended::Service(None));
            }
            turn = Poll::Ready(());
        }
        Poll::Ready(Err(broken)) => return Err(Ended::Service(Some(broken))),
        Poll::Pending => {}
    }
    Ok(turn)
}
