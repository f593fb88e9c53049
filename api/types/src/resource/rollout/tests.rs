use super::*;

#[test]
fn guards_are_parsed_as_written() {
    for text in ["errors<1%", "errors<0.5%", "errors<0.0001%", "errors<100%", "p99<200ms"] {
        assert_eq!(text.parse::<Guard>().map(|guard| guard.to_string()), Ok(text.to_string()));
    }
    assert_eq!("errors < 1.50%".parse(), Ok(Guard::Errors { below_ppm: 15_000 }));
    let below = Duration::from_millis(1_500);
    assert_eq!("p50<1s500ms".parse(), Ok(Guard::Latency { quantile: Quantile::P50, below }));
}

#[test]
fn an_invalid_guard_is_rejected_with_examples() {
    let wrong = [
        "",
        "errors",
        "errors>1%",
        "errors<1",
        "errors<0%",
        "errors<101%",
        "errors<0.00001%",
        "errors<-1%",
        "errors<%",
        "p98<1s",
        "p99<1",
        "p99<0s",
        "latency<1s",
        "errors<.5%",
    ];
    for text in wrong {
        let refused = text.parse::<Guard>().expect_err(text).to_string();
        assert!(refused.contains("`p99<200ms`"), "{refused}");
    }
}

#[test]
fn an_invalid_plan_names_the_field() {
    let plan = |text: &str| serde_json::from_str::<RolloutPlan>(text).expect("a plan");
    let fault = |text: &str| plan(text).check().err().map(|error| error.field);
    assert_eq!(fault(r#"{"steps": [1, 10, 100], "every": "5m", "guards": ["errors<1%"]}"#), None);
    assert_eq!(fault(r#"{"steps": [100], "every": "5m"}"#), None);
    assert_eq!(fault(r#"{"steps": [], "every": "5m"}"#), Some("steps".into()));
    assert_eq!(fault(r#"{"steps": [10, 10], "every": "5m"}"#), Some("steps".into()));
    assert_eq!(fault(r#"{"steps": [0, 10], "every": "5m"}"#), Some("steps".into()));
    assert_eq!(fault(r#"{"steps": [101], "every": "5m"}"#), Some("steps".into()));
    assert_eq!(fault(r#"{"steps": [1], "every": "1s"}"#), Some("every".into()));
    assert_eq!(fault(r#"{"steps": [1], "every": "5m", "requests": 0}"#), Some("requests".into()));
}
