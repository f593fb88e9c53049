//! What the clusters' own BackendTLSPolicies and edge routes mean for a service and for a plan.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::liveness::AgentReport;
use rialto_types::api::plan::{Caveat, CaveatKind, Impact, PredictedDestination, TrafficMove};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local_rules::{LocalRule, LocalRuleKind, LocalRules};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::cluster::ContactState;
use rialto_types::text::abbreviate;

use crate::limits;
use crate::visibility::Visibility;

/// The policy that encrypts the calls to a service in a cluster.
type TlsPolicies<'a> = BTreeMap<(&'a ServiceName, &'a ClusterName), &'a str>;

/// Each cluster's rules, and whether some are missing. An agent that is gone vouches for none.
fn reported(agents: &[AgentReport]) -> impl Iterator<Item = (&ClusterName, &[LocalRule], bool)> {
    agents.iter().filter_map(|agent| {
        let all = &agent.examined.as_ref()?.local_rules;
        Some(match agent.contact.state == ContactState::Connected {
            true => (&agent.cluster, &all.rules[..], all.is_truncated),
            false => (&agent.cluster, &[][..], !all.is_empty()),
        })
    })
}

pub(crate) fn of_service(
    agents: &[AgentReport],
    service: &ServiceName,
) -> BTreeMap<ClusterName, LocalRules> {
    let found = reported(agents).map(|(cluster, all, is_truncated)| {
        let names_it = |it: &&LocalRule| {
            it.services.contains(service) || it.authorizer.as_ref() == Some(service)
        };
        let rules = all.iter().filter(names_it).cloned().collect();
        (cluster.clone(), LocalRules { rules, is_truncated })
    });
    found.filter(|(_, rules)| !rules.is_empty()).collect_tree()
}

/// Names the calls that lose their encryption, the routes that lose their authorizer, and the
/// routes to a service that opens.
pub(crate) fn caveats(
    agents: &[AgentReport],
    visibility: &Visibility,
    impact: &Impact,
) -> Vec<Caveat> {
    let clusters = || reported(agents).filter(|(cluster, ..)| visibility.sees_cluster(cluster));
    let rules = Vec::from_iter(clusters().flat_map(|(cluster, all, _)| {
        all.iter().filter_map(move |rule| Some((cluster, visibility.local_rule(rule)?)))
    }));
    let opened: BTreeSet<_> = impact.gains.iter().map(|it| &it.service).collect();
    let failing = impact.failing_services();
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
    let cut = Vec::from_iter(clusters().filter_map(|(name, _, is_cut)| is_cut.then_some(name)));
    if !cut.is_empty() && impact.services > 0 {
        let cut = abbreviate(&cut, limits::PLAN_NAMES_MAX);
        let text = format!("Only some edge routes and BackendTLSPolicies of {cut} are known.");
        found.insert(0, Caveat { kind: CaveatKind::Truncated, services: Vec::new(), text });
    }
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
        "Calls under {} in {} would move to {} in {}, for which no such policy is known.",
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
