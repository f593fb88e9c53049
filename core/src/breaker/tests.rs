use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;

use rialto_types::snapshot::{Entry, Stated};
use serde_json::json;

use super::*;
use crate::testing::world::parse;

fn bounded(service: &str, breaker: serde_json::Value) -> Entry {
    let says = serde_json::from_value(breaker).expect("a breaker");
    let breaker = Some(Stated { policy: parse("bounds"), says });
    Entry::Traffic(Box::new(TrafficEntry { breaker, ..TrafficEntry::new(parse(service)) }))
}

#[test]
fn what_goes_beyond_the_bound_is_refused_until_something_ends() {
    let snapshot = Snapshot::from_entries(
        Default::default(),
        [bounded("b/reviews", json!({ "maxRequests": 2 }))],
    );
    let (service, other) = (parse("b/reviews"), parse("b/ratings"));
    let enter = |call| enter(&snapshot, &service, &service, call);
    let (first, second) = (enter(Call::Request), enter(Call::Request));
    assert!(first.is_ok() && second.is_ok());
    let refusal = enter(Call::Request).expect_err("no room");
    assert_eq!(refusal.code, Code::Overloaded);
    assert!(refusal.text.contains("`b/bounds`"), "{refusal}");
    let connection = enter(Call::Connection).expect("no bound of connections");
    super::enter(&snapshot, &other, &other, Call::Request).expect("no policy");
    drop((first, connection));
    enter(Call::Request).expect("room again");
}

#[test]
fn a_routed_call_needs_room_at_both_services_and_takes_none_if_one_is_full() {
    let bounds = [("b/reviews", 1), ("b/reviews-v3", 2)];
    let entries = bounds.map(|(name, most)| bounded(name, json!({ "maxRequests": most })));
    let snapshot = Snapshot::from_entries(Default::default(), entries);
    let (service, backend) = (parse("b/reviews"), parse("b/reviews-v3"));
    let routed = enter(&snapshot, &service, &backend, Call::Request).expect("room");
    enter(&snapshot, &service, &backend, Call::Request).expect_err("the service dialled is full");
    let _direct = enter(&snapshot, &backend, &backend, Call::Request).expect("room");
    enter(&snapshot, &backend, &backend, Call::Request).expect_err("the backend is full");
    drop(routed);
    enter(&snapshot, &service, &backend, Call::Request).expect("room again");
}

#[test]
fn a_changed_policy_goes_on_with_what_is_under_way() {
    let mut snapshot = Snapshot::from_entries(
        Default::default(),
        [bounded("b/reviews", json!({ "maxConnections": 3 }))],
    );
    let service = parse("b/reviews");
    let _held = enter(&snapshot, &service, &service, Call::Connection).expect("room");
    snapshot.insert(bounded("b/reviews", json!({ "maxConnections": 1 })));
    enter(&snapshot, &service, &service, Call::Connection).expect_err("no room");
}

#[test]
fn requests_wait_in_line_as_they_came_and_the_important_ones_in_front() {
    let breaker = json!({ "maxRequests": 1, "maxPending": 4 });
    let snapshot = Snapshot::from_entries(Default::default(), [bounded("b/reviews", breaker)]);
    let service = parse("b/reviews");
    let ask = |percent| enter_part(&snapshot, (&service, &service), Call::Request, |_| percent);
    let served = ask(50).expect("room");
    let [mut first, mut second] = [ask(50), ask(50)].map(Waiter::of);
    ask(50).expect_err("what matters little fills half of the line");
    let mut important = Waiter::of(ask(100));
    drop(served);
    let mut late = Waiter::of(ask(100));
    ask(100).expect_err("the line is full");

    assert!(first.turn().is_none() && late.turn().is_none());
    let served = important.turn().expect("it goes first");
    assert!(late.turn().is_none(), "one at a time");
    drop(served);
    // Who leaves passes its turn on.
    drop(late);
    assert!(second.turn().is_none());
    drop(first.turn().expect("its turn"));
    drop(second.turn().expect("its turn"));
    assert!(matches!(ask(50), Ok(Room::Taken(_))));
}

#[test]
fn a_request_that_waits_for_the_service_takes_no_room_of_its_backend() {
    let entries = [
        bounded("b/reviews", json!({ "maxRequests": 1, "maxPending": 9 })),
        bounded("b/reviews-v3", json!({ "maxRequests": 2 })),
    ];
    let snapshot = Snapshot::from_entries(Default::default(), entries);
    let (service, backend) = (parse("b/reviews"), parse("b/reviews-v3"));
    let ask = || enter_part(&snapshot, (&service, &backend), Call::Request, |_| 100);
    let _held = (ask().expect("room"), Waiter::of(ask()), Waiter::of(ask()));
    enter(&snapshot, &backend, &backend, Call::Request).expect("room");
}

/// Asks only when it was woken, as a task does.
struct Waiter<'a>(Box<Pending<'a>>, Arc<Woken>);

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl<'a> Waiter<'a> {
    fn of(room: Result<Room<'a>, Refusal>) -> Self {
        let Ok(Room::Pending(pending)) = room else { panic!("{room:?}") };
        let mut waiter = Self(pending, Arc::new(Woken(true.into())));
        assert!(waiter.turn().is_none());
        waiter
    }

    fn turn(&mut self) -> Option<Entered> {
        self.1.0.swap(false, Ordering::Relaxed).then_some(())?;
        let Poll::Ready(entered) = self.0.poll(&Arc::clone(&self.1).into()) else { return None };
        Some(entered.expect("room"))
    }
}
