//! Combines the differing versions that clusters state of one AccessPolicy. A call gets through
//! only if it would whichever version of each policy were in force.
//!
//! The result consists of ordinary policies, so gateways of every release enforce it. Where an
//! intersection cannot be expressed or is too large, it allows less.

use std::mem::take;

use rialto_types::resource::policy::{AccessAction, AccessOperation, IdentityPattern, JwtProvider};
use rialto_types::snapshot::{CompiledPolicy, CompiledRule, CompiledSource};
use serde_json::{Value, json};

use crate::limits;

/// The versions of one policy, for one service. `None` is a version that does not apply to it.
pub(super) type PolicyVersions = Vec<Option<CompiledPolicy>>;

/// `nobody` is a source that matches no caller. `is_closed` tells whether a Guardrail denies the
/// service while no ALLOW policy selects it.
pub(super) fn combine(
    all: Vec<PolicyVersions>,
    nobody: &CompiledSource,
    is_closed: impl FnOnce() -> bool,
) -> Vec<CompiledPolicy> {
    let mut policies: Vec<CompiledPolicy> = Vec::new();
    // The ALLOW versions of policies that have a version which allows nothing here.
    let mut partial: Vec<CompiledPolicy> = Vec::new();
    let mut replaced: Vec<CompiledRule> = Vec::new();
    for versions in all {
        let count = versions.len();
        let (allow, deny): (Vec<CompiledPolicy>, Vec<CompiledPolicy>) =
            versions.into_iter().flatten().partition(is_allow);
        policies.extend(deny);
        if count > 1 {
            replaced.extend(allow.iter().flat_map(|policy| policy.rules.iter().cloned()));
        }
        if allow.len() == count {
            policies.extend(allow.into_iter().reduce(intersect_policies));
        } else {
            partial.extend(allow);
        }
    }
    // Beside another ALLOW, a partial one could only add callers. Alone, it closes the service.
    if !partial.is_empty() && !policies.iter().any(is_allow) && !is_closed() {
        policies.extend(partial.into_iter().reduce(intersect_policies));
    }
    if let Some(policy) = policies.iter_mut().find(|policy| is_allow(policy)) {
        keep_request_checks(policy, &replaced, nobody);
    }
    policies
}

fn is_allow(policy: &CompiledPolicy) -> bool {
    policy.action == AccessAction::Allow
}

/// A gateway rejects ambiguous paths and methods only if some rule names paths or methods. If the
/// intersection lost such a rule, one that matches no caller takes its place.
fn keep_request_checks(
    policy: &mut CompiledPolicy,
    replaced: &[CompiledRule],
    nobody: &CompiledSource,
) {
    let checks: [fn(&AccessOperation) -> bool; 2] =
        [|it| !it.paths.is_empty(), |it| !it.methods.is_empty()];
    for check in checks {
        let has_it = |rule: &&CompiledRule| rule.to.iter().any(check);
        if let (None, Some(lost)) = (policy.rules.iter().find(has_it), replaced.iter().find(has_it))
        {
            let mut rule = lost.clone();
            rule.from = vec![nobody.clone()];
            policy.rules.push(rule);
        }
    }
}

fn intersect_policies(mut one: CompiledPolicy, mut other: CompiledPolicy) -> CompiledPolicy {
    let (left, right) = (take(&mut one.rules), take(&mut other.rules));
    other.name = one.name.clone();
    if let Some(jwt) = intersect_providers(one.jwt.as_deref(), other.jwt.as_deref()) {
        (one.jwt, other.jwt) = (Some(Box::new(jwt.clone())), Some(Box::new(jwt)));
    }
    if one == other {
        let mut budget = limits::POLICY_INTERSECTION_STEPS_MAX;
        one.rules = intersect_lists(&left, &right, &mut budget, intersect_rules);
    }
    one
}

/// The provider whose tokens both versions accept. `None` if neither has one, or if they differ in
/// issuer or key URL.
fn intersect_providers(
    one: Option<&JwtProvider>,
    other: Option<&JwtProvider>,
) -> Option<JwtProvider> {
    let (Some(one), Some(other)) = (one, other) else { return one.or(other).cloned() };
    let shared = one.audiences.iter().filter(|it| other.audiences.contains(it));
    let jwks = match (&one.jwks, &other.jwks) {
        (Some(one), Some(other)) if one != other => Some(intersect_keys(one, other)?),
        (keys, _) => keys.clone(),
    };
    let is_same = one.issuer == other.issuer && one.jwks_uri == other.jwks_uri;
    // No client may write a header that either version's service trusts.
    let added = other.claims_to_headers.iter().filter(|it| !one.claims_to_headers.contains(it));
    is_same.then(|| JwtProvider {
        audiences: shared.cloned().collect(),
        allow_missing_audience: one.allow_missing_audience && other.allow_missing_audience,
        jwks,
        cookie: one.cookie.clone().filter(|_| one.cookie == other.cookie),
        claims_to_headers: one.claims_to_headers.iter().chain(added).cloned().collect(),
        ..one.clone()
    })
}

/// The keys that two inline key sets share, so that adding or removing a key interrupts nothing.
fn intersect_keys(one: &str, other: &str) -> Option<String> {
    let keys = |text: &str| serde_json::from_str::<Value>(text).ok()?["keys"].as_array().cloned();
    let (mut shared, other) = (keys(one)?, keys(other)?);
    shared.retain(|key| other.contains(key));
    (!shared.is_empty()).then(|| json!({ "keys": shared }).to_string())
}

/// Finds the entry that matches what two entries both match, within a budget of steps.
type Intersect<T> = fn(&T, &T, &mut usize) -> Option<T>;

/// The entries that match what both lists match. A list matches if any of its entries does.
fn intersect_lists<T: Clone + PartialEq>(
    one: &[T],
    other: &[T],
    budget: &mut usize,
    intersect: Intersect<T>,
) -> Vec<T> {
    let (shared, left): (Vec<&T>, Vec<&T>) = one.iter().partition(|it| other.contains(it));
    let right: Vec<&T> = other.iter().filter(|it| !one.contains(it)).collect();
    let mut found: Vec<T> = shared.into_iter().cloned().collect();
    for (left, right) in left.iter().flat_map(|left| right.iter().map(move |it| (*left, *it))) {
        let Some(rest) = budget.checked_sub(1) else { break };
        *budget = rest;
        let new = intersect(left, right, budget).filter(|it| !found.contains(it));
        found.extend(new);
    }
    found
}

/// Like `intersect_lists`, for lists that match everything if empty. `None` matches nothing.
fn intersect_selectors<T: Clone + PartialEq>(
    one: &[T],
    other: &[T],
    budget: &mut usize,
    intersect: Intersect<T>,
) -> Option<Vec<T>> {
    *budget = budget.checked_sub(one.len() + other.len())?;
    if one.is_empty() || other.is_empty() {
        return Some([one, other].concat());
    }
    Some(intersect_lists(one, other, budget, intersect)).filter(|found| !found.is_empty())
}

/// For entries that are either equal or disjoint; `intersect_lists` keeps the equal ones.
fn disjoint<T>(_: &T, _: &T, _: &mut usize) -> Option<T> {
    None
}

fn intersect_rules(
    one: &CompiledRule,
    other: &CompiledRule,
    budget: &mut usize,
) -> Option<CompiledRule> {
    let from = intersect_selectors(&one.from, &other.from, budget, intersect_sources)?;
    let to = intersect_selectors(&one.to, &other.to, budget, intersect_operations)?;
    let more = other.claims.iter().filter(|it| !one.claims.contains(it));
    Some(CompiledRule { from, to, claims: one.claims.iter().chain(more).cloned().collect() })
}

fn intersect_sources(
    one: &CompiledSource,
    other: &CompiledSource,
    budget: &mut usize,
) -> Option<CompiledSource> {
    let mut identities =
        intersect_selectors(&one.identities, &other.identities, budget, intersect_identities)?;
    // A source that names only workspaces or clusters allows no edge gateway.
    let excludes_edges = |it: &CompiledSource| it.identities.is_empty() && !it.is_unrestricted();
    if !identities.is_empty() && (excludes_edges(one) || excludes_edges(other)) {
        identities.retain(|pattern| !pattern.names_gateway());
        if identities.is_empty() {
            return None;
        }
    }
    let clusters = intersect_selectors(&one.clusters, &other.clusters, budget, disjoint)?;
    // Both lists are made of the patterns of whole workspaces, which do not overlap.
    let namespaces = match (&one.namespaces, &other.namespaces) {
        (Some(one), Some(other)) => {
            Some(one.iter().filter(|it| other.contains(it)).cloned().collect())
        }
        (one, other) => one.clone().or_else(|| other.clone()),
    };
    *budget = budget.checked_sub(namespaces.as_ref().map_or(0, Vec::len))?;
    Some(CompiledSource { identities, clusters, namespaces })
}

fn intersect_identities(
    one: &IdentityPattern,
    other: &IdentityPattern,
    _: &mut usize,
) -> Option<IdentityPattern> {
    // A pattern allows either workloads or edge gateways.
    if one.names_gateway() != other.names_gateway() {
        return None;
    }
    let (one, other) = (one.split(), other.split());
    let (domain, path) = (narrower(one.0, other.0)?, narrower(one.1, other.1)?);
    IdentityPattern::try_from(format!("spiffe://{domain}/{path}")).ok()
}

fn intersect_operations(
    one: &AccessOperation,
    other: &AccessOperation,
    budget: &mut usize,
) -> Option<AccessOperation> {
    let methods = intersect_selectors(&one.methods, &other.methods, budget, disjoint)?;
    let paths = intersect_selectors(&one.paths, &other.paths, budget, |one, other, _| {
        // Unlike that of an identity, the prefix `/a/*` of a path also matches `/a`.
        let is_below = |path: &str, prefix: &str| prefix.strip_suffix("/*") == Some(path);
        let exact = [(one, other), (other, one)].into_iter().find(|it| is_below(it.0, it.1));
        exact.map(|it| it.0.as_str()).or_else(|| narrower(one, other)).map(str::to_owned)
    })?;
    Some(AccessOperation { methods, paths })
}

/// Of two patterns that are exact, `*` or end with `/*`, the one that the other contains.
fn narrower<'a>(one: &'a str, other: &'a str) -> Option<&'a str> {
    let contains = |outer: &str, inner: &str| {
        let prefix = outer.strip_suffix('*').filter(|it| it.is_empty() || it.ends_with('/'));
        outer == inner || prefix.is_some_and(|prefix| inner.starts_with(prefix))
    };
    if contains(one, other) { Some(other) } else { contains(other, one).then_some(one) }
}

#[cfg(test)]
mod tests;
