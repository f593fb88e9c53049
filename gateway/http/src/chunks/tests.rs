use std::collections::VecDeque;

use proptest::prelude::*;

use super::*;

#[test]
fn chunks_are_written_in_order_and_track_their_length() {
    let mut chunks = Chunks::default();
    chunks.push(Bytes::from_static(b"ab"));
    chunks.push(Bytes::new());
    chunks.push(Bytes::from_static(b"cdef"));
    assert_eq!(chunks.remaining(), 6);
    chunks.advance(3);
    assert_eq!((chunks.remaining(), chunks.chunk()), (3, &b"def"[..]));
    chunks.push_front(Bytes::from_static(b"x"));
    assert_eq!(chunks.pop().as_deref(), Some(&b"x"[..]));
    chunks.advance(3);
    assert!(chunks.is_empty() && !chunks.has_remaining());
}

#[test]
fn many_chunks_go_into_one_vectored_write() {
    let mut chunks = Chunks::default();
    for _ in 0..3 {
        chunks.push(Bytes::from_static(b"ab"));
    }
    let mut slices = [IoSlice::new(&[]); 2];
    assert_eq!(chunks.chunks_vectored(&mut slices), 2);
    assert_eq!(&slices[1][..], b"ab");
}

#[test]
fn a_queue_that_never_becomes_empty_does_not_grow() {
    let mut chunks = Chunks::from(Bytes::from_static(b"a"));
    for _ in 0..100 {
        chunks.push(Bytes::from_static(b"b"));
        chunks.pop();
    }
    assert_eq!((chunks.remaining(), chunks.slots.capacity()), (1, INLINE_CHUNKS));
}

/// An operation on the queue.
#[derive(Debug, Clone, Copy)]
enum Step {
    Push,
    PushFront,
    Pop,
    PopBack,
    Advance(usize),
    Clear,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => Just(Step::Push),
        2 => Just(Step::PushFront),
        3 => Just(Step::Pop),
        1 => Just(Step::PopBack),
        2 => (0_usize..8).prop_map(Step::Advance),
        1 => Just(Step::Clear),
    ];
    proptest::collection::vec(step, 0..60)
}

proptest! {
    /// `Chunks` matches a plain queue for any number of chunks, whether or not they are stored
    /// inline.
    #[test]
    fn chunks_behave_like_a_queue(steps in steps()) {
        let mut chunks = Chunks::default();
        let mut model = VecDeque::<Vec<u8>>::new();
        for (number, step) in (0_u8..).zip(steps) {
            let chunk = vec![number; 1 + usize::from(number % 3)];
            match step {
                Step::Push => {
                    chunks.push(Bytes::from(chunk.clone()));
                    model.push_back(chunk);
                }
                Step::PushFront => {
                    chunks.push_front(Bytes::from(chunk.clone()));
                    model.push_front(chunk);
                }
                Step::Pop => {
                    prop_assert_eq!(chunks.pop().map(|c| c.to_vec()), model.pop_front());
                }
                Step::PopBack => {
                    prop_assert_eq!(chunks.pop_back().map(|c| c.to_vec()), model.pop_back());
                }
                Step::Advance(count) => {
                    let count = count.min(model.iter().map(Vec::len).sum());
                    chunks.advance(count);
                    for _ in 0..count {
                        let front = model.front_mut().expect("counted");
                        front.remove(0);
                        if front.is_empty() {
                            model.pop_front();
                        }
                    }
                }
                Step::Clear => {
                    chunks.clear();
                    model.clear();
                }
            }
            let whole: Vec<u8> = model.iter().flatten().copied().collect();
            prop_assert_eq!(chunks.remaining(), whole.len());
            let mut slices = [IoSlice::new(&[]); 64];
            let count = chunks.chunks_vectored(&mut slices);
            prop_assert_eq!(count, model.len());
            let offered = slices[..count].iter().map(|slice| &slice[..]);
            prop_assert_eq!(&offered.collect::<Vec<_>>().concat(), &whole);
            prop_assert_eq!(chunks.as_mut_slice().concat(), whole);
        }
    }
}
