//! Who may call one operation of a service's API.
//!
//! Each kind of caller is authorized for the operation's method and path. A caller is named only if
//! its access differs from that of the wider kind to which it belongs.

use std::collections::{BTreeMap, BTreeSet};

use rialto_routing::authorize::CallerInfo;
use rialto_types::api::access_review::{AccessCell, CallAccess};
use rialto_types::api::catalog::{OperationAccess, OperationCallers};
use rialto_types::id::{Namespace, ServiceName};
use rialto_types::ordered::CollectTree as _;
use rialto_types::text::abbreviate;

use super::Reviewer;
use super::callers::{CallerClass, describe};
use super::samples::{CallSamples, Examples, UNNAMED};
use super::templates::{general_instance, named_instances};
use crate::limits;

pub(super) struct OperationReview<'a> {
    samples: CallSamples<'a>,
    named_paths: BTreeSet<String>,
    /// The first stands for all callers that no rule names.
    classes: Vec<NamedClass>,
}

struct NamedClass {
    name: String,
    /// The position of the next wider class.
    wider: usize,
    /// One for each cluster that the rules tell apart.
    examples: Vec<CallerInfo>,
}

impl<'a> OperationReview<'a> {
    pub(super) fn new(reviewer: &Reviewer<'_>, service: &'a ServiceName) -> Self {
        let state = reviewer.state;
        let samples = CallSamples::new(state, service).with_checks(limits::API_REVIEW_CHECKS_MAX);
        let examples = Examples::new(state, service, &[&samples.rules.for_edges]);
        let may_read = |it: &Namespace| reviewer.permissions.may_read_services(state, it);
        let all = CallerClass::all(&examples);
        let positions: BTreeMap<_, _> =
            all.iter().enumerate().filter_map(|(at, it)| Some((key(it)?, at))).collect_tree();
        let wider = |class: &CallerClass| {
            let (is_edge, namespace, name) = key(class)?;
            let of_namespace = (name != UNNAMED).then_some((is_edge, namespace, UNNAMED));
            let of_kind = (namespace != UNNAMED).then_some((is_edge, UNNAMED, UNNAMED));
            of_namespace.into_iter().chain(of_kind).find_map(|it| positions.get(&it).copied())
        };
        let class = |class: &CallerClass| NamedClass {
            name: describe(&[class], &may_read),
            wider: wider(class).unwrap_or(0),
            examples: examples.clusters.iter().map(|cluster| class.example(cluster)).collect(),
        };
        let classes = all.iter().map(class).collect();
        Self { samples, named_paths: examples.paths, classes }
    }

    /// `request` is the method and the path template, or `None` if gateways do not see them.
    pub(super) fn access(&mut self, request: Option<(&str, &str)>) -> OperationAccess {
        let named = request.map(|(_, path)| named_instances(path, &self.named_paths));
        let named = named.unwrap_or_default();
        self.samples.only_request(request.map(|(method, path)| {
            (method, named.iter().cloned().chain([general_instance(path)]).collect())
        }));
        let mut cells = Vec::new();
        for class in &self.classes {
            cells.push(self.samples.access_of(&class.examples));
            if self.samples.is_exhausted() {
                let summary = "unknown: too many rules to check; `rialto explain` checks one call";
                return OperationAccess { summary: summary.into(), callers: Vec::new() };
            }
        }
        let groups = [CallAccess::Allowed, CallAccess::Partly, CallAccess::Denied];
        let mut callers: Vec<_> = groups.iter().filter_map(|it| self.group(*it, &cells)).collect();
        let AccessCell { access, reason } = cells[0].clone();
        let mut summary = summarize(&callers, access);
        if !named.is_empty() && cells.iter().any(|it| it.access == CallAccess::Partly) {
            let paths: Vec<String> = named.iter().map(|it| it.replace(UNNAMED, "*")).collect();
            let paths = abbreviate(&paths, limits::API_REASONS_MAX);
            summary.push_str(&format!("; may depend on the parameters: rules name {paths}"));
        }
        let name = if callers.is_empty() { "every caller" } else { "all others" };
        callers.push(OperationCallers { name: name.into(), access, reason });
        OperationAccess { summary, callers }
    }

    /// The classes that have this access, and do not have it from a wider one.
    fn group(&self, access: CallAccess, cells: &[AccessCell]) -> Option<OperationCallers> {
        let (mut names, mut reasons) = (BTreeSet::new(), BTreeSet::new());
        for (class, cell) in self.classes.iter().zip(cells).filter(|it| it.1.access == access) {
            let wider = &cells[class.wider];
            if wider.access != access || (access == CallAccess::Partly && wider != cell) {
                names.insert(&class.name);
                reasons.insert(&cell.reason);
            }
        }
        (!names.is_empty()).then(|| OperationCallers {
            name: abbreviate(&Vec::from_iter(names), limits::PLAN_NAMES_MAX),
            access,
            reason: abbreviate(&Vec::from_iter(reasons), limits::API_REASONS_MAX),
        })
    }
}

/// Whether the class is of outside clients, its namespace and its name.
fn key(class: &CallerClass) -> Option<(bool, &str, &str)> {
    match class {
        CallerClass::Workload(namespace, name) => Some((false, namespace.as_str(), name.as_str())),
        CallerClass::Edge(it) => Some((true, it.namespace.as_str(), it.name.as_str())),
        CallerClass::Unidentified => None,
    }
}

fn summarize(named: &[OperationCallers], others: CallAccess) -> String {
    let phrase = |name: &str, access| match access {
        CallAccess::Allowed => name.to_owned(),
        CallAccess::Partly => format!("partly: {name}"),
        CallAccess::Denied => format!("not {name}"),
    };
    let general = (others != CallAccess::Denied).then(|| phrase("every caller", others));
    let phrases: Vec<String> =
        general.into_iter().chain(named.iter().map(|it| phrase(&it.name, it.access))).collect();
    if phrases.is_empty() { "nobody".into() } else { phrases.join("; ") }
}
