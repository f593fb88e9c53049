//! Active health checks: probes endpoints on the schedule of `routing::health` and reports changes.
//!
//! One task owns all checks. When too many probes are running, a due probe waits for a free slot.
//! Each probe has its own timeout, which passes only while the agent runs. An overloaded agent
//! therefore checks less often, but never mistakes its own delay for the endpoint's.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_routing::health::{ActiveHealthCheck, check};
use rialto_types::local::EndpointHealth;
use rialto_types::usage::EndpointUsage;
use rialto_wire::endpoint_tls::EndpointConnector;
use rialto_wire::starvation;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};

use crate::aggregate::CheckTarget;
use crate::events::sleep_until;
use crate::limits;
use crate::provider::HealthCheckSpec;

pub(crate) mod connect;
pub(crate) mod grpc;
mod load;
mod probe;

pub type CheckTargets = Arc<BTreeMap<CheckTarget, HealthCheckSpec>>;

/// A change in an endpoint's health or load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckResult {
    pub target: CheckTarget,
    pub health: EndpointHealth,
    /// Why the check failed, if the endpoint is unhealthy.
    pub why: Option<String>,
    /// The load that the endpoint reports.
    pub usage: EndpointUsage,
}

/// Runs until the sender of `targets` or the receiver of `results` is dropped.
pub async fn run(mut targets: watch::Receiver<CheckTargets>, results: mpsc::Sender<CheckResult>) {
    let mut checker = Checker::default();
    let first = targets.borrow_and_update().clone();
    checker.set_targets(&first, Instant::now());
    loop {
        checker.handle_due(Instant::now());
        while let Some(changed) = checker.changes.pop_front() {
            if results.send(changed).await.is_err() {
                return;
            }
        }
        let due = checker.poll_timeout();
        tokio::select! {
            changed = targets.changed() => {
                let Ok(()) = changed else { return };
                let next = targets.borrow_and_update().clone();
                checker.set_targets(&next, Instant::now());
            }
            // A cancelled probe has no result.
            Some(probed) = checker.probes.join_next() => if let Ok(probed) = probed {
                checker.handle_probed(probed, Instant::now());
            },
            () = sleep_until(due) => {}
        }
    }
}

struct ProbeResult {
    target: CheckTarget,
    number: u64,
    result: Result<EndpointUsage, probe::Error>,
}

#[derive(Default)]
struct Checker {
    entries: BTreeMap<CheckTarget, CheckEntry>,
    due: BTreeSet<(Instant, CheckTarget)>,
    probes: JoinSet<ProbeResult>,
    probe_number: u64,
    connector: EndpointConnector,
    changes: VecDeque<CheckResult>,
}

struct CheckEntry {
    spec: HealthCheckSpec,
    check: ActiveHealthCheck,
    running: Option<(u64, AbortHandle)>,
    /// Why the last failed probe failed.
    last_error: String,
    reported_error: Option<String>,
    /// The load that the endpoint last reported.
    usage: EndpointUsage,
}

impl Checker {
    fn set_targets(&mut self, targets: &BTreeMap<CheckTarget, HealthCheckSpec>, now: Instant) {
        let due = &mut self.due;
        self.entries.retain(|target, entry| {
            let stays = targets.get(target) == Some(&entry.spec);
            if !stays {
                if let Some(at) = entry.check.poll_timeout() {
                    due.remove(&(at, target.clone()));
                }
                entry.abort_probe();
            }
            stays
        });
        let mut offset = Duration::ZERO;
        for (target, spec) in targets {
            if self.entries.contains_key(target) {
                continue;
            }
            let delay_ns = offset.as_nanos() % spec.interval.as_nanos().max(1);
            let first = now + Duration::from_nanos(delay_ns as u64);
            offset += limits::CHECK_SPACING;
            let config = check::Config {
                interval: spec.interval,
                rise: spec.healthy_after,
                fall: spec.unhealthy_after,
            };
            let entry = CheckEntry {
                spec: spec.clone(),
                check: ActiveHealthCheck::new(config, first),
                running: None,
                last_error: String::new(),
                reported_error: None,
                usage: EndpointUsage::default(),
            };
            self.due.insert((first, target.clone()));
            self.entries.insert(target.clone(), entry);
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let has_room = self.probes.len() < limits::CHECKS_CONCURRENT_MAX;
        self.due.first().map(|(at, _)| *at).filter(|_| has_room)
    }

    /// Starts the probes that are due, and those that soon will be.
    fn handle_due(&mut self, now: Instant) {
        while self.poll_timeout().is_some_and(|at| at <= now + limits::CHECK_BATCH_TIME)
            && let Some((at, target)) = self.due.pop_first()
            && let Some(entry) = self.entries.get_mut(&target)
        {
            entry.check.handle_timeout(at.max(now));
            self.process_events(&target);
        }
    }

    fn handle_probed(&mut self, probed: ProbeResult, now: Instant) {
        let ProbeResult { target, number, result } = probed;
        let Some(entry) = self.entries.get_mut(&target) else { return };
        // Ignore the result of a probe that has been replaced.
        if entry.running.as_ref().map(|(number, _)| *number) != Some(number) {
            return;
        }
        entry.running = None;
        let usage = result.as_ref().copied().unwrap_or_default();
        let differs = usage != entry.usage;
        entry.usage = usage;
        match result {
            Ok(_) => entry.check.handle_passed(now),
            Err(why) => {
                entry.last_error = why.to_string();
                entry.check.handle_failed(now);
            }
        }
        let change_count = self.changes.len();
        self.process_events(&target);
        if differs && self.changes.len() == change_count {
            self.push_result(&target);
        }
    }

    /// Handles the check's pending events and reschedules it.
    fn process_events(&mut self, target: &CheckTarget) {
        let Some(entry) = self.entries.get_mut(target) else { return };
        let mut has_changed =
            entry.reported_error.as_ref().is_some_and(|it| *it != entry.last_error);
        while let Some(event) = entry.check.poll_event() {
            match event {
                check::HealthCheckEvent::Probe => {
                    self.probe_number += 1;
                    let number = self.probe_number;
                    let probe = entry.spec.probe.clone();
                    let tls = entry.spec.tls.clone().map(|it| (self.connector.clone(), it));
                    let limit = entry.spec.timeout.min(entry.spec.interval);
                    let target = target.clone();
                    let handle = self.probes.spawn(async move {
                        let probing = probe::run(&probe, target.address, tls);
                        let result = starvation::timeout(limit, probing).await;
                        let late = probe::Error::Timeout(target.address, limit);
                        let result = result.unwrap_or(Err(late));
                        ProbeResult { target, number, result }
                    });
                    entry.running = Some((number, handle));
                }
                check::HealthCheckEvent::Changed(_) => has_changed = true,
            }
        }
        self.due.extend(entry.check.poll_timeout().map(|at| (at, target.clone())));
        if has_changed {
            self.push_result(target);
        }
    }

    fn push_result(&mut self, target: &CheckTarget) {
        let Some(entry) = self.entries.get_mut(target) else { return };
        let health = entry.check.health();
        let why = (health == EndpointHealth::Unhealthy).then(|| entry.last_error.clone());
        entry.reported_error.clone_from(&why);
        let usage = entry.usage;
        self.changes.push_back(CheckResult { target: target.clone(), health, why, usage });
    }
}

impl CheckEntry {
    fn abort_probe(&mut self) {
        if let Some((_, handle)) = self.running.take() {
            handle.abort();
        }
    }
}

#[cfg(test)]
mod tests;
