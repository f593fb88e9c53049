use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

/// RFC 7541 appendix C.4.
#[test]
fn requests_with_huffman_strings_refer_to_earlier_ones() {
    let decoder = &mut HpackDecoder::default();
    let start = ":method=GET|:scheme=http|:path=/|:authority=www.example.com|";
    assert_eq!(decode(decoder, "828684418cf1e3c2e5f23a6ba0ab90f4ff"), Ok(start.into()));
    let second = decode(decoder, "828684be5886a8eb10649cbf");
    assert_eq!(second, Ok(format!("{start}cache-control=no-cache|")));
    let third = decode(decoder, "828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf");
    let expected = ":method=GET|:scheme=https|:path=/index.html|:authority=www.example.com|\
                    custom-key=custom-value|";
    assert_eq!(third, Ok(expected.into()));
}

#[test]
fn a_full_table_evicts_its_oldest_entry() {
    let decoder = &mut HpackDecoder::default();
    // A table of 68 bytes holds two of these entries. The third takes its name from the first.
    let filled = decode(decoder, "3f25 4001610131 4001620132 7f000133");
    assert_eq!(filled, Ok("a=1|b=2|a=3|".into()));
    assert_eq!(decode(decoder, "be bf"), Ok("a=3|b=2|".into()));
    assert_eq!(decode(decoder, "c0"), Err(INVALID));
    decode(decoder, &format!("400161 24{}", "78".repeat(36))).expect("an oversized entry");
    assert_eq!(decode(decoder, "be"), Err(INVALID));
}

#[test]
fn invalid_blocks_are_rejected() {
    for (defect, block) in [
        ("index zero", "80"),
        ("an unknown index", "be"),
        ("an endless integer", "ff8080808000"),
        ("a truncated string", "040561"),
        ("a missing value", "04"),
        ("a table above the limit", "3fe21f"),
        ("a size update after a header", "8220"),
        ("padding with a zero", "04811e"),
        ("a whole byte of padding", "04821fff"),
        ("the end-of-string code", "0484fffffffc"),
    ] {
        assert_eq!(decode(&mut HpackDecoder::default(), block), Err(INVALID), "{defect}");
    }
}

#[test]
fn every_static_header_is_encoded_with_an_index() {
    let table = HeaderTable::default();
    for (name, value) in (1..=61).map(|index| table.get(index).expect("static")) {
        let block = round_trip(name, value);
        assert!(block.len() <= 3 + value.len(), "{}", name.escape_ascii());
        assert_eq!(table::find_name(&name.to_ascii_uppercase()), table::find_name(name));
    }
}

#[test]
fn credentials_are_marked_and_long_values_compressed() {
    assert_eq!(round_trip(b"Authorization", b"a"), b"\x1f\x08\x01a");
    assert!(round_trip(b"cookie", &[b'a'; 8_000]).len() < 5_010);
}

proptest! {
    #[test]
    fn the_table_keeps_the_newest_entries_that_fit(
        lengths in vec(prop_oneof![9 => 0..300usize, 1 => 3_900..4_200usize], 0..200),
    ) {
        let (mut table, mut model) = (HeaderTable::default(), Vec::new());
        for (number, length) in lengths.into_iter().enumerate() {
            model.insert(0, (number.to_string().into_bytes(), vec![number as u8; length]));
            table.insert(&model[0].0, &model[0].1);
            while model.iter().map(|it| entry_size(&it.0, &it.1)).sum::<usize>() > TABLE_BYTES {
                model.pop();
            }
            let entries = (62..).map_while(|index| table.get(index));
            prop_assert!(entries.eq(model.iter().map(|it| (&it.0[..], &it.1[..]))));
        }
    }

    #[test]
    fn any_header_survives_encoding(name in "[a-zA-Z-]{1,200}", value in "[ -~]{0,1500}") {
        round_trip(name.as_bytes(), value.as_bytes());
    }

    #[test]
    fn any_bytes_survive_the_huffman_code(bytes in vec(any::<u8>(), 0..64)) {
        let (mut encoded, mut decoded) = (Vec::new(), Vec::new());
        huffman::encode(&bytes, &mut encoded);
        prop_assert_eq!(encoded.len(), huffman::encoded_size(&bytes));
        huffman::decode(&encoded, &mut decoded).expect("valid");
        prop_assert_eq!(decoded, bytes);
    }

    #[test]
    fn a_string_has_only_one_huffman_encoding(bytes in vec(any::<u8>(), 0..12)) {
        let (mut encoded, mut decoded) = (Vec::new(), Vec::new());
        if huffman::decode(&bytes, &mut decoded).is_some() {
            huffman::encode(&decoded, &mut encoded);
            prop_assert_eq!(encoded, bytes);
        }
    }
}

fn round_trip(name: &[u8], value: &[u8]) -> Vec<u8> {
    let (mut block, mut decoded) = (Vec::new(), Vec::new());
    encode_header(name, value, &mut block);
    let collect = |name: &[u8], value: &[u8]| decoded.push((name.to_vec(), value.to_vec()));
    HpackDecoder::default().decode(&block, usize::MAX, collect).expect("valid");
    assert_eq!(decoded, [(name.to_ascii_lowercase(), value.to_vec())]);
    block
}

fn decode(decoder: &mut HpackDecoder, hex: &str) -> Result<String, Violation> {
    let hex = hex.replace(' ', "");
    let byte = |index| u8::from_str_radix(&hex[index..index + 2], 16).expect("hexadecimal");
    to_text(decoder, &(0..hex.len()).step_by(2).map(byte).collect::<Vec<_>>())
}

/// Decodes a block to `name=value|name=value|`.
pub(crate) fn to_text(decoder: &mut HpackDecoder, block: &[u8]) -> Result<String, Violation> {
    let mut text = Vec::new();
    decoder
        .decode(block, usize::MAX, |name, value| text.extend([name, b"=", value, b"|"].concat()))?;
    Ok(String::from_utf8(text).expect("text"))
}

/// The reverse of [`to_text`]. It keeps the case of names.
pub(crate) fn from_text(text: &str) -> Vec<u8> {
    let mut block = Vec::new();
    for header in text.split_terminator('|') {
        block.push(LITERAL);
        for part in header.splitn(2, '=') {
            put_integer(0, 7, part.len(), &mut block);
            block.extend(part.bytes());
        }
    }
    block
}
