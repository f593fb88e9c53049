//! Browser sessions: encrypted cookies that every node accepts, and single-use sign-in codes.
//!
//! A session exists only in its cookie. The cookie's key is derived from the sealing key and the
//! admin token, so every node can decrypt it, and a new admin token ends all sessions. Signing out
//! goes through the Raft log, so that every node rejects the cookie afterwards.

mod attempts;
mod codes;

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rialto_core::state::command::Action;
use rialto_types::error::{Code, Problem};
use rialto_types::id::Timestamp;
use rialto_types::session::{BrowserSession, SignIn, SignInCode};
use rialto_wire::identity::now;
use rialto_wire::rest::{NewSession, SessionApi};
use serde::{Deserialize, Serialize};

use crate::authority::{SealKey, TokenSecret, random_bytes};
use crate::limits;
use crate::mutex::lock;
use crate::node::Node;
use attempts::SignInLimiter;
use codes::SignInCodes;

/// The payload of a session cookie.
#[derive(Serialize, Deserialize)]
struct SessionClaims {
    actor: String,
    expires: Timestamp,
    csrf: String,
}

/// The REST backend for authentication, with this node's in-memory sign-in state.
#[derive(Debug)]
pub(crate) struct Sessions {
    node: Arc<Node>,
    attempts: Mutex<SignInLimiter>,
    codes: Mutex<SignInCodes>,
}

/// Associated data for the cipher, so that no other sealed value is accepted as a session.
const SESSION_AAD: &str = "session";

impl Sessions {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node, attempts: Mutex::default(), codes: Mutex::default() }
    }

    fn session_key(&self) -> Option<SealKey> {
        let state = self.node.store.read();
        let token_hash = &state.federation()?.admin_token_hash;
        Some(self.node.authority.keys().current().derive(&format!("{SESSION_AAD} {token_hash}")))
    }

    fn session_from_claims(&self, claims: SessionClaims) -> BrowserSession {
        let SessionClaims { actor, expires, csrf } = claims;
        let state = self.node.store.read();
        let federation = state.federation().map(|stored| stored.id.clone()).unwrap_or_default();
        let version = env!("CARGO_PKG_VERSION").to_string();
        BrowserSession { actor, expires_at: expires, csrf, federation, version }
    }
}

#[async_trait]
impl SessionApi for Sessions {
    fn authenticate(&self, token: &str) -> Option<String> {
        let state = self.node.store.read();
        let known = &state.federation()?.admin_token_hash;
        TokenSecret::verify(token, known).then(|| "token:admin".to_string())
    }

    fn has_state(&self) -> bool {
        self.node.store.read().federation().is_some()
    }

    fn decode_session(&self, sealed: &str) -> Option<BrowserSession> {
        let sealed = URL_SAFE_NO_PAD.decode(sealed).ok()?;
        let claims = self.session_key()?.unseal(&sealed, SESSION_AAD).ok()?;
        let claims: SessionClaims = serde_json::from_slice(&claims).ok()?;
        let id = session_id(&claims.csrf);
        let is_valid = now() < claims.expires
            && !self.node.store.read().is_session_revoked(&id, claims.expires);
        is_valid.then(|| self.session_from_claims(claims))
    }

    fn sign_in(&self, proof: &SignIn, from: IpAddr) -> Result<NewSession, Problem> {
        let moment = Instant::now();
        lock(&self.attempts).check(from, moment).map_err(|wait| {
            let detail = format!("{from} tried to sign in too often; wait {} s", wait.as_secs());
            Problem::new(Code::SignInsExhausted, detail)
        })?;
        let actor = match (&proof.token, &proof.code) {
            (Some(token), None) => self.authenticate(token.trim()),
            (None, Some(code)) => lock(&self.codes).redeem(code, moment),
            (None, None) | (Some(_), Some(_)) => {
                let problem = Problem::new(Code::Invalid, "`token` or `code` is needed to sign in");
                return Err(problem.with_expected("one of the two"));
            }
        };
        let Some(actor) = actor else {
            lock(&self.attempts).record_failure(from, moment);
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
        let sealed = key.seal(&bytes, SESSION_AAD).map_err(|error| internal(&error))?;
        let sealed = URL_SAFE_NO_PAD.encode(sealed);
        Ok(NewSession { session: self.session_from_claims(claims), sealed })
    }

    async fn sign_out(&self, session: &BrowserSession) -> Result<(), Problem> {
        let id = session_id(&session.csrf);
        let expires = session.expires_at;
        let action = Action::EndSession { id, expires };
        self.node.commit(session.actor.clone(), None, action).await.map(drop)
    }

    async fn wait_for_sign_out(&self, session: &BrowserSession) {
        let id = session_id(&session.csrf);
        let mut revision = self.node.store.watch();
        while !self.node.store.read().is_session_revoked(&id, session.expires_at)
            && revision.changed().await.is_ok()
        {}
    }

    fn create_code(&self, actor: String) -> Result<SignInCode, Problem> {
        let random: [u8; 32] = random_bytes().map_err(|error| {
            Problem::new(Code::Internal, format!("cannot create a code: {error}"))
        })?;
        let code = URL_SAFE_NO_PAD.encode(random);
        lock(&self.codes).add(&code, actor, Instant::now());
        let fragment = format!("#code={code}");
        Ok(SignInCode { code, expires_at: now().plus(limits::SIGN_IN_CODE_TTL), fragment })
    }
}

/// Returns a unique session ID that is not a usable credential.
fn session_id(csrf: &str) -> String {
    TokenSecret::hash_of(csrf)
}

#[cfg(test)]
mod tests;
