//! Single sign-on by OpenID Connect: the authorization code flow for browsers. The command line is
//! confirmed by such a sign-in, or by the device flow.
//!
//! The identity provider returns the browser to a page of the web UI, which posts the parameters
//! here. That request is same-site, so it carries `SameSite=Strict` cookies, and the API never
//! redirects.

use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::SET_COOKIE;
use axum::response::{IntoResponse as _, Json};
use rialto_types::api::session::{
    DeviceAuthorization, DevicePoll, DeviceStatus, LoginConfirmation, LoginOffer, OidcCallback,
    OidcRedirect, SignInMethods,
};

use super::query::{NoQuery, StrictQuery};
use super::response::{ApiResult, HandlerResult, JsonBody};
use super::session::{self, NewSession, RestPeer, SameOriginPeer};
use crate::limits;

/// Ties a callback to the browser that began the sign-in.
const FLOW_COOKIE_NAME: &str = "rialto_sign_in";

/// Single sign-on. Each step may reach another node.
#[async_trait]
pub trait OidcApi: Debug + Send + Sync {
    fn methods(&self) -> SignInMethods;

    /// Returns where to send the browser, and a sealed value that it must bring back.
    /// With `login`, the command line shares the session.
    async fn begin(
        &self,
        login: Option<LoginConfirmation>,
        from: IpAddr,
    ) -> ApiResult<(OidcRedirect, String)>;

    async fn finish(
        &self,
        callback: OidcCallback,
        sealed_flow: Option<&str>,
        from: IpAddr,
    ) -> ApiResult<NewSession>;

    async fn begin_login(&self, from: IpAddr) -> ApiResult<LoginOffer>;

    async fn begin_device(&self, from: IpAddr) -> ApiResult<DeviceAuthorization>;

    async fn poll_device(&self, poll: DevicePoll, from: IpAddr) -> ApiResult<DeviceStatus>;
}

type Backend = State<Arc<dyn OidcApi>>;

pub(super) async fn methods(api: Backend, _: StrictQuery<NoQuery>) -> Json<SignInMethods> {
    Json(api.methods())
}

pub(super) async fn begin(
    api: Backend,
    _: StrictQuery<NoQuery>,
    SameOriginPeer(peer): SameOriginPeer,
) -> HandlerResult {
    redirect(api, None, peer).await
}

pub(super) async fn confirm_login(
    api: Backend,
    _: StrictQuery<NoQuery>,
    SameOriginPeer(peer): SameOriginPeer,
    body: JsonBody<LoginConfirmation>,
) -> HandlerResult {
    redirect(api, Some(body?.0), peer).await
}

async fn redirect(api: Backend, login: Option<LoginConfirmation>, peer: RestPeer) -> HandlerResult {
    let (redirect, flow) = api.begin(login, peer.address).await?;
    let cookie = session::set_cookie(FLOW_COOKIE_NAME, &flow, limits::OIDC_FLOW_TTL, peer);
    Ok(([(SET_COOKIE, cookie)], Json(redirect)).into_response())
}

pub(super) async fn begin_login(
    api: Backend,
    _: StrictQuery<NoQuery>,
    SameOriginPeer(peer): SameOriginPeer,
) -> HandlerResult<Json<LoginOffer>> {
    Ok(Json(api.begin_login(peer.address).await?))
}

pub(super) async fn finish(
    api: Backend,
    _: StrictQuery<NoQuery>,
    SameOriginPeer(peer): SameOriginPeer,
    headers: HeaderMap,
    body: JsonBody<OidcCallback>,
) -> HandlerResult {
    let flow = session::named_cookie(&headers, FLOW_COOKIE_NAME);
    let opened = api.finish(body?.0, flow, peer.address).await?;
    let mut response = session::signed_in(opened, peer);
    response.headers_mut().append(SET_COOKIE, session::clear_cookie(FLOW_COOKIE_NAME, peer));
    Ok(response)
}

pub(super) async fn begin_device(
    api: Backend,
    _: StrictQuery<NoQuery>,
    SameOriginPeer(peer): SameOriginPeer,
) -> HandlerResult<Json<DeviceAuthorization>> {
    Ok(Json(api.begin_device(peer.address).await?))
}

pub(super) async fn poll_device(
    api: Backend,
    _: StrictQuery<NoQuery>,
    SameOriginPeer(peer): SameOriginPeer,
    body: JsonBody<DevicePoll>,
) -> HandlerResult<Json<DeviceStatus>> {
    Ok(Json(api.poll_device(body?.0, peer.address).await?))
}
