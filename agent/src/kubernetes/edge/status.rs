//! Computes the statuses of GatewayClasses, Gateways and ListenerSets. Pure.

use rialto_types::edge::{Condition, ConditionKind, GatewayStatus, ListenerStatus, Reason};
use rialto_types::id::Timestamp;
use serde_json::{Value, json};

use super::cache::EdgeObject;
use crate::kubernetes::condition::{ConditionSpec, merge_conditions};
use crate::kubernetes::statements::{conditions_of, items, replace_entries};
use crate::limits;

/// Gateway API's names of the features that an edge implements, in the required ascending order.
const FEATURES: &[&str] = &[
    "BackendTLSPolicy",
    "BackendTLSPolicySANValidation",
    "GRPCRoute",
    "GRPCRouteNamedRouteRule",
    "Gateway",
    "GatewayAddressEmpty",
    "GatewayBackendClientCertificate",
    "GatewayFrontendClientCertificateValidation",
    "GatewayFrontendClientCertificateValidationInsecureFallback",
    "GatewayHTTPListenerIsolation",
    "GatewayHTTPSListenerDetectMisdirectedRequests",
    "GatewayInfrastructure",
    "GatewayPort8080",
    "HTTPRoute",
    "HTTPRoute303RedirectStatusCode",
    "HTTPRoute307RedirectStatusCode",
    "HTTPRoute308RedirectStatusCode",
    "HTTPRouteBackendProtocolH2C",
    "HTTPRouteBackendProtocolWebSocket",
    "HTTPRouteBackendRequestHeaderModification",
    "HTTPRouteBackendTimeout",
    "HTTPRouteCORS",
    "HTTPRouteDestinationPortMatching",
    "HTTPRouteHostRewrite",
    "HTTPRouteMethodMatching",
    "HTTPRouteNamedRouteRule",
    "HTTPRouteParentRefPort",
    "HTTPRoutePathRedirect",
    "HTTPRoutePathRewrite",
    "HTTPRoutePortRedirect",
    "HTTPRouteQueryParamMatching",
    "HTTPRouteRequestMirror",
    "HTTPRouteRequestMultipleMirrors",
    "HTTPRouteRequestPercentageMirror",
    "HTTPRouteRequestTimeout",
    "HTTPRouteResponseHeaderModification",
    "HTTPRouteRetry",
    "HTTPRouteSchemeRedirect",
    "ListenerSet",
    "ReferenceGrant",
    "TCPRoute",
    "TLSRoute",
    "TLSRouteModeMixed",
    "TLSRouteModeTerminate",
    "UDPRoute",
];

/// What runs of a Gateway.
#[derive(Default)]
pub(super) struct Workload<'a> {
    pub(super) deployment: Option<&'a EdgeObject>,
    pub(super) service: Option<&'a EdgeObject>,
    /// Whether the Deployment, or its status, is from before the latest change of certificates.
    pub(super) is_outdated: bool,
    /// Whether its pods name image pull Secrets that the agent does not copy.
    pub(super) needs_pull_secrets: bool,
    /// Why one of its objects cannot be written.
    pub(super) failure: Option<String>,
    pub(super) attached_sets: usize,
}

/// The merge patch for the class's status; `None` if nothing changes.
pub(super) fn class_status(class: &EdgeObject, now: Timestamp) -> Option<Value> {
    let accepted = if class.spec["parametersRef"].is_null() {
        Condition::met(ConditionKind::Accepted, Reason::Accepted, "")
    } else {
        let message = "`spec.parametersRef` is not supported; use the chart's `edge` values";
        Condition::unmet(ConditionKind::Accepted, Reason::InvalidParameters, message)
    };
    let conditions = conditions(&[accepted], Some(&class.status), class.metadata.generation, now);
    let features: Vec<Value> = FEATURES.iter().map(|name| json!({"name": name})).collect();
    changed(class, json!({"conditions": conditions, "supportedFeatures": features}))
}

/// The merge patch for the Gateway's status; `None` if nothing changes.
pub(super) fn gateway_status(
    gateway: &EdgeObject,
    compiled: &GatewayStatus,
    workload: &Workload<'_>,
    now: Timestamp,
) -> Option<Value> {
    let mut status = status_with_listeners(gateway, compiled, workload, now);
    status["addresses"] = workload.service.map(addresses).unwrap_or_default().into();
    status["attachedListenerSets"] = workload.attached_sets.into();
    changed(gateway, status)
}

/// Like [`gateway_status`]; `workload` is that of the ListenerSet's Gateway.
pub(super) fn listener_set_status(
    set: &EdgeObject,
    compiled: &GatewayStatus,
    workload: &Workload<'_>,
    now: Timestamp,
) -> Option<Value> {
    changed(set, status_with_listeners(set, compiled, workload, now))
}

fn status_with_listeners(
    object: &EdgeObject,
    compiled: &GatewayStatus,
    workload: &Workload<'_>,
    now: Timestamp,
) -> Value {
    let generation = object.metadata.generation;
    let addresses = workload.service.map(addresses).unwrap_or_default();
    let mut own = compiled.conditions.clone();
    let programmed = own.iter_mut().find(|it| it.kind == ConditionKind::Programmed && it.is_true);
    if let Some((programmed, (reason, message))) =
        programmed.zip(obstacle(object, workload, &addresses))
    {
        *programmed = Condition::unmet(ConditionKind::Programmed, reason, message);
    }
    let listener = |listener: &ListenerStatus| {
        let name = listener.name.as_str();
        let before = items(&object.status["listeners"]).iter().find(|it| it["name"] == name);
        json!({
            "name": name,
            "supportedKinds": listener.supported_kinds,
            "attachedRoutes": listener.attached_routes,
            "conditions": conditions(&listener.conditions, before, generation, now),
        })
    };
    let listeners: Vec<Value> = compiled.listeners.iter().map(listener).collect();
    let conditions = conditions(&own, Some(&object.status), generation, now);
    json!({"conditions": conditions, "listeners": listeners})
}

/// Whether the Gateway's status says that its current generation is served.
pub(super) fn is_programmed(gateway: &EdgeObject) -> bool {
    items(&gateway.status["conditions"]).iter().any(|condition| {
        condition["type"] == ConditionKind::Programmed.as_str()
            && condition["status"] == "True"
            && condition["observedGeneration"] == gateway.metadata.generation
    })
}

/// Why a Gateway with a table does not serve it. The message has no count, which would change the
/// status whenever a pod restarts.
fn obstacle(
    object: &EdgeObject,
    workload: &Workload<'_>,
    addresses: &[Value],
) -> Option<(Reason, String)> {
    let count = |field: &str| workload.deployment.and_then(|it| it.status[field].as_u64());
    let [ready, all, updated] =
        ["readyReplicas", "replicas", "updatedReplicas"].map(|it| count(it).unwrap_or(0));
    if let Some(failure) = &workload.failure {
        Some((Reason::Invalid, failure.clone()))
    } else if ready == 0 && workload.needs_pull_secrets {
        let message = "no pod of the Gateway's Deployment is ready yet; they need the chart's \
                       `imagePullSecrets` in this namespace: create them, or set \
                       `edge.copyImagePullSecrets` and list it in `edge.secretNamespaces`";
        Some((Reason::Pending, message.into()))
    } else if ready == 0 {
        Some((Reason::Pending, "no pod of the Gateway's Deployment is ready yet".into()))
    } else if workload.is_outdated || ready <= all.saturating_sub(updated) {
        let message = "the earlier pods serve, without certificates that were added since; no new \
                       pod is ready yet, and it needs the control plane to start";
        Some((Reason::Pending, message.into()))
    } else if all > updated && !is_programmed(object) {
        let message = "some earlier pods still serve, without certificates that were added since";
        Some((Reason::Pending, message.into()))
    } else if addresses.is_empty() {
        let message = "the Gateway's Service has no address yet; in a cluster without load \
                       balancers, set the chart's `edge.service.type` to NodePort";
        Some((Reason::AddressNotAssigned, message.into()))
    } else {
        None
    }
}

fn addresses(service: &EdgeObject) -> Vec<Value> {
    let address = |kind: &str, value: &Value| Some(json!({"type": kind, "value": value.as_str()?}));
    if service.spec["type"] != "LoadBalancer" {
        let addresses = items(&service.spec["clusterIPs"]).iter();
        return addresses.filter_map(|ip| address("IPAddress", ip)).collect();
    }
    items(&service.status["loadBalancer"]["ingress"])
        .iter()
        .filter_map(|it| address("IPAddress", &it["ip"]).or(address("Hostname", &it["hostname"])))
        .take(limits::GATEWAY_ADDRESSES_MAX)
        .collect()
}

/// The conditions of `holder` with the agent's replaced. Those of other types stay where they are.
pub(super) fn conditions(
    own: &[Condition],
    holder: Option<&Value>,
    generation: i64,
    now: Timestamp,
) -> Vec<Value> {
    fn is_own(condition: &Value) -> bool {
        let kinds = [
            ConditionKind::Accepted,
            ConditionKind::Programmed,
            ConditionKind::ResolvedRefs,
            ConditionKind::Conflicted,
            ConditionKind::OverlappingTLSConfig,
            ConditionKind::InsecureFrontendValidationMode,
        ];
        kinds.iter().any(|kind| condition["type"] == kind.as_str())
    }
    let specs: Vec<ConditionSpec> = own.iter().map(ConditionSpec::from).collect();
    let merged = merge_conditions(&specs, &conditions_of(holder), generation, now);
    let current = holder.map(|it| items(&it["conditions"])).unwrap_or_default();
    replace_entries(current, is_own, merged.iter().map(|it| json!(it)))
}

/// Every field is a list or a count. Another writer or an older CRD may have dropped an empty one.
fn changed(object: &EdgeObject, status: Value) -> Option<Value> {
    let is_same = |(name, new): (&String, &Value)| {
        let old = &object.status[name];
        items(old) == items(new) && old.as_u64().unwrap_or(0) == new.as_u64().unwrap_or(0)
    };
    let is_written = status.as_object()?.iter().all(is_same);
    (!is_written).then_some(status)
}
