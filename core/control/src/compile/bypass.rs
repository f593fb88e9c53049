//! Warns where calls can reach a service's endpoints without passing its AccessPolicy.

use std::collections::BTreeSet;

use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::object::{Resource, Spec};

use super::access;
use crate::state::traffic::shift::has_parent;
use crate::state::{Reference, State};

pub(super) fn check(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    if !matches!(&resource.spec, Spec::AccessPolicy(spec) if spec.mode.is_enforced()) {
        return;
    }
    let targets: Vec<ServiceName> = resource.services().collect();
    for (at, service) in targets.iter().enumerate() {
        let mut warn = |detail: String, hint: &str| {
            let problem = Problem::new(Code::Invalid, detail).with_subject(resource.key());
            problems.push(problem.with_field(format!("spec.targetRefs[{at}]")).with_hint(hint));
        };
        if state.definition(service).headless {
            let detail = format!(
                "{service} is headless, and calls to its endpoints' own addresses bypass the policy"
            );
            warn(detail, "restrict those calls with a NetworkPolicy or a firewall");
        }
        let open = backends(state, service).into_iter();
        let open = open.filter(|it| !targets.contains(it) && is_open(state, it));
        let open = open.map(|it| it.to_string()).collect::<Vec<_>>().join(", ");
        if !open.is_empty() {
            let detail =
                format!("{service} is routed to {open}, which every caller can call directly");
            warn(detail, "add them to `targetRefs`");
        }
    }
}

/// The backends of the service's routes that the same policy could target.
fn backends(state: &State, service: &ServiceName) -> BTreeSet<ServiceName> {
    let referrers = state.referrers(&Reference::Service(service.clone()));
    let routes = referrers.filter(|it| has_parent(it, service));
    let backends = routes.flat_map(|route| route.spec.backends().into_iter().flatten());
    let backends = backends.map(|backend| backend.service(&service.namespace));
    backends.filter(|backend| backend.namespace == service.namespace).collect()
}

fn is_open(state: &State, service: &ServiceName) -> bool {
    let guardrails = state.guardrails_in(&state.scope_of(&service.namespace));
    state.is_exported(service)
        && !guardrails.iter().any(|(_, spec)| spec.deny_by_default)
        && access::compile(state, service).is_none()
}
