//! Browser sessions: encrypted cookies that every node accepts, and single-use sign-in codes.
//!
//! A session exists only in its cookie. The cookie's key is derived from the sealing key and the
//! admin token, so every node can decrypt it, and a new admin token ends all sessions. Signing out
//! goes through the Raft log, so that every node rejects the cookie afterwards.

mod attempts;
mod codes;

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use crate::limits;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rialto_core::state::command::Action;
use rialto_types::error::{Code, Problem};
use rialto_types::id::Timestamp;
use rialto_types::session::{BrowserSession, SignIn, SignInCode};
use rialto_wire::identity::now;
use rialto_wire::rest::NewSession;
use serde::{Deserialize, Serialize};

use crate::authority::{SealKey, TokenSecret, random_bytes};
use crate::service::NodeService;
use attempts::SignInLimiter;
use codes::SignInCodes;

/// The payload of a session cookie.
#[derive(Serialize, Deserialize)]
struct SessionClaims {
    actor: String,
    expires: Timestamp,
    csrf: String,
}

/// This node's in-memory sign-in state.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    attempts: Mutex<SignInLimiter>,
    codes: Mutex<SignInCodes>,
}

/// Associated data for the cipher, so that no other sealed value is accepted as a session.
const CONTEXT: &str = "session";

impl NodeService {
    /// Authenticates an API token and returns its actor.
    pub(crate) fn actor_of(&self, token: &str) -> Option<String> {
        let state = self.store.read();
        let known = &state.federation()?.admin_token_hash;
        TokenSecret::verify(token, known).then(|| "token:admin".to_string())
    }

    fn session_key(&self) -> Option<SealKey> {
        let state = self.store.read();
        let token_hash = &state.federation()?.admin_token_hash;
        Some(self.authority.keys().current().derive(&format!("{CONTEXT} {token_hash}")))
    }

    pub(crate) fn verify_session(&self, sealed: &str, now: Timestamp) -> Option<BrowserSession> {
        let sealed = URL_SAFE_NO_PAD.decode(sealed).ok()?;
        let claims = self.session_key()?.open(&sealed, CONTEXT).ok()?;
        let claims: SessionClaims = serde_json::from_slice(&claims).ok()?;
        let id = session_id(&claims.csrf);
        let is_valid =
            now < claims.expires && !self.store.read().is_session_ended(&id, claims.expires);
        is_valid.then(|| self.describe(claims))
    }

    /// Ends the session on every node.
    pub(crate) async fn end_session(&self, session: &BrowserSession) -> Result<(), Problem> {
        let id = session_id(&session.csrf);
        let expires = session.expires_at;
        let action = Action::EndSession { id, expires };
        self.commit(session.actor.clone(), None, action).await.map(drop)
    }

    /// Resolves when the session is ended on any node.
    pub(crate) async fn session_ended(self: Arc<Self>, session: BrowserSession) {
        let id = session_id(&session.csrf);
        let mut revision = self.store.watch();
        while !self.store.read().is_session_ended(&id, session.expires_at)
            && revision.changed().await.is_ok()
        {}
    }

    fn describe(&self, claims: SessionClaims) -> BrowserSession {
        let SessionClaims { actor, expires, csrf } = claims;
        let state = self.store.read();
        let federation = state.federation().map(|stored| stored.id.clone()).unwrap_or_default();
        let version = env!("CARGO_PKG_VERSION").to_string();
        BrowserSession { actor, expires_at: expires, csrf, federation, version }
    }

    pub(crate) fn create_session(
        &self,
        proof: &SignIn,
        from: IpAddr,
    ) -> Result<NewSession, Problem> {
        let moment = Instant::now();
        self.sessions.attempts().check(from, moment).map_err(|wait| {
            let detail = format!("{from} tried to sign in too often; wait {} s", wait.as_secs());
            Problem::new(Code::SignInsExhausted, detail)
        })?;
        let actor = match (&proof.token, &proof.code) {
            (Some(token), None) => self.actor_of(token.trim()),
            (None, Some(code)) => self.sessions.codes().redeem(code, moment),
            (None, None) | (Some(_), Some(_)) => {
                let problem = Problem::new(Code::Invalid, "`token` or `code` is needed to sign in");
                return Err(problem.with_expected("one of the two"));
            }
        };
        let Some(actor) = actor else {
            self.sessions.attempts().failed(from, moment);
            let problem = Problem::new(Code::Unauthenticated, "the token or code is not valid");
            return Err(problem.with_hint(
                "a code works once, for 10 minutes, at the node that issued it: `rialto ui` \
                 creates another",
            ));
        };
        let internal = |error: &dyn std::error::Error| {
            Problem::new(Code::Internal, format!("cannot create a session: {error}"))
        };
        let random: [u8; 32] = random_bytes().map_err(|error| internal(&error))?;
        let expires = now().plus(limits::SESSION_TTL);
        let claims = SessionClaims { actor, expires, csrf: URL_SAFE_NO_PAD.encode(random) };
        let bytes = serde_json::to_vec(&claims).expect("text keys only");
        let key = self.session_key();
        let key = key.ok_or_else(|| Problem::new(Code::NoLeader, "not bootstrapped yet"))?;
        let sealed = key.seal(&bytes, CONTEXT).map_err(|error| internal(&error))?;
        let sealed = URL_SAFE_NO_PAD.encode(sealed);
        Ok(NewSession { session: self.describe(claims), sealed })
    }

    pub(crate) fn new_code(&self, actor: String) -> Result<SignInCode, Problem> {
        let random: [u8; 32] = random_bytes().map_err(|error| {
            Problem::new(Code::Internal, format!("cannot create a code: {error}"))
        })?;
        let code = URL_SAFE_NO_PAD.encode(random);
        self.sessions.codes().add(&code, actor, Instant::now());
        let fragment = format!("#code={code}");
        Ok(SignInCode { code, expires_at: now().plus(limits::SIGN_IN_CODE_TTL), fragment })
    }
}

/// Returns a unique session ID that is not a usable credential.
fn session_id(csrf: &str) -> String {
    TokenSecret::hash_of(csrf)
}

impl Sessions {
    fn attempts(&self) -> std::sync::MutexGuard<'_, SignInLimiter> {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn codes(&self) -> std::sync::MutexGuard<'_, SignInCodes> {
        self.codes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
