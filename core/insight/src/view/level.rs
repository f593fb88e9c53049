//! Computes a service's health level from the agents' health reports and its callers' error rates.

use rialto_control::liveness::GatewayPresence;
use rialto_types::id::ClusterName;
use rialto_types::resource::cluster::{ComponentContact, ContactState};
use rialto_types::text::abbreviate;
use rialto_types::traffic::Rates;
use rialto_types::view::{Level, LevelCounts};

use super::{RefusedCallers, text};
use crate::limits;

/// The health inputs of a service in one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClusterCell<'a> {
    pub(super) cluster: &'a ClusterName,
    pub(super) is_exported: bool,
    /// An `only` keeps all calls away from the cluster.
    pub(super) is_excluded: bool,
    pub(super) is_drained: bool,
    pub(super) is_agent_connected: bool,
    /// The agent cannot read the registry that has the service, so its endpoints may have changed.
    pub(super) is_source_failing: bool,
    pub(super) gateways: GatewayPresence,
    /// Healthy and total endpoints, as the agent last reported them.
    pub(super) endpoints: Option<(u32, u32)>,
    /// The calls that the cluster served recently.
    pub(super) calls: CallCounts,
}

impl ClusterCell<'_> {
    pub(super) fn level(&self) -> Level {
        match (self.is_exported && !self.is_excluded, self.is_drained) {
            // An edge calls the services of its own cluster without an export.
            (false, _) => self.calls.error_level().map_or(Level::Idle, |(level, _)| level),
            (true, true) => Level::Draining,
            (true, false) => self.health(),
        }
    }

    /// The health level, ignoring whether the cluster is drained.
    fn health(&self) -> Level {
        let endpoints = self.endpoints_level();
        let calls = self.calls.error_level();
        calls.map_or(endpoints, |(calls, _)| worse(endpoints, calls))
    }

    /// A short description of what is wrong, if anything is.
    pub(super) fn problem(&self) -> Option<String> {
        if self.is_exported && self.is_excluded {
            return Some("not allowed to serve it".into());
        }
        let endpoints = self.shortfall().filter(|_| self.is_exported && self.is_agent_connected);
        let calls = self.calls.error_level().map(|(_, text)| text);
        let problems: Vec<String> = endpoints.into_iter().chain(calls).collect();
        (!problems.is_empty()).then(|| problems.join("; "))
    }

    /// What keeps callers from some or all of the endpoints.
    fn shortfall(&self) -> Option<String> {
        match self.gateways {
            GatewayPresence::Connected => shortfall(self.endpoints)
                .or_else(|| self.is_source_failing.then(|| "its registry cannot be read".into())),
            GatewayPresence::Missing => Some("no gateway".into()),
            GatewayPresence::Unconfirmed => shortfall(self.endpoints)
                .or_else(|| Some("no gateway is connected to the control plane".into())),
        }
    }

    /// The level according to the endpoints' health checks, and to the gateways that lead to them.
    fn endpoints_level(&self) -> Level {
        match self.endpoints {
            _ if self.gateways == GatewayPresence::Missing => Level::Failing,
            Some(_) if !self.is_agent_connected => Level::Unknown,
            None => Level::Unknown,
            Some((0, _)) => Level::Failing,
            Some((healthy, total)) if healthy < total => Level::Degraded,
            Some(_) if self.gateways == GatewayPresence::Unconfirmed => Level::Unknown,
            Some(_) if self.is_source_failing => Level::Unknown,
            Some(_) => Level::Healthy,
        }
    }
}

/// Request and error counts of a service, a cluster or a link.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct CallCounts {
    pub(super) requests: u64,
    pub(super) errors: u64,
}

impl CallCounts {
    /// Leaves out refused calls, which would dilute the error rate of the others.
    pub(super) fn from_rates(rates: Option<&Rates>) -> Self {
        let Some(rates) = rates else { return Self::default() };
        Self { requests: rates.requests.saturating_sub(rates.refused), errors: rates.errors }
    }

    pub(super) fn add(&mut self, more: Self) {
        self.requests = self.requests.saturating_add(more.requests);
        self.errors = self.errors.saturating_add(more.errors);
    }

    /// The error rate rule that all views share; `None` if the calls are healthy. With few
    /// requests, errors count only if most requests fail, and a single failed request is only
    /// `Degraded`.
    pub(super) fn error_level(self) -> Option<(Level, String)> {
        let Self { requests, errors } = self;
        let share = if requests == 0 { 0.0 } else { errors as f64 / requests as f64 };
        let is_many = requests >= limits::VIEW_SAMPLE_REQUESTS_MIN;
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

/// The level of a group of services; `None` if none of them is failing.
pub(super) fn group_level(services: &LevelCounts) -> Option<Level> {
    let active = services.total() - services.idle;
    match services.failing {
        0 => None,
        failing if failing == active => Some(Level::Failing),
        _ => Some(Level::Degraded),
    }
}

/// A service's health level with a short reason.
pub(super) fn service_level(
    cells: &[ClusterCell<'_>],
    conflicts: &[String],
    rates: Option<&Rates>,
) -> (Level, String) {
    let (level, text) = level_by_endpoints(cells);
    if level == Level::Failing {
        return (level, text);
    }
    if let Some((calls, errors)) =
        CallCounts::from_rates(rates).error_level().or_else(|| cluster_error_level(cells))
    {
        // Unhealthy endpoints may be the cause, so mention them too.
        let is_only = matches!(level, Level::Healthy | Level::Idle);
        let text = if is_only { errors } else { format!("{errors}; {text}") };
        return (calls, text);
    }
    if !conflicts.is_empty() && level == Level::Healthy {
        return (Level::Degraded, conflicts[0].clone());
    }
    (level, text)
}

/// Refused callers make a service fail only if it admits nobody else either.
pub(super) fn refusal_level(refused: &RefusedCallers, rates: Option<&Rates>) -> (Level, String) {
    let admits_nobody = rates.is_some_and(|rates| rates.requests == rates.refused);
    let is_failing = refused.has_workload && (admits_nobody || refused.is_unreachable);
    (if is_failing { Level::Failing } else { Level::Degraded }, refused.text.clone())
}

/// Adds a problem to a level and its reason.
pub(super) fn add_problem(before: (Level, String), problem: (Level, String)) -> (Level, String) {
    if matches!(before.0, Level::Healthy | Level::Idle) {
        return problem;
    }
    (worse(before.0, problem.0), format!("{}; {}", before.1, problem.1))
}

/// Describes how many of a service's requests fail, and where. `None` if below the threshold.
pub(super) fn failing_requests(cells: &[ClusterCell<'_>], rates: Option<&Rates>) -> Option<String> {
    let in_cluster =
        |cell: &ClusterCell<'_>| Some(format!("{}: {}", cell.cluster, cell.calls.error_level()?.1));
    let clusters: Vec<String> = cells.iter().filter_map(in_cluster).collect();
    let Some((_, overall)) = CallCounts::from_rates(rates).error_level() else {
        return (!clusters.is_empty()).then(|| clusters.join("; "));
    };
    let says_more = cells.len() > 1 && !clusters.is_empty();
    Some(if says_more { format!("{overall} ({})", clusters.join("; ")) } else { overall })
}

/// Finds a cluster whose error rate is high although the service's overall rate is not.
fn cluster_error_level(cells: &[ClusterCell<'_>]) -> Option<(Level, String)> {
    cells.iter().find_map(|cell| {
        let (_, errors) = cell.calls.error_level()?;
        Some((Level::Degraded, format!("{}: {errors}", cell.cluster)))
    })
}

/// The level from endpoint health alone. As in load balancing, drained clusters count only if no
/// other cluster exports the service.
fn level_by_endpoints(cells: &[ClusterCell<'_>]) -> (Level, String) {
    let mut exporters: Vec<&ClusterCell<'_>> =
        cells.iter().filter(|cell| cell.is_exported).collect();
    if exporters.is_empty() {
        return (Level::Idle, "no cluster exports it".into());
    }
    exporters.retain(|cell| !cell.is_excluded);
    if exporters.is_empty() {
        return (Level::Failing, "no allowed cluster exports it".into());
    }
    let serving: Vec<&ClusterCell<'_>> =
        exporters.iter().copied().filter(|c| !c.is_drained).collect();
    let counted = if serving.is_empty() { exporters } else { serving };
    let known: Vec<&ClusterCell<'_>> =
        counted.iter().copied().filter(|cell| cell.endpoints_level() != Level::Unknown).collect();
    let describe =
        |cell: &&ClusterCell<'_>| Some(format!("{}: {}", cell.cluster, cell.shortfall()?));
    if known.is_empty() {
        let reporting = counted.iter().filter(|it| it.is_agent_connected && it.endpoints.is_some());
        let unconfirmed: Vec<String> = reporting.filter_map(describe).collect();
        if !unconfirmed.is_empty() {
            return (Level::Unknown, abbreviate(&unconfirmed, 2));
        }
        let names: Vec<String> = counted.iter().map(|cell| cell.cluster.to_string()).collect();
        return (Level::Unknown, format!("no health reports from {}", abbreviate(&names, 2)));
    }
    let worse: Vec<String> = known.iter().filter_map(describe).collect();
    let is_all_failing = known.iter().all(|cell| cell.endpoints_level() == Level::Failing);
    if is_all_failing && known.len() == counted.len() {
        return (Level::Failing, format!("no endpoint can serve: {}", abbreviate(&worse, 2)));
    }
    if !worse.is_empty() {
        return (Level::Degraded, abbreviate(&worse, 2));
    }
    let endpoints: u64 = known.iter().filter_map(|c| c.endpoints).map(|e| u64::from(e.1)).sum();
    let endpoints =
        text::pluralize(usize::try_from(endpoints).unwrap_or(usize::MAX), "endpoint", "endpoints");
    let clusters = text::pluralize(known.len(), "cluster", "clusters");
    (Level::Healthy, format!("{endpoints} in {clusters}"))
}

/// `1 of 2 endpoints` if some are unhealthy.
fn shortfall(endpoints: Option<(u32, u32)>) -> Option<String> {
    match endpoints? {
        (_, 0) => Some("no endpoint".into()),
        (healthy, total) if healthy < total => Some(format!("{healthy} of {total} endpoints")),
        _ => None,
    }
}

pub(crate) fn needs_attention(level: Level) -> bool {
    matches!(level, Level::Failing | Level::Degraded | Level::Unknown)
}

/// Ranks levels by urgency; higher is worse.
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

pub(super) fn worse(one: Level, other: Level) -> Level {
    if urgency(other) > urgency(one) { other } else { one }
}

pub(super) fn is_connected(contact: &ComponentContact) -> bool {
    contact.state == ContactState::Connected
}

/// `unreachable for 12 s`, `not seen yet`.
pub(super) fn contact_text(contact: &ComponentContact) -> String {
    match (contact.state, contact.age_ms) {
        (ContactState::Unknown, _) | (ContactState::Silent, None) => "not seen yet".into(),
        (ContactState::Silent | ContactState::Connected, Some(age)) => {
            format!("unreachable for {}", text::format_age_ms(age))
        }
        (ContactState::Connected, None) => "connected".into(),
    }
}

#[cfg(test)]
mod tests;
