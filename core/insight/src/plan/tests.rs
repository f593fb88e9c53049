use std::cell::Cell;

use rialto_types::api::plan::CaveatKind;

use super::*;
use fixture::PlanFixture;

mod fixture;
mod simulated;

#[test]
fn transcripts() {
    rialto_routing::testing::transcript::check("plan", || {
        let mut fixture = PlanFixture::default();
        move |line: &str| fixture.run(line)
    });
}

/// 50 clusters and 2,000 services. Each service runs in three clusters and is called from five.
fn large_federation() -> PlanFixture {
    let mut fixture = PlanFixture::default();
    fixture.run("bootstrap 1 large");
    for cluster in 0..50 {
        fixture.run(&format!("put Cluster c{cluster} {{}}"));
    }
    for cluster in 0..50 {
        let names = |count| {
            let near = (0..2_000).filter(move |service| (service + cluster) % 50 < count);
            near.map(|service| format!("team{}/s{service}", service % 30))
        };
        let services: String =
            names(3).map(|it| format!(" service {it} http:80 exported")).collect();
        fixture.run(&format!("report c{cluster} 1.1 gateway gw 192.0.2.{cluster}:9443{services}"));
        let health: String = names(3).map(|it| format!(" {it}:80=3/3")).collect();
        fixture.run(&format!("agent c{cluster} connected{health}"));
        for service in names(5) {
            fixture.run(&format!("calls c{cluster} shop/web {service} 10"));
        }
    }
    fixture
}

#[test]
fn the_work_follows_the_affected_services_and_running_out_of_budget_is_reported() {
    let mut fixture = large_federation();
    let current = &Compilation::new(&fixture.session.state, &Compilation::default());
    let predict = |fixture: &PlanFixture, lost: &[&str], decisions: usize| {
        let lost = &lost.iter().map(|name| name.parse().expect("a cluster")).collect();
        let after = &Compilation::new(&fixture.session.state, current);
        let question = Question { before: current, after, lost, visibility: &fixture.visibility() };
        fixture.observe(|seen| question.predict(seen, DecisionBudget(Cell::new(decisions))))
    };
    let is_incomplete =
        |impact: &Impact| impact.caveats.iter().any(|it| it.kind == CaveatKind::Incomplete);

    let outage = predict(&fixture, &["c0"], 10_000);
    assert_eq!((outage.services, outage.moves.len()), (120, 240));
    assert!(!outage.disruptive && !is_incomplete(&outage), "{:?}", outage.caveats);
    assert!(is_incomplete(&predict(&fixture, &["c0"], 1_000)));

    let everything: Vec<String> = (0..50).step_by(3).map(|at| format!("c{at}")).collect();
    let everything: Vec<&str> = everything.iter().map(String::as_str).collect();
    let outage = predict(&fixture, &everything, crate::limits::PLAN_DECISIONS_MAX / 20);
    assert_eq!((outage.services, outage.moves.len()), (2_000, crate::limits::PLAN_ENTRIES_MAX));
    assert!(!is_incomplete(&outage), "{:?}", outage.caveats);

    fixture.run(r#"put AccessPolicy team0/s0 {"targetRefs": [@s0], "action": "ALLOW"}"#);
    let change = predict(&fixture, &[], 100);
    assert_eq!((change.services, change.denials.len()), (1, 5));
    assert!(change.disruptive && !is_incomplete(&change), "{:?}", change.caveats);
}
