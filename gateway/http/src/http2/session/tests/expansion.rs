//! Small header blocks that expand to large ones take limited time and memory.

use super::*;

#[test]
fn expensive_input_is_spread_over_turns() {
    let mut session = with_large_entry();
    let input = (3..43).step_by(2).flat_map(|id| expanding(id, POST, 60));
    session.feed(&input.collect::<Vec<_>>());
    let mut accepted = Vec::new();
    while session.should_yield() {
        accepted.push(std::iter::from_fn(|| session.accept()).count());
        session.resume().expect("valid");
    }
    assert_eq!(accepted, [5; 4]);
}

#[test]
fn a_block_above_the_limit_ends_its_stream_and_one_far_above_the_connection() {
    let mut session = with_large_entry();
    session.feed(&expanding(3, POST, 100));
    assert_eq!(session.sent(), ["3 :status=431| end"]);
    session.receive(&expanding(5, POST, 10_000)).expect_err("a flood");
    assert_eq!(session.sent(), ["goaway 3 ENHANCE_YOUR_CALM"]);
}

#[test]
fn large_blocks_are_charged_and_only_they_are_refused_without_memory() {
    let mut session = with_large_entry();
    session.request(3);
    session.feed(&[expanding(1, "", 10), expanding(5, POST, 10)].concat());
    assert!(session.budget.usage().used > 80_000);
    let _pressure = session.budget.reserve(session.budget.usage().limit);
    session.feed(&[expanding(3, "", 10), expanding(7, POST, 10), expanding(9, POST, 1)].concat());
    assert_eq!(session.sent(), ["3 reset ENHANCE_YOUR_CALM", "7 reset REFUSED_STREAM"]);
    assert_eq!([session.take_refused_blocks(), session.take_refused_blocks()], [2, 0]);
}

/// A client whose open stream 1 has put a value of 4,000 bytes into the dynamic table.
fn with_large_entry() -> Http2Session {
    let mut session = start(PeerRole::Client);
    let mut entry = from_text(&format!("x={}", "v".repeat(4_000)));
    entry[0] = 0x40;
    session.feed(&raw(HEADERS, END_HEADERS, 1, &[from_text(POST), entry].concat()));
    session.accept().expect("a request");
    session
}

fn expanding(stream: StreamId, text: &str, references: usize) -> Vec<u8> {
    let block = [from_text(text), vec![0xbe; references]].concat();
    raw(HEADERS, END_HEADERS | END_STREAM, stream, &block)
}
