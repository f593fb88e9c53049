//! A flow of datagrams at its source gateway.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::task::{Context, Waker};

use rialto_core::retry::{Failure, Kind, Retries};
use rialto_core::{authorize, choose};
use rialto_types::format::Format;
use tokio::time::timeout;

use super::client::Client;
use super::endpoint::Endpoint;
use super::life::Life;
use super::relay::{End, relay};
use super::sieve::{Between, Sieve};
use super::stream::Stream;
use crate::call::outbound::{Forward, Outbound, ToPeer};
use crate::call::{Failed, Protocol, ToEndpoint};
use crate::limits;
use crate::observe::Flow;
use crate::shared::{Ask, Shared};
use crate::tunnel::datagrams::DatagramSender;
use crate::tunnel::header::{Mode, RefusalCode};
use crate::tunnel::pool::Opened;

/// Serves a client's flow to its end.
pub(crate) async fn serve(shared: Shared, mut client: Client) {
    let source = client.source;
    let caller = shared.look(|it| authorize::local_caller(&it.snapshot, &it.local, source));
    let service = client.service.clone();
    let port = client.port;
    // A flow that comes back after a silence, or to another gateway, finds its endpoint again.
    let draw = draw_of(client.address());
    let id = u128::from(rand::random::<u64>()) << 64 | u128::from(draw);
    let mut flow = Flow::near(caller, source, service.clone(), port, id).of_datagrams();
    let mut life = Life::new();
    let mut first = Vec::new();
    let _ = client.poll_receive(&mut Context::from_waker(Waker::noop()), &mut first);
    life.ask(&mut first);
    let outbound = Outbound {
        shared: &shared,
        flow: &mut flow,
        ask: Ask { service: &service, port, flow: choose::Flow::Udp, caller: source, draw },
        request: None,
        routed_by: None,
        time_max: None,
        retries: Retries::new(Kind::Flow, draw),
    };
    let mut sender = Sender { shared: &shared, client, life };
    let stopped = outbound.run(&mut sender).await.err().map(|stopped| stopped.into_rejection());
    if let Some(rejection) = &stopped {
        flow.fail(rejection.code, rejection.reason);
    }
    flow.bytes = sender.life.bytes;
    flow.end(&shared);
    if stopped.is_some() {
        let _ = timeout(limits::UDP_REFUSED_TIME, sender.client.ignored()).await;
    }
}

/// The same in every process.
fn draw_of(client: SocketAddr) -> u64 {
    let mut hasher = DefaultHasher::new();
    client.hash(&mut hasher);
    hasher.finish()
}

struct Sender<'a> {
    shared: &'a Shared,
    client: Client,
    life: Life,
}

impl<'a> Sender<'a> {
    /// The datagrams that began the flow meet the policies once, as later ones do in the relay.
    fn sieve<'s>(&mut self, flow: &'s Flow, between: Between) -> Sieve<'s>
    where
        'a: 's,
    {
        let sieve = Sieve::new(self.shared, flow, between);
        if flow.attempts == 1 {
            sieve.questions(&self.life.limited, &mut self.life.unheard);
        }
        sieve
    }
}

impl Protocol for Sender<'_> {
    type Done = ();

    async fn to_endpoint(&mut self, attempt: &ToEndpoint<'_>) -> Result<(), Failed> {
        let shared = self.shared;
        let sieve = self.sieve(attempt.flow, Between::ClientAndEndpoint);
        let mut endpoint = Endpoint::connect(shared, attempt.address, &self.life.unheard)?;
        self.life.counter = Some(attempt.flow.counter(shared.traffic()));
        let is_current = || super::is_current(shared, attempt);
        let ended =
            relay(&mut self.client, &mut endpoint, &mut self.life, &sieve, is_current).await;
        super::conclude(ended, &mut self.life)
    }
}

impl Forward for Sender<'_> {
    async fn to_peer(&mut self, attempt: &ToPeer<'_>) -> Result<(), Failed> {
        let sieve = self.sieve(attempt.flow, Between::ClientAndPeer);
        if !self.shared.pool().reads(attempt.peer, Format::FIFTH) {
            return Err(Failed::new(Failure::Refused(RefusalCode::NotUnderstood), "peer_too_old"));
        }
        let mut stream = tokio::select! {
            opened = open(attempt, &self.life) => opened?,
            () = self.client.closed() => return Ok(()),
        };
        self.life.counter = Some(attempt.flow.counter(self.shared.traffic()));
        let ended = relay(&mut self.client, &mut stream, &mut self.life, &sieve, || true).await;
        stream.finish();
        super::conclude(ended, &mut self.life)
    }
}

/// Opens the flow at the peer, with the datagrams that nobody has answered yet.
async fn open(attempt: &ToPeer<'_>, life: &Life) -> Result<Stream, Failed> {
    let opened = attempt.open(&attempt.flow.header(Mode::Udp, attempt.chosen)).await?;
    let Opened { send, mut recv, connection } = opened;
    recv.expect_beside();
    let mut sender = DatagramSender::new(send);
    if sender.send_first(&life.unheard).await.is_err() {
        return Err(Failed::new(Failure::NotAccepted, "broken"));
    }
    attempt.accepted(&mut recv, &connection).await?;
    Ok(Stream::new(sender, recv))
}
