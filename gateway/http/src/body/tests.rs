use proptest::prelude::*;

use super::*;

#[test]
fn bodies_end_according_to_their_framing() {
    check(Framing::None, "rest", "", "rest");
    check(Framing::Length(0), "rest", "", "rest");
    check(Framing::Length(4), "bodyrest", "body", "rest");
    check(Framing::Chunked, "0\r\n\r\nrest", "0\r\n\r\n", "rest");
    check(Framing::Chunked, "4\r\nbody\r\n0\r\n\r\nrest", "4\r\nbody\r\n0\r\n\r\n", "rest");
    let extended = "00a;x=\"y z\"\r\n0123456789\r\n0;last\r\nX-Sum: 1\r\n\r\n";
    check(Framing::Chunked, &format!("{extended}HTTP/1.1 200"), extended, "HTTP/1.1 200");
}

#[test]
fn a_load_report_is_taken_out_of_the_trailers_however_the_body_is_split() {
    let trailers = "endpoint-load-metrics: TEXT cpu_utilization=0.5\r\ngrpc-status: 0\r\n";
    let mut framed = frames::FrameEncoder::default();
    framed.push_data(b"body");
    framed.push_end(trailers.as_bytes());
    let chunked = Bytes::from(format!("4\r\nbody\r\n0\r\n{trailers}\r\n"));
    let bodies =
        [(Framing::Frames(None), framed.pop().expect("small")), (Framing::Chunked, chunked)];
    for (framing, body) in bodies {
        for size in 1..=body.len() {
            let (mut relayed, mut data) = (Chunks::default(), Chunks::default());
            let mut relay = BodyDecoder::prevalidated(framing, BodyOutput::AsReceived);
            relay.extract_load_report();
            for piece in body.chunks(size) {
                relay.decode(&mut body.slice_ref(piece), &mut relayed).expect("valid");
            }
            assert_eq!(relay.load_report().and_then(LoadReport::utilization), Some(0.5));
            let mut client = BodyDecoder::prevalidated(framing, BodyOutput::DataOnly);
            while let Some(mut chunk) = relayed.pop() {
                client.decode(&mut chunk, &mut data).expect("valid");
            }
            assert_eq!(data.as_mut_slice().concat(), b"body");
            assert_eq!((client.trailers().count(), client.grpc_status()), (1, Some(0)));
        }
    }
}

#[test]
fn ambiguous_chunk_lines_are_rejected() {
    let cases: &[(&str, CodecError)] = &[
        ("\r\n", CodecError::ChunkSize),
        (";x\r\n", CodecError::ChunkSize),
        ("x\r\n", CodecError::ChunkSize),
        ("0x4\r\nbody\r\n", CodecError::ChunkSize),
        ("+4\r\nbody\r\n", CodecError::ChunkSize),
        ("-4\r\nbody\r\n", CodecError::ChunkSize),
        (" 4\r\nbody\r\n", CodecError::ChunkSize),
        ("4 \r\nbody\r\n", CodecError::ChunkSize),
        ("4_0\r\nbody\r\n", CodecError::ChunkSize),
        ("4\nbody\r\n", CodecError::ChunkSize),
        ("ffffffffffffffff\r\n", CodecError::ChunkSize),
        ("10000000000000000\r\n", CodecError::ChunkSize),
        ("0000000000000004\r\nbody\r\n", CodecError::ChunkSize),
        ("4\rbody\r\n", CodecError::ChunkEnd),
        ("4\r\r\nbody\r\n", CodecError::ChunkEnd),
        ("4\r\nbody\n0\r\n\r\n", CodecError::ChunkEnd),
        ("4\r\nbody0\r\n\r\n", CodecError::ChunkEnd),
        ("4\r\nbodybody\r\n", CodecError::ChunkEnd),
        ("4\r\nbody\rx", CodecError::ChunkEnd),
        ("4;x\nbody\r\n", CodecError::ChunkExtension),
        ("4;x\0\r\nbody\r\n", CodecError::ChunkExtension),
        ("4;\u{e9}\r\nbody\r\n", CodecError::ChunkExtension),
        ("0\r\n\n", CodecError::BareLineFeed),
        ("0\r\nX: a\n\r\n", CodecError::BareLineFeed),
        ("0\r\nX\r\n\r\n", CodecError::TrailerSyntax),
        ("0\r\nX : a\r\n\r\n", CodecError::TrailerSyntax),
        ("0\r\n: a\r\n\r\n", CodecError::TrailerSyntax),
        ("0\r\nX: a\0\r\n\r\n", CodecError::TrailerSyntax),
        ("0\r\nX: a\rb\r\n\r\n", CodecError::TrailerSyntax),
        ("0\r\nX: a\r\n b\r\n\r\n", CodecError::TrailerSyntax),
        ("0\r\nContent-Length: 5\r\n\r\n", CodecError::ForbiddenTrailer),
        ("0\r\nTransfer-Encoding: chunked\r\n\r\n", CodecError::ForbiddenTrailer),
        ("0\r\nX: a\r\nHOST: b\r\n\r\n", CodecError::ForbiddenTrailer),
        ("0\r\nProxy-Foo: b\r\n\r\n", CodecError::ForbiddenTrailer),
        ("4\r\nbod", CodecError::Truncated),
        ("4\r\nbody\r\n", CodecError::Truncated),
        ("0\r\n", CodecError::Truncated),
        ("0\r\nX: a\r\n", CodecError::Truncated),
    ];
    for &(input, defect) in cases {
        for cut in 0..=input.len() {
            let found = relay(Framing::Chunked, BodyOutput::AsReceived, input.as_bytes(), cut);
            assert_eq!(found.err(), Some(defect), "{input:?} cut at {cut}");
        }
        let data = relay(Framing::Chunked, BodyOutput::DataOnly, input.as_bytes(), 0);
        assert_eq!(data.err(), Some(defect), "{input:?} as data");
    }
}

#[test]
fn chunk_extensions_and_trailers_are_limited() {
    let extension = format!("4;{}", "x".repeat(limits::HTTP_CHUNK_EXTENSION_BYTES_MAX + 1));
    let found = relay(Framing::Chunked, BodyOutput::AsReceived, extension.as_bytes(), 0);
    assert_eq!(found.err(), Some(CodecError::ChunkExtension));
    let many = "1;xx\r\na\r\n".repeat(limits::HTTP_CHUNK_EXTENSION_BYTES_MAX + 1);
    let found = relay(Framing::Chunked, BodyOutput::AsReceived, many.as_bytes(), 0);
    assert_eq!(found.err(), Some(CodecError::ChunkExtension));
    let trailers = format!("0\r\n{}", "X: a\r\n".repeat(limits::HTTP1_HEADER_BYTES_MAX as usize));
    let found = relay(Framing::Chunked, BodyOutput::AsReceived, trailers.as_bytes(), 0);
    assert_eq!(found.err(), Some(CodecError::TrailerTooLarge));
}

#[test]
fn every_chunk_of_a_long_upload_may_have_a_signature() {
    let chunk = format!("400;chunk-signature={}\r\n{}\r\n", "a".repeat(64), "x".repeat(1024));
    let sent = format!("{}0\r\n\r\n", chunk.repeat(200)).into_bytes();
    assert_eq!(relay(Framing::Chunked, BodyOutput::AsReceived, &sent, 0), Ok((sent, Vec::new())));
}

#[test]
fn a_response_may_have_any_trailer_that_does_not_affect_framing() {
    let take = |trailer: &str| {
        let limits = HeaderLimits::default();
        let mut body = BodyDecoder::for_response(Framing::Chunked, BodyOutput::AsReceived, &limits);
        body.decode(&mut format!("0\r\n{trailer}: 1\r\n\r\n").into(), &mut Chunks::default())
    };
    assert_eq!(take("Set-Cookie"), Ok(()));
    assert_eq!(take("Content-Length"), Err(CodecError::ForbiddenTrailer));
}

#[test]
fn frames_convert_to_each_output_format_at_any_split() {
    let frames = b"\0\0\0\0\x02hi\x01\0\0\0\x18set-cookie: a\r\nx-t: 12\r\n";
    let sent = [&frames[..], b"rest"].concat();
    for cut in 0..=sent.len() {
        let check = |output, passed: &[u8]| {
            let found = relay(Framing::Frames(Some(2)), output, &sent, cut);
            assert_eq!(found, Ok((passed.to_vec(), b"rest".to_vec())), "{output:?} cut at {cut}");
        };
        check(BodyOutput::AsReceived, frames);
        check(BodyOutput::DataOnly, b"hi");
        let data = if cut == 6 { "1\r\nh\r\n1\r\ni\r\n" } else { "2\r\nhi\r\n" };
        check(BodyOutput::Chunked, format!("{data}0\r\nx-t: 12\r\n\r\n").as_bytes());
    }
}

#[test]
fn frames_that_an_http1_endpoint_would_misread_are_refused() {
    let cases: [(&[u8], CodecError); 6] = [
        (b"\0\0\0\0\x03abc", CodecError::LengthMismatch),
        (b"\0\0\0\0\x01a\x01\0\0\0\0", CodecError::LengthMismatch),
        (b"\0\0\0\0\0", CodecError::Frame),
        (b"\x07\0\0\0\x01a", CodecError::Frame),
        (b"\0\0\0\0\x02ab\x01\0\0\0\x08\r\nGET \r\n", CodecError::TrailerSyntax),
        (b"\0\0\0\0\x02ab\x02\0\0\0\x04\0\0\0\x08", CodecError::Truncated),
    ];
    for (frames, defect) in cases {
        let found = relay(Framing::Frames(Some(2)), BodyOutput::Chunked, frames, 0);
        assert_eq!(found.err(), Some(defect), "{frames:?}");
    }
}

#[test]
fn rejected_trailers_are_not_forwarded() {
    let mut body = BodyDecoder::new(Framing::Chunked, BodyOutput::AsReceived);
    let mut input = Bytes::from_static(b"0\r\nX-Good: a\r\nContent-Le");
    let mut passed = Chunks::default();
    body.decode(&mut input, &mut passed).expect("not refused yet");
    assert_eq!(passed.copy_to_bytes(passed.remaining()), "0\r\n");
}

#[test]
fn http10_clients_get_the_body_without_chunk_framing() {
    let input = b"4\r\nbody\r\n6;x=y\r\n, more\r\n0\r\nX: a\r\n\r\nrest";
    for cut in 0..=input.len() {
        let found = relay(Framing::Chunked, BodyOutput::DataOnly, input, cut);
        assert_eq!(found, Ok((b"body, more".to_vec(), b"rest".to_vec())), "cut at {cut}");
    }
}

#[test]
fn only_bodies_without_a_length_may_end_at_eof() {
    let mut until_close = BodyDecoder::new(Framing::UntilClose, BodyOutput::AsReceived);
    assert!(!until_close.is_complete());
    assert_eq!(until_close.on_eof(), Ok(()));
    assert!(until_close.is_complete());
    let mut length = BodyDecoder::new(Framing::Length(1), BodyOutput::AsReceived);
    assert_eq!(length.on_eof(), Err(CodecError::Truncated));
}

#[test]
fn bodies_are_sliced_without_copying() {
    let input = Bytes::from_static(b"4\r\nbody\r\n0\r\n\r\n");
    let mut rest = input.clone();
    let mut body = BodyDecoder::new(Framing::Chunked, BodyOutput::AsReceived);
    let mut out = Chunks::default();
    body.decode(&mut rest, &mut out).expect("a valid content");
    let output = out.pop().expect("one chunk");
    assert_eq!(output.as_ptr(), input.as_ptr());
    assert_eq!(output.len(), input.len());
}

proptest! {
    #[test]
    fn random_bytes_never_panic_and_always_advance(
        bytes in proptest::collection::vec(any::<u8>(), 0..256),
        cut in 0usize..256,
    ) {
        let cut = cut.min(bytes.len());
        for output in [BodyOutput::AsReceived, BodyOutput::DataOnly] {
            let _ = relay(Framing::Chunked, output, &bytes, cut);
            let _ = relay(Framing::Frames(None), output, &bytes, cut);
        }
    }

    #[test]
    fn chunks_arrive_unchanged_at_any_split(
        chunks in proptest::collection::vec("[a-z\r\n]{1,40}", 0..6),
        trailers in "(X-[a-z]{1,3}: [a-z]{0,5}\r\n){0,3}",
        rest in "[A-Z\r\n]{0,20}",
        cut in 0usize..400,
    ) {
        let mut sent = String::new();
        for chunk in &chunks {
            sent.push_str(&format!("{:x}\r\n{chunk}\r\n", chunk.len()));
        }
        sent.push_str(&format!("0\r\n{trailers}\r\n"));
        let input = format!("{sent}{rest}").into_bytes();
        let cut = cut.min(input.len());
        let relayed = relay(Framing::Chunked, BodyOutput::AsReceived, &input, cut);
        prop_assert_eq!(relayed, Ok((sent.into_bytes(), rest.clone().into_bytes())));
        let data = relay(Framing::Chunked, BodyOutput::DataOnly, &input, cut);
        prop_assert_eq!(data, Ok((chunks.concat().into_bytes(), rest.into_bytes())));
    }
}

fn check(framing: Framing, input: &str, passed: &str, rest: &str) {
    for cut in 0..=input.len() {
        let found = relay(framing, BodyOutput::AsReceived, input.as_bytes(), cut);
        let expect = Ok((passed.as_bytes().to_vec(), rest.as_bytes().to_vec()));
        assert_eq!(found, expect, "{framing:?} {input:?} cut at {cut}");
    }
}

/// Feeds `input` in two chunks, then EOF. Returns the forwarded bytes and the leftover bytes.
fn relay(
    framing: Framing,
    output: BodyOutput,
    input: &[u8],
    cut: usize,
) -> Result<(Vec<u8>, Vec<u8>), CodecError> {
    let mut body = BodyDecoder::new(framing, output);
    let mut passed = Chunks::default();
    let mut left = Vec::new();
    for part in [&input[..cut], &input[cut..]] {
        let mut chunk = Bytes::copy_from_slice(part);
        body.decode(&mut chunk, &mut passed)?;
        assert!(chunk.is_empty() || body.is_complete());
        left.extend_from_slice(&chunk);
    }
    body.on_eof()?;
    Ok((passed.copy_to_bytes(passed.remaining()).to_vec(), left))
}
