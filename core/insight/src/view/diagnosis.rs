//! Finds the probable causes of a service's problems in the rest of its page.

use std::collections::BTreeSet;

use rialto_control::saturate::millis;
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, Revision, ServiceName};
use rialto_types::ordered::SharedSort as _;
use rialto_types::text::abbreviate;
use rialto_types::traffic::Rates;
use rialto_types::view::diagnosis::{
    DependencyLine, ProbableCause, ServiceTopic, StatusClass, StatusLine,
};
use rialto_types::view::service::{BackendView, ServicePage};
use rialto_types::view::services::ServiceInClusterCell;
use rialto_types::view::{Level, Ref};

use super::caller_history::export_fix;
use super::level::{CallCounts, needs_attention};
use super::route_settings::TIMEOUT;
use super::statuses::CodedLine;
use super::{FederationView, text};
use crate::limits;

impl FederationView {
    /// From the infrastructure up to the statuses, which are often only its symptoms.
    pub(super) fn probable_causes(
        &self,
        service: &ServiceName,
        page: &ServicePage,
        statuses: &[CodedLine],
    ) -> Vec<ProbableCause> {
        let cells = page.row.clusters.iter().filter(|cell| needs_attention(cell.level));
        let mut backends: Vec<&BackendView> =
            page.routes.iter().flat_map(|it| &it.backends).collect();
        backends.retain(|it| it.weight > 0 && it.service != *service);
        backends.shared_sort_by(|a, b| a.service.cmp(&b.service));
        backends.dedup_by(|a, b| a.service == b.service);
        let by_status = status_causes(page, statuses);
        let groups: [Vec<ProbableCause>; 7] = [
            cells.filter_map(|cell| self.cluster_cause(service, cell)).collect(),
            self.link_causes(page),
            backends.into_iter().filter_map(|it| self.backend_cause(it)).collect(),
            page.dependencies.iter().filter_map(dependency_cause).collect(),
            identity_cause(service, page, &by_status).into_iter().collect(),
            by_status.into_iter().map(|(cause, _)| cause).collect(),
            latency_cause(page).into_iter().collect(),
        ];
        groups.into_iter().flat_map(|it| it.into_iter().take(limits::VIEW_CAUSES_MAX)).collect()
    }

    fn cluster_cause(
        &self,
        service: &ServiceName,
        cell: &ServiceInClusterCell,
    ) -> Option<ProbableCause> {
        let name = &cell.name;
        let lacking = cell.healthy.zip(cell.total).filter(|it| it.0 < it.1 || it.1 == 0);
        if let Some((healthy, total)) = lacking.filter(|_| self.is_agent_connected(name)) {
            let text = match total {
                0 => format!("it has no endpoint in {name}"),
                _ => format!("{healthy} of {total} endpoints in {name} are healthy"),
            };
            return Some(ProbableCause {
                detail: self.unhealthy_reason(service, name).map(Into::into),
                topic: Some(ServiceTopic::Endpoints),
                ..cause(if healthy == 0 { Level::Failing } else { Level::Degraded }, text)
            });
        }
        let (level, text) = self.component_health.get(name).filter(|it| needs_attention(it.0))?;
        let subject = Some(Ref::cluster(name));
        Some(ProbableCause { subject, ..cause(*level, format!("cluster {name}: {text}")) })
    }

    /// Lost packets on the links that its calls take, and missing links that they would need.
    fn link_causes(&self, page: &ServicePage) -> Vec<ProbableCause> {
        let flows = &page.traffic.flows;
        let is_unhealthy = needs_attention(page.row.level);
        if !is_unhealthy && flows.iter().all(|it| it.to.as_ref().is_none_or(|to| *to == it.from)) {
            return Vec::new();
        }
        let exports =
            |name: &ClusterName| page.row.clusters.iter().any(|it| it.exported && it.name == *name);
        let found = self.links().into_iter().filter_map(|link| {
            let (from, to) = (&link.from, &link.to);
            let is_used = flows.iter().any(|it| it.from == *from && it.to.as_ref() == Some(to));
            let is_needed = is_unhealthy && exports(to) && flows.iter().any(|it| it.from == *from);
            let is_down = link.level == Level::Failing && link.round_trip_ms.is_none();
            let loss = link.loss_share.filter(|it| *it >= limits::VIEW_DEGRADED_LOSS_SHARE);
            let found = if is_down && (is_used || is_needed) {
                cause(Level::Failing, format!("{from} has no connection to {to}"))
            } else {
                let loss = text::percent(loss.filter(|_| is_used)?);
                cause(
                    Level::Degraded,
                    format!("the link from {from} to {to} loses {loss} of packets"),
                )
            };
            Some(ProbableCause { subject: Some(Ref::cluster(from)), ..found })
        });
        found.collect()
    }

    fn backend_cause(&self, backend: &BackendView) -> Option<ProbableCause> {
        let name = &backend.service.name;
        let row = self.rows.get(&backend.service).filter(|_| backend.subset.is_none());
        let is_served = row.is_some_and(|it| it.clusters.iter().any(|cell| cell.exported));
        let errors = CallCounts::from_rates(backend.rates.as_ref()).error_level();
        let (level, problem) = match (&backend.subset, errors) {
            (Some(_), _) if backend.level == Level::Failing => {
                (Level::Failing, "no healthy endpoint has the subset's labels".into())
            }
            (None, _) if !is_served => (Level::Failing, "no cluster exports it".into()),
            _ if needs_attention(backend.level) && row.is_some() => {
                (backend.level, row?.text.clone())
            }
            (_, errors) => errors?,
        };
        Some(ProbableCause {
            subject: backend.subset.clone().or_else(|| row.map(|_| Ref::service(&backend.service))),
            topic: Some(ServiceTopic::Routing),
            ..cause(level, format!("backend {name}: {problem}"))
        })
    }
}

/// The change that was made just before the service became unhealthy, if it can be the cause.
pub(super) fn suspect_change(page: &ServicePage) -> Option<Revision> {
    let is_unhealthy = matches!(page.row.level, Level::Failing | Level::Degraded);
    let since_ms = page.since_ms.filter(|_| is_unhealthy)?;
    let just_before = since_ms..=since_ms.saturating_add(millis(limits::VIEW_SUSPECT_CHANGE_TIME));
    // Routes and policies cannot fail a health check. Only the agent's registry can.
    let lacks_endpoints = page.row.refused_callers.is_none()
        && page.row.clusters.iter().any(|it| it.exported && it.healthy < it.total);
    let mut changes = page.changes.iter().filter(|it| it.refused.is_none());
    let found =
        changes.find(|it| just_before.contains(&it.age_ms) && (it.automatic || !lacks_endpoints));
    found.map(|change| change.revision)
}

fn dependency_cause(line: &DependencyLine) -> Option<ProbableCause> {
    let Rates { requests, refused, .. } = *line.rates.as_ref()?;
    let refusals = CallCounts { requests, errors: refused }.error_level();
    let refusals = refusals.filter(|(level, _)| *level == Level::Failing);
    let refusals =
        refusals.map(|(level, _)| (level, format!("{refused} of {requests} are refused")));
    let (level, problem) =
        CallCounts::from_rates(line.rates.as_ref()).error_level().or(refusals)?;
    Some(ProbableCause {
        detail: (needs_attention(line.level) && line.text != problem).then(|| line.text.clone()),
        subject: Some(Ref::service(&line.service)),
        ..cause(level, format!("its calls to {}: {problem}", line.service))
    })
}

/// A cause, and the error code of the gateway that ended its calls.
type CodedCause = (ProbableCause, Option<Code>);

/// Explains the denials of callers without an identity, if denials are among the causes.
fn identity_cause(
    service: &ServiceName,
    page: &ServicePage,
    by_status: &[CodedCause],
) -> Option<ProbableCause> {
    let (denials, _) = by_status.iter().find(|(_, code)| *code == Some(Code::AccessDenied))?;
    let denied = page.refusals.iter().filter(|it| it.code == Code::AccessDenied);
    let unknown = denied.filter(|it| it.identity.is_none());
    let clusters: BTreeSet<String> = unknown.map(|it| it.cluster.to_string()).collect();
    let agents = match clusters.len() {
        0 => return None,
        1 => "its agent does",
        _ => "their agents do",
    };
    let clusters = abbreviate(&Vec::from_iter(clusters), limits::CHECK_NAMES_MAX);
    let text = format!("callers in {clusters} have no identity: {agents} not know their address");
    let detail = format!(
        "`rialto tap {service} --status refused` shows the address; in a fleet, list it under \
         `callers` in the registry file; in Kubernetes, check that the pod's address is not \
         translated and that the pod is not on the host network"
    );
    let topic = Some(ServiceTopic::Callers);
    Some(ProbableCause { detail: Some(detail), topic, ..cause(denials.level, text) })
}

/// ` (books/cart in east)`: who got the code, the most frequent first. Empty for failures.
fn refused_names(page: &ServicePage, code: Option<Code>) -> String {
    let refusals = page.refusals.iter().filter(|it| Some(it.code) == code);
    let names: Vec<String> = refusals.map(|it| it.text.clone()).collect();
    if names.is_empty() {
        return String::new();
    }
    format!(" ({})", abbreviate(&names, limits::CHECK_NAMES_MAX))
}

fn status_causes(page: &ServicePage, statuses: &[CodedLine]) -> Vec<CodedCause> {
    let requests = statuses.iter().fold(0, |sum: u64, (line, _)| sum.saturating_add(line.count));
    let mut lines: Vec<&CodedLine> = statuses.iter().filter(|it| it.0.count > 0).collect();
    lines.shared_sort_by_key(|(line, _)| std::cmp::Reverse(line.count));
    let found = lines.into_iter().filter_map(|(line, code)| {
        let level = CallCounts { requests, errors: line.count }.error_level().map(|it| it.0);
        // Some 4xx responses and denied callers are normal.
        let if_most = level.filter(|it| *it == Level::Failing).map(|_| Level::Degraded);
        let level = match line.class {
            StatusClass::Success | StatusClass::Redirect => None,
            StatusClass::Error => level,
            StatusClass::Refused if *code == Some(Code::RequestMalformed) => if_most,
            StatusClass::Refused if page.row.refused_callers.is_some() => Some(page.row.level),
            StatusClass::Refused if *code == Some(Code::LimitReached) => level,
            StatusClass::Refused | StatusClass::ClientError => if_most,
        };
        Some((status_cause(page, level?, line, *code), *code))
    });
    found.collect()
}

/// Names the setting that makes gateways end calls with this code.
fn status_cause(
    page: &ServicePage,
    level: Level,
    line: &StatusLine,
    code: Option<Code>,
) -> ProbableCause {
    let StatusLine { label, text, share, .. } = line;
    let (share, who) = (text::percent(*share), refused_names(page, code));
    let plain = cause(level, format!("{share} of calls get {label}: {text}{who}"));
    let section = |fields: &[&str]| {
        let mut set = page.policies.iter().filter(|it| it.source.is_some());
        let found = set.find(|it| fields.contains(&it.field.as_str()));
        let detail = found.map(|it| format!("{}: {}", it.title, it.settings.join("; ")));
        (detail, found.and_then(|it| it.source.clone()), Some(ServiceTopic::Policies))
    };
    let (detail, subject, topic) = match code {
        Some(Code::LimitReached) => section(&["limits"]),
        Some(Code::Overloaded) => section(&["breaker", "adaptive", "capacity"]),
        Some(Code::FaultOnDemand) => {
            let fault = page.faults.first();
            (fault.map(|it| it.text.clone()), fault.map(|it| it.policy.clone()), None)
        }
        Some(Code::AccessDenied | Code::JwtRequired | Code::PolicyUnreadable) => {
            let enforced = Vec::from_iter(page.access.policies.iter().filter(|it| !it.audit));
            let only = enforced.first().filter(|_| enforced.len() == 1);
            let subject = only.map(|it| it.subject.clone());
            // The reader may not see the policies, and the summary would then be that of none.
            let detail = enforced.first().map(|_| page.access.text.clone());
            (detail, subject, Some(ServiceTopic::Policies))
        }
        Some(Code::FilterFailed) => {
            let only = page.filters.first().filter(|_| page.filters.len() == 1);
            let detail = only.map(|it| format!("filter {} from {}", it.name, it.url));
            (detail, only.map(|it| it.policy.clone()), Some(ServiceTopic::Policies))
        }
        Some(Code::UpstreamTimeout) => {
            let timeouts = page.routes.iter().flat_map(|route| {
                let settings = route.settings.iter().filter(|it| it.starts_with(TIMEOUT));
                settings.filter_map(|it| Some(format!("{}: {it}", route.source.as_ref()?)))
            });
            let detail = timeouts.take(2).reduce(|all, next| format!("{all}; {next}"));
            (detail, None, Some(ServiceTopic::Routing))
        }
        Some(Code::NotExported) => (export_fix(&page.row), None, Some(ServiceTopic::Routing)),
        Some(Code::RouteWithoutBackend | Code::RouteUnmatched) => {
            (None, None, Some(ServiceTopic::Routing))
        }
        Some(Code::NoHealthyEndpoint | Code::UpstreamFailed) => {
            (None, None, Some(ServiceTopic::Endpoints))
        }
        Some(_) | None => (None, None, Some(ServiceTopic::Callers)),
    };
    ProbableCause { detail, subject, topic, ..plain }
}

/// Compares the last steps of the series with its faster ones, and names what the time may go to.
fn latency_cause(page: &ServicePage) -> Option<ProbableCause> {
    let steps = &page.traffic.series.p95_ms;
    let quantile = |steps: &[Option<f64>], divisor: usize| {
        let mut known: Vec<f64> = steps.iter().flatten().copied().collect();
        known.shared_sort_by(f64::total_cmp);
        known.get(known.len() / divisor).copied().filter(|_| known.len() > 2)
    };
    let (earlier, recent) = steps.split_at(steps.len().checked_sub(limits::VIEW_SLOW_STEPS)?);
    let (before, now) = (quantile(earlier, 4)?, quantile(recent, 2)?);
    if now < before * limits::VIEW_SLOW_FACTOR || now < before + limits::VIEW_SLOW_RISE_MS {
        return None;
    }
    let slow = |rates: &Option<Rates>| rates.as_ref()?.p95_ms.filter(|ms| *ms >= now / 2.0);
    let fault = page.faults.first().map(|it| (it.text.clone(), it.policy.clone()));
    let dependencies = page.dependencies.iter().filter_map(|it| {
        let ms = slow(&it.rates)?;
        let text = format!("its calls to {} take {ms:.0} ms", it.service);
        Some((ms, (text, Ref::service(&it.service))))
    });
    let flows = page.traffic.flows.iter().filter_map(|it| {
        let (to, ms) = (it.to.as_ref()?, slow(&it.rates)?);
        Some((ms, (format!("calls from {} to {to} take {ms:.0} ms", it.from), Ref::cluster(to))))
    });
    let (detail, subject) = fault.or(slowest(dependencies)).or(slowest(flows)).unzip();
    let text = format!("latency p95 rose from {before:.0} ms to {now:.0} ms");
    Some(ProbableCause { detail, subject, ..cause(Level::Degraded, text) })
}

fn slowest<T>(timed: impl Iterator<Item = (f64, T)>) -> Option<T> {
    timed.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, item)| item)
}

fn cause(level: Level, text: String) -> ProbableCause {
    ProbableCause { level, text, detail: None, subject: None, topic: None }
}
