use std::collections::BTreeMap;

use proptest::prelude::*;
use rialto_routing::testing::transcript;
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::object::Key;

use super::*;
use crate::limits;
use crate::testing::random::{self, RandomOp, steps};
use crate::testing::session::StateFixture;

pub(crate) mod canonical;

#[test]
fn transcripts() {
    transcript::check("state", || {
        let mut session = StateFixture::default();
        move |line: &str| session.run(line)
    });
}

#[test]
fn a_service_without_a_gateway_port_is_reported_and_gets_the_next_free_one() {
    let mut fixture = StateFixture::default();
    let ports: String = (1..=50).map(|port| format!(" p{port}:tcp:{port}")).collect();
    let services: String = (0..200).map(|at| format!(" service n/s{at}{ports} exported")).collect();
    for line in [
        "bootstrap 1 demo",
        "put Cluster east {}",
        "put Cluster west {}",
        "report east 1.1 vip n/s0 10.96.0.1",
        &format!("report west 1.1{services}"),
        "report west 1.2 on 1 service n/late tcp:1 exported",
    ] {
        fixture.run(line);
    }
    assert!(fixture.run("show Service n/late").contains("all 10000 gateway ports there are taken"));
    for line in ["report west 1.3 on 2 remove n/s0", "wait 11m", "put Cluster north {}"] {
        fixture.run(line);
    }
    let [late, east] = ["n/late", "east"];
    let ports = fixture.state.gateway_ports(&late.parse().expect(late), &east.parse().expect(east));
    assert_eq!(ports.len(), 1);
}

/// The desired state of every object.
fn intent(state: &State) -> BTreeMap<Key, Resource> {
    let resources = Kind::ALL.into_iter().flat_map(|kind| state.resources(kind));
    let stated = resources.map(|resource| {
        let mut stated = resource.clone();
        stated.metadata.generation = None;
        stated.metadata.resource_version = None;
        (resource.key(), stated)
    });
    stated.collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_rejected_command_changes_nothing_and_indexes_stay_consistent(steps in steps()) {
        let mut session = StateFixture::default();
        for step in &steps {
            let before = session.state.clone();
            let applied = random::run(&mut session, step);
            let after = &session.state;
            if applied.outcome.is_err() {
                prop_assert_eq!(&before.objects, &after.objects);
                prop_assert_eq!(&before.clusters, &after.clusters);
                prop_assert_eq!(&before.vips, &after.vips);
                prop_assert_eq!(&before.gateway_ports, &after.gateway_ports);
                prop_assert_eq!(before.revision, after.revision);
            }
            prop_assert_eq!(applied.revision, after.revision);
            let since = after.changed_since(before.revision).expect("kept");
            prop_assert_eq!(applied.changed, since);
        }
        let decoded = codec::decode(&codec::encode(&session.state)).expect("own bytes");
        prop_assert_eq!(session.state, decoded);
    }

    #[test]
    fn a_state_copy_is_unaffected_by_later_commands(before in steps(), after in steps()) {
        let mut session = StateFixture::default();
        for step in &before {
            random::run(&mut session, step);
        }
        let copy = session.state.clone();
        let bytes = codec::encode(&copy);
        for step in &after {
            random::run(&mut session, step);
        }
        prop_assert_eq!(codec::encode(&copy), bytes);
    }

    #[test]
    fn replicas_agree_after_any_history(steps in steps()) {
        let mut one = StateFixture::default();
        let mut other = StateFixture::default();
        for (at, step) in steps.iter().enumerate() {
            random::run(&mut one, step);
            random::run(&mut other, step);
            if at % 8 == 0 {
                other.state = codec::decode(&codec::encode(&other.state)).expect("own bytes");
            }
        }
        prop_assert_eq!(codec::encode(&one.state), codec::encode(&other.state));
    }

    #[test]
    fn a_revert_restores_every_object(steps in steps(), back in 0usize..40) {
        let mut session = StateFixture::default();
        let mut past = vec![(session.state.revision(), intent(&session.state))];
        for step in &steps {
            random::run(&mut session, step);
            past.push((session.state.revision(), intent(&session.state)));
        }
        let (to, expected) = &past[past.len().saturating_sub(1 + back)];
        let applied = session.apply(Action::Revert { to: *to });
        prop_assert!(applied.outcome.is_ok());
        let found = intent(&session.state);
        let excused = |key: &Key| {
            let name = key.to_string();
            applied.warnings.iter().any(|warning| warning.starts_with(&name))
        };
        for key in expected.keys().chain(found.keys()).filter(|key| !excused(key)) {
            prop_assert_eq!(expected.get(key), found.get(key));
        }
    }

    #[test]
    fn arbitrary_bytes_are_rejected(mut bytes: Vec<u8>) {
        bytes.insert(0, 1);
        prop_assert!(codec::decode(&bytes).is_err());
        prop_assert!(Command::decode(&bytes).is_err());
    }

    #[test]
    fn truncated_bytes_are_rejected(steps in steps(), cut in 1usize..100) {
        let mut session = StateFixture::default();
        for step in &steps {
            random::run(&mut session, step);
        }
        let bytes = codec::encode(&session.state);
        prop_assert!(codec::decode(&bytes[..bytes.len().saturating_sub(cut)]).is_err());
    }
}

#[test]
fn a_state_without_newer_features_is_stored_in_the_first_format() {
    let mut session = StateFixture::default();
    session.run("put Cluster east {}");
    let bytes_of = |session: &StateFixture| codec::encode(&session.state);
    session.run("report east 1.1 gateway g1 192.0.2.1:7443");
    assert_eq!(bytes_of(&session)[0], Format::FIRST.number());
    session.run("report east 1.2 gateway g1 192.0.2.1:7443 192.0.2.1:443");
    assert_eq!(bytes_of(&session)[0], Format::GATEWAY_TCP.number());
    session.run("report east 1.3 gateway g1 192.0.2.1:7443");
    assert_eq!(bytes_of(&session)[0], Format::FIRST.number());
}

/// The state's history refers to such objects for a long time.
#[test]
fn a_state_that_ever_had_a_newer_kind_needs_the_newer_format() {
    let mut session = StateFixture::default();
    session.run("put Cluster east {}");
    session.run("report east 1.1 service books/reviews http:9080 exported");
    let target =
        r#"{"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "reviews"}"#;
    session.run(&format!(
        r#"put TrafficPolicy books/a {{"targetRefs": [{target}], "limits": [{{"requests": 9}}]}}"#
    ));
    let has = session.state.resources(Kind::TrafficPolicy).count();
    assert_eq!((has, codec::encode(&session.state)[0]), (1, Format::FIFTH.number()));
    session.run("delete TrafficPolicy books/a");
    let has = session.state.resources(Kind::TrafficPolicy).count();
    assert_eq!((has, codec::encode(&session.state)[0]), (0, Format::FIFTH.number()));
}

#[test]
fn a_service_can_be_split_between_the_clusters_that_export_it() {
    let mut session = StateFixture::default();
    for cluster in ["east", "west"] {
        session.run(&format!("put Cluster {cluster} {{}}"));
        session.run(&format!("report {cluster} 1.1 service books/reviews http:9080 exported"));
    }
    let parent = "books/reviews".parse().expect("a service");
    let named = |names: [&str; 2]| names.map(|name| (name.parse().expect("a name"), 1)).into();
    assert!(session.state.is_cluster_split(&parent, &named(["east", "west"])));
    assert!(!session.state.is_cluster_split(&parent, &named(["east", "reviews"])));
    session.run("shift-clusters books/reviews west=90 east=10");
    let backends = session.state.default_backends(&parent).expect("one route");
    let reported = backends.iter().map(|it| (it.shift_name().to_string(), it.weight));
    assert_eq!(reported.collect::<Vec<_>>(), [("east".into(), 10), ("west".into(), 90)]);
    assert_eq!(codec::encode(&session.state)[0], Format::FOURTH.number());
}

#[test]
fn a_new_admin_token_replaces_the_first() {
    let mut session = StateFixture::default();
    session.run("bootstrap 1 acme");
    session.run("replace-token other");
    let held = session.state.federation().expect("bootstrapped");
    assert_eq!(held.admin_token_hash, "other");
}

#[test]
fn a_newer_format_is_rejected_with_a_clear_error() {
    let error = codec::decode(&[11, b'{', b'}']).expect_err("format 11 does not exist");
    assert_eq!(
        error.to_string(),
        "a state of format 11, but this node reads up to format 10; run the release that wrote \
         it, or a newer one"
    );
    let error = Command::decode(&[11]).expect_err("format 11 does not exist");
    assert!(error.to_string().starts_with("a command of format 11"), "{error}");
    assert!(matches!(codec::decode(&[]), Err(codec::StateDecodeError::Empty)));
}

#[test]
fn a_revision_beyond_the_retained_history_is_gone() {
    let mut session = StateFixture::default();
    session.run(r#"put Cluster east {}"#);
    for at in 0..limits::HISTORY_ENTRIES_MAX {
        session.run(&format!(r#"put Cluster east {{"region": "r{at}"}}"#));
    }
    let oldest = session.state.history(1).oldest;
    assert_eq!(oldest, Revision::new(0, 1));
    assert!(session.apply(Action::Revert { to: oldest }).outcome.is_ok());
    let gone = session.apply(Action::Revert { to: Revision::new(0, 0) });
    assert_eq!(gone.outcome.map_err(|refused| refused.code()), Err(Code::RevisionGone));
}

#[test]
fn rejected_commands_do_not_evict_history_that_revert_needs() {
    let mut session = StateFixture::default();
    session.run("put Cluster east {}");
    for _ in 0..2 * limits::AUDIT_ENTRIES_MAX {
        session.run("delete Workspace nothing");
    }
    assert_eq!(session.state.history(usize::MAX).items.len(), limits::AUDIT_ENTRIES_MAX + 1);
    assert_eq!(session.state.history(0).oldest, Revision::default());
}

#[test]
fn ca_private_keys_are_never_shown() {
    let mut session = StateFixture::default();
    session.run("bootstrap 1 demo");
    session.run("put Cluster east {}");
    session.run("drain east");
    session.run("delete Cluster east");
    let shown = format!("{:?} {:?}", session.state.history(usize::MAX), session.state);
    assert!(!shown.contains("sealed-"), "{shown}");
    let reported = serde_json::to_string(&session.state.history(usize::MAX)).expect("text keys");
    assert!(!reported.contains("sealed-"), "{reported}");
}

#[test]
fn a_report_beyond_its_quota_is_refused() {
    let mut session = StateFixture::default();
    session.run("put Cluster east {}");
    let services =
        (0..=limits::SERVICES_PER_CLUSTER_MAX).map(|at| format!("service n/s{at} tcp:1"));
    let line = format!("report east 1.1 {}", services.collect::<Vec<_>>().join(" "));
    let answer = session.run(&line);
    assert!(answer.contains("RIA1007"), "{answer}");
    assert!(answer.contains("reports 10001 services, at most 10000 are allowed"), "{answer}");
}

#[test]
fn an_oversized_reason_is_rejected_and_not_stored() {
    let mut session = StateFixture::default();
    session.run(&format!("because {}", "x".repeat(limits::REASON_BYTES_MAX + 1)));
    let answer = session.run("put Cluster east {}");
    assert!(answer.contains("the reason is 1025 bytes long"), "{answer}");
    assert_eq!(session.state.history(1).items[0].reason, None);
}

#[test]
fn a_preview_matches_apply_and_changes_nothing() {
    let mut session = StateFixture::default();
    session.run("put Cluster east {}");
    let action = Action::SetDrained { cluster: "east".parse().expect("a name"), drained: true };
    let command = Command { now: session.now, actor: "t".into(), reason: None, action };
    let before = session.state.clone();
    let (_, preview) = session.state.dry_run(command.clone());
    assert_eq!(session.state, before);
    assert_eq!(preview, session.state.apply(2, command));
}

#[test]
fn every_refusal_of_a_revert_becomes_a_problem_with_a_hint() {
    let mut session = StateFixture::default();
    let what = RandomOp::Act(Box::new(Action::Revert { to: Revision::new(9, 9) }));
    let applied = random::run(&mut session, &random::RandomStep { wait_s: 0, op: what });
    let problem = Problem::from(applied.outcome.expect_err("the future"));
    assert_eq!(problem.code, Code::BadQuery);
    assert!(problem.hint.is_some());
}
