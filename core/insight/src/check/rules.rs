//! Checks that routes and policies take effect, and warns about effects that are probably
//! unintended.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use rialto_types::api::ObjectStatus;
use rialto_types::error::Code;
use rialto_types::finding::FindingOwner;
use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::object::{Document, Kind, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::route::HttpRule;

use super::text::{self, parse_status};
use super::{CheckOutcome, Level};

const RULES: &str = "routes and policies";

/// Reports the problems in the status of routes, policies and exports, and adds warnings.
pub(super) fn check_rules(objects: &[Document], now: Timestamp) -> Vec<CheckOutcome> {
    let mut findings = Vec::new();
    for document in objects {
        let problems = parse_status::<ObjectStatus>(document).map(|status| status.problems);
        for problem in problems.into_iter().flatten() {
            let refuses = matches!(
                problem.code,
                Code::RouteWithoutBackend | Code::Ineffective | Code::NotExported
            );
            let level = if refuses { Level::Failed } else { Level::Warning };
            let text = format!("{}: {}", document.subject(), problem.detail);
            let finding = CheckOutcome::new(RULES, level, text)
                .with_subject(document.subject())
                .with_cause(format!("{}: {}", document.kind, problem.code.title()))
                .with_code(problem.code);
            let owner = document.metadata.namespace.clone().map(FindingOwner::Namespace);
            findings.push(CheckOutcome { fix: problem.hint, owner, ..finding });
        }
    }
    findings.extend(check_catch_all(objects));
    findings.extend(check_cluster_splits(objects));
    findings.extend(check_fault_injection(objects, now));
    if findings.is_empty() && !objects.is_empty() {
        let objects = text::pluralize(objects.len(), "object", "objects");
        let text = format!("{objects}; all take effect");
        findings.push(CheckOutcome::new(RULES, Level::Good, text));
    }
    findings
}

/// The objects of a kind, each with its parsed spec. Skips specs that this release cannot parse.
pub(super) fn of_kind(objects: &[Document], kind: Kind) -> impl Iterator<Item = (&Document, Spec)> {
    let of_kind = objects.iter().filter(move |object| object.kind == kind.as_str());
    of_kind.filter_map(|object| Some((object, object.to_stored_resource().ok()?.spec)))
}

/// A route, its port (`None` for all ports), and whether it has a catch-all rule.
type RouteBinding<'a> = (&'a Document, Option<NonZeroU16>, bool);

/// Warns about services that have routes but no catch-all rule, which is rarely intended.
fn check_catch_all(objects: &[Document]) -> Vec<CheckOutcome> {
    let mut routes: BTreeMap<ServiceName, Vec<RouteBinding<'_>>> = BTreeMap::new();
    for (route, spec) in of_kind(objects, Kind::HttpRoute).chain(of_kind(objects, Kind::GrpcRoute))
    {
        let spec =
            if let Spec::GrpcRoute(grpc) = spec { Spec::HttpRoute(grpc.to_http()) } else { spec };
        let Spec::HttpRoute(spec) = spec else { continue };
        let Some(namespace) = &route.metadata.namespace else { continue };
        let has_catch_all = spec.rules.iter().any(HttpRule::matches_everything);
        for parent in &spec.parent_refs {
            let of_service = routes.entry(parent.service(namespace)).or_default();
            of_service.push((route, parent.port, has_catch_all));
        }
    }
    let mut findings = Vec::new();
    for (service, routes) in &routes {
        let ports: BTreeMap<Option<NonZeroU16>, &Document> =
            routes.iter().rev().map(|(route, port, _)| (*port, *route)).collect_tree();
        for (port, route) in ports {
            let takes_rest = |(_, of, has_catch_all): &(_, Option<NonZeroU16>, bool)| {
                *has_catch_all && (of.is_none() || *of == port)
            };
            if routes.iter().any(takes_rest) {
                continue;
            }
            let route = route.subject();
            let text = format!("{route}: requests to {service} that match no rule get 404");
            let fix = "to serve all other requests, add a last rule without `matches`";
            findings.push(CheckOutcome::new(RULES, Level::Warning, text).with_fix(fix));
        }
    }
    findings
}

/// Warns about services with active fault injection.
fn check_fault_injection(objects: &[Document], now: Timestamp) -> Vec<CheckOutcome> {
    let mut findings = Vec::new();
    for (policy, spec) in of_kind(objects, Kind::TrafficPolicy) {
        let Spec::TrafficPolicy(spec) = spec else { continue };
        let Some(namespace) = &policy.metadata.namespace else { continue };
        let Some(until) = spec.faults.iter().map(|fault| fault.until).max() else { continue };
        for target in spec.target_refs.iter().filter(|_| now < until) {
            let service = ServiceName::new(namespace.clone(), target.name.clone());
            let policy = policy.subject();
            let text = format!(
                "{policy}: fault injection fails or delays calls to {service} until {until}"
            );
            let fix = format!("`rialto fault {service} --stop` ends it at once");
            findings.push(CheckOutcome::new(RULES, Level::Warning, text).with_fix(fix));
        }
    }
    findings
}

/// Warns about failover policies that are overridden by a traffic split between clusters.
fn check_cluster_splits(objects: &[Document]) -> Vec<CheckOutcome> {
    let routes = objects.iter().filter_map(|it| Some((it, it.to_stored_resource().ok()?)));
    let mut splits: BTreeMap<ServiceName, &Document> = BTreeMap::new();
    for (document, route) in routes {
        let Some(namespace) = &document.metadata.namespace else { continue };
        let backends = route.spec.backends().into_iter().flatten();
        let shares = backends.filter(|backend| backend.cluster.is_some());
        splits.extend(shares.map(|backend| (backend.service(namespace), document)));
    }
    let mut findings = Vec::new();
    for (policy, spec) in of_kind(objects, Kind::FailoverPolicy) {
        let Spec::FailoverPolicy(spec) = spec else { continue };
        let Some(namespace) = &policy.metadata.namespace else { continue };
        for target in &spec.target_refs {
            let service = ServiceName::new(namespace.clone(), target.name.clone());
            let Some(route) = splits.get(&service) else { continue };
            let policy = policy.subject();
            let route = route.subject();
            let text = format!(
                "{policy}: {route} splits {service} between clusters, and its weights take \
                 precedence"
            );
            let fix = format!("`rialto unshift {service}` ends the split");
            findings.push(CheckOutcome::new(RULES, Level::Warning, text).with_fix(fix));
        }
    }
    findings
}
