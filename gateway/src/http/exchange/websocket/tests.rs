use proptest::prelude::*;

use super::*;

/// Builds a WebSocket frame: unmasked from a server, or masked from a client.
fn frame(length: usize, is_masked: bool) -> Vec<u8> {
    let mask = if is_masked { 0x80 } else { 0 };
    let mut frame = vec![0x82];
    match length {
        0..126 => frame.push(mask | u8::try_from(length).expect("short")),
        126..65_536 => {
            frame.push(mask | 126);
            frame.extend(u16::try_from(length).expect("two bytes").to_be_bytes());
        }
        _ => {
            frame.push(mask | 127);
            frame.extend((length as u64).to_be_bytes());
        }
    }
    frame.extend(vec![0xff; length + if is_masked { 4 } else { 0 }]);
    frame
}

proptest! {
    #[test]
    fn a_boundary_is_reported_only_at_the_end_of_a_frame(
        lengths in prop::collection::vec((prop_oneof![0..300_usize, 65_530..65_540_usize], any::<bool>()), 1..4),
        cut in any::<prop::sample::Index>(),
    ) {
        let frames: Vec<Vec<u8>> = lengths.iter().map(|it| frame(it.0, it.1)).collect();
        let mut ends = vec![0];
        ends.extend(frames.iter().scan(0, |end, frame| {
            *end += frame.len();
            Some(*end)
        }));
        let all = frames.concat();
        let cut = cut.index(all.len() + 1);
        let mut passed = FrameTracker::default();
        passed.advance(&all[..cut]);
        prop_assert_eq!(passed.is_at_boundary(), ends.contains(&cut));
        passed.advance(&all[cut..]);
        prop_assert!(passed.is_at_boundary());
    }
}
