use bytes::Bytes;

use super::*;
use crate::head_reader::HeadReader;

#[test]
fn only_hop_by_hop_request_headers_are_removed() {
    check_request(
        "GET http://a.b:80/x?y HTTP/1.1\r\nHost: c\r\nConnection: keep-alive, X-Hop\r\n\
         Keep-Alive: timeout=5\r\nX-Hop: 1\r\nTE: trailers\r\nTrailer: X\r\n\
         Upgrade: h2c\r\nHTTP2-Settings: AA\r\n\
         Proxy-Connection: keep-alive\r\nPROXY-AUTHORIZATION: x\r\nVia: 1.1 ingress\r\n\
         X-Forwarded-For: 1.2.3.4\r\ntraceparent: 00-1-2-01\r\nAccept:\t*/*  \r\n\r\n",
        "GET /x?y HTTP/1.1\r\nHost: a.b:80\r\nTrailer: X\r\nVia: 1.1 ingress\r\n\
         X-Forwarded-For: 1.2.3.4\r\ntraceparent: 00-1-2-01\r\nAccept: */*\r\n\r\n",
    );
}

#[test]
fn request_framing_and_expect_headers_are_preserved() {
    check_request(
        "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n",
        "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n",
    );
    check_request(
        "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n",
        "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n",
    );
    check_request(
        "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\nExpect: 100-continue\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
    );
}

#[test]
fn http10_requests_become_http11() {
    check_request(
        "GET / HTTP/1.0\r\nhost: reviews.books\r\nConnection: keep-alive\r\n\r\n",
        "GET / HTTP/1.1\r\nhost: reviews.books\r\n\r\n",
    );
}

#[test]
fn a_serialized_request_parses_as_the_same_request() {
    let first = request("PUT /a?b HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nX: y\r\n\r\n");
    let once = write_request(&first, None);
    let second = request(std::str::from_utf8(&once).expect("ASCII"));
    let twice = write_request(&second, None);
    assert_eq!(once, twice);
}

#[test]
fn an_edited_request_is_encoded_as_it_reads_and_keeps_its_framing() {
    let received = request("PUT /a?b HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nX: y\r\n\r\n");
    let mut edited = received.clone();
    edited.remove_headers(|_| true);
    assert_eq!(
        encode_request(&edited),
        "PUT /a?b HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n"
    );
    edited.set_path("/new?first").expect("a path");
    edited.set_host("inner");
    edited.add_header("z", b" 1 ");
    edited.add_header("Transfer-Encoding", b"chunked");
    for invalid in ["", ";x", "http://other/", "/a b"] {
        edited.set_path(invalid).expect_err(invalid);
    }
    let expect = "PUT /new?first?b HTTP/1.1\r\nhost: inner\r\nContent-Length: 5\r\nz: 1\r\n\r\n";
    assert_eq!(encode_request(&edited), expect);
    let parsed = request(expect);
    assert_eq!((edited.path(), edited.query()), (parsed.path(), parsed.query()));
    assert_eq!((edited.host(), edited.framing()), (parsed.host(), parsed.framing()));
    assert!(edited.headers().iter().eq(parsed.headers().iter()));
    assert_eq!(encode_request(&received).as_ptr(), received.bytes().as_ptr(), "not copied");
}

#[test]
fn the_connection_header_of_a_response_reflects_the_client_connection() {
    let origin = "HTTP/1.0 200 Fine\r\nConnection: close, X-Hop\r\nX-Hop: 1\r\nUpgrade: h2\r\n\
                  Proxy-Authenticate: x\r\nContent-Length: 5\r\nSet-Cookie: a=b\r\n\r\n";
    check_response(
        origin,
        Framing::Length(5),
        ClientConnection::KeepAlive,
        "HTTP/1.1 200 Fine\r\nContent-Length: 5\r\nSet-Cookie: a=b\r\n\r\n",
    );
    check_response(
        origin,
        Framing::Length(5),
        ClientConnection::Close,
        "HTTP/1.1 200 Fine\r\nconnection: close\r\nContent-Length: 5\r\nSet-Cookie: a=b\r\n\r\n",
    );
}

#[test]
fn a_response_from_http2_gets_the_usual_reason_phrase() {
    let mut head = BytesMut::new();
    crate::head::neutral::Flags { has_body: false, is_last: false }.write(&mut head);
    head.put_slice(b"404\r\n\r\n");
    let response = ResponseHead::parse(head.freeze()).expect("a neutral head");
    let mut out = BytesMut::new();
    write_response(&response, Framing::None, ClientConnection::KeepAlive, None, &mut out);
    assert!(out.starts_with(b"HTTP/1.1 404 Not Found\r\n"), "{out:?}");
}

#[test]
fn interim_and_empty_responses_have_no_content_length() {
    check_response(
        "HTTP/1.1 204\r\nContent-Length: 0\r\n\r\n",
        Framing::None,
        ClientConnection::KeepAlive,
        "HTTP/1.1 204 \r\n\r\n",
    );
    check_response(
        "HTTP/1.1 100 Continue\r\n\r\n",
        Framing::None,
        ClientConnection::Close,
        "HTTP/1.1 100 Continue\r\n\r\n",
    );
    check_response(
        "HTTP/1.1 304 Not Modified\r\nContent-Length: 7\r\n\r\n",
        Framing::None,
        ClientConnection::KeepAlive,
        "HTTP/1.1 304 Not Modified\r\nContent-Length: 7\r\n\r\n",
    );
}

#[test]
fn whitespace_before_a_response_header_colon_is_removed() {
    check_response(
        "HTTP/1.1 200 OK\r\nContent-Length : 5\r\nX\t: y\r\n\r\n",
        Framing::Length(5),
        ClientConnection::KeepAlive,
        "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nX: y\r\n\r\n",
    );
}

#[test]
fn chunked_responses_to_http10_clients_lose_transfer_encoding() {
    check_response(
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nX: y\r\n\r\n",
        Framing::UntilClose,
        ClientConnection::Close,
        "HTTP/1.1 200 OK\r\nconnection: close\r\nX: y\r\n\r\n",
    );
}

#[test]
fn a_head_is_forwarded_as_received_only_if_encoding_would_not_change_it() {
    let start_lines = "GET / HTTP/1.1|GET /a?b HTTP/1.1|GET /? HTTP/1.1|GET / HTTP/1.0|\
        GET / HTTP/1.2|GET  / HTTP/1.1|GET /  HTTP/1.1|GET http://b/ HTTP/1.1|OPTIONS * HTTP/1.1|\
        \x10GET /|\x11PUT /a?b|\x12GET /|\x10GET http://b/|HTTP/1.1 200 OK|HTTP/1.1 200|\
        HTTP/1.1 200 |HTTP/1.1  200 OK|HTTP/1.0 200 OK|HTTP/1.1 204 None|HTTP/1.1 100 Go|\x10200";
    let headers = "Host: a|Host:a |X: y|X:  y|X:\ty|X : y|X: y\t|X:|X: |X: y: z|Content-Length: 5|\
        Transfer-Encoding: chunked|Connection: x|TE: trailers|Expect: 100-continue|Upgrade: h2c";
    let pairs = headers.split('|').flat_map(|one| headers.split('|').map(move |two| (one, two)));
    let (mut requests, mut responses) = (0, 0);
    for start in start_lines.split('|') {
        for (one, two) in pairs.clone() {
            let bytes = Bytes::from(format!("{start}\r\n{one}\r\n{two}\r\n\r\n"));
            let mut out = BytesMut::new();
            if let Some(head) = RequestHead::parse(bytes.clone()).ok().filter(is_canonical_request)
            {
                assert_eq!(write_request(&head, None), head.bytes());
                requests += 1;
            } else if let Some(head) = ResponseHead::parse(bytes).ok().filter(is_canonical_response)
            {
                let connection = ClientConnection::KeepAlive;
                write_response(&head, head.framing(false), connection, None, &mut out);
                assert_eq!(out, head.bytes());
                responses += 1;
            }
        }
    }
    assert!(requests > 30 && responses > 20, "{requests} requests, {responses} responses");
}

fn check_request(input: &str, expect: &str) {
    let out = write_request(&request(input), None);
    assert_eq!(String::from_utf8_lossy(&out), expect);
}

fn check_response(input: &str, framing: Framing, connection: ClientConnection, expect: &str) {
    let mut chunk = Bytes::copy_from_slice(input.as_bytes());
    let head = HeadReader::for_response().push(&mut chunk).expect(input).expect("a whole head");
    let response = ResponseHead::parse(head).expect(input);
    let mut out = BytesMut::new();
    write_response(&response, framing, connection, None, &mut out);
    assert_eq!(String::from_utf8_lossy(&out), expect);
}

fn request(input: &str) -> RequestHead {
    let mut chunk = Bytes::copy_from_slice(input.as_bytes());
    let head = HeadReader::for_request().push(&mut chunk).expect(input).expect("a whole head");
    RequestHead::parse(head).expect(input)
}
