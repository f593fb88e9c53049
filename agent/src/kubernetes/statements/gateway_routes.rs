//! The routes with a Gateway parent: their cache, and their entries in `status.parents`. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use rialto_control::statement_sync::is_own;
use rialto_types::edge::{EdgeRoute, RouteKind, RouteParentStatus};
use rialto_types::id::Timestamp;
use rialto_types::map::Map;
use rialto_types::object::Kind;
use serde_json::{Value, json};

use super::cache::ObjectId;
use super::convert::{LiveObject, Observed, is_gateway, items};
use super::status::{StatusChange, conditions_of, parent_entry, replace_entries};
use crate::kubernetes::condition::{ConditionSpec, merge_conditions};
use crate::kubernetes::object::ObjectKey;
use crate::kubernetes::reflector::{Delta, WatchUpdate};

pub(crate) type GatewayRoutes = Map<ObjectId, GatewayRoute>;

/// The result of compilation for every route in [`GatewayRoutes`].
pub(crate) type GatewayRouteStatuses = Map<ObjectId, GatewayRouteStatus>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GatewayRoute {
    pub(crate) route: Arc<EdgeRoute>,
    pub(crate) uid: String,
    pub(crate) generation: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GatewayRouteStatus {
    /// The version that was compiled.
    pub(crate) uid: String,
    pub(crate) generation: u64,
    /// Only the parents that are Rialto's Gateways.
    pub(crate) parents: Vec<RouteParentStatus>,
}

#[derive(Debug, Default)]
pub(super) struct GatewayRouteCache {
    routes: GatewayRoutes,
    /// The kinds that were listed, or that the cluster lacks.
    known: BTreeSet<RouteKind>,
}

impl GatewayRouteCache {
    pub(super) fn handle(&mut self, kind: Kind, update: &WatchUpdate<LiveObject>) {
        let Some(route_kind) = RouteKind::from_name(kind.as_str()) else { return };
        match update {
            WatchUpdate::Changed(Delta::All(objects)) => {
                self.routes = self.routes.filtered(|id, _| id.0 != kind);
                for (name, object) in objects {
                    self.put(kind, name, object.to_edge_route(route_kind));
                }
                self.known.insert(route_kind);
            }
            WatchUpdate::Changed(Delta::Put(name, object)) => {
                self.put(kind, name, object.to_edge_route(route_kind));
            }
            WatchUpdate::Changed(Delta::Deleted(name)) => self.put(kind, name, None),
            WatchUpdate::Missing => {
                self.known.insert(route_kind);
            }
            WatchUpdate::Watching | WatchUpdate::Failed(_) | WatchUpdate::Unreadable(_) => {}
        }
    }

    fn put(&mut self, kind: Kind, name: &ObjectKey, route: Option<(EdgeRoute, String, u64)>) {
        let id = (kind, name.clone());
        match route {
            Some((route, uid, generation)) => {
                self.routes.insert(id, GatewayRoute { route: Arc::new(route), uid, generation })
            }
            None => self.routes.remove(&id),
        };
    }

    /// `None` until every kind is known, because a partial set would withdraw the other routes.
    pub(super) fn routes(&self) -> Option<GatewayRoutes> {
        (self.known.len() == RouteKind::ALL.len()).then(|| self.routes.clone())
    }
}

/// Adds the entries of Gateway parents to `change`, which has those of ServiceImport parents.
/// Without `compiled`, the route has no Gateway parent.
pub(super) fn with_gateway_parents(
    change: Option<StatusChange>,
    object: &Observed,
    compiled: Option<&GatewayRouteStatus>,
    now: Timestamp,
) -> Option<StatusChange> {
    if compiled.is_some_and(|it| it.uid != object.uid || it.generation != object.generation) {
        return change;
    }
    let entries = items(&change.as_ref().map_or(&object.status, |it| &it.status)["parents"]);
    let is_ours: fn(&Value) -> bool = |entry| is_own(entry) && is_gateway(&entry["parentRef"]);
    let generation = i64::try_from(object.generation).unwrap_or(i64::MAX);
    let entry = |status: &RouteParentStatus| {
        let parent = json!(status.parent);
        let before = entries.iter().find(|entry| is_ours(entry) && entry["parentRef"] == parent);
        let specs: Vec<ConditionSpec> = status.conditions.iter().map(ConditionSpec::from).collect();
        parent_entry(&parent, &merge_conditions(&specs, &conditions_of(before), generation, now))
    };
    let own = compiled.into_iter().flat_map(|it| &it.parents).map(entry);
    let merged = replace_entries(entries, is_ours, own);
    if merged == entries {
        return change;
    }
    let events = change.map(|it| it.events).unwrap_or_default();
    Some(StatusChange { status: json!({"parents": merged}), events })
}
