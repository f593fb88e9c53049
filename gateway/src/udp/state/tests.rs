use super::*;

#[test]
fn a_question_and_its_answer_are_forgotten_soon_a_conversation_is_not() {
    assert_eq!(idle_timeout(7, 0), limits::UDP_UNANSWERED_IDLE);
    assert_eq!(idle_timeout(1, 1), limits::UDP_EXCHANGE_IDLE);
    assert_eq!(idle_timeout(1, 3), limits::UDP_EXCHANGE_IDLE, "an answer may have several parts");
    assert_eq!(idle_timeout(2, 1), limits::UDP_IDLE);
}

#[test]
fn what_was_answered_is_not_sent_again() {
    let mut life = UdpFlowState::new();
    let mut sent = vec![Bytes::from_static(b"who")];
    life.record_requests(&mut sent);
    assert!(sent.is_empty() && life.replay == [&b"who"[..]]);
    life.record_responses(&[Bytes::from_static(b"me")]);
    assert!(life.replay.is_empty() && life.has_responded);
    assert_eq!((life.bytes.from_client, life.bytes.to_client), (3, 2));
}
