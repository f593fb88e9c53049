use super::*;

const EMPTY: [u8; 9] = [0, 0, 0, DATA, 0, 0, 0, 0, 1];
const HIDDEN: [u8; 9] = [0, 0, 0, UNKNOWN_TYPE, 0, 0, 0, 0, 1];
const END_STREAM: [u8; 9] = [0, 0, 0, DATA, 1, 0, 0, 0, 1];
/// The header of a frame with nine bytes of data.
const NINE: [u8; 9] = [0, 0, 9, DATA, 0, 0, 0, 0, 1];

#[test]
fn only_empty_frames_that_end_nothing_are_hidden_however_the_bytes_are_cut() {
    let sent = [NINE, EMPTY, EMPTY, END_STREAM].concat();
    for cut in 0..=sent.len() {
        let mut bytes = sent.clone();
        let mut frames = EmptyFrames::for_endpoint();
        let (first, second) = bytes.split_at_mut(cut);
        frames.hide(first);
        frames.hide(second);
        let third = if (19..23).contains(&cut) { EMPTY } else { HIDDEN };
        assert_eq!(bytes, [NINE, EMPTY, third, END_STREAM].concat(), "cut at {cut}");
    }
}

#[test]
fn a_flood_is_left_for_h2_to_see() {
    let mut bytes = [EMPTY, EMPTY, EMPTY, NINE, NINE, EMPTY, EMPTY].concat();
    EmptyFrames::new(0, 2).hide(&mut bytes);
    assert_eq!(bytes, [HIDDEN, HIDDEN, EMPTY, NINE, NINE, HIDDEN, EMPTY].concat());
}
