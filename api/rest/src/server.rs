//! The REST API: an axum router over [`Backends`], with its OpenAPI description.
//!
//! ```text
//! request ──▶ authenticate, authorize ──▶ read body ──▶ parse ──▶ backend ──▶ JSON, ETag
//!                             any error ──▶ problem+json
//! ```
//!
//! Each group of handlers has a file, which also declares the trait that the control plane
//! implements for it. Each route is declared once, together with its permission and its OpenAPI
//! description (`server/routes.rs`), and a test writes the document from these declarations.

mod access;
mod admin;
mod live;
mod objects;
mod oidc;
mod path;
mod plan;
mod query;
mod receive;
mod response;
mod reverse_proxy;
mod review;
mod rollouts;
mod rotation;
mod routes;
pub mod serve;
mod session;
mod status;
mod suggest;
mod tap;
mod tokens;
mod traffic;
mod views;
mod watch;
mod web_ui;

use std::sync::Arc;

use axum::Router;
use axum::extract::{FromRef, Request};
use axum::http::HeaderValue;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS};
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use rialto_types::error::{Code, Problem};
use tower::util::MapResponseLayer;

use crate::requirement::Requirement;

pub use access::{AccessApi, RefusedWrite};
pub use admin::AdminApi;
pub use objects::{ResourceApi, Reverted};
pub use oidc::OidcApi;
pub use plan::PlanApi;
pub use query::{PageRequest, WriteContext};
pub use response::{ApiError, ApiResult};
pub use review::ReviewApi;
pub use rollouts::RolloutApi;
pub use rotation::RotationApi;
pub use serve::serve;
pub use session::{NewSession, SessionApi};
pub use status::StatusApi;
pub use suggest::SuggestApi;
pub use tap::TapApi;
pub use tokens::TokenApi;
pub use traffic::{ActionWrites, TrafficApi};
pub use views::{LiveEvent, RenderedView, Topic, ViewApi};
pub use watch::WatchBatch;
pub use web_ui::{UnpackError, WebUi};

pub use crate::openapi::OPENAPI;

/// The control plane's side of the API. Each handler extracts the backend that it needs.
#[derive(Debug, Clone, FromRef)]
pub struct Backends {
    pub sessions: Arc<dyn SessionApi>,
    pub oidc: Arc<dyn OidcApi>,
    pub access: Arc<dyn AccessApi>,
    pub tokens: Arc<dyn TokenApi>,
    pub review: Arc<dyn ReviewApi>,
    pub resources: Arc<dyn ResourceApi>,
    pub traffic: Arc<dyn TrafficApi>,
    pub plans: Arc<dyn PlanApi>,
    pub rollouts: Arc<dyn RolloutApi>,
    pub admin: Arc<dyn AdminApi>,
    pub rotation: Arc<dyn RotationApi>,
    pub status: Arc<dyn StatusApi>,
    pub suggest: Arc<dyn SuggestApi>,
    pub taps: Arc<dyn TapApi>,
    pub views: Arc<dyn ViewApi>,
}

/// The router's state. axum clones it for every layer of every request.
#[derive(Debug, Clone)]
struct SharedBackends(Arc<Backends>);

impl<T: ?Sized> FromRef<SharedBackends> for Arc<T>
where
    Self: FromRef<Backends>,
{
    fn from_ref(shared: &SharedBackends) -> Self {
        <Self as FromRef<Backends>>::from_ref(&shared.0)
    }
}

/// Builds the API's router, which serves the web UI on all other paths.
pub fn router(backends: Backends, ui: WebUi) -> Router {
    let guards =
        access::Guards { sessions: backends.sessions.clone(), access: backends.access.clone() };
    let mut api = Router::new();
    for routes::Route { path, requirement, handler } in routes::routes().routes {
        let handler = if requirement == Requirement::Nothing {
            handler.route_layer(from_fn(receive::buffer_body))
        } else {
            handler.route_layer(from_fn_with_state((guards.clone(), requirement), access::guard))
        };
        api = api.route(&path, handler);
    }
    let ui = Arc::new(ui);
    let external = backends.oidc.methods().oidc;
    let external = external.and_then(|it| reverse_proxy::ExternalUrl::parse(&it.external_url));
    let api = api
        .route("/api/openapi.json", axum::routing::get(openapi))
        .fallback(move |request: Request| {
            let ui = ui.clone();
            async move { ui.serve(&request) }
        })
        .method_not_allowed_fallback(unknown_method)
        .layer(MapResponseLayer::new(security_headers))
        .with_state(SharedBackends(Arc::new(backends)));
    let adapt = from_fn_with_state(Arc::new(external.unwrap_or_default()), reverse_proxy::adapt);
    Router::new().fallback_service(api).layer(adapt)
}

/// Sets headers that stop browsers from sniffing the type, sending a referrer, or caching
/// authenticated responses.
fn security_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

async fn openapi() -> Response {
    ([(CONTENT_TYPE, "application/json")], OPENAPI).into_response()
}

async fn unknown_method(request: Request) -> Response {
    let detail = format!("{} is not possible on `{}`", request.method(), request.uri().path());
    ApiError(Problem::new(Code::ReadOnly, detail)).into_response()
}
