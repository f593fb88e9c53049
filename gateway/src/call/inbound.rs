//! The destination gateway's loop: admits a call from a peer and forwards it to an endpoint.

use std::net::SocketAddr;
use std::pin::pin;
use std::time::Instant;

use rialto_gateway_io::clock;
use rialto_gateway_tunnel::header::OpenHeader;
use rialto_routing::admission::RateLimitCharge;
use rialto_routing::choose::affinity::AffinityKey;
use rialto_routing::choose::{EndpointRequest, choose_endpoint, named};
use rialto_routing::failure::refusal::{RefusalCode, Rejection};
use rialto_routing::failure::retry::{
    FailedAttempt, Retries, RetryDecision, RetryKind, TriedTarget,
};
use rialto_types::resource::service::Transport;

use super::permit::{AdmissionRequest, CheckedPermit, ServedBy};
use super::{
    AttemptError, CallAbort, CallProtocol, EndpointAttempt, RequestView, as_call, check_loop,
};
use crate::observe::FlowInfo;
use crate::shared::{Tables, WorkerState};

pub(crate) struct Inbound<'a> {
    pub(crate) shared: &'a WorkerState,
    pub(crate) flow: &'a mut FlowInfo,
    pub(crate) open: &'a OpenHeader,
    pub(crate) request: Option<RequestView<'a>>,
}

impl Inbound<'_> {
    pub(crate) async fn run<P: CallProtocol>(
        &mut self,
        protocol: &mut P,
    ) -> Result<P::Done, CallAbort> {
        let Self { shared, ref mut flow, open, ref request } = *self;
        let transport = open.mode.transport();
        let token = request.and_then(|request| request.token);
        let port = open.target().1;
        // The source gateway enforces the deadline of a queued request.
        let CheckedPermit { permit, checked_version, .. } = {
            let call = &as_call(flow, *request);
            let admission = AdmissionRequest { shared, call, transport, token };
            admission.admit(protocol, flow, ServedBy::Endpoint(RateLimitCharge::Due), None).await?
        };
        // The low bits of a UDP flow's id hash its client, so a client returns to the same
        // endpoint.
        let draw = match transport {
            Transport::Tcp => rand::random(),
            Transport::Udp => u64::try_from(open.flow & u128::from(u64::MAX)).expect("64 bits"),
        };
        let mut retries = Retries::new(RetryKind::Inbound, draw);
        loop {
            let tables = &shared.tables.current();
            let address = choose(shared, tables, open, &retries, draw)?;
            flow.start_endpoint_attempt(tables, port, address);
            let call = &as_call(flow, *request);
            let attempt =
                EndpointAttempt { address, port, flow, permit: &permit, tables, retry: None };
            let admission = AdmissionRequest { shared, call, transport, token };
            let served = pin!(protocol.proxy_to_endpoint(&attempt));
            let served = match check_loop(shared, call, (transport, address)) {
                Ok(()) => admission.while_permitted(checked_version, &attempt, served).await?,
                Err(failed) => Err(failed),
            };
            let AttemptError { failure, reason, rejection, can_replay } = match served {
                Ok(done) => return Ok(done),
                Err(failed) => failed,
            };
            let target = TriedTarget::Endpoint(address);
            let attempt =
                FailedAttempt { target, cluster: &tables.local.cluster, failure, can_replay };
            if let RetryDecision::GiveUp(_) = retries.handle_failure(attempt, Instant::now()) {
                return Err(CallAbort::Rejected(rejection.unwrap_or_else(|| connect_failed(open))));
            }
            shared.metrics.count_retry(reason);
        }
    }
}

/// Chooses an endpoint. A retry from the source gateway avoids the endpoints on which the request
/// already failed, unless no other is left.
fn choose(
    shared: &WorkerState,
    tables: &Tables,
    open: &OpenHeader,
    retries: &Retries<'_>,
    draw: u64,
) -> Result<SocketAddr, CallAbort> {
    let (backend, port) = open.target();
    let choose_without = |tried: &[TriedTarget]| {
        let excluded: Vec<_> = tried.iter().map(TriedTarget::as_excluded).collect();
        let request = EndpointRequest {
            dialled: &open.service,
            service: backend,
            transport: open.mode.transport(),
            port,
            affinity: open.affinity.map(AffinityKey::from_number),
            excluded: &excluded,
        };
        if let Some(hostname) = &open.hostname {
            return named::find_endpoint(&tables.snapshot, &tables.local, &request, hostname);
        }
        let health = shared.health.state.borrow();
        choose_endpoint(&tables.snapshot, &tables.local, &health, &request, clock::coarse(), draw)
    };
    let excluded = retries.excluded();
    let endpoints = || tables.local.services.get(backend).map_or(&[][..], |held| &**held);
    let failed = tables.runtime.failures().failed_endpoints(open.flow, endpoints, port);
    if !failed.is_empty() {
        let failed = failed.into_iter().map(TriedTarget::Endpoint);
        let avoided: Vec<TriedTarget> = excluded.iter().cloned().chain(failed).collect();
        if let Ok(address) = choose_without(&avoided) {
            return Ok(address);
        }
    }
    choose_without(excluded).map_err(|refusal| {
        CallAbort::Rejected(if excluded.is_empty() {
            Rejection::from_refusal(RefusalCode::from_code(refusal.code), refusal.text)
        } else {
            connect_failed(open)
        })
    })
}

fn connect_failed(open: &OpenHeader) -> Rejection {
    let (backend, port) = open.target();
    let text = match &open.hostname {
        Some(host) => {
            format!("endpoint `{host}` of `{backend}` port {port} did not accept the connection")
        }
        None => format!("no endpoint of `{backend}` port {port} accepted the connection"),
    };
    Rejection::from_refusal(RefusalCode::ConnectFailed, text)
}
