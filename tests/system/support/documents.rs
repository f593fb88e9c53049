//! Objects that tests apply.

use serde_json::{Value, json};

/// A policy for a service, `NAMESPACE/NAME`, under the same name.
pub(crate) fn policy(kind: &str, service: &str, spec: &Value) -> Value {
    let (namespace, name) = service.split_once('/').expect("a namespace and a name");
    let mut spec = spec.clone();
    spec["targetRefs"] =
        json!([{ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name }]);
    json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": kind,
        "metadata": { "namespace": namespace, "name": name },
        "spec": spec,
    })
}
