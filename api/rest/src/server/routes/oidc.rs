//! The routes of single sign-on. They are public, because their callers are not signed in yet.

use http::Method;
use rialto_types::api::session::{
    BrowserSession, DeviceAuthorization, DevicePoll, DeviceStatus, LoginConfirmation, LoginOffer,
    OidcCallback, OidcRedirect, SignInMethods,
};

use super::{ApiRoutes, read_op};
use crate::openapi::{ApiOperation, BodySchema};
use crate::requirement::Requirement;
use crate::server::oidc;

pub(super) fn add(routes: &mut ApiRoutes) {
    let post = |path: &str, id: &str| ApiOperation::new(Method::POST, path, id);
    let operation = read_op("/api/v1/session/methods", "getSignInMethods")
        .summary("Shows whether single sign-on is configured.")
        .response::<SignInMethods>(200);
    routes.add(oidc::methods, Requirement::Nothing, operation);
    let operation = post("/api/v1/session/oidc", "beginOidcSignIn")
        .summary("Begins a browser's single sign-on; a cookie ties it to that browser.")
        .response::<OidcRedirect>(200);
    routes.add(oidc::begin, Requirement::Nothing, operation);
    let operation = post("/api/v1/session/oidc/callback", "finishOidcSignIn")
        .summary("Finishes a browser's single sign-on; the session is a cookie.")
        .body(BodySchema::of::<OidcCallback>())
        .response::<BrowserSession>(200);
    routes.add(oidc::finish, Requirement::Nothing, operation);
    let operation = post("/api/v1/session/login", "beginLogin")
        .summary("Begins a single sign-on of the command line, with any identity provider.")
        .response::<LoginOffer>(200);
    routes.add(oidc::begin_login, Requirement::Nothing, operation);
    let operation = post("/api/v1/session/login/confirm", "confirmLogin")
        .summary("Begins a browser's single sign-on whose session the command line shares.")
        .body(BodySchema::of::<LoginConfirmation>())
        .response::<OidcRedirect>(200);
    routes.add(oidc::confirm_login, Requirement::Nothing, operation);
    let operation = post("/api/v1/session/device", "beginDeviceSignIn")
        .summary("Begins a single sign-on that the user confirms in any browser.")
        .response::<DeviceAuthorization>(200);
    routes.add(oidc::begin_device, Requirement::Nothing, operation);
    let operation = post("/api/v1/session/device/token", "pollDeviceSignIn")
        .summary("Returns a session as a bearer token, once the user has confirmed the sign-in.")
        .body(BodySchema::of::<DevicePoll>())
        .response::<DeviceStatus>(200);
    routes.add(oidc::poll_device, Requirement::Nothing, operation);
}
