//! The destination gateway's loop: a call that a peer sent is admitted, and taken to an endpoint.

use std::net::SocketAddr;
use std::pin::pin;
use std::time::Instant;

use rialto_core::admission::Tokens;
use rialto_core::refusal::{RefusalCode, Rejection};
use rialto_core::retry::{Attempt, Decision, Kind, Retries, Tried};
use rialto_types::service::Transport;

use super::permit::{Admitted, Applicant};
use super::{Failed, Protocol, RequestView, Stopped, ToEndpoint, as_call};
use crate::observe::Flow;
use crate::shared::{Shared, Tables};
use crate::tunnel::header::Open;

/// A call from a peer gateway.
pub(crate) struct Inbound<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) flow: &'a mut Flow,
    pub(crate) open: &'a Open,
    pub(crate) request: Option<RequestView<'a>>,
}

impl Inbound<'_> {
    pub(crate) async fn run<P: Protocol>(self, protocol: &mut P) -> Result<P::Done, Stopped> {
        let Self { shared, flow, open, request } = self;
        let transport = open.mode.transport();
        let port = open.target().1;
        // The source gateway keeps the deadline of a request that waits.
        let call = &as_call(flow, request);
        let admitted = Applicant { shared, call, transport }.admit(protocol, Tokens::Due, None);
        let Admitted { permit, checked, .. } = admitted.await?;
        // The low bits of a UDP flow's id stand for its client, which so returns to its endpoint.
        let draw = match transport {
            Transport::Tcp => rand::random(),
            Transport::Udp => u64::try_from(open.flow & u128::from(u64::MAX)).expect("64 bits"),
        };
        let mut retries = Retries::new(Kind::Inbound, draw);
        loop {
            let tables = shared.tables();
            let address = choose(shared, &tables, open, &retries, draw)?;
            flow.tries_endpoint(&tables, port, address);
            let call = &as_call(flow, request);
            let attempt =
                ToEndpoint { address, port, flow, permit: &permit, tables: &tables, plan: None };
            let applicant = Applicant { shared, call, transport };
            let served = pin!(protocol.to_endpoint(&attempt));
            let served = applicant.while_permitted(checked, port, served).await?;
            let Failed { failure, reason, rejection, can_replay } = match served {
                Ok(done) => return Ok(done),
                Err(failed) => failed,
            };
            let target = Tried::Endpoint(address);
            let attempt = Attempt { target, cluster: &tables.local.cluster, failure, can_replay };
            if let Decision::GiveUp(_) = retries.handle_failure(attempt, Instant::now()) {
                return Err(Stopped::Rejected(rejection.unwrap_or_else(|| none_connected(open))));
            }
            shared.count_retry(reason);
        }
    }
}

/// A retry that the source gateway sends avoids the endpoints at which the request has failed,
/// as long as there is another.
fn choose(
    shared: &Shared,
    tables: &Tables,
    open: &Open,
    retries: &Retries<'_>,
    draw: u64,
) -> Result<SocketAddr, Stopped> {
    let excluded = retries.excluded();
    let (backend, port) = open.target();
    let endpoints = || tables.local.services.get(backend).map_or(&[][..], |held| &**held);
    let failed = tables.runtime.failures().of(open.flow, endpoints, port);
    if !failed.is_empty() {
        let failed = failed.into_iter().map(Tried::Endpoint);
        let avoided: Vec<Tried> = excluded.iter().cloned().chain(failed).collect();
        if let Ok(address) = shared.choose_endpoint(tables, open, &avoided, draw) {
            return Ok(address);
        }
    }
    shared.choose_endpoint(tables, open, excluded, draw).map_err(|refusal| {
        let code = RefusalCode::of(refusal.code);
        let is_first = excluded.is_empty();
        Stopped::Rejected(if is_first {
            Rejection::of_code(code, refusal.text)
        } else {
            none_connected(open)
        })
    })
}

fn none_connected(open: &Open) -> Rejection {
    let (backend, port) = open.target();
    let text = format!("no endpoint of `{backend}` port {port} took the connection");
    Rejection::of_code(RefusalCode::ConnectFailed, text)
}
