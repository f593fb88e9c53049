use std::collections::BTreeMap;
use std::time::Instant;

use rialto_types::finding::{DiagnosticsReport, Finding, FindingLevel};
use rialto_types::id::Timestamp;
use rialto_types::report::HealthSummary;
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::resource::service::{EndpointCount, ServiceStatus};

use super::*;

fn key(id: &str) -> SubscriberKey {
    SubscriberKey { cluster: east(), role: Role::Gateway, id: id.parse().expect("an instance id") }
}

fn east() -> ClusterName {
    "east".parse().expect("a cluster name")
}

#[expect(clippy::disallowed_methods, reason = "an Instant cannot be made up otherwise")]
fn start() -> Instant {
    Instant::now()
}

fn after(start: Instant, seconds: u64) -> Instant {
    start + Duration::from_secs(seconds)
}

#[test]
fn no_component_counts_as_connected_after_its_lease_expires() {
    let mut liveness = LivenessTracker::default();
    let start = start();
    liveness.subscriber_opened(key("gw-1"), start);
    let state = |now| liveness.report(None, now).subscribers[0].contact.state;
    assert_eq!(state(start), ContactState::Connected);
    assert_eq!(state(after(start, 7)), ContactState::Silent);
}

#[test]
fn a_pause_of_the_node_expires_no_lease() {
    let (mut liveness, start) = (LivenessTracker::default(), start());
    let stream = liveness.subscriber_opened(key("gw-1"), start);
    liveness.agent_opened(&east(), start);
    liveness.handle_pause(Duration::from_secs(58), after(start, 60));
    // The gateway has given up on the node, which only now reads the end of its stream.
    liveness.subscriber_closed(&key("gw-1"), stream);
    for (second, state) in [(60, ContactState::Connected), (65, ContactState::Silent)] {
        let report = liveness.report(None, after(start, second));
        assert_eq!(
            [report.subscribers[0].contact.state, report.agents[0].contact.state],
            [state; 2]
        );
    }
}

#[test]
fn a_path_is_not_called_slow_while_one_of_its_ends_is_starved() {
    let texts_with = |cluster: &str, role, id: &str, second| {
        let (mut liveness, start) = (LivenessTracker::default(), start());
        let findings = [
            ("congestion", "the path between gw-1 and north, west is congested"),
            ("throttling", "vm-2: the path between gw-2 and west has throttled UDP"),
            ("packet size", "the path between gw-1 and west drops large packets"),
        ];
        let findings =
            findings.map(|(about, text)| Finding::new(about, FindingLevel::Warning, text));
        let report =
            serde_json::json!({ "version": "0", "at": Timestamp::default(), "findings": findings });
        let report = serde_json::from_value(report).expect("a report");
        let stream = liveness.agent_opened(&east(), start);
        liveness.set_agent_diagnostics(&east(), stream, report, Timestamp::default(), start);
        let part = SubscriberKey { cluster: cluster.parse().expect("a name"), role, ..key(id) };
        let trust = String::new();
        let heartbeat =
            HeartbeatStatus { part, trust, agent_lost: false, starved_ms: 900, age_ms: 0 };
        liveness.record_heartbeat(heartbeat, start);
        let merged = merge(&[liveness.report(None, after(start, second))]);
        let findings = merged.agent_diagnostics(&east()).expect("reported").findings.iter();
        findings.map(|it| it.text.clone()).collect::<Vec<_>>()
    };
    let all = texts_with("south", Role::Gateway, "gw-1", 1);
    assert_eq!(all.len(), 3);
    assert_eq!(texts_with("east", Role::Gateway, "gw-1", 1), all[1..]);
    assert_eq!(
        texts_with("west", Role::Gateway, "gw-9", 1),
        ["the path between gw-1 and north is congested", &all[2]]
    );
    assert_eq!(texts_with("west", Role::Dns, "dns-1", 1), all);
    assert_eq!(texts_with("west", Role::Gateway, "gw-9", 60), all, "the report is outdated");
}

#[test]
fn a_component_not_seen_for_long_is_forgotten() {
    let mut liveness = LivenessTracker::default();
    let start = start();
    let stream = liveness.subscriber_opened(key("gw-1"), start);
    liveness.agent_opened(&east(), start);
    liveness.subscriber_seen(&key("gw-1"), stream, after(start, 10));
    let shown = |now| {
        let report = liveness.report(None, now);
        (report.subscribers.len(), report.agents.len())
    };
    let forgotten_s = limits::UNREACHABLE_RETENTION.as_secs();
    assert_eq!(shown(after(start, forgotten_s - 1)), (1, 1));
    assert_eq!(shown(after(start, forgotten_s)), (1, 0), "the agent was never heard again");
    assert_eq!(shown(after(start, forgotten_s + 10)), (0, 0));
}

#[test]
fn an_old_stream_does_not_affect_a_reconnected_component() {
    let mut liveness = LivenessTracker::default();
    let start = start();
    let old = liveness.subscriber_opened(key("gw-1"), start);
    let new = liveness.subscriber_opened(key("gw-1"), start);
    liveness.subscriber_acked(&key("gw-1"), new, Revision::new(1, 7));
    liveness.subscriber_acked(&key("gw-1"), old, Revision::new(1, 3));
    liveness.subscriber_closed(&key("gw-1"), old);
    let report = liveness.report(None, start);
    assert_eq!(report.subscribers[0].acked, Some(Revision::new(1, 7)));
    assert_eq!(report.subscribers[0].contact.state, ContactState::Connected);
}

#[test]
fn merged_reports_use_the_most_recent_observation() {
    let mut here = LivenessTracker::default();
    let mut there = LivenessTracker::default();
    let start = start();
    let stream = here.subscriber_opened(key("gw-1"), start);
    here.subscriber_acked(&key("gw-1"), stream, Revision::new(1, 3));
    here.subscriber_closed(&key("gw-1"), stream);
    let stream = there.subscriber_opened(key("gw-1"), after(start, 1));
    there.subscriber_acked(&key("gw-1"), stream, Revision::new(1, 5));
    let now = after(start, 2);
    let reports = [here.report(None, now), there.report(None, now)];
    for reports in [reports.clone(), [reports[1].clone(), reports[0].clone()]] {
        let merged = merge(&reports);
        assert_eq!(merged.subscribers.len(), 1);
        assert_eq!(merged.subscribers[0].acked, Some(Revision::new(1, 5)));
        assert_eq!(merged.count_gateways(&east(), &[]), GatewayCount { live: 1, total: 1 });
    }
}

#[test]
fn a_clean_shutdown_is_forgotten_by_all_nodes_and_a_crash_is_reported() {
    let mut here = LivenessTracker::default();
    let mut there = LivenessTracker::default();
    let start = start();
    for id in ["gw-1", "gw-2"] {
        let stream = here.subscriber_opened(key(id), start);
        here.subscriber_closed(&key(id), stream);
        there.subscriber_opened(key(id), after(start, 1));
    }
    there.subscriber_left(key("gw-1"), after(start, 2));
    let merged = |here: &LivenessTracker, there: &LivenessTracker, now| {
        merge(&[here.report(None, now), there.report(None, now)])
    };
    let shown = |report: &LivenessReport| {
        let part = |it: &SubscriberStatus| (it.id.to_string(), it.contact.state);
        report.subscribers.iter().map(part).collect::<Vec<_>>()
    };
    let soon = merged(&here, &there, after(start, 2));
    assert_eq!(shown(&soon), [("gw-2".into(), ContactState::Connected)]);
    let later = merged(&here, &there, after(start, 60));
    assert_eq!(shown(&later), [("gw-2".into(), ContactState::Silent)]);

    // The agent still lists the gateway that shut down, and no longer lists the one that crashed.
    let address = "10.0.0.1:7000".parse().expect("an address");
    let reported =
        GatewayAddress { id: key("gw-1").id, address, tcp: None, tcp_host: None, zone: None };
    let gateways = later.count_gateways(&east(), &[reported]);
    assert_eq!(gateways, GatewayCount { live: 0, total: 1 });

    here.subscriber_opened(key("gw-1"), after(start, 70));
    let back = merged(&here, &there, after(start, 71));
    assert_eq!(shown(&back)[0], ("gw-1".into(), ContactState::Connected));
}

#[test]
fn one_dead_gateway_of_two_is_counted_when_its_agent_has_forgotten_it() {
    let mut liveness = LivenessTracker::default();
    let start = start();
    let lives = liveness.subscriber_opened(key("gw-1"), start);
    liveness.subscriber_opened(key("gw-2"), start);
    liveness.subscriber_seen(&key("gw-1"), lives, after(start, 120));
    let address = "10.0.0.1:7000".parse().expect("an address");
    let reported =
        GatewayAddress { id: key("gw-1").id, address, tcp: None, tcp_host: None, zone: None };
    let report = liveness.report(None, after(start, 121));
    assert_eq!(report.count_gateways(&east(), &[reported]), GatewayCount { live: 1, total: 2 });
}

#[test]
fn components_of_a_removed_cluster_are_not_reported_missing() {
    let mut liveness = LivenessTracker::default();
    let start = start();
    liveness.subscriber_opened(key("gw-1"), start);
    liveness.agent_opened(&east(), start);
    let report = merge(&[liveness.report(None, after(start, 60))]);
    assert_eq!((report.subscribers.len(), report.agents.len()), (1, 1));
    assert_eq!(report.filter_clusters(|_| false), LivenessReport::default());
}

#[test]
fn an_older_node_reports_no_departed_components() {
    let told = r#"{ "member": null, "subscribers": [], "agents": [] }"#;
    assert_eq!(
        serde_json::from_str::<LivenessReport>(told).expect("as before"),
        LivenessReport::default()
    );
    let mut liveness = LivenessTracker::default();
    let start = start();
    liveness.subscriber_left(key("gw-1"), start);
    let report = liveness.report(None, after(start, 1));
    let text = serde_json::to_string(&report).expect("text keys only");
    assert_eq!(serde_json::from_str::<LivenessReport>(&text).expect("as written"), report);
}

#[test]
fn convergence_counts_live_components_and_names_lagging_ones() {
    let mut liveness = LivenessTracker::default();
    let start = start();
    let first = liveness.subscriber_opened(key("gw-1"), start);
    let gone = liveness.subscriber_opened(key("gw-2"), start);
    liveness.subscriber_acked(&key("gw-1"), first, Revision::new(1, 5));
    liveness.subscriber_closed(&key("gw-2"), gone);
    let at = |liveness: &LivenessTracker, now, index| {
        let subscribers = liveness.report(None, now).subscribers;
        let found = convergence(Revision::new(1, index), &subscribers, vec![]);
        (found.acked, found.total, found.is_complete())
    };
    assert_eq!(
        at(&liveness, after(start, 1), 5),
        (1, 2, false),
        "gw-2 may return within its lease"
    );
    liveness.subscriber_seen(&key("gw-1"), first, after(start, 7));
    assert_eq!(at(&liveness, after(start, 8), 5), (1, 1, true), "gw-2 is given up");
    assert_eq!(at(&liveness, after(start, 8), 6), (0, 1, false));
}

#[test]
fn an_agent_that_never_connected_is_unknown_and_reports_no_health() {
    let mut liveness = LivenessTracker::default();
    let start = start();
    assert_eq!(liveness.report(None, start).agent_contact(&east()).state, ContactState::Unknown);
    let stream = liveness.agent_opened(&east(), start);
    let summary = HealthSummary {
        service: "books/details".parse().expect("a service name"),
        port: 9080,
        healthy: 1,
        total: 2,
        utilization_percent: None,
    };
    let counts = |liveness: &LivenessTracker, now| {
        let inside = rialto_types::resource::service::ServiceInCluster {
            direct_access: None,
            direct_access_exceptions: Vec::new(),
            exported: true,
            excluded: false,
            exported_by: None,
            origin: None,
            endpoints: Vec::new(),
        };
        let mut status = ServiceStatus {
            boundaries: Vec::new(),
            aliases: Vec::new(),
            external_host: None,
            dns_name: String::new(),
            ports: Vec::new(),
            not_carried: Vec::new(),
            headless: false,
            client_affinity: false,
            clusters: [(east(), inside)].into(),
            virtual_ips: BTreeMap::new(),
            conflicts: Vec::new(),
            refused_exports: Vec::new(),
            guardrails: Vec::new(),
            stateful: Default::default(),
        };
        merge(&[liveness.report(None, now)]).add_health(&summary.service, &mut status);
        status.clusters[&east()].endpoints.clone()
    };
    assert_eq!(counts(&liveness, start), []);
    let other =
        |name: &str| HealthSummary { service: name.parse().expect("a name"), ..summary.clone() };
    let unsorted = vec![summary.clone(), other("a/a"), other("a/b"), other("z/z"), other("a/c")];
    liveness.set_agent_health(&east(), stream, unsorted, start);
    let told = EndpointCount { port: 9080, healthy: 1, total: 2, age_ms: 3_000 };
    assert_eq!(counts(&liveness, after(start, 3)), [told]);
    assert_eq!(counts(&liveness, after(start, 150)), [], "the counts of a lost agent are unknown");
}

#[test]
fn an_unresponsive_node_is_unknown() {
    let member = |raft_id, name: &str| Member {
        raft_id,
        name: name.parse().expect("an instance id"),
        address: format!("{name}:7600"),
    };
    let leads = MemberReport {
        raft_id: 1,
        role: MemberRole::Leader,
        term: 2,
        applied: 9,
        commit: 9,
        again_ms: None,
        own: NodeDiagnostics::default(),
    };
    let lags = MemberReport {
        raft_id: 2,
        role: MemberRole::Follower,
        applied: 5,
        commit: 6,
        ..leads.clone()
    };
    let members = [member(1, "one"), member(2, "two"), member(3, "three")];
    let found = member_statuses(&members, &[leads, lags]);
    let short: Vec<_> =
        found.iter().map(|status| (status.role, status.state, status.lag)).collect();
    assert_eq!(
        short,
        [
            (MemberRole::Leader, ContactState::Connected, Some(0)),
            (MemberRole::Follower, ContactState::Connected, Some(4)),
            (MemberRole::Unknown, ContactState::Unknown, None),
        ]
    );
}

#[test]
fn a_restarted_node_has_incomplete_liveness_for_one_lease() {
    let members = [Member {
        raft_id: 1,
        name: "one".parse().expect("an instance id"),
        address: "one:7600".into(),
    }];
    let start = start();
    let warnings = |liveness: &LivenessTracker, now| {
        let member = MemberReport {
            raft_id: 1,
            role: MemberRole::Leader,
            term: 2,
            applied: 9,
            commit: 9,
            again_ms: liveness.since_restart_ms(now),
            own: NodeDiagnostics::default(),
        };
        restart_warnings(&members, &[member])
    };
    let again = LivenessTracker::after_restart(start);
    let text = warnings(&again, after(start, 2)).join("\n");
    assert!(text.starts_with("control plane node one restarted 2.0 s ago"), "{text}");
    let complete = |now| convergence(Revision::new(1, 1), &[], warnings(&again, now)).is_complete();
    assert!(!complete(after(start, 5)), "a gateway may be on its way back");
    assert!(complete(after(start, 6)), "who lives has reported again");
    assert_eq!(
        warnings(&LivenessTracker::default(), start),
        [""; 0],
        "nobody was heard before the first"
    );
}

#[test]
fn agent_findings_are_reported_with_their_age_and_clock_skew() {
    let mut liveness = LivenessTracker::default();
    let start = start();
    let told = |at: u64, count: usize| DiagnosticsReport {
        local_rules: Default::default(),
        inventory: None,
        direct_access: Default::default(),
        version: "0.0.0".into(),
        at: Timestamp::from_unix_ms(at),
        pod: None,
        findings: vec![Finding::new("names", FindingLevel::Good, "x".repeat(5_000)); count],
    };
    let clock = Timestamp::from_unix_ms(100_000);
    let old = liveness.agent_opened(&east(), start);
    liveness.set_agent_diagnostics(&east(), old, told(130_000, 1), clock, start);
    // The agent opens a new session: the old session's findings still count, but its later messages
    // are ignored.
    let new = liveness.agent_opened(&east(), after(start, 1));
    liveness.set_agent_diagnostics(&east(), old, told(0, 0), clock, after(start, 2));
    let report = liveness.report(None, after(start, 2));
    let examined = report.agent_diagnostics(&east()).expect("it was told");
    assert_eq!((examined.clock_ahead_ms, examined.age_ms), (30_000, 2_000));
    assert_eq!(examined.findings[0].text.len(), limits::FINDING_TEXT_CHARS_MAX);

    liveness.set_agent_diagnostics(&east(), new, told(40_000, 500), clock, after(start, 3));
    let report = liveness.report(None, after(start, 3));
    let examined = report.agent_diagnostics(&east()).expect("it was told");
    assert_eq!((examined.clock_ahead_ms, examined.age_ms), (-60_000, 0));
    assert_eq!(examined.findings.len(), limits::FINDINGS_MAX);
}

#[test]
fn a_connected_gateway_with_an_older_format_is_reported() {
    let mut liveness = LivenessTracker::default();
    let start = start();
    for (id, format) in [("old", Format::FIFTH), ("new", Format::SIXTH)] {
        let stream = liveness.subscriber_opened(key(id), start);
        liveness.set_subscriber_version(&key(id), stream, "0.0.0".into(), format);
    }
    let told = |format, now| outdated_warnings(&liveness.report(None, now).subscribers, format);
    assert_eq!(told(Format::FIFTH, start), [""; 0]);
    let named = told(Format::SIXTH, start);
    assert!(named.len() == 1 && named[0].starts_with("gateway old of east"), "{named:?}");
    assert_eq!(told(Format::SIXTH, after(start, 7)), [""; 0], "it may have gone");
}

#[test]
fn a_displaced_stream_is_restored_when_the_other_one_ends() {
    let mut liveness = LivenessTracker::default();
    let now = start();
    let key = key("gw-1");
    let first = liveness.subscriber_opened(key.clone(), now);
    let second = liveness.subscriber_opened(key.clone(), now);
    assert!(liveness.subscriber_seen(&key, first, now), "the two must not take turns");
    liveness.subscriber_closed(&key, second);
    assert!(!liveness.subscriber_seen(&key, first, now));

    let first = liveness.agent_opened(&east(), now);
    let second = liveness.agent_opened(&east(), now);
    assert!(liveness.agent_seen(&east(), first, now));
    liveness.agent_closed(&east(), second);
    assert!(!liveness.agent_seen(&east(), first, now));
}

#[test]
fn an_unreachable_edge_is_listed_like_a_gateway() {
    let (cluster, id) = ("east".parse().expect("a name"), "one".parse().expect("an id"));
    let edge = SubscriberStatus { role: Role::Edge, ..unseen_gateway(&cluster, &id) };
    let liveness = LivenessReport { subscribers: vec![edge.clone()], ..LivenessReport::default() };
    let state = crate::state::State::default();
    let found = crate::status::convergence(&state, &liveness, state.revision(), Vec::new());
    assert_eq!(found.unreachable, [edge]);
}

#[test]
fn a_replaced_process_has_an_id_of_its_own() {
    for id in ["gateway-0", &"a".repeat(63)] {
        let id = key(id).id;
        assert_eq!(subscriber_id(&id, 0), id);
        assert_ne!(subscriber_id(&id, 1), subscriber_id(&id, 2));
        assert!(is_replaced(&subscriber_id(&id, u32::MAX)) && !is_replaced(&id));
    }
}
