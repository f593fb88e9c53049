//! `who-can-call`: the rules that gateways evaluate for a service, and its current callers.

use std::collections::BTreeSet;

use rialto_control::state::State;
use rialto_control::traffic::MetricsWindow;
use rialto_routing::authorize::CallerInfo;
use rialto_types::api::access_review::{CallAccess, CallRule, ObservedCaller, WhoCanCall};
use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, NamespacePattern, ResourceName, ServiceName};
use rialto_types::object::{Key, Kind, Permission, Spec};
use rialto_types::ordered::SharedSort as _;
use rialto_types::rbac::{Location, Verb};
use rialto_types::resource::policy::{AccessAction, AccessSource};
use rialto_types::resource::spec::Reference;
use rialto_types::snapshot::{AccessGuardrails, CompiledPolicy, CompiledSource};

use super::Reviewer;
use super::samples::{CallSamples, example_namespace};
use crate::view::stats::involves;
use crate::view::{
    ISOLATED, NEEDS_TOKEN, describe_operation, describe_requirements, describe_source,
    describe_token,
};
use crate::{direct_access, limits};

impl Reviewer<'_> {
    pub fn who_can_call(
        &self,
        service: &ServiceName,
        traffic: Option<&MetricsWindow>,
    ) -> Result<WhoCanCall, Problem> {
        let location = Location::Namespace(service.namespace.clone());
        for kind in [Kind::AccessPolicy, Kind::Service] {
            self.permissions.check(
                self.state,
                Permission::new(Verb::Read, kind),
                Some(&location),
            )?;
        }
        if let Some(whole) = self.state.subset(service).map(|it| it.service) {
            let problem = Problem::new(Code::NotFound, format!("{service} is a subset of {whole}"));
            return Err(problem.with_hint(format!("ask who can call {whole}")));
        }
        if self.state.clusters_and_definition(service).0.is_empty() {
            let problem = Problem::new(Code::NotFound, format!("Service {service} does not exist"));
            return Err(problem.with_hint("`rialto get services` lists what exists"));
        }
        let mut samples = CallSamples::new(self.state, service);
        let policies = samples.policies().iter();
        let mut rules: Vec<CallRule> =
            policies.flat_map(|policy| self.describe_rules(&service.namespace, policy)).collect();
        rules.splice(..0, samples.guardrails().into_iter().flat_map(guardrail_rules));
        rules.shared_sort_by_key(|rule| rule.action == AccessAction::Allow);
        let summary = summarize(&mut samples, &rules)
            + describe_requirements(&samples.rules.for_edges, service).as_str()
            + self.describe_subsets(service).as_str();
        for policy in samples.policies_in_audit_mode() {
            let audited = self.describe_rules(&service.namespace, policy).into_iter();
            rules.extend(audited.map(|rule| CallRule { audit: true, ..rule }));
        }
        let observed = traffic.map(|traffic| {
            observed_callers(&self.state.with_subsets(service), traffic, &mut samples)
        });
        Ok(WhoCanCall {
            service: service.clone(),
            revision: self.state.revision(),
            summary,
            rules,
            observed: observed.unwrap_or_default(),
            direct_access: direct_access::by_cluster(self.state, &self.liveness.agents, service),
        })
    }

    fn describe_subsets(&self, service: &ServiceName) -> String {
        let has_policy = |name: &ServiceName| {
            let mut objects = self.state.referrers(&Reference::Service(name.clone()));
            name != service && objects.any(|it| it.spec.kind() == Kind::AccessPolicy)
        };
        let names = self.state.with_subsets(service).into_iter().filter(has_policy);
        names.map(|name| format!("; the policies of its subset {name} may deny more")).collect()
    }

    fn describe_rules(&self, namespace: &Namespace, policy: &CompiledPolicy) -> Vec<CallRule> {
        let namespace = Some(namespace.clone());
        let key = Key { kind: Kind::AccessPolicy, namespace, name: policy.name.clone() };
        let written = |rule: usize, at: usize| {
            let Spec::AccessPolicy(spec) = &self.state.resource(&key)?.spec else { return None };
            // The rules of differing versions are combined, so their positions mean nothing.
            spec.rules.get(rule)?.from.get(at).filter(|_| self.state.restrictions(&key).is_empty())
        };
        let rules = policy.rules.iter().enumerate().map(|(number, rule)| {
            let from = rule.from.iter().enumerate();
            let from = from.map(|(at, source)| self.describe_callers(source, written(number, at)));
            CallRule {
                action: policy.action,
                callers: any_of(from.collect(), "everybody")
                    + describe_token(policy, rule).as_str(),
                requests: any_of(rule.to.iter().map(describe_operation).collect(), "everything"),
                reason: format!("rule {number} of {key}"),
                audit: false,
            }
        });
        rules.collect()
    }

    /// Names workspaces as the policy does, and only those namespaces that the user may read.
    fn describe_callers(&self, source: &CompiledSource, written: Option<&AccessSource>) -> String {
        let Some(namespaces) = source.namespaces.as_ref().filter(|all| !all.is_empty()) else {
            return describe_source(source);
        };
        let is_readable = |name: &&NamespacePattern| {
            self.permissions.may_read_services(self.state, &example_namespace(name))
        };
        let readable = namespaces.iter().filter(is_readable);
        let mut names: Vec<String> = readable.map(|name| format!("namespace {name}")).collect();
        if names.len() < namespaces.len() {
            names.push("namespaces that you may not read".into());
        }
        let mut text = names.join(" or ");
        let workspaces = written.into_iter().flat_map(|source| &source.workspaces);
        let workspaces: Vec<&str> = workspaces.map(|name| name.as_str()).collect();
        if !workspaces.is_empty() {
            text = format!("workspace {} ({text})", workspaces.join(" or "));
        }
        if source.identities.is_empty() && source.clusters.is_empty() {
            return text;
        }
        let rest = CompiledSource { namespaces: None, ..source.clone() };
        format!("{text}, {}", describe_source(&rest))
    }
}

/// Says for each caller whether today's policies deny it every call through a gateway.
pub(crate) fn denied_today(
    state: &State,
    service: &ServiceName,
    callers: impl Iterator<Item = CallerInfo>,
) -> Vec<bool> {
    let mut samples = CallSamples::new(state, service);
    let is_denied = |caller: CallerInfo| {
        // A caller that could not be checked must not gain access.
        samples.access_at_gateways(&[caller]).access == CallAccess::Denied || samples.is_exhausted()
    };
    callers.map(is_denied).collect()
}

fn summarize(samples: &mut CallSamples<'_>, rules: &[CallRule]) -> String {
    if !samples.rules.is_exported() {
        let edges = samples.access_of_edges();
        let who = match edges.access {
            CallAccess::Denied => "nobody may call it",
            CallAccess::Allowed | CallAccess::Partly => {
                "only outside clients may call it, through a Gateway that routes to it"
            }
        };
        return format!("{who}: no cluster exports it, and at an edge {}", edges.reason);
    }
    let everybody = samples.access_of_others(&BTreeSet::new());
    let has_jwt = samples.policies().iter().any(|policy| policy.jwt.is_some());
    let token = if has_jwt { NEEDS_TOKEN } else { "" };
    match everybody.access {
        CallAccess::Allowed => format!("every workload may call it: {}", everybody.reason),
        CallAccess::Denied => format!("nobody may call it: {}", everybody.reason),
        CallAccess::Partly if samples.rules.bypass().is_some() => everybody.reason,
        CallAccess::Partly if rules.iter().any(|it| it.action == AccessAction::Allow) => {
            format!("a call must match an ALLOW rule and no DENY rule{token}")
        }
        CallAccess::Partly => {
            format!("every workload may call it, unless a DENY rule matches{token}")
        }
    }
}

fn guardrail_rules(guardrails: &AccessGuardrails) -> Vec<CallRule> {
    let denies = |name: &ResourceName, callers: &str| CallRule {
        action: AccessAction::Deny,
        callers: callers.into(),
        requests: "everything".into(),
        reason: format!("Guardrail {name}"),
        audit: false,
    };
    let isolating = guardrails.isolation.iter().map(|it| denies(&it.guardrail, ISOLATED));
    let hiding = guardrails
        .exposure
        .iter()
        .map(|it| denies(&it.guardrail, "outside clients of Gateways that it does not admit"));
    let closing = guardrails.deny_by_default.iter();
    let closing = closing.map(|name| denies(name, "everybody whom no rule allows"));
    isolating.chain(hiding).chain(closing).collect()
}

fn any_of(parts: Vec<String>, all: &str) -> String {
    if parts.is_empty() { all.into() } else { parts.join(" or ") }
}

/// The busiest callers of the retained statistics, with what the policies say about them now.
fn observed_callers(
    names: &[ServiceName],
    traffic: &MetricsWindow,
    samples: &mut CallSamples<'_>,
) -> Vec<ObservedCaller> {
    let rates = traffic.rates_by(limits::TRAFFIC_WINDOW_MAX, |flow| {
        names.iter().any(|it| involves(flow, it)).then(|| (flow.caller.cloned(), flow.from.clone()))
    });
    let rates = rates
        .into_iter()
        .map(|(caller, rates)| (caller, rates.map_or(0.0, |rates| rates.requests_per_second)));
    let mut callers: Vec<_> = rates.collect();
    callers.shared_sort_by(|a, b| b.1.total_cmp(&a.1));
    callers.truncate(limits::VIEW_CALLERS_MAX);
    let mut observed = Vec::new();
    for ((identity, cluster), requests_per_second) in callers {
        let caller = CallerInfo { identity, cluster, address: None, has_certificate: true };
        let cell = samples.access_of(std::slice::from_ref(&caller));
        observed.push(ObservedCaller {
            identity: caller.identity,
            cluster: caller.cluster,
            requests_per_second,
            access: cell.access,
            reason: cell.reason,
        });
    }
    observed
}
