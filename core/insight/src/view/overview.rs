//! The overview page: a headline, items that need attention, clusters, traffic and recent changes.

use rialto_control::saturate::millis;
use rialto_control::state::State;
use rialto_types::api::HistoryEntry;
use rialto_types::api::check::{CheckLevel, CheckOutcome};
use rialto_types::error::Problem;
use rialto_types::ordered::SharedSort as _;
use rialto_types::text::abbreviate;
use rialto_types::traffic::check_window;
use rialto_types::view::clusters::ClusterCard;
use rialto_types::view::overview::{Attention, Overview, OverviewQuery, OverviewTraffic};
use rialto_types::view::{Level, Ref};

use super::attention::{has_leader, is_member_connected, item};
use super::level::{contact_text, is_connected, urgency, worse};
use super::stats::share;
use super::{FederationView, LevelHistory, changes, text};
use crate::{causes, limits};

/// The groups of checks whose subjects the overview judges itself, from newer data.
const LIVE_GROUPS: [&str; 7] = [
    "control plane",
    "clusters",
    "gateways and DNS proxies",
    "edge gateways",
    "inside the clusters",
    "between the clusters",
    "services",
];

/// Adds the problems of `rialto check`, so that the overview is not healthy while, for example, a
/// route has no backend.
pub fn add_checks(overview: &mut Overview, problems: Vec<CheckOutcome>, shown_max: usize) {
    overview.checks = causes::group_checks(problems);
    overview.checks.truncate(shown_max);
    let failed = overview.checks.iter().filter(|check| check.level == CheckLevel::Failed);
    let failed: Vec<_> = failed.filter(|it| !LIVE_GROUPS.contains(&it.group.as_str())).collect();
    if failed.is_empty() {
        return;
    }
    if urgency(overview.level) < urgency(Level::Degraded) {
        (overview.level, overview.since, overview.since_ms) = (Level::Degraded, None, None);
    }
    let count = text::pluralize(failed.len(), "check fails", "checks fail");
    overview.sentence += &format!("; {count}");
    for CheckOutcome { group, text, fix, .. } in failed {
        let subject = Ref::component("Check", text, None);
        let found = item(Level::Degraded, subject, group.clone(), text.clone());
        overview.attention.push(Attention { fix: fix.clone(), ..found });
    }
    overview.attention.shared_sort_by_key(|item| std::cmp::Reverse(urgency(item.level)));
    let omitted = overview.attention.len().saturating_sub(limits::VIEW_ATTENTION_MAX);
    overview.attention_omitted += rialto_control::saturate::count(omitted);
    overview.attention.truncate(limits::VIEW_ATTENTION_MAX);
}

impl FederationView {
    pub fn overview(
        &self,
        state: &State,
        since: &LevelHistory,
        query: &OverviewQuery,
    ) -> Result<Overview, Problem> {
        let traffic = self.total_traffic(query)?;
        let cards = self.with_rate_window(query.over)?.cards.clone();
        let mut attention = self.attention_items(since);
        let omitted = attention.len().saturating_sub(limits::VIEW_ATTENTION_MAX);
        attention.truncate(limits::VIEW_ATTENTION_MAX);
        let subjects = attention.iter().map(|item| &item.subject).collect();
        let mut changed = changes::newest_by_subject(state, subjects, self.now);
        for item in &mut attention {
            item.last_change = changed.remove(&item.subject);
            self.add_causes(state, item);
        }
        let by_users = HistoryEntry::is_shown_by_default;
        let last = changes::newest(state, limits::VIEW_LAST_CHANGES, self.now, by_users);
        Ok(Overview {
            revision: self.revision(),
            sentence: self.headline(),
            level: self.overall_level(),
            since: since.overall_since(),
            since_ms: since.overall_since().map(|since| self.age_ms(since)),
            services: self.service_level_counts(),
            clusters: cards.into_values().collect(),
            attention,
            attention_omitted: u32::try_from(omitted).unwrap_or(u32::MAX),
            checks: Vec::new(),
            traffic,
            changes: last,
            members: self.liveness.members.clone(),
            gaps: self.gaps(),
        })
    }

    /// Federation-wide traffic over the requested time span, or the precomputed default one.
    fn total_traffic(&self, query: &OverviewQuery) -> Result<OverviewTraffic, Problem> {
        let stats = &self.stats;
        let over = check_window(query.over.unwrap_or(limits::TRAFFIC_WINDOW_DEFAULT))?;
        let over_ms = millis(over);
        Ok(match (query.over, &stats.window) {
            (Some(over), Some(window)) => {
                let now = window.rates(over, |_| true);
                let leaving = window.rates(over, |flow| flow.to.is_some_and(|to| to != flow.from));
                let parts = leaving.as_ref().zip(now.as_ref());
                let remote_share = parts.and_then(|(leaving, all)| {
                    share(leaving.requests_per_second, all.requests_per_second)
                });
                let series = stats.series.clone().keep_last(over);
                OverviewTraffic { now, over_ms, series, remote_share }
            }
            (None, _) | (_, None) => OverviewTraffic {
                now: stats.total.clone(),
                over_ms,
                series: stats.series.clone(),
                remote_share: stats.remote_share_of_all(),
            },
        })
    }

    /// The level of the headline, which is the most urgent level of anything. The headline's text
    /// and the proportions show how much of the federation is affected.
    pub(super) fn overall_level(&self) -> Level {
        if self.cards.is_empty() {
            return Level::Idle;
        }
        if !has_leader(&self.liveness.members) {
            return Level::Failing;
        }
        let services = self.service_levels();
        let clusters = self.cards.values().map(|card| card.level);
        // Drained and unexported states are intentional.
        let levels = services
            .chain(clusters)
            .filter(|level| !matches!(level, Level::Idle | Level::Draining));
        let worst = levels.max_by_key(|level| urgency(*level)).unwrap_or(Level::Healthy);
        let mut members = self.liveness.members.iter();
        let is_impaired = members.any(|it| !is_member_connected(it) || it.fault.is_some());
        let is_impaired = is_impaired
            || !self.disconnected_pairs().is_empty()
            || self.starvation_headline().is_some();
        if is_impaired { worse(worst, Level::Degraded) } else { worst }
    }

    fn headline(&self) -> String {
        if self.cards.is_empty() {
            return "No cluster has joined yet".into();
        }
        let services = self.service_level_counts();
        // Unexported services do not count.
        let exported = (services.total() - services.idle) as usize;
        let all = text::pluralize(exported, "service", "services");
        let mut parts = Vec::new();
        let counts = [
            (services.failing, "failing"),
            (services.degraded, "degraded"),
            (services.unknown, "unknown"),
        ];
        let unhealthy: Vec<String> = counts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, word)| format!("{} {word}", text::with_commas(*count as usize)))
            .collect();
        if unhealthy.is_empty() {
            let clusters = text::pluralize(self.cards.len(), "cluster", "clusters");
            parts.push(match exported {
                0 => format!("No service is exported yet in {clusters}"),
                1 => format!("1 service, healthy, in {clusters}"),
                _ => format!("All {all} healthy in {clusters}"),
            });
        } else {
            // The counts beside the headline include the idle services.
            let idle = (services.idle > 0).then(|| text::with_commas(services.idle as usize));
            let idle = idle.map(|count| format!(" ({count} more idle)")).unwrap_or_default();
            parts.push(format!("{} of {all}{idle}", unhealthy.join(", ")));
        }
        parts.extend(self.clusters_headline());
        parts.extend(self.members_headline());
        parts.extend(self.starvation_headline());
        parts.join("; ")
    }

    fn clusters_headline(&self) -> Vec<String> {
        let mut parts = Vec::new();
        for (name, card) in &self.cards {
            let len_before = parts.len();
            if !is_connected(&card.agent) && card.agent.age_ms.is_some() {
                parts.push(format!("{name}'s agent {}", contact_text(&card.agent)));
            }
            for line in card.gateways.iter().filter(|line| line.level == Level::Failing) {
                parts.push(format!("gateway {name}/{} {}", line.id, line.text));
            }
            let is_bad = matches!(card.level, Level::Failing | Level::Degraded);
            let is_cause = matches!(self.component_health.get(name), Some((Level::Failing, _)));
            let is_of_services = !is_cause && card.services.failing + card.services.degraded > 0;
            if parts.len() == len_before && is_bad && !is_of_services {
                parts.push(format!("{name}: {}", card.text));
            }
        }
        let disconnected = self.disconnected_pairs().into_iter();
        parts.extend(
            disconnected.map(|(left, right)| format!("{left} and {right} are not connected")),
        );
        let never_seen =
            |card: &&ClusterCard| !is_connected(&card.agent) && card.agent.age_ms.is_none();
        let waiting = self.cards.values().filter(never_seen);
        let waiting: Vec<String> = waiting.map(|card| card.name.to_string()).collect();
        if !waiting.is_empty() {
            parts.push(format!("waiting for the agent of {}", waiting.join(", ")));
        }
        let drained = self.cards.values().filter(|card| card.drained);
        let drained: Vec<String> = drained.map(|card| card.name.to_string()).collect();
        if !drained.is_empty() {
            parts.push(format!("{} drained", abbreviate(&drained, 3)));
        }
        let omitted = parts.len().saturating_sub(limits::VIEW_SENTENCE_PARTS_MAX);
        parts.truncate(limits::VIEW_SENTENCE_PARTS_MAX);
        if omitted > 0 {
            parts.push(format!("{omitted} more"));
        }
        parts
    }

    fn starvation_headline(&self) -> Option<String> {
        let components = self.liveness.starved.iter();
        let components = components.filter(|it| self.cards.contains_key(&it.cluster));
        let count = components.count() + self.liveness.starved_members.len();
        let all = text::pluralize(count, "component", "components");
        (count > 0).then(|| format!("{all} starved of CPU"))
    }

    fn members_headline(&self) -> Option<String> {
        let members = &self.liveness.members;
        if !has_leader(members) {
            return Some("the control plane has no leader: nothing can be changed".into());
        }
        let unreachable = members.iter().filter(|member| !is_member_connected(member)).count();
        let all = text::pluralize(members.len(), "control plane node", "control plane nodes");
        (unreachable > 0).then(|| format!("{unreachable} of {all} unreachable"))
    }
}
