//! Active health checks: probes endpoints when `core::health::Check` says so, and tells changes.
//!
//! One task owns all checks. A probe that is due while too many run waits for a free place before
//! it starts, so that a crowded agent never takes its own slowness for an endpoint's.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits;
use rialto_core::health::{Check, check};
use rialto_types::duration;
use rialto_types::local::EndpointHealth;
use rialto_types::usage::Usage;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};

use crate::fold::Target;
use crate::provider::CheckSpec;

mod grpc;
mod load;
mod probe;

/// What is to be checked.
pub type Wanted = Arc<BTreeMap<Target, CheckSpec>>;

/// An endpoint's health is another, or it is busier than before, or less.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checked {
    pub target: Target,
    pub health: EndpointHealth,
    /// What was asked and what came, of one that fails.
    pub why: Option<String>,
    /// As it says itself.
    pub usage: Usage,
}

/// Runs until `wanted` is dropped, or nobody reads `results`.
pub async fn run(mut wanted: watch::Receiver<Wanted>, results: mpsc::Sender<Checked>) {
    let mut checker = Checker::default();
    let first = wanted.borrow_and_update().clone();
    checker.handle_wanted(&first, Instant::now());
    loop {
        checker.handle_due(Instant::now());
        while let Some(changed) = checker.changes.pop_front() {
            if results.send(changed).await.is_err() {
                return;
            }
        }
        let due = checker.poll_timeout();
        let event = tokio::select! {
            // After a standstill a probe that has ended comes before the end of its time.
            biased;
            changed = wanted.changed() => match changed {
                Ok(()) => Event::Wanted,
                Err(_) => Event::Stop,
            },
            Some(probed) = checker.probes.join_next() => Event::Probed(probed.ok()),
            () = sleep_until(due) => Event::Due,
        };
        match event {
            Event::Wanted => {
                let next = wanted.borrow_and_update().clone();
                checker.handle_wanted(&next, Instant::now());
            }
            Event::Probed(probed) => checker.handle_probed(probed, Instant::now()),
            Event::Due => {}
            Event::Stop => return,
        }
    }
}

enum Event {
    Wanted,
    /// `None` is a probe that was dropped.
    Probed(Option<Probed>),
    Due,
    Stop,
}

struct Probed {
    target: Target,
    number: u64,
    seen: Result<Usage, String>,
}

#[derive(Default)]
struct Checker {
    entries: BTreeMap<Target, Entry>,
    due: BTreeSet<(Instant, Target)>,
    /// Due, and waiting for a free place.
    crowded: VecDeque<Target>,
    probes: JoinSet<Probed>,
    probe_number: u64,
    changes: VecDeque<Checked>,
}

struct Entry {
    spec: CheckSpec,
    check: Check,
    /// Where this entry stands in `due`.
    due: Instant,
    running: Option<(u64, AbortHandle)>,
    /// Of the last probe that failed.
    why: String,
    /// As the endpoint said last.
    usage: Usage,
}

impl Checker {
    fn handle_wanted(&mut self, wanted: &BTreeMap<Target, CheckSpec>, now: Instant) {
        let due = &mut self.due;
        self.entries.retain(|target, entry| {
            let stays = wanted.get(target) == Some(&entry.spec);
            if !stays {
                due.remove(&(entry.due, target.clone()));
                entry.stop();
            }
            stays
        });
        let mut offset = Duration::ZERO;
        for (target, spec) in wanted {
            if self.entries.contains_key(target) {
                continue;
            }
            let first = now
                + Duration::from_nanos(
                    (offset.as_nanos() % spec.interval.as_nanos().max(1)) as u64,
                );
            offset += limits::CHECK_SPACING;
            let config = check::Config {
                interval: spec.interval,
                timeout: spec.timeout,
                rise: spec.healthy_after,
                fall: spec.unhealthy_after,
            };
            let check = Check::new(config, first);
            let entry = Entry {
                spec: spec.clone(),
                check,
                due: first,
                running: None,
                why: String::new(),
                usage: Usage::default(),
            };
            self.due.insert((first, target.clone()));
            self.entries.insert(target.clone(), entry);
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Starts and ends what is due.
    fn handle_due(&mut self, now: Instant) {
        while self.probes.len() < limits::CHECKS_CONCURRENT_MAX {
            let Some(target) = self.crowded.pop_front() else { break };
            self.advance(&target, now);
        }
        while let Some((at, _)) = self.due.first()
            && *at <= now
            && let Some((_, target)) = self.due.pop_first()
        {
            let is_full = self.probes.len() >= limits::CHECKS_CONCURRENT_MAX;
            let probes_now = self.entries.get(&target).is_some_and(|e| e.running.is_some());
            if is_full && !probes_now {
                self.crowded.push_back(target);
            } else {
                self.advance(&target, now);
            }
        }
    }

    fn handle_probed(&mut self, probed: Option<Probed>, now: Instant) {
        let Some(Probed { target, number, seen }) = probed else { return };
        let Some(entry) = self.entries.get_mut(&target) else { return };
        // A probe that was replaced may still have ended.
        if entry.running.as_ref().map(|(number, _)| *number) != Some(number) {
            return;
        }
        entry.running = None;
        let usage = seen.as_ref().copied().unwrap_or_default();
        let differs = usage != entry.usage;
        entry.usage = usage;
        match seen {
            Ok(_) => entry.check.handle_passed(now),
            Err(why) => {
                entry.why = why;
                entry.check.handle_failed(now);
            }
        }
        let told = self.changes.len();
        self.settle(&target);
        if differs && self.changes.len() == told {
            self.tell(&target);
        }
    }

    fn advance(&mut self, target: &Target, now: Instant) {
        if let Some(entry) = self.entries.get_mut(target) {
            if entry.running.is_some() {
                let within = duration::format(entry.spec.timeout.min(entry.spec.interval));
                entry.why = format!("{} gave no answer within {within}", target.address);
            }
            entry.check.handle_timeout(now);
            self.settle(target);
        }
    }

    /// Does what the check asks for, and notes when it is due again.
    fn settle(&mut self, target: &Target) {
        let Some(entry) = self.entries.get_mut(target) else { return };
        let mut has_changed = false;
        while let Some(event) = entry.check.poll_event() {
            match event {
                check::Event::Probe => {
                    entry.stop();
                    self.probe_number += 1;
                    let (number, probe) = (self.probe_number, entry.spec.probe.clone());
                    let target = target.clone();
                    let handle = self.probes.spawn(async move {
                        let seen = probe::look(&probe, target.address).await;
                        Probed { target, number, seen }
                    });
                    entry.running = Some((number, handle));
                }
                check::Event::Changed(_) => has_changed = true,
            }
        }
        let due = entry.check.poll_timeout();
        self.due.remove(&(entry.due, target.clone()));
        self.due.insert((due, target.clone()));
        entry.due = due;
        if has_changed {
            self.tell(target);
        }
    }

    fn tell(&mut self, target: &Target) {
        let Some(entry) = self.entries.get(target) else { return };
        let health = entry.check.health();
        let why = (health == EndpointHealth::Unhealthy).then(|| entry.why.clone());
        let usage = entry.usage;
        self.changes.push_back(Checked { target: target.clone(), health, why, usage });
    }
}

impl Entry {
    fn stop(&mut self) {
        if let Some((_, handle)) = self.running.take() {
            handle.abort();
        }
    }
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
