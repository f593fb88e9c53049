//! The sessions of users who signed in by OpenID Connect.
//!
//! They are replicated because a user's groups do not fit in a cookie, and because a provider may
//! replace the refresh token at each use and treat a second use as theft. A node therefore takes a
//! session's lock before it uses the token. None of these changes makes a revision.

use rialto_types::id::Timestamp;
use rialto_types::ordered::SharedSort as _;
use rialto_types::rbac::UserInfo;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::state::{ApplyContext, Effect, State, Success};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OidcSession {
    pub user: UserInfo,
    pub expires: Timestamp,
    /// The refresh token, encrypted with a key that only the nodes have.
    pub sealed_grant: String,
    /// Identifies the refresh that is in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
}

/// A change to one session. It does nothing if its condition does not hold, so the proposer reads
/// the state to learn the result. `Action::EndSession` removes a session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum OidcSessionChange {
    /// Adds the session, unless its id was used before.
    Open(OidcSession),
    /// Takes the lock if it is still as the proposer saw it.
    Lock { lock: String, replaces: Option<String> },
    /// Stores the result of a refresh, if the proposer still has the lock.
    Unlock { lock: String, grant: Option<String>, groups: Option<Vec<String>> },
}

impl State {
    pub fn oidc_session(&self, id: &str) -> Option<&OidcSession> {
        self.oidc_sessions.get(id)
    }

    pub(in crate::state) fn change_oidc_session(
        &mut self,
        id: String,
        change: OidcSessionChange,
        at: ApplyContext,
    ) -> Effect {
        match (change, self.oidc_sessions.get_mut(&id)) {
            (OidcSessionChange::Open(session), None) => {
                let is_revoked = self.is_session_revoked(&session.user.actor, &id, session.expires);
                if !is_revoked && !self.is_session_id_used(&id) {
                    self.evict_oidc_sessions(&session.user.actor, at.proposed_at);
                    self.oidc_sessions.insert(id, session);
                }
            }
            (OidcSessionChange::Lock { lock, replaces }, Some(session)) => {
                if session.lock == replaces {
                    session.lock = Some(lock);
                }
            }
            (OidcSessionChange::Unlock { lock, grant, groups }, Some(session)) => {
                if session.lock.take_if(|held| *held == lock).is_some() {
                    if let Some(grant) = grant {
                        session.sealed_grant = grant;
                    }
                    if let Some(groups) = groups {
                        session.user.groups = groups;
                    }
                }
            }
            (OidcSessionChange::Open(_), Some(_))
            | (OidcSessionChange::Lock { .. } | OidcSessionChange::Unlock { .. }, None) => {}
        }
        Effect::new(Success::Accepted, String::new())
    }

    /// Makes room for one more session of `actor`. A user's own oldest sessions go first, so that
    /// one user cannot sign the others out.
    fn evict_oidc_sessions(&mut self, actor: &str, now: Timestamp) {
        let mut newest_first: Vec<_> = self.oidc_sessions.iter().collect();
        newest_first.shared_sort_by_key(|(_, session)| std::cmp::Reverse(session.expires));
        let mut own_count = 1;
        let mut total_count = 1;
        let mut evicted = Vec::new();
        for (id, session) in newest_first {
            let is_own = session.user.actor == actor;
            if session.expires <= now
                || total_count >= limits::OIDC_SESSIONS_MAX
                || (is_own && own_count >= limits::OIDC_SESSIONS_PER_USER_MAX)
            {
                evicted.push(id.clone());
            } else {
                own_count += usize::from(is_own);
                total_count += 1;
            }
        }
        for id in evicted {
            self.oidc_sessions.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests;
