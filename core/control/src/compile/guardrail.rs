//! Adds the Guardrails above a service to its access and traffic entries. Each one can only deny
//! more calls or lower a limit, so neither a team nor a narrower Guardrail can loosen another.

use std::collections::BTreeSet;

use rialto_types::id::{NamespacePattern, ResourceName, ServiceName};
use rialto_types::object::Kind;
use rialto_types::ordered::CollectTree as _;
use rialto_types::rbac::Scope;
use rialto_types::resource::policy::{GuardrailSpec, TenantIsolation};
use rialto_types::snapshot::{
    AccessEntry, AccessGuardrails, ExposureEntry, FromPolicy, IsolationEntry, LimitEntry,
    TrafficEntry, guardrail_as_policy,
};

use super::traffic::compile_limit;
use crate::state::State;

pub(super) fn add_access(
    state: &State,
    service: &ServiceName,
    entry: Option<AccessEntry>,
) -> Option<AccessEntry> {
    // The entry disappears with the service and its policies.
    if entry.is_none() && !state.has_service(service) && state.policy_boundaries(service).is_empty()
    {
        return None;
    }
    let tenant = state.workspace_of(&service.namespace).and_then(|it| state.tenant_of(it));
    let boundaries = state.boundaries(service);
    let mut guardrails = AccessGuardrails { boundaries, ..AccessGuardrails::default() };
    for (name, spec) in state.guardrails_in(&state.scope_of(&service.namespace)) {
        guardrails.exposure.extend(exposure(state, name, spec, tenant.is_some()));
        if spec.require_certificate {
            guardrails.certificate.get_or_insert_with(|| name.clone());
        }
        if spec.deny_by_default {
            guardrails.deny_by_default.get_or_insert_with(|| name.clone());
        }
        if let (Some(isolation), Some(tenant)) = (&spec.isolation, tenant) {
            let namespaces = admitted_namespaces(state, tenant, isolation);
            guardrails.isolation.push(IsolationEntry { guardrail: name.clone(), namespaces });
        }
    }
    if guardrails.is_empty() {
        return entry;
    }
    let entry = entry.unwrap_or_else(|| AccessEntry::new(service.clone(), Vec::new()));
    Some(AccessEntry { guardrails, ..entry })
}

/// Outside clients belong to no tenant, so isolation admits only the Gateways that the Guardrail
/// lists or, without a list, those of the workspaces that it exempts.
fn exposure(
    state: &State,
    name: &ResourceName,
    spec: &GuardrailSpec,
    has_tenant: bool,
) -> Option<ExposureEntry> {
    let guardrail = name.clone();
    if let Some(gateways) = spec.gateways.clone() {
        return Some(ExposureEntry { guardrail, gateways, namespaces: Vec::new() });
    }
    let isolation = spec.isolation.as_ref().filter(|_| has_tenant && state.covers_edges())?;
    let namespaces = isolation.except_workspaces.iter().flat_map(|it| state.namespaces_of(it));
    Some(ExposureEntry {
        guardrail,
        gateways: Vec::new(),
        namespaces: namespaces.cloned().collect(),
    })
}

/// The namespaces in which [`add_access`] gives every service an entry.
pub(super) fn guarded(state: &State) -> Vec<NamespacePattern> {
    let is_guarded = |scope: Scope, has_tenant: bool| {
        state.guardrails_in(&scope).iter().any(|(_, it)| {
            it.deny_by_default
                || it.has_boundary()
                || it.gateways.is_some()
                || (it.isolation.is_some() && has_tenant)
        })
    };
    if !state.covers_edges() {
        return Vec::new();
    }
    if is_guarded(Scope::Federation, false) {
        return vec!["*".parse().expect("a pattern")];
    }
    let workspaces = state.resources(Kind::Workspace).map(|it| &it.metadata.name);
    let workspaces = workspaces
        .filter(|it| is_guarded(Scope::Workspace((*it).clone()), state.tenant_of(it).is_some()));
    workspaces.flat_map(|it| state.namespaces_of(it)).cloned().collect()
}

/// The namespaces from which an isolated service of the tenant may be called.
fn admitted_namespaces(
    state: &State,
    tenant: &ResourceName,
    isolation: &TenantIsolation,
) -> Vec<NamespacePattern> {
    let workspaces = state.workspaces_of(tenant).chain(&isolation.except_workspaces);
    let namespaces: BTreeSet<_> = workspaces.flat_map(|it| state.namespaces_of(it)).collect_tree();
    namespaces.into_iter().cloned().collect()
}

pub(super) fn add_traffic(
    state: &State,
    service: &ServiceName,
    entry: Option<TrafficEntry>,
) -> Option<TrafficEntry> {
    let has_own_breaker = entry.as_ref().is_some_and(|entry| entry.breaker.is_some());
    let mut entry = entry;
    for (name, spec) in above(state, service) {
        if spec.breaker.is_none() && spec.limits.is_empty() {
            continue;
        }
        let entry = entry.get_or_insert_with(|| TrafficEntry::new(service.clone()));
        if let Some(max) = spec.breaker {
            let breaker = section(&mut entry.breaker, name);
            let by = &mut entry.breaker_guardrails;
            for (limit, max, set_by) in [
                (&mut breaker.value.max_requests, max.max_requests, &mut by.max_requests),
                (&mut breaker.value.max_connections, max.max_connections, &mut by.max_connections),
            ] {
                if max.is_some_and(|max| limit.is_none_or(|limit| max < limit)) {
                    (*limit, *set_by) = (max, Some(name.clone()));
                    if !has_own_breaker {
                        breaker.policy = guardrail_as_policy(name);
                    }
                }
            }
        }
        for limit in spec.limits.iter().filter_map(|limit| compile_limit(state, limit)) {
            let limit = LimitEntry { guardrail: Some(name.clone()), ..limit };
            section(&mut entry.limits, name).value.push(limit);
        }
    }
    entry
}

/// A service that no cluster has gets none, so that its entries disappear with it.
fn above<'a>(
    state: &'a State,
    service: &ServiceName,
) -> Vec<(&'a ResourceName, &'a GuardrailSpec)> {
    if !state.has_service(service) {
        return Vec::new();
    }
    state.guardrails_in(&state.scope_of(&service.namespace))
}

/// A section of a traffic entry, which the Guardrail begins if no policy has set it.
fn section<'a, T: Default>(
    slot: &'a mut Option<FromPolicy<T>>,
    guardrail: &ResourceName,
) -> &'a mut FromPolicy<T> {
    let empty = || FromPolicy { policy: guardrail_as_policy(guardrail), value: T::default() };
    slot.get_or_insert_with(empty)
}

#[cfg(test)]
mod tests;
