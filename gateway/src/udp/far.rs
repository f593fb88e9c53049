//! Near the endpoint: datagrams that come from a peer gateway.

use std::net::SocketAddr;

use bytes::Bytes;
use rialto_core::authorize::{self, Operation};
use rialto_core::choose;
use rialto_types::service::Transport;
use tokio::time::sleep;

use super::endpoint::Endpoint;
use super::life::Life;
use super::relay::{Ended, relay};
use super::sieve::{Between, Sieve};
use super::stream::Stream;
use crate::admission::{self, Admitted};
use crate::limits;
use crate::observe::Flow;
use crate::shared::{Shared, Tables, Tried};
use crate::tunnel::datagrams::DatagramSender;
use crate::tunnel::header::{Answer, Open, Refusal, RefusalCode};
use crate::tunnel::{RecvStream, SendStream};

/// Serves a stream that was admitted, to its end.
pub(crate) async fn serve(
    shared: &Shared,
    admitted: Admitted,
    mut send: SendStream,
    mut recv: RecvStream,
) {
    let Admitted { guard: _guard, open, caller } = admitted;
    recv.expect_beside();
    let mut flow = Flow::far(caller, &open);
    let mut tried = Vec::new();
    let first = match find(shared, &mut flow, &open, &tried, &[]) {
        Ok(found) => found,
        Err(refusal) => {
            flow.fail(refusal.code.code(), refusal.code.label());
            admission::refuse(&mut send, &mut recv, refusal).await;
            return flow.end(shared);
        }
    };
    let mut life = Life::new();
    if send.write_chunk(Answer::Accepted.encode()).await.is_ok() {
        let mut stream = Stream::inbound(shared, DatagramSender::new(send), recv);
        let mut next = Some(first);
        while let Some((mut endpoint, address, tables)) = next {
            let (backend, port) = open.target();
            let is_current = || {
                let now = shared.tables();
                let port = (Transport::Udp, port);
                now.is_same(&tables)
                    || (choose::is_endpoint(&now.local, backend, port, address)
                        && is_allowed(&now, &flow, &open))
            };
            let sieve = Sieve::new(shared, &flow, Between::PeerAndEndpoint);
            let ended = tokio::select! {
                ended = relay(&mut stream, &mut endpoint, &mut life, &sieve, is_current) => ended,
                () = leaving(shared) => Ended::Silent,
            };
            if !matches!(ended, Ended::Service(_)) || life.unheard.is_empty() {
                stream.finish();
                break;
            }
            if std::mem::take(&mut life.is_answered) {
                tried.clear();
            }
            tried.push(Tried::Endpoint(address));
            shared.count_retry("datagrams_moved");
            // Where nobody is left, the near gateway hears of it by a reset and asks another
            // cluster.
            next = find(shared, &mut flow, &open, &tried, &life.unheard)
                .inspect_err(|refusal| flow.fail(refusal.code.code(), refusal.code.label()))
                .ok();
        }
    }
    flow.bytes = life.bytes;
    flow.end(shared);
}

/// Asked again whenever a policy may have changed: a flow may go on for days.
fn is_allowed(tables: &Tables, flow: &Flow, open: &Open) -> bool {
    let operation = Operation { service: &open.service, backend: open.target().0, http: None };
    authorize::authorize(&tables.snapshot, flow.caller(), &operation).allowed
}

/// Resolves when what comes from now on is for another gateway.
async fn leaving(shared: &Shared) {
    shared.draining().await;
    sleep(limits::UDP_DRAIN_TIME).await;
}

type Found = (Endpoint, SocketAddr, Tables);

/// Authorizes the flow and finds an endpoint for it.
fn find(
    shared: &Shared,
    flow: &mut Flow,
    open: &Open,
    tried: &[Tried],
    unheard: &[Bytes],
) -> Result<Found, Refusal> {
    let tables = shared.tables();
    let (backend, port) = open.target();
    let operation = Operation { service: &open.service, backend, http: None };
    let verdict = authorize::authorize(&tables.snapshot, flow.caller(), &operation);
    if let Some(refusal) = verdict.refusal(flow.caller()) {
        return Err(admission::convert(&refusal));
    }
    // The near gateway says the same of a client each time: it comes back to its endpoint.
    let draw = u64::try_from(open.flow & u128::from(u64::MAX)).expect("64 bits");
    let chosen = shared.choose_endpoint(&tables, open, tried, draw);
    let address = chosen.map_err(|refusal| admission::convert(&refusal))?;
    flow.tries_endpoint(&tables, port, address);
    match Endpoint::connect(shared, address, unheard) {
        Ok(endpoint) => Ok((endpoint, address, tables)),
        Err(error) => {
            let text = format!("no socket for {address}: {error}");
            Err(Refusal::new(RefusalCode::Overloaded, text))
        }
    }
}
