use super::*;

#[test]
fn a_body_within_the_limit_can_be_replayed() {
    let mut replay = ReplayBuffer::default();
    replay.record(&Bytes::from_static(b"ab"));
    replay.record(&Bytes::from_static(b"c"));
    let sent: Vec<u8> = replay.chunks().expect("kept").concat();
    assert_eq!(sent, b"abc");
}

#[test]
fn a_body_over_the_limit_is_discarded_and_freed() {
    let mut replay = ReplayBuffer::default();
    replay.record(&Bytes::from(vec![0; limits::REPLAY_BYTES_MAX]));
    assert!(replay.can_replay() && replay.is_full());
    replay.record(&Bytes::from_static(b"x"));
    assert_eq!(replay.chunks(), None);
    replay.record(&Bytes::from_static(b"y"));
    assert!(!replay.can_replay());
}

#[test]
fn the_buffer_is_full_when_the_next_read_could_overflow_it() {
    let mut replay = ReplayBuffer::default();
    assert!(!replay.is_full());
    replay.record(&Bytes::from(vec![0; limits::REPLAY_BYTES_MAX - limits::HTTP_READ_BYTES_MAX]));
    assert!(!replay.is_full());
    replay.record(&Bytes::from_static(b"x"));
    assert!(replay.is_full());
}

#[test]
fn a_request_is_retryable_if_its_method_and_body_allow_it() {
    let check = |text: &str, expect: bool| {
        let head = Bytes::from(format!("{text}Host: a\r\n\r\n"));
        assert_eq!(is_replayable(&RequestHead::parse(head).expect(text)), expect, "{text}");
    };
    check("GET / HTTP/1.1\r\n", true);
    check("PUT / HTTP/1.1\r\nContent-Length: 65536\r\n", true);
    check("PUT / HTTP/1.1\r\nContent-Length: 65537\r\n", false);
    check("PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n", false);
    check("POST / HTTP/1.1\r\nContent-Length: 1\r\n", false);
}

#[test]
fn a_larger_body_is_buffered_and_charged_until_the_excess_is_dropped() {
    let budget = MemoryBudget::default();
    let mut replay = ReplayBuffer::default();
    replay.allow_excess(&budget);
    replay.record(&vec![0; limits::REPLAY_UNPROCESSED_BYTES_MAX].into());
    assert!(replay.chunks().is_some() && !replay.can_replay());
    assert_eq!(budget.usage().used, limits::REPLAY_UNPROCESSED_BYTES_MAX);
    replay.record(&"x".into());
    assert!(replay.chunks().is_none());
    assert_eq!(budget.usage().used, 0);
}
