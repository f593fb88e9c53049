use super::*;

#[test]
fn a_single_exchange_expires_quickly_and_a_longer_session_does_not() {
    assert_eq!(idle_timeout(7, 0), limits::UDP_UNANSWERED_IDLE);
    assert_eq!(idle_timeout(1, 1), limits::UDP_EXCHANGE_IDLE);
    assert_eq!(idle_timeout(1, 3), limits::UDP_EXCHANGE_IDLE, "an answer may have several parts");
    assert_eq!(idle_timeout(2, 1), limits::UDP_IDLE);
}

#[test]
fn a_response_clears_the_replay_buffer() {
    let mut life = UdpFlowState::new();
    let mut sent = vec![Bytes::from_static(b"who")];
    life.record_requests(&mut sent);
    assert!(sent.is_empty() && life.replay == [&b"who"[..]]);
    life.record_responses(&[Bytes::from_static(b"me")]);
    assert!(life.replay.is_empty() && life.has_responded);
    assert_eq!((life.bytes.from_client, life.bytes.to_client), (3, 2));
}
