//! Compiles each service's AccessPolicies, expanding workspaces into their namespaces.

use std::collections::BTreeSet;

use rialto_types::error::{Code, Problem};
use rialto_types::id::{NamespacePattern, ResourceName, ServiceName};
use rialto_types::object::{Key, Kind, Resource, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::policy::{
    AccessAction, AccessOperation, AccessPolicySpec, AccessRule, AccessSource,
};
use rialto_types::resource::service::{AppProtocol, Transport};
use rialto_types::snapshot::{
    AccessEntry, AccessRequirements, CompiledPolicy, CompiledRule, CompiledSource, FromPolicy,
};

use crate::state::{Reference, State};

mod versions;

/// The enforced policies of a service, ordered by name. `None` if it has none.
pub(super) fn compile(state: &State, service: &ServiceName) -> Option<AccessEntry> {
    let mut keys = state.restricting_policies(service);
    keys.retain(|key| key.kind == Kind::AccessPolicy);
    let referrers = state.referrers(&Reference::Service(service.clone()));
    keys.extend(referrers.filter(|it| it.spec.kind() == Kind::AccessPolicy).map(Resource::key));
    let all = keys.iter().map(|key| compile_versions(state, key, service)).collect();
    let is_closed = || {
        let guardrails = state.guardrails_in(&state.scope_of(&service.namespace));
        state.has_service(service) && guardrails.iter().any(|(_, spec)| spec.deny_by_default)
    };
    let policies = versions::combine(all, &CompiledSource::nobody(), is_closed);
    let mut entry = AccessEntry::new(service.clone(), policies);
    for key in &keys {
        for spec in enforced_versions(state, key, service).into_iter().flatten() {
            add_requirements(&mut entry.requirements, key, spec);
        }
    }
    (!entry.policies.is_empty() || !entry.requirements.is_empty()).then_some(entry)
}

/// Whether an enforced ALLOW policy selects the service.
pub fn has_allow_policy(state: &State, service: &ServiceName) -> bool {
    let policies = compile(state, service).map(|entry| entry.policies).unwrap_or_default();
    policies.iter().any(|policy| policy.action == AccessAction::Allow)
}

/// A policy, and the differing versions of it that clusters state. `None` is a version that does
/// not apply to the service.
fn enforced_versions<'a>(
    state: &'a State,
    key: &Key,
    service: &ServiceName,
) -> Vec<Option<&'a AccessPolicySpec>> {
    let in_force = state.resource(key).map(|resource| &resource.spec);
    let versions = in_force.into_iter().chain(state.restrictions(key)).map(|spec| {
        let Spec::AccessPolicy(spec) = spec else { return None };
        let is_target = spec.target_refs.iter().any(|target| target.name == service.name);
        (is_target && spec.mode.is_enforced()).then_some::<&AccessPolicySpec>(spec)
    });
    versions.collect()
}

fn compile_versions(state: &State, key: &Key, service: &ServiceName) -> versions::PolicyVersions {
    let versions = enforced_versions(state, key, service).into_iter();
    versions.map(|spec| Some(compile_policy(key, spec?, state))).collect()
}

fn add_requirements(all: &mut AccessRequirements, key: &Key, spec: &AccessPolicySpec) {
    let policy = || key.name.clone();
    if spec.require_certificate {
        all.certificate.get_or_insert_with(policy);
    }
    if spec.forward_caller {
        all.caller_header.get_or_insert_with(policy);
    }
    if let Some(authorizer) = spec.authorizer.as_deref()
        && all.authorizers.iter().all(|known| known.value != *authorizer)
    {
        all.authorizers.push(FromPolicy { policy: policy(), value: authorizer.clone() });
    }
    for filter in &spec.wasm_filters {
        if all.wasm_filters.iter().all(|known| known.value != *filter) {
            all.wasm_filters.push(FromPolicy { policy: policy(), value: filter.clone() });
        }
    }
}

/// The enforced policies of a service, followed by those in audit mode. `None` if it has none in
/// audit mode.
pub(super) fn compile_audit(state: &State, service: &ServiceName) -> Option<AccessEntry> {
    let audited = state.referrers(&Reference::Service(service.clone())).filter_map(|resource| {
        let Spec::AccessPolicy(spec) = &resource.spec else { return None };
        (!spec.mode.is_enforced()).then(|| (resource.key(), spec))
    });
    let audited: Vec<_> = audited.collect();
    if audited.is_empty() {
        return None;
    }
    let empty = || AccessEntry::new(service.clone(), Vec::new());
    let mut entry = compile(state, service).unwrap_or_else(empty);
    for (key, spec) in audited {
        entry.policies.push(compile_policy(&key, spec, state));
        add_requirements(&mut entry.requirements, &key, spec);
    }
    Some(entry)
}

/// Reports rules that need methods, paths or a token on a non-HTTP port. There an ALLOW rule
/// allows nothing, and a DENY rule denies everything from its callers.
pub(super) fn check_operations(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    let (Spec::AccessPolicy(spec), Some(namespace)) =
        (&resource.spec, &resource.metadata.namespace)
    else {
        return;
    };
    check_dubbo_paths(state, resource, spec, problems);
    let needs_http = |rule: &AccessRule| match spec.action {
        AccessAction::Allow => {
            !rule.to.is_empty() && !rule.to.iter().any(AccessOperation::matches_all)
        }
        AccessAction::Deny => !rule.to.iter().all(AccessOperation::matches_all),
    };
    let for_all = spec.authorizer.as_ref().map(|_| "spec.authorizer");
    let for_all = for_all.or(spec.wasm_filters.first().map(|_| "spec.wasmFilters"));
    let for_all = for_all.or(spec.forward_caller.then_some("spec.forwardCaller"));
    let (field, unseen, remedy) = match spec.rules.iter().position(needs_http) {
        _ if let Some(field) = for_all => (field.into(), "requests", "export another service"),
        Some(rule) => {
            (format!("spec.rules[{rule}].to"), "methods and paths", "name no methods and paths")
        }
        None if spec.jwt.is_some() => ("spec.jwt".into(), "tokens", "use a policy without `jwt`"),
        None => return,
    };
    for target in &spec.target_refs {
        let service = ServiceName::new(namespace.clone(), target.name.clone());
        let ports = state.definition(&service).all_ports();
        let Some(port) = ports.iter().find(|port| !port.app_protocol.is_http()) else {
            continue;
        };
        let what = match spec.action {
            _ if for_all.is_some() => "all calls to it are denied",
            AccessAction::Allow => "the rule allows no callers",
            AccessAction::Deny => "the rule denies all traffic from its callers",
        };
        let (how, hint) = match port.app_protocol.transport() {
            Transport::Tcp => {
                ("TCP", format!("set the port's `appProtocol` to `http`, or {remedy}"))
            }
            Transport::Udp => ("UDP", format!("{remedy} for the callers of that port")),
        };
        let detail = format!(
            "port {} of {service} is proxied as {how}, so {unseen} cannot be matched: {what}",
            port.port
        );
        let problem = Problem::new(Code::Ineffective, detail).with_subject(resource.key());
        problems.push(problem.with_field(field.clone()).with_hint(hint));
    }
}

/// Reports rules with paths on a service that has a Dubbo port, where they fail closed.
fn check_dubbo_paths(
    state: &State,
    resource: &Resource,
    spec: &AccessPolicySpec,
    problems: &mut Vec<Problem>,
) {
    let has_paths = |rule: &AccessRule| rule.to.iter().any(|to| !to.paths.is_empty());
    let (Some(rule), Some(namespace)) =
        (spec.rules.iter().position(has_paths), &resource.metadata.namespace)
    else {
        return;
    };
    let what = match spec.action {
        AccessAction::Allow => "they allow no call",
        AccessAction::Deny => "they deny every call of the rule's callers",
    };
    for target in &spec.target_refs {
        let service = ServiceName::new(namespace.clone(), target.name.clone());
        let ports = state.definition(&service).all_ports();
        let Some(port) = ports.iter().find(|port| port.app_protocol == AppProtocol::Dubbo) else {
            continue;
        };
        let detail = format!(
            "port {} of {service} carries Dubbo, whose caller can select another interface than \
             the one it names, so paths cannot be trusted: {what}, on any port",
            port.port
        );
        let hint = "name no paths, and export interfaces with other callers as another service";
        let problem = Problem::new(Code::Ineffective, detail).with_subject(resource.key());
        problems.push(problem.with_field(format!("spec.rules[{rule}].to")).with_hint(hint));
    }
}

/// Warns about a DENY policy that finds no token where an ALLOW policy reads it from a cookie.
pub(super) fn check_cookies(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    if !matches!(&resource.spec, Spec::AccessPolicy(spec) if spec.jwt.is_some()) {
        return;
    }
    let found = resource.services().find_map(|service| {
        let entry = compile(state, &service)?;
        let cookies = |action| {
            let policies = entry.policies.iter().filter(move |it| it.action == action);
            policies.filter_map(|it| Some((&it.name, it.jwt.as_ref()?.cookie.as_ref())))
        };
        let cookie = cookies(AccessAction::Allow).find_map(|(_, cookie)| cookie)?;
        let (name, _) = cookies(AccessAction::Deny).find(|(_, own)| *own != Some(cookie))?;
        Some(format!("AccessPolicy {name} denies requests whose token is in the cookie `{cookie}`"))
    });
    problems.extend(found.map(|detail| {
        Problem::new(Code::Ineffective, detail)
            .with_subject(resource.key())
            .with_field("spec.jwt.cookie")
            .with_hint("give the DENY policy the same `cookie`")
    }));
}

/// Warns about rules that match everything because something is left out. Editors and earlier
/// releases store an emptied list in this shape.
pub(super) fn check_empty_rules(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    let mut warn = |field: String, detail: String| {
        let hint = "if it was written with an empty list, fill the list or remove it; to match all \
                    callers on purpose, write `from: [{everybody: true}]`";
        let problem = Problem::new(Code::Invalid, detail).with_subject(resource.key());
        problems.push(problem.with_field(field).with_hint(hint));
    };
    if let Spec::TrafficPolicy(spec) = &resource.spec {
        let empty = spec.sources().into_iter().filter(|(_, it)| **it == AccessSource::default());
        for (field, _) in empty {
            warn(field, "an empty `from` entry matches every caller".into());
        }
    }
    let Spec::AccessPolicy(spec) = &resource.spec else { return };
    if spec.action == AccessAction::Deny {
        return;
    }
    let allows = match (requiring_callers(state, &resource.key()), &spec.jwt) {
        (Some(name), _) => format!("allows nobody, because Guardrail {name} requires callers"),
        (None, Some(_)) => "allows every caller with a matching token".into(),
        (None, None) => "allows every caller".into(),
    };
    for (number, rule) in spec.rules.iter().enumerate() {
        let field = format!("spec.rules[{number}]");
        if rule.from.is_empty() {
            warn(field.clone(), format!("rule {number} has no `from` and {allows}"));
        }
        if let Some(at) = rule.from.iter().position(|source| *source == AccessSource::default()) {
            let detail = format!("an empty `from` entry of rule {number} {allows}");
            warn(format!("{field}.from[{at}]"), detail);
        }
        if let Some(at) = rule.to.iter().position(AccessOperation::matches_all) {
            let detail = format!("an empty `to` entry of rule {number} allows every request");
            warn(format!("{field}.to[{at}]"), detail);
        }
    }
}

/// The Guardrail under which the ALLOW rules of a policy must name their callers.
fn requiring_callers<'a>(state: &'a State, policy: &Key) -> Option<&'a ResourceName> {
    let guardrails = state.guardrails_in(&state.scope_of(policy.namespace.as_ref()?));
    guardrails.into_iter().find(|(_, spec)| spec.require_callers).map(|(name, _)| name)
}

fn compile_policy(key: &Key, spec: &AccessPolicySpec, state: &State) -> CompiledPolicy {
    let is_strict = spec.action == AccessAction::Allow && requiring_callers(state, key).is_some();
    let callers = |from: &[AccessSource]| {
        let named = from.iter().filter(|source| !is_strict || **source != AccessSource::default());
        let named: Vec<_> = named.map(|source| compile_source(source, state)).collect();
        if is_strict && named.is_empty() { vec![CompiledSource::nobody()] } else { named }
    };
    let rule = |rule: &AccessRule| CompiledRule {
        from: callers(&rule.from),
        to: rule.to.clone(),
        claims: rule.claims.clone(),
    };
    let rules = spec.rules.iter().map(rule).collect();
    CompiledPolicy { name: key.name.clone(), action: spec.action, rules, jwt: spec.provider() }
}

/// An unknown workspace has no namespaces, so a source that names only those matches no caller.
pub(super) fn compile_source(source: &AccessSource, state: &State) -> CompiledSource {
    let owned = source.workspaces.iter().flat_map(|workspace| state.namespaces_of(workspace));
    let owned: BTreeSet<NamespacePattern> = owned.cloned().collect_tree();
    let namespaces = (!source.workspaces.is_empty()).then(|| owned.into_iter().collect());
    let identities = source.identities.clone();
    CompiledSource { identities, clusters: source.clusters.clone(), namespaces }
}
