//! Runs a single TCP, HTTP or gRPC health check probe.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use rialto_wire::probe::probe_tcp;
use tokio::io::AsyncWriteExt as _;

use rialto_types::duration;
use rialto_types::usage::EndpointUsage;

use super::connect::{ProbeStream, ProbeTls, connect, host};
use super::{grpc, load};
use crate::limits;
use crate::provider::ProbeKind;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("connecting to {0}: {1}")]
    Connect(SocketAddr, io::Error),
    #[error("`GET {path}` at {address} returned {status}")]
    Status { path: String, address: SocketAddr, status: u16 },
    #[error("`GET {path}` at {address} got no HTTP/1.1 response")]
    NoResponse { path: String, address: SocketAddr },
    #[error("{} did not respond within {}", .0, duration::format(*.1))]
    Timeout(SocketAddr, Duration),
    #[error(transparent)]
    Grpc(#[from] grpc::Error),
}

/// Returns the load that the endpoint reports.
pub(super) async fn run(
    probe: &ProbeKind,
    address: SocketAddr,
    tls: ProbeTls,
) -> Result<EndpointUsage, Error> {
    let not_connected = |error| Error::Connect(address, error);
    match probe {
        ProbeKind::Tcp if tls.is_some() => {
            let stream = connect(address, tls, "").await.map_err(not_connected)?;
            // Only to spare the server a log line.
            let _ = stream.into_inner().shutdown().await;
            Ok(EndpointUsage::default())
        }
        ProbeKind::Tcp => {
            probe_tcp(address).await.map_err(not_connected)?;
            Ok(EndpointUsage::default())
        }
        ProbeKind::Grpc { service } => Ok(grpc::check(address, service, tls).await?),
        ProbeKind::Http { path } => {
            let host = host(address, &tls);
            let stream = connect(address, tls, "http/1.1").await.map_err(not_connected)?;
            match probe_http(stream, host, path).await {
                Some((200..400, usage)) => Ok(usage),
                Some((status, _)) => Err(Error::Status { path: path.clone(), address, status }),
                None => Err(Error::NoResponse { path: path.clone(), address }),
            }
        }
    }
}

/// Returns the status of `GET path` and the reported load. Drops the connection without reading the
/// body.
async fn probe_http(stream: ProbeStream, host: String, path: &str) -> Option<(u16, EndpointUsage)> {
    let request = http::Request::get(path)
        .header(http::header::HOST, host)
        .header(http::header::USER_AGENT, "rialto-check")
        .header(http::header::CONNECTION, "close")
        .body(http_body_util::Empty::<bytes::Bytes>::new())
        .ok()?;
    let (mut sender, connection) = hyper::client::conn::http1::Builder::new()
        .max_buf_size(limits::CHECK_HEADER_BYTES_MAX)
        .handshake(stream)
        .await
        .ok()?;
    let response = sender.send_request(request);
    tokio::pin!(response, connection);
    // The response may have arrived before the connection closed.
    let response = tokio::select! {
        response = &mut response => response,
        _ = &mut connection => response.await,
    };
    let response = response.ok()?;
    let usage = response.headers().get(load::HEADER).map(|orca| load::parse_usage(orca.as_bytes()));
    Some((response.status().as_u16(), usage.unwrap_or_default()))
}
