//! Divides a node's watches, so that one team cannot take them all.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use rialto_control::rbac::Permissions;
use rialto_types::error::{Code, Problem};
use rialto_types::ordered::SharedSort as _;
use rialto_types::rbac::Scope;

use crate::limits;
use crate::mutex::lock;

/// The open watches by the scope that they count against; `None` for users without a grant.
#[derive(Debug, Clone, Default)]
pub(crate) struct WatchPermits(Arc<Mutex<BTreeMap<Option<Scope>, OpenWatches>>>);

#[derive(Debug, Default)]
struct OpenWatches {
    count: usize,
    next_turn: Option<Instant>,
}

#[derive(Debug)]
pub(crate) struct WatchPermit {
    permits: WatchPermits,
    scope: Option<Scope>,
}

impl WatchPermits {
    pub(crate) fn open(&self) -> usize {
        lock(&self.0).values().map(|own| own.count).sum()
    }

    /// The watch counts against the widest of the user's scopes that has room.
    pub(crate) fn acquire(&self, user: &Permissions) -> Result<WatchPermit, Problem> {
        let mut scopes: Vec<_> = user.grants.iter().map(|it| Some(it.scope.clone())).collect();
        scopes.shared_sort();
        if scopes.is_empty() {
            scopes.push(None);
        }
        let (all_max, own_max) = if scopes[0] == Some(Scope::Federation) {
            (limits::REST_WATCHES_MAX, limits::REST_WATCHES_MAX)
        } else {
            (limits::REST_WATCHES_MAX - limits::REST_WATCHES_RESERVED, limits::SCOPE_WATCHES_MAX)
        };
        let refusal = |text: String| {
            Problem::new(Code::Overloaded, text).with_hint("close unused watches and browser tabs")
        };
        let mut open = lock(&self.0);
        let all: usize = open.values().map(|own| own.count).sum();
        if all >= all_max {
            return Err(refusal(format!("{all} watches are open already")));
        }
        let Some(scope) =
            scopes.iter().find(|it| open.get(it).is_none_or(|own| own.count < own_max))
        else {
            let owner = scopes[0].as_ref().map_or("users without a role".into(), Scope::to_string);
            return Err(refusal(format!("the budget of {owner} allows {own_max} open watches")));
        };
        open.entry(scope.clone()).or_default().count += 1;
        Ok(WatchPermit { permits: self.clone(), scope: scope.clone() })
    }
}

impl WatchPermit {
    /// When the watch may send its next batch; `None` for at once. A team's batches are built for
    /// each watch, so its watches take turns, and changes coalesce meanwhile.
    pub(crate) fn take_turn(&self, now: Instant) -> Option<Instant> {
        if self.scope == Some(Scope::Federation) {
            return None;
        }
        let mut open = lock(&self.permits.0);
        let own = open.get_mut(&self.scope)?;
        let turn = own.next_turn.filter(|turn| *turn > now);
        own.next_turn = Some(turn.unwrap_or(now) + limits::SCOPE_WATCH_TURN);
        turn
    }
}

impl Drop for WatchPermit {
    fn drop(&mut self) {
        let mut open = lock(&self.permits.0);
        let Some(own) = open.get_mut(&self.scope) else { return };
        own.count -= 1;
        if own.count == 0 {
            open.remove(&self.scope);
        }
    }
}

#[cfg(test)]
mod tests;
