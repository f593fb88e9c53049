//! The HTTP server of the registration API. Each connection carries one request.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;

use anyhow::Context;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use rialto_types::error::{Code, Problem};
use rialto_types::text;
use rialto_wire::identity::{CertificateFiles, crypto};
use rialto_wire::listener::back_off;
use rustls::ServerConfig;
use rustls::sign::SingleCertAndKey;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;

use crate::limits;
use crate::registration::config::RegistrationConfig;
use crate::registration::registrar::{Registrar, read_token};
use crate::registration::request::{InstancePath, RegistrationOptions, unknown_path};

/// Fails if a token or the certificate is unusable, which a client would see only as a refusal.
pub async fn check_files(config: &RegistrationConfig) -> anyhow::Result<()> {
    for token in &config.tokens {
        read_token(token).await.context("`discovery.registration.tokens` cannot be used")?;
    }
    let tls = config.tls.as_ref().map(tls_acceptor).transpose();
    tls.context("`discovery.registration.tls` cannot be used").map(drop)
}

/// Runs until dropped.
pub async fn serve(
    listener: TcpListener,
    tls: Option<CertificateFiles>,
    registrar: Arc<Registrar>,
) {
    let mut connections = JoinSet::new();
    let mut peers: HashMap<tokio::task::Id, IpAddr> = HashMap::new();
    loop {
        let accepted = listener.accept().await;
        while let Some(ended) = connections.try_join_next_with_id() {
            peers.remove(&ended.map_or_else(|error| error.id(), |(id, ())| id));
        }
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                back_off(&error).await;
                continue;
            }
        };
        let peer = peer.ip().to_canonical();
        let of_peer = peers.values().filter(|other| **other == peer).count();
        if peers.len() >= limits::REGISTRATION_CONNECTIONS_MAX
            || of_peer >= limits::REGISTRATION_CONNECTIONS_PER_ADDRESS_MAX
        {
            registrar.metrics.count_registration("overloaded");
            continue;
        }
        let serving = serve_connection(stream, peer, tls.clone(), registrar.clone());
        let task = connections.spawn(async move {
            let limit = limits::REGISTRATION_CONNECTION_TIME_MAX;
            if let Ok(Err(error)) = tokio::time::timeout(limit, serving).await {
                tracing::debug!(%peer, error = format!("{error:#}"), "a registration broke off");
            }
        });
        peers.insert(task.id(), peer);
    }
}

fn tls_acceptor(files: &CertificateFiles) -> anyhow::Result<TlsAcceptor> {
    let config = ServerConfig::builder_with_provider(crypto::provider().clone())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(files.read()?)));
    Ok(TlsAcceptor::from(Arc::new(config)))
}

async fn serve_connection(
    stream: TcpStream,
    peer: IpAddr,
    tls: Option<CertificateFiles>,
    registrar: Arc<Registrar>,
) -> anyhow::Result<()> {
    let stream = match tls {
        Some(files) => {
            let acceptor = tokio::task::spawn_blocking(move || tls_acceptor(&files)).await??;
            Either::Left(acceptor.accept(stream).await?)
        }
        None => Either::Right(stream),
    };
    let service = hyper::service::service_fn(|request| {
        // In a task of its own, so that a client that leaves does not interrupt a write to disk.
        let responding = tokio::spawn(respond(request, peer, registrar.clone()));
        async { Ok::<_, Infallible>(responding.await.expect("it does not panic")) }
    });
    let mut server = hyper::server::conn::http1::Builder::new();
    server.keep_alive(false).max_buf_size(limits::REGISTRATION_HEADER_BYTES_MAX);
    Ok(server.serve_connection(TokioIo::new(stream), service).await?)
}

async fn respond(
    request: Request<Incoming>,
    peer: IpAddr,
    registrar: Arc<Registrar>,
) -> Response<Full<Bytes>> {
    let (status, media_type, body) = match handle(request, peer, &registrar).await {
        Ok(body) => {
            registrar.metrics.count_registration("ok");
            (200, "application/json", body)
        }
        Err(problem) => {
            registrar.metrics.count_registration(&problem.code.to_string());
            (problem.status, "application/problem+json", json!(problem))
        }
    };
    let response = Response::builder().status(status).header(CONTENT_TYPE, media_type);
    response.body(format!("{body}\n").into()).expect("a status and a constant header")
}

async fn handle(
    request: Request<Incoming>,
    peer: IpAddr,
    registrar: &Registrar,
) -> Result<Value, Problem> {
    let (request, body) = request.into_parts();
    let header = request.headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let presented = header.and_then(|value| value.split_once(' '));
    let presented = presented.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let token = registrar.authenticate(presented.map(|(_, token)| token.trim())).await?;
    let path = InstancePath::parse(request.uri.path())?;
    match request.method {
        Method::PUT => {
            let options = read_options(body).await?;
            Ok(json!(registrar.register(token, &path, peer, &options).await?))
        }
        Method::DELETE => Ok(json!({ "removed": registrar.deregister(token, &path, peer).await? })),
        _ => Err(unknown_path()),
    }
}

async fn read_options(body: Incoming) -> Result<RegistrationOptions, Problem> {
    let limit = limits::REGISTRATION_BODY_BYTES_MAX;
    let bytes = Limited::new(body, limit).collect().await.map_err(|_| {
        Problem::new(Code::BodyTooLarge, format!("the body broke off or exceeds {limit} bytes"))
    })?;
    let refusal = |code: Code, why: String| {
        Problem::new(code, format!("the body cannot be read: {why}"))
            .with_hint("send a JSON object with `ttl`, `servicePort`, `protocol` or `export`")
    };
    let unparsable = |why: String| refusal(Code::Unparsable, why);
    let body = text::decode(bytes.to_bytes().to_vec()).map_err(|it| unparsable(it.to_string()))?;
    if body.trim().is_empty() {
        return Ok(RegistrationOptions::default());
    }
    let json: Value = serde_json::from_str(&body).map_err(|error| unparsable(error.to_string()))?;
    if !json.is_object() {
        return Err(unparsable("it is not an object".into()));
    }
    serde_path_to_error::deserialize(json)
        .map_err(|error| refusal(Code::Invalid, error.to_string()))
}
