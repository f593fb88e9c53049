use ::http::request::Builder;

use super::*;

fn text(bytes: &Bytes) -> &str {
    std::str::from_utf8(bytes).expect("text")
}

fn parse(head: &'static str) -> RequestHead {
    RequestHead::parse(head.into()).expect("a valid head")
}

#[test]
fn a_request_keeps_all_its_headers_in_the_neutral_form() {
    let sent = Request::post("http://reviews:9080/a?b=c")
        .header("host", "ignored")
        .header("cookie", "a=1")
        .header("proxy-status", "1")
        .header("cookie", "b=2")
        .header("expect", "anything")
        .header("te", "trailers");
    let head = encode_request_head(&sent.body(()).expect("a valid request"), true);
    assert_eq!(
        text(&head),
        "\x11POST /a?b=c\r\nhost: reviews:9080\r\nproxy-status: 1\r\nexpect: anything\r\n\
         te: trailers\r\ncookie: a=1; b=2\r\n\r\n"
    );
    let request = to_h2_request(&RequestHead::parse(head).expect("valid"), || None).expect("fits");
    let names: Vec<_> = request.headers().keys().map(HeaderName::as_str).collect();
    assert_eq!(names, ["proxy-status", "expect", "te", "cookie"]);
}

#[test]
fn an_endpoint_gets_a_request_without_hop_by_hop_headers() {
    let head = parse(
        "POST /a.B/C?d HTTP/1.1\r\nHost: a:1\r\nConnection: x-hop\r\nX-Hop: 1\r\nTE: x\r\n\
         Content-Type: application/grpc\r\nTransfer-Encoding: chunked\r\nX: 1\r\n\r\n",
    );
    let request = to_h2_request(&head, || None).expect("fits");
    assert_eq!(request.uri(), "http://a:1/a.B/C?d");
    let names: Vec<_> = request.headers().keys().map(HeaderName::as_str).collect();
    assert_eq!(names, ["content-type", "x", "te"]);
}

#[test]
fn only_target_bytes_that_h2_cannot_send_are_percent_encoded() {
    let head = parse("GET /\u{e9}{\"a\"}`<?b={\"\u{e9}\"}> HTTP/1.1\r\nHost: a\r\n\r\n");
    let request = to_h2_request(&head, || None).expect("fits");
    assert_eq!(request.uri(), "http://a/\u{e9}{\"a\"}%60%3C?b={%22\u{e9}%22}%3E");
}

#[test]
fn the_forwarded_timeout_never_exceeds_the_remaining_time() {
    let timeout = |head, left_ms| {
        let request =
            to_h2_request(&parse(head), || Some(Duration::from_millis(left_ms))).expect("fits");
        request.headers().get(GRPC_TIMEOUT).cloned()
    };
    let head = "\x10POST /\r\ngrpc-timeout: 500S\r\n\r\n";
    assert_eq!(timeout(head, 1_500).expect("stated"), "1500000u");
    assert_eq!(timeout(head, 400_000).expect("stated"), "400000m");
    assert_eq!(timeout(head, 0).expect("stated"), "1u");
    assert_eq!(timeout(head, 500_001).expect("stated"), "500S");
    assert_eq!(timeout("\x10POST /\r\n\r\n", 1), None);
}

#[test]
fn only_a_101_response_opens_the_clients_websocket() {
    let status = |head: &'static str| {
        let head = ResponseHead::parse(head.into()).expect("valid");
        to_h2_response(&head, true).expect("fits").status()
    };
    assert_eq!(status("HTTP/1.1 101 \r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"), 200);
    assert_eq!(status("HTTP/1.1 200 OK\r\n\r\n"), 502);
    assert_eq!(status("HTTP/1.1 403 No\r\n\r\n"), 403);
}

#[test]
fn a_websocket_upgrade_has_one_key_whether_or_not_the_client_sent_one() {
    let ask = |request: Builder| {
        let mut request = request.method(Method::CONNECT).body(()).expect("a valid request");
        request.extensions_mut().insert(h2::ext::Protocol::from_static("websocket"));
        text(&encode_request_head(&request, true)).matches("sec-websocket-key: ").count()
    };
    let request = || Request::get("http://a/chat");
    assert_eq!(ask(request()), 1);
    assert_eq!(ask(request().header("sec-websocket-key", "c2Vjb25kIG9uZQ==")), 1);
}

#[test]
fn values_arrive_whole_whether_or_not_they_fit_the_shared_buffer() {
    let max = limits::HTTP2_SHARED_VALUES_BYTES_MAX;
    let values = [("a", 1), ("b", max), ("c", 0), ("d", max - 1), ("e", 1)];
    let values = values.map(|(letter, length)| letter.repeat(length));
    let head = format!("HTTP/1.1 200 OK\r\nX: {}\r\n\r\n", values.join("\r\nX: "));
    let head = ResponseHead::parse(head.into()).expect("a valid head");
    let response = to_h2_response(&head, false).expect("fits");
    let sent: Vec<_> = response.headers().values().map(HeaderValue::as_bytes).collect();
    assert_eq!(sent, values.each_ref().map(String::as_bytes));
}
