//! How a service is: from what its clusters' agents say, and from what its callers get.

use crate::limits;
use rialto_types::cluster::{ComponentContact, ContactState};
use rialto_types::id::ClusterName;
use rialto_types::traffic::Rates;
use rialto_types::view::{Level, LevelCounts};

use super::text;

/// A service as one cluster has it, for judging.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClusterCell<'a> {
    pub(super) cluster: &'a ClusterName,
    pub(super) is_exported: bool,
    pub(super) is_drained: bool,
    /// Whether the agent is heard.
    pub(super) is_agent_connected: bool,
    /// Healthy and all endpoints, as the agent last said.
    pub(super) endpoints: Option<(u32, u32)>,
    /// What was served there lately.
    pub(super) calls: CallCounts,
}

impl ClusterCell<'_> {
    /// What is shown of the cell.
    pub(super) fn level(&self) -> Level {
        match (self.is_exported, self.is_drained) {
            (false, _) => Level::Idle,
            (true, true) => Level::Draining,
            (true, false) => self.health(),
        }
    }

    /// How it would serve, drained or not.
    fn health(&self) -> Level {
        let (endpoints, calls) = (self.endpoints_level(), self.calls.problem());
        calls.map_or(endpoints, |(calls, _)| worse(endpoints, calls))
    }

    /// What is wrong there, in a few words.
    pub(super) fn problem(&self) -> Option<String> {
        let endpoints = if self.is_agent_connected { shortfall(self.endpoints) } else { None };
        let calls = self.calls.problem().map(|(_, text)| text);
        let problems: Vec<String> = endpoints.into_iter().chain(calls).collect();
        (self.is_exported && !problems.is_empty()).then(|| problems.join("; "))
    }

    /// What its endpoints' checks say.
    fn endpoints_level(&self) -> Level {
        match self.endpoints {
            Some(_) if !self.is_agent_connected => Level::Unknown,
            None => Level::Unknown,
            Some((0, _)) => Level::Failing,
            Some((healthy, total)) if healthy < total => Level::Degraded,
            Some(_) => Level::Healthy,
        }
    }
}

/// Requests of a service, a cluster or a way between two, and how many of them failed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct CallCounts {
    pub(super) requests: u64,
    pub(super) errors: u64,
}

impl CallCounts {
    pub(super) fn of(rates: Option<&Rates>) -> Self {
        let Some(rates) = rates else { return Self::default() };
        Self { requests: rates.requests, errors: rates.errors }
    }

    pub(super) fn add(&mut self, more: Self) {
        self.requests = self.requests.saturating_add(more.requests);
        self.errors = self.errors.saturating_add(more.errors);
    }

    /// The one rule for all that is called; `None` while callers get what they ask for. Of few
    /// requests some may fail by chance, but not most of them, and a single one shows no more than
    /// that something is wrong.
    pub(super) fn problem(self) -> Option<(Level, String)> {
        let Self { requests, errors } = self;
        let share = if requests == 0 { 0.0 } else { errors as f64 / requests as f64 };
        let is_many = requests >= limits::VIEW_JUDGED_REQUESTS_MIN;
        let is_most = share >= limits::VIEW_FAILING_ERROR_SHARE;
        let level = if is_most && (is_many || (errors == requests && errors > 1)) {
            Level::Failing
        } else if is_most || (is_many && share >= limits::VIEW_DEGRADED_ERROR_SHARE) {
            Level::Degraded
        } else {
            return None;
        };
        let text = match (is_many, requests) {
            (true, _) => format!("{} of requests fail", text::percent(share)),
            (false, 1) => "the only request failed".into(),
            (false, _) => format!("{errors} of {requests} requests fail"),
        };
        Some((level, text))
    }
}

/// Of things that belong together, if some of them fail.
pub(super) fn group_level(services: &LevelCounts) -> Option<Level> {
    let active = services.total() - services.idle;
    match services.failing {
        0 => None,
        failing if failing == active => Some(Level::Failing),
        _ => Some(Level::Degraded),
    }
}

/// A service's level, and why in a few words.
pub(super) fn service(
    cells: &[ClusterCell<'_>],
    conflicts: &[String],
    rates: Option<&Rates>,
) -> (Level, String) {
    let (level, text) = by_endpoints(cells);
    if matches!(level, Level::Idle | Level::Failing) {
        return (level, text);
    }
    if let Some((calls, errors)) = CallCounts::of(rates).problem().or_else(|| in_one_cluster(cells))
    {
        // What its endpoints lack may be why.
        let text = if level == Level::Healthy { errors } else { format!("{errors}; {text}") };
        return (calls, text);
    }
    if !conflicts.is_empty() && level == Level::Healthy {
        return (Level::Degraded, conflicts[0].clone());
    }
    (level, text)
}

/// How many of a service's requests fail, and in which clusters; `None` if few enough do.
pub(super) fn failing_requests(cells: &[ClusterCell<'_>], rates: Option<&Rates>) -> Option<String> {
    let in_cluster =
        |cell: &ClusterCell<'_>| Some(format!("{}: {}", cell.cluster, cell.calls.problem()?.1));
    let clusters: Vec<String> = cells.iter().filter_map(in_cluster).collect();
    let Some((_, overall)) = CallCounts::of(rates).problem() else {
        return (!clusters.is_empty()).then(|| clusters.join("; "));
    };
    let says_more = cells.len() > 1 && !clusters.is_empty();
    Some(if says_more { format!("{overall} ({})", clusters.join("; ")) } else { overall })
}

/// Few of many requests, but most of those that one cluster serves.
fn in_one_cluster(cells: &[ClusterCell<'_>]) -> Option<(Level, String)> {
    cells.iter().filter(|cell| cell.is_exported).find_map(|cell| {
        let (_, errors) = cell.calls.problem()?;
        Some((Level::Degraded, format!("{}: {errors}", cell.cluster)))
    })
}

/// Clusters that are drained count only where no other exports the service: so choose has it.
fn by_endpoints(cells: &[ClusterCell<'_>]) -> (Level, String) {
    let exporters: Vec<&ClusterCell<'_>> = cells.iter().filter(|cell| cell.is_exported).collect();
    if exporters.is_empty() {
        return (Level::Idle, "no cluster exports it".into());
    }
    let serving: Vec<&ClusterCell<'_>> =
        exporters.iter().copied().filter(|c| !c.is_drained).collect();
    let counted = if serving.is_empty() { exporters } else { serving };
    let known: Vec<&ClusterCell<'_>> =
        counted.iter().copied().filter(|cell| cell.endpoints_level() != Level::Unknown).collect();
    if known.is_empty() {
        let names: Vec<String> = counted.iter().map(|cell| cell.cluster.to_string()).collect();
        return (
            Level::Unknown,
            format!("nothing is heard of it from {}", text::abbreviate(&names, 2)),
        );
    }
    let lacking = known
        .iter()
        .filter_map(|cell| Some(format!("{}: {}", cell.cluster, shortfall(cell.endpoints)?)));
    let worse: Vec<String> = lacking.collect();
    let is_all_failing = known.iter().all(|cell| cell.endpoints_level() == Level::Failing);
    if is_all_failing && known.len() == counted.len() {
        return (Level::Failing, format!("no endpoint can serve: {}", text::abbreviate(&worse, 2)));
    }
    if !worse.is_empty() {
        return (Level::Degraded, text::abbreviate(&worse, 2));
    }
    let endpoints: u64 = known.iter().filter_map(|c| c.endpoints).map(|e| u64::from(e.1)).sum();
    let endpoints =
        text::count(usize::try_from(endpoints).unwrap_or(usize::MAX), "endpoint", "endpoints");
    let clusters = text::count(known.len(), "cluster", "clusters");
    (Level::Healthy, format!("{endpoints} in {clusters}"))
}

/// `1 of 2 endpoints`, where some are missing.
fn shortfall(endpoints: Option<(u32, u32)>) -> Option<String> {
    match endpoints? {
        (_, 0) => Some("no endpoint".into()),
        (healthy, total) if healthy < total => Some(format!("{healthy} of {total} endpoints")),
        _ => None,
    }
}

/// How much a level wants to be looked at: more is worse.
pub(super) fn urgency(level: Level) -> u8 {
    match level {
        Level::Failing => 5,
        Level::Degraded => 4,
        Level::Unknown => 3,
        Level::Draining => 2,
        Level::Idle => 1,
        Level::Healthy => 0,
    }
}

fn worse(one: Level, other: Level) -> Level {
    if urgency(other) > urgency(one) { other } else { one }
}

pub(super) fn is_connected(contact: &ComponentContact) -> bool {
    contact.state == ContactState::Connected
}

/// `silent for 12 s`, `never heard`.
pub(super) fn contact_text(contact: &ComponentContact) -> String {
    match (contact.state, contact.age_ms) {
        (ContactState::Unknown, _) | (ContactState::Silent, None) => "not heard yet".into(),
        (ContactState::Silent | ContactState::Connected, Some(age)) => {
            format!("silent for {}", text::age(age))
        }
        (ContactState::Connected, None) => "connected".into(),
    }
}

#[cfg(test)]
mod tests;
