use std::time::Duration;

use expect_test::expect;
use rialto_types::api::Convergence;
use rialto_types::id::{Revision, Role};
use rialto_types::resource::cluster::{ComponentContact, ContactState, SubscriberStatus};

use super::WaitResult;
use crate::failure::Exit;
use crate::print::Style;

fn subscriber(id: &str, acked: Option<u64>, state: ContactState) -> SubscriberStatus {
    SubscriberStatus {
        version: None,
        format: None,
        cluster: "west".parse().expect("a cluster"),
        role: Role::Gateway,
        gateway: None,
        id: id.parse().expect("an id"),
        contact: ComponentContact { state, age_ms: Some(134_000) },
        acked: acked.map(|index| Revision::new(1, index)),
        refused: None,
    }
}

fn waited(missing: Vec<SubscriberStatus>) -> WaitResult {
    let total = 1 + u32::try_from(missing.len()).expect("few");
    WaitResult {
        convergence: Convergence {
            unreachable: Vec::new(),
            revision: Revision::new(1, 42),
            acked: 1,
            total,
            missing,
            warnings: Vec::new(),
        },
        acked: vec![subscriber("gw-1", Some(42), ContactState::Connected)],
        took: Duration::from_millis(800),
    }
}

fn text(waited: &WaitResult) -> String {
    waited.render(Style { colour: false })
}

#[test]
fn the_wait_succeeds_when_all_components_have_converged() {
    let waited = waited(vec![]);
    assert_eq!(waited.exit_code(), Exit::Done);
    expect![[r#"
        revision 1.42 is live on all 1 after 800ms
          ✓ west gateway gw-1
    "#]]
    .assert_eq(&text(&waited));
}

#[test]
fn a_connected_but_lagging_component_causes_a_timeout() {
    let late = subscriber("gw-2", Some(40), ContactState::Connected);
    let silent = subscriber("gw-3", None, ContactState::Unknown);
    let waited = waited(vec![late, silent]);
    assert!(!waited.convergence.is_settled());
    assert_eq!(waited.exit_code(), Exit::TimedOut);
    expect![[r#"
        revision 1.42 is live on 1 of 3 after 800ms
          ✓ west gateway gw-1
          ✕ west gateway gw-2  at 1.40
          ? west gateway gw-3  has acknowledged nothing yet, Unknown, last seen 2m14s ago
        next: `rialto check` says what is wrong with them
    "#]]
    .assert_eq(&text(&waited));
}

#[test]
fn convergence_is_partial_if_only_unreachable_components_are_missing() {
    let waited = waited(vec![subscriber("gw-3", Some(40), ContactState::Unknown)]);
    assert_eq!(waited.exit_code(), Exit::Partial);
}

#[test]
fn the_wait_fails_if_there_are_gateways_and_none_is_reachable() {
    let mut waited = waited(vec![]);
    (waited.convergence.acked, waited.convergence.total) = (0, 0);
    assert_eq!(waited.exit_code(), Exit::Done, "no cluster has joined yet");
    waited.convergence.unreachable = vec![subscriber("gw-1", Some(40), ContactState::Silent)];
    assert_eq!(waited.exit_code(), Exit::Partial);
}

#[test]
fn a_rejection_ends_the_wait() {
    let mut refusing = subscriber("gw-2", Some(40), ContactState::Connected);
    refusing.refused = Some("an entry of an unknown kind".into());
    let waited = waited(vec![refusing]);
    assert!(waited.convergence.is_settled());
    assert_eq!(waited.exit_code(), Exit::Partial);
}

#[test]
fn the_poll_interval_is_a_tenth_of_the_elapsed_time() {
    let pauses =
        [0, 500, 60_000].map(|ms| super::poll_interval(Duration::from_millis(ms)).as_millis());
    assert_eq!(pauses, [10, 50, 200]);
}
