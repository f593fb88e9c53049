//! Sends one export request over gRPC or HTTP, and decides whether a failure is retryable.

use std::error::Error as _;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use flate2::write::GzEncoder;
use http::Method;
use http::uri::PathAndQuery;
use prost::Message;
use rialto_types::error::Chain;
use tokio::net::TcpStream;
use tonic::client::Grpc;
use tonic::codec::CompressionEncoding;
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::collector::{CollectorAddress, Compression, OtlpCollector, OtlpProtocol};
use crate::web::{self, ExternalServer};
use crate::{limits, transport};

/// Where a kind of record is sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Signal {
    pub(super) name: &'static str,
    method: &'static str,
}

pub(super) const TRACES: Signal = Signal {
    name: "traces",
    method: "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
};
pub(super) const LOGS: Signal =
    Signal { name: "logs", method: "/opentelemetry.proto.collector.logs.v1.LogsService/Export" };

/// Why an export request failed.
#[derive(Debug)]
pub(super) struct ExportFailure {
    pub(super) error: String,
    pub(super) retry: ExportRetry,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExportRetry {
    Never,
    /// Not before the time that the collector asked for, which may be zero.
    After(Duration),
}

pub(super) enum OtlpTransport {
    Grpc { client: Grpc<Channel>, headers_file: Option<PathBuf> },
    Http { site: ExternalServer, compression: Compression },
}

impl OtlpTransport {
    pub(super) fn new(collector: &OtlpCollector) -> Result<Self, web::Error> {
        let OtlpCollector {
            endpoint,
            path_prefix,
            compression,
            headers_file,
            ca_file,
            connection,
            ..
        } = collector.clone();
        // For either protocol, this finds a `caFile` that cannot be used.
        let client = Grpc::new(channel(collector)?);
        Ok(match (collector.protocol, compression) {
            (OtlpProtocol::Grpc, Compression::None) => Self::Grpc { client, headers_file },
            (OtlpProtocol::Grpc, Compression::Gzip) => {
                let client = client.send_compressed(CompressionEncoding::Gzip);
                Self::Grpc { client, headers_file }
            }
            (OtlpProtocol::Http, _) => {
                let url = format!("{endpoint}/{}", path_prefix.trim_matches('/')).try_into()?;
                Self::Http {
                    site: ExternalServer { url, headers_file, ca_file, connection },
                    compression,
                }
            }
        })
    }

    pub(super) async fn send<M, R>(&self, signal: Signal, message: M) -> Result<R, ExportFailure>
    where
        M: Message + 'static,
        R: Message + Default + 'static,
    {
        let (mut client, headers_file) = match self {
            Self::Grpc { client, headers_file } => (client.clone(), headers_file),
            Self::Http { site, compression } => {
                return post(site, signal, message.encode_to_vec(), *compression).await;
            }
        };
        let mut request = Request::new(message);
        if let Some(path) = headers_file {
            match crate::text_file::read_async(path).await {
                Ok(text) => {
                    *request.metadata_mut() = MetadataMap::from_headers(web::parse_headers(&text))
                }
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "no headers for the collector");
                }
            }
        }
        let ready = client.ready().await;
        ready.map_err(|error| ExportFailure::unreachable(Chain(&error).to_string()))?;
        let path = PathAndQuery::from_static(signal.method);
        match client.unary(request, path, ProstCodec::default()).await {
            Ok(response) => Ok(response.into_inner()),
            Err(status) => Err(ExportFailure {
                error: Chain(&status).to_string(),
                retry: classify_status(&status),
            }),
        }
    }
}

impl ExportFailure {
    pub(super) fn unreachable(error: String) -> Self {
        Self { error, retry: ExportRetry::After(Duration::ZERO) }
    }
}

/// Returns a channel that connects lazily and reconnects after a failure.
fn channel(collector: &OtlpCollector) -> Result<Channel, web::Error> {
    let (is_secure, host, port) = match &collector.endpoint {
        CollectorAddress::Unix(path) => return Ok(transport::connect_local(path.clone())),
        CollectorAddress::Tcp { is_secure, host, port } => (*is_secure, host, *port),
    };
    let connector = web::Connector::new(&collector.ca_file, &collector.connection);
    let name = host.clone();
    // Each connection reads the files again, so that a renewed certificate needs no restart.
    let server = move || connector.origin(&name, port, is_secure, transport::ALPN);
    server()?;
    let origin = collector.endpoint.to_string().parse().expect("read from such an address");
    // Scheme `http`: to tonic `https` would mean its own TLS.
    let endpoint = Endpoint::from_shared(format!("http://{host}:{port}")).expect("the same");
    let endpoint = endpoint.origin(origin).connect_timeout(limits::CONNECT_TIMEOUT);
    Ok(endpoint.connect_with_connector_lazy(service_fn(move |_| {
        let server = server.clone();
        async move {
            let server = tokio::task::spawn_blocking(server).await??;
            Ok::<_, tower::BoxError>(server.connect(detect_dead_peer).await?)
        }
    })))
}

/// gRPC servers close connections that ping often, so let the kernel detect a dead peer.
#[cfg(target_os = "linux")]
fn detect_dead_peer(stream: &TcpStream) -> std::io::Result<()> {
    socket2::SockRef::from(stream).set_tcp_user_timeout(Some(limits::OTLP_RETRY_TIME_MAX))
}

#[cfg(not(target_os = "linux"))]
fn detect_dead_peer(_: &TcpStream) -> std::io::Result<()> {
    Err(std::io::ErrorKind::Unsupported.into())
}

async fn post<R: Message + Default>(
    site: &ExternalServer,
    signal: Signal,
    mut body: Vec<u8>,
    compression: Compression,
) -> Result<R, ExportFailure> {
    let mut headers = vec![("content-type", "application/x-protobuf")];
    if compression == Compression::Gzip {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        body = encoder.write_all(&body).and_then(|()| encoder.finish()).expect("written to memory");
        headers.push(("content-encoding", "gzip"));
    }
    let response =
        site.send(Method::POST, format!("/v1/{}", signal.name), &headers, body.into()).await;
    let response =
        response.map_err(|error| ExportFailure::unreachable(Chain(&error).to_string()))?;
    let status = response.status();
    if status.is_success() {
        return Ok(R::decode(response.into_body()).unwrap_or_default());
    }
    let after = response.headers().get("retry-after");
    let after = after.and_then(|seconds| seconds.to_str().ok()?.parse().ok());
    let retry = match status.as_u16() {
        429 | 502..=504 => ExportRetry::After(Duration::from_secs(after.unwrap_or(0))),
        _ => ExportRetry::Never,
    };
    Err(ExportFailure { error: format!("it returned {status}"), retry })
}

/// As OTLP's specification says under "Failures" and "Throttling".
pub(super) fn classify_status(status: &Status) -> ExportRetry {
    const RETRYABLE: [Code; 6] = [
        Code::Cancelled,
        Code::DeadlineExceeded,
        Code::Aborted,
        Code::OutOfRange,
        Code::Unavailable,
        Code::DataLoss,
    ];
    let delay = retry_delay(status.details());
    // Only a locally created status, for a broken connection, has a source.
    let is_retryable = RETRYABLE.contains(&status.code())
        || status.source().is_some()
        || (status.code() == Code::ResourceExhausted && delay.is_some());
    if is_retryable { ExportRetry::After(delay.unwrap_or_default()) } else { ExportRetry::Never }
}

/// The `google.rpc.RetryInfo` among the details of a `google.rpc.Status`.
fn retry_delay(details: &[u8]) -> Option<Duration> {
    #[derive(Message)]
    struct RpcStatus {
        #[prost(message, repeated, tag = "3")]
        details: Vec<Any>,
    }
    #[derive(Message)]
    struct Any {
        #[prost(string, tag = "1")]
        type_url: String,
        #[prost(bytes = "vec", tag = "2")]
        value: Vec<u8>,
    }
    #[derive(Message)]
    struct RetryInfo {
        #[prost(message, tag = "1")]
        delay: Option<Delay>,
    }
    #[derive(Message)]
    struct Delay {
        #[prost(uint32, tag = "1")]
        seconds: u32,
        #[prost(uint32, tag = "2")]
        nanos: u32,
    }
    let mut details = RpcStatus::decode(details).ok()?.details.into_iter();
    let info = details.find(|any| any.type_url.ends_with("/google.rpc.RetryInfo"))?;
    let delay = RetryInfo::decode(&info.value[..]).ok()?.delay.unwrap_or_default();
    Some(Duration::new(delay.seconds.into(), delay.nanos))
}
