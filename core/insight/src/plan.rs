//! Predicts what a change, or the loss of clusters, does to the observed traffic.
//!
//! ```text
//!  state before, after ──▶ compile ──▶ affected services, in groups that share backends
//!  agents' health summaries ──▶ Health, LocalTable ─┐                │
//!  gateways' metrics ──▶ calls by source and caller ┴─▶ choose, authorize, capacity, twice ─▶ Impact
//! ```
//!
//! This module has no routing or access rule of its own. Both sides of the comparison are computed
//! from the same calls and the same health, so every difference is caused by the change or outage.
//! What the metrics do not record (ports, methods, paths, headers) is covered by sample requests,
//! and is named in a caveat wherever it matters.

mod access;
mod affected;
mod budget;
mod caveats;
mod observed;
mod rate_limits;
mod report;
mod routing;
mod samples;
mod scenario;
mod unpredicted;

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::compile::Compilation;
use rialto_control::saturate::millis;
use rialto_control::state::State;
use rialto_types::api::plan::{Caveat, CaveatKind, Impact};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::ordered::SharedSort as _;

use crate::access_review::gains;
use crate::visibility::Visibility;
use crate::{limits, local_rules};
use budget::{DecisionBudget, Exhausted};
use caveats::Limitation;
use observed::{ObservedHealth, ObservedTraffic};
use report::Report;
use samples::Samples;
use scenario::Scenario;

pub use observed::Observations;

/// The effect of replacing the current state by `after`.
pub fn plan(
    current: &Compilation,
    after: &State,
    observations: &Observations<'_>,
    visibility: &Visibility,
) -> Impact {
    let after = &Compilation::new(after, current);
    let question = Question { before: current, after, lost: &BTreeSet::new(), visibility };
    question.predict(observations, DecisionBudget::default())
}

/// The effect of losing clusters with their gateways, endpoints and callers.
pub fn rehearse(
    current: &Compilation,
    lost: &BTreeSet<ClusterName>,
    observations: &Observations<'_>,
    visibility: &Visibility,
) -> Impact {
    let question = Question { before: current, after: current, lost, visibility };
    question.predict(observations, DecisionBudget::default())
}

struct Question<'a> {
    before: &'a Compilation,
    after: &'a Compilation,
    lost: &'a BTreeSet<ClusterName>,
    visibility: &'a Visibility,
}

impl Question<'_> {
    fn predict(&self, observations: &Observations<'_>, budget: DecisionBudget) -> Impact {
        // Other teams' calls take part, because they use the same capacity. They are not shown.
        let state = self.before.state();
        let may_read = |it: &ServiceName| self.visibility.sees_services_in(&it.namespace);
        let mut groups = affected::groups(self.before, self.after, self.lost, may_read);
        let services: BTreeSet<ServiceName> = groups.iter().flatten().cloned().collect();
        let readable = services.iter().filter(|service| may_read(service)).cloned().collect();
        let traffic = ObservedTraffic::new(observations, &services);
        let health = ObservedHealth::new(observations, state, &services);
        let before = Scenario::new(self.before, &services, &health, &BTreeSet::new());
        let after = Scenario::new(self.after, &services, &health, self.lost);
        let mut report = Report::new(&before, &after, &traffic, readable);
        // If the budget runs out, the quietest services are the ones left out.
        groups.sort_by_cached_key(|group| std::cmp::Reverse(traffic.call_count(group)));
        for group in &groups {
            report.add_stranded(group);
            if self.compare_all(group, (&before, &after), &traffic, &budget, &mut report).is_err() {
                group.iter().for_each(|service| report.note(Limitation::NotEvaluated, service));
            }
        }
        let permissions = self.visibility.permissions();
        for lost in gains(self.after.state(), state, permissions) {
            report.note_narrowed(&lost.service);
        }
        let mut gaps = observations.traffic.gaps().to_vec();
        gaps.retain(|gap| gap.cluster.as_ref().is_none_or(|it| self.visibility.sees_cluster(it)));
        let mut impact = Impact { over_ms: millis(observations.over), gaps, ..report.finish() };
        impact.caveats.extend(self.lost_relays().map(caveats::lost_relay));
        impact.caveats.splice(..0, self.changed_names(&traffic));
        impact.gains = gains(state, self.after.state(), permissions);
        let max = limits::PLAN_ENTRIES_MAX;
        impact.caveats.extend(caveats::truncate(&mut impact.gains, max, "gains of access"));
        let mut local =
            unpredicted::authorizers([self.before, self.after], self.visibility, &impact);
        local.extend(local_rules::caveats(observations.agents, self.visibility, &impact));
        let cut =
            caveats::truncate(&mut local, limits::PLAN_NAMES_MAX, "affected routes and policies");
        impact.caveats.extend(local.into_iter().chain(cut));
        impact
    }

    fn changed_names(&self, traffic: &ObservedTraffic) -> Vec<Caveat> {
        let versions = [self.before, self.after];
        let hostnames = self.after.changed_hosts(self.before);
        let names = hostnames.iter().filter_map(|it| unpredicted::name(it, versions, traffic));
        let clusters = self.before.state().clusters();
        let addresses = clusters.filter_map(|it| unpredicted::addresses(it.name, versions));
        let changed = self.after.changed_services(self.before);
        let direct = changed.iter().flat_map(|it| unpredicted::direct_calls(it, versions));
        let subsets = changed.iter().filter_map(|it| unpredicted::subset(it, versions));
        let mut found: Vec<Caveat> = names.chain(addresses).chain(direct).chain(subsets).collect();
        found.retain(|caveat| {
            caveat.services.iter().all(|it| self.visibility.sees_services_in(&it.namespace))
        });
        found.shared_sort_by_key(|caveat| (caveat.kind != CaveatKind::Incomplete, caveat.kind));
        let cut = caveats::truncate(&mut found, limits::PLAN_NAMES_MAX, "changed names");
        found.into_iter().chain(cut).collect()
    }

    /// The clusters that relay now, and would not afterwards.
    fn lost_relays(&self) -> impl Iterator<Item = &ClusterName> {
        let relays = self.before.state().clusters().filter(|it| it.spec.relay).map(|it| it.name);
        relays.filter(|name| {
            let stays = self.after.state().cluster(name).is_some_and(|it| it.spec.relay);
            (!stays || self.lost.contains(*name)) && self.visibility.sees_cluster(name)
        })
    }

    /// Adds what changes for one group of services, also for those that only edges can call.
    fn compare_all(
        &self,
        group: &BTreeSet<ServiceName>,
        (before, after): (&Scenario<'_>, &Scenario<'_>),
        traffic: &ObservedTraffic,
        budget: &DecisionBudget,
        report: &mut Report<'_>,
    ) -> Result<(), Exhausted> {
        for service in group.iter().filter(|it| !before.snapshot.services.contains_key(*it)) {
            if let Some(traffic) = traffic.of_edges(service) {
                let scenarios = (&before.behind_edge(service), &after.behind_edge(service));
                self.compare(&[service.clone()].into(), scenarios, &traffic, budget, report)?;
            }
        }
        self.compare(group, (before, after), traffic, budget, report)
    }

    fn compare(
        &self,
        group: &BTreeSet<ServiceName>,
        (before, after): (&Scenario<'_>, &Scenario<'_>),
        traffic: &ObservedTraffic,
        budget: &DecisionBudget,
        report: &mut Report<'_>,
    ) -> Result<(), Exhausted> {
        let mut samples = BTreeMap::new();
        let calls = || group.iter().flat_map(|service| traffic.calls(service));
        let (is_called, rate) = (calls().next().is_some(), calls().map(|it| it.per_second).sum());
        for service in group {
            report.note_limitations(service);
            if is_called {
                let found =
                    unpredicted::settings(service, [&before.snapshot, &after.snapshot], rate);
                found.for_each(|limitation| report.note(limitation, service));
            }
            // An outage changes no policy.
            let is_change = self.lost.is_empty();
            let is_idle = traffic.calls(service).is_empty();
            if is_idle && (!is_change || traffic.idle(service).is_empty()) {
                continue;
            }
            let of_service = Samples::new(service, before, after);
            budget.spend(of_service.ports.len() * of_service.for_routes.len())?;
            if is_change {
                let denials =
                    access::new_denials(service, traffic, &of_service, before, after, budget);
                report.add_denials(denials?);
            }
            if is_idle {
                continue;
            }
            report.note_samples(service, &of_service);
            if unpredicted::breaks_other_requests(service, &of_service, [before, after]) {
                report.note(Limitation::OtherRequests, service);
            }
            samples.insert(service, of_service);
        }
        let route = |scenario| routing::route(scenario, &samples, traffic, budget);
        report.add_routed(&route(before)?, &route(after)?);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
