use rialto_routing::outcome::Cause;
use rialto_types::api::tap::TappedCall;
use serde_json::{Value, json};

use super::*;
use crate::access_log::HttpRecord;
use crate::access_log::tests::{names, record};

const FAILED: Outcome = Outcome::Failed(Cause::Gateway);

#[test]
fn a_call_must_match_every_filter() {
    let (caller, cluster, service) = names();
    let call = AccessRecord { cluster: Some(&cluster), ..record(&caller, &cluster, &service) };
    let cases = [
        ("from", json!("east"), json!("west")),
        ("from", json!("books/productpage"), json!("books/product")),
        ("from", json!("books/productpage@east"), json!("books/productpage@west")),
        ("from", json!("books/*"), json!("book/*")),
        ("from", json!("spiffe://*/ns/books/*"), json!("spiffe://west.rialto/*")),
        ("to", json!("east"), json!("west")),
        ("status", json!(["503"]), json!(["500"])),
        ("status", json!(["404", "5XX"]), json!(["4xx"])),
        ("status", json!(["failed"]), json!(["refused"])),
        ("status", json!(["error"]), json!(["2xx"])),
        ("method", json!("get"), json!("POST")),
        ("path", json!("/reviews/"), json!("/1")),
        ("minDuration", json!("1ms"), json!("2ms")),
    ];
    for (field, matching, other) in cases {
        assert!(tapped(json!({ field: matching }), &call).is_some(), "{field}: {matching}");
        assert_eq!(tapped(json!({ field: other }), &call), None, "{field}: {other}");
    }
    assert_eq!(tapped(json!({ "from": "east", "to": "west" }), &call), None);
    let connection = AccessRecord { http: None, ..call };
    assert!(tapped(json!({ "status": ["failed"] }), &connection).is_some());
    assert_eq!(tapped(json!({ "path": "/" }), &connection), None);
}

#[test]
fn one_gateway_reports_each_call() {
    let (caller, cluster, service) = names();
    let local = record(&caller, &cluster, &service);
    let leaving = AccessRecord { endpoint: None, ..local.clone() };
    let arriving = AccessRecord { side: Side::Far, ..local.clone() };
    let reports = |at: &str| {
        [&local, &leaving, &arriving].map(|call| tapped(json!({ "at": at }), call).is_some())
    };
    assert_eq!(reports("source"), [true, true, false]);
    assert_eq!(reports("destination"), [true, false, true]);
}

#[test]
fn a_service_is_tapped_as_a_backend_and_under_an_edges_name() {
    let (caller, cluster, service) = names();
    let (other, local): (ServiceName, _) =
        ("books/shop".parse().expect("valid"), service.to_local());
    let routed = AccessRecord { service: &other, ..record(&caller, &cluster, &service) };
    assert!(tapped(json!({}), &routed).is_some());
    assert_eq!(tapped(json!({}), &record(&caller, &cluster, &other)), None);
    let at_edge = tapped(json!({}), &record(&caller, &cluster, &local)).expect("a call");
    assert_eq!(at_edge.service, service);
}

#[test]
fn a_grpc_status_matches_as_its_http_equivalent() {
    let (caller, cluster, service) = names();
    let http = HttpRecord { status: Some(200), grpc_status: Some(14), ..HttpRecord::default() };
    let call = AccessRecord { http: Some(http), code: None, ..record(&caller, &cluster, &service) };
    let shown = tapped(json!({ "status": ["503"] }), &call).expect("a call");
    assert_eq!(shown.cause.as_deref(), Some("the service responded with UNAVAILABLE"));
    assert_eq!(tapped(json!({ "status": ["200"] }), &call), None);
}

#[test]
fn what_a_caller_chooses_is_cut() {
    let (caller, cluster, service) = names();
    let show = |path: &str| {
        let http =
            HttpRecord { method: "GET", path, traceparent: Some(path), ..Default::default() };
        let call = AccessRecord { http: Some(http), ..record(&caller, &cluster, &service) };
        let notes =
            CallNotes { message: Some(format!("no rule for {path}")), ..Default::default() };
        convert::to_call(&call, FAILED, Some(&notes))
    };
    assert_eq!(show("/cart").cause.as_deref(), Some("no rule for /cart"));
    let with_session = show("/cart;jsessionid=secret");
    assert_eq!(with_session.path.as_deref(), Some("/cart"));
    assert!(!format!("{with_session:?}").contains("secret"), "{with_session:?}");
    let long = show(&"é".repeat(5_000)).path.expect("a path");
    assert!(long.len() <= limits::TAP_TEXT_BYTES_MAX && long.ends_with("é…"), "{long}");
}

#[test]
fn calls_beyond_the_limit_are_counted() {
    let (caller, cluster, service) = names();
    let (taps, poll, now) = (Taps::default(), poll(json!({})), Instant::now());
    taps.handle_poll(&poll, &Snapshot::default(), now).expect("room");
    for _ in 0..limits::TAP_CALLS_PER_POLL_MAX + 7 {
        taps.handle_call(&record(&caller, &cluster, &service), FAILED, None);
    }
    let batch = taps.handle_poll(&poll, &Snapshot::default(), now).expect("room");
    assert_eq!((batch.calls.len(), batch.dropped), (limits::TAP_CALLS_PER_POLL_MAX, 7));
    assert_eq!(taps.handle_poll(&poll, &Snapshot::default(), now), Ok(TapBatch::default()));
}

#[test]
fn a_tap_ends_with_its_last_poll_or_its_lease() {
    let (taps, poll, now) = (Taps::default(), poll(json!({})), Instant::now());
    assert!(!taps.is_active());
    taps.handle_poll(&poll, &Snapshot::default(), now).expect("room");
    taps.handle_poll(&poll, &Snapshot::default(), now + limits::TAP_POLL_INTERVAL).expect("room");
    taps.handle_timeout(now + limits::TAP_LEASE);
    assert!(taps.is_active());
    taps.handle_timeout(now + limits::TAP_POLL_INTERVAL + limits::TAP_LEASE);
    assert!(!taps.is_active());
    taps.handle_poll(&poll, &Snapshot::default(), now).expect("room");
    taps.handle_poll(&TapPoll { is_last: true, ..poll }, &Snapshot::default(), now).expect("room");
    assert!(!taps.is_active());
}

#[test]
fn a_full_gateway_renews_its_taps_and_refuses_more() {
    let (taps, now) = (Taps::default(), Instant::now());
    let opens = |id: usize| {
        taps.handle_poll(&TapPoll { id: id as u64, ..poll(json!({})) }, &Snapshot::default(), now)
            .is_ok()
    };
    assert!((0..limits::TAPS_MAX).all(opens));
    assert_eq!((opens(0), opens(limits::TAPS_MAX)), (true, false));
}

fn poll(request: Value) -> TapPoll {
    let request = serde_json::from_value(request).expect("a request");
    let calls_max = limits::TAP_CALLS_PER_POLL_MAX;
    TapPoll { id: 1, service: names().2, request, calls_max, is_last: false }
}

/// What a tap of `books/reviews` shows of a failed call.
fn tapped(request: Value, call: &AccessRecord<'_>) -> Option<TappedCall> {
    let (taps, poll, now) = (Taps::default(), poll(request), Instant::now());
    taps.handle_poll(&poll, &Snapshot::default(), now).expect("room");
    taps.handle_call(call, FAILED, None);
    taps.handle_poll(&poll, &Snapshot::default(), now).expect("room").calls.pop()
}
