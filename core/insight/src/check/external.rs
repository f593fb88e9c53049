//! Checks that the egress clusters of each ExternalService have taken it up.

use std::collections::BTreeMap;

use rialto_types::object::{Document, Kind, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::service::ServiceStatus;

use super::rules::of_kind;
use super::{CheckOutcome, CheckedService, Level, text};

const EXTERNAL: &str = "external services";

pub(super) fn check_external(
    objects: &[Document],
    services: &[CheckedService],
) -> Vec<CheckOutcome> {
    let externals: Vec<_> = of_kind(objects, Kind::ExternalService).collect();
    if externals.is_empty() {
        return Vec::new();
    }
    let by_name: BTreeMap<&str, &ServiceStatus> =
        services.iter().map(|service| (service.name.as_str(), &service.status)).collect_tree();
    let mut findings = Vec::new();
    for (document, spec) in &externals {
        let Spec::ExternalService(spec) = spec else { continue };
        let status = by_name.get(spec.service.to_string().as_str());
        let reporting = status.map(|status| status.clusters.clone()).unwrap_or_default();
        let others = reporting.keys().filter(|cluster| !spec.clusters.contains(cluster));
        findings.extend(others.map(|cluster| {
            let (object, service) = (document.subject(), &spec.service);
            let text =
                format!("{object}: {cluster} has its own service {service}, which gets no calls");
            let finding = CheckOutcome::new(EXTERNAL, Level::Warning, text).with_subject(object);
            finding.with_fix("rename one of the two")
        }));
        let is_egress = |cluster| reporting.get(cluster).is_some_and(|it| it.exported);
        let missing = spec.clusters.iter().filter(|cluster| !is_egress(*cluster));
        let missing: Vec<&str> = missing.map(|cluster| cluster.as_str()).collect();
        let Some(first) = missing.first() else { continue };
        let level =
            if missing.len() == spec.clusters.len() { Level::Failed } else { Level::Warning };
        let text = format!(
            "{}: {} is not reached through {}",
            document.subject(),
            spec.host,
            missing.join(", ")
        );
        let fix = format!(
            "`rialto describe cluster {first}` says why; its agent must be connected, and of the \
             control plane's release"
        );
        let finding = CheckOutcome::new(EXTERNAL, level, text).with_subject(document.subject());
        findings.push(finding.with_fix(fix));
    }
    if findings.is_empty() {
        let count = text::pluralize(externals.len(), "external service", "external services");
        let text = format!("{count}, known to every egress cluster");
        findings.push(CheckOutcome::new(EXTERNAL, Level::Good, text));
    }
    findings
}
