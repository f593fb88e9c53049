//! The typed client of the REST API, for the command line and for tests.

mod connection;
mod events;
mod oidc;
mod plan;
mod review;
mod suggest;
mod tap;

use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use rialto_types::api::backup::Backup;
use rialto_types::api::check::CheckReport;
use rialto_types::api::fault::{FaultRequest, FaultsChanged};
use rialto_types::api::rotation::{RotationRequest, RotationStatus, SealKeyReplaced};
use rialto_types::api::session::SignInCode;
use rialto_types::api::upgrade::Upgrade;
use rialto_types::api::{
    Convergence, DocumentList, DrainResult, ExplainRequest, Explanation, FederationStatus, History,
    MemberRemoved, Precondition, RevertResult, ShiftRequest, TokenReplaced, TokenReplacement,
    UnshiftRequest, UnshiftResult, WriteResponse,
};
use rialto_types::duration;
use rialto_types::edge::EdgeExplainRequest;
use rialto_types::error::Problem;
use rialto_types::id::{ClusterName, InstanceId, Namespace, Revision, ServiceName};
use rialto_types::inventory::{CertificateList, EndpointList, EndpointsQuery, GatewayList};
use rialto_types::object::{Document, Key, Kind, Resource};
use rialto_types::resource::cluster::{JoinTokenIssued, JoinTokenRequest};
use rialto_types::resource::rollout::{RolloutControl, RolloutRequest};
use rialto_types::resource::staged::{Rollouts, StagedRequest, StagedWrites};
use rialto_types::resource::statement::Handover;
use rialto_types::traffic::{self, TrafficSummary};
use rialto_types::view::services::{ServiceRow, ServicesView};
use rialto_wire::http_client::with_query;
use rialto_wire::identity::TrustBundle;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::limits;

pub use connection::{Error as ConnectError, RestEndpoint, tls_config};
pub use events::WatchEvents;
pub use tap::TapUpdates;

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
    /// Only for `put` and `delete`.
    pub handover: Option<Handover>,
}

/// A REST client for one server and one token.
#[derive(Debug, Clone)]
pub struct RestClient {
    server: RestEndpoint,
    token: String,
    timeout: Duration,
}

type ClientResult<T> = Result<T, Error>;

const NO_BODY: Option<&()> = None;

impl RestClient {
    pub fn new(server: RestEndpoint, token: String, timeout: Duration) -> Self {
        Self { server, token, timeout }
    }

    pub async fn get(&self, key: &Key) -> ClientResult<Document> {
        self.get_at(key, None).await
    }

    /// Fetches all pages of a list.
    pub async fn list(
        &self,
        kind: Kind,
        namespace: Option<&Namespace>,
    ) -> ClientResult<DocumentList> {
        self.list_at(kind, namespace, None).await
    }

    /// Like `list`, with the objects as they were at a revision if one is given.
    pub async fn list_at(
        &self,
        kind: Kind,
        namespace: Option<&Namespace>,
        at: Option<Revision>,
    ) -> ClientResult<DocumentList> {
        let path = collection_path(kind, namespace);
        let mut query = vec![("limit", limits::REST_PAGE_MAX.to_string())];
        query.extend(at.map(|at| ("at", at.to_string())));
        let mut list: DocumentList = self.read(&path, &query).await?;
        while let Some(token) = list.continue_token.take() {
            let query = [&query[..], &[("continue", token)]].concat();
            let page: DocumentList = self.read(&path, &query).await?;
            list.items.extend(page.items);
            list.continue_token = page.continue_token;
        }
        list.remaining = 0;
        Ok(list)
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
        self.write(Method::PUT, &object_path(key), Some(document), options).await
    }

    pub async fn delete(&self, key: &Key, options: &WriteOptions) -> ClientResult<WriteResponse> {
        self.write(Method::DELETE, &object_path(key), NO_BODY, options).await
    }

    /// Watches a list, from now or from after a revision.
    pub async fn watch(
        &self,
        kind: Kind,
        namespace: Option<&Namespace>,
        since: Option<Revision>,
    ) -> ClientResult<WatchEvents> {
        let mut query = vec![("watch", "true".to_string())];
        query.extend(since.map(|since| ("since", since.to_string())));
        let target = with_query(&collection_path(kind, namespace), &query);
        let response =
            self.send(self.request(Method::GET, &target, NO_BODY, Precondition::None)).await?;
        Ok(WatchEvents::new(response.into_body()))
    }

    pub async fn create_token(
        &self,
        request: &JoinTokenRequest,
        reason: Option<String>,
    ) -> ClientResult<JoinTokenIssued> {
        let options = WriteOptions { reason, ..WriteOptions::default() };
        self.write(Method::POST, "/api/v1/jointokens", Some(request), &options).await
    }

    pub async fn set_drained(
        &self,
        cluster: &ClusterName,
        drained: bool,
        options: &WriteOptions,
    ) -> ClientResult<DrainResult> {
        let verb = if drained { "drain" } else { "undrain" };
        self.write(Method::POST, &format!("/api/v1/clusters/{cluster}:{verb}"), NO_BODY, options)
            .await
    }

    pub async fn shift(
        &self,
        parent: &ServiceName,
        request: &ShiftRequest,
        options: &WriteOptions,
    ) -> ClientResult<WriteResponse> {
        let path =
            format!("/api/v1/namespaces/{}/services/{}:shift", parent.namespace, parent.name);
        self.write(Method::POST, &path, Some(request), options).await
    }

    /// Ends a shift. A control plane without this action returns `Code::PathUnknown`.
    pub async fn unshift(
        &self,
        service: &ServiceName,
        request: &UnshiftRequest,
        options: &WriteOptions,
    ) -> ClientResult<UnshiftResult> {
        let ServiceName { namespace, name } = service;
        let path = format!("/api/v1/namespaces/{namespace}/services/{name}:unshift");
        self.write(Method::POST, &path, Some(request), options).await
    }

    /// Moves a service's traffic to a backend step by step.
    pub async fn begin_rollout(
        &self,
        parent: &ServiceName,
        request: &RolloutRequest,
        options: &WriteOptions,
    ) -> ClientResult<WriteResponse> {
        let path = format!("/api/v1/namespaces/{}/rollouts/{}", parent.namespace, parent.name);
        self.write(Method::PUT, &path, Some(request), options).await
    }

    /// Writes routes and policies, and puts them in force cluster by cluster.
    pub async fn begin_staged(
        &self,
        namespace: &Namespace,
        request: &StagedRequest,
        options: &WriteOptions,
    ) -> ClientResult<StagedWrites> {
        let path = format!("/api/v1/namespaces/{namespace}/staged-changes");
        self.write(Method::POST, &path, Some(request), options).await
    }

    pub async fn control_rollout(
        &self,
        parent: &ServiceName,
        steer: RolloutControl,
        options: &WriteOptions,
    ) -> ClientResult<WriteResponse> {
        let ServiceName { namespace, name } = parent;
        let path = format!("/api/v1/namespaces/{namespace}/rollouts/{name}:{}", steer.as_str());
        self.write(Method::POST, &path, NO_BODY, options).await
    }

    pub async fn rollouts(&self) -> ClientResult<Rollouts> {
        self.read("/api/v1/rollouts", &[]).await
    }

    /// Replaces the service's injected faults with `request`, or removes them all.
    pub async fn set_fault(
        &self,
        service: &ServiceName,
        request: Option<&FaultRequest>,
        options: &WriteOptions,
    ) -> ClientResult<FaultsChanged> {
        let path = format!("/api/v1/namespaces/{}/faults/{}", service.namespace, service.name);
        let method = if request.is_some() { Method::PUT } else { Method::DELETE };
        self.write(method, &path, request, options).await
    }

    pub async fn revert(&self, to: Revision, options: &WriteOptions) -> ClientResult<RevertResult> {
        self.write(Method::POST, &format!("/api/v1/revisions/{to}:revert"), NO_BODY, options).await
    }

    /// Reverts the changes of one revision only.
    pub async fn undo(
        &self,
        revision: Revision,
        options: &WriteOptions,
    ) -> ClientResult<RevertResult> {
        self.write(Method::POST, &format!("/api/v1/revisions/{revision}:undo"), NO_BODY, options)
            .await
    }

    pub async fn history(&self, count: usize) -> ClientResult<History> {
        self.read("/api/v1/history", &[("limit", count.to_string())]).await
    }

    pub async fn remove_member(
        &self,
        name: &InstanceId,
        options: &WriteOptions,
    ) -> ClientResult<MemberRemoved> {
        self.write(Method::DELETE, &format!("/api/v1/members/{name}"), NO_BODY, options).await
    }

    /// Replaces the administrator's token. This client's token is rejected afterwards.
    pub async fn replace_token(
        &self,
        replacement: &TokenReplacement,
        options: &WriteOptions,
    ) -> ClientResult<TokenReplaced> {
        self.write(Method::POST, "/api/v1/administrator/token", Some(replacement), options).await
    }

    /// Returns whether a downgrade is still possible, and the format that each node reads.
    pub async fn upgrade_status(&self) -> ClientResult<Upgrade> {
        self.read("/api/v1/upgrade", &[]).await
    }

    /// Finishes the upgrade, which makes a downgrade impossible.
    pub async fn finish_upgrade(&self, options: &WriteOptions) -> ClientResult<Upgrade> {
        self.write(Method::POST, "/api/v1/upgrade/finish", NO_BODY, options).await
    }

    /// Returns the control plane's full state, including keys.
    pub async fn backup(&self) -> ClientResult<Backup> {
        self.write(Method::POST, "/api/v1/backup", NO_BODY, &WriteOptions::default()).await
    }

    pub async fn check(&self) -> ClientResult<CheckReport> {
        self.read("/api/v1/check", &[]).await
    }

    pub async fn rotate_ca(
        &self,
        request: &RotationRequest,
        options: &WriteOptions,
    ) -> ClientResult<RotationStatus> {
        self.write(Method::POST, "/api/v1/rotations", Some(request), options).await
    }

    pub async fn replace_seal_key(&self, options: &WriteOptions) -> ClientResult<SealKeyReplaced> {
        self.write(Method::POST, "/api/v1/sealing-key", NO_BODY, options).await
    }

    /// Over TLS, trusts the control plane's CAs in `bundle` from now on.
    pub fn update_pinned_cas(&mut self, bundle: &TrustBundle) {
        self.server.update_pinned_cas(bundle);
    }

    pub async fn status(&self) -> ClientResult<FederationStatus> {
        self.read("/api/v1/status", &[]).await
    }

    pub async fn gateways(&self) -> ClientResult<GatewayList> {
        self.read("/api/v1/gateways", &[]).await
    }

    pub async fn endpoints(&self, query: &EndpointsQuery) -> ClientResult<EndpointList> {
        let namespace = query.namespace.iter().map(|it| ("namespace", it.to_string()));
        let name = query.name.iter().map(|it| ("name", it.to_string()));
        let query: Vec<_> = namespace.chain(name).collect();
        self.read("/api/v1/endpoints", &query).await
    }

    pub async fn certificates(&self) -> ClientResult<CertificateList> {
        self.read("/api/v1/certificates", &[]).await
    }

    pub async fn convergence(&self, revision: Option<Revision>) -> ClientResult<Convergence> {
        let query: Vec<_> =
            revision.into_iter().map(|revision| ("revision", revision.to_string())).collect();
        self.read("/api/v1/convergence", &query).await
    }

    pub async fn explain(&self, request: &ExplainRequest) -> ClientResult<Explanation> {
        self.write(Method::POST, "/api/v1/explain", Some(request), &WriteOptions::default()).await
    }

    pub async fn explain_edge(&self, request: &EdgeExplainRequest) -> ClientResult<Explanation> {
        let options = WriteOptions::default();
        self.write(Method::POST, "/api/v1/explain/edge", Some(request), &options).await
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
        self.read("/api/v1/traffic", &query).await
    }

    /// The health of all services that match the search.
    pub async fn service_rows(&self, search: &str) -> ClientResult<Vec<ServiceRow>> {
        let (mut rows, mut next) = (Vec::new(), None);
        loop {
            let limit = limits::REST_PAGE_MAX.to_string();
            let mut query = vec![("search", search.into()), ("limit", limit)];
            query.extend(next.map(|token| ("continue", token)));
            let page: ServicesView = self.read("/api/v1/views/services", &query).await?;
            next = page.continue_token.filter(|_| !page.items.is_empty());
            rows.extend(page.items);
            if next.is_none() || rows.len() >= page.matched as usize {
                return Ok(rows);
            }
        }
    }

    /// The fields of the web UI's overview that `T` has.
    pub async fn overview<T: DeserializeOwned>(&self) -> ClientResult<T> {
        self.read("/api/v1/views/overview", &[]).await
    }

    /// The fields of a service's page in the web UI that `T` has.
    pub async fn service_page<T: DeserializeOwned>(
        &self,
        service: &ServiceName,
    ) -> ClientResult<T> {
        let (namespace, name) = (&service.namespace, &service.name);
        self.read(&format!("/api/v1/views/namespaces/{namespace}/services/{name}"), &[]).await
    }

    /// A one-use code to sign a browser in with.
    pub async fn create_sign_in_code(&self) -> ClientResult<SignInCode> {
        self.write(Method::POST, "/api/v1/session/codes", NO_BODY, &WriteOptions::default()).await
    }

    pub fn server(&self) -> &RestEndpoint {
        &self.server
    }

    async fn read<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, String)],
    ) -> ClientResult<T> {
        let target = with_query(path, query);
        self.call(self.request(Method::GET, &target, NO_BODY, Precondition::None)).await
    }

    async fn write<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&impl Serialize>,
        options: &WriteOptions,
    ) -> ClientResult<T> {
        let dry_run = options.dry_run.then(|| ("dryRun", "server".to_string()));
        let reason = options.reason.clone().map(|reason| ("reason", reason));
        let handover = options.handover.map(|it| ("handover", it.as_str().to_string()));
        let query: Vec<_> = dry_run.into_iter().chain(reason).chain(handover).collect();
        self.call(self.request(method, &with_query(path, &query), body, options.precondition)).await
    }

    fn request(
        &self,
        method: Method,
        target: &str,
        body: Option<&impl Serialize>,
        precondition: Precondition,
    ) -> Request<Bytes> {
        let request = Request::builder()
            .method(method)
            .uri(target)
            .header("host", self.server.authority())
            .header("user-agent", "rialto")
            .header("authorization", format!("Bearer {}", self.token));
        let request = match precondition {
            Precondition::None => request,
            Precondition::IfMatch(revision) => {
                request.header("if-match", format!("\"{revision}\""))
            }
            Precondition::IfNoneMatch => request.header("if-none-match", "*"),
        };
        let request = match body {
            Some(body) => {
                let json = serde_json::to_vec(body).expect("a body has text keys only");
                request.header("content-type", "application/json").body(json.into())
            }
            None => request.body(Bytes::new()),
        };
        request.expect("names and numbers make a valid request")
    }

    async fn call<T: DeserializeOwned>(&self, request: Request<Bytes>) -> ClientResult<T> {
        self.read_json(self.send(request).await?).await
    }

    /// Returns the response if its status is a success.
    async fn send(&self, request: Request<Bytes>) -> ClientResult<Response<Incoming>> {
        let sent = self.with_timeout(self.server.send(request)).await?;
        let response =
            sent.map_err(|source| Error::Unreachable { server: self.server.to_string(), source })?;
        if response.status().is_success() {
            return Ok(response);
        }
        Err(Error::Refused(self.read_json(response).await?))
    }

    async fn read_json<T: DeserializeOwned>(
        &self,
        response: Response<Incoming>,
    ) -> ClientResult<T> {
        let status = response.status();
        let body = self.with_timeout(response.into_body().collect()).await?;
        let value = body.ok().and_then(|body| serde_json::from_slice(&body.to_bytes()).ok());
        value.ok_or_else(|| Error::UnexpectedResponse { server: self.server.to_string(), status })
    }

    async fn with_timeout<T>(&self, step: impl Future<Output = T>) -> ClientResult<T> {
        let result = tokio::time::timeout(self.timeout, step).await;
        result.map_err(|_| Error::Timeout { server: self.server.to_string(), after: self.timeout })
    }
}

fn collection_path(kind: Kind, namespace: Option<&Namespace>) -> String {
    match namespace {
        Some(namespace) => format!("/api/v1/namespaces/{namespace}/{}", kind.plural()),
        None => format!("/api/v1/{}", kind.plural()),
    }
}

fn object_path(key: &Key) -> String {
    format!("{}/{}", collection_path(key.kind, key.namespace.as_ref()), key.name)
}
