//! Browser sessions: the sealed cookie, CSRF protection, and signing in and out.
//!
//! Browsers send the cookie with every request, whatever its origin. A write must therefore also
//! carry a value that only the web UI knows (`X-Rialto-CSRF`), and must not come from another
//! origin.

use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::extract::{Extension, FromRequestParts, State};
use axum::http::header::{COOKIE, HOST, ORIGIN, SET_COOKIE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::response::{IntoResponse, Json, Response};
use rialto_types::api::session::{BrowserSession, SignIn, SignInCode};
use rialto_types::error::{Code, Problem};
use rialto_types::rbac::UserInfo;

use super::query::{NoQuery, StrictQuery};
use super::response::{ApiError, ApiResult, HandlerResult, JsonBody, Principal};
use crate::limits;

const COOKIE_NAME: &str = "rialto_session";
const CSRF_HEADER: &str = "x-rialto-csrf";

/// Authentication, and the sessions of browsers.
#[async_trait]
pub trait SessionApi: Debug + Send + Sync {
    /// The user that a bearer token stands for, with the session if the token is one; `None` if
    /// the token is not known.
    async fn authenticate(
        &self,
        token: &str,
    ) -> ApiResult<Option<(UserInfo, Option<BrowserSession>)>>;

    /// Whether this node has the replicated state, which it needs to authenticate requests.
    fn has_state(&self) -> bool;

    /// Decodes a session cookie, if it is still valid.
    async fn decode_session(&self, sealed: &str) -> ApiResult<Option<(UserInfo, BrowserSession)>>;

    async fn sign_in(&self, proof: &SignIn, from: IpAddr) -> ApiResult<NewSession>;

    /// Ends the session on every node.
    async fn sign_out(&self, session: &BrowserSession) -> ApiResult<()>;

    /// Resolves when the user's token or session ends, their permissions change, or the node stops.
    /// If the stream `needs_leader`, it also resolves when the node has had none for a while.
    async fn wait_for_change(
        &self,
        user: &UserInfo,
        session: Option<&BrowserSession>,
        needs_leader: bool,
    );

    /// A one-use code that signs in as the user, within their session if they have one.
    fn create_code(&self, user: UserInfo, session: Option<BrowserSession>)
    -> ApiResult<SignInCode>;
}

type Backend = State<Arc<dyn SessionApi>>;

/// The connection that a request arrived on.
#[derive(Debug, Clone, Copy)]
pub(super) struct RestPeer {
    pub(super) address: IpAddr,
    /// Whether the connection is encrypted; a plain one is on loopback.
    pub(super) is_encrypted: bool,
}

impl Default for RestPeer {
    fn default() -> Self {
        Self { address: Ipv4Addr::UNSPECIFIED.into(), is_encrypted: false }
    }
}

/// The peer of a request that did not come from a page of another origin.
pub(super) struct SameOriginPeer(pub(super) RestPeer);

impl<S: Sync> FromRequestParts<S> for SameOriginPeer {
    type Rejection = ApiError;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        if !is_own_origin(&parts.headers, &parts.uri) {
            let detail = "a page of another origin cannot sign anybody in";
            return Err(ApiError(Problem::new(Code::CrossSite, detail)));
        }
        Ok(Self(parts.extensions.get::<RestPeer>().copied().unwrap_or_default()))
    }
}

/// A session that was just opened.
#[derive(Debug, Clone)]
pub struct NewSession {
    pub session: BrowserSession,
    /// The cookie's value. A secret.
    pub sealed: String,
}

/// The value of the session's cookie.
pub(super) fn cookie(headers: &HeaderMap) -> Option<&str> {
    named_cookie(headers, COOKIE_NAME)
}

pub(super) fn named_cookie<'a>(headers: &'a HeaderMap, wanted: &str) -> Option<&'a str> {
    let values = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
    let pairs = values.flat_map(|value| value.split(';'));
    let value = pairs.filter_map(|pair| pair.trim().split_once('='));
    let mut sealed = value.filter(|(name, _)| *name == wanted).map(|(_, sealed)| sealed);
    sealed.next().filter(|sealed| sealed.len() <= limits::SESSION_COOKIE_BYTES_MAX)
}

/// Rejects a cookie-authenticated write that did not come from the web UI.
pub(super) fn check_origin(
    session: &BrowserSession,
    headers: &HeaderMap,
    uri: &Uri,
) -> Result<(), Problem> {
    let refuse = |detail: &str| {
        let hint = "reload the page; programs use `Authorization: Bearer` and no cookie";
        Err(Problem::new(Code::CrossSite, detail).with_hint(hint))
    };
    let presented = headers.get(CSRF_HEADER).map_or(&[][..], HeaderValue::as_bytes);
    if verify_slices_are_equal(presented, session.csrf.as_bytes()).is_err() {
        return refuse("the header `X-Rialto-CSRF` is not the session's");
    }
    if !is_own_origin(headers, uri) {
        return refuse("the request comes from a page of another origin");
    }
    Ok(())
}

/// Whether `Origin`, if the browser sends it, is this server as the browser knows it.
fn is_own_origin(headers: &HeaderMap, uri: &Uri) -> bool {
    let Some(origin) = headers.get(ORIGIN) else { return true };
    let origin = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = host.or_else(|| uri.authority().map(|authority| authority.as_str()));
    match (origin, host) {
        (Some((_, origin)), Some(host)) => origin.eq_ignore_ascii_case(host),
        (None, _) | (_, None) => false,
    }
}

/// Resolves when a stream of this caller must end, so that none outlives a credential or a
/// permission. The client then reconnects and is authenticated again.
pub(super) async fn wait_for_end(api: Arc<dyn SessionApi>, caller: Principal, needs_leader: bool) {
    api.wait_for_change(&caller.user, caller.session(), needs_leader).await;
}

pub(super) async fn sign_in(
    api: Backend,
    _: StrictQuery<NoQuery>,
    SameOriginPeer(peer): SameOriginPeer,
    body: JsonBody<SignIn>,
) -> HandlerResult {
    Ok(signed_in(api.sign_in(&body?.0, peer.address).await?, peer))
}

/// The response that gives a browser its session.
pub(super) fn signed_in(opened: NewSession, peer: RestPeer) -> Response {
    let cookie = set_cookie(COOKIE_NAME, &opened.sealed, limits::SESSION_TTL, peer);
    ([(SET_COOKIE, cookie)], Json(opened.session)).into_response()
}

pub(super) async fn get(
    caller: Principal,
    _: StrictQuery<NoQuery>,
) -> HandlerResult<Json<BrowserSession>> {
    let none = || Problem::new(Code::NotFound, "a token needs no session; this one has none");
    Ok(Json(caller.session().cloned().ok_or_else(none)?))
}

/// Clears the cookie even if the sign-out cannot be replicated now. The response is then that
/// error.
pub(super) async fn sign_out(
    api: Backend,
    caller: Principal,
    peer: Option<Extension<RestPeer>>,
    _: StrictQuery<NoQuery>,
) -> Response {
    let Extension(peer) = peer.unwrap_or_default();
    let ended = match caller.session() {
        Some(session) => api.sign_out(session).await,
        None => Ok(()),
    };
    let mut response = match ended {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(problem) => ApiError(problem).into_response(),
    };
    response.headers_mut().insert(SET_COOKIE, clear_cookie(COOKIE_NAME, peer));
    response
}

pub(super) async fn create_code(
    api: Backend,
    caller: Principal,
    _: StrictQuery<NoQuery>,
) -> HandlerResult {
    caller.require_token("create sign-in codes")?;
    let session = caller.session().cloned();
    let code = api.create_code(caller.user, session)?;
    Ok((StatusCode::CREATED, Json(code)).into_response())
}

/// Omits `Secure` on a plain connection, which is on loopback, because browsers would drop the
/// cookie.
pub(super) fn set_cookie(name: &str, sealed: &str, ttl: Duration, peer: RestPeer) -> HeaderValue {
    let secure = if peer.is_encrypted { "; Secure" } else { "" };
    let seconds = ttl.as_secs();
    let value =
        format!("{name}={sealed}; HttpOnly; SameSite=Strict; Path=/; Max-Age={seconds}{secure}");
    HeaderValue::from_str(&value).expect("base64 is valid in a header")
}

pub(super) fn clear_cookie(name: &str, peer: RestPeer) -> HeaderValue {
    set_cookie(name, "", Duration::ZERO, peer)
}

#[cfg(test)]
mod tests;
