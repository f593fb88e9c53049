use super::*;

#[test]
fn frames_are_found_however_the_bytes_are_split() {
    let stream = [&[1, 0x41, 0x00][..], &[0; 256], &[0, 0], &[0, 3, 0, 0, 0]].concat();
    for size in 1..stream.len() {
        let mut scanner = FrameScanner::default();
        stream[..stream.len() - 1].chunks(size).for_each(|chunk| scanner.scan(chunk));
        assert!(scanner.is_inside_frame());
        scanner.scan(&[0]);
        assert!(!scanner.is_inside_frame());
        assert_eq!((scanner.longest, scanner.empty_data_frames), (256, 1));
    }
}
