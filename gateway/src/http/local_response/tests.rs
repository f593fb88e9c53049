use super::*;

#[test]
fn a_local_response_has_a_code_a_message_and_complete_framing() {
    let answer = LocalResponse::new(Code::NoHealthyEndpoint, "no_endpoint", "nobody is there");
    let bytes = answer.encode(ClientConnection::Close, None);
    assert_eq!(
        String::from_utf8_lossy(&bytes),
        "HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\n\
         content-type: text/plain; charset=utf-8\r\ncache-control: no-store\r\n\
         content-length: 24\r\n\r\nRIA2003 nobody is there\n",
    );
}

#[test]
fn the_response_to_a_head_request_has_no_body() {
    let answer = LocalResponse::from_error(CodecError::Connect);
    let head = request("HEAD / HTTP/1.1\r\nHost: a\r\n\r\n");
    let bytes = answer.encode(ClientConnection::KeepAlive, Some(&head));
    let text = String::from_utf8_lossy(&bytes);
    assert!(text.starts_with("HTTP/1.1 501 Not Implemented\r\n"), "{text}");
    assert!(text.ends_with("\r\n\r\n"), "{text}");
}

#[test]
fn a_grpc_call_gets_a_grpc_status() {
    let answer = LocalResponse::new(Code::NoHealthyEndpoint, "no_endpoint", "100 % gone");
    let head =
        request("POST /a.B/C HTTP/1.1\r\nHost: a\r\nContent-Type: application/grpc+proto\r\n\r\n");
    let bytes = answer.encode(ClientConnection::Close, Some(&head));
    assert_eq!(
        String::from_utf8_lossy(&bytes),
        "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-type: application/grpc\r\ngrpc-status: 14\r\n\
         grpc-message: RIA2003 100 %25 gone\r\ncontent-length: 0\r\n\r\n",
    );
}

#[test]
fn a_grpc_web_error_has_its_content_type_and_the_routes_headers() {
    let mut answer = LocalResponse::new(Code::AccessDenied, "denied", "no");
    let fields = [("access-control-allow-origin", "*"), ("Content-Type", "text/html")];
    answer.headers =
        fields.map(|(name, value)| HeaderField { name: name.into(), value: value.into() }).into();
    let head = request(
        "POST /a.B/C HTTP/1.1\r\nHost: a\r\nContent-Type: application/grpc-web-text\r\n\r\n",
    );
    assert_eq!(
        String::from_utf8_lossy(&answer.encode(ClientConnection::KeepAlive, Some(&head))),
        "HTTP/1.1 200 OK\r\ncontent-type: application/grpc-web-text\r\n\
         access-control-allow-origin: *\r\ngrpc-status: 7\r\ngrpc-message: RIA2002 no\r\n\
         content-length: 0\r\n\r\n",
    );
}

fn request(head: &'static str) -> RequestHead {
    RequestHead::parse(Bytes::from_static(head.as_bytes())).expect("a valid head")
}
