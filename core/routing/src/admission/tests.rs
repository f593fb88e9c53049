use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;

use rialto_types::id::ServiceName;
use serde_json::{Value, json};

use super::*;
use crate::authorize::{CallerInfo, Operation};
use crate::choose::HttpRequest;
use crate::testing::world::{World, parse};

/// A call from `west`: a request for a path, or a connection.
#[derive(Clone, Copy)]
struct Ask {
    service: &'static str,
    backend: &'static str,
    path: Option<&'static str>,
}

const REQUEST: Ask = Ask { service: "b/reviews", backend: "b/reviews", path: Some("/") };
const CONNECTION: Ask = Ask { path: None, ..REQUEST };
const ROUTED: Ask = Ask { backend: "b/reviews-v3", ..REQUEST };
const DIRECT: Ask = Ask { service: "b/reviews-v3", ..ROUTED };
const DENY: &str = "access b/reviews deny closed from=cluster:west";

impl Ask {
    fn with<T>(self, use_call: impl FnOnce(&Call<'_>) -> T) -> T {
        let caller = CallerInfo {
            identity: None,
            cluster: parse("west"),
            address: None,
            has_certificate: false,
        };
        let [service, backend]: [ServiceName; 2] = [self.service, self.backend].map(parse);
        let request = |path| HttpRequest::new("GET", path, None, &[]);
        let http = self.path.map(request);
        let operation = Operation { service: &service, backend: &backend, http };
        use_call(&Call { caller: &caller, operation, headers: None })
    }

    fn admit(self, world: &World) -> Admission {
        self.with(|call| admit(world.view(), call, Transport::Tcp, RateLimitCharge::Due, world.now))
    }

    fn permit(self, world: &World) -> Permit {
        match self.admit(world) {
            Admission::Permit(permit) => permit,
            other @ (Admission::Wait(_) | Admission::Refused(_)) => panic!("{other:?}"),
        }
    }

    fn rejection(self, world: &World) -> Rejection {
        match self.admit(world) {
            Admission::Refused(rejection) => rejection,
            other @ (Admission::Wait(_) | Admission::Permit(_)) => panic!("{other:?}"),
        }
    }

    fn recheck(self, world: &World) -> Result<(), &'static str> {
        self.with(|call| recheck(world.view(), call, Transport::Tcp, 80)).map_err(|it| it.reason)
    }
}

fn world() -> World {
    World::from_script(
        "own east
         cluster east
         cluster west
         service b/reviews ports=80/http clusters=east
         service b/reviews-v3 ports=80/http clusters=east",
    )
}

fn treat(world: &mut World, service: &str, policy: &Value) {
    let parts = policy.as_object().expect("an object").iter();
    let parts = parts.map(|(name, says)| (name.clone(), json!({ "policy": "p", "says": says })));
    assert_eq!(world.run(&format!("treat {service} {}", Value::Object(parts.collect()))), "");
}

#[test]
fn admission_checks_run_in_a_fixed_order() {
    let mut policy = json!({
        "breaker": { "maxRequests": 1 },
        "adaptive": { "minRequests": 1, "maxRequests": 1 },
        "limits": [{ "requests": 1, "per": "1m", "burst": 1 }],
        "capacity": { "east": { "requestsInFlight": 1 } },
    });
    let mut world = world();
    treat(&mut world, "b/reviews", &policy);
    let _held = REQUEST.permit(&world);
    world.run(DENY);
    assert_eq!(REQUEST.rejection(&world).reason, "denied");
    world.snapshot.remove("access/b/reviews");
    for (part, reason) in [
        ("breaker", "breaker"),
        ("adaptive", "adaptive"),
        ("limits", "limit"),
        ("capacity", "at_capacity"),
    ] {
        assert_eq!(REQUEST.rejection(&world).reason, reason);
        policy.as_object_mut().expect("an object").remove(part);
        treat(&mut world, "b/reviews", &policy);
    }
    REQUEST.permit(&world);
}

#[test]
fn a_call_counts_once_against_its_rate_limit_and_a_rejected_one_not_at_all() {
    let mut world = world();
    let limits = json!([{ "requests": 2, "per": "1m", "burst": 2 }]);
    treat(&mut world, "b/reviews", &json!({ "breaker": { "maxRequests": 1 }, "limits": limits }));
    let held = REQUEST.permit(&world);
    (0..9).for_each(|_| assert_eq!(REQUEST.rejection(&world).reason, "breaker"));
    drop(held);
    REQUEST.permit(&world);
    assert_eq!(REQUEST.rejection(&world).retry_after, Some(Duration::from_secs(30)));
    let again = |call: &Call<'_>| {
        admit(world.view(), call, Transport::Tcp, RateLimitCharge::Paid, world.now)
    };
    assert!(matches!(REQUEST.with(again), Admission::Permit(_)));
}

/// `Debug` shows the value of every atomic and lock, so a counter in the snapshot would show.
#[test]
fn admitting_calls_changes_nothing_in_the_snapshot() {
    let mut world = world();
    let policy = json!({
        "breaker": { "maxRequests": 1, "maxPending": 1 },
        "adaptive": {},
        "limits": [{ "requests": 9, "per": "1m", "burst": 9, "each": "identity" }],
        "capacity": { "east": { "requestsInFlight": 9, "requestsPerSecond": 9 } },
    });
    treat(&mut world, "b/reviews", &policy);
    let before = [format!("{:?}", world.snapshot), format!("{:?}", world.runtime)];
    let _held = (REQUEST.permit(&world), Waiter::of(REQUEST, &world));
    assert_eq!(format!("{:?}", world.snapshot), before[0]);
    assert_ne!(format!("{:?}", world.runtime), before[1]);
}

#[test]
fn a_permit_ends_with_a_deny_a_removed_export_or_a_removed_cluster() {
    for ask in [REQUEST, CONNECTION, ROUTED] {
        let after = |change: &dyn Fn(&mut World)| {
            let mut world = world();
            change(&mut world);
            ask.recheck(&world)
        };
        let run = |line: String| move |world: &mut World| drop(world.run(&line));
        assert_eq!(after(&run(DENY.into())), Err("denied"));
        let moved = format!("service {} ports=80/http clusters=west", ask.backend);
        assert_eq!(after(&run(moved)), Err("not_exported"));
        assert_eq!(after(&|world| world.snapshot.remove("cluster/west")), Err("bad_caller"));
        assert_eq!(after(&run("cluster east drained".into())), Ok(()));
        let lowered = json!({ "breaker": { "maxRequests": 1, "maxConnections": 1 } });
        assert_eq!(after(&|world| treat(world, "b/reviews", &lowered)), Ok(()));
    }
}

#[test]
fn a_full_circuit_breaker_rejects_calls_until_one_ends() {
    let mut world = world();
    treat(&mut world, "b/reviews", &json!({ "breaker": { "maxRequests": 2 } }));
    let [first, _second] = [REQUEST; 2].map(|ask| ask.permit(&world));
    let rejection = REQUEST.rejection(&world);
    assert_eq!(rejection.code, Code::Overloaded);
    assert!(rejection.text.contains("`b/p`"), "{rejection:?}");
    CONNECTION.permit(&world);
    DIRECT.permit(&world);
    drop(first);
    REQUEST.permit(&world);
}

#[test]
fn a_routed_call_needs_a_slot_at_both_services_and_takes_none_if_one_is_full() {
    let mut world = world();
    treat(&mut world, "b/reviews", &json!({ "breaker": { "maxRequests": 1 } }));
    treat(&mut world, "b/reviews-v3", &json!({ "breaker": { "maxRequests": 2 } }));
    let routed = ROUTED.permit(&world);
    ROUTED.rejection(&world);
    let _direct = DIRECT.permit(&world);
    DIRECT.rejection(&world);
    drop(routed);
    ROUTED.permit(&world);
}

#[test]
fn a_changed_policy_preserves_in_flight_counts() {
    let mut world = world();
    treat(&mut world, "b/reviews", &json!({ "breaker": { "maxConnections": 3 } }));
    let _held = CONNECTION.permit(&world);
    treat(&mut world, "b/reviews", &json!({ "breaker": { "maxConnections": 1 } }));
    CONNECTION.rejection(&world);
}

#[test]
fn queued_requests_are_ordered_by_priority_and_then_arrival() {
    let mut world = world();
    let importance = json!([{ "class": "High", "paths": ["/buy"] }, { "class": "Low" }]);
    let breaker = json!({ "maxRequests": 1, "maxPending": 4 });
    treat(&mut world, "b/reviews", &json!({ "breaker": breaker, "importance": importance }));
    let buy = Ask { path: Some("/buy"), ..REQUEST };
    let served = REQUEST.permit(&world);
    let [mut first, mut second] = [REQUEST; 2].map(|ask| Waiter::of(ask, &world));
    REQUEST.rejection(&world);
    let mut important = Waiter::of(buy, &world);
    drop(served);
    let mut late = Waiter::of(buy, &world);
    buy.rejection(&world);

    assert!(first.turn(&world).is_none() && late.turn(&world).is_none());
    let served = important.turn(&world).expect("it goes first");
    assert!(late.turn(&world).is_none(), "one at a time");
    drop(served);
    // A cancelled request passes its turn to the next one.
    drop(late);
    assert!(second.turn(&world).is_none());
    drop(first.turn(&world).expect("its turn"));
    drop(second.turn(&world).expect("its turn"));
    REQUEST.permit(&world);
}

#[test]
fn a_request_that_waits_for_the_service_takes_no_slot_of_its_backend() {
    let mut world = world();
    treat(&mut world, "b/reviews", &json!({ "breaker": { "maxRequests": 1, "maxPending": 9 } }));
    treat(&mut world, "b/reviews-v3", &json!({ "breaker": { "maxRequests": 2 } }));
    let _held = (ROUTED.permit(&world), [ROUTED; 2].map(|ask| Waiter::of(ask, &world)));
    DIRECT.permit(&world);
}

#[test]
fn a_queued_request_is_subject_to_policies_added_while_it_waits() {
    let mut world = world();
    treat(&mut world, "b/reviews", &json!({ "breaker": { "maxRequests": 1, "maxPending": 9 } }));
    let _held = REQUEST.permit(&world);
    let [mut first, mut second] = [REQUEST; 2].map(|ask| Waiter::of(ask, &world));
    treat(&mut world, "b/reviews", &json!({ "breaker": { "maxRequests": 2, "maxPending": 9 } }));
    assert!(matches!(first.poll(&world), Poll::Ready(Ok(_))));
    world.run(DENY);
    assert!(matches!(second.poll(&world), Poll::Ready(Err(Rejection { reason: "denied", .. }))));
}

struct Waiter {
    ask: Ask,
    wait: Box<QueuedRequest>,
    woken: Arc<Woken>,
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Waiter {
    fn of(ask: Ask, world: &World) -> Self {
        let admission = ask.admit(world);
        let Admission::Wait(wait) = admission else { panic!("{admission:?}") };
        let mut waiter = Self { ask, wait, woken: Arc::new(Woken(false.into())) };
        assert!(waiter.poll(world).is_pending());
        waiter
    }

    fn poll(&mut self, world: &World) -> Poll<Result<Permit, Rejection>> {
        let waker = Arc::clone(&self.woken).into();
        self.ask.with(|call| self.wait.poll(world.view(), call, &waker, world.now))
    }

    /// Polls only if it was woken, as a task does.
    fn turn(&mut self, world: &World) -> Option<Permit> {
        self.woken.0.swap(false, Ordering::Relaxed).then_some(())?;
        let Poll::Ready(admitted) = self.poll(world) else { return None };
        Some(admitted.expect("admitted"))
    }
}

#[test]
fn a_peers_denial_names_the_address_of_a_caller_without_identity() {
    let denied = || Rejection::new(Code::AccessDenied, "denied", "no rule fits");
    let cluster = "east".parse().expect("a name");
    let unknown = CallerInfo {
        identity: None,
        cluster,
        address: Some([10, 1, 0, 3].into()),
        has_certificate: false,
    };
    assert_eq!(
        add_caller_address(denied(), &unknown).text,
        "no rule fits; the call came from 10.1.0.3"
    );
    let identity = "spiffe://east.rialto/ns/books/sa/front".parse().ok();
    assert_eq!(
        add_caller_address(denied(), &CallerInfo { identity, ..unknown }).text,
        "no rule fits"
    );
}
