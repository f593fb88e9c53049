//! Remembers the callers that each service has served, and finds those that are now refused. A
//! caller that was always refused shows only that a policy works.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use rialto_control::saturate::millis;
use rialto_control::traffic::{FlowSelector, MetricsWindow, WindowCursor};
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName, SpiffeId, Timestamp};
use rialto_types::ordered::CollectTree as _;
use rialto_types::text::abbreviate;
use rialto_types::traffic::TrafficCounts;
use rialto_types::view::services::ServiceRow;

use super::catalog::CatalogService;
use super::{Catalog, text};
use crate::limits;
use crate::past_callers::{PastCaller, PastCallers};

/// The callers that each service has served, as one control plane node has observed them.
#[derive(Debug, Clone, Default)]
pub struct CallerHistory {
    cursor: WindowCursor,
    services: BTreeMap<ServiceName, BTreeMap<Caller, CallerRecord>>,
    /// Recent denials of callers without an identity, whether or not any was ever served.
    unknown: BTreeMap<ServiceName, BTreeMap<ClusterName, UnknownDenials>>,
    /// When observation began, or when the memory ends.
    since: Option<Timestamp>,
}

const CUT_OFF_ENDING: &str = "it any more";

type Caller = (ClusterName, Option<SpiffeId>);

#[derive(Debug, Clone, Default)]
struct CallerRecord {
    last_served: Timestamp,
    /// The time between the last two reports in which it was served.
    last_pause: Duration,
    /// The other services that its calls were routed to, the most recent last.
    backends: Vec<ServiceName>,
    /// The end of the last report in which most of its calls were admitted.
    last_admitted: Timestamp,
    /// The refusals since then.
    refusals: u64,
    last_refusal: Option<(Timestamp, Code)>,
}

/// A series of denials of one cluster's unknown callers.
#[derive(Debug, Clone, Copy)]
struct UnknownDenials {
    first: Timestamp,
    last: Timestamp,
    count: u64,
}

/// The callers that one service has served, and that are now refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedCallers {
    pub(super) text: String,
    /// Whether one is a known workload. Unknown callers share an identity, as do an edge's clients,
    /// so those who are refused may not be those who were served.
    pub(super) has_workload: bool,
    /// They are refused because no cluster exports it, and no edge calls it instead.
    pub(super) is_unreachable: bool,
}

/// One caller's calls to one service in one report, whichever backend and cluster they went to.
#[derive(Debug, Default)]
struct ReportedCalls {
    served: u64,
    failed: u64,
    refused: u64,
    code: Option<Code>,
    backends: Vec<ServiceName>,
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
            let calls = report.entry((service.clone(), caller)).or_default();
            calls.add(&counts, flow.backend.filter(|backend| *backend != service));
        });
        self.record(report, report_end);
        self.cursor = cursor;
        self.forget(catalog, now);
        let problems = self.services.iter().filter_map(|(name, callers)| {
            let service = catalog.services.get(name);
            let problem = refused(callers, service, now)
                .or_else(|| lost_identity(callers, self.unknown.get(name)?, now))
                .or_else(|| cut_off(callers, service, now))?;
            Some((name.clone(), problem))
        });
        problems.collect_tree()
    }

    /// The callers of the services after `after`. Ends with the service that reaches `count`.
    pub fn past_callers(&self, after: Option<&ServiceName>, count: usize) -> PastCallers {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut past = PastCallers { since: self.since, services: BTreeMap::new() };
        let mut left = count;
        for (service, callers) in self.services.range::<ServiceName, _>((start, Bound::Unbounded)) {
            let callers = callers.iter().map(|((cluster, identity), record)| PastCaller {
                cluster: cluster.clone(),
                identity: identity.clone(),
                last_served: record.last_served,
                backends: record.backends.iter().cloned().collect(),
            });
            left = left.saturating_sub(callers.len());
            past.services.insert(service.clone(), callers.collect());
            if left == 0 {
                break;
            }
        }
        past
    }

    /// Adds what this node knew before a restart, or what another node knows.
    pub fn remember(&mut self, past: PastCallers) {
        self.since = self.since.into_iter().chain(past.since).min();
        for (service, callers) in past.services {
            let known = self.services.entry(service).or_default();
            for PastCaller { cluster, identity, last_served, backends } in callers {
                let record = known.entry((cluster, identity)).or_default();
                if last_served > record.last_served {
                    record.last_served = last_served;
                    record.add_backends(&backends);
                }
            }
        }
    }

    pub fn caller_count(&self) -> usize {
        self.services.values().map(BTreeMap::len).sum()
    }

    fn record(&mut self, report: BTreeMap<(ServiceName, Caller), ReportedCalls>, end: Timestamp) {
        for ((service, caller), calls) in report {
            if caller.1.is_none() && calls.code == Some(Code::AccessDenied) {
                let clusters = self.unknown.entry(service.clone()).or_default();
                let denials = clusters.entry(caller.0.clone()).or_insert(UnknownDenials::at(end));
                denials.add(calls.refused, end);
            }
            let callers = self.services.entry(service).or_default();
            if calls.served > 0 || callers.contains_key(&caller) {
                callers.entry(caller).or_default().add(&calls, end);
            }
        }
    }

    /// Drops old callers. Over a limit, those of deleted services go first, then the longest idle.
    fn forget(&mut self, catalog: &Catalog, now: Timestamp) {
        let horizon = now.unix_ms.saturating_sub(millis(limits::CALLER_MEMORY));
        self.since = Some(self.since.unwrap_or(now).max(Timestamp::from_unix_ms(horizon)));
        for callers in self.services.values_mut() {
            callers.retain(|_, record| record.last_served.age(now) < limits::CALLER_MEMORY);
            let excess = callers.len().saturating_sub(limits::CALLERS_PER_SERVICE_MAX);
            let all = callers.iter().map(|(caller, record)| (record.last_served, caller.clone()));
            for (_, caller) in smallest(all, excess) {
                callers.remove(&caller);
            }
        }
        let excess = self.caller_count().saturating_sub(limits::CALLERS_MAX);
        let all = self.services.iter().flat_map(|(service, callers)| {
            let exists = catalog.services.contains_key(service);
            callers.iter().map(move |(caller, it)| (exists, it.last_served, service, caller))
        });
        let dropped = smallest(all, excess).into_iter();
        let dropped: Vec<_> = dropped.map(|it| (it.0, it.1, it.2.clone(), it.3.clone())).collect();
        for (exists, last_served, service, caller) in dropped {
            self.since = self.since.max(exists.then_some(last_served));
            self.services.entry(service).or_default().remove(&caller);
        }
        self.services.retain(|_, callers| !callers.is_empty());
        self.unknown.retain(|_, clusters| {
            clusters.retain(|_, it| it.last.age(now) < limits::CALLER_DENIALS_MEMORY);
            !clusters.is_empty()
        });
    }
}

/// The `count` smallest of more than `count` items, in any order.
fn smallest<T: Ord>(all: impl Iterator<Item = T>, count: usize) -> Vec<T> {
    if count == 0 {
        return Vec::new();
    }
    let mut all: Vec<T> = all.collect();
    all.select_nth_unstable(count);
    all.truncate(count);
    all
}

impl ReportedCalls {
    fn add(&mut self, counts: &TrafficCounts, backend: Option<&ServiceName>) {
        // A connection is counted when it closes, but its bytes show earlier that it is served.
        let open = u64::from(counts.requests == 0 && counts.bytes_to_client > 0);
        let served = counts.requests.saturating_sub(counts.refused).saturating_sub(counts.errors);
        self.served = self.served.saturating_add(served.max(open));
        self.backends.extend(backend.filter(|_| served.max(open) > 0).cloned());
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

impl UnknownDenials {
    fn at(time: Timestamp) -> Self {
        Self { first: time, last: time, count: 0 }
    }

    fn add(&mut self, count: u64, end: Timestamp) {
        if self.last.age(end) >= limits::CALLER_DENIALS_MEMORY {
            *self = Self::at(end);
        }
        (self.first, self.last) = (self.first.min(end), self.last.max(end));
        self.count = self.count.saturating_add(count);
    }

    /// Whether the denials began when the caller's calls ended, and have gone on without it since.
    fn replace(&self, caller: &CallerRecord, now: Timestamp) -> bool {
        let last_call = caller.last_served.max(caller.last_admitted);
        let usual_pause = caller.last_pause.saturating_mul(limits::CALLER_QUIET_PAUSES);
        self.count >= limits::CALLER_REFUSALS_MIN
            && self.last.age(now) < limits::TRAFFIC_WINDOW_DEFAULT
            && caller.last_served.age(now) < limits::CALLER_SERVED_TIME
            && caller.last_served.age(self.first) <= limits::CALLER_HANDOVER_TIME
            && self.first.age(last_call) <= limits::CALLER_HANDOVER_OVERLAP
            && last_call.age(self.last) >= usual_pause.max(limits::CALLER_QUIET_TIME)
    }
}

impl CallerRecord {
    /// The reports of different gateways come in any order.
    fn add(&mut self, calls: &ReportedCalls, end: Timestamp) {
        if calls.served > 0 {
            if self.last_served != Timestamp::default() && end > self.last_served {
                self.last_pause = self.last_served.age(end);
            }
            self.last_served = self.last_served.max(end);
            self.add_backends(&calls.backends);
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

    fn add_backends<'a>(&mut self, backends: impl IntoIterator<Item = &'a ServiceName>) {
        for backend in backends {
            self.backends.retain(|known| known != backend);
            self.backends.push(backend.clone());
        }
        self.backends.drain(..self.backends.len().saturating_sub(limits::CALLER_BACKENDS_MAX));
    }

    fn current_refusal(&self, now: Timestamp) -> Option<Code> {
        let (at, code) = self.last_refusal?;
        let is_recent = at.age(now) < limits::TRAFFIC_WINDOW_DEFAULT
            && self.last_served.age(now) < limits::CALLER_SERVED_TIME;
        // A caller may always have been allowed a few kinds of calls, and denied most.
        let is_as_ever = code == Code::AccessDenied
            && self.last_admitted == Timestamp::default()
            && self.last_served >= at;
        (is_recent && !is_as_ever && self.refusals >= limits::CALLER_REFUSALS_MIN).then_some(code)
    }
}

fn is_exported(service: &CatalogService) -> bool {
    service.clusters.values().any(|it| it.exported_by.is_some())
}

fn refused(
    callers: &BTreeMap<Caller, CallerRecord>,
    service: Option<&CatalogService>,
    now: Timestamp,
) -> Option<RefusedCallers> {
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
    let serves_edge = callers.iter().any(|((_, identity), record)| {
        identity.as_ref().is_some_and(SpiffeId::is_edge_caller)
            && record.last_served.age(now) < limits::TRAFFIC_WINDOW_DEFAULT
    });
    let is_unreachable = reasons.contains(Code::NotExported.title())
        && !service.is_some_and(is_exported)
        && !serves_edge;
    let (names, reasons) = (abbreviate(&names, limits::CHECK_NAMES_MAX), Vec::from_iter(reasons));
    let text = format!("{names} {verbs} now refused: {}", reasons.join(", "));
    Some(RefusedCallers { text, has_workload, is_unreachable })
}

/// The workloads whose calls seem to go on without their identity. Reports have no addresses, so
/// only the timing connects the two.
fn lost_identity(
    callers: &BTreeMap<Caller, CallerRecord>,
    unknown: &BTreeMap<ClusterName, UnknownDenials>,
    now: Timestamp,
) -> Option<RefusedCallers> {
    let lost = callers.iter().filter(|((cluster, identity), record)| {
        identity.as_ref().is_some_and(|it| it.as_workload().is_some())
            && unknown.get(cluster).is_some_and(|denials| denials.replace(record, now))
    });
    let names: Vec<String> = lost.map(|(caller, _)| name_of(caller)).collect();
    let (whose, were) = match names.len() {
        0 => return None,
        1 => ("its", "it was"),
        _ => ("their", "they were"),
    };
    let text = format!(
        "{} may have lost {whose} identity: {were} served until unknown callers there began to be \
         refused",
        abbreviate(&names, limits::CHECK_NAMES_MAX)
    );
    Some(RefusedCallers { text, has_workload: false, is_unreachable: false })
}

/// The recent callers of a service that has lost its name. Their lookups fail, so no gateway sees
/// whether they still try. Edges need no export, and report their own missing backends.
fn cut_off(
    callers: &BTreeMap<Caller, CallerRecord>,
    service: Option<&CatalogService>,
    now: Timestamp,
) -> Option<RefusedCallers> {
    let verb = match service {
        Some(service) if is_exported(service) => return None,
        Some(_) => "exports",
        None => "has",
    };
    let recent = callers.iter().filter(|((_, identity), record)| {
        record.last_served.age(now) < limits::CALLER_CUT_OFF_TIME
            && !identity.as_ref().is_some_and(SpiffeId::is_edge_caller)
    });
    let names: Vec<String> = recent.map(|(caller, _)| name_of(caller)).collect();
    let listed = abbreviate(&names, limits::CHECK_NAMES_MAX);
    let text = format!("it recently served {listed}, and no cluster {verb} {CUT_OFF_ENDING}");
    (!names.is_empty()).then_some(RefusedCallers {
        text,
        has_workload: false,
        is_unreachable: false,
    })
}

/// What to do if a service's callers are refused or cut off because it has lost its last export.
pub(crate) fn export_fix(row: &ServiceRow) -> Option<String> {
    // A row has the reason only as the text of `refused` or `cut_off`. A policy may refuse an edge.
    let text = row.refused_callers.as_ref()?;
    let is_reason = text.contains(Code::NotExported.title()) || text.ends_with(CUT_OFF_ENDING);
    if !is_reason || row.clusters.is_empty() || row.clusters.iter().any(|it| it.exported) {
        return None;
    }
    let clusters: Vec<String> = row.clusters.iter().map(|it| it.name.to_string()).collect();
    Some(format!(
        "export it in {}, with a ServiceExport or with `export: true` in a fleet's registry file; \
         `rialto history --all` shows when the export ended",
        abbreviate(&clusters, limits::CHECK_NAMES_MAX)
    ))
}

fn name_of((cluster, identity): &Caller) -> String {
    format!("{} in {cluster}", text::caller_name(identity.as_ref()))
}

#[cfg(test)]
mod tests;
