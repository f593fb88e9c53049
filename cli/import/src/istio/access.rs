//! AuthorizationPolicy, RequestAuthentication and PeerAuthentication to AccessPolicies.
//!
//! Istio's policies select pods and ours select services, so each service gets its own translation.
//! Whatever cannot be expressed makes an ALLOW rule match less and a DENY rule match more.

mod authentication;
mod callers;
mod rules;
mod scope;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::mesh::Mesh;
use crate::input::Object;
use crate::inventory::{Coverage, ServiceKey};
use crate::limits;
use crate::output::{Draft, Output, import_ref, non_empty};
use authentication::{Issuers, PeerPolicy};
use rules::{Action, Rule};
use scope::Scope;
pub(super) use scope::gateway_pods;

struct Policy<'a> {
    scope: Scope<'a>,
    action: Action,
    is_dry_run: bool,
    rules: Vec<Rule<'a>>,
}

/// AccessPolicies without their targets, each with the object that it comes from.
type Specs<'a> = Vec<(&'a Object<'a>, Value)>;

pub(super) fn convert<'a>(objects: &[&'a Object<'a>], mesh: &mut Mesh<'a>, output: &mut Output) {
    let of_kind = |kind: &'static str| objects.iter().copied().filter(move |it| it.kind == kind);
    let mut policies: Vec<_> =
        of_kind("AuthorizationPolicy").filter_map(|it| read_policy(it, mesh)).collect();
    let extensions = of_kind("EnvoyFilter").chain(of_kind("WasmPlugin"));
    policies.extend(extensions.filter_map(|it| read_extension(it, mesh)));
    let issuers: Vec<_> =
        of_kind("RequestAuthentication").map(|it| Issuers::read(it, mesh)).collect();
    let peers: Vec<_> =
        of_kind("PeerAuthentication").map(|it| PeerPolicy::read(it, mesh)).collect();
    let enforced = policies.iter().filter(|it| !it.is_dry_run).map(|it| &it.scope);
    enforced.chain(issuers.iter().map(|it| &it.scope)).for_each(|it| it.guard(mesh, output));
    peers.iter().filter(|it| it.is_strict()).for_each(|it| it.scope.require_services(mesh, output));
    // Services with the same translation share an AccessPolicy.
    let mut groups: BTreeMap<_, (&Object<'_>, Value, Vec<String>)> = BTreeMap::new();
    let services: Vec<_> = mesh.inventory.services.keys().cloned().collect();
    for service in services {
        let (mut specs, callers) = service_specs(&service, &policies, &issuers, mesh);
        specs.extend(authentication::strict_spec(&service, &peers, mesh));
        if !specs.is_empty() {
            mesh.affected.insert(service.clone(), callers);
        }
        for (object, spec) in specs {
            let key = (service.namespace.clone(), object.name.clone(), spec.to_string());
            let (_, _, targets) = groups.entry(key).or_insert((object, spec, Vec::new()));
            if !targets.contains(&service.name) {
                targets.push(service.name.clone());
            }
        }
    }
    for ((namespace, name, _), (object, mut spec, targets)) in groups {
        for targets in targets.chunks(limits::POLICY_TARGETS_MAX) {
            let refs: Vec<_> = targets.iter().map(|name| import_ref(name)).collect();
            spec["targetRefs"] = refs.clone().into();
            let Err(error) =
                output.add(&Draft::new("AccessPolicy", &namespace, &name, spec.clone()))
            else {
                continue;
            };
            object.spec().refuse(format!("{CLOSED}, because {error}"));
            let closed = json!({ "targetRefs": refs, "action": "DENY", "rules": [{}] });
            output.add_or_fail(&Draft::new("AccessPolicy", &namespace, &name, closed));
        }
    }
}

const CLOSED: &str = "its services deny every call";

fn read_policy<'a>(object: &'a Object<'a>, mesh: &Mesh<'_>) -> Option<Policy<'a>> {
    let spec = object.spec();
    let scope = Scope::read(object, spec.get("selector").get("matchLabels"), mesh);
    let is_dry_run = object.annotations().get("istio.io/dry-run").flag() == Some(true);
    let action = match spec.get("action").text().as_deref() {
        None | Some("ALLOW") => Some(Action::Allow),
        Some("DENY") => Some(Action::Deny),
        Some("AUDIT") => return spec.refused("Rialto has no AUDIT action; it denies nothing"),
        Some(_) => None,
    };
    let items = spec.get("rules").items();
    let is_valid = spec.is_clean_except(&["rules"])
        && !spec.get("rules").is_refused()
        && object.root.is_clean_except(&["spec", "metadata"]);
    let Some(action) = action.filter(|_| is_valid) else {
        let field = if action.is_none() { spec } else { object.root.get("kind") };
        field.refuse(match action {
            None => format!("{CLOSED}; for CUSTOM, write an AccessPolicy with an `authorizer`"),
            Some(_) => format!("{CLOSED}, because the policy has refused fields"),
        });
        return Some(Policy { scope, action: Action::Deny, is_dry_run, rules: vec![Rule::all()] });
    };
    let rules = items.into_iter().flat_map(|rule| rules::read(rule, action, mesh)).collect();
    Some(Policy { scope, action, is_dry_run, rules })
}

/// An extension that may authenticate or authorize closes what it selects.
fn read_extension<'a>(object: &'a Object<'a>, mesh: &Mesh<'_>) -> Option<Policy<'a>> {
    const WORDS: [&str; 8] = ["AUTH", "auth", "rbac", "lua", "wasm", "ext_proc", "DENY", "direct"];
    let spec = object.spec();
    let is_plugin = object.kind == "WasmPlugin";
    let is_statistics = spec.get("phase").text().is_some_and(|it| it == "STATS");
    if is_statistics || !(is_plugin || WORDS.iter().any(|word| spec.mentions(word))) {
        return object.root.refused("this kind is not converted");
    }
    object.root.refuse(format!("is not converted, and may control access, so {CLOSED}"));
    let selector = match is_plugin {
        true => spec.get("selector").get("matchLabels"),
        false => spec.get("workloadSelector").get("labels"),
    };
    let scope = Scope::read(object, selector, mesh);
    Some(Policy { scope, action: Action::Deny, is_dry_run: false, rules: vec![Rule::all()] })
}

/// The policies of one service, and its callers if they name them all.
fn service_specs<'a>(
    service: &ServiceKey,
    policies: &[Policy<'a>],
    issuers: &[Issuers<'a>],
    mesh: &Mesh<'_>,
) -> (Specs<'a>, BTreeSet<String>) {
    let selects = |policy: &&Policy<'a>| policy.scope.coverage(service, mesh) != Coverage::None;
    let selected: Vec<_> = policies.iter().filter(selects).collect();
    let is_allow = |policy: &&&Policy<'a>| policy.action == Action::Allow && !policy.is_dry_run;
    let allow_count = selected.iter().filter(is_allow).count();
    // In Istio both the waypoint and the pod must allow a call; here one policy is enough.
    let at_waypoint = selected.iter().filter(is_allow).filter(|it| it.scope.has_targets).count();
    let has_two_layers = 0 < at_waypoint && at_waypoint < allow_count;
    let tokens = authentication::providers(service, issuers, mesh);
    let providers = tokens.as_ref().map(|(_, providers)| &providers[..]);
    let (mut specs, mut allowed) = (Specs::new(), Vec::new());
    for policy in &selected {
        // Such rules would open the pods that only another policy selects.
        let would_open = policy.scope.coverage(service, mesh) == Coverage::Partial
            && policy.action == Action::Allow
            && allow_count > usize::from(!policy.is_dry_run);
        policy.scope.report_partial(service, would_open, mesh);
        let is_layered = has_two_layers && is_allow(&policy);
        if is_layered {
            policy.scope.object.root.get("kind").refuse(format!(
                "allows nobody at `{service}`, which has ALLOW policies with and without \
                 `targetRefs`; write one AccessPolicy for the calls that both allow"
            ));
        }
        let rules = if would_open || is_layered { &[][..] } else { &policy.rules };
        for mut spec in rules::specs(rules, policy.action, providers) {
            spec["mode"] = policy.is_dry_run.then_some("Audit").into();
            specs.push((policy.scope.object, spec));
        }
        if is_allow(&policy) {
            allowed.extend(rules.iter().map(|rule| (policy.scope.object, rule)));
        }
    }
    if let Some((object, providers)) = tokens.as_ref().filter(|_| allow_count == 0) {
        let everybody = rules::specs(&[Rule::all()], Action::Allow, Some(providers));
        specs.extend(everybody.into_iter().map(|spec| (*object, spec)));
    }
    let all: Vec<_> = allowed.iter().map(|(_, rule)| *rule).collect();
    for (object, rule) in &allowed {
        if let Some(rules) = non_empty(rule.bare_prefixes(&all)) {
            specs.push((*object, json!({ "action": "DENY", "rules": rules })));
        }
    }
    let callers: Option<Vec<_>> = all.iter().map(|rule| rule.callers()).collect();
    (specs, callers.into_iter().flatten().flatten().collect())
}
