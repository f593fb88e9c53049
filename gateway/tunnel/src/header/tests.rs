use proptest::prelude::*;

use super::*;

fn open() -> OpenHeader {
    OpenHeader {
        mode: StreamMode::Http,
        service: "books/reviews".parse().expect("valid"),
        port: 9080,
        backend: Some(Backend { service: "books/reviews-v3".parse().expect("valid"), port: 9081 }),
        caller: Some("spiffe://east.rialto/ns/books/sa/productpage".parse().expect("valid")),
        has_certificate: false,
        hops: 1,
        flow: 0x0123_4567_89ab_cdef_0123_4567_89ab_cdef,
        deadline_ms: Some(5_000),
        affinity: Some(0xfedc_ba98_7654_3210),
        hostname: None,
    }
}

fn decode_open(frame: &[u8]) -> Result<OpenHeader, Error> {
    let (kind, length) = decode_prefix(frame)?.ok_or(Error::Truncated)?;
    assert_eq!(kind, KIND_OPEN);
    OpenHeader::decode(&frame[PREFIX_BYTES..PREFIX_BYTES + length])
}

fn decode_answer(frame: &[u8]) -> Result<OpenResponse, Error> {
    let (kind, length) = decode_prefix(frame)?.ok_or(Error::Truncated)?;
    OpenResponse::decode(kind, &frame[PREFIX_BYTES..PREFIX_BYTES + length])
}

/// Builds a header from the mandatory fields, with one field replaced, added or (for an empty list)
/// omitted.
fn fields(replaced: u8, with: &[(u8, &[u8])]) -> Vec<u8> {
    let mandatory: [(u8, &[u8]); 3] =
        [(FIELD_MODE, &[1]), (FIELD_SERVICE, b"books/reviews"), (FIELD_PORT, &[0x23, 0x78])];
    let mut writer = FieldWriter::new(KIND_OPEN);
    for (field, value) in mandatory.iter().filter(|(field, _)| *field != replaced) {
        writer.field(*field, value);
    }
    for (field, value) in with {
        writer.field(*field, value);
    }
    writer.finish()[PREFIX_BYTES..].to_vec()
}

fn check(replaced: u8, with: &[(u8, &[u8])], expect: Error) {
    assert_eq!(OpenHeader::decode(&fields(replaced, with)), Err(expect));
}

#[test]
fn round_trip() {
    assert_eq!(decode_open(&open().encode()), Ok(open()));
    let least = OpenHeader {
        mode: StreamMode::Tcp,
        backend: None,
        caller: None,
        has_certificate: false,
        hops: 0,
        flow: 0,
        deadline_ms: None,
        affinity: None,
        ..open()
    };
    assert_eq!(decode_open(&least.encode()), Ok(least.clone()));
    assert_eq!(least.target(), (&least.service, 9080));
    assert_eq!(open().target().1, 9081);
}

#[test]
fn a_reusable_stream_looks_like_plain_http_to_an_older_peer() {
    let kept = OpenHeader { mode: StreamMode::HttpReusable, ..open() };
    assert_eq!(decode_open(&kept.encode()), Ok(kept.clone()));
    let plain = open().encode();
    let kept = kept.encode();
    let (known, added) = kept[PREFIX_BYTES..].split_at(plain.len() - PREFIX_BYTES);
    assert_eq!((known, added), (&plain[PREFIX_BYTES..], &[FIELD_KEEP_ALIVE, 0, 0][..]));
    assert_eq!(FIELD_KEEP_ALIVE & CRITICAL, 0);
}

#[test]
fn offset_and_trace_from_an_earlier_release_are_accepted() {
    let trace = b"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let earlier = fields(0, &[(FIELD_OFFSET, &77u64.to_be_bytes()), (FIELD_TRACE, trace)]);
    let plain = OpenHeader::decode(&fields(0, &[])).expect("valid");
    assert_eq!(OpenHeader::decode(&earlier), Ok(plain));
}

#[test]
fn next_requests_round_trip() {
    for deadline_ms in [None, Some(5_000)] {
        let next = NextRequestHeader { flow: open().flow, deadline_ms };
        assert_eq!(NextRequestHeader::decode(&next.encode()[PREFIX_BYTES..]), Ok(next));
    }
}

#[test]
fn responses_round_trip() {
    for answer in [OpenResponse::Accepted, OpenResponse::Reusable] {
        assert_eq!(decode_answer(&answer.encode()), Ok(answer));
    }
    for number in 0..20 {
        let refusal = StreamRefusal::new(RefusalCode::from_number(number), "because");
        let retry_after_ms = (number % 2 == 0).then_some(1_500);
        let answer = OpenResponse::Refused(StreamRefusal { retry_after_ms, ..refusal });
        assert_eq!(decode_answer(&answer.encode()), Ok(answer));
        assert_eq!(RefusalCode::from_number(number).number(), number);
    }
}

#[test]
fn a_long_reason_is_truncated_at_a_character_boundary() {
    let refusal = StreamRefusal::new(RefusalCode::Denied, "ä".repeat(5_000));
    let Ok(OpenResponse::Refused(read)) = decode_answer(&OpenResponse::Refused(refusal).encode())
    else {
        panic!("a refusal was sent");
    };
    assert_eq!(read.reason.len(), limits::REFUSAL_REASON_BYTES_MAX);
}

#[test]
fn each_kind_of_malformed_header_has_its_own_error() {
    check(FIELD_MODE, &[], Error::Missing("mode"));
    check(FIELD_SERVICE, &[], Error::Missing("service"));
    check(FIELD_PORT, &[], Error::Missing("port"));
    check(FIELD_MODE, &[(FIELD_MODE, &[9])], Error::Mode(9));
    check(FIELD_MODE, &[(FIELD_MODE, &[])], Error::Length { field: "mode", length: 0 });
    check(FIELD_PORT, &[(FIELD_PORT, &[0, 0])], Error::PortZero("port"));
    check(FIELD_PORT, &[(FIELD_PORT, &[1])], Error::Length { field: "port", length: 1 });
    check(FIELD_SERVICE, &[(FIELD_SERVICE, &[0xff])], Error::NotText("service"));
    check(0, &[(FIELD_MODE, &[1])], Error::Duplicate(FIELD_MODE));
    // The same field number without the critical bit is the same field.
    check(0, &[(FIELD_MODE & !CRITICAL, &[1])], Error::Duplicate(FIELD_MODE & !CRITICAL));
    check(0, &[(FIELD_BACKEND, &[1])], Error::Length { field: "backend", length: 1 });
    check(0, &[(FIELD_BACKEND, b"\0\0books/x")], Error::PortZero("backend"));
    check(0, &[(FIELD_HOPS, &[200])], Error::TooManyHops(200));
    check(0, &[(FIELD_OFFSET, &[1])], Error::Length { field: "offset", length: 1 });
    check(0, &[(FIELD_FLOW, &[1])], Error::Length { field: "flow", length: 1 });
    check(0, &[(FIELD_TRACE, b"no trace")], Error::Trace);
    check(0, &[(FIELD_DEADLINE, &[1])], Error::Length { field: "deadline", length: 1 });
    check(0, &[(0x7f | CRITICAL, &[])], Error::NotUnderstood(0x7f | CRITICAL));
    let is_name = |error| matches!(error, Err(Error::Name(..)));
    assert!(is_name(OpenHeader::decode(&fields(FIELD_SERVICE, &[(FIELD_SERVICE, b"Books/x")]))));
    assert!(is_name(OpenHeader::decode(&fields(0, &[(FIELD_CALLER, b"east/books")]))));
    assert!(is_name(OpenHeader::decode(&fields(0, &[(FIELD_BACKEND, b"\0\x01books")]))));
    assert_eq!(decode_answer(&[KIND_REFUSED, 0, 0]), Err(Error::Missing("code")));
}

#[test]
fn an_unknown_non_critical_field_is_skipped() {
    assert!(OpenHeader::decode(&fields(0, &[(0x7f, b"of a newer peer")])).is_ok());
}

#[test]
fn a_truncated_header_is_an_error_or_incomplete() {
    let frame = open().encode();
    for end in 0..frame.len() {
        let cut = &frame[..end];
        match decode_prefix(cut).expect("the prefix is good") {
            None => assert!(end < PREFIX_BYTES),
            Some((_, length)) => assert!(end < PREFIX_BYTES + length),
        }
        // A header truncated between two optional fields is valid, but never equals the original.
        if end > PREFIX_BYTES {
            assert_ne!(OpenHeader::decode(&cut[PREFIX_BYTES..]), Ok(open()), "cut at {end}");
        }
    }
}

#[test]
fn an_over_long_header_is_refused_by_its_length_alone() {
    assert_eq!(decode_prefix(&[KIND_OPEN, 0xff, 0xff]), Err(Error::TooLong(0xffff)));
}

#[test]
fn every_error_maps_to_a_retryable_or_non_retryable_refusal() {
    assert_eq!(
        Error::NotUnderstood(0xff).refusal().code.retry_scope(),
        rialto_routing::failure::refusal::RetryScope::OtherGateway
    );
    assert_eq!(Error::TooManyHops(9).refusal().code, RefusalCode::Loop);
    assert_eq!(
        Error::Trace.refusal().code.retry_scope(),
        rialto_routing::failure::refusal::RetryScope::Never
    );
}

proptest! {
    #[test]
    fn random_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = decode_prefix(&bytes);
        let _ = OpenHeader::decode(&bytes);
        let _ = OpenResponse::decode(KIND_REFUSED, &bytes);
        let _ = OpenResponse::decode(KIND_ACCEPTED, &bytes);
    }

    #[test]
    fn one_changed_byte_never_panics(at in 0usize..200, with in any::<u8>()) {
        let mut frame = open().encode().to_vec();
        let at = at % frame.len();
        frame[at] = with;
        if let Ok(Some((_, length))) = decode_prefix(&frame) {
            let end = (PREFIX_BYTES + length).min(frame.len());
            let _ = OpenHeader::decode(&frame[PREFIX_BYTES..end]);
        }
    }

    #[test]
    fn any_header_round_trips(
        service in "[a-z0-9]{1,63}/[a-z0-9]{1,63}",
        port in 1u16..,
        backend in prop::option::of(("[a-z]{1,63}/[a-z]{1,63}", 1u16..)),
        caller in prop::option::of("spiffe://[a-z.]{1,200}/[a-zA-Z0-9_]{1,255}/sa"),
        numbers in (0..=limits::TUNNEL_HOPS_MAX, any::<u128>()),
        deadline_ms in any::<Option<u32>>(),
        affinity in any::<Option<u64>>(),
    ) {
        let header = OpenHeader {
            mode: StreamMode::Tcp,
            service: service.parse().expect("made valid"),
            port,
            backend: backend.map(|(service, port)| Backend {
                service: service.parse().expect("made valid"),
                port,
            }),
            caller: caller.map(|caller| caller.parse().expect("made valid")),
has_certificate: false,
            hops: numbers.0,
            flow: numbers.1,
            deadline_ms,
            affinity, hostname: None, };
        prop_assert_eq!(decode_open(&header.encode()), Ok(header));
    }
}

#[test]
fn a_host_name_is_critical_so_that_earlier_releases_refuse_it() {
    let named = OpenHeader { hostname: Some("db-0".parse().expect("a name")), ..open() };
    let mut bytes = named.encode()[PREFIX_BYTES..].to_vec();
    assert_eq!(OpenHeader::decode(&bytes), Ok(named));
    let value = bytes.windows(4).position(|it| it == b"db-0").expect("the field is there");
    assert_eq!(bytes[value - FIELD_PREFIX_BYTES], 14 | CRITICAL);
    bytes[value + 2] = b'.';
    assert!(matches!(OpenHeader::decode(&bytes), Err(Error::Name("hostname", _))));
}
