//! The client of the gRPC Health Checking Protocol (`grpc.health.v1`), over HTTP/2 without TLS.

use std::net::SocketAddr;

use http::uri::PathAndQuery;
use rialto_types::usage::EndpointUsage;
use tonic::Code;
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

use super::load;
use crate::limits;

const METHOD: &str = "/grpc.health.v1.Health/Check";
const SERVING: i32 = 1;

#[derive(Clone, PartialEq, prost::Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct HealthCheckResponse {
    /// A `ServingStatus`.
    #[prost(int32, tag = "1")]
    status: i32,
}

/// Returns the load that the endpoint reports, or why it is unhealthy. The caller sets the timeout.
pub(super) async fn check(address: SocketAddr, service: &str) -> Result<EndpointUsage, String> {
    let failed = |what: String| format!("the gRPC health check at {address} {what}");
    let not_connected = |error: tonic::transport::Error| {
        format!("connecting to {address}: {}", anyhow::Error::new(error).root_cause())
    };
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(not_connected)?;
    let endpoint = endpoint.user_agent("rialto-check").map_err(not_connected)?;
    let channel = endpoint.connect().await.map_err(not_connected)?;
    let mut client = Grpc::new(channel).max_decoding_message_size(limits::CHECK_HEADER_BYTES_MAX);
    client.ready().await.map_err(not_connected)?;

    let request = tonic::Request::new(HealthCheckRequest { service: service.into() });
    let codec = ProstCodec::<HealthCheckRequest, HealthCheckResponse>::default();
    let response = client.unary(request, PathAndQuery::from_static(METHOD), codec).await;
    let response = response.map_err(|status| {
        failed(if status.code() == Code::Unimplemented {
            "is not implemented; add `grpc.health.v1.Health` to the server, or use `type: tcp`"
                .into()
        } else if status.code() == Code::NotFound {
            format!("does not know the service `{service}`; correct `check.service`")
        } else {
            format!("failed with status {:?}", status.code())
        })
    })?;
    match response.get_ref().status {
        SERVING => {
            let header = response.metadata().get(load::HEADER);
            Ok(header.map(|header| load::usage(header.as_encoded_bytes())).unwrap_or_default())
        }
        2 => Err(failed("returned NOT_SERVING".into())),
        3 => Err(failed("returned SERVICE_UNKNOWN".into())),
        _ => Err(failed("returned UNKNOWN".into())),
    }
}

#[cfg(test)]
mod tests;
