//! Reports which cluster the callers of a service without failover use, and which endpoints have
//! virtual IPs.

use rialto_types::error::Code;
use rialto_types::id::ClusterName;
use rialto_types::object::Document;
use rialto_types::service::ServiceStatus;

use super::text::{self, parse_status};
use super::{CheckOutcome, Level};

const STATEFUL: &str = "stateful services";

pub(super) fn check_stateful(services: &[Document]) -> Vec<CheckOutcome> {
    let mut findings = Vec::new();
    for service in services {
        let Some(status) = parse_status::<ServiceStatus>(service) else { continue };
        let name = text::object_name(service);
        let outcomes = check_pinning(&name, &status).into_iter();
        let outcomes = outcomes.chain(check_endpoints(&name, &status));
        findings.extend(outcomes.map(|it| it.with_subject(format!("service {name}"))));
    }
    findings
}

fn check_pinning(name: &str, status: &ServiceStatus) -> Vec<CheckOutcome> {
    let Some(pinning) = &status.stateful.pinning else { return Vec::new() };
    let lacks =
        |cluster: &&ClusterName| status.clusters.get(*cluster).is_none_or(|it| !it.exported);
    let failure = |cluster: &ClusterName| {
        let text = format!(
            "{name}: failover is disabled and {pinning}, but {cluster} does not export the service"
        );
        let fix = format!(
            "export it from {cluster} again, or move its callers with a FailoverPolicy whose \
             `order` is `[OTHER-CLUSTER, {cluster}]`"
        );
        CheckOutcome::new(STATEFUL, Level::Failed, text).with_code(Code::NotExported).with_fix(fix)
    };
    let used = pinning.local.iter().chain([&pinning.cluster]);
    let failures: Vec<CheckOutcome> = used.filter(lacks).map(failure).collect();
    if !failures.is_empty() {
        return failures;
    }
    let text = format!("{name}: failover is disabled; {pinning}");
    vec![CheckOutcome::new(STATEFUL, Level::Good, text)]
}

fn check_endpoints(name: &str, status: &ServiceStatus) -> Vec<CheckOutcome> {
    let warning = |text: &String| {
        CheckOutcome::new(STATEFUL, Level::Warning, format!("{name}: {text}"))
            .with_code(Code::Ineffective)
            .with_fix(format!("`rialto describe service {name}` lists its endpoints' virtual IPs"))
    };
    let mut findings: Vec<CheckOutcome> = status.stateful.warnings.iter().map(warning).collect();
    let endpoints = &status.stateful.endpoints;
    if findings.is_empty() && !endpoints.is_empty() {
        let all = text::pluralize(endpoints.len(), "endpoint", "endpoints");
        let ready = endpoints.iter().filter(|endpoint| endpoint.ready).count();
        let text = format!("{name}: virtual IPs for {all}, {ready} ready");
        findings.push(CheckOutcome::new(STATEFUL, Level::Good, text));
    }
    findings
}
