//! Describes a service's access policies in words.

use rialto_control::state::HIDDEN_NAMESPACES;
use rialto_types::id::{ResourceName, ServiceName};
use rialto_types::object::Kind;
use rialto_types::resource::policy::{AccessAction, AccessOperation, ClaimMatch};
use rialto_types::snapshot::{
    Access, AccessGuardrails, CompiledPolicy, CompiledRule, CompiledSource, Snapshot,
};
use rialto_types::view::Ref;
use rialto_types::view::diagnosis::WasmFilterLine;
use rialto_types::view::service::{AccessView, PolicyView};

use super::changes::object_ref;

/// The callers that tenant isolation denies. Their namespaces may be of teams that the reader
/// cannot see.
pub(crate) const ISOLATED: &str = "everybody outside the tenant and the exempt workspaces";

/// Ends the summary of a service whose policies use tokens.
pub(crate) const NEEDS_TOKEN: &str = "; a call needs a token where a rule names one";

pub(super) fn access_view(snapshot: &Snapshot, service: &ServiceName) -> AccessView {
    let (policies, guardrails) = match snapshot.access.get(service) {
        None => (&[][..], &AccessGuardrails::default()),
        Some(Access::Policies(entry)) => (&entry.policies[..], &entry.guardrails),
        Some(Access::Unreadable) => {
            let text = "all calls are denied: its policies cannot be read".into();
            return AccessView { open: false, policies: Vec::new(), text };
        }
    };
    let has = |action| policies.iter().any(|policy| policy.action == action);
    let text = match (has(AccessAction::Allow), has(AccessAction::Deny)) {
        (false, false) => "every workload of the federation may call it",
        (false, true) => "every workload may call it, unless a DENY rule matches",
        (true, false) => "a call must match an ALLOW rule",
        (true, true) => "a call must match an ALLOW rule and no DENY rule",
    };
    let view = |policy: &CompiledPolicy| PolicyView {
        subject: object_ref(Kind::AccessPolicy, &service.namespace, policy.name.as_str()),
        action: policy.action,
        audit: !policies.iter().any(|enforced| enforced.name == policy.name),
        rules: policy.rules.iter().map(|rule| describe_rule(policy, rule)).collect(),
    };
    let open = !has(AccessAction::Allow);
    let has_jwt = policies.iter().any(|policy| policy.jwt.is_some());
    let text = format!("{text}{}", if has_jwt { NEEDS_TOKEN } else { "" });
    let text = match snapshot.access_audit.contains_key(service) {
        true => format!("{text}; policies in audit mode only count what they would deny"),
        false => text,
    };
    // The audit entry lists the enforced policies too, before those in audit mode.
    let all = snapshot.access_audit.get(service).map_or(policies, |entry| &entry.policies[..]);
    let own = AccessView { open, policies: all.iter().map(view).collect(), text };
    let mut view = with_guardrails(own, guardrails);
    let required = describe_requirements(snapshot, service);
    view.open &= required.is_empty();
    view.text += &required;
    view
}

/// Ends the summary of a service whose calls must satisfy more than its rules.
pub(crate) fn describe_requirements(snapshot: &Snapshot, service: &ServiceName) -> String {
    let Some(Access::Policies(entry)) = snapshot.access.get(service) else { return String::new() };
    let required = &entry.requirements;
    let by_policy = required.certificate.iter().map(|it| format!("AccessPolicy {it}"));
    let by_guardrail = entry.guardrails.certificate.iter().map(|it| format!("Guardrail {it}"));
    let certificate = by_guardrail
        .chain(by_policy)
        .map(|by| format!("; {by} demands a certificate of workloads"));
    let header =
        required.caller_header.iter().map(|_| "; a header tells the service its caller".to_owned());
    let authorizers = required
        .authorizers
        .iter()
        .map(|it| format!("; a request depends on the authorizer {}", it.value.service));
    let filters = required.wasm_filters.iter();
    let filters = filters.map(|it| format!("; a request passes the filter {}", it.value.name));
    certificate.chain(header).chain(authorizers).chain(filters).collect()
}

pub(super) fn filter_lines(snapshot: &Snapshot, service: &ServiceName) -> Vec<WasmFilterLine> {
    let Some(Access::Policies(entry)) = snapshot.access.get(service) else { return Vec::new() };
    let lines = entry.requirements.wasm_filters.iter().map(|set| {
        let filter = &set.value;
        let bodies = [(filter.request_body, "request"), (filter.response_body, "response")];
        let bodies = bodies.into_iter().filter(|it| it.0).map(|it| format!("sees {} bodies", it.1));
        let calls = filter.upstreams.iter().map(|it| format!("may call {}", it.service));
        WasmFilterLine {
            name: filter.name.to_string(),
            policy: object_ref(Kind::AccessPolicy, &service.namespace, set.policy.as_str()),
            url: filter.url.clone(),
            sha256: filter.sha256.clone(),
            settings: bodies.chain(calls).collect(),
        }
    });
    lines.collect()
}

/// Lists the Guardrails that deny calls before the service's own policies.
fn with_guardrails(mut view: AccessView, guardrails: &AccessGuardrails) -> AccessView {
    let denies = |name: &ResourceName, rule: String| PolicyView {
        subject: guardrail_ref(name),
        action: AccessAction::Deny,
        audit: false,
        rules: vec![rule],
    };
    let isolating = guardrails.isolation.iter();
    let isolating = isolating.map(|it| denies(&it.guardrail, format!("{ISOLATED}: everything")));
    let mut listed: Vec<PolicyView> = isolating.collect();
    listed.extend(guardrails.exposure.iter().map(|it| {
        let mut admitted: Vec<String> =
            it.gateways.iter().map(|it| format!("Gateway {it}")).collect();
        // The namespaces may be of teams that the reader cannot see.
        admitted.extend(it.namespaces.first().map(|_| "the exempt workspaces' Gateways".into()));
        let except = if admitted.is_empty() { "" } else { ", except through " };
        denies(
            &it.guardrail,
            format!("outside clients{except}{}: everything", admitted.join(" or ")),
        )
    }));
    if let Some(name) = guardrails.deny_by_default.as_ref().filter(|_| view.open) {
        view.text = format!("Guardrail {name} denies all calls until an ALLOW policy selects it");
        listed = vec![denies(name, "everybody: everything".into())];
    } else if let Some(isolation) = guardrails.isolation.first() {
        let name = &isolation.guardrail;
        view.text = format!("Guardrail {name} denies other tenants; otherwise {}", view.text);
    }
    view.open &= listed.is_empty();
    view.policies.splice(..0, listed);
    view
}

pub(super) fn guardrail_ref(name: &ResourceName) -> Ref {
    Ref {
        kind: Kind::Guardrail.to_string(),
        namespace: None,
        name: name.to_string(),
        cluster: None,
    }
}

fn describe_rule(policy: &CompiledPolicy, rule: &CompiledRule) -> String {
    let from: Vec<String> = rule.from.iter().map(describe_source).collect();
    let to: Vec<String> = rule.to.iter().map(describe_operation).collect();
    let or_all = |parts: Vec<String>, all: &str| match parts.is_empty() {
        true => all.to_string(),
        false => parts.join(" or "),
    };
    let token = describe_token(policy, rule);
    format!("{}{token}: {}", or_all(from, "everybody"), or_all(to, "everything"))
}

/// The words that follow a rule's callers; empty if its policy uses no tokens.
pub(crate) fn describe_token(policy: &CompiledPolicy, rule: &CompiledRule) -> String {
    let Some(provider) = &policy.jwt else { return String::new() };
    let claim = |it: &ClaimMatch| format!("whose {} has {}", it.name, it.values.join(" or "));
    let claims = rule.claims.iter().map(claim).collect::<Vec<_>>().join(" and ");
    let audiences =
        Vec::from_iter(provider.accepted_audiences().map(|it| it.unwrap_or("no audience")));
    let token = format!("token from {} for {}", provider.issuer, audiences.join(" or "));
    match policy.action {
        AccessAction::Allow if claims.is_empty() => format!(", with a {token}"),
        AccessAction::Allow => format!(", with a {token} {claims}"),
        AccessAction::Deny => format!(", without a {token}, or with one {claims}"),
    }
}

pub(crate) fn describe_source(source: &CompiledSource) -> String {
    let mut parts = Vec::new();
    if !source.identities.is_empty() {
        let identities: Vec<&str> = source.identities.iter().map(|i| i.as_str()).collect();
        parts.push(identities.join(" or "));
    }
    if let Some(namespaces) = &source.namespaces {
        let names = namespaces.iter().map(|namespace| namespace.as_str());
        let (hidden, names): (Vec<&str>, Vec<&str>) =
            names.partition(|it| *it == HIDDEN_NAMESPACES);
        let names = names.join(" or ");
        parts.push(match (names.is_empty(), hidden.is_empty()) {
            (true, true) => "nobody, because the workspace owns no namespace".into(),
            (true, false) => "namespaces that you may not read".into(),
            (false, true) => format!("namespace {names}"),
            (false, false) => format!("namespace {names} or namespaces that you may not read"),
        });
    }
    if !source.clusters.is_empty() {
        let names: Vec<&str> = source.clusters.iter().map(|cluster| cluster.as_str()).collect();
        parts.push(format!("in {}", names.join(" or ")));
    }
    if parts.is_empty() { "everybody".into() } else { parts.join(" ") }
}

pub(crate) fn describe_operation(operation: &AccessOperation) -> String {
    let methods = operation.methods.join(" or ");
    let paths = operation.paths.join(" or ");
    match (methods.is_empty(), paths.is_empty()) {
        (true, true) => "everything".into(),
        (true, false) => paths,
        (false, true) => methods,
        (false, false) => format!("{methods} {paths}"),
    }
}
