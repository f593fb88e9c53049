//! Near the client: a local workload's datagrams on their way to an endpoint, here or through a
//! peer gateway.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::task::{Context, Waker};

use rialto_core::authorize::{self, Caller, Operation};
use rialto_core::choose;
use rialto_types::error::{Chain, Code};
use rialto_types::format::Format;
use rialto_types::id::ServiceName;
use rialto_types::service::Transport;
use tokio::time::timeout;

use super::client::Client;
use super::endpoint::Endpoint;
use super::life::Life;
use super::relay::{End, Ended, relay};
use super::sieve::{Between, Sieve};
use super::stream::Stream;
use crate::limits;
use crate::observe::Flow;
use crate::shared::{Ask, Attempts, Chosen, Shared, Tables, Target, Tried};
use crate::tunnel::datagrams::DatagramSender;
use crate::tunnel::header::{self, Answer, Mode, Retry};
use crate::tunnel::pool::{Opened, PeerId};

/// Serves a client's flow to its end.
pub(crate) async fn serve(shared: Shared, mut client: Client) {
    let tables = shared.tables();
    let caller = authorize::local_caller(&tables.snapshot, &tables.local, client.source);
    let (service, port) = (client.service.clone(), client.port);
    // A flow that comes back after a silence, or to another gateway, finds its endpoint again.
    let draw = draw_of(client.address());
    let id = u128::from(rand::random::<u64>()) << 64 | u128::from(draw);
    let flow = Flow::near(caller, client.source, service, port, id).of_datagrams();
    let mut placing = Placing { shared: &shared, draw, attempts: Attempts::default(), flow };
    let mut life = Life::new();
    let mut first = Vec::new();
    let _ = client.poll_receive(&mut Context::from_waker(Waker::noop()), &mut first);
    life.ask(&mut first);
    let mut is_served = true;
    loop {
        let placed = tokio::select! {
            placed = placing.place(&client, &mut life) => placed,
            () = client.closed() => break,
        };
        let Some(placed) = placed else {
            is_served = false;
            break;
        };
        life.counter = Some(placing.flow.counter(shared.traffic()));
        let ended = match placed {
            Placed::Endpoint(mut endpoint, place) => {
                let (caller, dialled) = (placing.flow.caller(), client.service.clone());
                let is_current = || place.is_in(&shared.tables(), caller, &dialled);
                let sieve = Sieve::new(&shared, &placing.flow, Between::ClientAndEndpoint);
                relay(&mut client, &mut endpoint, &mut life, &sieve, is_current).await
            }
            Placed::Peer(mut stream) => {
                let sieve = Sieve::new(&shared, &placing.flow, Between::ClientAndPeer);
                let ended = relay(&mut client, &mut stream, &mut life, &sieve, || true).await;
                stream.finish();
                ended
            }
        };
        let Ended::Service(broken) = ended else { break };
        if let Some(broken) = broken {
            tracing::debug!(error = %Chain(&broken), "datagrams go elsewhere");
        }
        // Whoever has been heard sends again to a new flow.
        if life.unheard.is_empty() {
            break;
        }
        placing.leave(&mut life);
    }
    placing.flow.bytes = life.bytes;
    placing.flow.end(&shared);
    if !is_served {
        let _ = timeout(limits::UDP_REFUSED_TIME, client.ignored()).await;
    }
}

/// The same in every process.
fn draw_of(client: SocketAddr) -> u64 {
    let mut hasher = DefaultHasher::new();
    client.hash(&mut hasher);
    hasher.finish()
}

/// Where a flow found its place.
enum Placed {
    Endpoint(Endpoint, Place),
    Peer(Stream),
}

/// An endpoint as it was chosen.
struct Place {
    tables: Tables,
    chosen: Chosen,
    address: SocketAddr,
}

struct Placing<'a> {
    shared: &'a Shared,
    draw: u64,
    attempts: Attempts,
    flow: Flow,
}

impl Placing<'_> {
    /// The present place is of no use any more.
    fn leave(&mut self, life: &mut Life) {
        if std::mem::take(&mut life.is_answered) {
            // What failed before it served has had its time.
            self.attempts = Attempts::default();
        }
        self.shared.count_retry("datagrams_moved");
        if let Some(tried) = self.flow.tried() {
            self.attempts.doubt(tried);
        }
    }

    /// Finds who takes the flow, and gives it what was not heard yet.
    async fn place(&mut self, client: &Client, life: &mut Life) -> Option<Placed> {
        for _ in 0..limits::FLOW_ATTEMPTS_MAX {
            let tables = self.shared.tables();
            let ask = Ask {
                service: &client.service,
                port: client.port,
                flow: choose::Flow::Udp,
                caller: client.source,
                draw: self.draw,
            };
            let choice = self.shared.choose_patiently(&tables, &ask, &mut self.attempts).await;
            let chosen = match choice {
                Ok(chosen) => chosen,
                Err(refusal) => {
                    self.flow.backend = Shared::wanted(&tables, &ask);
                    let is_first = self.attempts.tried().is_empty();
                    self.flow.fail(refusal.code, if is_first { "no_choice" } else { "all_tried" });
                    return None;
                }
            };
            self.flow.route.clone_from(&chosen.route);
            self.flow.backend = Some(chosen.backend.clone());
            match chosen.target.clone() {
                Target::Local(address) => {
                    let place = Place { tables, chosen, address };
                    if let Some(endpoint) = self.try_endpoint(client, &place, life)? {
                        return Some(Placed::Endpoint(endpoint, place));
                    }
                }
                Target::Remote(peer) => {
                    if let Some(stream) = self.try_peer(&chosen, &peer, life).await? {
                        return Some(Placed::Peer(stream));
                    }
                }
            }
        }
        self.flow.fail(Code::NoHealthyEndpoint, "attempts_used_up");
        None
    }

    /// `None` outside means that the flow is refused, inside that another place must be tried.
    fn try_endpoint(
        &mut self,
        client: &Client,
        place: &Place,
        life: &mut Life,
    ) -> Option<Option<Endpoint>> {
        let Place { tables, chosen, address } = place;
        self.flow.tries_endpoint(tables, chosen.port, *address);
        let operation =
            Operation { service: &client.service, backend: &chosen.backend, http: None };
        let verdict = authorize::authorize(&tables.snapshot, self.flow.caller(), &operation);
        if let Some(code) = verdict.code() {
            self.flow.fail(code, verdict.reason.label());
            return None;
        }
        self.sift_first(life, Between::ClientAndEndpoint);
        let connected = Endpoint::connect(self.shared, *address, &life.unheard);
        if let Err(error) = &connected {
            tracing::debug!(%address, %error, "an endpoint takes no datagrams");
            self.shared.count_retry("connect_failed");
            self.attempts.exclude(Tried::Endpoint(*address));
        }
        Some(connected.ok())
    }

    async fn try_peer(
        &mut self,
        chosen: &Chosen,
        peer: &PeerId,
        life: &mut Life,
    ) -> Option<Option<Stream>> {
        self.flow.tries_peer(peer);
        self.sift_first(life, Between::ClientAndPeer);
        if !self.shared.pool().reads(peer, Format::FIFTH) {
            self.shared.count_retry("peer_too_old");
            self.attempts.exclude(Tried::Gateway(peer.clone()));
            return Some(None);
        }
        let opened = self.shared.open(peer, &self.flow.header(Mode::Udp, chosen)).await;
        let Opened { send, mut recv, connection } = match opened {
            Ok(opened) => opened,
            Err(error) => {
                tracing::debug!(%peer, error = %Chain(&error), "stream not opened");
                return self.pass_over(peer, "not_connected");
            }
        };
        recv.expect_beside();
        let mut sender = DatagramSender::new(send);
        if sender.send_first(&life.unheard).await.is_err() {
            return self.pass_over(peer, "broken");
        }
        let answer = tokio::select! {
            biased;
            answer = header::read_answer(&mut recv) => answer,
            () = connection.unanswered() => {
                self.shared.suspect(peer);
                return self.pass_over(peer, "silence");
            }
        };
        match answer {
            Ok(Answer::Accepted | Answer::Kept) => Some(Some(Stream::new(sender, recv))),
            Ok(Answer::Refused(refusal)) => {
                tracing::debug!(%peer, %refusal, "datagrams refused by peer gateway");
                let tried = match refusal.code.retry() {
                    Retry::Never => {
                        self.flow.fail(refusal.code.code(), refusal.code.label());
                        return None;
                    }
                    Retry::OtherGateway => Tried::Gateway(peer.clone()),
                    Retry::OtherCluster => Tried::Cluster(peer.cluster.clone()),
                };
                self.attempts.exclude(tried);
                self.shared.count_retry(refusal.code.label());
                Some(None)
            }
            Err(_) => self.pass_over(peer, "broken"),
        }
    }

    /// The datagrams that began the flow meet the policies once, as later ones do in the relay.
    fn sift_first(&self, life: &mut Life, between: Between) {
        if self.flow.attempts == 1 {
            Sieve::new(self.shared, &self.flow, between)
                .questions(&life.limited, &mut life.unheard);
        }
    }

    fn pass_over(&mut self, peer: &PeerId, reason: &'static str) -> Option<Option<Stream>> {
        self.shared.count_retry(reason);
        self.attempts.doubt(Tried::Gateway(peer.clone()));
        Some(None)
    }
}

impl Place {
    /// Whether the endpoint still is one of the service's, and the caller may still call it: a flow
    /// may go on for days.
    fn is_in(&self, tables: &Tables, caller: &Caller, dialled: &ServiceName) -> bool {
        let Chosen { backend, port, .. } = &self.chosen;
        let operation = Operation { service: dialled, backend, http: None };
        tables.is_same(&self.tables)
            || (choose::is_endpoint(&tables.local, backend, (Transport::Udp, *port), self.address)
                && authorize::authorize(&tables.snapshot, caller, &operation).allowed)
    }
}
