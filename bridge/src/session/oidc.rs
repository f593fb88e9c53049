//! The REST backend for single sign-on.
//!
//! A node remembers nothing about an unfinished sign-in: the client holds it in sealed form, so any
//! node can finish it. It includes the secret from which the session's id is derived, and an id
//! opens only one session, so a sign-in cannot be finished twice.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use async_trait::async_trait;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use rialto_control::state::access::oidc::{OidcSession, OidcSessionChange};
use rialto_control::state::command::Action;
use rialto_rest::server::{ApiResult, NewSession, OidcApi};
use rialto_types::api::session::{
    BearerSession, DeviceAuthorization, DevicePoll, DeviceStatus, LoginConfirmation, LoginOffer,
    OidcCallback, OidcMethod, OidcRedirect, SignInMethods,
};
use rialto_types::error::{Code, Problem};
use rialto_types::id::Timestamp;
use rialto_wire::identity::now;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::attempts::SignInLimiter;
use super::audit::SignInAudit;
use super::claims::{
    BEARER_PREFIX, Purpose, SessionClaims, random_secret, seal, session_id, unseal,
};
use super::provider::{
    AuthorizationSecrets, DeviceGrant, DeviceProgress, Provider, ProviderError, Tokens,
};
use super::refresh::Refresher;
use crate::limits;
use crate::mutex::lock;
use crate::node::Node;

mod login;

const BROWSER_METHOD: &str = "OpenID Connect in a browser";
const DEVICE_METHOD: &str = "OpenID Connect on the command line";

#[derive(Debug)]
pub(super) struct OidcService {
    node: Arc<Node>,
    /// `None` if single sign-on is not configured.
    refresher: Option<Arc<Refresher>>,
    audit: SignInAudit,
    /// Each device sign-in takes memory at the provider, so all count, not only failures.
    device_attempts: Mutex<SignInLimiter>,
    /// Limits the requests that unauthenticated clients make this node send to the provider.
    exchanges: Semaphore,
}

/// An unfinished sign-in.
#[derive(Serialize, Deserialize)]
struct SignInFlow<T> {
    request: T,
    expires: Timestamp,
    /// The secret of the session that it opens.
    csrf: String,
}

impl OidcService {
    pub(super) fn new(
        node: Arc<Node>,
        refresher: Option<Arc<Refresher>>,
        audit: SignInAudit,
    ) -> Self {
        let exchanges = Semaphore::new(limits::OIDC_SIGN_INS_MAX);
        Self { node, refresher, audit, device_attempts: Mutex::default(), exchanges }
    }

    fn provider(&self) -> ApiResult<&Provider> {
        self.refresher.as_ref().map(|it| &it.provider).ok_or_else(|| {
            Problem::new(Code::NotFound, "single sign-on is not configured")
                .with_hint("use a token, or set `oidc` in the configuration of every node")
        })
    }

    fn permit(&self) -> ApiResult<SemaphorePermit<'_>> {
        let busy = |_| Problem::new(Code::SignInsExhausted, "too many sign-ins are in progress");
        self.exchanges.try_acquire().map_err(busy)
    }

    fn seal_flow(
        &self,
        request: impl Serialize,
        csrf: String,
        purpose: Purpose,
    ) -> ApiResult<String> {
        let expires = now().plus(limits::OIDC_FLOW_TTL);
        seal(&self.node, &SignInFlow { request, expires, csrf }, purpose)
    }

    /// Refuses a used flow before its code reaches the provider, which would answer a replay by
    /// revoking the first session's tokens.
    async fn resume_flow<T: DeserializeOwned + Send>(
        &self,
        sealed: Option<&str>,
        purpose: Purpose,
    ) -> ApiResult<SignInFlow<T>> {
        let flow = sealed.and_then(|it| unseal::<SignInFlow<T>>(&self.node, it, purpose));
        let flow = flow.filter(|flow| now() < flow.expires);
        let flow = flow.ok_or_else(|| refusal("the sign-in has expired, or began elsewhere"))?;
        self.node.read_barrier().await?;
        if self.node.store.read().is_session_id_used(&session_id(&flow.csrf)) {
            return Err(already_finished());
        }
        Ok(flow)
    }

    async fn finish_browser(
        &self,
        callback: OidcCallback,
        sealed_flow: Option<&str>,
    ) -> ApiResult<SessionClaims> {
        let provider = self.provider()?;
        let SignInFlow { request: secrets, csrf, .. } =
            self.resume_flow::<AuthorizationSecrets>(sealed_flow, Purpose::BrowserFlow).await?;
        let code = authorization_code(callback, &secrets.state, &provider.config.issuer)?;
        let _permit = self.permit()?;
        let tokens = provider.exchange_code(code, &secrets).await?;
        self.open_session(&tokens, Some(&secrets.nonce), csrf).await
    }

    fn admit_device(&self, from: IpAddr) -> ApiResult<SemaphorePermit<'_>> {
        let mut attempts = lock(&self.device_attempts);
        attempts.admit(from, Instant::now())?;
        attempts.record_failure(from, Instant::now());
        self.permit()
    }

    async fn start_device(&self, from: IpAddr) -> ApiResult<DeviceAuthorization> {
        let (provider, _permit) = (self.provider()?, self.admit_device(from)?);
        self.seal_device(&provider.record(provider.authorize_device().await)?)
    }

    /// Like [`Self::start_device`], but a failure is no problem.
    async fn offer_device(&self, from: IpAddr) -> Option<DeviceAuthorization> {
        let (provider, _permit) = (self.provider().ok()?, self.admit_device(from).ok()?);
        let grant = timeout(limits::LOGIN_DEVICE_WAIT, provider.authorize_device()).await;
        self.seal_device(&grant.ok()?.ok()?).ok()
    }

    fn seal_device(&self, grant: &DeviceGrant) -> ApiResult<DeviceAuthorization> {
        let complete = grant.verification_uri_complete().map(|url| url.secret().clone());
        Ok(DeviceAuthorization {
            verification_url: complete.unwrap_or_else(|| grant.verification_uri().to_string()),
            user_code: grant.user_code().secret().clone(),
            expires_in_seconds: grant.expires_in().min(limits::OIDC_FLOW_TTL).as_secs(),
            interval_seconds: grant.interval().min(limits::OIDC_FLOW_TTL).as_secs(),
            poll: DevicePoll {
                device_code: self.seal_flow(grant, random_secret()?, Purpose::DeviceFlow)?,
            },
        })
    }

    async fn advance_device(&self, poll: DevicePoll) -> ApiResult<DeviceStatus> {
        if let Some(flow) = unseal(&self.node, &poll.device_code, Purpose::LoginPoll) {
            return self.advance_login(flow).await;
        }
        let SignInFlow { request: grant, csrf, .. } =
            self.resume_flow::<DeviceGrant>(Some(&poll.device_code), Purpose::DeviceFlow).await?;
        let _permit = self.permit()?;
        let tokens = match self.provider()?.poll_device(&grant).await? {
            DeviceProgress::Pending => return Ok(DeviceStatus::Pending),
            DeviceProgress::SlowDown => return Ok(DeviceStatus::SlowDown),
            DeviceProgress::Granted(tokens) => tokens,
        };
        self.signed_in(&self.open_session(&tokens, None, csrf).await?)
    }

    fn signed_in(&self, claims: &SessionClaims) -> ApiResult<DeviceStatus> {
        let token = format!("{BEARER_PREFIX}{}", seal(&self.node, claims, Purpose::Bearer)?);
        let opened = claims.to_session(&self.node);
        let session = BearerSession { token, actor: opened.actor, expires_at: opened.expires_at };
        Ok(DeviceStatus::SignedIn { session })
    }

    async fn open_session(
        &self,
        tokens: &Tokens,
        nonce: Option<&str>,
        csrf: String,
    ) -> ApiResult<SessionClaims> {
        let (user, grant) = self.provider()?.identify(tokens, nonce).await?;
        let id = session_id(&csrf);
        let expires = now().plus(limits::SESSION_TTL);
        let claims = SessionClaims::new(&user, expires, csrf);
        let sealed_grant = seal(&self.node, &grant, Purpose::RefreshToken)?;
        let session = OidcSession { user, expires, sealed_grant, lock: None };
        let change = Box::new(OidcSessionChange::Open(session.clone()));
        let action = Action::OidcSession { id: id.clone(), change };
        self.node.commit(session.user.actor.clone(), None, action).await?;
        self.node.read_barrier().await?;
        let is_opened = self.node.store.read().oidc_session(&id) == Some(&session);
        if is_opened { Ok(claims) } else { Err(already_finished()) }
    }

    async fn audit_failure<T: Send>(
        &self,
        result: ApiResult<T>,
        method: &str,
        from: IpAddr,
    ) -> ApiResult<T> {
        let problem = match result {
            Ok(value) => return Ok(value),
            Err(problem) => problem,
        };
        self.audit.failure(&problem, method, from).await;
        Err(problem)
    }
}

#[async_trait]
impl OidcApi for OidcService {
    fn methods(&self) -> SignInMethods {
        let external_url = self.provider().ok().map(|it| it.config.external_url.to_string());
        SignInMethods { oidc: external_url.map(|external_url| OidcMethod { external_url }) }
    }

    async fn begin(
        &self,
        login: Option<LoginConfirmation>,
        from: IpAddr,
    ) -> ApiResult<(OidcRedirect, String)> {
        self.provider()?;
        let csrf = match login {
            Some(login) => self.confirmed_secret(login).await,
            None => random_secret(),
        };
        let csrf = self.audit_failure(csrf, DEVICE_METHOD, from).await?;
        let secrets = AuthorizationSecrets {
            state: random_secret()?,
            nonce: random_secret()?,
            pkce_verifier: random_secret()?,
        };
        let url = self.provider()?.authorization_url(&secrets).await.map_err(Problem::from);
        let url = self.audit_failure(url, BROWSER_METHOD, from).await?;
        let flow = self.seal_flow(secrets, csrf, Purpose::BrowserFlow)?;
        Ok((OidcRedirect { authorization_url: url.into() }, flow))
    }

    async fn finish(
        &self,
        callback: OidcCallback,
        sealed_flow: Option<&str>,
        from: IpAddr,
    ) -> ApiResult<NewSession> {
        self.provider()?;
        let claims = self.finish_browser(callback, sealed_flow).await;
        let claims = self.audit_failure(claims, BROWSER_METHOD, from).await?;
        self.audit.success(&claims.user().actor, BROWSER_METHOD, from).await;
        claims.to_cookie(&self.node)
    }

    async fn begin_login(&self, from: IpAddr) -> ApiResult<LoginOffer> {
        let reached = self.provider()?.check_reachable().await.map_err(Problem::from);
        self.audit_failure(reached, DEVICE_METHOD, from).await?;
        Ok(LoginOffer { web: self.start_login()?, device: self.offer_device(from).await })
    }

    async fn begin_device(&self, from: IpAddr) -> ApiResult<DeviceAuthorization> {
        self.provider()?;
        let started = self.start_device(from).await;
        self.audit_failure(started, DEVICE_METHOD, from).await
    }

    async fn poll_device(&self, poll: DevicePoll, from: IpAddr) -> ApiResult<DeviceStatus> {
        self.provider()?;
        let status = self.advance_device(poll).await;
        let status = self.audit_failure(status, DEVICE_METHOD, from).await?;
        if let DeviceStatus::SignedIn { session } = &status {
            self.audit.success(&session.actor, DEVICE_METHOD, from).await;
        }
        Ok(status)
    }
}

/// Takes the code from a callback that answers this browser's request. The state is checked first,
/// so that nobody can show a user an error text of their own.
pub(super) fn authorization_code(
    callback: OidcCallback,
    state: &str,
    issuer: &str,
) -> ApiResult<String> {
    let presented = callback.state.unwrap_or_default();
    if verify_slices_are_equal(presented.as_bytes(), state.as_bytes()).is_err() {
        return Err(refusal("the response belongs to another sign-in (`state`)"));
    }
    if callback.iss.is_some_and(|found| found != issuer) {
        return Err(refusal("the response is from another identity provider (`iss`)"));
    }
    if let Some(error) = &callback.error {
        return Err(ProviderError::refused(error, callback.error_description.as_deref()).into());
    }
    callback.code.ok_or_else(|| refusal("the response has no authorization code"))
}

fn already_finished() -> Problem {
    refusal("the sign-in was finished before")
}

fn refusal(detail: &str) -> Problem {
    Problem::new(Code::Unauthenticated, detail).with_hint("sign in again")
}
