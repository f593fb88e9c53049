//! Ends a shift, so that the service's traffic goes to the service itself again.

use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::object::{Key, Kind, Resource, Spec};
use rialto_types::resource::route::{BackendRef, HEADER_SHIFT_RULE};

use super::has_parent;
use super::rules::{self, ShiftRule};
use crate::state::ApplyError;

/// Which shifts to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnshiftScope {
    All,
    /// Only the header-based shift.
    ByHeader,
}

/// The writes that end a shift.
#[derive(Debug, Default, PartialEq)]
pub struct Unshift {
    /// Each route that changes, with its new value; `None` deletes it.
    pub routes: Vec<(Key, Option<Resource>)>,
    /// One warning for each rule that keeps other backends.
    pub warnings: Vec<String>,
}

/// Undoes what a shift does, given the routes of the service's namespace. A route that does more
/// than choose backends stays. Stated routes are left to `State::plan_unshift`.
pub fn unshift(
    service: &ServiceName,
    scope: UnshiftScope,
    routes: &[Resource],
) -> Result<Unshift, Problem> {
    let before: Vec<&Resource> = routes.iter().filter(|it| has_parent(it, service)).collect();
    let mut after: Vec<Resource> = before.iter().map(|route| without_by_header(route)).collect();
    let own = vec![BackendRef::new(service.name.clone(), 1)];
    let mut unshift = Unshift::default();
    if scope == UnshiftScope::All {
        let Some(mut selection) = rules::select_moved(service, &after.iter().collect::<Vec<_>>())
        else {
            let text = format!(
                "{service} has no rule for all requests, and its rules do not share backends"
            );
            return Err(Problem::new(Code::Conflict, text).with_hint("edit the rule that you mean"));
        };
        // Somebody has reset the default rule, such as by applying its file again.
        if selection.moved.iter().all(|rule| rule.backends == own) {
            let is_of_shift = |rule: &mut ShiftRule| {
                after.iter().any(|it| it.key() == rule.id.route && is_made_by_shift(it, service))
            };
            selection.moved.extend(selection.unmoved.extract_if(.., is_of_shift));
        }
        for (route, rule) in selection.moved.iter().map(|rule| (&rule.id.route, &rule.id)) {
            let route = after.iter_mut().find(|candidate| candidate.key() == *route);
            rules::set_backends(route.expect("the rule is of these routes"), rule, own.clone());
        }
        let elsewhere = selection.unmoved.iter().filter(|rule| rule.backends != own);
        unshift.warnings = elsewhere.map(ShiftRule::unmoved_warning).collect();
    }
    let remaining: Vec<&Resource> = after.iter().collect();
    for (before, after) in before.into_iter().zip(&after) {
        let is_changed = before != after;
        let is_idle = rules::from_route(after).iter().all(|rule| rule.backends == own)
            && (after.spec.backends().is_empty() || rules::is_removable(after, &remaining));
        // A label says that somebody manages the route.
        let is_removed = is_idle
            && (is_changed || scope == UnshiftScope::All)
            && after.metadata.labels.is_empty();
        if before.metadata.is_stated() || (!is_changed && !is_removed) {
            continue;
        }
        let key = after.key();
        if after.parents().iter().any(|parent| parent.name != service.name) {
            let problem = Problem::new(Code::Conflict, format!("{key} routes other services, too"));
            return Err(problem.with_hint(format!("remove {service} from it")));
        }
        if is_removed && after.metadata.is_protected() {
            return Err(ApplyError::Protected { key }.into());
        }
        unshift.routes.push((key, (!is_removed).then(|| after.clone())));
    }
    Ok(unshift)
}

/// Whether a route is like those that a shift creates for TCP and UDP ports.
fn is_made_by_shift(route: &Resource, service: &ServiceName) -> bool {
    let Resource { metadata, spec } = route;
    let suffix = metadata.name.as_str().strip_prefix(service.name.as_str());
    matches!(spec.kind(), Kind::TcpRoute | Kind::UdpRoute)
        && matches!(suffix, Some("" | "-shift"))
        && metadata.labels.is_empty()
        && metadata.annotations.is_empty()
}

pub(super) fn without_by_header(route: &Resource) -> Resource {
    let mut route = route.clone();
    if let Spec::HttpRoute(spec) = &mut route.spec {
        spec.rules.retain(|rule| {
            rule.name.as_ref().is_none_or(|name| name.as_str() != HEADER_SHIFT_RULE)
        });
    }
    route
}

#[cfg(test)]
mod tests;
