//! Windows in both directions, and the order in which streams send.

use super::*;

#[test]
fn data_waits_for_a_window_that_settings_have_made_negative() {
    let mut session = start(PeerRole::Client);
    let key = session.request(1);
    session.feed(&setting(4, 10));
    send(&mut session, key, 30);
    assert_eq!(session.sent(), ["ack", "1 data 10"]);
    session.feed(&[window_update(1, 5), setting(4, 0)].concat());
    assert_eq!(session.sent(), ["ack"]);
    session.feed(&window_update(1, 6));
    assert_eq!(session.sent(), ["1 data 1"]);
    session.feed(&setting(4, 100));
    assert_eq!(session.sent(), ["ack", "1 data 19 end"]);
    assert_eq!(session.budget.usage().used, 0);
}

#[test]
fn streams_take_turns_at_the_connections_window() {
    let mut session = start(PeerRole::Client);
    for (id, bytes) in [(1, 65_535), (3, 20_000), (5, 20_000), (7, 1)] {
        let key = session.request(id);
        send(&mut session, key, bytes);
    }
    assert_eq!(session.sent().last().expect("data"), "1 data 16383 end");
    session.feed(&[raw(RST_STREAM, 0, 5, &[0; 4]), window_update(0, 20_000)].concat());
    assert_eq!(session.sent(), ["3 data 16384", "7 data 1 end", "3 data 3615"]);
}

#[test]
fn an_empty_last_frame_needs_no_window() {
    let mut session = start(PeerRole::Client);
    let key = session.request(1);
    session.feed(&setting(4, 0));
    send(&mut session, key, 0);
    assert_eq!(session.sent(), ["ack", "1 data 0 end"]);
}

#[test]
fn a_window_reopens_only_for_forwarded_data_and_for_padding() {
    let mut session = start(PeerRole::Client);
    let key = session.request(1);
    session.feed(&raw(DATA, 0, 1, &[0; 15_000]).repeat(2));
    assert!(session.sent().is_empty());
    assert_eq!(session.budget.usage().used, 30_000);
    session.read(key);
    assert_eq!(session.sent(), ["1 window 30000"]);
    assert_eq!(session.budget.usage().used, 0);
    session.feed(&raw(DATA, PADDED, 1, &[249; 250]).repeat(100));
    session.read(key);
    assert_eq!(session.sent(), ["1 window 25000"]);
}

#[test]
fn data_beyond_the_window_ends_the_stream_and_still_counts_for_the_connection() {
    let mut session = start(PeerRole::Client);
    session.request(1);
    session.feed(&raw(DATA, 0, 1, &[0; 16_384]).repeat(1_024));
    assert_eq!(session.sent(), ["1 reset FLOW_CONTROL_ERROR", "0 window 16777216"]);
}

#[test]
fn a_change_of_the_window_waits_for_the_acknowledgement_of_the_last() {
    let mut session = start(PeerRole::Client);
    let pressure = session.budget.reserve(session.budget.usage().limit);
    session.adapt_window();
    drop(pressure);
    session.adapt_window();
    assert_eq!(session.sent(), ["setting 4 24576"]);
    session.feed(&raw(SETTINGS, ACK, 0, b""));
    session.adapt_window();
    assert_eq!(session.sent(), ["setting 4 65536"]);
}

fn send(session: &mut Http2Session, key: StreamKey, bytes: usize) {
    session.send_data(key, &mut Bytes::from(vec![0; bytes]).into(), true).expect("open");
}
