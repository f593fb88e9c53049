//! Checks that each service has healthy endpoints in every cluster that exports it.

use std::collections::BTreeMap;

use rialto_types::error::Code;
use rialto_types::id::ClusterName;
use rialto_types::object::Document;
use rialto_types::service::ServiceStatus;
use rialto_types::view::{self, services::ServiceRow};

use super::text::{self, endpoint_count, parse_status};
use super::{CheckOutcome, Level};

const SERVICES: &str = "services";

pub(super) fn check_services(services: &[Document], failing: &[ServiceRow]) -> Vec<CheckOutcome> {
    let mut findings = Vec::new();
    let mut exported = 0;
    let mut unknown: BTreeMap<ClusterName, usize> = BTreeMap::new();
    for service in services {
        let Some(status) = parse_status::<ServiceStatus>(service) else { continue };
        let name = text::object_name(service);
        let first_new = findings.len();
        for conflict in &status.conflicts {
            let finding =
                CheckOutcome::new(SERVICES, Level::Warning, format!("{name}: {conflict}"));
            let fix = "give its ports the same definition in every cluster";
            findings.push(finding.with_code(Code::DefinitionConflict).with_fix(fix));
        }
        let serving = ExportHealth::from_status(&status);
        exported += usize::from(!serving.is_empty());
        for cluster in &serving.unknown {
            *unknown.entry((*cluster).clone()).or_default() += 1;
        }
        findings.extend(serving.check(&name));
        // With no healthy endpoint, failing requests need no finding of their own.
        let row = failing.iter().find(|row| format!("{}/{}", row.namespace, row.name) == name);
        let is_dead = serving.healthy.is_empty() && !serving.dead.is_empty();
        findings.extend(row.filter(|_| !is_dead).and_then(|row| failing_requests(&name, row)));
        for finding in &mut findings[first_new..] {
            finding.subject = Some(format!("service {name}"));
        }
    }
    findings.extend(unknown.into_iter().map(|(cluster, count)| {
        let services = text::pluralize(count, "service", "services");
        let text = format!("{cluster}: endpoint health of {services} is unknown");
        CheckOutcome::new(SERVICES, Level::Skipped, text)
    }));
    if findings.is_empty() {
        let services = text::pluralize(services.len(), "service", "services");
        let text = match exported {
            0 => format!("{services}, none exported"),
            _ => format!(
                "{services}, {exported} exported, healthy in every cluster that exports them"
            ),
        };
        findings.push(CheckOutcome::new(SERVICES, Level::Good, text));
    }
    findings
}

/// Endpoints may pass their health checks and still fail their callers.
fn failing_requests(name: &str, row: &ServiceRow) -> Option<CheckOutcome> {
    let text = format!("{name}: {}", row.failing_requests.as_ref()?);
    let level = if row.level == view::Level::Failing { Level::Failed } else { Level::Warning };
    let fix = format!(
        "`rialto describe service {name}` shows its last changes and injected faults, \
         `rialto top` its callers"
    );
    Some(CheckOutcome::new(SERVICES, level, text).with_fix(fix))
}

/// The clusters that export a service, grouped by endpoint health.
#[derive(Default)]
struct ExportHealth<'a> {
    healthy: Vec<&'a ClusterName>,
    /// Clusters with no healthy endpoint, each with its number of endpoints.
    dead: Vec<(&'a ClusterName, u32)>,
    unknown: Vec<&'a ClusterName>,
}

impl<'a> ExportHealth<'a> {
    fn from_status(status: &'a ServiceStatus) -> Self {
        let mut serving = Self::default();
        for (cluster, inside) in status.clusters.iter().filter(|(_, inside)| inside.exported) {
            match endpoint_count(inside) {
                Some((0, total)) => serving.dead.push((cluster, total)),
                Some(_) => serving.healthy.push(cluster),
                None => serving.unknown.push(cluster),
            }
        }
        serving
    }

    fn is_empty(&self) -> bool {
        self.healthy.is_empty() && self.dead.is_empty() && self.unknown.is_empty()
    }

    fn check(&self, name: &str) -> Option<CheckOutcome> {
        let Self { healthy, dead, unknown } = self;
        if dead.is_empty() {
            return None;
        }
        let is_dead = healthy.is_empty() && unknown.is_empty();
        let (level, text) = if is_dead {
            (Level::Failed, format!("{name}: no healthy endpoint in any cluster"))
        } else {
            let dead = dead.iter().map(|(cluster, total)| format!("{cluster} (0 of {total})"));
            let dead = dead.collect::<Vec<_>>().join(", ");
            let others = match healthy.iter().map(|cluster| cluster.as_str()).collect::<Vec<_>>() {
                healthy if healthy.is_empty() => "whether others have one is unknown".to_owned(),
                healthy => format!("served by {}", healthy.join(", ")),
            };
            (Level::Warning, format!("{name}: no healthy endpoint in {dead}; {others}"))
        };
        let fix = format!("`rialto describe service {name}` says where it should run, and why not");
        let finding = CheckOutcome::new(SERVICES, level, text);
        Some(finding.with_code(Code::NoHealthyEndpoint).with_fix(fix))
    }
}
