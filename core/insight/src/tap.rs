//! Turns the gateways' responses to a tap's poll into what its watcher sees.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::liveness::{LivenessReport, SubscriberKey, is_replaced};
use rialto_control::rbac::Permissions;
use rialto_control::state::State;
use rialto_types::api::tap::{TapBatch, TapUpdate, TappedCall};
use rialto_types::error::Code;
use rialto_types::id::{GatewayName, Role, ServiceName, SpiffeId};
use rialto_types::resource::cluster::{ContactState, trust_domain};
use serde::{Deserialize, Serialize};

use crate::limits;

const FOREIGN_ROUTE: &str = "another team's route";

/// The responses of some gateways to one poll.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TapRound {
    batch: TapBatch,
    /// The gateways that were asked, with the reason if one is not covered.
    gateways: Vec<(SubscriberKey, Option<String>)>,
    /// How many of them had a matching call.
    busy: usize,
    has_missing_node: bool,
}

impl TapRound {
    /// A gateway's certificate says who reports, and for an edge also who calls.
    pub fn covered(gateway: SubscriberKey, edge: Option<&GatewayName>, batch: TapBatch) -> Self {
        let mut batch = TapBatch::merge([batch], limits::TAP_CALLS_PER_POLL_MAX);
        for call in &mut batch.calls {
            call.truncate();
            call.reported_by = format!("{}/{}", gateway.cluster, gateway.id);
            if let Some(edge) = edge {
                call.caller = Some(SpiffeId::edge_caller(&trust_domain(&gateway.cluster), edge));
                call.caller_cluster = gateway.cluster.clone();
            }
        }
        let busy = usize::from(!batch.calls.is_empty());
        Self { batch, gateways: vec![(gateway, None)], busy, has_missing_node: false }
    }

    /// `reason` is a clause, such as "it does not respond".
    pub fn uncovered(gateway: SubscriberKey, reason: &str) -> Self {
        let reason = reason[..reason.floor_char_boundary(limits::TAP_TEXT_BYTES_MAX)].to_owned();
        Self { gateways: vec![(gateway, Some(reason))], ..Self::default() }
    }

    /// Stands for a control plane node that did not respond.
    pub fn missing_node() -> Self {
        Self { has_missing_node: true, ..Self::default() }
    }

    pub fn merge(rounds: impl IntoIterator<Item = Self>) -> Self {
        let (mut merged, mut batches) = (Self::default(), Vec::new());
        for Self { batch, gateways, busy, has_missing_node } in rounds {
            batches.push(batch);
            merged.gateways.extend(gateways);
            merged.busy += busy;
            merged.has_missing_node |= has_missing_node;
        }
        Self { batch: TapBatch::merge(batches, limits::TAP_CALLS_PER_POLL_MAX), ..merged }
    }

    /// How many calls each gateway may send for the next poll.
    pub fn next_calls_max(&self) -> usize {
        let busy = self.busy.max(self.gateways.len() / limits::TAP_BUSY_DIVISOR).max(1);
        (limits::TAP_CALLS_COLLECTED_MAX / busy).clamp(1, limits::TAP_CALLS_PER_POLL_MAX)
    }

    /// What a user who may tap `service` sees. Such a user sees every cluster.
    pub fn into_update(
        mut self,
        service: &ServiceName,
        user: &Permissions,
        state: &State,
        liveness: &LivenessReport,
    ) -> TapUpdate {
        let may_read = |namespace: &str| {
            namespace.parse().is_ok_and(|namespace| user.may_read_services(state, &namespace))
        };
        self.batch.calls.iter_mut().for_each(|call| redact(call, service, &may_read));
        let coverage = self.coverage(state, liveness);
        let uncovered = coverage.values().flatten().count();
        let (covered, mut warnings) = (coverage.len() - uncovered, warnings(&coverage));
        if self.has_missing_node {
            let text = "a control plane node is unreachable or runs an older release; gateways \
                        that are connected to it are not covered";
            warnings.push(text.into());
        }
        let mut gateways = liveness.subscribers.iter().filter_map(|it| it.gateway.as_ref());
        let is_known = state.services().any(|known| known == service)
            || state.subset(service).is_some()
            || gateways.any(|it| it.to_string() == service.to_string());
        if !is_known {
            warnings.push(format!(
                "no service is named {service}, so only edges can have calls for it; \
                 `rialto get services` lists the names"
            ));
        }
        let TapBatch { calls, dropped } = self.batch;
        TapUpdate { calls, dropped, covered, uncovered, warnings, end: None }
    }

    /// Every gateway that is known, with the reason if it is not covered.
    fn coverage(&self, state: &State, liveness: &LivenessReport) -> Coverage<'_> {
        let mut all = Coverage::new();
        for cluster in state.clusters() {
            for gateway in cluster.gateways {
                let (cluster, id) = (cluster.name.clone(), gateway.id.clone());
                all.insert(SubscriberKey { cluster, role: Role::Gateway, id }, Some(DISCONNECTED));
            }
        }
        for left in &liveness.left {
            all.remove(&left.part);
        }
        for known in &liveness.subscribers {
            if matches!(known.role, Role::Gateway | Role::Edge) && !is_replaced(&known.id) {
                let (cluster, id) = (known.cluster.clone(), known.id.clone());
                let is_connected = known.contact.state == ContactState::Connected;
                let reason =
                    if is_connected && self.has_missing_node { BEHIND_NODE } else { DISCONNECTED };
                all.insert(SubscriberKey { cluster, role: known.role, id }, Some(reason));
            }
        }
        // A gateway that has just moved to another node is asked by both.
        let mut covered: BTreeSet<&SubscriberKey> = BTreeSet::new();
        for (gateway, reason) in &self.gateways {
            if !covered.contains(gateway) {
                all.insert(gateway.clone(), reason.as_deref());
                covered.extend(reason.is_none().then_some(gateway));
            }
        }
        all
    }
}

type Coverage<'a> = BTreeMap<SubscriberKey, Option<&'a str>>;

const DISCONNECTED: &str = "it is not connected to the control plane";
const BEHIND_NODE: &str = "its control plane node cannot pass the tap on";

/// One warning for each reason.
fn warnings(coverage: &Coverage<'_>) -> Vec<String> {
    let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (SubscriberKey { cluster, role, id }, reason) in coverage {
        if let Some(reason) = *reason {
            by_reason.entry(reason).or_default().push(format!("{role} {cluster}/{id}"));
        }
    }
    let warning = |(reason, mut names): (&str, Vec<String>)| {
        let more = names.len().saturating_sub(limits::TAP_NAMED_MAX);
        names.truncate(limits::TAP_NAMED_MAX);
        names.extend((more > 0).then(|| format!("{more} more")));
        format!("not covered, because {reason}: {}", names.join(", "))
    };
    by_reason.into_iter().take(limits::TAP_NAMED_MAX).map(warning).collect()
}

/// A team learns that another team's route or backend is involved, and nothing about it.
fn redact(call: &mut TappedCall, tapped: &ServiceName, may_read: &dyn Fn(&str) -> bool) {
    // These texts begin with `KIND NAMESPACE/NAME`.
    let is_foreign = |text: &str| {
        let name = text.split(' ').nth(1).unwrap_or_default();
        !may_read(name.split('/').next().unwrap_or_default())
    };
    let mut has_hidden = false;
    for route in [&mut call.edge_route, &mut call.route].into_iter().flatten() {
        if is_foreign(route) {
            *route = FOREIGN_ROUTE.into();
            has_hidden = true;
        }
    }
    call.would_deny.take_if(|policy| is_foreign(policy));
    if !may_read(call.service.namespace.as_str()) {
        call.service = tapped.clone();
        has_hidden = true;
    }
    if call.backend.take_if(|it| !may_read(it.namespace.as_str())).is_some() {
        call.endpoint = None;
        call.failed_attempts.iter_mut().for_each(|attempt| attempt.target = None);
        has_hidden = true;
    }
    // A gateway's message names services and policies.
    if has_hidden && let Some(code) = &call.code {
        call.cause = Code::from_text(code).map(|code| code.title().to_owned());
    }
}

#[cfg(test)]
mod tests;
