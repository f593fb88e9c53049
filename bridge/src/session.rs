//! Authentication: tokens, sessions, single sign-on and single-use sign-in codes.
//!
//! A session is a sealed value that the client holds, as a cookie or as a bearer token. Its key is
//! derived from the sealing key and the admin token, so every node can decrypt it, and a new admin
//! token ends all sessions. Signing out goes through the Raft log, so that every node rejects the
//! session afterwards. A person's session also has a record in the replicated state, with the
//! groups that the identity provider last reported.

mod attempts;
mod audit;
mod claims;
mod codes;
mod oidc;
mod provider;
mod refresh;

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use async_trait::async_trait;
use rialto_control::rbac::{self, Permissions};
use rialto_control::state::command::Action;
use rialto_rest::secret::TokenSecret;
use rialto_rest::server::{NewSession, OidcApi, SessionApi};
use rialto_types::api::session::{BrowserSession, SignIn, SignInCode};
use rialto_types::error::{Code, Problem};
use rialto_types::rbac::UserInfo;
use rialto_wire::identity::now;
use tokio::time::{MissedTickBehavior, interval};

use crate::config::OidcConfig;
use crate::limits;
use crate::mutex::lock;
use crate::node::Node;
use attempts::SignInLimiter;
use audit::SignInAudit;
use claims::{
    BEARER_PREFIX, Purpose, SessionClaims, current_user, random_secret, session_id, unseal,
};
use codes::{Caller, SignInCodes};
use oidc::OidcService;
use provider::Provider;
use refresh::Refresher;

/// The REST backend for authentication, with this node's in-memory sign-in state.
#[derive(Debug)]
pub(crate) struct Sessions {
    node: Arc<Node>,
    /// `None` if single sign-on is not configured.
    refresher: Option<Arc<Refresher>>,
    audit: SignInAudit,
    attempts: Mutex<SignInLimiter>,
    codes: Mutex<SignInCodes>,
}

impl Sessions {
    pub(crate) fn new(node: Arc<Node>, oidc: Option<OidcConfig>) -> Self {
        let provider = oidc.map(|config| Provider::new(config, node.oidc_finding.clone()));
        let refresher = provider.map(|it| Arc::new(Refresher::new(node.clone(), it)));
        let audit = SignInAudit::new(node.clone());
        Self { node, refresher, audit, attempts: Mutex::default(), codes: Mutex::default() }
    }

    pub(crate) fn oidc_backend(&self) -> Arc<dyn OidcApi> {
        Arc::new(OidcService::new(self.node.clone(), self.refresher.clone(), self.audit.clone()))
    }

    fn admin_token_hash(&self) -> Option<String> {
        Some(self.node.store.read().federation()?.admin_token_hash.clone())
    }

    /// Ties a sign-in code to the current admin token, whose replacement ends all sessions.
    fn bind_code(&self, code: &str) -> String {
        format!("{code} {}", self.admin_token_hash().unwrap_or_default())
    }

    /// Authenticates the admin token or an API token.
    async fn authenticate_token(&self, token: &str) -> Result<Option<UserInfo>, Problem> {
        if self.admin_token_hash().is_some_and(|known| TokenSecret::verify(token, &known)) {
            return Ok(Some(UserInfo::admin()));
        }
        let Some(name) = TokenSecret::api_token_name(token) else { return Ok(None) };
        self.node.read_barrier().await?;
        let state = self.node.store.read();
        let known = rbac::api_token(&state, name);
        let Some((resource, spec)) =
            known.filter(|(_, spec)| TokenSecret::verify(token, &spec.secret_hash))
        else {
            let problem = Problem::new(Code::Unauthenticated, "the API token is not known");
            return Err(
                problem.with_hint("it may have been revoked; `rialto token create` makes one")
            );
        };
        if spec.expires_at <= now() {
            let detail = format!("the API token `{name}` expired at {}", spec.expires_at);
            let hint = "`rialto token create` makes a new one";
            return Err(Problem::new(Code::Unauthenticated, detail).with_hint(hint));
        }
        let token_revision = resource.metadata.resource_version;
        Ok(Some(UserInfo { actor: format!("token:{name}"), groups: Vec::new(), token_revision }))
    }

    async fn resume(
        &self,
        sealed: &str,
        purpose: Purpose,
    ) -> Result<Option<(UserInfo, BrowserSession)>, Problem> {
        let Some(claims) = unseal::<SessionClaims>(&self.node, sealed, purpose) else {
            return Ok(None);
        };
        // The admin token needs no quorum, so that it works in an outage. Everybody else's
        // permissions could have been revoked through another node.
        if !claims.user().is_admin_token() {
            self.node.read_barrier().await?;
        }
        let session = claims.to_session(&self.node);
        Ok(self.revalidate(claims.user(), Some(&session)).await?.map(|user| (user, session)))
    }

    /// The user as they are now; `None` if their token or session has ended. A node without
    /// `oidc` could not notice a group change, so it accepts no person's session.
    async fn revalidate(
        &self,
        user: &UserInfo,
        session: Option<&BrowserSession>,
    ) -> Result<Option<UserInfo>, Problem> {
        let current = || current_user(&self.node.store.read(), user, session, now());
        let known = current();
        let Some(session) = session.filter(|_| known.is_some() && user.token_name().is_none())
        else {
            return Ok(known);
        };
        let Some(refresher) = &self.refresher else { return Ok(None) };
        refresher.ensure_fresh(&session_id(&session.csrf)).await?;
        Ok(current())
    }

    /// Checks the proof of a sign-in. The error has the precise reason, for the audit log.
    async fn check_proof(&self, proof: &SignIn) -> Result<Caller, Problem> {
        let caller = match (&proof.token, &proof.code) {
            (Some(token), None) => self.authenticate(token.trim()).await?,
            (None, Some(code)) => lock(&self.codes).redeem(&self.bind_code(code), Instant::now()),
            (None, None) | (Some(_), Some(_)) => {
                let problem = Problem::new(Code::Invalid, "`token` or `code` is needed to sign in");
                return Err(problem.with_expected("one of the two"));
            }
        };
        let (user, session) = caller.ok_or_else(invalid_proof)?;
        let user = self.revalidate(&user, session.as_ref()).await?.ok_or_else(invalid_proof)?;
        Ok((user, session))
    }
}

#[async_trait]
impl SessionApi for Sessions {
    async fn authenticate(&self, token: &str) -> Result<Option<Caller>, Problem> {
        if let Some(user) = self.authenticate_token(token).await? {
            return Ok(Some((user, None)));
        }
        let Some(sealed) = token.strip_prefix(BEARER_PREFIX) else { return Ok(None) };
        let (user, session) = self.resume(sealed, Purpose::Bearer).await?.ok_or_else(|| {
            Problem::new(Code::Unauthenticated, "the session has ended")
                .with_hint("`rialto login` signs in again")
        })?;
        Ok(Some((user, Some(session))))
    }

    fn has_state(&self) -> bool {
        self.node.store.read().federation().is_some()
    }

    async fn decode_session(
        &self,
        sealed: &str,
    ) -> Result<Option<(UserInfo, BrowserSession)>, Problem> {
        match self.resume(sealed, Purpose::Cookie).await {
            // A browser with a suspended session must still reach the sign-in page.
            Err(problem) if problem.code == Code::Unauthenticated => Ok(None),
            resumed => resumed,
        }
    }

    async fn sign_in(&self, proof: &SignIn, from: IpAddr) -> Result<NewSession, Problem> {
        let method = if proof.code.is_some() { "a sign-in code" } else { "a token" };
        let admitted = lock(&self.attempts).admit(from, Instant::now());
        let checked = match admitted {
            Ok(()) => self.check_proof(proof).await,
            Err(problem) => Err(problem),
        };
        let (user, session) = match checked {
            Ok(caller) => caller,
            Err(problem) if problem.code == Code::Unauthenticated => {
                lock(&self.attempts).record_failure(from, Instant::now());
                self.audit.failure(&problem, method, from).await;
                return Err(invalid_proof());
            }
            Err(problem) => {
                self.audit.failure(&problem, method, from).await;
                return Err(problem);
            }
        };
        // A person's browser joins their session, so that it follows the identity provider too.
        let claims = match session {
            Some(session) => SessionClaims::new(&user, session.expires_at, session.csrf),
            None => SessionClaims::new(&user, now().plus(limits::SESSION_TTL), random_secret()?),
        };
        self.audit.success(&user.actor, method, from).await;
        claims.to_cookie(&self.node)
    }

    async fn sign_out(&self, session: &BrowserSession) -> Result<(), Problem> {
        let id = session_id(&session.csrf);
        let expires = session.expires_at;
        let stored = self.node.store.read().oidc_session(&id).cloned();
        let action = Action::EndSession { id, expires };
        self.node.commit(session.actor.clone(), None, action).await?;
        if let (Some(refresher), Some(stored)) = (&self.refresher, &stored) {
            refresher.revoke(stored).await;
        }
        Ok(())
    }

    async fn wait_for_change(
        &self,
        user: &UserInfo,
        session: Option<&BrowserSession>,
        needs_leader: bool,
    ) {
        let mut auth = self.node.store.watch_auth();
        let standing = |user: &UserInfo| {
            let admin_token = self.admin_token_hash().filter(|_| user.is_admin_token());
            (Permissions::of(&self.node.store.read(), user), admin_token)
        };
        let first = standing(user);
        // The ticks notice an expiry or a missing leader, and refresh a person's groups.
        let mut ticks = interval(limits::STREAM_AUTH_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let current = || current_user(&self.node.store.read(), user, session, now());
        let raft = self.node.raft.status();
        let changed = async {
            let mut had_leader_at = Instant::now();
            while current().is_some_and(|user| standing(&user) == first) {
                if raft.borrow().leader.is_some() {
                    had_leader_at = Instant::now();
                } else if needs_leader && had_leader_at.elapsed() >= limits::STREAM_LEADERLESS_MAX {
                    return;
                }
                // A slow identity provider must not delay the effect of a sign-out.
                let refreshed = async {
                    ticks.tick().await;
                    self.revalidate(user, session).await.ok().flatten()
                };
                tokio::select! {
                    biased;
                    changed = auth.changed() => if changed.is_err() { return },
                    user = refreshed => if user.is_none() { return },
                }
            }
        };
        self.node.shutdown.rest.run_until_cancelled(changed).await;
    }

    fn create_code(
        &self,
        user: UserInfo,
        session: Option<BrowserSession>,
    ) -> Result<SignInCode, Problem> {
        let code = random_secret()?;
        lock(&self.codes).add(&self.bind_code(&code), (user, session), Instant::now());
        let fragment = format!("#code={code}");
        Ok(SignInCode { code, expires_at: now().plus(limits::SIGN_IN_CODE_TTL), fragment })
    }
}

fn invalid_proof() -> Problem {
    Problem::new(Code::Unauthenticated, "the token or code is not valid").with_hint(
        "a code works once, for 10 minutes, at the node that issued it: `rialto ui` creates \
         another",
    )
}

#[cfg(test)]
mod tests;
