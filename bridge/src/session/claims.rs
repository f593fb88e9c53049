//! What clients hold for the control plane: sessions and unfinished sign-ins, encrypted with a key
//! that every node derives from the sealing key and the admin token.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rialto_control::rbac;
use rialto_control::state::State;
use rialto_rest::secret::TokenSecret;
use rialto_rest::server::NewSession;
use rialto_types::api::session::BrowserSession;
use rialto_types::error::{Code, Problem};
use rialto_types::id::Timestamp;
use rialto_types::rbac::UserInfo;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::authority::{SealKey, random_bytes};
use crate::node::Node;
use crate::problem::not_bootstrapped;

/// Marks a session that is used as a bearer token.
pub(super) const BEARER_PREFIX: &str = "rialto-session.";

/// A value that was sealed for one purpose is accepted for no other.
#[derive(Debug, Clone, Copy)]
pub(super) enum Purpose {
    Cookie,
    Bearer,
    BrowserFlow,
    DeviceFlow,
    LoginLink,
    LoginPoll,
    RefreshToken,
}

impl Purpose {
    /// The associated data for the cipher.
    pub(super) fn aad(self) -> &'static str {
        match self {
            Self::Cookie => "session",
            Self::Bearer => "bearer session",
            Self::BrowserFlow => "browser sign-in",
            Self::DeviceFlow => "device sign-in",
            Self::LoginLink => "login link",
            Self::LoginPoll => "login poll",
            Self::RefreshToken => "refresh token",
        }
    }
}

/// The payload of a session.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SessionClaims {
    /// Without groups, which are in the replicated state.
    #[serde(flatten)]
    user: UserInfo,
    expires: Timestamp,
    csrf: String,
}

impl SessionClaims {
    pub(super) fn new(user: &UserInfo, expires: Timestamp, csrf: String) -> Self {
        Self { user: UserInfo { groups: Vec::new(), ..user.clone() }, expires, csrf }
    }

    pub(super) fn user(&self) -> &UserInfo {
        &self.user
    }

    pub(super) fn to_session(&self, node: &Node) -> BrowserSession {
        let federation = node.store.read().federation().map(|stored| stored.id.clone());
        BrowserSession {
            actor: self.user.actor.clone(),
            expires_at: self.expires,
            csrf: self.csrf.clone(),
            federation: federation.unwrap_or_default(),
            federation_name: node.federation_name.clone(),
            version: env!("CARGO_PKG_VERSION").to_string(),
        }
    }

    pub(super) fn to_cookie(&self, node: &Node) -> Result<NewSession, Problem> {
        let sealed = seal(node, self, Purpose::Cookie)?;
        Ok(NewSession { session: self.to_session(node), sealed })
    }
}

/// The user with their current groups; `None` if their token or session expired or was revoked.
pub(super) fn current_user(
    state: &State,
    user: &UserInfo,
    session: Option<&BrowserSession>,
    now: Timestamp,
) -> Option<UserInfo> {
    if rbac::has_stale_token(state, user, now) {
        return None;
    }
    let Some(BrowserSession { csrf, expires_at, .. }) = session else { return Some(user.clone()) };
    let id = session_id(csrf);
    if *expires_at <= now || state.is_session_revoked(&user.actor, &id, *expires_at) {
        return None;
    }
    match user.token_name() {
        Some(_) => Some(user.clone()),
        None => state.oidc_session(&id).map(|stored| stored.user.clone()),
    }
}

/// Returns a unique session ID that is not a usable credential.
pub(super) fn session_id(csrf: &str) -> String {
    TokenSecret::hash_of(csrf)
}

/// Returns 256 random bits as text that is safe in a URL.
pub(super) fn random_secret() -> Result<String, Problem> {
    Ok(URL_SAFE_NO_PAD.encode(random_bytes::<32>()?))
}

pub(super) fn seal(
    node: &Node,
    value: &impl Serialize,
    purpose: Purpose,
) -> Result<String, Problem> {
    let bytes = serde_json::to_vec(value).expect("text keys only");
    let sealed = key(node).ok_or_else(not_bootstrapped)?.seal(&bytes, purpose.aad());
    let failed = |error| Problem::new(Code::Internal, format!("cannot create a session: {error}"));
    Ok(URL_SAFE_NO_PAD.encode(sealed.map_err(failed)?))
}

pub(super) fn unseal<T: DeserializeOwned>(
    node: &Node,
    sealed: &str,
    purpose: Purpose,
) -> Option<T> {
    let sealed = URL_SAFE_NO_PAD.decode(sealed).ok()?;
    serde_json::from_slice(&key(node)?.unseal(&sealed, purpose.aad()).ok()?).ok()
}

fn key(node: &Node) -> Option<SealKey> {
    let state = node.store.read();
    let token_hash = &state.federation()?.admin_token_hash;
    Some(node.authority.keys().current().derive(&format!("session {token_hash}")))
}
