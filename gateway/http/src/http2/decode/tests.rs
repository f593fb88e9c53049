use super::*;
use crate::http2::hpack::tests::from_text;

const POST: &str = ":method=POST|:scheme=http|:authority=reviews:9080|:path=/a?b=c|";

#[test]
fn a_request_keeps_all_its_headers_in_the_neutral_form() {
    let headers = "host=ignored|cookie=a=1|proxy-status=1|cookie=b=2|expect=anything|te=Trailers";
    assert_eq!(
        request(&format!("{POST}{headers}")).expect("valid"),
        "\x11POST /a?b=c\r\nhost: reviews:9080\r\nproxy-status: 1\r\nexpect: anything\r\n\
         te: trailers\r\ncookie: a=1; b=2\r\n\r\n"
    );
}

#[test]
fn grpc_metadata_named_cookie_stays_separate() {
    let head = request(&format!("{POST}cookie=a|cookie=b|content-type=application/grpc"));
    assert!(head.expect("valid").ends_with(b"\r\ncookie: a\r\ncookie: b\r\n\r\n"));
}

#[test]
fn host_counts_without_an_authority_and_a_fragment_is_dropped() {
    let head = request(":method=GET|:scheme=https|:path=/a#b|host=c");
    assert_eq!(head.expect("valid"), "\x11GET /a\r\nhost: c\r\n\r\n");
}

#[test]
fn a_websocket_upgrade_has_one_key_whether_or_not_the_client_sent_one() {
    for key in ["", "sec-websocket-key=c2Vjb25kIG9uZQ=="] {
        let connect = POST.replace("POST", "CONNECT");
        let head = request(&format!("{connect}:protocol=websocket|{key}")).expect("valid");
        let head = std::str::from_utf8(&head).expect("text");
        assert!(head.starts_with("GET /a?b=c HTTP/1.1\r\n"), "{head}");
        assert_eq!(head.matches("sec-websocket-key: ").count(), 1);
    }
}

#[test]
fn nothing_can_add_a_line_or_change_the_framing() {
    let added = [
        "x=a\r\ny: b",
        "x=a\nb",
        "x=a\0",
        "cookie=a\nb",
        "x: a\r\ny=b",
        "x:y=a",
        " x=a",
        "=a",
        "X=a",
        "transfer-encoding=chunked",
        "connection=close",
        "te=gzip",
        ":path=/b",
        ":status=200",
        ":other=1",
        ":protocol=websocket",
    ];
    let replaced = [
        ("POST", "GET /admin"),
        ("POST", ""),
        ("POST", "CONNECT"),
        ("/a?b=c", "/a HTTP/1.1"),
        ("/a?b=c", "/a\tb"),
        ("/a?b=c", "http://other/"),
        ("/a?b=c", ""),
        ("9080", "1\r\nx: y"),
        (":scheme=http|", ""),
        (":path", "x=1|:path"),
    ];
    let added = added.iter().map(|header| format!("{POST}{header}"));
    for headers in added.chain(replaced.map(|(old, new)| POST.replace(old, new))) {
        assert!(request(&headers).is_err(), "{headers:?}");
    }
}

#[test]
fn a_response_has_only_a_status_and_trailers_have_no_pseudo_header() {
    assert_eq!(block(":status=200|a=1").as_response(), Ok((&b"200"[..], &b"a: 1\r\n"[..])));
    for headers in ["a=1", ":status=20", ":status=200 OK", ":status=200|:path=/"] {
        assert_eq!(block(headers).as_response(), Err(WRONG_PSEUDO_HEADERS), "{headers}");
    }
    assert_eq!(block("cookie=a|host=b").as_trailers(), Ok(&b"cookie: a\r\nhost: b\r\n"[..]));
    assert_eq!(block(":status=200").as_trailers(), Err(WRONG_PSEUDO_HEADERS));
}

#[test]
fn headers_above_the_limit_are_not_kept() {
    let block = block(&format!("{POST}{}", "x=y|".repeat(400)));
    assert_eq!(block.to_request(false), Err(TOO_LARGE));
    assert!(block.text.len() < 1_000);
}

fn request(headers: &str) -> Result<BytesMut, Violation> {
    block(headers).to_request(true)
}

fn block(headers: &str) -> HeaderBlock {
    let mut block = HeaderBlock::default();
    block.decode(&from_text(headers), &mut HpackDecoder::default(), 1_000).expect("HPACK");
    block
}
