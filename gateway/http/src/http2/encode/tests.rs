use super::*;
use crate::http2::hpack::HpackDecoder;
use crate::http2::hpack::tests::to_text;

#[test]
fn a_request_in_the_neutral_form_keeps_all_its_headers() {
    let head = "\x11POST /\r\nproxy-status: 1\r\nexpect: anything\r\nte: trailers\r\n\r\n";
    assert!(sent(head, 0).ends_with(":path=/|proxy-status=1|expect=anything|te=trailers|"));
}

#[test]
fn an_endpoint_gets_a_request_without_hop_by_hop_headers() {
    let head = "POST /a.B/C?d HTTP/1.1\r\nHost: a:1\r\nConnection: x-hop\r\nX-Hop: 1\r\nTE: x\r\n\
                Content-Type: application/grpc\r\nTransfer-Encoding: chunked\r\nX: 1\r\n\r\n";
    assert_eq!(
        sent(head, 0),
        ":method=POST|:scheme=http|:authority=a:1|:path=/a.B/C?d|te=trailers|\
         content-type=application/grpc|x=1|"
    );
}

#[test]
fn only_target_bytes_that_servers_refuse_are_percent_encoded() {
    let head = "GET /\u{e9}{\"a\"}`<?b={\"\u{e9}\"}> HTTP/1.1\r\nHost: a\r\n\r\n";
    assert!(sent(head, 0).ends_with(":path=/\u{e9}{\"a\"}%60%3C?b={%22\u{e9}%22}%3E|"));
}

#[test]
fn the_forwarded_timeout_never_exceeds_the_remaining_time() {
    let head = "\x10POST /\r\ngrpc-timeout: 500S\r\n\r\n";
    for (left_ms, value) in
        [(1_500, "1500000u"), (400_000, "400000m"), (0, "1u"), (500_001, "500S")]
    {
        assert!(
            sent(head, left_ms).ends_with(&format!(":path=/|grpc-timeout={value}|")),
            "{value}"
        );
    }
    assert!(sent("\x10POST /\r\n\r\n", 1).ends_with(":path=/|"));
}

#[test]
fn only_a_101_response_opens_the_clients_websocket() {
    for (head, expected) in [
        ("HTTP/1.1 101 \r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n", ":status=200|"),
        ("HTTP/1.1 200 OK\r\n\r\n", ":status=502|"),
        ("HTTP/1.1 403 No\r\n\r\n", ":status=403|"),
    ] {
        let mut block = Vec::new();
        response(&ResponseHead::parse(head.into()).expect("valid"), true, &mut block);
        assert_eq!(to_text(&mut HpackDecoder::default(), &block).expect("HPACK"), expected);
    }
}

fn sent(head: &'static str, left_ms: u64) -> String {
    let head = RequestHead::parse(head.into()).expect("a valid head");
    let mut block = Vec::new();
    let time_left = || Some(Duration::from_millis(left_ms));
    request(&head, "http", &path(&head).expect("short"), time_left, &mut block);
    to_text(&mut HpackDecoder::default(), &block).expect("HPACK")
}
