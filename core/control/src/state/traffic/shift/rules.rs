//! Selects the route rules that a shift moves.
//!
//! The default rule defines the service's current backends. Rules with the same backends move with
//! it. Rules that point elsewhere stay, and are reported in a warning.

use std::collections::BTreeSet;

use rialto_types::id::{ClusterName, ResourceName, ServiceName};
use rialto_types::object::{Key, Kind, Resource};
use rialto_types::ordered::{CollectTree as _, SharedSort as _};
use rialto_types::resource::route::{BackendRef, HEADER_SHIFT_RULE, HttpMatch};
use serde::{Deserialize, Serialize};

/// Identifies a rule by its matches, which do not change when other rules are added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(in crate::state) struct RuleId {
    pub(in crate::state) route: Key,
    /// Empty for a catch-all rule.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    matches: Vec<HttpMatch>,
}

/// A rule of a route of any kind.
#[derive(Debug, Clone)]
pub(in crate::state) struct ShiftRule {
    pub(in crate::state) id: RuleId,
    pub(in crate::state) backends: Vec<BackendRef>,
    index: usize,
    name: Option<ResourceName>,
    scope: MatchScope,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MatchScope {
    Everything,
    /// Matches on paths, methods or server names.
    Operations,
    /// Matches on headers or query parameters.
    Callers,
}

/// A service's rules, partitioned by whether a shift moves them.
#[derive(Debug, Default)]
pub(super) struct Selection {
    /// The default rule is first.
    pub(super) moved: Vec<ShiftRule>,
    pub(super) unmoved: Vec<ShiftRule>,
}

/// Partitions the rules. Returns `None` if there are routes but no clear default rule.
pub(super) fn select_moved(service: &ServiceName, routes: &[&Resource]) -> Option<Selection> {
    let mut rules: Vec<ShiftRule> = routes.iter().flat_map(|route| from_route(route)).collect();
    if routes.is_empty() {
        return Some(Selection::default());
    }
    rules.shared_sort_by_key(|rule| (rule.scope != MatchScope::Everything, rule.id.route.kind));
    let default = rules.iter().find(|rule| !rule.is_pinned())?.clone();
    rules.retain(|rule| rule.id == default.id || !rule.active_backends().is_empty());
    let (moved, unmoved): (Vec<ShiftRule>, Vec<ShiftRule>) =
        rules.into_iter().partition(|rule| rule.moves_with(&default, service));
    let is_clear =
        default.scope == MatchScope::Everything || unmoved.iter().all(ShiftRule::is_pinned);
    is_clear.then_some(Selection { moved, unmoved })
}

/// The rules of a route that send traffic to backends. Skips a rule with the same matches as an
/// earlier one, because it gets no traffic.
pub(in crate::state) fn from_route(route: &Resource) -> Vec<ShiftRule> {
    let key = route.key();
    let Some(http) = route.spec.as_http_route() else {
        let is_named = key.kind == Kind::TlsRoute;
        let rule = |backends: &&[BackendRef]| ShiftRule {
            id: RuleId { route: key.clone(), matches: Vec::new() },
            backends: backends.to_vec(),
            index: 0,
            name: None,
            scope: if is_named { MatchScope::Operations } else { MatchScope::Everything },
        };
        return route.spec.backends().first().map(rule).into_iter().collect();
    };
    let mut rules: Vec<ShiftRule> = Vec::new();
    let http = http.into_owned().rules.into_iter();
    for (index, rule) in http.enumerate().filter(|(_, rule)| !rule.redirects()) {
        let selects_callers =
            |it: &HttpMatch| !it.headers.is_empty() || !it.query_params.is_empty();
        let (scope, matches) = if rule.matches_everything() {
            (MatchScope::Everything, Vec::new())
        } else if rule.matches.iter().all(selects_callers) {
            (MatchScope::Callers, rule.matches)
        } else {
            (MatchScope::Operations, rule.matches)
        };
        let id = RuleId { route: key.clone(), matches };
        if rules.iter().all(|earlier| earlier.id != id) {
            let backends = rule.backend_refs;
            rules.push(ShiftRule { id, backends, index, name: rule.name, scope });
        }
    }
    rules
}

/// Replaces the backends of a rule, if the route has that rule.
pub(in crate::state) fn set_backends(route: &mut Resource, id: &RuleId, backends: Vec<BackendRef>) {
    let rule = from_route(route).into_iter().find(|rule| rule.id == *id);
    if let Some(current) = rule.and_then(|rule| route.spec.backends_mut(rule.index)) {
        *current = backends;
    }
}

/// Whether the route only chooses backends, so that ending the shift can delete it. It must stay if
/// another route on the same port has matches, or unmatched requests would be refused.
pub(super) fn is_removable(route: &Resource, routes: &[&Resource]) -> bool {
    let is_plain = |route: &Resource| match route.spec.as_http_route() {
        Some(http) => {
            matches!(&http.rules[..], [rule] if rule.is_plain() && rule.matches_everything())
        }
        None => route.key().kind != Kind::TlsRoute,
    };
    // Routes compete for traffic within one of three layers: HTTP, TCP and UDP.
    let layer = |route: &Resource| {
        let kind = route.spec.kind();
        (matches!(kind, Kind::HttpRoute | Kind::GrpcRoute), kind == Kind::UdpRoute)
    };
    let shares_port = |other: &Resource| {
        let mut pairs = route
            .parents()
            .iter()
            .flat_map(|one| other.parents().iter().map(move |other| one.port.zip(other.port)));
        pairs.any(|ports| ports.is_none_or(|(one, other)| one == other))
    };
    let mut beside = routes.iter().filter(|other| other.key() != route.key());
    let needs_it =
        |other: &&Resource| layer(other) == layer(route) && shares_port(other) && !is_plain(other);
    (is_plain(route) || route.key().kind == Kind::TlsRoute && routes.len() == 1)
        && !beside.any(needs_it)
}

impl ShiftRule {
    /// The backends that get traffic.
    fn active_backends(&self) -> BTreeSet<(&ResourceName, Option<&ClusterName>)> {
        let serving = self.backends.iter().filter(|backend| backend.weight > 0);
        serving.map(|backend| (&backend.name, backend.cluster.as_ref())).collect_tree()
    }

    /// Whether it gives some callers a backend of their own, such as a preview for testers.
    fn is_pinned(&self) -> bool {
        let is_by_header =
            self.name.as_ref().is_some_and(|name| name.as_str() == HEADER_SHIFT_RULE);
        is_by_header || (self.scope == MatchScope::Callers && self.backends.len() == 1)
    }

    fn moves_with(&self, default: &Self, service: &ServiceName) -> bool {
        let own = self.active_backends();
        let defaults = default.active_backends();
        let is_unrouted = own == BTreeSet::from([(&service.name, None)]);
        let is_same = match self.scope {
            MatchScope::Everything => own == defaults || !own.is_disjoint(&defaults),
            MatchScope::Operations | MatchScope::Callers => own == defaults,
        };
        !self.is_pinned() && (is_same || is_unrouted)
    }

    /// The rule's backends after a shift to `shares`.
    pub(super) fn shifted_backends(&self, shares: &[BackendRef]) -> Vec<BackendRef> {
        let mut backends = super::with_weights(&self.backends, shares.to_vec());
        // With a single backend it would look pinned, and the next shift would leave it behind.
        if let ([only], MatchScope::Callers) = (&backends[..], self.scope) {
            let former = self.backends.iter().find(|it| it.shift_name() != only.shift_name());
            backends.extend(former.map(|former| BackendRef { weight: 0, ..former.clone() }));
        }
        backends
    }

    /// Such as "rule `api` of HTTPRoute books/reviews".
    pub(super) fn label(&self) -> String {
        let route = &self.id.route;
        match (&self.name, route.kind) {
            (Some(name), _) => format!("rule `{name}` of {route}"),
            (None, Kind::HttpRoute | Kind::GrpcRoute) => format!("rule {} of {route}", self.index),
            (None, _) => route.to_string(),
        }
    }

    /// The warning for a rule that is not moved. Rollouts store it, so its wording must not change.
    pub(super) fn unmoved_warning(&self) -> String {
        let serving = self.backends.iter().filter(|backend| backend.weight > 0);
        let names: Vec<String> = serving.map(|backend| backend.shift_name().to_string()).collect();
        format!("{} stays with {}", self.label(), names.join(", "))
    }
}
