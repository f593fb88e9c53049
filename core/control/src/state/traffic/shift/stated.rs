//! Shifts of routes that clusters state. The stored route has the shifted weights, and the stated
//! spec is kept beside it.

use rialto_types::error::Problem;
use rialto_types::id::{ResourceName, ServiceName};
use rialto_types::object::{Resource, Spec};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::route::{BackendRef, HEADER_SHIFT_RULE, HttpRule};
use rialto_types::resource::spec::ResourceSpec;

use super::end::{Unshift, UnshiftScope, unshift, without_by_header};
use super::{rules, with_weights};
use crate::state::State;

impl State {
    /// The writes that end a service's shift. A stated route gets its stated spec back.
    pub fn plan_unshift(
        &self,
        service: &ServiceName,
        scope: UnshiftScope,
    ) -> Result<Unshift, Problem> {
        let routes = self.routes_of(service).into_iter().filter_map(|route| {
            if route.metadata.is_stated() {
                Some(route.clone())
            } else {
                route.to_document(None).into_resource().ok()
            }
        });
        let routes: Vec<Resource> = routes.collect();
        let mut plan = if routes.iter().all(|route| route.metadata.is_stated()) {
            Unshift::default()
        } else {
            unshift(service, scope, &routes)?
        };
        for route in &routes {
            let Some(stated) = self.stated_spec(&route.key()) else { continue };
            let mut restored = route.clone();
            match scope {
                UnshiftScope::All => restored.spec = stated.clone(),
                UnshiftScope::ByHeader => set_header_rule(&mut restored, header_rule(stated)),
            }
            if restored != *route {
                plan.routes.push((route.key(), Some(restored)));
            }
        }
        Ok(plan)
    }
}

/// Applies to `route` the shifts by which `current` differs from `before`, the spec that was stated
/// until now. They all end if the stated weights of a shifted rule have changed.
pub(crate) fn carry_over(before: &Spec, current: &Resource, route: &mut Resource) {
    let stated = Resource { metadata: current.metadata.clone(), spec: before.clone() };
    let (old, new) = (rules::from_route(&stated), rules::from_route(route));
    let mut shifted = route.clone();
    for rule in rules::from_route(&without_by_header(current)) {
        let Some(at) = old.iter().position(|it| it.id == rule.id) else { continue };
        // A rule whose matches were edited is found by its position.
        let edited = new.get(at).filter(|edited| old.iter().all(|it| it.id != edited.id));
        let successor = new.iter().find(|it| it.id == rule.id).or(edited);
        let Some(successor) = successor.filter(|_| old[at].backends != rule.backends) else {
            continue;
        };
        if weights(&successor.backends) != weights(&old[at].backends) {
            return;
        }
        let backends = with_weights(&successor.backends, rule.backends);
        rules::set_backends(&mut shifted, &successor.id, backends);
    }
    let by_header = header_rule(&current.spec);
    if by_header != header_rule(before) && default_weights(before) == default_weights(&route.spec) {
        set_header_rule(&mut shifted, by_header);
    }
    if shifted.spec.check().is_ok() {
        *route = shifted;
    }
}

fn weights(backends: &[BackendRef]) -> Vec<(ResourceName, u32)> {
    let mut weights: Vec<_> = backends.iter().map(|it| (it.shift_name(), it.weight)).collect();
    weights.shared_sort();
    weights
}

/// The weights of an HTTPRoute's catch-all rule.
fn default_weights(spec: &Spec) -> Option<Vec<(ResourceName, u32)>> {
    let Spec::HttpRoute(spec) = spec else { return None };
    spec.rules.iter().find(|rule| rule.matches_everything()).map(|it| weights(&it.backend_refs))
}

fn header_rule(spec: &Spec) -> Option<&HttpRule> {
    let Spec::HttpRoute(spec) = spec else { return None };
    spec.rules.iter().find(|it| it.name.as_ref().is_some_and(|it| it.as_str() == HEADER_SHIFT_RULE))
}

fn set_header_rule(route: &mut Resource, rule: Option<&HttpRule>) {
    if header_rule(&route.spec) == rule {
        return;
    }
    *route = without_by_header(route);
    if let (Spec::HttpRoute(spec), Some(rule)) = (&mut route.spec, rule) {
        spec.rules.insert(0, rule.clone());
    }
}
