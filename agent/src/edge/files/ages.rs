//! When the agent first read each route and ListenerSet. Files have no creation time, and the older
//! object wins every conflict. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use rialto_routing::edge::EdgeInputs;
use rialto_types::id::Timestamp;
use serde::{Deserialize, Serialize};

use crate::limits;

/// By kind and name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RouteAges(BTreeMap<String, RouteAge>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RouteAge {
    created_at: Timestamp,
    absent_since: Option<Timestamp>,
}

impl RouteAges {
    /// Sets the creation time of each route and ListenerSet.
    pub(super) fn assign(&mut self, inputs: &mut EdgeInputs, now: Timestamp) {
        self.0.retain(|_, age| {
            age.absent_since.get_or_insert(now).age(now) <= limits::EDGE_ROUTE_ABSENCE_MAX
        });
        // A new route is the youngest even if the clock was set back.
        let later = self.0.values().map(|age| age.created_at.unix_ms + 1);
        let created_at = Timestamp::from_unix_ms(later.fold(now.unix_ms, u64::max));
        let routes =
            inputs.routes.iter_mut().map(|it| (it.key().to_string(), &mut Arc::make_mut(it).meta));
        let sets = inputs.listener_sets.iter_mut();
        let sets = sets.map(|it| (format!("ListenerSet {}", it.meta.name), &mut it.meta));
        for (title, meta) in routes.chain(sets) {
            let new = RouteAge { created_at, absent_since: None };
            let age = self.0.entry(title).or_insert(new);
            age.absent_since = None;
            meta.created_at = age.created_at;
        }
    }
}
