//! Checks that each service has healthy endpoints and a gateway in every cluster that exports it.

use std::collections::BTreeMap;

use rialto_control::liveness::{GatewayPresence, GatewaysByCluster};
use rialto_types::error::Code;
use rialto_types::finding::FindingOwner;
use rialto_types::id::ClusterName;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::service::ServiceStatus;
use rialto_types::text::abbreviate;
use rialto_types::view::{self, services::ServiceRow};

use super::text::{self, endpoint_count};
use super::{CheckOutcome, CheckedService, Level};
use crate::limits;
use crate::view::{export_fix, needs_attention};

const SERVICES: &str = "services";

pub(super) fn check_services(
    services: &[CheckedService],
    rows: &[ServiceRow],
    gateways: &GatewaysByCluster,
) -> Vec<CheckOutcome> {
    let mut findings = Vec::new();
    let mut failing: BTreeMap<String, &ServiceRow> =
        rows.iter().map(|row| (format!("{}/{}", row.namespace, row.name), row)).collect_tree();
    let mut exported = 0;
    let mut unknown: BTreeMap<ClusterName, usize> = BTreeMap::new();
    let mut without_gateway: BTreeMap<ClusterName, GatewayImpact> = BTreeMap::new();
    for CheckedService { name, status, .. } in services {
        let first_new = findings.len();
        for conflict in &status.conflicts {
            let finding =
                CheckOutcome::new(SERVICES, Level::Warning, format!("{name}: {conflict}"))
                    .with_cause("conflicting definitions");
            let fix = "give its ports the same definition in every cluster";
            findings.push(finding.with_code(Code::DefinitionConflict).with_fix(fix));
        }
        let serving = ExportHealth::from_status(status, gateways);
        let is_pinned = status.stateful.pinning.is_some();
        exported += usize::from(!serving.is_empty());
        for cluster in &serving.unknown {
            *unknown.entry((*cluster).clone()).or_default() += 1;
        }
        for cluster in serving.no_gateway.iter().chain(&serving.unconfirmed) {
            let impact = without_gateway.entry((*cluster).clone()).or_default();
            impact.services += 1;
            impact.unserved += usize::from(is_pinned || !serving.may_be_served());
        }
        findings.extend(serving.check(name, status).or_else(|| stranded(name, status)));
        // With no healthy endpoint, failing requests need no finding of their own.
        let row = failing.remove(name);
        let is_dead = serving.healthy.is_empty() && !serving.dead.is_empty();
        findings.extend(row.filter(|_| !is_dead).and_then(|row| failing_requests(name, row)));
        findings.extend(row.and_then(|row| refused_callers(name, row)));
        for finding in &mut findings[first_new..] {
            finding.subject.get_or_insert_with(|| format!("service {name}"));
            finding.owner = name.parse().ok().map(FindingOwner::Service);
        }
    }
    // The remaining services no longer exist.
    findings.extend(failing.iter().filter_map(|(name, row)| refused_callers(name, row)));
    findings.extend(unknown.into_iter().map(|(cluster, count)| {
        let services = text::pluralize(count, "service", "services");
        let text = format!("{cluster}: endpoint health of {services} is unknown");
        CheckOutcome::new(SERVICES, Level::Skipped, text)
    }));
    findings.extend(without_gateway.iter().map(|(cluster, impact)| {
        impact.check(cluster, gateways.get(cluster) == Some(&GatewayPresence::Missing))
    }));
    if findings.is_empty() {
        findings.push(summary(services.len(), exported, rows));
    }
    findings
}

/// Calls no service healthy that the views do not. What is left to say here needs no warning of its
/// own: calls still succeed, or an agent's finding names the cause.
fn summary(count: usize, exported: usize, rows: &[ServiceRow]) -> CheckOutcome {
    let services = text::pluralize(count, "service", "services");
    let unhealthy = rows.iter().filter(|row| needs_attention(row.level));
    let unhealthy = unhealthy.map(|row| format!("{}/{} ({})", row.namespace, row.name, row.text));
    let unhealthy = abbreviate(&unhealthy.collect::<Vec<_>>(), limits::CHECK_NAMES_MAX);
    let text = match exported {
        _ if !unhealthy.is_empty() => format!("{exported} exported; not healthy: {unhealthy}"),
        0 => "none exported".into(),
        _ => format!("{exported} exported, healthy in every cluster that exports them"),
    };
    let level = if unhealthy.is_empty() { Level::Good } else { Level::Skipped };
    CheckOutcome::new(SERVICES, level, format!("{services}, {text}"))
}

fn stranded(name: &str, status: &ServiceStatus) -> Option<CheckOutcome> {
    let mut exporters = status.clusters.values().filter(|it| it.exported).peekable();
    if exporters.peek().is_none() || exporters.any(|it| !it.excluded) {
        return None;
    }
    let text = format!("{name}: no allowed cluster exports it; {}", status.boundaries.join("; "));
    let finding = CheckOutcome::new(SERVICES, Level::Failed, text).with_cause("no allowed cluster");
    Some(finding.with_code(Code::NoHealthyEndpoint).with_fix("export it in an allowed cluster"))
}

/// Endpoints may pass their health checks and still fail their callers.
fn failing_requests(name: &str, row: &ServiceRow) -> Option<CheckOutcome> {
    let text = format!("{name}: {}", row.failing_requests.as_ref()?);
    let fix = causes_fix(name);
    Some(CheckOutcome::new(SERVICES, level_of(row), text).with_cause("requests fail").with_fix(fix))
}

fn causes_fix(name: &str) -> String {
    format!(
        "`rialto describe service {name}` shows the probable causes, \
         `rialto tap {name} --status error` the calls"
    )
}

fn refused_callers(name: &str, row: &ServiceRow) -> Option<CheckOutcome> {
    let text = format!("{name}: {}", row.refused_callers.as_ref()?);
    let fix = if row.clusters.is_empty() {
        let minutes = limits::CALLER_CUT_OFF_TIME.as_secs() / 60;
        format!("restore it if they need it; this ends {minutes} minutes after their last call")
    } else {
        export_fix(row).unwrap_or_else(|| {
            format!("{}; if the refusal is intended, stop the caller", causes_fix(name))
        })
    };
    let owner = FindingOwner::Service(name.parse().ok()?);
    let finding = CheckOutcome::new(SERVICES, level_of(row), text).with_fix(fix).with_owner(owner);
    Some(finding.with_subject(format!("callers of {name}")).with_cause("callers are refused"))
}

fn level_of(row: &ServiceRow) -> Level {
    if row.level == view::Level::Failing { Level::Failed } else { Level::Warning }
}

/// The services with healthy endpoints in a cluster that has no connected gateway.
#[derive(Default)]
struct GatewayImpact {
    services: usize,
    /// Those that no other cluster can serve.
    unserved: usize,
}

impl GatewayImpact {
    fn check(&self, cluster: &ClusterName, is_missing: bool) -> CheckOutcome {
        let services = text::pluralize(self.services, "service", "services");
        if !is_missing {
            let text = format!(
                "{cluster}: no gateway is connected to the control plane, so {services} may be \
                 unreachable there"
            );
            return CheckOutcome::new(SERVICES, Level::Skipped, text);
        }
        let text = format!("{cluster}: no gateway, so {services} cannot be reached there");
        let (level, text) = match self.unserved {
            0 => (Level::Warning, text),
            unserved => (Level::Failed, format!("{text}; no other cluster serves {unserved}")),
        };
        CheckOutcome::new(SERVICES, level, text)
            .with_subject(format!("services of {cluster}"))
            .with_code(Code::NoHealthyEndpoint)
            .with_fix(format!("start `rialto gateway` in {cluster}"))
    }
}

/// The clusters that export a service, grouped by endpoint health.
#[derive(Default)]
struct ExportHealth<'a> {
    healthy: Vec<&'a ClusterName>,
    /// Clusters with no healthy endpoint, each with its number of endpoints.
    dead: Vec<(&'a ClusterName, u32)>,
    unknown: Vec<&'a ClusterName>,
    /// Clusters with healthy endpoints, whose gateways are [`GatewayPresence::Missing`].
    no_gateway: Vec<&'a ClusterName>,
    /// Clusters with healthy endpoints, whose gateways are [`GatewayPresence::Unconfirmed`].
    unconfirmed: Vec<&'a ClusterName>,
}

impl<'a> ExportHealth<'a> {
    fn from_status(status: &'a ServiceStatus, gateways: &GatewaysByCluster) -> Self {
        let mut serving = Self::default();
        for (cluster, inside) in
            status.clusters.iter().filter(|(_, it)| it.exported && !it.excluded)
        {
            match endpoint_count(inside) {
                Some((0, total)) => serving.dead.push((cluster, total)),
                Some(_) => match gateways.get(cluster) {
                    Some(GatewayPresence::Missing) => serving.no_gateway.push(cluster),
                    Some(GatewayPresence::Unconfirmed) => serving.unconfirmed.push(cluster),
                    Some(GatewayPresence::Connected) | None => serving.healthy.push(cluster),
                },
                None => serving.unknown.push(cluster),
            }
        }
        serving
    }

    fn is_empty(&self) -> bool {
        !self.may_be_served() && self.dead.is_empty() && self.no_gateway.is_empty()
    }

    fn may_be_served(&self) -> bool {
        !(self.healthy.is_empty() && self.unknown.is_empty() && self.unconfirmed.is_empty())
    }

    fn check(&self, name: &str, status: &ServiceStatus) -> Option<CheckOutcome> {
        let is_pinned = status.stateful.pinning.is_some();
        let Self { healthy, dead, unknown, no_gateway, .. } = self;
        if dead.is_empty() {
            return None;
        }
        let is_dead = !self.may_be_served() && no_gateway.is_empty();
        let (level, text) = if is_dead {
            (Level::Failed, format!("{name}: no healthy endpoint in any cluster"))
        } else {
            let dead = dead.iter().map(|(cluster, total)| format!("{cluster} (0 of {total})"));
            let dead = dead.collect::<Vec<_>>().join(", ");
            let others = match healthy.iter().map(|cluster| cluster.as_str()).collect::<Vec<_>>() {
                _ if is_pinned => "failover is disabled".to_owned(),
                healthy if !healthy.is_empty() => format!("served by {}", healthy.join(", ")),
                _ if unknown.is_empty() => "the others have no connected gateway".to_owned(),
                _ => "whether others have one is unknown".to_owned(),
            };
            let level = if is_pinned { Level::Failed } else { Level::Warning };
            (level, format!("{name}: no healthy endpoint in {dead}; {others}"))
        };
        let text = status.boundaries.iter().fold(text, |text, it| format!("{text}; {it}"));
        let fix = format!("`rialto describe service {name}` says where it should run, and why not");
        let clusters: Vec<&str> = dead.iter().map(|(cluster, _)| cluster.as_str()).collect();
        let cause = format!("no healthy endpoint in {}", clusters.join(", "));
        let finding = CheckOutcome::new(SERVICES, level, text).with_cause(cause);
        Some(finding.with_code(Code::NoHealthyEndpoint).with_fix(fix))
    }
}
