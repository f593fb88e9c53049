//! The typed client of the REST API, for the command line and for tests.

mod connection;
mod events;

use std::time::Duration;

use crate::identity::TrustBundle;
use crate::limits;
use http::{Method, Request, StatusCode};
use rialto_types::api::{
    Convergence, DocumentList, DrainResult, ExplainRequest, Explanation, FederationStatus, History,
    HistoryEntry, MemberRemoved, Precondition, ShiftRequest, TokenReplaced, TokenReplacement,
    WriteResponse,
};
use rialto_types::backup::Backup;
use rialto_types::check::CheckReport;
use rialto_types::cluster::{JoinTokenIssued, JoinTokenRequest};
use rialto_types::duration;
use rialto_types::error::Problem;
use rialto_types::fault::{FaultRequest, FaultsChanged};
use rialto_types::id::{ClusterName, InstanceId, Namespace, Revision, ServiceName};
use rialto_types::object::{Document, Key, Kind, Resource};
use rialto_types::rollout::{RolloutControl, RolloutRequest, Rollouts};
use rialto_types::rotation::{RotationRequest, RotationStatus, SealKeyReplaced};
use rialto_types::session::SignInCode;
use rialto_types::traffic::{self, TrafficSummary};
use rialto_types::upgrade::Upgrade;
use rialto_types::view::services::ServicesView;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) use connection::exchange;
pub use connection::{Error as ConnectError, RestEndpoint, tls_config};
pub use events::WatchEvents;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The server returned an error.
    #[error("{}: {}", .0.code, .0.detail)]
    Refused(Box<Problem>),
    #[error(
        "cannot reach the control plane at `{server}`; is it running, and is `--server` right?"
    )]
    Unreachable { server: String, source: ConnectError },
    #[error("the control plane at `{server}` did not respond within {} s", .after.as_secs())]
    Timeout { server: String, after: Duration },
    #[error("`{server}` returned {status} with something that is not Rialto's API")]
    UnexpectedResponse { server: String, status: StatusCode },
}

/// Options for a write request.
#[derive(Debug, Clone, Default)]
pub struct WriteOptions {
    pub dry_run: bool,
    pub reason: Option<String>,
    pub precondition: Precondition,
}

/// A REST client for one server and one token.
#[derive(Debug, Clone)]
pub struct RestClient {
    server: RestEndpoint,
    token: String,
    timeout: Duration,
}

type ClientResult<T> = Result<T, Error>;

impl RestClient {
    pub fn new(server: RestEndpoint, token: String, timeout: Duration) -> Self {
        Self { server, token, timeout }
    }

    pub async fn get(&self, key: &Key) -> ClientResult<Document> {
        self.call(Method::GET, &path(key), None::<&()>, &[]).await
    }

    /// Fetches all pages of a list.
    pub async fn list(
        &self,
        kind: Kind,
        namespace: Option<&Namespace>,
    ) -> ClientResult<DocumentList> {
        let base = match namespace {
            Some(namespace) => format!("/api/v1/namespaces/{namespace}/{}", kind.plural()),
            None => format!("/api/v1/{}", kind.plural()),
        };
        let mut whole: Option<DocumentList> = None;
        let mut next = None;
        loop {
            let mut query = vec![("limit", limits::REST_PAGE_MAX.to_string())];
            query.extend(next.take().map(|token| ("continue", token)));
            let page: DocumentList =
                self.call(Method::GET, &with_query(&base, &query), None::<&()>, &[]).await?;
            let token = page.continue_token.clone();
            match &mut whole {
                Some(whole) => whole.items.extend(page.items),
                None => whole = Some(page),
            }
            match (token, whole.take()) {
                (Some(token), list) => {
                    next = Some(token);
                    whole = list;
                }
                (None, Some(mut list)) => {
                    list.continue_token = None;
                    list.remaining = 0;
                    return Ok(list);
                }
                (None, None) => unreachable!("a page was stored above"),
            }
        }
    }

    pub async fn put(
        &self,
        resource: &Resource,
        options: &WriteOptions,
    ) -> ClientResult<WriteResponse> {
        self.put_document(&resource.key(), &resource.to_document(None), options).await
    }

    /// For a document that leaves out fields on purpose.
    pub async fn put_document(
        &self,
        key: &Key,
        document: &Document,
        options: &WriteOptions,
    ) -> ClientResult<WriteResponse> {
        let path = with_query(&path(key), &options.query());
        self.call(Method::PUT, &path, Some(document), &options.headers()).await
    }

    pub async fn delete(&self, key: &Key, options: &WriteOptions) -> ClientResult<WriteResponse> {
        let path = with_query(&path(key), &options.query());
        self.call(Method::DELETE, &path, None::<&()>, &options.headers()).await
    }

    /// Watches a list, from now or from after a revision.
    pub async fn watch(
        &self,
        kind: Kind,
        namespace: Option<&Namespace>,
        since: Option<Revision>,
    ) -> ClientResult<WatchEvents> {
        let base = match namespace {
            Some(namespace) => format!("/api/v1/namespaces/{namespace}/{}", kind.plural()),
            None => format!("/api/v1/{}", kind.plural()),
        };
        let mut query = vec![("watch", "true".to_string())];
        query.extend(since.map(|since| ("since", since.to_string())));
        let request = self.request(Method::GET, &with_query(&base, &query), None::<&()>, &[]);
        let response = self.send(request).await?;
        if response.status().is_success() {
            return Ok(WatchEvents::new(response.into_body()));
        }
        Err(self.error_from(response).await)
    }

    pub async fn create_token(
        &self,
        request: &JoinTokenRequest,
        reason: Option<String>,
    ) -> ClientResult<JoinTokenIssued> {
        let options = WriteOptions { reason, ..WriteOptions::default() };
        let path = with_query("/api/v1/jointokens", &options.query());
        self.call(Method::POST, &path, Some(request), &[]).await
    }

    pub async fn drain(
        &self,
        cluster: &ClusterName,
        drained: bool,
        options: &WriteOptions,
    ) -> ClientResult<DrainResult> {
        let verb = if drained { "drain" } else { "undrain" };
        let path = with_query(&format!("/api/v1/clusters/{cluster}:{verb}"), &options.query());
        self.call(Method::POST, &path, None::<&()>, &[]).await
    }

    pub async fn shift(
        &self,
        parent: &ServiceName,
        request: &ShiftRequest,
        options: &WriteOptions,
    ) -> ClientResult<WriteResponse> {
        let base =
            format!("/api/v1/namespaces/{}/services/{}:shift", parent.namespace, parent.name);
        self.call(Method::POST, &with_query(&base, &options.query()), Some(request), &[]).await
    }

    /// Moves a service's traffic to a backend step by step.
    pub async fn begin_rollout(
        &self,
        parent: &ServiceName,
        request: &RolloutRequest,
        options: &WriteOptions,
    ) -> ClientResult<WriteResponse> {
        let base = format!("/api/v1/namespaces/{}/rollouts/{}", parent.namespace, parent.name);
        self.call(Method::PUT, &with_query(&base, &options.query()), Some(request), &[]).await
    }

    pub async fn control_rollout(
        &self,
        parent: &ServiceName,
        steer: RolloutControl,
        options: &WriteOptions,
    ) -> ClientResult<WriteResponse> {
        let ServiceName { namespace, name } = parent;
        let base = format!("/api/v1/namespaces/{namespace}/rollouts/{name}:{}", steer.as_str());
        self.call(Method::POST, &with_query(&base, &options.query()), None::<&()>, &[]).await
    }

    pub async fn rollouts(&self) -> ClientResult<Rollouts> {
        self.call(Method::GET, "/api/v1/rollouts", None::<&()>, &[]).await
    }

    /// Replaces the service's injected faults with `request`, or removes them all.
    pub async fn set_fault(
        &self,
        service: &ServiceName,
        request: Option<&FaultRequest>,
        options: &WriteOptions,
    ) -> ClientResult<FaultsChanged> {
        let base = format!("/api/v1/namespaces/{}/faults/{}", service.namespace, service.name);
        let method = if request.is_some() { Method::PUT } else { Method::DELETE };
        self.call(method, &with_query(&base, &options.query()), request, &[]).await
    }

    pub async fn revert(&self, to: Revision, options: &WriteOptions) -> ClientResult<HistoryEntry> {
        let path = with_query(&format!("/api/v1/revisions/{to}:revert"), &options.query());
        self.call(Method::POST, &path, None::<&()>, &[]).await
    }

    /// Reverts the changes of one revision only.
    pub async fn undo(
        &self,
        revision: Revision,
        options: &WriteOptions,
    ) -> ClientResult<HistoryEntry> {
        let path = with_query(&format!("/api/v1/revisions/{revision}:undo"), &options.query());
        self.call(Method::POST, &path, None::<&()>, &[]).await
    }

    pub async fn history(&self, count: usize) -> ClientResult<History> {
        let path = with_query("/api/v1/history", &[("limit", count.to_string())]);
        self.call(Method::GET, &path, None::<&()>, &[]).await
    }

    pub async fn remove_member(
        &self,
        name: &InstanceId,
        options: &WriteOptions,
    ) -> ClientResult<MemberRemoved> {
        let path = with_query(&format!("/api/v1/members/{name}"), &options.query());
        self.call(Method::DELETE, &path, None::<&()>, &[]).await
    }

    /// Replaces the administrator's token. This client's token is rejected afterwards.
    pub async fn replace_token(
        &self,
        replacement: &TokenReplacement,
        options: &WriteOptions,
    ) -> ClientResult<TokenReplaced> {
        let path = with_query("/api/v1/administrator/token", &options.query());
        self.call(Method::POST, &path, Some(replacement), &[]).await
    }

    /// Returns whether a downgrade is still possible, and the format that each node reads.
    pub async fn upgrade(&self) -> ClientResult<Upgrade> {
        self.call(Method::GET, "/api/v1/upgrade", None::<&()>, &[]).await
    }

    /// Finishes the upgrade, which makes a downgrade impossible.
    pub async fn finish_upgrade(&self, options: &WriteOptions) -> ClientResult<Upgrade> {
        let path = with_query("/api/v1/upgrade/finish", &options.query());
        self.call(Method::POST, &path, None::<&()>, &[]).await
    }

    /// Returns the control plane's full state, including keys.
    pub async fn backup(&self) -> ClientResult<Backup> {
        self.call(Method::POST, "/api/v1/backup", None::<&()>, &[]).await
    }

    pub async fn check(&self) -> ClientResult<CheckReport> {
        self.call(Method::GET, "/api/v1/check", None::<&()>, &[]).await
    }

    pub async fn rotate(
        &self,
        request: &RotationRequest,
        options: &WriteOptions,
    ) -> ClientResult<RotationStatus> {
        let path = with_query("/api/v1/rotations", &options.query());
        self.call(Method::POST, &path, Some(request), &[]).await
    }

    pub async fn replace_seal_key(&self, options: &WriteOptions) -> ClientResult<SealKeyReplaced> {
        let path = with_query("/api/v1/sealing-key", &options.query());
        self.call(Method::POST, &path, None::<&()>, &[]).await
    }

    /// Over TLS, trusts the control plane's CAs in `bundle` from now on.
    pub fn trust(&mut self, bundle: &TrustBundle) {
        self.server.trust(bundle);
    }

    pub async fn status(&self) -> ClientResult<FederationStatus> {
        self.call(Method::GET, "/api/v1/status", None::<&()>, &[]).await
    }

    pub async fn convergence(&self, revision: Option<Revision>) -> ClientResult<Convergence> {
        let query: Vec<_> =
            revision.into_iter().map(|revision| ("revision", revision.to_string())).collect();
        let path = with_query("/api/v1/convergence", &query);
        self.call(Method::GET, &path, None::<&()>, &[]).await
    }

    pub async fn explain(&self, request: &ExplainRequest) -> ClientResult<Explanation> {
        self.call(Method::POST, "/api/v1/explain", Some(request), &[]).await
    }

    pub async fn traffic(&self, query: &traffic::TrafficQuery) -> ClientResult<TrafficSummary> {
        let pairs = [
            ("service", query.service.as_ref().map(ToString::to_string)),
            ("from", query.from.as_ref().map(ToString::to_string)),
            ("to", query.to.as_ref().map(ToString::to_string)),
            ("over", query.over.map(duration::format)),
        ];
        let query: Vec<_> =
            pairs.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
        self.call(Method::GET, &with_query("/api/v1/traffic", &query), None::<&()>, &[]).await
    }

    /// One page of the services whose name contains `search`, those with most errors first.
    pub async fn services_by_errors(&self, search: &str) -> ClientResult<ServicesView> {
        let limit = limits::REST_PAGE_MAX.to_string();
        let query = [("search", search.into()), ("sort", "errors".into()), ("limit", limit)];
        let path = with_query("/api/v1/views/services", &query);
        self.call(Method::GET, &path, None::<&()>, &[]).await
    }

    /// A one-use code to sign a browser in with.
    pub async fn create_sign_in_code(&self) -> ClientResult<SignInCode> {
        self.call(Method::POST, "/api/v1/session/codes", None::<&()>, &[]).await
    }

    pub fn server(&self) -> &RestEndpoint {
        &self.server
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&impl Serialize>,
        headers: &[(&'static str, String)],
    ) -> ClientResult<T> {
        let response = self.send(self.request(method, path, body, headers)).await?;
        let status = response.status();
        if !status.is_success() {
            return Err(self.error_from(response).await);
        }
        let bytes = self.body(response).await?;
        serde_json::from_slice(&bytes)
            .map_err(|_| Error::UnexpectedResponse { server: self.server.to_string(), status })
    }

    fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<&impl Serialize>,
        headers: &[(&'static str, String)],
    ) -> Request<String> {
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", self.server.host())
            .header("authorization", format!("Bearer {}", self.token));
        for (name, value) in headers {
            request = request.header(*name, value);
        }
        let text = match body {
            Some(body) => {
                request = request.header("content-type", "application/json");
                serde_json::to_string(body).expect("a body has text keys only")
            }
            None => String::new(),
        };
        request.body(text).expect("names and numbers make a valid request")
    }

    async fn send(
        &self,
        request: Request<String>,
    ) -> ClientResult<http::Response<hyper::body::Incoming>> {
        let server = || self.server.to_string();
        match tokio::time::timeout(self.timeout, self.server.send(request)).await {
            Ok(sent) => sent.map_err(|source| Error::Unreachable { server: server(), source }),
            Err(_) => Err(Error::Timeout { server: server(), after: self.timeout }),
        }
    }

    async fn body(&self, response: http::Response<hyper::body::Incoming>) -> ClientResult<Vec<u8>> {
        let status = response.status();
        let collecting = http_body_util::BodyExt::collect(response.into_body());
        match tokio::time::timeout(self.timeout, collecting).await {
            Ok(Ok(collected)) => Ok(collected.to_bytes().to_vec()),
            Ok(Err(_)) => {
                Err(Error::UnexpectedResponse { server: self.server.to_string(), status })
            }
            Err(_) => Err(Error::Timeout { server: self.server.to_string(), after: self.timeout }),
        }
    }

    async fn error_from(&self, response: http::Response<hyper::body::Incoming>) -> Error {
        let status = response.status();
        match self.body(response).await {
            Ok(bytes) => match serde_json::from_slice::<Problem>(&bytes) {
                Ok(problem) => Error::Refused(Box::new(problem)),
                Err(_) => Error::UnexpectedResponse { server: self.server.to_string(), status },
            },
            Err(error) => error,
        }
    }
}

impl WriteOptions {
    fn query(&self) -> Vec<(&'static str, String)> {
        let dry_run = self.dry_run.then(|| ("dryRun", "server".to_string()));
        let reason = self.reason.clone().map(|reason| ("reason", reason));
        dry_run.into_iter().chain(reason).collect()
    }

    fn headers(&self) -> Vec<(&'static str, String)> {
        match self.precondition {
            Precondition::None => Vec::new(),
            Precondition::IfMatch(revision) => vec![("if-match", format!("\"{revision}\""))],
            Precondition::IfNoneMatch => vec![("if-none-match", "*".to_string())],
        }
    }
}

fn path(key: &Key) -> String {
    match &key.namespace {
        Some(namespace) => {
            format!("/api/v1/namespaces/{namespace}/{}/{}", key.kind.plural(), key.name)
        }
        None => format!("/api/v1/{}/{}", key.kind.plural(), key.name),
    }
}

pub(crate) fn with_query(path: &str, query: &[(&str, String)]) -> String {
    let mut whole = path.to_string();
    for (at, (name, value)) in query.iter().enumerate() {
        whole.push(if at == 0 { '?' } else { '&' });
        whole.push_str(name);
        whole.push('=');
        encode_into(value, &mut whole);
    }
    whole
}

/// Percent-encoding of everything but unreserved characters (RFC 3986, 2.3).
fn encode_into(value: &str, whole: &mut String) {
    for byte in value.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
                whole.push(char::from(byte));
            }
            _ => whole.push_str(&format!("%{byte:02X}")),
        }
    }
}
