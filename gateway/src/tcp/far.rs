//! Near the endpoint: a flow that a peer gateway opened.

use crate::limits;
use rialto_core::authorize::{self, Operation};
use rialto_core::breaker::Entered;
use rialto_types::error::{Chain, Code};
use tokio::net::TcpStream;

use super::copy::{self, Counts};
use super::{connect, enter};
use crate::admission::{self, Admitted};
use crate::observe::{Bytes, Flow};
use crate::shared::{Shared, Tried};
use crate::throttle::Throttle;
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
    let mut flow = Flow::far(caller, &open);
    match connect_for(shared, &mut flow, &open).await {
        Ok((mut endpoint, entered)) => {
            let throttle = Some(Throttle { shared, call: flow.metered() });
            let counts = Counts { idle_max: entered.idle_max, throttle, ..Counts::default() };
            let outcome = match send.write_chunk(Answer::Accepted.encode()).await {
                Ok(()) => {
                    let (send, recv) = (&mut send, &mut recv);
                    copy::through(shared.scratch(), &mut endpoint, send, recv, &counts).await
                }
                Err(error) => Err(copy::Broken::Tunnel(error)),
            };
            flow.bytes =
                Bytes { from_client: counts.written.total(), to_client: counts.read.total() };
            if let Err(broken) = outcome {
                tracing::debug!(error = %Chain(&broken), "flow broke off");
                flow.fail(Code::UpstreamFailed, broken.label());
            }
        }
        Err(refusal) => {
            flow.fail(refusal.code.code(), refusal.code.label());
            admission::refuse(&mut send, &mut recv, refusal).await;
        }
    }
    flow.end(shared);
}

/// Authorizes a far flow, finds room for it, and connects it to an endpoint.
async fn connect_for(
    shared: &Shared,
    flow: &mut Flow,
    open: &Open,
) -> Result<(TcpStream, Entered), Refusal> {
    let tables = shared.tables();
    let (backend, port) = open.target();
    let operation = Operation { service: &open.service, backend, http: None };
    let verdict = authorize::authorize(&tables.snapshot, flow.caller(), &operation);
    if let Some(refusal) = verdict.refusal(flow.caller()) {
        return Err(admission::convert(&refusal));
    }
    let entered = enter(&tables, flow).map_err(|(refusal, _)| admission::convert(&refusal))?;
    let draw = rand::random();
    let mut tried = Vec::new();
    for _ in 0..limits::ENDPOINT_ATTEMPTS_MAX {
        let endpoint = match shared.choose_endpoint(&tables, open, &tried, draw) {
            Ok(endpoint) => endpoint,
            Err(refusal) if tried.is_empty() => return Err(admission::convert(&refusal)),
            Err(_) => break,
        };
        flow.tries_endpoint(&tables, port, endpoint);
        if let Some(stream) = connect(shared, endpoint).await {
            return Ok((stream, entered));
        }
        shared.count_retry("connect_failed");
        tried.push(Tried::Endpoint(endpoint));
    }
    let text = format!("no endpoint of `{backend}` port {port} took the connection");
    Err(Refusal::new(RefusalCode::ConnectFailed, text))
}
