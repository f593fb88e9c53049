//! Decides whether a whole group of callers may call a service.
//!
//! The rules tell only a few accounts, clusters, methods and paths apart: those that they name, and
//! all others. This module picks one example of each, and runs the gateways' own authorization on
//! every combination.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::compile::Compilation;
use rialto_control::state::State;
use rialto_routing::authorize::{AuthzDecision, CallerInfo, Operation, audit, authorize};
use rialto_routing::choose::HttpRequest;
use rialto_types::api::access_review::{AccessCell, CallAccess};
use rialto_types::error::Code;
use rialto_types::id::{
    AccountName, ClusterName, GatewayName, Namespace, NamespacePattern, ServiceName, SpiffeId,
};
use rialto_types::resource::cluster::trust_domain;
use rialto_types::resource::policy::{AccessOperation, IdentityPattern};
use rialto_types::snapshot::{Access, AccessGuardrails, CompiledPolicy, CompiledSource, Snapshot};

use crate::limits;

/// Stands for every namespace, account and path segment that no rule names.
const UNNAMED: &str = "not-named-by-any-rule";

/// The examples for one service.
#[derive(Debug)]
pub(super) struct CallSamples<'a> {
    service: &'a ServiceName,
    snapshot: Snapshot,
    clusters: Vec<ClusterName>,
    /// The namespaces that the rules name, each with its named accounts.
    accounts: BTreeMap<Namespace, BTreeSet<AccountName>>,
    /// The edge gateways that the rules name.
    gateways: BTreeSet<GatewayName>,
    methods: BTreeSet<String>,
    /// Empty if the service has no HTTP port.
    paths: BTreeSet<String>,
    has_opaque_port: bool,
    checks_left: usize,
}

impl<'a> CallSamples<'a> {
    pub(super) fn new(state: &State, service: &'a ServiceName) -> Self {
        let snapshot = Compilation::access_snapshot(state, service);
        let all = || policies(&snapshot, service).iter().chain(audited(&snapshot, service));
        let rules = || all().flat_map(|policy| &policy.rules);
        let sources: Vec<&CompiledSource> = rules().flat_map(|rule| &rule.from).collect();
        let operations = || rules().flat_map(|rule| &rule.to);
        let entry = snapshot.services.get(service);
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
        let isolation = guardrails(&snapshot, service).into_iter().flat_map(|it| &it.isolation);
        for admitted in isolation.flat_map(|isolation| &isolation.namespaces) {
            accounts.entry(example_namespace(admitted)).or_default();
        }
        let patterns = sources.iter().flat_map(|source| &source.identities);
        let gateways = patterns.filter_map(example_gateway).collect();
        let checks_left = limits::REVIEW_CHECKS_PER_SERVICE_MAX;
        Self {
            service,
            snapshot,
            clusters,
            accounts,
            gateways,
            methods,
            paths,
            has_opaque_port,
            checks_left,
        }
    }

    pub(super) fn policies(&self) -> &[CompiledPolicy] {
        policies(&self.snapshot, self.service)
    }

    pub(super) fn guardrails(&self) -> Option<&AccessGuardrails> {
        guardrails(&self.snapshot, self.service)
    }

    /// The access of all workloads in these namespaces.
    pub(super) fn access_of_namespaces(&mut self, namespaces: &[Namespace]) -> AccessCell {
        let callers = self.workloads(namespaces.iter());
        self.access_of(&callers)
    }

    pub(super) fn policies_in_audit_mode(&self) -> &[CompiledPolicy] {
        audited(&self.snapshot, self.service)
    }

    /// The access of unauthenticated clients, of the edge gateways that rules name, and of the
    /// workloads in all but these namespaces.
    pub(super) fn access_of_others(&mut self, except: &BTreeSet<Namespace>) -> AccessCell {
        let unnamed: Namespace = UNNAMED.parse().expect("a label");
        let named = self.accounts.keys().filter(|namespace| !except.contains(*namespace));
        let mut callers = self.workloads(named.chain([&unnamed]));
        for gateway in &self.gateways {
            if callers.len() > self.checks_left {
                break;
            }
            callers.extend(self.clusters.iter().map(|cluster| CallerInfo {
                identity: Some(SpiffeId::edge_caller(&trust_domain(cluster), gateway)),
                cluster: cluster.clone(),
                address: None,
            }));
        }
        let clusters = self.clusters.iter().cloned();
        callers.extend(clusters.map(|cluster| CallerInfo {
            identity: None,
            cluster,
            address: None,
        }));
        self.access_of(&callers)
    }

    /// Has at most one caller more than can still be checked.
    fn workloads<'n>(&self, namespaces: impl Iterator<Item = &'n Namespace>) -> Vec<CallerInfo> {
        let unnamed: AccountName = UNNAMED.parse().expect("a label");
        let mut callers = Vec::new();
        for namespace in namespaces {
            for account in self.accounts.get(namespace).into_iter().flatten().chain([&unnamed]) {
                if callers.len() > self.checks_left {
                    return callers;
                }
                callers.extend(self.clusters.iter().map(|cluster| CallerInfo {
                    identity: Some(SpiffeId::workload(&trust_domain(cluster), namespace, account)),
                    cluster: cluster.clone(),
                    address: None,
                }));
            }
        }
        callers
    }

    pub(super) fn access_of(&mut self, callers: &[CallerInfo]) -> AccessCell {
        let Self { service, snapshot, methods, paths, has_opaque_port, checks_left, .. } = self;
        let (service, methods, paths) = (*service, &*methods, &*paths);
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
                would_deny = would_deny.or_else(|| audit(snapshot, caller, &operation));
                let decision = authorize(snapshot, caller, &operation);
                if decision.code() == Some(Code::JwtRequired) {
                    return AccessCell { access: CallAccess::Partly, reason: decision.to_string() };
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

fn policies<'s>(snapshot: &'s Snapshot, service: &ServiceName) -> &'s [CompiledPolicy] {
    match snapshot.access.get(service) {
        Some(Access::Policies(entry)) => &entry.policies,
        Some(Access::Unreadable) | None => &[],
    }
}

fn guardrails<'s>(snapshot: &'s Snapshot, service: &ServiceName) -> Option<&'s AccessGuardrails> {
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
        listed.map(|pattern| (example_namespace(pattern), BTreeSet::new())).collect();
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
