//! Explains a request with what only a running worker knows.

use std::collections::BTreeSet;

use rialto_routing::explain;
use rialto_routing::health::{Health, HealthEvent};
use rialto_types::api::{ExplainRequest, ExplainStep, Explanation};
use rialto_types::inventory::{EndpointList, EndpointsRequest};
use rialto_wire::identity;

use super::Worker;
use crate::shared::{CallerValidity, Tables};

impl Worker {
    /// A call tries a peer that was never connected, and moves on. An explanation has one attempt,
    /// so it must know that such a peer is unreachable.
    pub(crate) fn explained_health(&self) -> Health {
        let mut health = self.shared.health.state.borrow().clone();
        for peer in &self.shared.pool.unreachable_peers() {
            let lost = HealthEvent::PeerLost { peer: super::peer_ref(peer) };
            health.observe(lost, std::time::Instant::now());
        }
        health
    }

    pub(crate) fn explain(&self, request: &ExplainRequest) -> Explanation {
        let Tables { snapshot, local, .. } = self.shared.tables.with(Tables::clone);
        let mut health = self.explained_health();
        let mut forbidden = BTreeSet::new();
        for peer in self.shared.pool.connections().iter().map(|it| &it.peer) {
            let tables = self.shared.tables.current();
            if let Some(text) = self.shared.forbidden_relay(&tables, [&request.service], peer) {
                let lost = HealthEvent::PeerLost { peer: super::peer_ref(peer) };
                health.observe(lost, std::time::Instant::now());
                forbidden.insert(text);
            }
        }
        let local = self.shared.loops.without_loops(local);
        let is_expired = request.caller.as_ref().is_some_and(|it| !it.is_edge_caller())
            && matches!(self.shared.tables.caller_validity(), CallerValidity::Expired { .. });
        let caller = request.caller.clone().filter(|_| !is_expired);
        let request = &ExplainRequest { caller, ..request.clone() };
        let view = explain::LocalView { table: &local, health: &health };
        let now = (std::time::Instant::now(), identity::now());
        let mut explanation = explain::explain(&snapshot, Some(view), request, now, rand::random());
        explanation.steps.extend(
            forbidden.into_iter().map(|text| ExplainStep { stage: "gateway".into(), text }),
        );
        if is_expired {
            let text = "no agent confirms identities, so a new connection has none".into();
            explanation.steps.insert(0, ExplainStep { stage: "access".into(), text });
        }
        self.complete_explanation(&mut explanation);
        explanation
    }

    pub(crate) fn endpoints(&self, request: &EndpointsRequest) -> EndpointList {
        let Tables { snapshot, local, .. } = self.shared.tables.with(Tables::clone);
        let health = self.shared.health.state.borrow();
        health.list_endpoints((&*snapshot, &*local), request, std::time::Instant::now())
    }

    /// Adds what `core` does not know: the tunnels' transports and this gateway's id.
    pub(crate) fn complete_explanation(&self, explanation: &mut Explanation) {
        self.shared.pool.explain_transports(&mut explanation.steps);
        explanation.gateway = Some(self.gateway.clone());
    }
}
