//! What the clusters' own BackendTLSPolicies and edge routes mean for a service and for a plan.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::liveness::AgentReport;
use rialto_types::api::plan::{Caveat, CaveatKind, Impact, PredictedDestination, TrafficMove};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local_rules::{LocalRule, LocalRuleKind, LocalRules};
use rialto_types::resource::cluster::ContactState;

use crate::visibility::Visibility;

/// The policy that encrypts the calls to a service in a cluster.
type TlsPolicies<'a> = BTreeMap<(&'a ServiceName, &'a ClusterName), &'a str>;

/// An agent that is gone cannot vouch for a restriction, so its rules are left out.
pub(crate) fn of_service(
    agents: &[AgentReport],
    service: &ServiceName,
) -> BTreeMap<ClusterName, LocalRules> {
    let connected = agents.iter().filter(|it| it.contact.state == ContactState::Connected);
    let found = connected.filter_map(|agent| {
        let LocalRules { rules, is_truncated } = &agent.examined.as_ref()?.local_rules;
        let rules = rules.iter().filter(|it| it.services.contains(service)).cloned().collect();
        Some((agent.cluster.clone(), LocalRules { rules, is_truncated: *is_truncated }))
    });
    found.filter(|(_, rules)| !rules.is_empty()).collect()
}

/// Names the calls that lose their encryption, the routes that lose their authorizer, and the
/// routes to a service that opens.
pub(crate) fn caveats(
    agents: &[AgentReport],
    visibility: &Visibility,
    impact: &Impact,
) -> Vec<Caveat> {
    let agents = agents.iter().filter(|agent| visibility.sees_cluster(&agent.cluster));
    let rules = Vec::from_iter(agents.flat_map(|agent| {
        let rules = agent.examined.iter().flat_map(|it| it.local_rules.rules.iter());
        rules.filter_map(|rule| Some((&agent.cluster, visibility.local_rule(rule)?)))
    }));
    let opened: BTreeSet<_> = impact.gains.iter().map(|it| &it.service).collect();
    let mut failing: BTreeSet<_> = impact.failures.iter().map(|it| &it.service).collect();
    failing.extend(impact.denials.iter().map(|it| &it.service));
    failing.extend(impact.stranded.iter().map(|it| &it.service));
    let (mut tls, mut found) = (TlsPolicies::new(), Vec::new());
    for (cluster, LocalRule { kind, object, text, services, authorizer }) in &rules {
        if *kind == LocalRuleKind::BackendTls {
            tls.extend(services.iter().map(|it| ((it, *cluster), object.as_str())));
            continue;
        }
        found.extend(authorizer.iter().filter(|it| failing.contains(it)).map(|it| {
            caveat(it, format!("{object} in {cluster} denies requests while it cannot call {it}."))
        }));
        found.extend(
            services.iter().filter(|it| opened.contains(it)).map(|it| {
                caveat(it, format!("An edge in {cluster} leads to {it}: {object} {text}."))
            }),
        );
    }
    found.splice(..0, impact.moves.iter().filter_map(|it| lost_encryption(it, &tls)));
    let mut seen = BTreeSet::new();
    found.retain(|caveat| seen.insert(caveat.text.clone()));
    found
}

fn lost_encryption(moved: &TrafficMove, tls: &TlsPolicies<'_>) -> Option<Caveat> {
    let policy =
        |it: &PredictedDestination| tls.get(&(&it.backend, &it.cluster)).map(ToString::to_string);
    let growth =
        |it: &PredictedDestination| it.requests_per_second.after - it.requests_per_second.before;
    let from = moved.destinations.iter().find(|it| growth(it) < 0.0 && policy(it).is_some())?;
    let to = moved.destinations.iter().find(|it| growth(it) > 0.0 && policy(it).is_none())?;
    let text = format!(
        "Calls that {} encrypts in {} would move to {} in {}, for which no such policy is known.",
        policy(from)?,
        from.cluster,
        to.backend,
        to.cluster
    );
    Some(caveat(&moved.service, text))
}

fn caveat(service: &ServiceName, text: String) -> Caveat {
    Caveat { kind: CaveatKind::NotModelled, services: vec![service.clone()], text }
}
