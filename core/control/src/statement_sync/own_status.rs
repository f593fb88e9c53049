//! The agent's part of the status of a route or policy in Kubernetes.

use rialto_types::object::{Category, Kind};
use serde_json::{Value, json};

/// The name of the agent's entries in a route's `status.parents`, and of its GatewayClasses.
pub const CONTROLLER: &str = "rialto.dev/agent";

/// The merge patch that removes the agent's part from the `status` of a route or policy; `None` if
/// it has none.
pub fn status_without_agent(kind: Kind, status: &Value) -> Option<Value> {
    let items = |field: &str| status[field].as_array().map(Vec::as_slice).unwrap_or_default();
    if kind.category() != Category::Route {
        let has_conditions = !items("conditions").is_empty();
        return has_conditions.then(|| json!({"observedGeneration": -1, "conditions": null}));
    }
    let entries = items("parents");
    let others: Vec<&Value> = entries.iter().filter(|entry| !is_own(entry)).collect();
    (others.len() < entries.len()).then(|| json!({"parents": others}))
}

/// Whether the agent wrote this entry of a route's `status.parents`.
pub fn is_own(entry: &Value) -> bool {
    entry["controllerName"] == CONTROLLER
}
