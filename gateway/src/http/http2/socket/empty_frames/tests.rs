use super::*;

const EMPTY: [u8; 9] = [0, 0, 0, DATA, 0, 0, 0, 0, 1];
const HIDDEN: [u8; 9] = [0, 0, 0, UNKNOWN_TYPE, 0, 0, 0, 0, 1];
const END_STREAM: [u8; 9] = [0, 0, 0, DATA, 1, 0, 0, 0, 1];
/// The header of a frame with nine bytes of data.
const NINE: [u8; 9] = [0, 0, 9, DATA, 0, 0, 0, 0, 1];

#[test]
fn only_empty_non_final_frames_are_filtered_at_any_split() {
    let sent = [NINE, EMPTY, EMPTY, END_STREAM].concat();
    for cut in 0..=sent.len() {
        let mut bytes = sent.clone();
        let mut frames = EmptyFrames::for_endpoint();
        let (first, second) = bytes.split_at_mut(cut);
        frames.mask_empty_frames(first);
        frames.mask_empty_frames(second);
        let third = if (19..23).contains(&cut) { EMPTY } else { HIDDEN };
        assert_eq!(bytes, [NINE, EMPTY, third, END_STREAM].concat(), "cut at {cut}");
    }
}

#[test]
fn an_empty_frame_flood_is_passed_to_h2() {
    let mut bytes = [EMPTY, EMPTY, EMPTY, NINE, NINE, EMPTY, EMPTY].concat();
    EmptyFrames::new(0, 2).mask_empty_frames(&mut bytes);
    assert_eq!(bytes, [HIDDEN, HIDDEN, EMPTY, NINE, NINE, HIDDEN, EMPTY].concat());
}
