//! The client of gRPC server reflection.

use std::net::SocketAddr;

use http::uri::PathAndQuery;
use rialto_apis::limits::REFLECTION_MESSAGE_BYTES_MAX;
use rialto_apis::reflection::{self, Collector, METHODS, Request, Response};
use rialto_types::api::catalog::ApiListing;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};
use tonic_prost::ProstCodec;

use super::error::FetchError;
use crate::check::connect::ProbeTls;
use crate::check::grpc::open_channel;

/// The caller sets the timeout.
pub(super) async fn list(address: SocketAddr, tls: ProbeTls) -> Result<ApiListing, FetchError> {
    let channel = open_channel(address, tls, "rialto-catalog").await.map_err(|error| {
        FetchError::Connect(address, anyhow::Error::new(error).root_cause().to_string())
    })?;
    let failed = |status: Status| FetchError::GrpcStatus(address, format!("{:?}", status.code()));
    for method in METHODS {
        let listed = async { ask(&channel, method, vec![Request::list()]).await?.message().await };
        let mut collector = match listed.await {
            Err(status) if status.code() == Code::Unimplemented => continue,
            // Some proxies say this of a method that they do not know.
            Err(status) if status.code() == Code::Unavailable && method == METHODS[0] => continue,
            listed => Collector::new(listed.map_err(failed)?.ok_or(reflection::Error::NoList)?)?,
        };
        let requests = collector.requests();
        let count = requests.len();
        let mut responses = ask(&channel, method, requests).await.map_err(failed)?;
        for _ in 0..count {
            let Some(response) = responses.message().await.map_err(failed)? else { break };
            collector.add(response)?;
        }
        return Ok(collector.finish());
    }
    Err(FetchError::NoReflection(address))
}

async fn ask(
    channel: &Channel,
    method: &'static str,
    requests: Vec<Request>,
) -> Result<Streaming<Response>, Status> {
    let mut client =
        Grpc::new(channel.clone()).max_decoding_message_size(REFLECTION_MESSAGE_BYTES_MAX);
    client.ready().await.map_err(|_| Status::unavailable("the connection has closed"))?;
    let request = tonic::Request::new(tokio_stream::iter(requests));
    let codec = ProstCodec::<Request, Response>::default();
    Ok(client.streaming(request, PathAndQuery::from_static(method), codec).await?.into_inner())
}
