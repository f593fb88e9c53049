//! Serves `AggregatedDiscoveryService` on the connections that its owner has accepted.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use prometheus_client::registry::Registry;
use rialto_types::id::ServiceName;
use rialto_types::snapshot::Snapshot;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, watch};
use tonic::server::{Grpc, StreamingService};
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;

use crate::catalog::Catalog;
use crate::counts::Counts;
use crate::discovery::{DeltaDiscoveryRequest, DiscoveryRequest};
use crate::imports::{ImportSource, ServerImports};
use crate::limits;
use crate::memory::{MemoryBudget, OverBudget, StreamMemory};
use crate::metrics::XdsMetrics;

mod stream;
mod variant;

use stream::AdsStream;
use variant::AdsVariant;

const SERVICE_PATH: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/";

#[derive(Debug)]
pub struct XdsServer {
    /// `None` before the first snapshot.
    catalog: watch::Sender<Option<Arc<Catalog>>>,
    imports: Arc<ServerImports>,
    streams: Arc<Semaphore>,
    streams_by_source: Counts<IpAddr>,
    memory: Arc<MemoryBudget>,
    rejection_logged_at: Mutex<Option<Instant>>,
    metrics: XdsMetrics,
}

impl XdsServer {
    pub fn new(
        imports: Arc<dyn ImportSource>,
        memory_bytes: usize,
        registry: &mut Registry,
    ) -> Self {
        let metrics = XdsMetrics::default();
        metrics.register(registry);
        Self {
            catalog: watch::Sender::new(None),
            imports: Arc::new(ServerImports::new(imports)),
            streams: Arc::new(Semaphore::new(limits::STREAMS_MAX)),
            streams_by_source: Counts::new(),
            memory: Arc::new(MemoryBudget::new(memory_bytes)),
            rejection_logged_at: Mutex::default(),
            metrics,
        }
    }

    pub fn set_snapshot(&self, snapshot: Arc<Snapshot>) {
        let before = self.catalog.borrow().clone().unwrap_or_default();
        self.catalog.send_replace(Some(Arc::new(before.updated(snapshot))));
    }

    /// The services that open streams name, whether or not they exist.
    pub fn subscribed_services(&self) -> Vec<ServiceName> {
        self.imports.subscribed.keys()
    }

    pub fn count_refused(&self, reason: &'static str) {
        self.metrics.count_refused(reason);
    }

    /// Serves one client until its connection ends.
    pub async fn serve_connection(self: Arc<Self>, socket: TcpStream, source: IpAddr) {
        let _ = socket.set_nodelay(true);
        let has_called = Arc::new(AtomicBool::new(false));
        let called = has_called.clone();
        let service = hyper::service::service_fn(move |request| {
            called.store(true, Ordering::Relaxed);
            let memory = Arc::new(StreamMemory::new(self.memory.clone(), source));
            AdsClient { server: self.clone(), source, memory }.respond(request)
        });
        let connection = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(limits::PING_INTERVAL)
            .keep_alive_timeout(limits::PING_TIMEOUT)
            .initial_connection_window_size(limits::WINDOW_BYTES)
            // One more than the limit, so that the client gets an error instead of waiting.
            .max_concurrent_streams(limits::STREAMS_PER_SOURCE_MAX as u32 + 1)
            .serve_connection(TokioIo::new(socket), service);
        tokio::pin!(connection);
        let ended = match tokio::time::timeout(limits::FIRST_STREAM_TIMEOUT, &mut connection).await
        {
            Ok(ended) => ended,
            Err(_) if has_called.load(Ordering::Relaxed) => connection.await,
            Err(_) => return,
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "an xDS connection ended early");
        }
    }

    fn refuse(&self, reason: &'static str, status: Status) -> Status {
        self.metrics.count_refused(reason);
        status
    }

    fn refuse_memory(&self, error: OverBudget) -> Status {
        self.refuse("memory", Status::resource_exhausted(error.to_string()))
    }
}

/// The client of one stream.
#[derive(Clone)]
struct AdsClient {
    server: Arc<XdsServer>,
    source: IpAddr,
    memory: Arc<StreamMemory>,
}

type GrpcResponse = http::Response<tonic::body::Body>;

impl AdsClient {
    async fn respond(self, request: http::Request<Incoming>) -> Result<GrpcResponse, Infallible> {
        Ok(match request.uri().path().strip_prefix(SERVICE_PATH) {
            Some("StreamAggregatedResources") => self.open::<DiscoveryRequest>(request).await,
            Some("DeltaAggregatedResources") => self.open::<DeltaDiscoveryRequest>(request).await,
            Some(_) | None => {
                let status = Status::unimplemented(
                    "only the aggregated discovery service is served; use `ads` as config source",
                );
                self.server.refuse("method", status).into_http()
            }
        })
    }

    async fn open<V: AdsVariant>(self, request: http::Request<Incoming>) -> GrpcResponse {
        let Self { server, memory, .. } = self.clone();
        let request = request.map(|body| {
            let frames = BodyStream::new(body).map_err(|error| Status::from_error(error.into()));
            StreamBody::new(frames.map(move |frame| {
                let frame = frame?;
                let size = frame.data_ref().map_or(0, bytes::Bytes::len);
                memory.receive(size).map_err(|error| server.refuse_memory(error))?;
                Ok::<_, Status>(frame)
            }))
        });
        let mut grpc = Grpc::new(ProstCodec::<V::Response, V>::default())
            .max_decoding_message_size(limits::REQUEST_BYTES_MAX);
        grpc.streaming(self, request).await
    }
}

impl<V: AdsVariant> StreamingService<V> for AdsClient {
    type Response = V::Response;
    type ResponseStream = BoxStream<'static, Result<V::Response, Status>>;
    type Future = Ready<Result<tonic::Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, request: tonic::Request<Streaming<V>>) -> Self::Future {
        let stream = AdsStream::open(self.clone());
        ready(stream.map(|stream| tonic::Response::new(stream.responses(request.into_inner()))))
    }
}
