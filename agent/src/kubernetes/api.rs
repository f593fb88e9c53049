//! The Kubernetes API client: requests, watches and error classification.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::limits;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream, BufferUnordered};
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{self, connect::HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use kube::client::ConfigExt;
use kube::client::retry::RetryPolicy;
use kube::core::WatchEvent;
use kube::{Client, Config};
use rialto_types::error::Chain;
use rialto_types::finding::Finding;
use rialto_wire::identity::crypto;
use rialto_wire::subscribe::Backoff;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use tower::retry::RetryLayer;
use tower::{BoxError, ServiceBuilder};

mod refusals;

use refusals::RefusedWrites;

/// The API server's address, its CA and the agent's token. Kubernetes mounts the last two into
/// every pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ApiServerConfig {
    /// `HOST:PORT`. Defaults to the address in the pod's environment.
    pub address: Option<String>,
    pub ca_file: PathBuf,
    /// The service account token. It is read for each request because it rotates.
    pub token_file: PathBuf,
}

impl Default for ApiServerConfig {
    fn default() -> Self {
        let dir = Path::new("/var/run/secrets/kubernetes.io/serviceaccount");
        Self { address: None, ca_file: dir.join("ca.crt"), token_file: dir.join("token") }
    }
}

/// Why a request to the API server failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "the API server's address is not known: run as a pod, or set \
         `registry.kubernetes.server.address`"
    )]
    NoAddress,
    #[error("`{path}` cannot be used")]
    File { path: PathBuf, source: io::Error },
    #[error("`{path}` holds no certificate that can be read")]
    InvalidCa { path: PathBuf },
    #[error("the API server at {address} cannot be reached: {what}")]
    Unreachable { address: String, what: String },
    #[error("the API server did not respond to {path} in {within:?}")]
    Timeout { path: String, within: Duration },
    #[error("the API server refused {path}: {status} {message}")]
    Refused { path: String, status: u16, message: String, retry_after: Option<Duration> },
    #[error("the API server's response to {path} broke off: {what}")]
    BadResponse { path: String, what: String },
    #[error("the API server's response to {path} exceeds the agent's size limit")]
    TooLarge { path: String },
    #[error("the API server's response to {path} cannot be read")]
    Unreadable { path: String, source: serde_json::Error },
    #[error("{path} has more than {max} objects, which is the agent's limit")]
    TooMany { path: String, max: usize },
}

impl Error {
    fn has_status(&self, wanted: StatusCode) -> bool {
        matches!(self, Self::Refused { status, .. } if *status == wanted.as_u16())
    }

    /// 404: the object or its kind does not exist.
    pub fn is_not_found(&self) -> bool {
        self.has_status(StatusCode::NOT_FOUND)
    }

    /// 410: the resource version has expired, and the caller must list again.
    pub fn is_gone(&self) -> bool {
        self.has_status(StatusCode::GONE)
    }

    /// 422: the object failed validation.
    pub fn is_invalid(&self) -> bool {
        self.has_status(StatusCode::UNPROCESSABLE_ENTITY)
    }

    /// The installed CRD does not declare a field that was sent.
    pub fn is_unknown_field(&self) -> bool {
        let Self::Refused { message, .. } = self else { return false };
        message.contains("field not declared in schema")
    }

    /// 409: another writer changed the object.
    pub fn is_conflict(&self) -> bool {
        self.has_status(StatusCode::CONFLICT)
    }

    /// 403: the API server knows the agent, and RBAC does not allow the request.
    pub fn is_not_permitted(&self) -> bool {
        self.has_status(StatusCode::FORBIDDEN)
    }

    /// 401 or 403: the agent's RBAC rules need fixing.
    pub fn is_forbidden(&self) -> bool {
        self.has_status(StatusCode::FORBIDDEN) || self.has_status(StatusCode::UNAUTHORIZED)
    }

    /// Whether the error concerns only the requested object, so that other requests may succeed.
    pub fn is_object_error(&self) -> bool {
        // An admission webhook denies with 400 unless it chooses another status.
        self.has_status(StatusCode::BAD_REQUEST)
            || self.is_not_found()
            || self.is_conflict()
            || self.is_invalid()
            || self.is_forbidden()
    }

    /// Whether retrying is useless until an operator changes something.
    pub fn is_permanent(&self) -> bool {
        self.is_unknown_field() || self.is_invalid() || self.is_forbidden()
    }

    /// The time until the next attempt: the backoff, or longer if the server asked for it.
    pub(crate) fn retry_delay(&self, backoff: &mut Backoff) -> Duration {
        let asked = if let Self::Refused { retry_after, .. } = self { *retry_after } else { None };
        backoff.next(rand::random()).max(asked.unwrap_or_default()).min(limits::KUBERNETES_WAIT_MAX)
    }
}

/// The content type of a request body.
#[derive(Debug, Clone, Copy)]
pub enum BodyKind {
    /// A whole object.
    Object,
    /// RFC 7396.
    MergePatch,
    /// Server-side apply.
    Apply,
}

/// An API server client built on `kube`. All clones share one HTTP/2 connection, which is pinged
/// while idle and reopened when it breaks.
#[derive(Clone)]
pub struct KubeClient {
    client: Client,
    address: Arc<str>,
    token_file: Arc<Path>,
    refused: Arc<Mutex<RefusedWrites>>,
}

impl fmt::Debug for KubeClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KubeClient").field("address", &self.address).finish_non_exhaustive()
    }
}

impl KubeClient {
    pub fn new(server: &ApiServerConfig) -> Result<Self, Error> {
        let address = match &server.address {
            Some(address) => address.clone(),
            None => address_from_env().ok_or(Error::NoAddress)?,
        };
        let url = format!("https://{address}").parse().map_err(|_| Error::NoAddress)?;
        let config = Config::new(url);
        let service = ServiceBuilder::new()
            .layer(config.base_uri_layer())
            .layer(RetryLayer::new(retry_policy()))
            .map_err(BoxError::from)
            .service(http2_client(tls_config(&server.ca_file)?));
        let client = Client::new(service, config.default_namespace);
        Ok(Self {
            client,
            address: address.into(),
            token_file: Arc::from(&*server.token_file),
            refused: Arc::default(),
        })
    }

    /// The writes of all clones that the API server keeps refusing.
    pub(crate) fn refused_writes(&self) -> Vec<Finding> {
        self.refused().findings(Instant::now())
    }

    fn refused(&self) -> MutexGuard<'_, RefusedWrites> {
        self.refused.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        parse(path, &self.fetch(Method::GET, path, None).await?)
    }

    pub async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        kind: BodyKind,
        object: &impl Serialize,
    ) -> Result<T, Error> {
        let object = serde_json::to_value(object).expect("objects have text keys");
        let result =
            self.fetch(method.clone(), path, Some((kind, object.to_string().into()))).await;
        self.refused().record((&method, path, &object), result.as_ref().err(), Instant::now());
        parse(path, &result?)
    }

    /// Gets one page of the list at `query`, which ends in `?` or `&`. Lowers `limit` until the
    /// page fits the size limit. `next` is empty for the first page.
    pub async fn list_page<T: DeserializeOwned>(
        &self,
        query: &str,
        limit: &mut usize,
        next: &str,
    ) -> Result<T, Error> {
        loop {
            let path = match next {
                "" => format!("{query}limit={limit}"),
                next => format!("{query}limit={limit}&continue={next}"),
            };
            match self.get(&path).await {
                Err(Error::TooLarge { .. }) if *limit > 1 => *limit = limit.div_ceil(8),
                page => return page,
            }
        }
    }

    pub async fn watch<T: DeserializeOwned + Clone + Send + 'static>(
        &self,
        path: &str,
    ) -> Result<BoxStream<'static, Result<ObjectEvent<T>, Error>>, Error> {
        let within = limits::KUBERNETES_REQUEST_TIMEOUT;
        let request = self.build_request(Method::GET, path, None).await?;
        let events = self.client.request_events::<T>(request);
        let timed_out = |_| Error::Timeout { path: path.to_owned(), within };
        let events = timeout(within, events).await.map_err(timed_out)?;
        let path = path.split('?').next().unwrap_or_default().to_owned();
        let events = events.map_err(|error| self.convert_error(&path, error))?;
        let api = self.clone();
        let change = move |event: kube::Result<WatchEvent<T>>| match event {
            Ok(WatchEvent::Added(object) | WatchEvent::Modified(object)) => {
                Ok(ObjectEvent::Put(object))
            }
            Ok(WatchEvent::Deleted(object)) => Ok(ObjectEvent::Deleted(object)),
            Ok(WatchEvent::Bookmark(mark)) => {
                Ok(ObjectEvent::Bookmark(mark.metadata.resource_version))
            }
            Ok(WatchEvent::Error(status)) => {
                Err(api.convert_error(&path, kube::Error::Api(status)))
            }
            Err(error) => Err(api.convert_error(&path, error)),
        };
        Ok(events.map(change).boxed())
    }

    async fn fetch(
        &self,
        method: Method,
        path: &str,
        payload: Option<(BodyKind, Vec<u8>)>,
    ) -> Result<Bytes, Error> {
        let within = limits::KUBERNETES_REQUEST_TIMEOUT;
        let whole = async {
            let request =
                self.build_request(method, path, payload).await?.map(kube::client::Body::from);
            let response =
                self.client.send(request).await.map_err(|it| self.convert_error(path, it))?;
            if !response.status().is_success() {
                return Err(status_error(response, path).await);
            }
            read_body(response, path).await
        };
        let timed_out = || Error::Timeout { path: path.to_owned(), within };
        timeout(within, whole).await.unwrap_or_else(|_| Err(timed_out()))
    }

    async fn build_request(
        &self,
        method: Method,
        path: &str,
        payload: Option<(BodyKind, Vec<u8>)>,
    ) -> Result<Request<Vec<u8>>, Error> {
        let unreadable = |source| Error::File { path: self.token_file.to_path_buf(), source };
        let token =
            rialto_wire::text_file::read_async(&*self.token_file).await.map_err(unreadable)?;
        let mut bearer = HeaderValue::from_str(&format!("Bearer {}", token.trim()))
            .map_err(|_| unreadable(io::ErrorKind::InvalidData.into()))?;
        bearer.set_sensitive(true);
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::AUTHORIZATION, bearer)
            .header(header::ACCEPT, "application/json")
            .header(header::USER_AGENT, concat!("rialto-agent/", env!("CARGO_PKG_VERSION")));
        let mut body = Vec::new();
        if let Some((kind, bytes)) = payload {
            let kind = match kind {
                BodyKind::Object => "application/json",
                BodyKind::MergePatch => "application/merge-patch+json",
                // JSON is YAML.
                BodyKind::Apply => "application/apply-patch+yaml",
            };
            request = request.header(header::CONTENT_TYPE, kind);
            body = bytes;
        }
        Ok(request.body(body).expect("a path of ours is a URI"))
    }

    fn convert_error(&self, path: &str, error: kube::Error) -> Error {
        let path = path.split('?').next().unwrap_or_default().to_owned();
        #[expect(clippy::wildcard_enum_match_arm, reason = "all others say that nobody answered")]
        match error {
            // `kube` reports an unrecognized object this way.
            kube::Error::Api(status) if status.code == 0 => {
                Error::BadResponse { path, what: "its format is unknown".into() }
            }
            kube::Error::Api(status) => {
                let seconds = status.details.as_ref().map_or(0, |it| it.retry_after_seconds);
                let retry_after = (seconds > 0).then(|| Duration::from_secs(seconds.into()));
                let message = truncate_message(&status.message);
                Error::Refused { path, status: status.code, message, retry_after }
            }
            kube::Error::SerdeError(source) => Error::Unreadable { path, source },
            error => {
                let what = Chain(&error).to_string();
                Error::Unreachable { address: self.address.to_string(), what }
            }
        }
    }
}

fn address_from_env() -> Option<String> {
    let host = std::env::var("KUBERNETES_SERVICE_HOST").ok()?;
    let port = std::env::var("KUBERNETES_SERVICE_PORT").ok()?;
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    Some(format!("{host}:{port}"))
}

/// Retries requests that the server throttles, honouring `Retry-After`.
fn retry_policy() -> RetryPolicy {
    let least = limits::KUBERNETES_RETRY_MIN;
    let most = limits::KUBERNETES_RETRY_MAX;
    let policy = RetryPolicy::new(least, most, limits::KUBERNETES_RETRIES_MAX, true);
    policy.expect("the least is less than the most")
}

fn http2_client(
    tls: ClientConfig,
) -> legacy::Client<HttpsConnector<HttpConnector>, kube::client::Body> {
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(limits::CONNECT_TIMEOUT));
    let https = HttpsConnectorBuilder::new().with_tls_config(tls).https_only().enable_http2();
    legacy::Client::builder(TokioExecutor::new())
        .timer(TokioTimer::new())
        .pool_timer(TokioTimer::new())
        .http2_only(true)
        .http2_adaptive_window(true)
        .http2_keep_alive_interval(limits::GRPC_KEEPALIVE_INTERVAL)
        .http2_keep_alive_timeout(limits::GRPC_KEEPALIVE_TIMEOUT)
        .http2_keep_alive_while_idle(true)
        .build(https.wrap_connector(connector))
}

fn tls_config(path: &PathBuf) -> Result<ClientConfig, Error> {
    let pem = std::fs::read(path).map_err(|source| Error::File { path: path.clone(), source })?;
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&rialto_types::text::plain_pem(&pem)) {
        let certificate = certificate.map_err(|_| Error::InvalidCa { path: path.clone() })?;
        roots.add(certificate).map_err(|_| Error::InvalidCa { path: path.clone() })?;
    }
    if roots.is_empty() {
        return Err(Error::InvalidCa { path: path.clone() });
    }
    Ok(ClientConfig::builder_with_provider(crypto::provider().clone())
        .with_safe_default_protocol_versions()
        .expect("the provider knows TLS 1.2 and 1.3")
        .with_root_certificates(roots)
        .with_no_client_auth())
}

/// Counts the absence of an object as success.
pub(crate) fn allow_missing<T>(result: Result<T, Error>) -> Result<(), Error> {
    result.map(drop).or_else(|error| if error.is_not_found() { Ok(()) } else { Err(error) })
}

/// Runs several requests concurrently, in any order, to avoid one round trip per object.
pub fn concurrently<I>(steps: I) -> BufferUnordered<stream::Iter<I::IntoIter>>
where
    I: IntoIterator<Item: Future>,
{
    stream::iter(steps).buffer_unordered(limits::KUBERNETES_CONCURRENCY)
}

fn parse<T: DeserializeOwned>(path: &str, body: &[u8]) -> Result<T, Error> {
    serde_json::from_slice(body)
        .map_err(|source| Error::Unreadable { path: path.to_owned(), source })
}

async fn read_body(response: Response<kube::client::Body>, path: &str) -> Result<Bytes, Error> {
    let limited = Limited::new(response.into_body(), limits::KUBERNETES_RESPONSE_BYTES_MAX);
    let collected = limited.collect().await;
    let failed = |error: BoxError| match error.is::<LengthLimitError>() {
        true => Error::TooLarge { path: path.to_owned() },
        false => Error::BadResponse { path: path.to_owned(), what: error.to_string() },
    };
    Ok(collected.map_err(failed)?.to_bytes())
}

async fn status_error(response: Response<kube::client::Body>, path: &str) -> Error {
    let status = response.status().as_u16();
    let retry_after = response.headers().get(header::RETRY_AFTER);
    let retry_after = retry_after.and_then(|value| value.to_str().ok()?.parse().ok());
    let bytes = read_body(response, path).await.unwrap_or_default();
    let parsed = serde_json::from_slice::<ErrorStatus>(&bytes).ok().map(|status| status.message);
    let text = || String::from_utf8_lossy(&bytes).trim().to_owned();
    let message = parsed.filter(|message| !message.is_empty()).unwrap_or_else(text);
    let path = path.split('?').next().unwrap_or_default().to_owned();
    let message = truncate_message(&message);
    Error::Refused { path, status, message, retry_after: retry_after.map(Duration::from_secs) }
}

fn truncate_message(message: &str) -> String {
    message.chars().take(4 * limits::ERROR_TEXT_CHARS_MAX).collect()
}

/// The body of an API server error.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ErrorStatus {
    message: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ObjectEvent<T> {
    Put(T),
    Deleted(T),
    /// Nothing changed up to this resource version.
    Bookmark(String),
}

#[cfg(test)]
mod tests;
