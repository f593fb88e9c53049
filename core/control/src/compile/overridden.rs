//! Warns where a policy, or a narrower Guardrail, allows more than a Guardrail above it.

use rialto_types::duration;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, ResourceName};
use rialto_types::object::{Resource, Spec};
use rialto_types::rbac::Scope;
use rialto_types::resource::policy::{
    AccessAction, AccessPolicySpec, BreakerLimits, GuardrailSpec, IdentityPattern, LimitBy,
    RateLimit,
};

use crate::state::State;

/// A field of the object, and what the Guardrail does instead.
type Override = (String, String);

pub(super) fn check(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    let scope = match (&resource.spec, &resource.metadata.namespace) {
        (Spec::Guardrail(spec), _) => spec.scope.clone(),
        (Spec::AccessPolicy(_) | Spec::TrafficPolicy(_), Some(name)) => state.scope_of(name),
        (_, _) => return,
    };
    let tenant = match &scope {
        Scope::Workspace(name) => state.tenant_of(name),
        Scope::Tenant(name) => Some(name),
        Scope::Federation | Scope::Cluster(_) => None,
    };
    for (name, guardrail) in state.guardrails_in(&scope) {
        let mut found = Vec::new();
        if let Spec::TrafficPolicy(spec) = &resource.spec {
            let breaker = spec.breaker.map(|it| BreakerLimits {
                max_requests: it.max_requests,
                max_connections: it.max_connections,
            });
            found.extend(looser_breaker(breaker, guardrail));
            found.extend(looser_limits(&spec.limits, guardrail));
        } else if let (Spec::AccessPolicy(spec), Some(tenant)) = (&resource.spec, tenant) {
            found.extend(isolated_callers(state, spec, tenant, guardrail));
        } else if let Spec::Guardrail(spec) = &resource.spec
            && *name != resource.metadata.name
        {
            found.extend(looser_breaker(spec.breaker, guardrail));
            found.extend(looser_limits(&spec.limits, guardrail));
            found.extend(isolated_exceptions(spec, guardrail));
        }
        problems.extend(found.into_iter().map(|(field, instead)| {
            let problem = Problem::new(Code::Overridden, format!("Guardrail {name} {instead}"));
            let hint = "stay within the Guardrail, or ask an administrator to change it";
            problem.with_subject(resource.key()).with_field(field).with_hint(hint)
        }));
    }
    if let (Spec::Guardrail(spec), Scope::Workspace(name), None) = (&resource.spec, &scope, tenant)
        && spec.isolation.is_some()
    {
        let detail = format!("workspace {name} belongs to no tenant, so it is not isolated");
        let problem = Problem::new(Code::Ineffective, detail).with_subject(resource.key());
        let hint = "set `spec.tenant` of the workspace";
        problems.push(problem.with_field("spec.isolation").with_hint(hint));
    }
}

fn looser_breaker(own: Option<BreakerLimits>, guardrail: &GuardrailSpec) -> Vec<Override> {
    let (own, max) = (own.unwrap_or_default(), guardrail.breaker.unwrap_or_default());
    let fields = [
        ("maxRequests", own.max_requests, max.max_requests),
        ("maxConnections", own.max_connections, max.max_connections),
    ];
    let looser = fields.into_iter().filter_map(|(field, own, max)| {
        let (own, max) = own.zip(max).filter(|(own, max)| own > max)?;
        Some((format!("spec.breaker.{field}"), format!("lowers `{field}` from {own} to {max}")))
    });
    looser.collect()
}

fn looser_limits(own: &[RateLimit], guardrail: &GuardrailSpec) -> Vec<Override> {
    let looser = own.iter().enumerate().filter_map(|(at, own)| {
        let stricter = guardrail.limits.iter().find(|limit| is_stricter(limit, own))?;
        let (amount, unit) = stricter.amount()?;
        let per = duration::format(stricter.per);
        let instead = format!("allows only {amount} {} in {per}", unit.as_str());
        Some((format!("spec.limits[{at}]"), instead))
    });
    looser.collect()
}

/// Whether `limit` counts everything that one bucket of `other` counts, and at a lower rate.
fn is_stricter(limit: &RateLimit, other: &RateLimit) -> bool {
    let (Some((amount, unit)), Some((other_amount, other_unit))) = (limit.amount(), other.amount())
    else {
        return false;
    };
    let has_same_buckets = (limit.each, &limit.header) == (other.each, &other.header);
    let has_wider_buckets = limit.each.is_none()
        || (other.each == Some(LimitBy::Identity)
            && matches!(limit.each, Some(LimitBy::Workspace | LimitBy::Cluster)));
    unit == other_unit
        && (has_same_buckets || has_wider_buckets)
        && (limit.from.is_empty() || limit.from == other.from)
        && (limit.paths.is_empty() || limit.paths == other.paths)
        && (limit.above.is_none() || limit.above == other.above)
        && (other.scope.is_cluster() || !limit.scope.is_cluster())
        && u128::from(amount.get()) * other.per.as_nanos()
            < u128::from(other_amount.get()) * limit.per.as_nanos()
}

/// The callers outside the tenant that an ALLOW policy names. A rule that names no workspace or
/// namespace simply applies within the tenant.
fn isolated_callers(
    state: &State,
    policy: &AccessPolicySpec,
    tenant: &ResourceName,
    guardrail: &GuardrailSpec,
) -> Vec<Override> {
    let (Some(isolation), AccessAction::Allow) = (&guardrail.isolation, policy.action) else {
        return Vec::new();
    };
    let is_outside = |workspace: &&ResourceName| {
        state.tenant_of(workspace) != Some(tenant)
            && !isolation.except_workspaces.contains(workspace)
    };
    let mut found = Vec::new();
    for (number, rule) in policy.rules.iter().enumerate() {
        for (at, source) in rule.from.iter().enumerate() {
            let workspaces = source.workspaces.iter().filter(is_outside);
            let namespaces = source.identities.iter().filter_map(namespace_in);
            let namespaces = namespaces.filter(|name| {
                state.workspace_of(name).map_or(!state.is_owned(name), |owner| is_outside(&owner))
            });
            let callers = workspaces.map(|name| format!("workspace {name}"));
            let callers = callers.chain(namespaces.map(|name| format!("namespace {name}")));
            found.extend(callers.map(|callers| {
                let instead = format!("denies {callers}, which is outside tenant {tenant}");
                (format!("spec.rules[{number}].from[{at}]"), instead)
            }));
        }
    }
    found
}

/// The namespace in `spiffe://DOMAIN/ns/NAMESPACE/...`.
fn namespace_in(identity: &IdentityPattern) -> Option<Namespace> {
    let mut path = identity.as_str().split('/').skip(3);
    path.next().filter(|segment| *segment == "ns")?;
    path.next()?.parse().ok()
}

fn isolated_exceptions(own: &GuardrailSpec, guardrail: &GuardrailSpec) -> Vec<Override> {
    let (Some(own), Some(other)) = (&own.isolation, &guardrail.isolation) else {
        return Vec::new();
    };
    let exceptions = own.except_workspaces.iter().enumerate();
    let denied = exceptions.filter(|(_, name)| !other.except_workspaces.contains(name));
    let describe = |(at, name)| {
        let field = format!("spec.isolation.exceptWorkspaces[{at}]");
        (field, format!("makes no exception for workspace {name}"))
    };
    denied.map(describe).collect()
}
