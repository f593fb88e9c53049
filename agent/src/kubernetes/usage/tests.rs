use serde_json::{Value, json};

use super::*;

fn pod(name: &str, containers: Value) -> PodResources {
    serde_json::from_value(json!({
        "metadata": { "name": name, "labels": { "app": "reviews" } },
        "spec": { "containers": containers, "nodeName": "n1" },
    }))
    .expect("a pod")
}

fn measured(name: &str, containers: Value) -> PodMetrics {
    serde_json::from_value(json!({
        "metadata": { "name": name, "namespace": "books" },
        "timestamp": "2026-12-01T00:00:00Z",
        "window": "15s",
        "containers": containers,
    }))
    .expect("as metrics-server says it")
}

#[test]
fn pod_utilization_is_relative_to_limits_or_requests() {
    let limited = json!([
        { "name": "app", "resources": {
            "limits": { "cpu": "500m", "memory": "100Mi" }, "requests": { "cpu": "100m" },
        }},
        { "name": "sidecar" },
    ]);
    let requesting = json!([{ "name": "app", "resources": { "requests": { "cpu": "1" } } }]);
    let boundless = json!([{ "name": "app" }]);
    let pods = [
        pod("a", limited),
        pod("b", requesting),
        pod("c", boundless),
        pod("new", json!([{ "name": "app" }])),
    ];
    let uses = |cpu: &str, memory: &str| json!({ "cpu": cpu, "memory": memory });
    let measured = [
        measured(
            "a",
            json!([
                { "name": "app", "usage": uses("450000000n", "20Mi") },
                { "name": "sidecar", "usage": uses("2", "1Gi") },
            ]),
        ),
        measured("b", json!([{ "name": "app", "usage": uses("1500m", "1Gi") }])),
        measured("c", json!([{ "name": "app", "usage": uses("3", "1Gi") }])),
        measured("gone", json!([{ "name": "app", "usage": uses("3", "1Gi") }])),
    ];
    // CPU is at 90 % of a limit and 150 % of a request; only one pod declares its memory allowance.
    let both = EndpointUsage { cpu_percent: Some(120), memory_percent: Some(20) };
    assert_eq!(mean_usage(&pods, &measured), Some(both));
    assert_eq!(mean_usage(&pods[2..], &measured), None);
}
