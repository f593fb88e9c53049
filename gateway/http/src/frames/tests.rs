use super::*;

#[test]
fn small_data_and_the_end_frame_share_one_chunk() {
    let mut writer = FrameEncoder::default();
    for piece in ["a", "", "bc"] {
        writer.push_data(piece.as_bytes());
    }
    writer.push_end(b"x: 1\r\n");
    assert_eq!(writer.pop().expect("a chunk"), &b"\0\0\0\0\x03abc\x01\0\0\0\x06x: 1\r\n"[..]);
    assert_eq!(writer.pop(), None);
}

#[test]
fn each_large_piece_gets_a_chunk_of_its_own() {
    let mut writer = FrameEncoder::default();
    (0..2).for_each(|_| writer.push_data(&[7; 16_384]));
    let frame = [&b"\0\0\0\x40\0"[..], &[7; 16_384]].concat();
    assert_eq!(std::iter::from_fn(|| writer.pop()).collect::<Vec<_>>(), [&frame[..]; 2]);
}

#[test]
fn a_window_of_one_byte_writes_has_little_overhead() {
    let mut writer = FrameEncoder::default();
    (0..65_536).for_each(|_| writer.push_data(b"x"));
    assert!(writer.queued_bytes() < 65_536 + 64, "{}", writer.queued_bytes());
}

#[test]
fn a_reset_keeps_its_code_and_follows_the_data() {
    let mut writer = FrameEncoder::default();
    writer.push_data(b"ab");
    writer.push_reset(0x0102_030b);
    let mut bytes = writer.pop().expect("a chunk");
    let mut reader = FrameDecoder::new(Some(9));
    let mut data = Vec::new();
    while !reader.is_complete() {
        let (part, count) = reader.decode_part(&bytes).expect("valid");
        let piece = bytes.split_to(count);
        if part == FramePart::Data {
            data.extend(piece);
        }
    }
    assert_eq!((&data[..], reader.reset_code()), (&b"ab"[..], Some(0x0102_030b)));
}
