use super::*;

fn rollout(phase: RolloutPhase, why: &str) -> Rollout {
    let text = format!(
        r#"{{"service": "books/reviews", "to": "reviews-v3", "phase": "running", "step": 2,
            "plan": {{"steps": [1, 10, 100], "every": "5m", "guards": ["errors<1%"]}},
            "percent": 10, "began": "1.5", "beganAt": "2026-12-18T18:33:00.002Z",
            "since": "2026-12-18T18:33:00.002Z", "before": {{"reviews-v1": 100}}, "why": "{why}"}}"#
    );
    let rollout: Rollout = serde_json::from_str(&text).expect("a rollout");
    Rollout { phase, ..rollout }
}

#[test]
fn a_rolled_back_rollout_shows_its_reason_in_the_list_and_its_service() {
    let why = "12 of 100 requests failed, against `errors<1%`";
    let rollout = rollout(RolloutPhase::WentBack, why);
    let described = render(&rollout, Style::default());
    assert!(described.contains("✕ to reviews-v3, step 2 of 3 (10%): WentBack"), "{described}");
    assert!(described.contains(why), "{described}");
    let table = table(&Rollouts { items: vec![rollout], staged: Vec::new() });
    assert!(table.contains("2/3") && table.contains(why), "{table}");
}
