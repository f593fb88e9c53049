use serde_json::{Value, json};

use crate::format::Format;
use crate::object::{Document, Error, Resource};

const UNTIL: &str = "2026-12-23T00:00:00.000Z";

fn reference(name: &str) -> Value {
    json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name })
}

fn policy(mut spec: Value) -> Result<Resource, Error> {
    let target = reference("reviews");
    let spec = spec.as_object_mut().expect("an object");
    spec.entry("targetRefs").or_insert_with(|| json!([target]));
    let document = json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": "TrafficPolicy",
        "metadata": { "namespace": "books", "name": "reviews" },
        "spec": spec,
    });
    Document::from_json(document.to_string().as_bytes())?.into_resource()
}

#[test]
fn a_policy_serializes_only_the_fields_that_were_set() {
    let written = json!({ "breaker": { "maxRequests": 5 }, "ejection": { "errors": 3 } });
    let resource = policy(written).expect("a policy");
    assert_eq!(resource.format(), Format::FIFTH);
    let spec = resource.spec.to_value();
    assert_eq!(spec["breaker"], json!({ "maxRequests": 5 }));
    let ejection = json!({ "errors": 3, "breaks": 2, "duration": "5s", "maxPercent": 50 });
    assert_eq!(spec["ejection"], ejection);
    assert_eq!(spec.as_object().map(serde_json::Map::len), Some(3));
    policy(json!({})).expect("a policy that states nothing");
}

#[test]
fn balancing_and_capacity_need_a_newer_format() {
    let resource = policy(hash(json!({ "cookie": "user" }))).expect("a policy");
    assert_eq!(resource.format(), Format::SIXTH);
    let balancing = json!({ "algorithm": "ConsistentHash", "cookie": "user", "slowStart": "0s",
                            "failback": "10s" });
    assert_eq!(resource.spec.to_value()["balancing"], balancing);
    let capacity = json!({ "west": { "requestsPerSecond": 100 } });
    let resource = policy(json!({ "capacity": capacity })).expect("a policy");
    assert_eq!(resource.format(), Format::SIXTH);
    assert_eq!(resource.spec.to_value()["capacity"], capacity);
}

fn hash(mut by: Value) -> Value {
    by["algorithm"] = json!("ConsistentHash");
    json!({ "balancing": by })
}

#[test]
fn only_a_policy_with_newer_sections_needs_the_newest_format() {
    let format = |spec| policy(spec).expect("a policy").format();
    assert_eq!(format(json!({ "limits": [{ "requests": 1, "scope": "Cluster" }] })), Format::FIFTH);
    let newer = [
        json!({ "limits": [{ "requests": 1, "scope": "Federation" }] }),
        json!({ "breaker": { "idleTimeout": "1h" } }),
        json!({ "adaptive": {} }),
        json!({ "importance": [{ "class": "Low" }] }),
    ];
    newer.into_iter().for_each(|spec| assert_eq!(format(spec.clone()), Format::SIXTH, "{spec}"));
    let newest = [
        json!({ "limits": [{ "connections": 1 }] }),
        json!({ "limits": [{ "bytes": 1 }] }),
        json!({ "breaker": { "maxRequests": 1, "maxPending": 1 } }),
        json!({ "ejection": { "successPercent": 90 } }),
        json!({ "ejection": { "latency": "1s" } }),
        json!({ "retryBudget": {} }),
        json!({ "faults": [{ "until": UNTIL, "loss": true }] }),
    ];
    newest.into_iter().for_each(|spec| assert_eq!(format(spec.clone()), Format::SEVENTH, "{spec}"));
}

#[test]
fn an_out_of_range_value_is_reported_with_its_field() {
    let nameless = json!({ "class": "Low", "headers": [{ "name": " ", "value": "" }] });
    let cases = [
        (json!({ "targetRefs": [] }), "spec.targetRefs"),
        (json!({ "breaker": {} }), "spec.breaker"),
        (json!({ "breaker": { "maxRequests": 0 } }), "spec.breaker.maxRequests"),
        (json!({ "breaker": { "maxRequest": 1 } }), "spec.breaker.maxRequest"),
        (json!({ "limits": [{ "requests": 0 }] }), "spec.limits[0].requests"),
        (json!({ "limits": [{ "requests": 1, "per": "2h" }] }), "spec.limits[0].per"),
        (json!({ "limits": [{ "requests": 1, "each": "Header" }] }), "spec.limits[0].header"),
        (json!({ "limits": [{ "requests": 1, "header": "a" }] }), "spec.limits[0].header"),
        (json!({ "limits": [{ "requests": 1, "paths": ["x"] }] }), "spec.limits[0].paths[0]"),
        (json!({ "limits": [{ "requests": 1, "scope": "World" }] }), "spec.limits[0].scope"),
        (json!({ "limits": [{ "requests": 1, "above": {} }] }), "spec.limits[0].above"),
        (
            json!({ "limits": [{ "requests": 1, "above": { "cpuPercent": 101 } }] }),
            "spec.limits[0].above.cpuPercent",
        ),
        (
            json!({ "limits": [{ "requests": 1, "each": "Endpoint", "scope": "Federation" }] }),
            "spec.limits[0].scope",
        ),
        (json!({ "importance": [nameless] }), "spec.importance[0].headers[0].name"),
        (json!({ "adaptive": { "minRequests": 0 } }), "spec.adaptive.minRequests"),
        (json!({ "adaptive": { "maxRequests": 2 } }), "spec.adaptive.minRequests"),
        (json!({ "importance": [{ "paths": ["/x"] }] }), "spec.importance[0]"),
        (
            json!({ "importance": [{ "class": "Low", "paths": ["x"] }] }),
            "spec.importance[0].paths[0]",
        ),
        (json!({ "faults": [{ "abort": 503 }] }), "spec.faults[0]"),
        (json!({ "faults": [{ "until": UNTIL }] }), "spec.faults[0]"),
        (json!({ "faults": [{ "until": UNTIL, "abort": 200 }] }), "spec.faults[0].abort"),
        (json!({ "faults": [{ "until": UNTIL, "delay": "2m" }] }), "spec.faults[0].delay"),
        (
            json!({ "faults": [{ "until": UNTIL, "abort": 503, "percent": 0 }] }),
            "spec.faults[0].percent",
        ),
        (json!({ "fallback": {} }), "spec.fallback"),
        (json!({ "fallback": { "backendRef": reference("reviews") } }), "spec.fallback.backendRef"),
        (json!({ "fallback": { "answer": { "status": 204 } } }), "spec.fallback.answer.status"),
        (
            json!({ "fallback": { "answer": { "body": "x".repeat(20_000) } } }),
            "spec.fallback.answer.body",
        ),
        (
            json!({ "fallback": { "answer": { "contentType": "a\r\nb: c" } } }),
            "spec.fallback.answer.contentType",
        ),
        (json!({ "balancing": { "algorithm": "Fastest" } }), "spec.balancing.algorithm"),
        (json!({ "balancing": { "header": "x-user" } }), "spec.balancing.header"),
        (hash(json!({ "header": "x user" })), "spec.balancing.header"),
        (hash(json!({ "header": "x-user", "cookie": "user" })), "spec.balancing.cookie"),
        (json!({ "balancing": { "slowStart": "1h" } }), "spec.balancing.slowStart"),
        (json!({ "balancing": { "failback": "1h" } }), "spec.balancing.failback"),
        (json!({ "capacity": { "west": {} } }), "spec.capacity.west"),
        (
            json!({ "capacity": { "west": { "requestsPerSecond": 0 } } }),
            "spec.capacity.west.requestsPerSecond",
        ),
        (json!({ "breaker": { "idleTimeout": "8d" } }), "spec.breaker.idleTimeout"),
        (json!({ "ejection": { "errors": 0 } }), "spec.ejection.errors"),
        (json!({ "ejection": { "duration": "1h" } }), "spec.ejection.duration"),
        (json!({ "ejection": { "maxPercent": 101 } }), "spec.ejection.maxPercent"),
    ];
    check_refused(&cases);
}

#[test]
fn conflicting_or_incomplete_fields_are_rejected() {
    let fault = json!({ "until": UNTIL, "loss": true, "reset": true });
    let cases = [
        (json!({ "limits": [{ "per": "1s" }] }), "spec.limits[0]"),
        (json!({ "limits": [{ "requests": 1, "bytes": 1 }] }), "spec.limits[0]"),
        (json!({ "limits": [{ "connections": 1, "paths": ["/"] }] }), "spec.limits[0].connections"),
        (json!({ "breaker": { "maxPending": 1 } }), "spec.breaker.maxPending"),
        (json!({ "breaker": { "pendingTimeout": "1s" } }), "spec.breaker.pendingTimeout"),
        (json!({ "ejection": { "sample": 10 } }), "spec.ejection.sample"),
        (json!({ "retryBudget": { "percent": 0 } }), "spec.retryBudget.percent"),
        (json!({ "faults": [fault] }), "spec.faults[0].loss"),
    ];
    check_refused(&cases);
}

fn check_refused(cases: &[(Value, &str)]) {
    for (spec, field) in cases {
        let error = policy(spec.clone()).expect_err("out of bounds");
        assert_eq!(error.field(), Some(*field), "{spec} {error}");
    }
}
