use super::*;

#[test]
fn editor_specific_encodings_decode_to_the_same_text() {
    let text = "name: Zoë\r\n";
    let utf16 = |to: fn(u16) -> [u8; 2], mark| {
        std::iter::once(mark).chain(text.encode_utf16()).flat_map(to).collect::<Vec<u8>>()
    };
    for bytes in [
        text.as_bytes().to_vec(),
        format!("\u{feff}{text}").into_bytes(),
        utf16(u16::to_le_bytes, 0xfeff),
        utf16(u16::to_be_bytes, 0xfeff),
    ] {
        assert_eq!(decode(bytes).as_deref(), Ok(text));
    }
}

#[test]
fn invalid_text_is_reported_with_its_line() {
    let reported = decode(b"a: 1\nb: Zo\xeb\n".to_vec()).expect_err("Latin-1").to_string();
    assert_eq!(reported, "line 2 is not UTF-8 (byte 0xEB); save it as UTF-8");
    assert!(decode(b"\xff\xfea".to_vec()).is_err());
}

#[test]
fn parser_errors_contain_no_rust_type_names() {
    for (logged, reported) in [
        ("invalid type: string \"lots\", expected u32", "expected a whole number, found \"lots\""),
        (
            "invalid value: integer `0`, expected a nonzero u16",
            "expected a number, 1 to 65535, found `0`",
        ),
        (
            "invalid type: null, expected struct WorkspaceSpec",
            "expected fields, `name: value`, found nothing",
        ),
        (
            "invalid type: string \"1,000\", expected a nonzero u32",
            "expected a whole number above 0, found \"1,000\"",
        ),
        (
            "invalid value: integer `0`, expected a nonzero u64",
            "expected a whole number above 0, found `0`",
        ),
        ("invalid boolean (true or false expected)", "expected `true` or `false`"),
        ("duplicate mapping key `id` is not allowed here", "`id` is there already; keep one"),
        ("duplicate field `name`", "`name` is there already; keep one"),
        ("unknown variant `udp`, expected `tcp`", "unknown value `udp`, expected `tcp`"),
        ("null is not allowed here", "the value is missing; write one, or remove the field"),
        ("tab cannot be used as indentation", "a tab indents a line; write spaces"),
        ("missing field `name`", "missing field `name`"),
        ("expected one of `a`, `b`", "expected one of `a`, `b`"),
    ] {
        assert_eq!(humanize_error(logged), reported);
    }
}
