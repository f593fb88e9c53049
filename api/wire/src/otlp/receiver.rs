//! An in-process collector for tests, which stores what it receives.

use std::io;
use std::net::SocketAddr;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

use super::generated::opentelemetry::proto;
use crate::digest::hex;

use proto::collector::logs::v1::logs_service_server::{LogsService, LogsServiceServer};
use proto::collector::logs::v1::{ExportLogsServiceRequest, ExportLogsServiceResponse};
use proto::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use proto::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use proto::common::v1::{AnyValue, KeyValue, any_value};
use proto::resource::v1::Resource;

/// The collector stops when this is dropped.
#[derive(Debug)]
pub struct TestCollector {
    pub address: SocketAddr,
    received: Received,
    task: JoinHandle<()>,
}

/// A span or a log record, as text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceivedRecord {
    /// A span's name or a log record's text.
    pub name: String,
    /// In hexadecimal, like all ids; empty if there is none.
    pub trace: String,
    pub span: String,
    pub parent: String,
    /// `SPAN_KIND_SERVER`, or a record's event.
    pub kind: String,
    pub failure: Option<String>,
    /// The resource's attributes come first.
    pub attributes: Vec<(String, String)>,
}

impl ReceivedRecord {
    pub fn get(&self, key: &str) -> Option<&str> {
        let mut attributes = self.attributes.iter();
        attributes.find(|(known, _)| known == key).map(|(_, value)| value.as_str())
    }
}

#[derive(Debug, Clone, Default)]
struct Received {
    records: watch::Sender<Vec<ReceivedRecord>>,
    /// The `authorization` headers received.
    headers: watch::Sender<Vec<String>>,
}

impl TestCollector {
    pub async fn start() -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let received = Received::default();
        let server = Server::builder()
            .add_service(TraceServiceServer::new(received.clone()).accept_compressed(Gzip))
            .add_service(LogsServiceServer::new(received.clone()).accept_compressed(Gzip))
            .serve_with_incoming(TcpListenerStream::new(listener));
        let task = tokio::spawn(async move {
            // It ends with the test.
            let _ = server.await;
        });
        Ok(Self { address, received, task })
    }

    /// Waits until `count` records have arrived, and returns all of them.
    pub async fn wait_for_records(&self, count: usize) -> Vec<ReceivedRecord> {
        let mut records = self.received.records.subscribe();
        let arrived = records.wait_for(|records| records.len() >= count).await;
        arrived.expect("the sender is in `self`").clone()
    }

    /// The `authorization` of each message that had one.
    pub fn authorizations(&self) -> Vec<String> {
        self.received.headers.borrow().clone()
    }
}

impl Drop for TestCollector {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Received {
    fn store<T>(&self, request: Request<T>, read: impl Fn(T) -> Vec<ReceivedRecord>) {
        if let Some(Ok(header)) = request.metadata().get("authorization").map(|it| it.to_str()) {
            self.headers.send_modify(|headers| headers.push(header.to_owned()));
        }
        self.records.send_modify(|records| records.extend(read(request.into_inner())));
    }
}

#[tonic::async_trait]
impl TraceService for Received {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        self.store(request, |message| {
            let mut records = Vec::new();
            for of_source in message.resource_spans {
                let spans = of_source.scope_spans.into_iter().flat_map(|scope| scope.spans);
                records.extend(spans.map(|span| ReceivedRecord {
                    kind: span.kind().as_str_name().to_owned(),
                    trace: hex(&span.trace_id),
                    span: hex(&span.span_id),
                    parent: hex(&span.parent_span_id),
                    name: span.name,
                    failure: span.status.map(|status| status.message),
                    attributes: attribute_strings(of_source.resource.as_ref(), span.attributes),
                }));
            }
            records
        });
        Ok(Response::new(Default::default()))
    }
}

#[tonic::async_trait]
impl LogsService for Received {
    async fn export(
        &self,
        request: Request<ExportLogsServiceRequest>,
    ) -> Result<Response<ExportLogsServiceResponse>, Status> {
        self.store(request, |message| {
            let mut records = Vec::new();
            for of_source in message.resource_logs {
                let logs = of_source.scope_logs.into_iter().flat_map(|scope| scope.log_records);
                records.extend(logs.map(|log| ReceivedRecord {
                    name: log.body.map(text).unwrap_or_default(),
                    trace: hex(&log.trace_id),
                    span: hex(&log.span_id),
                    parent: String::new(),
                    kind: log.event_name,
                    failure: None,
                    attributes: attribute_strings(of_source.resource.as_ref(), log.attributes),
                }));
            }
            records
        });
        Ok(Response::new(Default::default()))
    }
}

fn attribute_strings(
    source: Option<&Resource>,
    attributes: Vec<KeyValue>,
) -> Vec<(String, String)> {
    let of_source = source.into_iter().flat_map(|source| source.attributes.clone());
    let pair = |pair: KeyValue| (pair.key, pair.value.map(text).unwrap_or_default());
    of_source.chain(attributes).map(pair).collect()
}

fn text(value: AnyValue) -> String {
    match value.value {
        Some(any_value::Value::IntValue(number)) => number.to_string(),
        Some(any_value::Value::StringValue(text)) => text,
        // We send no others.
        Some(_) | None => String::new(),
    }
}
