use super::*;
use crate::testing::world::World;

#[test]
fn calls_are_counted_by_key_until_they_end() {
    let stats = EndpointStats::default();
    let now = World::new().now;
    assert!(stats.load(7).is_none());
    let [one, two, other] = [7, 7, 8].map(|key| stats.start_call(key, now));
    let in_flight = |key| stats.load(key).map_or(0, EndpointLoad::in_flight);
    assert_eq!((in_flight(7), in_flight(8)), (2, 1));
    drop((one, other));
    assert_eq!((in_flight(7), in_flight(8)), (1, 0));
    assert_eq!(stats.load(7).map(EndpointLoad::total), Some(2));
    let later = now + Duration::from_millis(30);
    two.record_latency(two.elapsed(later), later);
    let load = stats.load(7).expect("it was counted");
    let latency = stats.latency(load, later + Duration::from_secs(1));
    assert_eq!(latency, Some((Duration::from_millis(30), Duration::from_secs(1))));
}

#[test]
fn an_unused_entry_is_reused_and_no_call_is_lost_where_none_is_free() {
    let stats = EndpointStats::default();
    let now = World::new().now;
    let size = limits::ENDPOINT_LOADS_MAX as u64;
    // All of these keys start their search at the same entry.
    let keys = (0..limits::ENDPOINT_LOAD_PROBES_MAX as u64).map(|nth| 5 + nth * size);
    let mut held: Vec<CountedCall> = keys.map(|key| stats.start_call(key, now)).collect();
    let late = 5 + 99 * size;
    let shared = stats.start_call(late, now);
    assert!(stats.load(late).is_none());
    assert_eq!(stats.load(5).map(EndpointLoad::in_flight), Some(2));
    drop(shared);
    assert_eq!(stats.load(5).map(EndpointLoad::in_flight), Some(1));

    held.pop();
    assert!(stats.start_call(late, now).load().is_some_and(|load| load.total() > 1), "not yet old");
    let later = now + limits::ENDPOINT_LOAD_TTL + Duration::from_secs(1);
    let _own = stats.start_call(late, later);
    assert_eq!(stats.load(late).map(|load| (load.in_flight(), load.total())), Some((1, 1)));
}
