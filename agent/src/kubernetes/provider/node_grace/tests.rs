use std::time::Duration;

use serde_json::json;

use super::*;
use crate::kubernetes::object::Watched;

type Pods = HashMap<ObjectKey, Pod>;

/// Pods by name, node and readiness; their containers are always ready.
fn pods(list: &[(&str, &str, bool)]) -> Pods {
    let pod = |(at, (name, node, is_ready)): (usize, &(&str, &str, bool))| {
        let ready = if *is_ready { "True" } else { "False" };
        let pod: Pod = serde_json::from_value(json!({
            "metadata": { "namespace": "rialto", "name": name },
            "spec": { "nodeName": node },
            "status": {
                "podIPs": [{ "ip": format!("10.1.0.{at}") }],
                "conditions": [
                    { "type": "Ready", "status": ready },
                    { "type": "ContainersReady", "status": "True" },
                ],
            },
        }))
        .expect("a pod");
        (pod.key(), pod)
    };
    list.iter().enumerate().map(pod).collect()
}

#[test]
fn the_grace_period_lasts_while_local_pods_are_not_ready_and_a_while_after() {
    let own: ObjectKey = ("rialto".into(), "agent".into());
    let other_node = pods(&[("agent", "one", true), ("web", "two", false)]);
    let own_node = pods(&[("agent", "one", true), ("dns", "one", false), ("web", "two", false)]);
    let ours_is_liveness =
        pods(&[("agent", "one", true), ("dns", "one", true), ("web", "two", false)]);
    let mut doubt = NodeGrace::default();
    let start = Instant::now();
    let mut count = |pods: &Pods, after: Duration| {
        pods.values().for_each(|pod| doubt.handle_pod(Some(pod)));
        (doubt.presumed_ready(pods, &own, start + after, false).len(), doubt.deadline())
    };
    let minute = Duration::from_secs(60);
    let enough = limits::KUBERNETES_NODE_GRACE;
    assert_eq!(count(&other_node, Duration::ZERO), (0, None), "ours is not among the lost");
    let end = Some(start + minute + enough);
    assert_eq!(count(&own_node, minute), (3, end), "we are called ready still");
    let just_before = minute + enough - Duration::from_millis(1);
    assert_eq!(count(&ours_is_liveness, just_before), (3, end), "others may not be heard yet");
    assert_eq!(count(&ours_is_liveness, minute + enough), (0, None));
    let later = 3 * minute;
    assert_eq!(count(&own_node, later), (3, Some(start + later + enough)));
}

#[test]
fn the_grace_period_continues_while_its_cause_persists() {
    let own: ObjectKey = ("rialto".into(), "agent".into());
    let lost = pods(&[("agent", "one", false)]);
    let mut doubt = NodeGrace::default();
    let mut now = Instant::now();
    doubt.handle_pod(None);
    for _ in 0..3 {
        assert_eq!(doubt.presumed_ready(&lost, &own, now, false).len(), 1);
        // No event arrives, but the state is evaluated again.
        now = doubt.deadline().expect("there is doubt");
    }
    let liveness = pods(&[("agent", "one", true)]);
    assert_eq!(
        doubt.presumed_ready(&liveness, &own, now, true).len(),
        1,
        "the API server is gone again"
    );
    assert_eq!(doubt.deadline(), Some(now + limits::KUBERNETES_NODE_GRACE));
}
