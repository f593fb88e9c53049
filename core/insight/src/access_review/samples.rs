//! Decides whether a whole group of callers may call a service.
//!
//! The rules tell only a few accounts, clusters, methods and paths apart: those that they name, and
//! all others. This module picks one example of each, and runs the gateways' own authorization on
//! every combination.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::state::State;
use rialto_routing::authorize::{AuthzDecision, CallerInfo, Operation, audit};
use rialto_routing::choose::HttpRequest;
use rialto_types::api::access_review::{AccessCell, CallAccess};
use rialto_types::error::Code;
use rialto_types::id::{
    AccountName, ClusterName, GatewayName, Namespace, NamespacePattern, ServiceName, SpiffeId,
};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::cluster::trust_domain;
use rialto_types::resource::policy::{AccessOperation, IdentityPattern};
use rialto_types::snapshot::{Access, AccessGuardrails, CompiledPolicy, CompiledSource, Snapshot};

use super::rules::{ServiceRules, is_edge};
use crate::limits;

/// Stands for every namespace, account and path segment that no rule names.
pub(super) const UNNAMED: &str = "not-named-by-any-rule";

/// One example of everything that some versions of a service's rules tell apart.
#[derive(Debug)]
pub(super) struct Examples {
    /// Those that the rules name, then one of the others.
    pub(super) clusters: Vec<ClusterName>,
    /// The namespaces that the rules name, each with its named accounts.
    pub(super) accounts: BTreeMap<Namespace, BTreeSet<AccountName>>,
    /// The edge gateways that the rules name.
    pub(super) gateways: BTreeSet<GatewayName>,
    pub(super) methods: BTreeSet<String>,
    /// Empty if the service has no HTTP port.
    pub(super) paths: BTreeSet<String>,
    pub(super) has_opaque_port: bool,
}

impl Examples {
    pub(super) fn new(state: &State, service: &ServiceName, versions: &[&Snapshot]) -> Self {
        let all = versions.iter().flat_map(|it| [policies(it, service), audited(it, service)]);
        let rules = || all.clone().flatten().flat_map(|policy| &policy.rules);
        let sources: Vec<&CompiledSource> = rules().flat_map(|rule| &rule.from).collect();
        let operations = || rules().flat_map(|rule| &rule.to);
        let entry = versions.last().and_then(|it| it.services.get(service));
        let ports = || entry.into_iter().flat_map(|entry| &entry.ports);
        let has_http_port = ports().any(|port| port.app_protocol.is_http());
        let has_opaque_port = !has_http_port
            || ports().any(|port| !port.app_protocol.is_http())
            || entry.is_some_and(|entry| !entry.udp_ports.is_empty());
        let methods = operations().flat_map(|operation| operation.methods.iter().cloned());
        let methods = methods.chain([UNNAMED.to_ascii_uppercase()]).collect();
        let paths = operations().flat_map(example_paths).chain([format!("/{UNNAMED}")]);
        let paths = paths.filter(|_| has_http_port).collect();
        let clusters = example_clusters(state, &sources);
        let mut accounts = named_accounts(&sources);
        let guardrails = || versions.iter().filter_map(|it| guardrails(it, service));
        let isolation = guardrails().flat_map(|it| &it.isolation);
        for admitted in isolation.flat_map(|isolation| &isolation.namespaces) {
            accounts.entry(example_namespace(admitted)).or_default();
        }
        let patterns = sources.iter().flat_map(|source| &source.identities);
        let exposing = guardrails().flat_map(|it| &it.exposure).flat_map(|it| &it.gateways);
        let gateways = patterns.filter_map(example_gateway).chain(exposing.cloned()).collect();
        Self { clusters, accounts, gateways, methods, paths, has_opaque_port }
    }

    /// The named Gateways, and another one in each named namespace and outside them.
    pub(super) fn all_gateways(&self) -> BTreeSet<GatewayName> {
        let namespaces = self.accounts.keys().map(Namespace::as_str).chain([UNNAMED]);
        let others = namespaces.filter_map(|it| format!("{it}/{UNNAMED}").parse().ok());
        self.gateways.iter().cloned().chain(others).collect()
    }
}

/// The examples for one service, with its rules.
#[derive(Debug)]
pub(super) struct CallSamples<'a> {
    pub(super) rules: ServiceRules<'a>,
    examples: Examples,
    checks_left: usize,
}

impl<'a> CallSamples<'a> {
    pub(super) fn new(state: &State, service: &'a ServiceName) -> Self {
        let rules = ServiceRules::new(state, service);
        let examples = Examples::new(state, service, &[&rules.for_edges]);
        Self { rules, examples, checks_left: limits::REVIEW_CHECKS_PER_SERVICE_MAX }
    }

    pub(super) fn with_checks(self, checks_left: usize) -> Self {
        Self { checks_left, ..self }
    }

    /// Whether an answer may be incomplete, because the limit of checks is reached.
    pub(super) fn is_exhausted(&self) -> bool {
        self.checks_left == 0
    }

    /// Restricts further answers to one method with these paths, or else to a connection.
    pub(super) fn only_request(&mut self, request: Option<(&str, BTreeSet<String>)>) {
        self.examples.has_opaque_port = request.is_none();
        let (method, paths) = request.unwrap_or_default();
        (self.examples.methods, self.examples.paths) = ([method.to_owned()].into(), paths);
    }

    pub(super) fn policies(&self) -> &[CompiledPolicy] {
        policies(&self.rules.for_edges, self.rules.service)
    }

    pub(super) fn guardrails(&self) -> Option<&AccessGuardrails> {
        guardrails(&self.rules.for_edges, self.rules.service)
    }

    /// The access of all workloads in these namespaces.
    pub(super) fn access_of_namespaces(&mut self, namespaces: &[Namespace]) -> AccessCell {
        let callers = self.workloads(namespaces.iter());
        self.access_of(&callers)
    }

    pub(super) fn policies_in_audit_mode(&self) -> &[CompiledPolicy] {
        audited(&self.rules.for_edges, self.rules.service)
    }

    /// The access of unauthenticated clients, of outside clients, and of the workloads
    /// in all but these namespaces.
    pub(super) fn access_of_others(&mut self, except: &BTreeSet<Namespace>) -> AccessCell {
        let unnamed: Namespace = UNNAMED.parse().expect("a label");
        let named = self.examples.accounts.keys().filter(|namespace| !except.contains(*namespace));
        let mut callers = self.workloads(named.chain([&unnamed]));
        let edges_differ = !self.rules.is_exported()
            || self.guardrails().is_some_and(|it| !it.exposure.is_empty());
        let gateways = if edges_differ {
            self.examples.all_gateways()
        } else {
            self.examples.gateways.clone()
        };
        callers.extend(self.edges(&gateways));
        let clusters = self.examples.clusters.iter().cloned();
        callers.extend(clusters.map(|cluster| CallerInfo {
            identity: None,
            cluster,
            address: None,
            has_certificate: true,
        }));
        self.access_of(&callers)
    }

    /// The access of outside clients, through any Gateway.
    pub(super) fn access_of_edges(&mut self) -> AccessCell {
        let callers = self.edges(&self.examples.all_gateways());
        self.access_of(&callers)
    }

    fn edges(&self, gateways: &BTreeSet<GatewayName>) -> Vec<CallerInfo> {
        let callers = gateways.iter().flat_map(|gateway| {
            self.examples.clusters.iter().map(move |cluster| CallerInfo {
                identity: Some(SpiffeId::edge_caller(&trust_domain(cluster), gateway)),
                cluster: cluster.clone(),
                address: None,
                has_certificate: true,
            })
        });
        callers.take(self.checks_left + 1).collect()
    }

    /// Has at most one caller more than can still be checked.
    fn workloads<'n>(&self, namespaces: impl Iterator<Item = &'n Namespace>) -> Vec<CallerInfo> {
        let unnamed: AccountName = UNNAMED.parse().expect("a label");
        let mut callers = Vec::new();
        for namespace in namespaces {
            for account in
                self.examples.accounts.get(namespace).into_iter().flatten().chain([&unnamed])
            {
                if callers.len() > self.checks_left {
                    return callers;
                }
                callers.extend(self.examples.clusters.iter().map(|cluster| CallerInfo {
                    identity: Some(SpiffeId::workload(&trust_domain(cluster), namespace, account)),
                    cluster: cluster.clone(),
                    address: None,
                    has_certificate: true,
                }));
            }
        }
        callers
    }

    pub(super) fn access_of(&mut self, callers: &[CallerInfo]) -> AccessCell {
        let cell = self.access_at_gateways(callers);
        let bypass = self.rules.bypass().filter(|_| !callers.iter().all(is_edge));
        match bypass {
            Some(reason) if self.rules.is_direct() => {
                AccessCell { access: CallAccess::Allowed, reason }
            }
            Some(bypass) if cell.access != CallAccess::Allowed => {
                let reason = format!("{bypass}; otherwise {}", cell.reason);
                AccessCell { access: CallAccess::Partly, reason }
            }
            Some(_) | None => cell,
        }
    }

    pub(super) fn access_at_gateways(&mut self, callers: &[CallerInfo]) -> AccessCell {
        let Self { rules, examples, checks_left } = self;
        let Examples { methods, paths, has_opaque_port, .. } = &*examples;
        let (service, rules) = (rules.service, &*rules);
        let mut allowed: Option<AuthzDecision<'_>> = None;
        let mut denied: Option<AuthzDecision<'_>> = None;
        let mut would_deny: Option<AuthzDecision<'_>> = None;
        for caller in callers {
            let requests = paths.iter().flat_map(|path| {
                methods.iter().map(move |method| Some(HttpRequest::new(method, path, None, &[])))
            });
            for http in requests.chain(has_opaque_port.then_some(None)) {
                let Some(left) = checks_left.checked_sub(1) else {
                    let reason = "too many rules to check; `rialto explain` checks one call".into();
                    return AccessCell { access: CallAccess::Partly, reason };
                };
                *checks_left = left;
                let operation = Operation { service, backend: service, http };
                would_deny =
                    would_deny.or_else(|| audit(rules.snapshot_for(caller), caller, &operation));
                let decision = rules.decide(caller, http);
                if decision.code() == Some(Code::JwtRequired) {
                    return AccessCell { access: CallAccess::Partly, reason: decision.to_string() };
                }
                if decision.allowed
                    && let Some(reason) = rules.condition(caller, &operation)
                {
                    return AccessCell { access: CallAccess::Partly, reason };
                }
                (if decision.allowed { &mut allowed } else { &mut denied }).get_or_insert(decision);
                if let (Some(allowed), Some(denied)) = (&allowed, &denied) {
                    let reason = format!("for some calls {allowed}; for others {denied}");
                    return AccessCell { access: CallAccess::Partly, reason };
                }
            }
        }
        let access = if allowed.is_some() { CallAccess::Allowed } else { CallAccess::Denied };
        let reason = allowed.or(denied).map(|decision| decision.to_string());
        let mut reason = reason.unwrap_or_else(|| "it has no workloads".into());
        if let Some(policy) = would_deny.and_then(|decision| decision.policy) {
            let key = format!("AccessPolicy `{}/{policy}`", service.namespace);
            reason.push_str(&format!("; {key} is in audit mode, and would deny calls"));
        }
        AccessCell { access, reason }
    }
}

pub(super) fn policies<'s>(snapshot: &'s Snapshot, service: &ServiceName) -> &'s [CompiledPolicy] {
    match snapshot.access.get(service) {
        Some(Access::Policies(entry)) => &entry.policies,
        Some(Access::Unreadable) | None => &[],
    }
}

pub(super) fn guardrails<'s>(
    snapshot: &'s Snapshot,
    service: &ServiceName,
) -> Option<&'s AccessGuardrails> {
    let Access::Policies(entry) = snapshot.access.get(service)? else { return None };
    Some(&entry.guardrails)
}

/// The namespace that a pattern names, or one that only its prefix matches.
pub(super) fn example_namespace(pattern: &NamespacePattern) -> Namespace {
    let text = |ending| pattern.as_str().replace('*', ending).parse::<Namespace>();
    text(UNNAMED).or_else(|_| text("0")).expect("a prefix leaves room for one character")
}

/// A Gateway that the pattern matches, if it is for edge gateways.
fn example_gateway(pattern: &IdentityPattern) -> Option<GatewayName> {
    let (namespace, name) = pattern.split().1.strip_prefix("ns/")?.split_once("/gateway/")?;
    format!("{namespace}/{}", name.replace('*', UNNAMED)).parse().ok()
}

/// Each exact path, and one path below each prefix.
fn example_paths(operation: &AccessOperation) -> impl Iterator<Item = String> {
    operation.paths.iter().map(|path| match path.strip_suffix("/*") {
        Some(prefix) => format!("{prefix}/{UNNAMED}"),
        None => path.clone(),
    })
}

/// The audit entry has the enforced policies first, and then these.
fn audited<'s>(snapshot: &'s Snapshot, service: &ServiceName) -> &'s [CompiledPolicy] {
    let enforced = policies(snapshot, service).len();
    let entry = snapshot.access_audit.get(service);
    entry.and_then(|entry| entry.policies.get(enforced..)).unwrap_or_default()
}

/// The clusters that a rule names, directly or by trust domain, and one of the others.
fn example_clusters(state: &State, sources: &[&CompiledSource]) -> Vec<ClusterName> {
    let listed: BTreeSet<&ClusterName> = sources.iter().flat_map(|it| &it.clusters).collect();
    let patterns = sources.iter().flat_map(|source| &source.identities);
    let domains: BTreeSet<&str> = patterns.map(|pattern| pattern.split().0).collect();
    let is_named =
        |name: &ClusterName| listed.contains(name) || domains.contains(trust_domain(name).as_str());
    let names = state.clusters().map(|cluster| cluster.name.clone());
    let (mut named, others): (Vec<_>, Vec<_>) = names.partition(is_named);
    named.extend(others.into_iter().next());
    named
}

fn named_accounts(sources: &[&CompiledSource]) -> BTreeMap<Namespace, BTreeSet<AccountName>> {
    let listed = sources.iter().flat_map(|source| source.namespaces.iter().flatten());
    let mut accounts: BTreeMap<Namespace, BTreeSet<AccountName>> =
        listed.map(|pattern| (example_namespace(pattern), BTreeSet::new())).collect_tree();
    let patterns = sources.iter().flat_map(|source| &source.identities);
    for pattern in patterns.filter(|pattern| !pattern.names_gateway()) {
        // The path is `ns/NAMESPACE/sa/ACCOUNT`, or a prefix of it.
        let mut segments = pattern.split().1.split('/');
        let Some(namespace) = segments.nth(1).and_then(|name| name.parse().ok()) else { continue };
        let account = segments.nth(1).and_then(|name| name.parse::<AccountName>().ok());
        accounts.entry(namespace).or_default().extend(account);
    }
    accounts
}
