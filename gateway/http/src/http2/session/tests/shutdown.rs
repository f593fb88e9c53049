//! When a connection takes no more streams.

use super::*;

#[test]
fn a_request_in_flight_during_a_shutdown_is_served() {
    let mut session = start(PeerRole::Client);
    session.shut_down();
    assert_eq!(session.sent(), ["goaway 2147483647 NO_ERROR", "ping"]);
    assert!(!session.is_drained());
    let key = session.request(1);
    session.feed(&[raw(PING, ACK, 0, b"shutdown"), headers(3, 0, POST)].concat());
    assert_eq!(session.sent(), ["goaway 1 NO_ERROR", "3 reset REFUSED_STREAM"]);
    assert!(!session.is_drained());
    session.release(key);
    assert!(session.is_drained());
}

#[test]
fn only_requests_after_an_endpoints_last_stream_count_as_unprocessed() {
    let mut session = start(PeerRole::Endpoint);
    let keys = [session.call(), session.call()];
    session.sent();
    session.feed(&raw(GOAWAY, 0, 0, &[0, 0, 0, 1, 0, 0, 0, 2]));
    assert_eq!(keys.map(|key| session.failure(key)), [None, Some(StreamFailure::REFUSED)]);
    assert_eq!(session.open_stream(false), None);
    session.close();
    assert_eq!(session.failure(keys[0]), Some(StreamFailure::ConnectionClosed));
}

#[test]
fn no_stream_opens_above_the_endpoints_limit_or_the_last_identifier() {
    let mut session = start(PeerRole::Endpoint);
    session.last_stream = frame::LARGEST_U31 - 4;
    session.feed(&setting(3, 1));
    for _ in 0..2 {
        let key = session.call();
        assert_eq!(session.open_stream(false), None);
        session.release(key);
    }
    assert!(session.is_exhausted());
}

#[test]
fn a_request_of_which_nothing_was_sent_is_withdrawn_for_a_retry() {
    let mut session = start(PeerRole::Endpoint);
    let begun = session.call();
    session.consume_output(1);
    let rest = session.output().to_vec();
    let unsent = session.call();
    session.close();
    assert_eq!(session.failure(begun), Some(StreamFailure::ConnectionClosed));
    assert_eq!(session.failure(unsent), Some(StreamFailure::REFUSED));
    assert_eq!(session.output(), rest);
}

#[test]
fn resets_by_either_side_count_unless_they_report_no_error() {
    let mut session = start(PeerRole::Endpoint);
    let keys = [session.call(), session.call(), session.call()];
    session.feed(&[raw(RST_STREAM, 0, 1, &[0; 4]), raw(RST_STREAM, 0, 3, &[0, 0, 0, 1])].concat());
    keys.into_iter().for_each(|key| session.release(key));
    assert_eq!(session.reset_count(), 2);
}
