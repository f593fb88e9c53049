use super::*;

#[test]
fn a_success_does_not_hide_a_failure_that_ran_beside_it() {
    let service: ServiceName = "books/reviews".parse().expect("a name");
    let ended = |phase, from: u64, to: u64| Progress {
        services: vec![service.clone()],
        objects: Vec::new(),
        began: format!("1.{from}").parse().expect("a revision"),
        phase,
        halted: false,
        step: String::new(),
        why: String::new(),
        is_active: false,
        span: (Timestamp::from_unix_ms(from), Timestamp::from_unix_ms(to)),
    };
    let result = |failed: (u64, u64)| {
        let failed = ended(RolloutPhase::WentBack, failed.0, failed.1);
        combined_result(&of_service(vec![failed, ended(RolloutPhase::Done, 10, 20)], &service))
    };
    assert_eq!(result((5, 30)), Some(Exit::Failed));
    assert_eq!(result((5, 15)), Some(Exit::Failed));
    assert_eq!(result((5, 10)), Some(Exit::Done));
}
