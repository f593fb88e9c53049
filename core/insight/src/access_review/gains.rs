//! Finds the callers that a change newly allows, whether or not they call today.
//!
//! The gateways' authorization decides one example of each kind of caller and request, before and
//! after. An example is not listed if a more general one gains the same.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::rbac::Permissions;
use rialto_control::state::State;
use rialto_routing::authorize;
use rialto_types::api::access_review::AccessGain;
use rialto_types::id::{ClusterName, Namespace, ServiceName};
use rialto_types::object::{Kind, Permission};
use rialto_types::rbac::{Location, Verb};
use rialto_types::resource::policy::AccessAction;
use rialto_types::snapshot::AccessEntry;

use super::callers::{self, CallerClass};
use super::rules::ServiceRules;
use super::samples::{Examples, guardrails, policies};
use crate::limits;
use requests::RequestClass;

mod requests;

/// What `after` allows and `before` does not, for the services that the user may read.
pub fn gains(before: &State, after: &State, permissions: &Permissions) -> Vec<AccessGain> {
    let diff = after.diff(before);
    let states = [before, after];
    let may_read = |it: &Namespace| states.iter().any(|of| permissions.may_read_services(of, it));
    let mut work_left = limits::GAINS_COMPARISONS_MAX;
    let mut gains = Vec::new();
    for service in diff.access.union(&diff.services).filter(|it| may_read(&it.namespace)) {
        let [old, new] = states.map(|state| ServiceRules::new(state, service));
        // A new subset has all policies of its service.
        let is_new_subset = !old.is_exported()
            && after.subset(service).is_some_and(|it| before.is_exported(&it.service));
        if is_new_subset || !may_open(&old, &new) {
            continue;
        }
        gains.extend(lifted_requirement(&old, &new).map(|reason| unspecified(service, reason)));
        let examples = Examples::new(after, service, &[&old.for_edges, &new.for_edges]);
        let comparison = Comparison { old, new, examples, clusters: after.clusters().count() };
        let Some(found) = comparison.gains(&may_read, &mut work_left) else {
            let reason = "too many rules to compare; `rialto who-can-call` lists them";
            gains.push(unspecified(service, reason));
            continue;
        };
        let location = Location::Namespace(service.namespace.clone());
        let reads_policies = Permission::new(Verb::Read, Kind::AccessPolicy);
        if policies(&comparison.new.for_edges, service).is_empty()
            || states.iter().any(|state| permissions.allows(state, reads_policies, &location))
        {
            gains.extend(found);
        } else if !found.is_empty() {
            gains.push(unspecified(service, "you may not read its policies"));
        }
    }
    gains
}

fn unspecified(service: &ServiceName, reason: &str) -> AccessGain {
    AccessGain {
        service: service.clone(),
        callers: "possibly any caller".into(),
        requests: "any request".into(),
        reason: reason.into(),
    }
}

/// Examples have a certificate and every approval, so comparing them would not show this.
fn lifted_requirement(old: &ServiceRules<'_>, new: &ServiceRules<'_>) -> Option<&'static str> {
    let [was, is] = [old, new].map(|it| authorize::entry(&it.for_edges, it.service));
    let admits_nobody = |it: &AccessEntry| {
        it.guardrails.deny_by_default.is_some()
            && it.policies.iter().all(|policy| policy.action == AccessAction::Deny)
    };
    if is.is_some_and(admits_nobody) {
        return None;
    }
    if was?.requires_certificate() && is.is_none_or(|it| !it.requires_certificate()) {
        return Some("callers no longer need a certificate");
    }
    if !trusted_headers(was).is_subset(&trusted_headers(is)) {
        return Some("callers can now write a header that only the gateways wrote");
    }
    let filters = || is.iter().flat_map(|it| &it.requirements.wasm_filters);
    if was?.requirements.wasm_filters.iter().any(|old| filters().all(|it| it.value != old.value)) {
        return Some("a WebAssembly filter is removed or changed");
    }
    let kept = || is.iter().flat_map(|it| &it.requirements.authorizers);
    let mut before = was?.requirements.authorizers.iter();
    before
        .any(|old| kept().all(|it| it.value != old.value))
        .then_some("an authorizer is removed or changed")
}

fn trusted_headers(entry: Option<&AccessEntry>) -> BTreeSet<String> {
    let copies =
        entry.into_iter().flat_map(|it| it.providers()).flat_map(|it| &it.claims_to_headers);
    let caller = entry
        .and_then(|it| it.requirements.caller_header.as_ref())
        .map(|_| "x-forwarded-client-cert".into());
    copies.map(|it| it.header.to_lowercase()).chain(caller).collect()
}

fn may_open(old: &ServiceRules<'_>, new: &ServiceRules<'_>) -> bool {
    let [was, is] = [old, new].map(|it| it.for_edges.access.get(it.service));
    let is_exposed =
        (new.is_exported() && !old.is_exported()) || (new.is_direct() && !old.is_direct());
    is_exposed || (was.is_some() && was != is && new.for_edges.services.contains_key(new.service))
}

struct Comparison<'a> {
    old: ServiceRules<'a>,
    new: ServiceRules<'a>,
    examples: Examples,
    /// How many clusters the federation has.
    clusters: usize,
}

/// The requests that a class of callers gains, by index, and the clusters in which it gains them.
type Gained<'a> = (Vec<usize>, Vec<&'a ClusterName>);

impl Comparison<'_> {
    /// `None` if the work limit does not allow the comparison.
    fn gains(
        &self,
        may_read: &dyn Fn(&Namespace) -> bool,
        work_left: &mut usize,
    ) -> Option<Vec<AccessGain>> {
        let Self { old, new, examples, .. } = self;
        let tokens = requests::tokens([old, new].map(|it| policies(&it.for_edges, it.service)))?;
        let classes = CallerClass::all(examples);
        let requests = examples.methods.len() * examples.paths.len() * (tokens.len() + 1) + 1;
        let factors = [classes.len(), examples.clusters.len(), size(old) + size(new)];
        *work_left =
            work_left.checked_sub(factors.into_iter().try_fold(requests, usize::checked_mul)?)?;
        let requests = RequestClass::all(examples, &tokens);
        let mut groups = BTreeMap::new();
        for class in &classes {
            for (gained, clusters) in self.gained_by(class, &requests) {
                let gained: Vec<_> = gained.iter().map(|at| &requests[*at]).collect();
                let group = groups.entry((requests::describe(&gained), clusters));
                group.or_insert((gained[0], Vec::new())).1.push(class);
            }
        }
        let gains = groups.iter().map(|((requests, clusters), (first, classes))| {
            let decision = new.decide(&classes[0].example(clusters[0]), first.example());
            let bypass = new.bypass().filter(|_| !decision.allowed);
            AccessGain {
                service: new.service.clone(),
                callers: callers::describe(classes, may_read) + self.place(clusters).as_str(),
                requests: requests.clone(),
                reason: bypass.unwrap_or_else(|| decision.to_string()),
            }
        });
        Some(gains.collect())
    }

    fn gained_by(&self, class: &CallerClass, requests: &[RequestClass<'_>]) -> Vec<Gained<'_>> {
        let Self { old, new, examples, .. } = self;
        // An export also opens the service to the edges of other clusters.
        let is_new = new.is_exported() && !old.is_exported();
        let mut clusters: BTreeMap<Vec<usize>, Vec<&ClusterName>> = BTreeMap::new();
        for cluster in &examples.clusters {
            let caller = class.example(cluster);
            let gained = (0..requests.len()).filter(|at| {
                let http = requests[*at].example();
                new.admits(&caller, http) && (is_new || !old.admits(&caller, http))
            });
            clusters.entry(gained.collect()).or_default().push(cluster);
        }
        clusters.into_iter().filter(|(gained, _)| !gained.is_empty()).collect()
    }

    /// The last example can stand for many clusters, so then the exceptions are named.
    fn place(&self, clusters: &[&ClusterName]) -> String {
        let all = &self.examples.clusters;
        if clusters.len() == all.len() {
            return String::new();
        }
        let is_inverse = all.len() < self.clusters && clusters.last().copied() == all.last();
        let named = all.iter().filter(|it| clusters.contains(it) != is_inverse);
        let names: Vec<&str> = named.map(ClusterName::as_str).collect();
        format!(" ({} {})", if is_inverse { "not in" } else { "in" }, names.join(", "))
    }
}

/// About how many names one decision compares.
fn size(rules: &ServiceRules<'_>) -> usize {
    let (snapshot, service) = (&rules.for_edges, rules.service);
    let isolation = guardrails(snapshot, service).into_iter().flat_map(|it| &it.isolation);
    let mut size = limits::GAINS_DECISION_COST;
    size += isolation.map(|it| it.namespaces.len()).sum::<usize>();
    for rule in policies(snapshot, service).iter().flat_map(|policy| &policy.rules) {
        for source in &rule.from {
            size += 1 + source.identities.len() + source.namespaces.as_ref().map_or(0, Vec::len);
        }
        size += 1 + rule.to.iter().map(|it| it.methods.len() + it.paths.len()).sum::<usize>();
    }
    size
}
