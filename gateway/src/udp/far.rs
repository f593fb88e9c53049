//! A flow of datagrams at its destination gateway.

use tokio::time::sleep;

use super::endpoint::Endpoint;
use super::life::Life;
use super::relay::{Ended, relay};
use super::sieve::{Between, Sieve};
use super::stream::Stream;
use crate::call::inbound::Inbound;
use crate::call::peer::{self, Admitted};
use crate::call::{Failed, Protocol, ToEndpoint};
use crate::limits;
use crate::observe::Flow;
use crate::shared::Shared;
use crate::tunnel::datagrams::DatagramSender;
use crate::tunnel::header::Answer;
use crate::tunnel::{RecvStream, SendStream};

/// Serves a peer's stream to its end.
pub(crate) async fn serve(
    shared: &Shared,
    admitted: Admitted,
    send: SendStream,
    mut recv: RecvStream,
) {
    let Admitted { guard: _guard, open, caller } = admitted;
    recv.expect_beside();
    let mut flow = Flow::far(caller, &open);
    let mut peer = Peer { shared, unanswered: Some((send, recv)), stream: None, life: Life::new() };
    let inbound = Inbound { shared, flow: &mut flow, open: &open, request: None };
    match inbound.run(&mut peer).await {
        Ok(()) => peer.stream.into_iter().for_each(Stream::finish),
        // A stream that was accepted is reset by its drop, and the source gateway chooses again.
        Err(stopped) => {
            let rejection = stopped.into_rejection();
            match &mut peer.unanswered {
                Some((send, recv)) => peer::refuse_flow(&mut flow, send, recv, rejection).await,
                None => flow.fail(rejection.code, rejection.reason),
            }
        }
    }
    flow.bytes = peer.life.bytes;
    flow.end(shared);
}

struct Peer<'a> {
    shared: &'a Shared,
    /// The stream until the flow is accepted.
    unanswered: Option<(SendStream, RecvStream)>,
    stream: Option<Stream>,
    life: Life,
}

impl Protocol for Peer<'_> {
    type Done = ();

    async fn to_endpoint(&mut self, attempt: &ToEndpoint<'_>) -> Result<(), Failed> {
        let shared = self.shared;
        let mut endpoint = Endpoint::connect(shared, attempt.address, &self.life.unheard)?;
        if let Some((mut send, recv)) = self.unanswered.take()
            && send.write_chunk(Answer::Accepted.encode()).await.is_ok()
        {
            self.stream = Some(Stream::inbound(shared, DatagramSender::new(send), recv));
        }
        let Some(stream) = &mut self.stream else { return Ok(()) };
        let sieve = Sieve::new(shared, attempt.flow, Between::PeerAndEndpoint);
        let is_current = || super::is_current(shared, attempt);
        let ended = tokio::select! {
            ended = relay(stream, &mut endpoint, &mut self.life, &sieve, is_current) => ended,
            () = leaving(shared) => Ended::Silent,
        };
        super::conclude(ended, &mut self.life)
    }
}

/// Resolves when what comes from now on is for another gateway.
async fn leaving(shared: &Shared) {
    shared.draining().await;
    sleep(limits::UDP_DRAIN_TIME).await;
}
