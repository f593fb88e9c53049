use std::collections::BTreeSet;
use std::time::Duration;

use rialto_control::compile::compile;
use rialto_control::liveness::{LivenessTracker, SubscriberKey};
use rialto_control::testing::session::StateFixture;
use rialto_routing::imports::{serving_clusters, standing_clusters};
use rialto_types::snapshot::Snapshot;

use super::*;

fn names<'a>(clusters: impl IntoIterator<Item = &'a ClusterName>) -> String {
    let sorted: BTreeSet<&str> = clusters.into_iter().map(ClusterName::as_str).collect();
    sorted.into_iter().collect::<Vec<_>>().join(" ")
}

#[test]
fn tunnels_stay_open_to_relays_and_failover_targets_and_open_for_every_target_of_a_call() {
    let mut session = StateFixture::default();
    session.run("bootstrap 1 demo");
    session.run(r#"put Cluster relay {"relay": true}"#);
    for (cluster, service) in
        [("own", "web"), ("twin", "web"), ("standby", "db"), ("a", "api"), ("b", "api-v2")]
    {
        session.run(&format!("put Cluster {cluster} {{}}"));
        session.run(&format!("report {cluster} 1.1 service n/{service} http:80 exported"));
    }
    session.run(r#"put FailoverPolicy n/db {"targetRefs": [@db], "order": ["standby"]}"#);
    session.run(
        r#"put HTTPRoute n/api {"parentRefs": [@api], "rules": [{"backendRefs": [@api-v2]}]}"#,
    );
    let own = "own".parse().expect("a name");
    let snapshot = Snapshot::from_entries(Default::default(), compile(&session.state, &own).0);

    assert_eq!(names(&standing_clusters(&snapshot, &own)), "own relay standby twin");
    assert_eq!(names(serving_clusters(&snapshot, &"n/api".parse().expect("a service"))), "a b");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a test needs some instant to start from")]
fn imports_expire_only_after_all_components_were_connected_for_a_lease() {
    let overdue: [ClusterName; 1] = ["west".parse().expect("a name")];
    let (mut guard, mut tracker) = (ExpiryGuard::default(), LivenessTracker::default());
    let mut may_expire = |tracker: &LivenessTracker, at: Instant, later: Duration| {
        !guard.observe(&overdue, &tracker.report(None, at), at + later).is_empty()
    };
    let now = Instant::now();
    let id = "one".parse().expect("an id");
    let gateway =
        SubscriberKey { cluster: overdue[0].clone(), role: rialto_types::id::Role::Gateway, id };
    tracker.agent_opened(&overdue[0], now);
    let stream = tracker.subscriber_opened(gateway.clone(), now);
    assert!(!may_expire(&tracker, now, Duration::ZERO));

    tracker.subscriber_closed(&gateway, stream);
    assert!(!may_expire(&tracker, now, limits::LEASE));

    tracker.subscriber_opened(gateway, now);
    assert!(!may_expire(&tracker, now, 2 * limits::LEASE));
    assert!(may_expire(&tracker, now, 3 * limits::LEASE));
}
