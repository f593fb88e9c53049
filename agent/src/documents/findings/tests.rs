use super::*;

#[test]
fn an_invalid_registry_and_failing_endpoints_are_reported_by_name() {
    let failing = |service: &str, last: u8, why: &str| {
        let service = service.parse().expect("a service");
        (CheckTarget { service, address: ([10, 0, 0, last], 80).into() }, why.to_owned())
    };
    let failing = BTreeMap::from([
        failing("books/shop", 1, "`GET /` at 10.0.0.1:80 was answered 413"),
        failing("books/shop", 2, "connecting to 10.0.0.2:80: refused"),
        failing("books/db", 3, "no answer within 1s"),
    ]);
    let reported = collect(&["line 3: no such field".into()], true, &failing);
    let reported: Vec<String> =
        reported.iter().map(|it| format!("{}: {}", it.about, it.text)).collect();
    assert_eq!(
        reported,
        [
            "registry: the last good one stays in service: line 3: no such field",
            "service books/db: no answer within 1s",
            "service books/shop: `GET /` at 10.0.0.1:80 was answered 413; connecting to \
             10.0.0.2:80: refused",
        ]
    );
    assert_eq!(collect(&[], true, &BTreeMap::new()), []);
}

#[test]
fn a_registry_that_was_never_valid_is_not_said_to_stay_in_service() {
    let reported = collect(&["line 3".into()], false, &BTreeMap::new());
    assert_eq!(reported[0].text, "the agent has not read a valid one since its start: line 3");
}
