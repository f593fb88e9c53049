use super::*;
use crate::testing::world::{World, parse};

#[test]
fn workers_share_one_burst() {
    let world = World::new();
    let service = parse("b/reviews");
    let of = |workers| {
        burst(DefaultRetryBudget::per_worker(workers).for_service(world.view(), &service))
    };
    assert_eq!((of(1), of(2), of(1_000)), (50, 25, 1));
}

#[test]
fn the_retry_budget_allows_a_burst_and_then_the_policys_share_of_requests() {
    let world = World::from_script(
        r#"own east
        treat b/few {"retryBudget":{"policy":"p","says":{"percent":5,"burst":3}}}
        treat b/none {"retryBudget":{"policy":"p","says":{"burst":0}}}"#,
    );
    let common = DefaultRetryBudget::per_worker(1);
    for (service, at_once, of_1000) in [("b/usual", 50, 200), ("b/few", 3, 50), ("b/none", 0, 0)] {
        let service = parse(service);
        let budget = common.for_service(world.view(), &service);
        (0..10_000).for_each(|_| budget.deposit());
        assert_eq!(burst(budget), at_once, "{service}: quiet times save up no more");
        let retried = (0..1_000).inspect(|_| budget.deposit()).filter(|_| budget.withdraw());
        assert_eq!(retried.count(), of_1000, "{service}");
    }
}

#[test]
fn a_failing_service_spends_only_its_own_retries() {
    let (worker, failing) = (DefaultRetryBudget::per_worker(1), parse("a/failing"));
    assert_eq!(burst(worker.as_budget(&failing)), 50);
    assert_eq!(burst(worker.as_budget(&parse("b/other"))), 50);
    assert_eq!(burst(worker.as_budget(&failing)), 0);
}

fn burst(budget: Budget<'_>) -> usize {
    (0..1_000).filter(|_| budget.withdraw()).count()
}
