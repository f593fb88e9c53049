use super::*;

#[test]
fn the_port_name_implies_the_protocol_if_none_is_set() {
    use AppProtocol::{Auto, Detect, Http2, Tcp};
    let expected = [
        ("http", Auto),
        ("http-api", Auto),
        ("grpc-web", Auto),
        ("grpc", Http2),
        ("grpc-stock", Http2),
        ("http2", Http2),
        ("https", Tcp),
        ("httpd", Detect),
        ("metrics", Detect),
        ("tcp-redis", Tcp),
        ("", Detect),
    ];
    for (name, protocol) in expected {
        assert_eq!(AppProtocol::from_port_name(name), protocol, "{name}");
    }
}
