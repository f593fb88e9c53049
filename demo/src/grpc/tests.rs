use super::*;

#[test]
fn text_round_trips() {
    for length in [1, 127, 128, 20_000] {
        let text = "x".repeat(length);
        assert_eq!(decode(&encode(&text)).as_deref(), Some(text.as_bytes()), "{length}");
    }
    assert_eq!(&encode("")[..], [0; 5]);
}
