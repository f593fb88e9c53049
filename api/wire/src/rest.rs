//! The REST API: an axum router over [`Backends`], with its OpenAPI description.
//!
//! ```text
//! request ──authenticate──▶ read body ──▶ parse ──▶ backend ──▶ JSON, ETag
//!                             any error ──▶ problem+json
//! ```
//!
//! Each group of handlers has a file, which also declares the trait that the control plane
//! implements for it. Each route is declared once, together with its OpenAPI description
//! (`rest/routes.rs`), so the router and the document cannot differ.

mod admin;
mod live;
mod objects;
mod path;
mod query;
mod receive;
mod response;
mod rollouts;
mod rotation;
mod routes;
mod serve;
mod session;
mod status;
mod traffic;
mod views;
mod watch;
mod web_ui;

use std::sync::Arc;

use axum::Router;
use axum::extract::{FromRef, Request, State};
use axum::http::HeaderValue;
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use rialto_types::error::{Code, Problem};

use response::{AuthMethod, Principal};

pub use admin::AdminApi;
pub use objects::ResourceApi;
pub use query::{PageRequest, WriteContext};
pub use response::{ApiError, ApiResult};
pub use rollouts::RolloutApi;
pub use rotation::RotationApi;
pub use routes::openapi;
pub use serve::serve;
pub use session::{NewSession, SessionApi};
pub use status::StatusApi;
pub use traffic::{ActionWrites, TrafficApi};
pub use views::{LiveEvent, RenderedView, Topic, ViewApi};
pub use web_ui::{UnpackError, WebUi};

/// The control plane's side of the API. Each handler extracts the backend that it needs.
#[derive(Debug, Clone, FromRef)]
pub struct Backends {
    pub sessions: Arc<dyn SessionApi>,
    pub resources: Arc<dyn ResourceApi>,
    pub traffic: Arc<dyn TrafficApi>,
    pub rollouts: Arc<dyn RolloutApi>,
    pub admin: Arc<dyn AdminApi>,
    pub rotation: Arc<dyn RotationApi>,
    pub status: Arc<dyn StatusApi>,
    pub views: Arc<dyn ViewApi>,
}

/// Builds the API's router, which serves the web UI on all other paths.
pub fn router(backends: Backends, ui: WebUi) -> Router {
    let whole_body = || axum::middleware::from_fn(receive::buffer_body);
    let authenticate =
        axum::middleware::from_fn_with_state(backends.sessions.clone(), authenticate);
    let routes = routes::routes();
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
        .with_state(backends)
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
    ApiError(Problem::new(Code::ReadOnly, detail)).into_response()
}

/// Authenticates a request and attaches its principal. This is the only place that checks tokens,
/// cookies and the origin of writes.
async fn authenticate(
    State(sessions): State<Arc<dyn SessionApi>>,
    mut request: Request,
    next: Next,
) -> Response {
    match identify_caller(&*sessions, &request) {
        Ok(caller) => {
            if let Some(connection) = request.extensions().get::<serve::Authenticated>() {
                connection.set();
            }
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        Err(_) if !sessions.has_state() => {
            let problem = Problem::new(Code::NoLeader, "this node is still joining");
            ApiError(problem.with_hint("try again, or ask another node")).into_response()
        }
        Err(problem) => ApiError(problem).into_response(),
    }
}

/// Authenticates by bearer token if there is one, or else by session.
fn identify_caller(sessions: &dyn SessionApi, request: &Request) -> Result<Principal, Problem> {
    let headers = request.headers();
    if let Some(header) = headers.get(AUTHORIZATION) {
        let token = header.to_str().ok().and_then(|header| header.strip_prefix("Bearer "));
        let actor = token.and_then(|token| sessions.authenticate(token.trim()));
        let actor = actor.ok_or_else(unauthenticated)?;
        return Ok(Principal { actor, auth: AuthMethod::Token });
    }
    let session = session::cookie(headers).and_then(|sealed| sessions.decode_session(sealed));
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
