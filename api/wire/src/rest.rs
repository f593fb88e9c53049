//! The REST API: an axum router over [`ControlPlane`], with its OpenAPI description.
//!
//! ```text
//! request ──authenticate──▶ read body ──▶ parse ──▶ ControlPlane ──▶ JSON, ETag
//!                             any error ──▶ problem+json
//! ```
//!
//! Each route is declared once, together with its OpenAPI description (`rest/routes.rs`), so the
//! router and the document cannot differ.

mod actions;
mod faults;
mod live;
mod members;
mod objects;
mod query;
mod receive;
mod response;
mod rollouts;
mod routes;
mod serve;
mod session;
mod trust;
mod views;
mod watch;
mod web_ui;

use std::future::Future;
use std::net::IpAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use rialto_types::api::{
    Convergence, DocumentList, DrainResult, ExplainRequest, Explanation, FederationStatus, History,
    HistoryEntry, MemberRemoved, Precondition, ShiftRequest, TokenReplaced, TokenReplacement,
    WatchEvent, WriteResponse,
};
use rialto_types::backup::Backup;
use rialto_types::check::CheckReport;
use rialto_types::cluster::{JoinTokenIssued, JoinTokenRequest};
use rialto_types::error::{Code, Problem};
use rialto_types::fault::FaultRequest;
use rialto_types::id::{ClusterName, InstanceId, Namespace, Revision, ServiceName};
use rialto_types::object::{Document, Key, Kind, Resource};
use rialto_types::rollout::{RolloutControl, RolloutRequest, Rollouts};
use rialto_types::rotation::{RotationRequest, RotationStatus, SealKeyReplaced};
use rialto_types::session::{BrowserSession, SignIn, SignInCode};
use rialto_types::traffic::{self, TrafficHistory, TrafficHistoryQuery, TrafficSummary};
use rialto_types::upgrade::Upgrade;
use rialto_types::view;

use response::{AuthMethod, Principal};

pub use live::{LiveEvent, Topic};
pub use routes::openapi;
pub use serve::serve;
pub use session::{NewSession, RestPeer};
pub use views::RenderedView;
pub use web_ui::{UnpackError, WebUi};

/// The actor and options of a write.
#[derive(Debug, Clone, Default)]
pub struct WriteContext {
    /// `token:NAME`, as in the audit log.
    pub actor: String,
    /// The reason that the caller gave.
    pub reason: Option<String>,
    /// Whether to report the result without storing it.
    pub dry_run: bool,
}

/// Which page of a list to return.
#[derive(Debug, Clone)]
pub struct PageRequest {
    pub limit: usize,
    /// The token from the previous page.
    pub continue_token: Option<String>,
}

type ApiResult<T> = Result<T, Problem>;

/// The operations that the API needs from a control plane node.
pub trait ControlPlane: Send + Sync + 'static {
    /// The actor that a bearer token stands for.
    fn authenticate(&self, token: &str) -> Option<String>;

    /// Whether this node has the replicated state, which it needs to authenticate requests.
    fn has_state(&self) -> bool;

    /// Decodes a session cookie, if it is still valid.
    fn session(&self, sealed: &str) -> Option<BrowserSession>;

    fn sign_in(&self, proof: &SignIn, from: IpAddr) -> ApiResult<NewSession>;

    /// Ends the session on every node.
    fn sign_out(&self, session: &BrowserSession) -> impl Future<Output = ApiResult<()>> + Send;

    /// Resolves when the session was ended by signing out.
    fn signed_out(&self, session: BrowserSession) -> BoxFuture<'static, ()>;

    /// A one-use code that signs in as the actor.
    fn create_code(&self, actor: String) -> ApiResult<SignInCode>;

    fn get(&self, key: Key) -> impl Future<Output = ApiResult<Document>> + Send;

    fn list(
        &self,
        kind: Kind,
        namespace: Option<Namespace>,
        page: PageRequest,
    ) -> impl Future<Output = ApiResult<DocumentList>> + Send;

    fn put(
        &self,
        resource: Resource,
        precondition: Precondition,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<WriteResponse>> + Send;

    fn delete(
        &self,
        key: Key,
        precondition: Precondition,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<WriteResponse>> + Send;

    /// Streams the changes after `since`. Without `since`, the whole list comes first.
    fn watch(
        &self,
        kind: Kind,
        namespace: Option<Namespace>,
        since: Option<Revision>,
    ) -> impl Future<Output = ApiResult<BoxStream<'static, WatchEvent>>> + Send;

    fn history(&self, count: usize) -> impl Future<Output = ApiResult<History>> + Send;

    fn revert(
        &self,
        to: Revision,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<HistoryEntry>> + Send;

    /// Reverts the changes of one revision only.
    fn undo(
        &self,
        revision: Revision,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<HistoryEntry>> + Send;

    fn create_token(
        &self,
        request: JoinTokenRequest,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<JoinTokenIssued>> + Send;

    fn drain(
        &self,
        cluster: ClusterName,
        drained: bool,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<DrainResult>> + Send;

    fn shift(
        &self,
        parent: ServiceName,
        request: ShiftRequest,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<WriteResponse>> + Send;

    /// Moves a service's traffic to a backend step by step.
    fn begin_rollout(
        &self,
        parent: ServiceName,
        request: RolloutRequest,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<WriteResponse>> + Send;

    fn steer_rollout(
        &self,
        parent: ServiceName,
        steer: RolloutControl,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<WriteResponse>> + Send;

    fn rollouts(&self) -> impl Future<Output = ApiResult<Rollouts>> + Send;

    /// Replaces the service's injected faults with `request`, or removes them all. Returns the
    /// writes and their revision.
    fn set_fault(
        &self,
        service: ServiceName,
        request: Option<FaultRequest>,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<(Vec<WriteResponse>, Revision)>> + Send;

    /// Permanently removes a control plane node.
    fn remove_member(
        &self,
        name: InstanceId,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<MemberRemoved>> + Send;

    /// Replaces the administrator's token.
    fn replace_token(
        &self,
        replacement: TokenReplacement,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<TokenReplaced>> + Send;

    /// Returns whether a downgrade is still possible, and the format that each node reads.
    fn upgrade(&self) -> impl Future<Output = ApiResult<Upgrade>> + Send;

    /// Lets the nodes store this release's format, which makes a downgrade impossible.
    fn finish_upgrade(
        &self,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<Upgrade>> + Send;

    /// Returns the control plane's full state, including keys.
    fn backup(&self, actor: String) -> impl Future<Output = ApiResult<Backup>> + Send;

    fn status(&self) -> impl Future<Output = ApiResult<FederationStatus>> + Send;

    /// Checks the whole federation now.
    fn check(&self) -> impl Future<Output = ApiResult<CheckReport>> + Send;

    /// Takes one step in the rotation of a CA.
    fn rotate(
        &self,
        request: RotationRequest,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<RotationStatus>> + Send;

    fn replace_seal_key(
        &self,
        context: WriteContext,
    ) -> impl Future<Output = ApiResult<SealKeyReplaced>> + Send;

    /// Returns which components serve the revision, by default the current one.
    fn convergence(
        &self,
        revision: Option<Revision>,
    ) -> impl Future<Output = ApiResult<Convergence>> + Send;

    fn view(
        &self,
        query: view::ViewQuery,
    ) -> impl Future<Output = ApiResult<Arc<RenderedView>>> + Send;

    /// Streams each view immediately and whenever it changes.
    fn live(&self, topics: Vec<Topic>) -> ApiResult<BoxStream<'static, LiveEvent>>;

    fn explain(
        &self,
        request: ExplainRequest,
    ) -> impl Future<Output = ApiResult<Explanation>> + Send;

    /// Returns the gateways' current traffic statistics.
    fn traffic(
        &self,
        query: traffic::TrafficQuery,
    ) -> impl Future<Output = ApiResult<TrafficSummary>> + Send;

    /// Returns traffic statistics older than the nodes keep.
    fn past(
        &self,
        query: TrafficHistoryQuery,
    ) -> impl Future<Output = ApiResult<TrafficHistory>> + Send;
}

/// Builds the API's router, which serves the web UI on all other paths.
pub fn router<C: ControlPlane>(control_plane: Arc<C>, ui: WebUi) -> Router {
    let whole_body = || axum::middleware::from_fn(receive::buffer_body);
    let authenticate =
        axum::middleware::from_fn_with_state(control_plane.clone(), authenticate::<C>);
    let routes = routes::routes::<C>().into_routers();
    let api = routes.protected.route_layer(whole_body()).route_layer(authenticate);
    let api = api.merge(routes.public.route_layer(whole_body()));
    let ui = Arc::new(ui);
    Router::new()
        .merge(api)
        .route("/api/openapi.json", axum::routing::get(async || axum::Json(openapi())))
        .fallback(move |request: Request| {
            let ui = ui.clone();
            async move { ui.serve(&request) }
        })
        .method_not_allowed_fallback(unknown_method)
        .layer(axum::middleware::map_response(security_headers))
        .with_state(control_plane)
}

/// Sets headers that stop browsers from sniffing the type, sending a referrer, or caching
/// authenticated responses.
async fn security_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

async fn unknown_method(request: Request) -> Response {
    let detail = format!("{} is not possible on `{}`", request.method(), request.uri().path());
    response::ApiError(Problem::new(Code::ReadOnly, detail)).into_response()
}

/// Authenticates a request and attaches its principal. This is the only place that checks tokens,
/// cookies and the origin of writes.
async fn authenticate<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    mut request: Request,
    next: Next,
) -> Response {
    match caller(&*control_plane, &request) {
        Ok(caller) => {
            if let Some(connection) = request.extensions().get::<serve::Authenticated>() {
                connection.set();
            }
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        Err(_) if !control_plane.has_state() => {
            let problem = Problem::new(Code::NoLeader, "this node is still joining");
            response::ApiError(problem.with_hint("try again, or ask another node")).into_response()
        }
        Err(problem) => response::ApiError(problem).into_response(),
    }
}

/// Authenticates by bearer token if there is one, or else by session.
fn caller<C: ControlPlane>(control_plane: &C, request: &Request) -> Result<Principal, Problem> {
    let headers = request.headers();
    if let Some(header) = headers.get(AUTHORIZATION) {
        let token = header.to_str().ok().and_then(|header| header.strip_prefix("Bearer "));
        let actor = token.and_then(|token| control_plane.authenticate(token.trim()));
        let actor = actor.ok_or_else(unauthenticated)?;
        return Ok(Principal { actor, auth: AuthMethod::Token });
    }
    let session = session::cookie(headers).and_then(|sealed| control_plane.session(sealed));
    let session = session.ok_or_else(unauthenticated)?;
    if !request.method().is_safe() {
        session::check_origin(&session, headers, request.uri())?;
    }
    Ok(Principal { actor: session.actor.clone(), auth: AuthMethod::Session(session) })
}

fn unauthenticated() -> Problem {
    let detail = "the request has no valid `Authorization: Bearer` token and no session";
    Problem::new(Code::Unauthenticated, detail)
        .with_hint("the control plane prints the administrator's token at its first start")
}
