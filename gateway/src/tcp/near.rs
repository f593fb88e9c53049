//! A TCP connection at its source gateway.

use std::cell::Cell;

use rialto_core::retry::{Kind, Retries};
use rialto_core::{authorize, choose};
use rialto_types::error::Code;
use tokio::net::TcpStream;

use super::copy::{self, Broken, Counts, Passed};
use super::detection::{Detection, Server};
use super::server_name::Asked;
use super::{Relayed, connect};
use crate::call::outbound::{Forward, Outbound, ToPeer};
use crate::call::{Failed, Hold, Protocol, Stopped, ToEndpoint};
use crate::ingress::Near;
use crate::limits;
use crate::observe::{Bytes, Flow};
use crate::shared::{Ask, Shared};
use crate::socket::reset;
use crate::throttle::Throttle;
use crate::traffic::Counter;
use crate::tunnel::header::Mode;
use crate::tunnel::pool::Opened;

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
    let mut flow = Flow::near(caller, source.ip(), service.clone(), port, rand::random());
    let asked = match choose::reads_server_name(&tables.snapshot, &service, port) {
        true => Asked::read(&mut stream).await,
        false => Asked::default(),
    };
    drop(tables);
    let draw = rand::random();
    let kind = choose::Flow::Tcp { server_name: asked.name.as_deref() };
    let outbound = Outbound {
        shared: &shared,
        flow: &mut flow,
        ask: Ask { service: &service, port, flow: kind, caller: source.ip(), draw },
        request: None,
        routed_by: None,
        time_max: Some(limits::FLOW_OPEN_TIME_MAX),
        retries: Retries::new(Kind::Flow, draw),
    };
    let bytes = Cell::default();
    let mut client =
        Client { shared: &shared, stream, asked: &asked, detection, endpoint: None, bytes: &bytes };
    let may_be_http = match outbound.run(&mut client).await {
        Ok(None) => true,
        Ok(Some(relayed)) => {
            super::record(&mut flow, relayed);
            false
        }
        Err(stopped) => {
            let rejection = stopped.into_rejection();
            flow.fail(rejection.code, rejection.reason);
            client.endpoint.iter().for_each(reset);
            // A policy that refuses a connection may allow the requests on it.
            let is_policy = matches!(
                rejection.code,
                Code::AccessDenied | Code::Overloaded | Code::LimitReached
            );
            let may_be_http =
                is_policy && client.endpoint.is_none() && client.may_be_http(None).await;
            if !may_be_http {
                reset(&client.stream);
            }
            may_be_http
        }
    };
    flow.bytes = bytes.get();
    flow.end(&shared);
    let stream = client.stream;
    may_be_http.then_some(Near { stream, source, service, port })
}

struct Client<'a> {
    shared: &'a Shared,
    stream: TcpStream,
    asked: &'a Asked,
    detection: Option<&'a Detection>,
    /// Once a local endpoint has accepted the connection.
    endpoint: Option<TcpStream>,
    bytes: &'a Cell<Bytes>,
}

/// Hands over the bytes of a relay when it ends or is interrupted.
struct Tally<'a> {
    counts: Counts<'a>,
    total: &'a Cell<Bytes>,
}

impl Drop for Tally<'_> {
    fn drop(&mut self) {
        let Counts { read, written, .. } = &self.counts;
        self.total.set(Bytes { from_client: read.total(), to_client: written.total() });
    }
}

fn counts(counter: &Counter) -> Counts<'_> {
    let (read, written) = counter.bytes();
    Counts { read: Passed::told_to(read), written: Passed::told_to(written), ..Counts::default() }
}

impl Client<'_> {
    async fn may_be_http(&self, server: Option<Server<'_>>) -> bool {
        let Some(detection) = self.detection else { return false };
        detection.may_be_http(self.shared, &self.stream, server).await
    }
}

impl Protocol for Client<'_> {
    /// `None` if the connection turns out to carry HTTP.
    type Done = Option<Relayed>;

    async fn to_endpoint(&mut self, attempt: &ToEndpoint<'_>) -> Result<Self::Done, Failed> {
        let shared = self.shared;
        let endpoint = connect(shared, attempt.address).await?;
        if self.may_be_http(Some(Server::Endpoint(&endpoint))).await {
            return Ok(None);
        }
        let counter = attempt.flow.counter(shared.traffic());
        let counts = Counts {
            idle_max: attempt.permit.idle_max(),
            throttle: Some(Throttle { shared, call: attempt.flow.as_call() }),
            ..counts(&counter)
        };
        let tally = Tally { counts, total: self.bytes };
        let endpoint = self.endpoint.insert(endpoint);
        if let Err(error) = self.asked.repeat(endpoint).await {
            return Ok(Some(Err(Broken::Endpoint(error))));
        }
        Ok(Some(copy::between(shared.scratch(), &mut self.stream, endpoint, &tally.counts).await))
    }

    /// Only a lost connection is read: the bytes of a delayed one wait in the kernel.
    async fn hold(&mut self, why: Hold) -> Stopped {
        if why != Hold::Loss {
            return std::future::pending().await;
        }
        let _ = tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await;
        Stopped::CallerLeft
    }
}

impl Forward for Client<'_> {
    async fn to_peer(&mut self, attempt: &ToPeer<'_>) -> Result<Self::Done, Failed> {
        let opened = attempt.open(&attempt.flow.header(Mode::Tcp, attempt.chosen)).await?;
        let Opened { mut send, mut recv, connection } = opened;
        attempt.accepted(&mut recv, &connection).await?;
        if self.may_be_http(Some(Server::Peer(&mut recv))).await {
            return Ok(None);
        }
        if let Err(error) = self.asked.repeat_through(&mut send, &mut recv).await {
            return Ok(Some(Err(Broken::Endpoint(error))));
        }
        let counter = attempt.flow.counter(self.shared.traffic());
        let tally = Tally { counts: counts(&counter), total: self.bytes };
        let scratch = self.shared.scratch();
        let client = (&mut self.stream, Broken::Client as _);
        let relayed = copy::through(scratch, client, &mut send, &mut recv, &tally.counts);
        Ok(Some(relayed.await))
    }
}
