use super::*;
use crate::testing::world::{World, parse};

#[test]
fn any_worker_can_spend_the_whole_burst_but_only_once() {
    let world = World::new();
    let service = parse("b/reviews");
    assert_eq!(burst(Budget::for_service(world.view(), &service)), 50);
    let runtime = &world.view().runtime.for_snapshot(world.view().snapshot);
    let other_worker = Budget::for_service(GatewayView { runtime, ..world.view() }, &service);
    assert_eq!(burst(other_worker), 0);
    (0..5).for_each(|_| other_worker.deposit());
    assert_eq!(burst(Budget::for_service(world.view(), &service)), 1);
}

#[test]
fn the_retry_budget_allows_a_burst_and_then_the_policys_share_of_requests() {
    let world = World::from_script(
        r#"own east
        treat b/few {"retryBudget":{"policy":"p","says":{"percent":5,"burst":3}}}
        treat b/none {"retryBudget":{"policy":"p","says":{"burst":0}}}"#,
    );
    for (service, at_once, of_1000) in [("b/usual", 50, 200), ("b/few", 3, 50), ("b/none", 0, 0)] {
        let service = parse(service);
        let budget = Budget::for_service(world.view(), &service);
        (0..10_000).for_each(|_| budget.deposit());
        assert_eq!(burst(budget), at_once, "{service}: quiet times save up no more");
        let retried = (0..1_000).inspect(|_| budget.deposit()).filter(|_| budget.withdraw());
        assert_eq!(retried.count(), of_1000, "{service}");
    }
}

#[test]
fn a_failing_service_spends_only_its_own_retries() {
    let world = World::new();
    let of = |service| burst(Budget::for_service(world.view(), &parse(service)));
    assert_eq!((of("a/failing"), of("b/other"), of("a/failing")), (50, 50, 0));
}

fn burst(budget: Budget<'_>) -> usize {
    (0..1_000).filter(|_| budget.withdraw()).count()
}
