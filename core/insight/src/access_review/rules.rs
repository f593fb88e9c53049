//! What decides who reaches one service: its policies, its export, and whether it is headless.

use rialto_control::compile::Compilation;
use rialto_control::state::State;
use rialto_routing::authorize::{
    AuthzDecision, CallerInfo, Operation, authorize, entry, requirements,
};
use rialto_routing::choose::HttpRequest;
use rialto_types::id::{ServiceName, SpiffeId};
use rialto_types::snapshot::Snapshot;

#[derive(Debug)]
pub(super) struct ServiceRules<'a> {
    pub(super) service: &'a ServiceName,
    for_workloads: Snapshot,
    /// Has the service even without an export, because a `Service` backend needs none.
    pub(super) for_edges: Snapshot,
}

impl<'a> ServiceRules<'a> {
    pub(super) fn new(state: &State, service: &'a ServiceName) -> Self {
        let for_workloads = Compilation::access_snapshot(state, service);
        let mut for_edges = for_workloads.clone();
        if !for_edges.services.contains_key(service)
            && let Some(entry) = Compilation::backend_entry(state, service)
        {
            for_edges.insert(entry);
            if !state.covers_edges() {
                for_edges.access.remove(service);
            }
        }
        Self { service, for_workloads, for_edges }
    }

    pub(super) fn is_exported(&self) -> bool {
        self.for_workloads.services.contains_key(self.service)
    }

    /// Says which calls pass no gateway, if any do.
    pub(super) fn bypass(&self) -> Option<String> {
        let entry = self.for_workloads.services.get(self.service)?;
        entry.headless.as_ref()?;
        let calls = if self.is_direct() { "calls" } else { "calls to an endpoint's own address" };
        let service = self.service;
        Some(format!("`{service}` is headless, so {calls} bypass the gateways and all policies"))
    }

    /// Whether no workload's call passes a gateway.
    pub(super) fn is_direct(&self) -> bool {
        let entry = self.for_workloads.services.get(self.service);
        entry.is_some_and(|it| it.headless.is_some() && it.stateful.endpoint_ip_clusters.is_empty())
    }

    pub(super) fn snapshot_for(&self, caller: &CallerInfo) -> &Snapshot {
        if is_edge(caller) { &self.for_edges } else { &self.for_workloads }
    }

    pub(super) fn decide<'s>(
        &'s self,
        caller: &CallerInfo,
        http: Option<HttpRequest<'s>>,
    ) -> AuthzDecision<'s> {
        let operation = Operation { service: self.service, backend: self.service, http };
        authorize(self.snapshot_for(caller), caller, &operation)
    }

    /// What else an allowed call depends on: a certificate, a filter or an authorizer.
    pub(super) fn condition(
        &self,
        caller: &CallerInfo,
        operation: &Operation<'_>,
    ) -> Option<String> {
        let (service, snapshot) = (self.service, self.snapshot_for(caller));
        if entry(snapshot, service)?.requires_certificate() && !is_edge(caller) {
            return Some(format!("`{service}` demands a certificate"));
        }
        if let Some((_, filter)) = requirements::wasm_filters(snapshot, operation).next() {
            return Some(format!(
                "`{service}` depends on the WebAssembly filter `{}`",
                filter.name
            ));
        }
        let asked = requirements::authorizers(snapshot, operation).next()?;
        Some(format!("`{service}` depends on the authorizer `{}`", asked.authorizer.service))
    }

    pub(super) fn admits(&self, caller: &CallerInfo, http: Option<HttpRequest<'_>>) -> bool {
        (self.is_direct() && !is_edge(caller)) || self.decide(caller, http).allowed
    }
}

pub(super) fn is_edge(caller: &CallerInfo) -> bool {
    caller.identity.as_ref().is_some_and(SpiffeId::is_edge_caller)
}
