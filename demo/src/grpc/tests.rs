use super::*;

#[test]
fn a_text_comes_out_as_it_went_in() {
    for length in [1, 127, 128, 20_000] {
        let text = "x".repeat(length);
        assert_eq!(decode(&encode(&text)).as_deref(), Some(text.as_bytes()), "{length}");
    }
    assert_eq!(&encode("")[..], [0; 5]);
}
