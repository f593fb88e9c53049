//! Reports load balancing and capacity settings that apply to no port or cluster of a service.

use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, ServiceName};
use rialto_types::object::Resource;
use rialto_types::resource::policy::{Algorithm, LoadBalancing, TrafficPolicySpec};

use super::HTTP_HINT;
use crate::state::State;

/// A setting without effect: its field path, the reason, and a hint.
type UnusedSetting = (String, String, &'static str);

/// The properties of a service that decide which settings apply.
#[derive(Clone, Copy)]
struct ServiceFeatures {
    has_tcp: bool,
    has_http: bool,
    has_affinity: bool,
}

pub(super) fn check_applicable(
    state: &State,
    (resource, spec): (&Resource, &TrafficPolicySpec),
    namespace: &Namespace,
    problems: &mut Vec<Problem>,
) {
    for target in &spec.target_refs {
        let service = ServiceName::new(namespace.clone(), target.name.clone());
        let definition = state.definition(&service);
        if definition.port_numbers().is_empty() {
            continue;
        }
        let features = ServiceFeatures {
            has_tcp: !definition.ports.is_empty(),
            has_http: definition.ports.iter().any(|port| port.app_protocol.is_http()),
            has_affinity: definition.client_affinity(),
        };
        let balancing =
            spec.balancing.as_ref().and_then(|balancing| unused_setting(balancing, features));
        let no_http = "no HTTP port, and capacity counts only HTTP requests";
        let capacity = spec.capacity.keys().filter_map(|cluster| {
            let (reason, hint) = match definition.clusters.contains_key(cluster) {
                true if features.has_http => return None,
                true => (no_http.into(), HTTP_HINT),
                false => (format!("no export in cluster `{cluster}`"), "export it there"),
            };
            Some((format!("spec.capacity.{cluster}"), reason, hint))
        });
        let problem = |(field, reason, hint): UnusedSetting| {
            let problem = Problem::new(Code::Ineffective, format!("{service} has {reason}"));
            problem.with_subject(resource.key()).with_field(field).with_hint(hint)
        };
        problems.extend(balancing.into_iter().chain(capacity).map(problem));
    }
}

fn unused_setting(balancing: &LoadBalancing, features: ServiceFeatures) -> Option<UnusedSetting> {
    let algorithm = "spec.balancing.algorithm".to_owned();
    match balancing.algorithm {
        Algorithm::Random => None,
        Algorithm::ConsistentHash if !balancing.needs_http() || features.has_http => None,
        Algorithm::ConsistentHash => {
            let field = if balancing.header.is_some() { "header" } else { "cookie" };
            let reason = "no HTTP port, and this applies only to HTTP requests";
            Some((format!("spec.balancing.{field}"), reason.into(), HTTP_HINT))
        }
        Algorithm::BackendUtilization if !features.has_http => {
            let reason = "no HTTP port, and load reports are read from HTTP responses";
            Some((algorithm, reason.into(), HTTP_HINT))
        }
        Algorithm::RoundRobin
        | Algorithm::LeastRequest
        | Algorithm::PeakEwma
        | Algorithm::BackendUtilization => {
            if features.has_affinity {
                let reason = "`sessionAffinity: ClientIP`, which pins each caller to one endpoint";
                return Some((algorithm, reason.into(), "remove one of the two"));
            }
            let reason =
                "only UDP ports, whose flows are balanced at random or by `ConsistentHash`";
            (!features.has_tcp)
                .then(|| (algorithm, reason.into(), "set `ConsistentHash`, or remove the field"))
        }
    }
}
