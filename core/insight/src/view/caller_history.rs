//! Finds the callers that a service has served and that are now refused. A caller that was always
//! refused shows only that a policy works.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rialto_control::saturate::millis;
use rialto_control::traffic::{FlowSelector, MetricsWindow, WindowCursor};
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName, SpiffeId, Timestamp};
use rialto_types::text::abbreviate;
use rialto_types::traffic::TrafficCounts;

use super::catalog::CatalogService;
use super::{Catalog, text};
use crate::limits;

/// The callers that each service has served, as one control plane node has observed them.
#[derive(Debug, Clone, Default)]
pub struct CallerHistory {
    cursor: WindowCursor,
    services: BTreeMap<ServiceName, BTreeMap<Caller, CallerRecord>>,
    caller_count: usize,
}

type Caller = (ClusterName, Option<SpiffeId>);

#[derive(Debug, Clone, Default)]
struct CallerRecord {
    last_served: Timestamp,
    /// The end of the last report in which most of its calls were admitted.
    last_admitted: Timestamp,
    /// The refusals since then.
    refusals: u64,
    last_refusal: Option<(Timestamp, Code)>,
}

/// The callers that one service has served, and that are now refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedCallers {
    pub(super) text: String,
    /// Whether one is a known workload. Unknown callers share an identity, as do an edge's clients,
    /// so those who are refused may not be those who were served.
    pub(super) has_workload: bool,
}

/// One caller's calls to one service in one report, whichever backend and cluster they went to.
#[derive(Debug, Default)]
struct ReportedCalls {
    served: u64,
    failed: u64,
    refused: u64,
    code: Option<Code>,
}

impl CallerHistory {
    /// Reads the reports that are new in the window.
    pub fn observe(
        &mut self,
        window: &MetricsWindow,
        catalog: &Catalog,
        now: Timestamp,
    ) -> BTreeMap<ServiceName, RefusedCallers> {
        let mut cursor = std::mem::take(&mut self.cursor);
        let mut report: BTreeMap<(ServiceName, Caller), ReportedCalls> = BTreeMap::new();
        let mut report_end = now;
        let exists = |flow: &FlowSelector<'_>| {
            flow.service.is_some_and(|service| catalog.services.contains_key(service))
        };
        window.read_new(&mut cursor, exists, |flow, age: Duration, counts| {
            let end = Timestamp { unix_ms: now.unix_ms.saturating_sub(millis(age)) };
            if end != report_end {
                self.record(std::mem::take(&mut report), report_end);
                report_end = end;
            }
            let Some(service) = flow.service else { return };
            let caller = (flow.from.clone(), flow.caller.cloned());
            report.entry((service.clone(), caller)).or_default().add(&counts);
        });
        self.record(report, report_end);
        self.cursor = cursor;
        self.services.retain(|service, callers| {
            let exists = catalog.services.contains_key(service);
            let memory = if exists { limits::CALLER_MEMORY } else { limits::CALLER_CUT_OFF_TIME };
            callers.retain(|_, record| record.last_served.age(now) < memory);
            !callers.is_empty()
        });
        self.caller_count = self.services.values().map(BTreeMap::len).sum();
        let problems = self.services.iter().filter_map(|(name, callers)| {
            let problem = refused(callers, now)
                .or_else(|| cut_off(callers, catalog.services.get(name), now))?;
            Some((name.clone(), problem))
        });
        problems.collect()
    }

    fn record(&mut self, report: BTreeMap<(ServiceName, Caller), ReportedCalls>, end: Timestamp) {
        for ((service, caller), calls) in report {
            let callers = self.services.entry(service).or_default();
            if let Some(record) = callers.get_mut(&caller) {
                record.add(&calls, end);
            } else if calls.served > 0
                && callers.len() < limits::CALLERS_PER_SERVICE_MAX
                && self.caller_count < limits::CALLERS_MAX
            {
                callers.entry(caller).or_default().add(&calls, end);
                self.caller_count += 1;
            }
        }
    }
}

impl ReportedCalls {
    fn add(&mut self, counts: &TrafficCounts) {
        // A connection is counted when it closes, but its bytes show earlier that it is served.
        let open = u64::from(counts.requests == 0 && counts.bytes_to_client > 0);
        let served = counts.requests.saturating_sub(counts.refused).saturating_sub(counts.errors);
        self.served = self.served.saturating_add(served.max(open));
        self.failed = self.failed.saturating_add(counts.errors);
        for (code, count) in counts.refused_by.iter().filter(|(code, _)| !is_callers_fault(**code))
        {
            self.refused = self.refused.saturating_add(*count);
            self.code = Some(*code);
        }
    }
}

/// `RequestMalformed` includes cancelled requests.
fn is_callers_fault(code: Code) -> bool {
    matches!(
        code,
        Code::RequestMalformed
            | Code::RequestTooLarge
            | Code::BodyTooSlow
            | Code::Misdirected
            | Code::ClientDenied
    )
}

impl CallerRecord {
    /// The reports of different gateways come in any order.
    fn add(&mut self, calls: &ReportedCalls, end: Timestamp) {
        if calls.served > 0 {
            self.last_served = self.last_served.max(end);
        }
        if calls.served.saturating_add(calls.failed) > calls.refused {
            self.last_admitted = self.last_admitted.max(end);
            if self.last_refusal.take_if(|(at, _)| *at <= end).is_some() {
                self.refusals = 0;
            }
        } else if let Some(code) = calls.code.filter(|_| end > self.last_admitted) {
            self.refusals = self.refusals.saturating_add(calls.refused);
            self.last_refusal = self.last_refusal.max(Some((end, code)));
        }
    }

    fn current_refusal(&self, now: Timestamp) -> Option<Code> {
        let (at, code) = self.last_refusal?;
        let is_recent = at.age(now) < limits::TRAFFIC_WINDOW_DEFAULT;
        // A caller may always have been allowed a few kinds of calls, and denied most.
        let is_as_ever = code == Code::AccessDenied
            && self.last_admitted == Timestamp::default()
            && self.last_served >= at;
        (is_recent && !is_as_ever && self.refusals >= limits::CALLER_REFUSALS_MIN).then_some(code)
    }
}

fn refused(callers: &BTreeMap<Caller, CallerRecord>, now: Timestamp) -> Option<RefusedCallers> {
    let (mut names, mut reasons, mut has_workload) = (Vec::new(), BTreeSet::new(), false);
    for (caller @ (_, identity), record) in callers {
        let Some(code) = record.current_refusal(now) else { continue };
        names.push(name_of(caller));
        reasons.insert(code.title());
        has_workload |= identity.as_ref().is_some_and(|it| it.as_workload().is_some());
    }
    let verbs = match names.len() {
        0 => return None,
        1 => "was served and is",
        _ => "were served and are",
    };
    let (names, reasons) = (abbreviate(&names, limits::CHECK_NAMES_MAX), Vec::from_iter(reasons));
    let text = format!("{names} {verbs} now refused: {}", reasons.join(", "));
    Some(RefusedCallers { text, has_workload })
}

/// The recent callers of a service that has lost its name. Their lookups fail, so no gateway sees
/// whether they still try. Edges need no export, and report their own missing backends.
fn cut_off(
    callers: &BTreeMap<Caller, CallerRecord>,
    service: Option<&CatalogService>,
    now: Timestamp,
) -> Option<RefusedCallers> {
    let verb = match service {
        Some(service) if service.clusters.values().any(|it| it.exported_by.is_some()) => {
            return None;
        }
        Some(_) => "exports",
        None => "has",
    };
    let recent = callers.iter().filter(|((_, identity), record)| {
        record.last_served.age(now) < limits::CALLER_CUT_OFF_TIME
            && !identity.as_ref().is_some_and(SpiffeId::is_edge_caller)
    });
    let names: Vec<String> = recent.map(|(caller, _)| name_of(caller)).collect();
    let listed = abbreviate(&names, limits::CHECK_NAMES_MAX);
    let text = format!("it recently served {listed}, and no cluster {verb} it any more");
    (!names.is_empty()).then_some(RefusedCallers { text, has_workload: false })
}

fn name_of((cluster, identity): &Caller) -> String {
    format!("{} in {cluster}", text::caller_name(identity.as_ref()))
}
