//! TCP flows: from a local workload to an endpoint, here or through a peer gateway, and from a peer
//! gateway to an endpoint.
//!
//! Payload is held back until the far side has accepted: a flow that meets silence can be tried
//! elsewhere without anything having been delivered. The client's bytes wait in the kernel.

use std::net::SocketAddr;

use crate::limits;
use rialto_core::breaker::{self, Entered};
use rialto_core::choose::Refusal;
use rialto_core::health::Outcome;
use rialto_core::rate::{self, Exceeded};
use rialto_types::service::Transport;
use rialto_types::snapshot::Call;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::observe::Flow;
use crate::shared::{Shared, Tables};
use crate::socket::prepare;

mod copy;
pub(crate) mod detection;
pub(crate) mod far;
pub(crate) mod near;
mod server_name;

/// Counts a connection in that is allowed, or says why not, with the reason to count.
fn enter(tables: &Tables, flow: &Flow) -> Result<Entered, (Refusal, &'static str)> {
    let (Tables { snapshot, local }, call) = (tables, flow.metered());
    let (service, backend) = (call.operation.service, call.operation.backend);
    let entered = breaker::enter(snapshot, service, backend, Call::Connection);
    let entered = entered.map_err(|refusal| (refusal, "breaker"))?;
    let taken = rate::take(snapshot, local, &call, std::time::Instant::now(), || Ok(entered));
    taken.map_err(|exceeded: Exceeded| (exceeded.refusal, "limit"))
}

/// Connects to an endpoint and tells health how it went.
async fn connect(shared: &Shared, endpoint: SocketAddr) -> Option<TcpStream> {
    let connecting = TcpStream::connect(endpoint);
    match timeout(limits::ENDPOINT_CONNECT_TIME_MAX, connecting).await {
        Ok(Ok(stream)) => {
            prepare(&stream);
            shared.observe_endpoint(Transport::Tcp, endpoint, Outcome::Success);
            Some(stream)
        }
        Ok(Err(_)) | Err(_) => {
            shared.observe_endpoint(Transport::Tcp, endpoint, Outcome::ConnectFailure);
            None
        }
    }
}
