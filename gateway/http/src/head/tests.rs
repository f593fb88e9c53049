use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::error::CodecError;
use crate::head_reader::HeadReader;
use crate::limits;

#[test]
fn malicious_requests_get_the_expected_status_and_reason() {
    let cases: &[(&str, u16, CodecError)] = &[
        (
            "POST / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n",
            400,
            CodecError::TransferEncodingInHttp10,
        ),
        ("GET / HTTP/1.1\nHost: a\n\n", 400, CodecError::BareLineFeed),
        ("GET / HTTP/1.1\r\nHost: a\n\r\n", 400, CodecError::BareLineFeed),
        ("GET / HTTP/1.1\r\nHost: a\r\n\n", 400, CodecError::BareLineFeed),
        ("GET / HTTP/1.1\r\nHost: a\r\n\rX", 400, CodecError::BareCarriageReturn),
        ("GET / HTTP/1.1\r\n Host: a\r\n\r\n", 400, CodecError::FoldedHeader),
        ("\r\n\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::EmptyStartLine),
        ("\nGET / HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::BareLineFeed),
        ("GET / HTTP/1.1\r\nHost : a\r\n\r\n", 400, CodecError::SpaceBeforeColon),
        ("GET / HTTP/1.1\r\n\r\n", 400, CodecError::HostMissing),
        ("GET http://a/ HTTP/1.1\r\n\r\n", 400, CodecError::HostMissing),
        ("GET / HTTP/1.0\r\nHost: a\r\nhost: b\r\n\r\n", 400, CodecError::HostRepeated),
        ("GET / HTTP/1.1\r\nHost:\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET / HTTP/1.1\r\nHost: a b\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET / HTTP/1.1\r\nHost: a,b\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET / HTTP/1.1\r\nHost: user@a\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET / HTTP/1.1\r\nHost: a/b\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET / HTTP/1.1\r\nHost: a:80:80\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET / HTTP/1.1\r\nHost: a:x\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET / HTTP/1.1\r\nHost: [::1\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET / HTTP/1.1\r\nHost: [::1]x\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET / HTTP/1.1\r\nHost: [:::::]\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET http://user@a/ HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::HostInvalid),
        ("GET /\r\nHost: a\r\n\r\n", 400, CodecError::RequestLine),
        ("GET  / HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::RequestLine),
        ("GET / HTTP/1.1 \r\nHost: a\r\n\r\n", 400, CodecError::RequestLine),
        (" GET / HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::RequestLine),
        ("GET\t/\tHTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::RequestLine),
        ("G@T / HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::RequestLine),
        ("GET / http/1.1\r\nHost: a\r\n\r\n", 400, CodecError::RequestLine),
        ("GET / HTTP/11\r\nHost: a\r\n\r\n", 400, CodecError::RequestLine),
        ("GET /a b HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::RequestLine),
        ("GET a HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::Target),
        ("GET * HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::Target),
        ("GET /a#b HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::TargetCharacter),
        ("GET /a\\b HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::TargetCharacter),
        ("GET https://a/ HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::Target),
        ("GET ftp://a/ HTTP/1.1\r\nHost: a\r\n\r\n", 400, CodecError::Target),
        ("GET / HTTP/2.0\r\nHost: a\r\n\r\n", 505, CodecError::Version),
        ("GET / HTTP/0.9\r\nHost: a\r\n\r\n", 505, CodecError::Version),
        ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 505, CodecError::Http2Preface),
        ("\x16\x03\x01\x02\0\x01\0\x01\u{fc}\x03\x03", 400, CodecError::ControlCharacter),
        ("CONNECT a:443 HTTP/1.1\r\nHost: a:443\r\n\r\n", 501, CodecError::Connect),
    ];
    for &(bytes, status, defect) in cases {
        check_refused(bytes, status, defect);
    }
}

#[test]
fn malicious_headers_get_the_expected_status_and_reason() {
    let cases: &[(&str, u16, CodecError)] = &[
        ("Content-Length: 5\r\nContent-Length: 6", 400, CodecError::ContentLengthRepeated),
        ("Content-Length: 5\r\nContent-Length: 5", 400, CodecError::ContentLengthRepeated),
        ("Content-Length: 5, 5", 400, CodecError::ContentLength),
        ("Content-Length: +5", 400, CodecError::ContentLength),
        ("Content-Length: -5", 400, CodecError::ContentLength),
        ("Content-Length: 0x5", 400, CodecError::ContentLength),
        ("Content-Length: 5 5", 400, CodecError::ContentLength),
        ("Content-Length:", 400, CodecError::ContentLength),
        ("Content-Length: 18446744073709551616", 400, CodecError::ContentLength),
        ("Content-Length: 9223372036854775808", 400, CodecError::ContentLength),
        ("Content-Length: 5\r\nTransfer-Encoding: chunked", 400, CodecError::LengthWithChunked),
        ("Transfer-Encoding: chunked\r\nContent-Length: 0", 400, CodecError::LengthWithChunked),
        ("Transfer-Encoding: xchunked", 400, CodecError::TransferEncoding),
        ("Transfer-Encoding: chunked, identity", 400, CodecError::TransferEncoding),
        ("Transfer-Encoding: gzip, chunked", 400, CodecError::TransferEncoding),
        ("Transfer-Encoding: identity", 400, CodecError::TransferEncoding),
        ("Transfer-Encoding: \"chunked\"", 400, CodecError::TransferEncoding),
        ("Transfer-Encoding:", 400, CodecError::TransferEncoding),
        (
            "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked",
            400,
            CodecError::TransferEncoding,
        ),
        (
            "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity",
            400,
            CodecError::TransferEncoding,
        ),
        ("Transfer-Encoding : chunked", 400, CodecError::SpaceBeforeColon),
        ("Transfer-Encoding\t: chunked", 400, CodecError::SpaceBeforeColon),
        ("Transfer-Encoding:\x0bchunked", 400, CodecError::ControlCharacter),
        ("X: b\rContent-Length: 5", 400, CodecError::BareCarriageReturn),
        ("X: b\r", 400, CodecError::BareCarriageReturn),
        ("X: b\0c", 400, CodecError::Nul),
        ("X\0: b", 400, CodecError::Nul),
        ("X: b\r\n c", 400, CodecError::FoldedHeader),
        ("X: b\r\n\tc", 400, CodecError::FoldedHeader),
        ("X: \x7f", 400, CodecError::ControlCharacter),
        ("no colon", 400, CodecError::HeaderName),
        (": empty", 400, CodecError::HeaderName),
        ("X(y): b", 400, CodecError::HeaderName),
        ("X Y: b", 400, CodecError::HeaderName),
        ("Connection: content-length\r\nContent-Length: 5", 400, CodecError::Connection),
        ("Connection: close, HOST", 400, CodecError::Connection),
        ("Connection: authorization", 400, CodecError::Connection),
        ("Connection: a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a", 400, CodecError::Connection),
        ("Content-Length: 5\r\nExpect: 200-ok", 417, CodecError::Expectation),
        ("Host: a", 400, CodecError::HostRepeated),
    ];
    for &(fields, status, defect) in cases {
        check_refused(&format!("POST / HTTP/1.1\r\nHost: a\r\n{fields}\r\n\r\n"), status, defect);
    }
}

#[test]
fn headers_over_a_limit_are_rejected() {
    let mut many = String::from("GET / HTTP/1.1\r\nHost: a\r\n");
    for index in 0..limits::HTTP1_HEADER_COUNT_MAX {
        many.push_str(&format!("x-{index}: 1\r\n"));
    }
    many.push_str("\r\n");
    assert_eq!(parse_request(many.as_bytes()).err(), Some(CodecError::TooManyHeaders));

    let start = "GET / HTTP/1.1\r\nHost: a\r\nX: ";
    let fill = limits::HTTP1_HEADER_BYTES_MAX as usize - start.len() - "\r\n\r\n".len();
    let largest = format!("{start}{}\r\n\r\n", "x".repeat(fill));
    assert!(parse_request(largest.as_bytes()).is_ok());
    let larger = format!("{start}{}\r\n\r\n", "x".repeat(fill + 1));
    assert_eq!(parse_request(larger.as_bytes()).err(), Some(CodecError::HeadTooLarge));
    let endless = vec![b'A'; limits::HTTP1_HEADER_BYTES_MAX as usize + 1];
    assert_eq!(parse_request(&endless).err(), Some(CodecError::HeadTooLarge));
}

#[test]
fn request_targets_that_servers_accept_are_forwarded() {
    let cases: [(&[u8], &str, Option<&str>); 4] = [
        ("/caf\u{e9}?q=caf\u{e9}".as_bytes(), "/caf\u{e9}", Some("q=caf\u{e9}")),
        (b"/a{b}\"c\"`<d>", "/a{b}\"c\"`<d>", None),
        (b"/a?b={\"c\":1}\\", "/a", Some("b={\"c\":1}\\")),
        (b"/a?q=caf\xe9", "/a", Some("q=caf%E9")),
    ];
    for (target, path, query) in cases {
        let head = parse_request(&[b"GET ", target, b" HTTP/1.1\r\nHost: a\r\n\r\n"].concat());
        let head = head.expect("valid");
        assert_eq!((head.path(), head.query()), (path, query));
    }
}

#[test]
fn headers_beyond_the_stack_buffer_are_parsed_up_to_the_limit() {
    let lines = "x: 1\r\n".repeat(500);
    let request = RequestHead::parse(format!("GET / HTTP/1.1\r\nHost: a\r\n{lines}\r\n").into());
    assert_eq!(request.expect("valid").headers().count(), 501);
    let response = ResponseHead::parse(format!("HTTP/1.1 200 OK\r\n{lines}\r\n").into());
    assert_eq!(response.expect("valid").headers().count(), 500);
}

#[test]
fn an_http1_client_cannot_send_the_neutral_form() {
    let neutral = b"\x10GET /\r\nhost: a\r\n\r\n";
    assert_eq!(parse_request(neutral).err(), Some(CodecError::ControlCharacter));
    let head = RequestHead::parse(Bytes::from_static(neutral)).expect("a peer may");
    assert_eq!((head.version(), head.framing()), (HttpVersion::Http2, Framing::None));
}

#[test]
fn a_neutral_request_that_http1_would_read_differently_is_refused() {
    let cases = [
        ("\x10POST /\r\ncontent-length: 5\r\n\r\n", CodecError::LengthMismatch),
        ("\x11POST /\r\ntransfer-encoding: chunked\r\n\r\n", CodecError::TransferEncoding),
        ("\x11POST /\r\ncontent-length : 5\r\n\r\n", CodecError::HeaderName),
        ("\x10GET /\r\nconnection: upgrade\r\n\r\n", CodecError::Connection),
        ("\x10GET /\r\nx: a\nhost: b\r\n\r\n", CodecError::HeaderValue),
        ("\x10GET /\r\nhost: a\r\nhost: b\r\n\r\n", CodecError::HostRepeated),
        ("\x10GET / HTTP/1.0\r\n\r\n", CodecError::TargetCharacter),
        ("\x10GET /\r\n\r\nGET /next\r\n\r\n", CodecError::HeaderName),
        ("\x11CONNECT a:1\r\n\r\n", CodecError::Connect),
    ];
    for (head, defect) in cases {
        assert_eq!(RequestHead::parse(head.into()).err(), Some(defect), "{head:?}");
    }
}

#[test]
fn valid_requests_are_parsed_correctly() {
    check_request(
        "GET /reviews/1?a=b HTTP/1.1\r\nHost: reviews.books:9080\r\nX-Y:  z \r\n\r\n",
        "GET /reviews/1 ?a=b host reviews.books:9080 None persistent idempotent",
    );
    check_request(
        "\r\nPOST / HTTP/1.1\r\nhost: a\r\nTRANSFER-ENCODING: Chunked\r\n\
         Expect: 100-Continue\r\n\r\n",
        "POST / host a Chunked persistent expects-continue",
    );
    check_request(
        "PUT /a HTTP/1.1\r\nHost: [::1]:80\r\nContent-Length: 007\r\n\
         Connection: keep-alive, Close\r\n\r\n",
        "PUT /a host [::1]:80 Length(7) idempotent",
    );
    check_request("GET / HTTP/1.0\r\n\r\n", "GET / None idempotent");
    check_request(
        "POST / HTTP/1.0\r\nConnection: keep-alive\r\nExpect: 100-continue\r\n\
         Content-Length: 1\r\n\r\n",
        "POST / Length(1)",
    );
    check_request(
        "GET HTTP://A?x HTTP/1.1\r\nHost: a\r\n\r\n",
        "GET / ?x host A None persistent idempotent",
    );
    check_request(
        "GET http://b:81/ HTTP/1.1\r\nHost: a\r\n\r\n",
        "GET / host b:81 None persistent idempotent",
    );
    check_request("GET / HTTP/1.2\r\nHost: a\r\n\r\n", "GET / host a None persistent idempotent");
    check_request(
        "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, HTTP2-Settings\r\n\
         Upgrade: h2c\r\nHTTP2-Settings: AA\r\n\r\n",
        "GET / host a None persistent idempotent",
    );
    check_request(
        "OPTIONS http://a HTTP/1.1\r\nHost: a\r\n\r\n",
        "OPTIONS * host a None persistent idempotent",
    );
    check_request(
        "OPTIONS * HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
        "OPTIONS * host a None persistent idempotent",
    );
}

#[test]
fn headers_listed_in_connection_are_removed() {
    let request = parse_request(
        b"GET / HTTP/1.1\r\nHost: a\r\nX-Hop: 1\r\nX-End: 2\r\nConnection: x-hop, ,close\r\n\r\n",
    )
    .expect("a valid head");
    let fields: Vec<_> = request.headers().end_to_end().collect();
    assert_eq!(fields, [("Host", &b"a"[..]), ("X-End", b"2")]);
}

#[test]
fn the_trace_context_is_read_if_there_is_one() {
    let once = parse_request(b"GET / HTTP/1.1\r\nHost: a\r\nTraceParent: 00-ab-cd-01\r\n\r\n");
    assert_eq!(once.expect("a valid head").trace_parent(), Some("00-ab-cd-01"));
    let twice =
        parse_request(b"GET / HTTP/1.1\r\nHost: a\r\ntraceparent: 1\r\ntraceparent: 2\r\n\r\n");
    assert_eq!(twice.expect("a valid head").trace_parent(), None);
}

#[test]
fn only_eligible_requests_count_as_upgrades() {
    let asks = |request: &str| {
        let head = parse_request(request.as_bytes()).expect("a valid head");
        head.upgrade().map(<[u8]>::to_vec)
    };
    let offer = "Connection: keep-alive, Upgrade\r\nUpgrade: h2c, WebSocket\r\n\r\n";
    let of = |line: &str| asks(&format!("{line}\r\nHost: a\r\n{offer}"));
    assert_eq!(of("GET /chat HTTP/1.1"), Some(b"websocket".into()));
    assert_eq!(of("GET /chat HTTP/1.0"), None, "not in this version");
    assert_eq!(of("POST /chat HTTP/1.1"), None, "not by this method");
    assert_eq!(of("GET /chat HTTP/1.1\r\nContent-Length: 1"), None, "not with content");
    let offer = |protocol: &str| {
        asks(&format!("POST / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\n{protocol}\r\n\r\n"))
    };
    assert_eq!(offer("Upgrade: SPDY/3.1"), Some(b"SPDY/3.1".into()), "as `kubectl exec` does");
    assert_eq!(offer("Upgrade: DERP"), Some(b"DERP".into()));
    assert_eq!(offer("Upgrade: h2c, H2C-14, HTTP/2.0, TLS/1.2, a b, /"), None);
    assert_eq!(
        asks("GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\n\r\n"),
        None,
        "not this hop"
    );
}

#[test]
fn ambiguous_upstream_responses_are_rejected() {
    let cases: &[(&str, CodecError)] = &[
        (
            "HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
            CodecError::TransferEncodingInHttp10,
        ),
        ("HTTP/1.1 200 OK\nX: a\n\n", CodecError::BareLineFeed),
        (
            "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\n\r\n",
            CodecError::UnexpectedUpgrade,
        ),
        ("HTTP/1.1 99 Low\r\n\r\n", CodecError::StatusLine),
        ("HTTP/1.1 600 High\r\n\r\n", CodecError::StatusLine),
        ("HTTP/1.1 20 OK\r\n\r\n", CodecError::StatusLine),
        ("HTTP/2 200\r\n\r\n", CodecError::StatusLine),
        ("\r\nHTTP/1.1 200 OK\r\n\r\n", CodecError::EmptyStartLine),
        ("ICY 200 OK\r\n\r\n", CodecError::StatusLine),
    ];
    for &(bytes, defect) in cases {
        assert_eq!(parse_response(bytes.as_bytes()).err(), Some(defect), "{bytes:?}");
    }
}

#[test]
fn ambiguous_response_headers_are_rejected() {
    let cases: &[(&str, CodecError)] = &[
        ("Content-Length: 5\r\nContent-Length: 6", CodecError::ContentLengthRepeated),
        ("Content-Length: 5, 5", CodecError::ContentLength),
        ("Content-Length: 5\r\nTransfer-Encoding: chunked", CodecError::LengthWithChunked),
        ("Transfer-Encoding: gzip, chunked", CodecError::TransferEncoding),
        ("X: a\r\n b", CodecError::FoldedHeader),
        ("X : a\r\nX Y: b", CodecError::HeaderName),
        ("Transfer-Encoding : gzip", CodecError::TransferEncoding),
        ("Connection: transfer-encoding", CodecError::Connection),
    ];
    for &(fields, defect) in cases {
        let bytes = format!("HTTP/1.1 200 OK\r\n{fields}\r\n\r\n");
        assert_eq!(parse_response(bytes.as_bytes()).err(), Some(defect), "{bytes:?}");
    }
}

#[test]
fn response_framing_depends_on_status_and_method() {
    let cases: &[(&str, bool, Framing)] = &[
        ("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", false, Framing::Length(5)),
        ("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", true, Framing::None),
        ("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", false, Framing::None),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", false, Framing::Chunked),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", true, Framing::None),
        ("HTTP/1.1 200\r\n\r\n", false, Framing::UntilClose),
        ("HTTP/1.0 200 \u{e9}\r\n\r\n", false, Framing::UntilClose),
        ("HTTP/1.1 204 No Content\r\nContent-Length: 0\r\n\r\n", false, Framing::None),
        ("HTTP/1.1 204 No Content\r\nContent-Length: 5\r\n\r\n", false, Framing::None),
        ("HTTP/1.1 204 Done\r\nTransfer-Encoding: chunked\r\n\r\n", false, Framing::None),
        ("HTTP/1.1 100 Continue\r\nContent-Length: 5\r\n\r\n", false, Framing::None),
        ("HTTP/1.2 200 OK\r\nContent-Length : 5\r\n\r\n", false, Framing::Length(5)),
        ("HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n", false, Framing::None),
        ("HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n", false, Framing::None),
    ];
    for &(bytes, answers_head_request, framing) in cases {
        let response = parse_response(bytes.as_bytes()).expect(bytes);
        assert_eq!(response.framing(answers_head_request), framing, "{bytes:?}");
    }
}

#[test]
fn only_http11_responses_without_close_are_keep_alive() {
    let keeps = |bytes: &str| parse_response(bytes.as_bytes()).expect(bytes).is_persistent();
    assert!(keeps("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"));
    assert!(keeps("HTTP/1.1 200 OK\r\nUpgrade: h2\r\nConnection: Upgrade\r\n\r\n"));
    assert!(!keeps("HTTP/1.1 204 Done\r\nTransfer-Encoding: chunked\r\n\r\n"));
    assert!(!keeps("HTTP/1.1 200 OK\r\nConnection: Close\r\n\r\n"));
    assert!(!keeps("HTTP/1.1 200 OK\r\nConnection: x, close\r\n\r\n"));
    assert!(!keeps("HTTP/1.0 200 OK\r\nConnection: keep-alive\r\n\r\n"));
}

proptest! {
    #[test]
    fn random_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..512)) {
        let _ = parse_request(&bytes);
        let _ = parse_response(&bytes);
    }

    #[test]
    fn corrupted_headers_never_panic(
        position in 0..GOOD_REQUEST.len(),
        byte in any::<u8>(),
    ) {
        let mut bytes = GOOD_REQUEST.as_bytes().to_vec();
        bytes[position] = byte;
        let _ = parse_request(&bytes);
    }

    #[test]
    fn malicious_headers_parse_the_same_at_any_split(
        parts in proptest::collection::vec(proptest::sample::select(HOSTILE_PARTS), 0..12),
        cut in 0usize..200,
    ) {
        let bytes = parts.concat().into_bytes();
        let whole = parse_request(&bytes).map(|request| describe(&request));
        let split = parse_split(&bytes, cut.min(bytes.len())).map(|request| describe(&request));
        prop_assert_eq!(whole, split);
    }
}

#[test]
fn headers_parse_the_same_at_any_split() {
    let whole = describe(&parse_request(GOOD_REQUEST.as_bytes()).expect("a valid head"));
    for cut in 0..=GOOD_REQUEST.len() {
        let split = parse_split(GOOD_REQUEST.as_bytes(), cut).expect("a valid head");
        assert_eq!(describe(&split), whole, "cut at {cut}");
    }
}

#[test]
fn bytes_after_the_headers_stay_in_the_chunk() {
    let mut collector = HeadReader::for_request();
    let mut chunk = Bytes::from_static(b"GET / HTTP/1.1\r\nHost: a\r\n\r\nGET /next");
    let head = collector.push(&mut chunk).expect("a valid head").expect("a whole head");
    assert_eq!(&head[..], b"GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_eq!(&chunk[..], b"GET /next");
}

const GOOD_REQUEST: &str = "\r\nPOST /a/b?c=d HTTP/1.1\r\nHost: reviews.books:9080\r\n\
    Content-Length: 12\r\nConnection: x-a\r\nX-A: 1\r\nTraceparent: 00-1-2-01\r\n\r\n";

const HOSTILE_PARTS: &[&str] = &[
    "GET / HTTP/1.1\r\n",
    "POST /a HTTP/1.0\r\n",
    "Host: a\r\n",
    "Content-Length: 5\r\n",
    "Transfer-Encoding: chunked\r\n",
    "Connection: close\r\n",
    "X: y\r\n",
    "X : y\r\n",
    " folded\r\n",
    "\r\n",
    "\n",
    "\r",
    "\0",
    "x",
];

fn check_refused(bytes: &str, status: u16, defect: CodecError) {
    let found = parse_request(bytes.as_bytes()).expect_err(bytes);
    assert_eq!((found.status(), found), (status, defect), "{bytes:?}");
}

fn parse_request(bytes: &[u8]) -> Result<RequestHead, CodecError> {
    parse_split(bytes, bytes.len())
}

/// Input that ends inside the headers counts as truncated.
fn parse_split(bytes: &[u8], cut: usize) -> Result<RequestHead, CodecError> {
    let mut collector = HeadReader::for_request();
    for part in [&bytes[..cut], &bytes[cut..]] {
        let mut chunk = Bytes::copy_from_slice(part);
        if let Some(head) = collector.push(&mut chunk)? {
            return RequestHead::parse(head);
        }
    }
    Err(CodecError::Truncated)
}

fn parse_response(bytes: &[u8]) -> Result<ResponseHead, CodecError> {
    let mut chunk = Bytes::copy_from_slice(bytes);
    let head = HeadReader::for_response().push(&mut chunk)?.ok_or(CodecError::Truncated)?;
    ResponseHead::parse(head)
}

fn check_request(bytes: &str, expect: &str) {
    assert_eq!(describe(&parse_request(bytes.as_bytes()).expect(bytes)), expect, "{bytes:?}");
}

fn describe(request: &RequestHead) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut words = vec![request.method().to_owned(), request.path().to_owned()];
    words.extend(request.query().map(|query| format!("?{query}")));
    words.extend(request.host().map(|host| format!("host {}", text(host))));
    words.push(format!("{:?}", request.framing()));
    words.extend(request.is_persistent().then(|| "persistent".into()));
    words.extend(request.is_idempotent().then(|| "idempotent".into()));
    words.extend(request.expects_continue().then(|| "expects-continue".into()));
    words.join(" ")
}

#[test]
fn the_first_control_character_is_found_at_any_position() {
    for filler in [b' ', b'~', 0x80, 0xff] {
        for (at, byte) in (0..19).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
            let mut bytes = [filler; 19];
            bytes[at] = byte;
            let expected = if byte.is_ascii_control() { at } else { bytes.len() };
            assert_eq!(count_printable(&bytes), expected, "{bytes:?}");
        }
    }
}
