//! Revoked browser sessions, replicated so that no node accepts their cookies.

use std::collections::BTreeMap;

use rialto_types::format::Format;
use rialto_types::id::Timestamp;
use rialto_types::object::{Key, Kind};
use rialto_types::rbac::UserInfo;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::state::{Effect, State, Success};

/// Sessions that were signed out before they expired.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct RevokedSessions {
    /// Expiry times by session id. An entry leaves only by raising `until`, because the nodes'
    /// clocks differ.
    sessions: BTreeMap<String, Timestamp>,
    /// Sessions that expire at or before this time also count as revoked. This limits the map's
    /// size.
    until: Timestamp,
}

/// One list for each actor, so that an overflow ends only that actor's sessions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RevokedByActor(BTreeMap<String, RevokedSessions>);

impl RevokedSessions {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn contains(&self, id: &str, expires: Timestamp) -> bool {
        expires <= self.until || self.sessions.contains_key(id)
    }

    /// Over `limit`, evicts the entries that expire first and revokes every session that expires no
    /// later.
    fn insert(&mut self, id: String, expires: Timestamp, limit: usize) {
        self.sessions.insert(id, expires);
        if self.sessions.len() > limit {
            let first = self.sessions.values().min().copied().expect("above a bound");
            self.evict_through(first);
        }
    }

    fn evict_through(&mut self, time: Timestamp) {
        let evicted = self.sessions.values().copied().filter(|expires| *expires <= time);
        self.until = evicted.fold(self.until, Timestamp::max);
        self.sessions.retain(|_, expires| *expires > time);
    }

    fn last_expiry(&self) -> Timestamp {
        self.sessions.values().copied().fold(self.until, Timestamp::max)
    }
}

impl RevokedByActor {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn insert(&mut self, actor: &str, id: String, expires: Timestamp, now: Timestamp) {
        if self.is_full() {
            self.0.values_mut().for_each(|list| list.evict_through(now));
        }
        let is_full = self.is_full();
        let own = self.0.entry(actor.to_owned()).or_default();
        let limit = if is_full { own.sessions.len() } else { limits::SESSIONS_ENDED_PER_ACTOR_MAX };
        own.insert(id, expires, limit);
    }

    fn is_full(&self) -> bool {
        let count: usize = self.0.values().map(|list| list.sessions.len()).sum();
        count >= limits::SESSIONS_ENDED_TOTAL_MAX
    }

    /// Over the limit of actors, drops the oldest list that no cookie depends on.
    fn limit_actors(&mut self, is_needed: impl Fn(&str) -> bool) {
        if self.0.len() <= limits::SESSIONS_ENDED_ACTORS_MAX {
            return;
        }
        let spare = self.0.iter().filter(|(actor, _)| !is_needed(actor));
        let oldest = spare.min_by_key(|(_, list)| list.last_expiry());
        if let Some(actor) = oldest.map(|(actor, _)| actor.clone()) {
            self.0.remove(&actor);
        }
    }
}

impl State {
    /// Whether an unexpired session of `actor` was signed out.
    pub fn is_session_revoked(&self, actor: &str, id: &str, expires: Timestamp) -> bool {
        let own = self.ended_by_actor.0.get(actor);
        self.ended.contains(id, expires) || own.is_some_and(|list| list.contains(id, expires))
    }

    /// Whether a session of any actor has this id, or had it until a recent sign-out.
    pub fn is_session_id_used(&self, id: &str) -> bool {
        let mut lists = self.ended_by_actor.0.values().chain([&*self.ended]);
        self.oidc_sessions.contains_key(id) || lists.any(|list| list.sessions.contains_key(id))
    }

    pub(in crate::state) fn revoke_session(
        &mut self,
        actor: &str,
        id: String,
        expires: Timestamp,
        now: Timestamp,
    ) -> Effect {
        let was_oidc = self.oidc_sessions.remove(&id).is_some();
        if self.is_session_revoked(actor, &id, expires) {
            return Effect::new(Success::Accepted, String::new());
        }
        if self.agreed < Format::EIGHTH {
            // Earlier releases have one list, and the administrator's token is their only actor.
            self.ended.insert(id, expires, limits::SESSIONS_ENDED_MAX);
        } else {
            let mut lists = std::mem::take(&mut self.ended_by_actor);
            lists.insert(actor, id, expires, now);
            lists.limit_actors(|actor| self.is_stored_token(actor));
            self.ended_by_actor = lists;
        }
        let summary = if was_oidc { "signed out" } else { "signed out of the page" };
        Effect { is_event: true, ..Effect::new(Success::Accepted, summary.into()).audited() }
    }

    /// Only such an actor's cookie depends on its list. A person's cookie also needs its record in
    /// `oidc_sessions`, and the cookie of a revoked token is refused with the token.
    fn is_stored_token(&self, actor: &str) -> bool {
        let user = UserInfo { actor: actor.into(), ..UserInfo::default() };
        let name = user.token_name().and_then(|name| name.parse().ok());
        let key = name.map(|name| Key { kind: Kind::ApiToken, namespace: None, name });
        user.is_admin_token() || key.is_some_and(|key| self.objects.get(&key).is_some())
    }
}

#[cfg(test)]
mod tests;
