use super::*;

#[test]
fn failing_requests_are_marked() {
    let rates = Rates { requests: 40, errors: 40, ..Rates::default() };
    let requests = RequestSummary { rates, failing: Some("100 % of requests fail".into()) };
    assert_eq!(
        requests.render(Style::default()),
        "\nrequests in the last 30s\n  40 in all, 40 failed, 0 refused\n  \
         ✕ 100 % of requests fail\n"
    );
}
