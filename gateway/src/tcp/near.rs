//! Near the client: a local workload's connection on its way to an endpoint, here or through a peer
//! gateway.

use std::net::{IpAddr, SocketAddr};

use crate::limits;
use rialto_core::authorize::{self, Operation};
use rialto_core::breaker::Entered;
use rialto_core::choose;
use rialto_core::fault::{self, Drawn, End};
use rialto_types::error::{Chain, Code};
use rialto_types::id::ServiceName;
use rialto_wire::identity;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use super::copy::{self, Counts, Passed};
use super::detection::{Detection, Server};
use super::server_name::Asked;
use super::{connect, enter};
use crate::ingress::Near;
use crate::observe::{Bytes, Flow};
use crate::shared::{Ask, Attempts, Chosen, Shared, Tables, Target, Tried};
use crate::socket::reset;
use crate::throttle::Throttle;
use crate::tunnel::header::{self, Answer, Mode, Retry};
use crate::tunnel::pool::{Opened, PeerId};

/// Serves a local workload's connection to its end. With `detection`, the client has been silent
/// so far, and the connection is returned untouched if it may still carry HTTP.
pub(crate) async fn serve(
    shared: Shared,
    near: Near,
    detection: Option<&Detection>,
) -> Option<Near> {
    let Near { mut stream, source, service, port } = near;
    let tables = shared.tables();
    let caller = authorize::local_caller(&tables.snapshot, &tables.local, source.ip());
    let flow = Flow::near(caller, source.ip(), service.clone(), port, rand::random());
    let asked = match choose::reads_server_name(&tables.snapshot, &service, port) {
        true => Asked::read(&mut stream).await,
        false => Asked::default(),
    };
    let mut attempt = Attempt {
        shared: &shared,
        service: &service,
        port,
        caller: source.ip(),
        server_name: asked.name.as_deref(),
        draw: rand::random(),
        attempts: Attempts::default(),
        flow,
        deadline: Instant::now() + limits::FLOW_OPEN_TIME_MAX,
        entered: None,
    };
    let mut placed = attempt.place(&mut stream).await;
    let (mut flow, entered) = (attempt.flow, attempt.entered);
    if let Some(detection) = detection
        && detection.may_be_http(&shared, &stream, placed.as_mut().map(Placed::server)).await
    {
        flow.end(&shared);
        return Some(Near { stream, source, service, port });
    }
    let counter = flow.counter(shared.traffic());
    let (read, written) = counter.bytes();
    let counts = Counts {
        read: Passed::told_to(read),
        written: Passed::told_to(written),
        idle_max: entered.as_ref().and_then(|entered| entered.idle_max),
        throttle: matches!(placed, Some(Placed::Endpoint(_)))
            .then(|| Throttle { shared: &shared, call: flow.metered() }),
    };
    let outcome = match placed {
        Some(Placed::Endpoint(mut endpoint)) => match asked.repeat(&mut endpoint).await {
            Ok(()) => copy::between(shared.scratch(), &mut stream, &mut endpoint, &counts).await,
            Err(error) => Err(copy::Broken::Socket(error)),
        },
        Some(Placed::Peer(Opened { mut send, mut recv, .. })) => {
            match asked.repeat_through(&mut send, &mut recv).await {
                Ok(()) => {
                    let (send, recv) = (&mut send, &mut recv);
                    copy::through(shared.scratch(), &mut stream, send, recv, &counts).await
                }
                Err(error) => Err(copy::Broken::Socket(error)),
            }
        }
        None => {
            reset(&stream);
            Ok(())
        }
    };
    flow.bytes = Bytes { from_client: counts.read.total(), to_client: counts.written.total() };
    if let Err(broken) = outcome {
        tracing::debug!(error = %Chain(&broken), "flow broke off");
        flow.fail(Code::UpstreamFailed, broken.label());
    }
    flow.end(&shared);
    None
}

/// Where a near flow found its place.
#[expect(clippy::large_enum_variant, reason = "made once per flow, for which a box costs more")]
enum Placed {
    Endpoint(TcpStream),
    Peer(Opened),
}

impl Placed {
    fn server(&mut self) -> Server<'_> {
        match self {
            Self::Endpoint(endpoint) => Server::Endpoint(endpoint),
            Self::Peer(opened) => Server::Peer(&mut opened.recv),
        }
    }
}

/// A near flow on its way to its place.
struct Attempt<'a> {
    shared: &'a Shared,
    service: &'a ServiceName,
    port: u16,
    caller: IpAddr,
    /// The one that the client asks for in TLS, where a route looks at it.
    server_name: Option<&'a str>,
    draw: u64,
    attempts: Attempts,
    flow: Flow,
    deadline: Instant,
    /// What it takes of the service's room here.
    entered: Option<Entered>,
}

impl Attempt<'_> {
    async fn place(&mut self, client: &mut TcpStream) -> Option<Placed> {
        // The last stream that met silence, kept in case that nobody else can serve.
        let mut silent: Option<(Opened, PeerId)> = None;
        let mut is_disturbed = false;
        for _ in 0..limits::FLOW_ATTEMPTS_MAX {
            let tables = self.shared.tables();
            let chosen = match self.choose(&tables).await {
                Ok(chosen) => chosen,
                Err(refusal) => {
                    if let Some((opened, peer)) = silent.take() {
                        match self.wait_on(opened, &peer).await {
                            Tries::Accepted(opened) => return Some(Placed::Peer(opened)),
                            Tries::Nowhere => return None,
                            Tries::Silent(_) | Tries::Elsewhere => continue,
                        }
                    }
                    let is_first = self.attempts.tried().is_empty();
                    let reason = if is_first { "no_choice" } else { "all_tried" };
                    self.flow.fail(refusal.code, reason);
                    return None;
                }
            };
            if !std::mem::replace(&mut is_disturbed, true)
                && self.disturb(&tables, &chosen, client).await
            {
                return None;
            }
            match &chosen.target {
                Target::Local(endpoint) => {
                    if let Some(stream) = self.try_endpoint(&tables, &chosen, *endpoint).await? {
                        return Some(Placed::Endpoint(stream));
                    }
                }
                Target::Remote(peer) => match self.try_peer(&chosen, peer).await {
                    Tries::Accepted(opened) => return Some(Placed::Peer(opened)),
                    Tries::Silent(opened) => {
                        if let Some((_, before)) = silent.replace((opened, peer.clone())) {
                            self.attempts.doubt(Tried::Gateway(before));
                        }
                    }
                    Tries::Elsewhere => {}
                    Tries::Nowhere => return None,
                },
            }
            if Instant::now() >= self.deadline {
                break;
            }
        }
        self.flow.fail(Code::NoHealthyEndpoint, "attempts_used_up");
        None
    }

    /// Lets the flow wait on demand; whether it ends here.
    async fn disturb(&mut self, tables: &Tables, chosen: &Chosen, client: &mut TcpStream) -> bool {
        let (snapshot, backend, now) = (&tables.snapshot, &chosen.backend, identity::now());
        let (caller, draw) = (self.flow.caller(), rand::random());
        let drawn = fault::drawn(snapshot, self.service, backend, caller, now, draw);
        let Some(Drawn { delay, end }) = drawn else { return false };
        if end == Some(End::Lost) {
            let _ = timeout(delay, tokio::io::copy(client, &mut tokio::io::sink())).await;
        } else {
            tokio::time::sleep(delay).await;
        }
        self.deadline += delay;
        if end.is_some() {
            self.flow.fail(Code::FaultOnDemand, "fault");
        }
        end.is_some()
    }

    async fn choose(&mut self, tables: &Tables) -> Result<Chosen, rialto_core::choose::Refusal> {
        let ask = Ask {
            service: self.service,
            port: self.port,
            flow: choose::Flow::Tcp { server_name: self.server_name },
            caller: self.caller,
            draw: self.draw,
        };
        let chosen = self.shared.choose_patiently(tables, &ask, &mut self.attempts).await;
        match &chosen {
            Ok(chosen) => {
                self.flow.route.clone_from(&chosen.route);
                self.flow.backend = Some(chosen.backend.clone());
            }
            Err(_) => self.flow.backend = Shared::wanted(tables, &ask),
        }
        chosen
    }

    /// `None` outside means that the flow is refused, inside that another place must be tried.
    async fn try_endpoint(
        &mut self,
        tables: &Tables,
        chosen: &Chosen,
        endpoint: SocketAddr,
    ) -> Option<Option<TcpStream>> {
        self.flow.tries_endpoint(tables, chosen.port, endpoint);
        let operation = Operation { service: self.service, backend: &chosen.backend, http: None };
        let verdict = authorize::authorize(&tables.snapshot, self.flow.caller(), &operation);
        if let Some(code) = verdict.code() {
            self.flow.fail(code, verdict.reason.label());
            return None;
        }
        if self.entered.is_none() {
            match enter(tables, &self.flow) {
                Ok(entered) => self.entered = Some(entered),
                Err((refusal, reason)) => {
                    self.flow.fail(refusal.code, reason);
                    return None;
                }
            }
        }
        match connect(self.shared, endpoint).await {
            Some(stream) => Some(Some(stream)),
            None => {
                self.shared.count_retry("connect_failed");
                self.attempts.exclude(Tried::Endpoint(endpoint));
                Some(None)
            }
        }
    }

    async fn try_peer(&mut self, chosen: &Chosen, peer: &PeerId) -> Tries {
        self.flow.tries_peer(peer);
        let mut opened = match self.shared.open(peer, &self.flow.header(Mode::Tcp, chosen)).await {
            Ok(opened) => opened,
            Err(error) => {
                tracing::debug!(%peer, error = %Chain(&error), "stream not opened");
                self.shared.count_retry("not_connected");
                self.attempts.doubt(Tried::Gateway(peer.clone()));
                return Tries::Elsewhere;
            }
        };
        let Opened { recv, connection, .. } = &mut opened;
        let answer = tokio::select! {
            biased;
            answer = header::read_answer(recv) => Some(answer),
            () = connection.unanswered() => None,
        };
        match answer {
            Some(answer) => self.take_answer(answer, opened, peer),
            None => {
                self.shared.suspect(peer);
                self.shared.count_retry("silence");
                self.attempts.exclude(Tried::Gateway(peer.clone()));
                Tries::Silent(opened)
            }
        }
    }

    /// Nobody else can serve: the one that met silence may only be slow.
    async fn wait_on(&mut self, mut opened: Opened, peer: &PeerId) -> Tries {
        let answer = timeout_at(self.deadline, header::read_answer(&mut opened.recv)).await;
        let Ok(answer) = answer else {
            self.flow.fail(Code::UpstreamTimeout, "silence");
            return Tries::Nowhere;
        };
        self.take_answer(answer, opened, peer)
    }

    fn take_answer(
        &mut self,
        answer: Result<Answer, header::ReadError>,
        opened: Opened,
        peer: &PeerId,
    ) -> Tries {
        let refusal = match answer {
            Ok(Answer::Accepted | Answer::Kept) => return Tries::Accepted(opened),
            Ok(Answer::Refused(refusal)) => refusal,
            Err(error) => {
                tracing::debug!(%peer, error = %Chain(&error), "stream broke before its answer");
                self.shared.count_retry("broken");
                self.attempts.doubt(Tried::Gateway(peer.clone()));
                return Tries::Elsewhere;
            }
        };
        tracing::debug!(%peer, %refusal, "flow refused by peer gateway");
        match refusal.code.retry() {
            Retry::Never => {
                self.flow.fail(refusal.code.code(), refusal.code.label());
                return Tries::Nowhere;
            }
            Retry::OtherGateway => self.attempts.exclude(Tried::Gateway(peer.clone())),
            Retry::OtherCluster => {
                self.attempts.exclude(Tried::Cluster(peer.cluster.clone()));
            }
        }
        self.shared.count_retry(refusal.code.label());
        Tries::Elsewhere
    }
}

/// How an attempt at a peer gateway went.
enum Tries {
    Accepted(Opened),
    Silent(Opened),
    Elsewhere,
    Nowhere,
}
