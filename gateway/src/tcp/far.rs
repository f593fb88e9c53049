//! A TCP connection at its destination gateway.

use tokio::net::TcpStream;

use super::copy::{self, Broken, Counts};
use super::{Relayed, connect};
use crate::call::inbound::Inbound;
use crate::call::peer::{self, Admitted};
use crate::call::{Failed, Protocol, ToEndpoint};
use crate::observe::{Bytes, Flow};
use crate::shared::Shared;
use crate::socket::reset;
use crate::throttle::Throttle;
use crate::tunnel::header::Answer;
use crate::tunnel::{RecvStream, ResetCode, SendStream, StreamError};

/// Serves a peer's stream to its end.
pub(crate) async fn serve(shared: &Shared, admitted: Admitted, send: SendStream, recv: RecvStream) {
    let Admitted { guard: _guard, open, caller } = admitted;
    let mut flow = Flow::far(caller, &open);
    let passed = Passed::default();
    let mut stream = Stream { shared, send, recv, endpoint: None, passed: &passed };
    let inbound = Inbound { shared, flow: &mut flow, open: &open, request: None };
    match inbound.run(&mut stream).await {
        Ok(relayed) => super::record(&mut flow, relayed),
        Err(stopped) => {
            let rejection = stopped.into_rejection();
            match &stream.endpoint {
                Some(endpoint) => {
                    flow.fail(rejection.code, rejection.reason);
                    reset(endpoint);
                    stream.send.reset(ResetCode::Revoked);
                    stream.recv.stop(ResetCode::Revoked);
                }
                None => {
                    peer::refuse_flow(&mut flow, &mut stream.send, &mut stream.recv, rejection)
                        .await
                }
            }
        }
    }
    flow.bytes = Bytes { from_client: passed.written.get(), to_client: passed.read.get() };
    flow.end(shared);
}

/// Bytes from and to the endpoint. They outlive a relay that is interrupted.
#[derive(Default)]
struct Passed {
    read: std::cell::Cell<u64>,
    written: std::cell::Cell<u64>,
}

struct Stream<'a> {
    shared: &'a Shared,
    send: SendStream,
    recv: RecvStream,
    /// Once the connection was accepted.
    endpoint: Option<TcpStream>,
    passed: &'a Passed,
}

impl Protocol for Stream<'_> {
    type Done = Relayed;

    async fn to_endpoint(&mut self, attempt: &ToEndpoint<'_>) -> Result<Relayed, Failed> {
        let Self { shared, send, recv, passed, .. } = self;
        let endpoint = self.endpoint.insert(connect(shared, attempt.address).await?);
        if let Err(error) = send.write_chunk(Answer::Accepted.encode()).await {
            return Ok(Err(Broken::Tunnel(error)));
        }
        let counts = Counts {
            read: copy::Passed::told_to(&passed.read),
            written: copy::Passed::told_to(&passed.written),
            idle_max: attempt.permit.idle_max(),
            throttle: Some(Throttle { shared, call: attempt.flow.as_call() }),
        };
        let relayed =
            copy::through(shared.scratch(), (endpoint, Broken::Endpoint), send, recv, &counts);
        Ok(relayed.await.map_err(|broken| match broken {
            Broken::Tunnel(
                error @ (StreamError::Reset(ResetCode::Reset)
                | StreamError::Stopped(ResetCode::Reset)),
            ) => Broken::Client(error.into()),
            Broken::Client(_) | Broken::Endpoint(_) | Broken::Tunnel(_) | Broken::Idle => broken,
        }))
    }
}
