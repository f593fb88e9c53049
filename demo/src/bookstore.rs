//! A small bookstore of plain HTTP servers that do not depend on Rialto. Each also serves gRPC (as
//! the `stock` service), WebSocket and UDP.
//!
//! ```text
//! productpage -> details
//!             -> reviews v1
//!             -> reviews v2, v3 -> ratings
//! ```
//!
//! They call each other by federated name. Every response names the service, version, cluster and
//! instance that sent it.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use futures::stream;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt as _, Full, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::header::HeaderMap;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::server::graceful::GracefulShutdown;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use self::content::{CHECKSUM_HEADER, TestPayload};
use super::http::{ClientOptions, DemoConnection, RequestFailure, Url};
use super::{grpc, limits, messages};

pub(crate) mod content;
mod load;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum BookstoreService {
    Productpage,
    Details,
    Reviews,
    Ratings,
}

/// Run one service of the bookstore
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Arguments {
    service: BookstoreService,
    #[arg(long)]
    listen: SocketAddr,
    /// A second TCP address, whose connections are not drained
    #[arg(long)]
    also_listen: Option<SocketAddr>,
    #[arg(long, default_value = "v1")]
    version: String,
    #[arg(long)]
    cluster: String,
    #[arg(long)]
    instance: String,
    #[command(flatten)]
    client: ClientOptions,
    #[arg(long, default_value = "http://details.books.svc.clusterset.local:9080/")]
    details: Url,
    #[arg(long, default_value = "http://reviews.books.svc.clusterset.local:9080/")]
    reviews: Url,
    #[arg(long, default_value = "http://ratings.books.svc.clusterset.local:9080/")]
    ratings: Url,
}

/// Responds without calling other services.
pub(crate) const ABOUT_PATH: &str = "/about";

const TRACE_HEADER: &str = "traceparent";

type ResponseBody = BoxBody<Bytes, Infallible>;

/// Serves until SIGTERM, then drains open requests.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let listen = arguments.listen;
    let listener =
        TcpListener::bind(listen).await.with_context(|| format!("could not listen on {listen}"))?;
    let datagrams = UdpSocket::bind(listen)
        .await
        .with_context(|| format!("could not listen for UDP on {listen}"))?;
    if let Some(second) = arguments.also_listen {
        let bound = TcpListener::bind(second).await;
        let bound = bound.with_context(|| format!("could not listen on {second}"))?;
        tokio::spawn(serve(bound, arguments.clone(), std::future::pending::<()>()));
    }
    let args = arguments.clone();
    tokio::spawn(messages::serve_datagrams(datagrams, move |caller| {
        instance_info(&args, caller).to_string()
    }));
    let mut ended = signal(SignalKind::terminate()).context("could not wait for SIGTERM")?;
    serve(listener, arguments, async move {
        ended.recv().await;
    })
    .await;
    Ok(())
}

async fn serve(listener: TcpListener, arguments: Arguments, ended: impl Future<Output = ()>) {
    let arguments = Arc::new(arguments);
    let connections = GracefulShutdown::new();
    let mut ended = pin!(ended);
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = &mut ended => break,
        };
        // Out of file descriptors, or the client is gone. Try the next connection.
        let Ok((stream, caller)) = accepted else {
            tokio::task::yield_now().await;
            continue;
        };
        serve_connection(stream, caller, Arc::clone(&arguments), &connections);
    }
    drop(listener);
    let _ = timeout(limits::DRAIN_TIMEOUT, connections.shutdown()).await;
}

fn serve_connection(
    stream: TcpStream,
    caller: SocketAddr,
    arguments: Arc<Arguments>,
    connections: &GracefulShutdown,
) {
    let _ = stream.set_nodelay(true);
    let service = service_fn(move |request| {
        let arguments = Arc::clone(&arguments);
        async move { Ok::<_, Infallible>(handle(&arguments, caller, request).await) }
    });
    let mut server = auto::Builder::new(TokioExecutor::new());
    server.http1().timer(TokioTimer::new());
    let connection =
        server.serve_connection_with_upgrades(TokioIo::new(stream), service).into_owned();
    // Ends with the client, or at shutdown, which waits for all of them.
    tokio::spawn(connections.watch(connection));
}

async fn handle(
    arguments: &Arguments,
    caller: SocketAddr,
    mut request: Request<Incoming>,
) -> Response<ResponseBody> {
    if let Some(key) = request.headers().get("sec-websocket-key") {
        let accepted = derive_accept_key(key.as_bytes());
        let upgrade = hyper::upgrade::on(&mut request);
        let info = instance_info(arguments, caller).to_string();
        tokio::spawn(messages::serve_websocket(upgrade, info));
        return upgrade_response(accepted);
    }
    let path = request.uri().path();
    if path == "/health" {
        let mut healthy = text_response(StatusCode::OK, "ok\n".to_owned(), "text/plain");
        if let Some(load) = load::orca_report().and_then(|load| load.parse().ok()) {
            healthy.headers_mut().insert("endpoint-load-metrics", load);
        }
        return healthy;
    }
    if path == "/live" {
        let page = include_str!("bookstore/live.html").to_owned();
        return text_response(StatusCode::OK, page, "text/html");
    }
    if path == "/" && accepts_html(request.headers()) {
        let page = include_str!("bookstore/index.html").to_owned();
        return text_response(StatusCode::OK, page, "text/html");
    }
    if let Some(size) = path.strip_prefix("/bytes/") {
        return download(size).await;
    }
    if request.headers().get("content-type").is_some_and(|kind| kind == grpc::CONTENT_TYPE) {
        return grpc_response(&instance_info(arguments, caller));
    }
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        // Read the body, so that the client sees it consumed.
        let body = Limited::new(request.into_body(), limits::BODY_BYTES_MAX).collect().await;
        return match body {
            Ok(body) => {
                let mut reply = instance_info(arguments, caller);
                reply["received_bytes"] = json!(body.to_bytes().len());
                json_response(StatusCode::OK, &reply)
            }
            Err(_) => {
                text_response(StatusCode::PAYLOAD_TOO_LARGE, "too large\n".to_owned(), "text/plain")
            }
        };
    }
    serve_books(arguments, caller, &request).await
}

/// Browsers get a page, which fetches the JSON that all other clients get.
fn accepts_html(headers: &HeaderMap) -> bool {
    headers.get("accept").is_some_and(|kinds| kinds.as_bytes().starts_with(b"text/html"))
}

/// Calls the services that this one depends on, and combines their responses.
async fn serve_books(
    arguments: &Arguments,
    caller: SocketAddr,
    request: &Request<Incoming>,
) -> Response<ResponseBody> {
    let mut reply = instance_info(arguments, caller);
    let results = match arguments.service {
        _ if request.uri().path() == ABOUT_PATH => Vec::new(),
        BookstoreService::Productpage => {
            let headers = request.headers();
            let (details, reviews) = tokio::join!(
                call_upstream(&arguments.details, arguments.client, headers),
                call_upstream(&arguments.reviews, arguments.client, headers)
            );
            vec![("details", details), ("reviews", reviews)]
        }
        BookstoreService::Reviews if arguments.version != "v1" => {
            let ratings = call_upstream(&arguments.ratings, arguments.client, request.headers());
            vec![("ratings", ratings.await)]
        }
        BookstoreService::Details | BookstoreService::Reviews | BookstoreService::Ratings => {
            Vec::new()
        }
    };
    add_content(arguments, &mut reply);
    let mut status = StatusCode::OK;
    for (name, result) in results {
        reply[name] = result.unwrap_or_else(|failure| {
            status = StatusCode::BAD_GATEWAY;
            json!({ "failed": failure })
        });
    }
    json_response(status, &reply)
}

fn instance_info(arguments: &Arguments, caller: SocketAddr) -> Value {
    json!({
        "service": arguments.service,
        "version": arguments.version,
        "cluster": arguments.cluster,
        "instance": arguments.instance,
        "caller": caller.ip(),
    })
}

fn add_content(arguments: &Arguments, reply: &mut Value) {
    match arguments.service {
        BookstoreService::Productpage => reply["title"] = json!("The Comedy of Errors"),
        BookstoreService::Details => reply["author"] = json!("William Shakespeare"),
        BookstoreService::Reviews => reply["text"] = json!("An extremely entertaining play."),
        BookstoreService::Ratings => reply["stars"] = json!([5, 4]),
    }
    if arguments.service == BookstoreService::Reviews {
        match arguments.version.as_str() {
            "v2" => reply["color"] = json!("black"),
            "v3" => reply["color"] = json!("red"),
            _ => {}
        }
    }
}

async fn call_upstream(
    url: &Url,
    client: ClientOptions,
    headers: &HeaderMap,
) -> Result<Value, RequestFailure> {
    let trace = headers.get(TRACE_HEADER).and_then(|value| value.to_str().ok());
    let headers: Vec<_> = trace.map(|trace| (TRACE_HEADER, trace.to_owned())).into_iter().collect();
    let exchange = async {
        let response = DemoConnection::open(url, client).await?.get(url, &headers).await?;
        if response.status().as_u16() >= 400 {
            return Err(RequestFailure::Status);
        }
        let body = Limited::new(response.into_body(), limits::BODY_BYTES_MAX).collect().await;
        let body = body.map_err(|_| RequestFailure::CutShort)?.to_bytes();
        serde_json::from_slice(&body).map_err(|_| RequestFailure::WrongBytes)
    };
    timeout(limits::REQUEST_TIMEOUT, exchange).await.unwrap_or(Err(RequestFailure::Timeout))
}

async fn download(size: &str) -> Response<ResponseBody> {
    let Some(size) = size.parse().ok().filter(|size| *size <= limits::DOWNLOAD_BYTES_MAX) else {
        let reply = format!("ask for at most {} bytes\n", limits::DOWNLOAD_BYTES_MAX);
        return text_response(StatusCode::BAD_REQUEST, reply, "text/plain");
    };
    let chunks = TestPayload::new(size).map(|chunk| Ok(Frame::data(chunk)));
    let mut response = Response::new(StreamBody::new(stream::iter(chunks)).boxed());
    let headers = response.headers_mut();
    // This can take seconds, during which health checks must be answered.
    let checksum = tokio::task::spawn_blocking(move || TestPayload::new(size).checksum()).await;
    let checksum = format!("{:016x}", checksum.expect("a checksum does not panic"));
    headers.insert(CHECKSUM_HEADER, checksum.parse().expect("hexadecimal is a header value"));
    headers.insert("content-length", size.into());
    response
}

/// Builds the response that upgrades the connection to WebSocket.
fn upgrade_response(accepted: String) -> Response<ResponseBody> {
    Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header("connection", "upgrade")
        .header("upgrade", "websocket")
        .header("sec-websocket-accept", accepted)
        .body(Full::default().boxed())
        .expect("base64 is a header value")
}

/// Builds a gRPC response, with the status in the trailers.
fn grpc_response(reply: &Value) -> Response<ResponseBody> {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", 0.into());
    let frames = [Frame::data(grpc::encode(&reply.to_string())), Frame::trailers(trailers)];
    let body = StreamBody::new(stream::iter(frames.map(Ok))).boxed();
    Response::builder().header("content-type", grpc::CONTENT_TYPE).body(body).expect("a valid type")
}

fn json_response(status: StatusCode, value: &Value) -> Response<ResponseBody> {
    text_response(status, format!("{value}\n"), "application/json")
}

fn text_response(
    status: StatusCode,
    body: String,
    content_type: &'static str,
) -> Response<ResponseBody> {
    let response = Response::builder().status(status).header("content-type", content_type);
    response.body(Full::from(body).boxed()).expect("a valid content type")
}

#[cfg(test)]
mod tests;
