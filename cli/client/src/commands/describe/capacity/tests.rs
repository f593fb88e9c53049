use serde_json::json;

use super::*;

#[test]
fn cluster_capacity_is_shown_next_to_its_load() {
    let stated = json!({
        "east": { "requestsInFlight": 20 },
        "vms": { "requestsPerSecond": 5 },
        "west": { "requestsPerSecond": 100 },
    });
    let stated: BTreeMap<ClusterName, Capacity> = serde_json::from_value(stated).expect("valid");
    let rates = |served: f64, errors: f64| {
        json!({
            "requests": 10, "errors": 0, "refused": 0, "requestsPerSecond": served + errors,
            "errorsPerSecond": errors, "refusedPerSecond": 0.0, "errorShare": 0.0,
            "bytesPerSecond": 0.0,
        })
    };
    let flow = |from: &str, to: &str, rates| json!({ "from": from, "to": to, "service": "books/reviews", "rates": rates });
    let series = json!({ "stepMs": 2000, "endAgeMs": 0, "requestsPerSecond": [],
                         "errorsPerSecond": [], "p95Ms": [] });
    let traffic = json!({
        "overMs": 30_000, "total": rates(67.0, 5.0), "omitted": 0, "series": series, "links": [],
        "gaps": [],
        "flows": [flow("east", "west", rates(40.0, 5.0)), flow("west", "west", rates(22.0, 0.0)),
                  flow("east", "east", rates(5.0, 0.0))],
    });
    let traffic: TrafficSummary = serde_json::from_value(traffic).expect("traffic");
    let text = render(&usage_by_cluster(stated.clone(), Some(&traffic)), Style::default());
    assert!(text.contains("100 requests a second  62.0 a second, 62 %"), "{text}");
    assert!(text.contains("20 requests at a time  5.0 a second\n"), "{text}");
    assert!(text.contains("5 requests a second    0.0 a second, 0 %"), "{text}");
    let text = render(&usage_by_cluster(stated, None), Style::default());
    assert!(text.contains("100 requests a second  Unknown"), "{text}");
}
