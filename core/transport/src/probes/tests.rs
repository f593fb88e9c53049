use super::ProbeDuty::{Alert, Follow, Probe};
use super::*;
use crate::keep_alive::tests::start_time;

const SLOWLY: ProbeDuty = Probe(limits::UNUSED_PEER_PING_INTERVAL);
const QUICKLY: ProbeDuty = Probe(limits::TUNNEL_KEEP_ALIVE);
const PATHS: [&str; 4] = ["dialled", "dialled", "accepted", "accepted"];

fn duties(group: &mut ProbeGroup<usize, &str>, now: Instant) -> [ProbeDuty; 4] {
    [0, 1, 2, 3].map(|connection| group.assign_duty(connection, &PATHS[connection], now))
}

#[test]
fn the_lowest_connection_of_each_path_probes_and_the_next_replaces_it() {
    let (mut group, now) = (ProbeGroup::default(), start_time());
    assert_eq!(group.assign_duty(1, &"dialled", now), SLOWLY);
    assert_eq!(duties(&mut group, now), [SLOWLY, Follow, SLOWLY, Follow]);
    assert!(!group.remove(3));
    assert!(group.remove(0));
    assert_eq!(group.assign_duty(1, &"dialled", now), SLOWLY);
}

#[test]
fn a_peer_is_probed_quickly_while_it_has_flows_and_for_a_while_after() {
    let (mut group, now) = (ProbeGroup::default(), start_time());
    duties(&mut group, now);
    let open = ProbeResult { has_flows: true, ..ProbeResult::default() };
    assert_eq!(group.handle_result(1, &"dialled", open, now), Some(GroupEvent::InUse));
    assert_eq!(group.handle_result(3, &"accepted", open, now), None);

    let later = now + 10 * limits::PEER_IN_USE_TIME;
    assert_eq!(duties(&mut group, later), [QUICKLY, Follow, QUICKLY, Follow]);
    group.handle_result(1, &"dialled", ProbeResult::default(), later);
    group.remove(3);
    assert_eq!(duties(&mut group, later + limits::PEER_IN_USE_TIME / 2)[0], QUICKLY);
    assert_eq!(duties(&mut group, later + limits::PEER_IN_USE_TIME)[0], SLOWLY);
}

#[test]
fn no_connection_rests_while_any_misses_a_reply() {
    let (mut group, now) = (ProbeGroup::default(), start_time());
    let idle_time = Duration::from_millis(500);
    let missed = ProbeResult { has_flows: true, overdue: Some(idle_time), reply: None };
    let first = group.handle_result(1, &"dialled", missed, now);
    assert_eq!(first, Some(GroupEvent::Overdue(idle_time)));
    assert_eq!(group.handle_result(2, &"accepted", missed, now), None);
    group.handle_result(1, &"dialled", ProbeResult::default(), now);
    assert_eq!(duties(&mut group, now), [Alert; 4]);
    group.remove(2);
    assert_eq!(duties(&mut group, now), [QUICKLY, Follow, QUICKLY, Follow]);
}

#[test]
fn an_unused_peer_may_be_slow_for_a_second_before_all_connections_wake() {
    let (mut group, now) = (ProbeGroup::default(), start_time());
    let mut after = |idle_ms| {
        let overdue = Some(Duration::from_millis(idle_ms));
        group.handle_result(0, &"dialled", ProbeResult { overdue, ..ProbeResult::default() }, now)
    };
    assert_eq!(after(900), None);
    assert_eq!(after(1_000), Some(GroupEvent::Overdue(limits::INHERITED_IDLE_TIME_MAX)));
}

#[test]
fn a_reply_confirms_its_own_path_for_a_second() {
    let (mut group, now) = (ProbeGroup::default(), start_time());
    duties(&mut group, now);
    let reply = Some(Duration::from_millis(30));
    group.handle_result(1, &"dialled", ProbeResult { reply, ..ProbeResult::default() }, now);
    assert_eq!(group.round_trip(&"dialled"), reply);
    assert!(group.is_confirmed(&"dialled", now));
    assert!(!group.is_confirmed(&"accepted", now));
    assert!(!group.is_confirmed(&"dialled", now + limits::PEER_SILENCE_MIN));
}
