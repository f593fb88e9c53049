//! Writes a least-privilege AccessPolicy from the callers that gateways have reported.
//!
//! The policy names identities only, because traffic reports have no methods or paths. It never
//! widens access: callers that are denied today, and those without an identity, are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rialto_control::saturate::millis;
use rialto_control::state::{Reference, State};
use rialto_control::traffic::{FlowSelector, MetricsWindow, WindowCursor};
use rialto_types::api::suggest::{CandidateCaller, PolicySuggestion, SuggestionQuery};
use rialto_types::duration;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, ResourceName, ServiceName, SpiffeId};
use rialto_types::object::{Metadata, Resource, Spec};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::policy::{
    AccessAction, AccessMode, AccessPolicySpec, AccessRule, AccessSource, IdentityPattern,
    TargetRef,
};
use rialto_types::resource::route::{RefGroup, RefKind};
use rialto_types::traffic::{TrafficCounts, check_window};

use crate::access_review::denied_today;
use crate::limits;
use crate::past_callers::{PastCaller, PastCallers};
use crate::view::stats::involves;

/// The refusals of calls that no policy has allowed.
const UNAUTHORIZED: [Code; 5] = [
    Code::AccessDenied,
    Code::JwtRequired,
    Code::PolicyUnreadable,
    Code::NotExported,
    Code::RequestMalformed,
];

/// Suggests a policy for `service`. Fails rather than suggest one that allows nobody.
pub fn policy(
    state: &State,
    (window, past): (&MetricsWindow, &PastCallers),
    service: &ServiceName,
    query: &SuggestionQuery,
) -> Result<PolicySuggestion, Problem> {
    let over = check_window(query.over.unwrap_or(limits::TRAFFIC_WINDOW_MAX))?;
    let (mut callers, has_overflow) = observe(window, &state.with_subsets(service), over);
    let past = Some(past).filter(|_| query.over.is_none());
    callers.extend(past.map(|it| idle_callers(state, service, it, &callers)).unwrap_or_default());
    // An edge also calls services that are not exported.
    if !state.is_exported(service) && !callers.iter().any(|caller| caller.allowed) {
        return Err(Problem::new(Code::NotExported, format!("no cluster exports `{service}`"))
            .with_hint("check the name, or create a ServiceExport for it"));
    }
    let allowed = callers.iter().filter(|caller| caller.allowed);
    let identities: BTreeSet<IdentityPattern> =
        allowed.filter_map(|caller| pattern(caller.identity.as_ref()?, query)).collect();
    if identities.is_empty() {
        return Err(nobody_to_allow(service, &callers, window, over));
    }
    let mode = query.mode.unwrap_or(AccessMode::Audit);
    let resource = allow(service, identities.into_iter().collect(), mode);
    let mut warnings: Vec<String> = callers.iter().filter_map(left_out).collect();
    warnings.extend(window.gaps().iter().map(|gap| gap.text.clone()));
    if has_overflow {
        warnings.push("a gateway had more callers than it can report; some may be missing".into());
    }
    if past.is_some_and(|past| past.of(service).len() >= limits::CALLERS_PER_SERVICE_MAX) {
        let text = "has more callers than are remembered; those that were idle longest are missing";
        warnings.push(format!("{service} {text}"));
    }
    warnings.extend(existing_policy_warnings(state, service, &resource, mode));
    Ok(PolicySuggestion {
        policy: resource.to_document(None),
        observed_ms: millis(window.covered(over)),
        remembered_since: past.and_then(|past| past.since),
        callers,
        gaps: window.gaps().to_vec(),
        warnings,
    })
}

/// The callers of a service, and whether any traffic was reported without its service. Calls that a
/// route sent to the service count too, because its policies apply to them.
fn observe(
    window: &MetricsWindow,
    names: &[ServiceName],
    over: Duration,
) -> (Vec<CandidateCaller>, bool) {
    let mut sums: BTreeMap<(ClusterName, Option<SpiffeId>), TrafficCounts> = BTreeMap::new();
    let mut has_overflow = false;
    let is_relevant = |flow: &FlowSelector<'_>| {
        flow.service.is_none() || names.iter().any(|name| involves(flow, name))
    };
    // Unlike rates, this includes what a gateway reported before it became unreachable.
    window.read_new(&mut WindowCursor::default(), is_relevant, |flow, age, counts| {
        if age >= over || counts.is_empty() {
            return;
        }
        match flow.service {
            Some(_) => {
                sums.entry((flow.from.clone(), flow.caller.cloned())).or_default().merge(&counts);
            }
            None => has_overflow = true,
        }
    });
    let callers = sums.into_iter().map(|((cluster, identity), counts)| {
        let count = |code: &Code| counts.refused_by.get(code).copied().unwrap_or(0);
        let denied = UNAUTHORIZED.iter().map(count).fold(0, u64::saturating_add);
        let allowed = identity.is_some() && (denied == 0 || counts.requests > denied);
        let (calls, last_served) = (counts.requests, None);
        CandidateCaller { cluster, identity, calls, denied, allowed, last_served }
    });
    (callers.collect(), has_overflow)
}

/// The earlier callers that are not among `recent`. One whose access was revoked since then must
/// not get it back, nor must a cluster that has left.
fn idle_callers(
    state: &State,
    service: &ServiceName,
    past: &PastCallers,
    recent: &[CandidateCaller],
) -> Vec<CandidateCaller> {
    let mut seen: BTreeSet<_> = recent.iter().map(|it| (&it.cluster, &it.identity)).collect();
    let names = state.with_subsets(service);
    let mut idle: Vec<&PastCaller> = past.involving(&names).collect();
    idle.shared_sort_by_key(|caller| std::cmp::Reverse(caller.last_served));
    idle.retain(|it| {
        state.cluster(&it.cluster).is_some() && seen.insert((&it.cluster, &it.identity))
    });
    let denied = denied_today(state, service, idle.iter().map(|caller| caller.info()));
    let callers = idle.into_iter().zip(denied).map(|(caller, is_denied)| CandidateCaller {
        cluster: caller.cluster.clone(),
        identity: caller.identity.clone(),
        calls: 0,
        denied: 0,
        allowed: caller.identity.is_some() && !is_denied,
        last_served: Some(caller.last_served),
    });
    callers.collect()
}

fn pattern(identity: &SpiffeId, query: &SuggestionQuery) -> Option<IdentityPattern> {
    let text = match query.any_cluster {
        true => format!("spiffe://*/{}", identity.path()),
        false => identity.to_string(),
    };
    text.try_into().ok()
}

fn allow(service: &ServiceName, identities: Vec<IdentityPattern>, mode: AccessMode) -> Resource {
    let name = service.name.clone();
    // A name that is too long for the suffix is used as it is.
    let policy: ResourceName = format!("{name}-observed").parse().unwrap_or_else(|_| name.clone());
    let from = vec![AccessSource { identities, ..AccessSource::default() }];
    let spec = AccessPolicySpec {
        target_refs: vec![TargetRef {
            group: RefGroup::Multicluster,
            kind: RefKind::ServiceImport,
            name,
        }],
        action: AccessAction::Allow,
        mode,
        jwt: None,
        require_certificate: false,
        forward_caller: false,
        authorizer: None,
        wasm_filters: Vec::new(),
        rules: vec![AccessRule { from, ..AccessRule::default() }],
    };
    let metadata = Metadata::new(Some(service.namespace.clone()), policy);
    Resource { metadata, spec: Spec::AccessPolicy(spec) }
}

/// Why the policy does not allow a caller, or allows more than it may do today.
fn left_out(caller: &CandidateCaller) -> Option<String> {
    let CandidateCaller { cluster, calls, denied, .. } = caller;
    let seen = caller.last_served.map_or(format!("calls: {calls}"), |at| format!("last: {at}"));
    match &caller.identity {
        None => Some(format!(
            "callers in {cluster} without an identity are left out ({seen}); register them with \
             their agent, or add `clusters: [{cluster}]` as another `from` entry"
        )),
        Some(identity) if !caller.allowed && caller.last_served.is_some() => {
            Some(format!("{identity} is left out ({seen}), because today's policies deny it"))
        }
        Some(identity) if !caller.allowed => {
            Some(format!("{identity} is left out, because all of its calls were denied"))
        }
        Some(identity) if *denied > 0 => Some(format!(
            "{denied} of {calls} calls of {identity} were denied; this policy allows every \
             method and path that no DENY rule matches"
        )),
        Some(_) => None,
    }
}

fn existing_policy_warnings(
    state: &State,
    service: &ServiceName,
    suggested: &Resource,
    mode: AccessMode,
) -> Vec<String> {
    let is_enforced_allow = |resource: &Resource| {
        matches!(&resource.spec, Spec::AccessPolicy(spec)
            if spec.action == AccessAction::Allow && spec.mode.is_enforced())
    };
    let key = suggested.key();
    let mut warnings = Vec::new();
    let reference = Reference::Service(service.clone());
    if state.referrers(&reference).any(|it| is_enforced_allow(it) && it.key() != key) {
        let text = "has other ALLOW policies; their callers stay allowed until you delete them";
        warnings.push(format!("{service} {text}"));
    }
    let needs_token = |resource: &Resource| {
        let Spec::AccessPolicy(spec) = &resource.spec else { return false };
        spec.jwt.is_some()
    };
    if state.referrers(&reference).any(|it| is_enforced_allow(it) && needs_token(it)) {
        let text = "needs a token, but this policy would allow its callers without one; add `jwt`";
        warnings.push(format!("{service} {text}"));
    }
    if let Some(existing) = state.resource(&key) {
        let effect = match is_enforced_allow(existing) && !mode.is_enforced() {
            true => ", which is enforced, by one that is not; this may open the service",
            false => "",
        };
        warnings.push(format!("applying this replaces the existing {key}{effect}"));
    }
    warnings
}

fn nobody_to_allow(
    service: &ServiceName,
    callers: &[CandidateCaller],
    window: &MetricsWindow,
    over: Duration,
) -> Problem {
    let over = duration::format(over);
    let (mut detail, hint) = match callers {
        [] => (
            format!("no gateway has reported a call to `{service}` in the last {over}"),
            "try again while the service is in use; calls to a headless service pass no gateway",
        ),
        [_, ..] => (
            format!(
                "every caller of `{service}` in the last {over} was denied or has no identity, so \
                 the policy would allow nobody"
            ),
            "`rialto explain` shows how a caller is identified, and why it is denied",
        ),
    };
    if let Some(gap) = window.gaps().first() {
        detail = format!("{detail}; {}", gap.text);
    }
    Problem::new(Code::NotFound, detail).with_hint(hint)
}

#[cfg(test)]
mod tests;
