use super::*;

#[test]
fn a_cause_comes_with_its_evidence_and_subject() {
    let page = serde_json::json!({"causes": [{
        "level": "degraded", "text": "20 % of calls get 429", "detail": "1 request per 1s",
        "subject": {"kind": "TrafficPolicy", "namespace": "books", "name": "slow"},
        "topic": "policies",
    }]});
    let page: Page = serde_json::from_value(page).expect("a page");
    assert_eq!(
        render(&page.causes, Style::default()),
        "\nprobable causes\n  ! 20 % of calls get 429\n      1 request per 1s\n      \
         see TrafficPolicy books/slow\n"
    );
    assert_eq!(render(&[], Style::default()), "");
}
