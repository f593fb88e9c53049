//! Reports which cluster the callers of a service without failover use, and which endpoints have
//! virtual IPs.

use rialto_control::liveness::{GatewayPresence, GatewaysByCluster};
use rialto_types::error::Code;
use rialto_types::id::ClusterName;
use rialto_types::resource::service::ServiceStatus;
use rialto_types::resource::stateful::ClusterPinning;
use rialto_types::text::abbreviate;

use super::{CheckOutcome, CheckedService, Level, text};
use crate::limits;

const STATEFUL: &str = "stateful services";

/// What is known of the paths to each cluster.
pub(super) struct Reachability<'a> {
    pub(super) gateways: &'a GatewaysByCluster,
    /// The pairs of clusters whose gateways have no connection.
    pub(super) disconnected: &'a [(ClusterName, ClusterName)],
}

pub(super) fn check_stateful(
    services: &[CheckedService],
    paths: &Reachability<'_>,
) -> Vec<CheckOutcome> {
    let mut findings = Vec::new();
    for CheckedService { name, status, .. } in services {
        let outcomes = check_pinning(name, status, paths).into_iter();
        let outcomes = outcomes.chain(check_endpoints(name, status));
        findings.extend(outcomes.map(|it| it.with_subject(format!("service {name}"))));
    }
    findings
}

fn check_pinning(
    name: &str,
    status: &ServiceStatus,
    paths: &Reachability<'_>,
) -> Vec<CheckOutcome> {
    let Some(pinning) = &status.stateful.pinning else { return Vec::new() };
    let failure = |cluster: &ClusterName| {
        let Obstacle { level, code, text, remedy } = obstacle(status, pinning, cluster, paths)?;
        let text = format!("{name}: failover is disabled and {pinning}, but {cluster} {text}");
        let fix = format!(
            "{remedy}, or move its callers with a FailoverPolicy whose `order` is \
             `[OTHER-CLUSTER, {cluster}]`"
        );
        Some(CheckOutcome::new(STATEFUL, level, text).with_code(code).with_fix(fix))
    };
    let used = pinning.local.iter().chain([&pinning.cluster]);
    let failures: Vec<CheckOutcome> = used.filter_map(failure).collect();
    if !failures.is_empty() {
        return failures;
    }
    let text = format!("{name}: failover is disabled; {pinning}");
    vec![CheckOutcome::new(STATEFUL, Level::Good, text)]
}

/// Why a cluster does not serve the callers that are pinned to it, or may not.
struct Obstacle {
    level: Level,
    code: Code,
    /// Follows the cluster's name.
    text: String,
    remedy: String,
}

fn obstacle(
    status: &ServiceStatus,
    pinning: &ClusterPinning,
    cluster: &ClusterName,
    paths: &Reachability<'_>,
) -> Option<Obstacle> {
    let found = |level, code, text: &str, remedy: &str| {
        Some(Obstacle { level, code, text: text.into(), remedy: remedy.into() })
    };
    let Some(inside) = status.clusters.get(cluster).filter(|it| it.exported) else {
        let remedy = format!("export it from {cluster} again");
        return found(Level::Failed, Code::NotExported, "does not export the service", &remedy);
    };
    let failed = |text: &str, remedy| found(Level::Failed, Code::NoHealthyEndpoint, text, remedy);
    if text::endpoint_count(inside).is_some_and(|(healthy, _)| healthy == 0) {
        return failed("has no healthy endpoint", "start its endpoints");
    }
    match paths.gateways.get(cluster) {
        Some(GatewayPresence::Missing) => return failed("has no gateway", "start one"),
        Some(GatewayPresence::Unconfirmed) => {
            let text = "may be unreachable: none of its gateways is connected to the control plane";
            return found(Level::Warning, Code::GatewaySilent, text, "bring it back");
        }
        Some(GatewayPresence::Connected) | None => {}
    }
    let pairs = paths.disconnected.iter().flat_map(|(left, right)| [(left, right), (right, left)]);
    let cut_off = pairs.filter(|(from, to)| *to == cluster && pinning.cluster_for(from) == cluster);
    let cut_off: Vec<String> = cut_off.map(|(from, _)| from.to_string()).collect();
    if cut_off.is_empty() {
        return None;
    }
    let callers = abbreviate(&cut_off, limits::CHECK_NAMES_MAX);
    failed(&format!("cannot be reached from {callers}"), "connect their gateways")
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

#[cfg(test)]
mod tests;
