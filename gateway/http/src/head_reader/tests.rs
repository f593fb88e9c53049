use super::*;

#[test]
fn headers_in_one_chunk_are_not_copied() {
    let chunk = Bytes::from_static(b"HTTP/1.1 200 OK\r\n\r\nbody");
    let mut rest = chunk.clone();
    let head = HeadReader::for_response().push(&mut rest).expect("no defect").expect("whole");
    assert_eq!(head.as_ptr(), chunk.as_ptr());
    assert_eq!(&rest[..], b"body");
}

#[test]
fn headers_sent_byte_by_byte_are_reassembled() {
    let input = b"\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n";
    let mut collector = HeadReader::for_request();
    for (index, byte) in input.iter().enumerate() {
        let mut chunk = Bytes::copy_from_slice(&[*byte]);
        let found = collector.push(&mut chunk).expect("no defect");
        let expect = (index + 1 == input.len()).then(|| Bytes::from_static(&input[2..]));
        assert_eq!(found, expect);
    }
}

#[test]
fn a_connection_is_idle_until_a_request_line_begins() {
    let mut collector = HeadReader::for_request();
    assert!(collector.is_idle());
    assert_eq!(collector.push(&mut Bytes::from_static(b"\r\n")), Ok(None));
    assert!(collector.is_idle());
    assert_eq!(collector.push(&mut Bytes::from_static(b"G")), Ok(None));
    assert!(!collector.is_idle());
}

#[test]
fn a_whole_neutral_head_is_checked_as_strictly_as_a_split_one() {
    for start in ["GET /a?b", "200"] {
        // The first byte makes the fuzz target split the head after its flags.
        let valid = format!("\x01\x10{start}\r\nhost: a\r\nb: c\r\n\r\n").into_bytes();
        for index in 2..valid.len() {
            for byte in 0..=u8::MAX {
                let mut input = valid.clone();
                input.insert(index, byte);
                crate::fuzz::messages(&input);
            }
        }
    }
}

#[test]
fn a_whole_neutral_head_is_held_to_the_limits() {
    let read = |bytes, count| {
        let limits = HeaderLimits { http2: HeaderLimit { bytes, count }, ..HeaderLimits::NONE };
        let mut reader = HeadReader::for_response().with_limits(limits).allow_neutral();
        reader.push(&mut Bytes::from_static(b"\x10200\r\na:\r\nb:\r\n\r\n")).map(|it| it.is_some())
    };
    assert_eq!((read(16, 2), read(16, 100)), (Ok(true), Ok(true)));
    assert_eq!(read(15, 100), Err(CodecError::Http2HeadTooLarge));
    assert_eq!(read(16, 1), Err(CodecError::Http2TooManyHeaders));
}
