//! Authenticates each request, and checks the permission that its route declares.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::extract::{FromRequestParts as _, RawPathParams, Request, State};
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{Method, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use rialto_types::error::{Code, Problem};
use rialto_types::object::Permission;
use rialto_types::rbac::{Location, Scope, UserInfo, Verb};

use super::query::{self, ObjectWriteQuery};
use super::response::{ApiError, ApiResult, AuthMethod, Principal};
use super::session::{self, SessionApi};
use super::{receive, serve};
use crate::limits;
use crate::requirement::{Extent, Requirement};

/// Authorization.
#[async_trait]
pub trait AccessApi: Debug + Send + Sync {
    /// Checks a permission at a location, or at any location if there is none.
    fn authorize(
        &self,
        user: &UserInfo,
        permission: Permission,
        location: Option<&Location>,
    ) -> ApiResult<()>;

    /// Records in the audit log a write that was refused before it reached the replicated state.
    async fn record_refusal(&self, user: &UserInfo, refused: RefusedWrite);
}

#[derive(Debug, Clone)]
pub struct RefusedWrite {
    /// The method and the path.
    pub request: String,
    /// The reason that the user gave for the write.
    pub reason: Option<String>,
    pub problem: Problem,
}

/// The backends that guard every route.
#[derive(Debug, Clone)]
pub(super) struct Guards {
    pub(super) sessions: Arc<dyn SessionApi>,
    pub(super) access: Arc<dyn AccessApi>,
}

/// The middleware of every route that is not public. It is the only place that checks tokens,
/// cookies, the origin of writes, and the route's permission. Only then is the body read.
pub(super) async fn guard(
    State((guards, requirement)): State<(Guards, Requirement)>,
    request: Request,
    next: Next,
) -> Response {
    let (mut parts, body) = request.into_parts();
    let principal = match authenticate(&*guards.sessions, &parts).await {
        Ok(principal) => principal,
        Err(_) if !guards.sessions.has_state() => {
            let problem = Problem::new(Code::NoLeader, "this node is still joining");
            return ApiError(problem.with_hint("try again, or ask another node")).into_response();
        }
        Err(problem) => return ApiError(problem).into_response(),
    };
    if let Some(connection) = parts.extensions.get::<serve::Authenticated>() {
        connection.set();
    }
    let user = principal.user.clone();
    parts.extensions.insert(principal);
    let (verb, authorized) = match requirement {
        Requirement::Nothing | Requirement::SignIn => (Verb::Read, Ok(())),
        Requirement::EachChange => (Verb::Write, Ok(())),
        Requirement::Permission(permission, extent) => {
            let location = locate(extent, &mut parts).await;
            (permission.verb, guards.access.authorize(&user, permission, location.as_ref()))
        }
    };
    let (method, uri) = (parts.method.clone(), parts.uri.clone());
    let response = match authorized {
        Ok(()) => receive::buffer_body(Request::from_parts(parts, body), next).await,
        Err(problem) => ApiError(problem).into_response(),
    };
    // Handlers and backends also refuse writes: as invalid, or because of the object's content.
    let is_refusal = response.status().is_client_error();
    let problem = response.extensions().get::<Problem>().filter(|it| is_refusal && !it.is_audited);
    if let Some(mut problem) = problem.cloned()
        && let Some((request, reason)) = attempted_write(verb, &method, &uri)
    {
        problem.detail = problem.detail.chars().take(limits::AUDITED_DETAIL_CHARS_MAX).collect();
        guards.access.record_refusal(&user, RefusedWrite { request, reason, problem }).await;
    }
    response
}

/// Authenticates by bearer token if there is one, or else by session.
async fn authenticate(sessions: &dyn SessionApi, request: &Parts) -> ApiResult<Principal> {
    let headers = &request.headers;
    if let Some(header) = headers.get(AUTHORIZATION) {
        let token = header.to_str().ok().and_then(|header| header.strip_prefix("Bearer "));
        let token = token.ok_or_else(unauthenticated)?;
        let (user, session) =
            sessions.authenticate(token.trim()).await?.ok_or_else(unauthenticated)?;
        let auth = session.map_or(AuthMethod::Token, AuthMethod::BearerSession);
        return Ok(Principal { user, auth });
    }
    let sealed = session::cookie(headers).ok_or_else(unauthenticated)?;
    let (user, session) = sessions.decode_session(sealed).await?.ok_or_else(unauthenticated)?;
    if !request.method.is_safe() {
        session::check_origin(&session, headers, &request.uri)?;
    }
    Ok(Principal { user, auth: AuthMethod::Session(session) })
}

fn unauthenticated() -> Problem {
    let detail = "the request has no valid `Authorization: Bearer` token and no session";
    Problem::new(Code::Unauthenticated, detail)
        .with_hint("the control plane prints the administrator's token at its first start")
}

/// The request line and the reason of a write; `None` for reads and dry runs.
fn attempted_write(verb: Verb, method: &Method, uri: &Uri) -> Option<(String, Option<String>)> {
    let ObjectWriteQuery { dry_run, reason, .. } = query::parse(uri).unwrap_or_default();
    let path: String = uri.path().chars().take(limits::AUDITED_PATH_CHARS_MAX).collect();
    let is_write = verb != Verb::Read && dry_run.is_none();
    is_write.then(|| (format!("{method} {path}"), reason))
}

/// An invalid name counts as the federation. Users with a grant there get the handler's error.
async fn locate(extent: Extent, request: &mut Parts) -> Option<Location> {
    let parameters = RawPathParams::from_request_parts(request, &()).await.ok();
    let parameter = |wanted: &str| {
        let (_, value) = parameters.as_ref()?.iter().find(|(name, _)| *name == wanted)?;
        Some(value)
    };
    let named = match extent {
        Extent::Anywhere => return None,
        Extent::Federation => None,
        Extent::Namespace => {
            parameter("namespace").and_then(|name| name.parse().ok()).map(Location::Namespace)
        }
        Extent::Cluster => {
            let name = parameter("name").map(|it| it.rsplit_once(':').map_or(it, |(name, _)| name));
            name.and_then(|name| name.parse().ok()).map(Scope::Cluster).map(Location::Scope)
        }
    };
    Some(named.unwrap_or(Location::FEDERATION))
}
