//! Warns where calls can reach a service's endpoints without passing its AccessPolicy or Guardrail.

use std::collections::BTreeSet;

use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::object::{Resource, Spec};
use rialto_types::rbac::Location;
use rialto_types::resource::policy::GuardrailSpec;
use rialto_types::text::abbreviate;

use super::access;
use crate::limits;
use crate::state::traffic::shift::has_parent;
use crate::state::{Reference, State, covers};

const HEADLESS_HINT: &str = "restrict those calls with a NetworkPolicy or a firewall";

pub(super) fn check(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    if let Spec::Guardrail(spec) = &resource.spec {
        problems.extend(unguarded(state, spec).map(|it| it.with_subject(resource.key())));
    }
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
            warn(detail, HEADLESS_HINT);
        }
        if let Some(spec) = state.external_spec(service)
            && spec.addresses.is_empty()
            && spec.name_servers.is_empty()
        {
            let clusters = abbreviate(&spec.clusters, limits::PROBLEM_NAMES_MAX);
            let detail = format!(
                "workloads in {clusters} resolve {} to the server itself, and bypass the policy",
                spec.host
            );
            warn(detail, "set `nameServers` or `addresses` in the ExternalService");
        }
        let mut backends = backends(state, service);
        // A subset has the policies of its service.
        backends.retain(|it| state.subset(it).is_none_or(|it| !targets.contains(&it.service)));
        let open = backends.iter().filter(|it| !targets.contains(it) && is_open(state, it));
        let open = open.map(|it| it.to_string()).collect::<Vec<_>>().join(", ");
        if !open.is_empty() {
            let detail =
                format!("{service} is routed to {open}, which every caller can call directly");
            warn(detail, "add them to `targetRefs`");
        } else if let Some(backend) = backends.iter().find(|it| is_laxer(state, it, &resource.spec))
        {
            let detail = format!(
                "{service} is routed to {backend}, whose own callers skip its requirements"
            );
            warn(detail, "add it to `targetRefs`");
        }
    }
}

/// The exported services in a Guardrail's scope whose callers it cannot restrict.
fn unguarded(state: &State, spec: &GuardrailSpec) -> impl Iterator<Item = Problem> {
    let (mut headless, mut without_tenant) = (Vec::new(), Vec::new());
    let restricts = spec.deny_by_default || spec.require_certificate || spec.isolation.is_some();
    let covered = restricts.then(|| state.services()).into_iter().flatten().filter(|it| {
        covers(state, &spec.scope, &Location::Namespace(it.namespace.clone()))
            && state.is_exported(it)
    });
    for service in covered {
        if state.definition(service).headless {
            headless.push(service);
        }
        // Services outside all workspaces are shared on purpose.
        let workspace = state.workspace_of(&service.namespace).filter(|_| spec.isolation.is_some());
        if workspace.is_some_and(|it| state.tenant_of(it).is_none()) {
            without_tenant.push(service);
        }
    }
    let problem = |services: &[&ServiceName], what: &str, hint: &str| {
        let detail = format!("{what}: {}", abbreviate(services, limits::PROBLEM_NAMES_MAX));
        (!services.is_empty()).then(|| Problem::new(Code::Invalid, detail).with_hint(hint))
    };
    let direct = "calls to the endpoints' own addresses of headless services bypass it";
    let unowned = "it does not isolate the services of workspaces without a tenant";
    let unowned = problem(&without_tenant, unowned, "set `spec.tenant` in their Workspace");
    problem(&headless, direct, HEADLESS_HINT).into_iter().chain(unowned)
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
        && state.subset(service).is_none_or(|it| access::compile(state, &it.service).is_none())
}

/// Whether a backend lacks a requirement of its parent's policy.
fn is_laxer(state: &State, backend: &ServiceName, policy: &Spec) -> bool {
    let Spec::AccessPolicy(spec) = policy else { return false };
    let own = || access::compile(state, backend).map(|it| it.requirements).unwrap_or_default();
    (spec.require_certificate && own().certificate.is_none())
        || (spec.forward_caller && own().caller_header.is_none())
        || (spec.authorizer.is_some() && own().authorizers.is_empty())
        || (!spec.wasm_filters.is_empty() && own().wasm_filters.is_empty())
}
