use super::*;

#[test]
fn every_spelling_of_a_proxy_header_is_reserved() {
    for name in [
        "X-Forwarded-For",
        "x_forwarded_for",
        "X-Forwarded-Client-Cert",
        "Forwarded",
        "X-Real-IP",
        "Proxy",
        "rialto-endpoint",
        "X-Rialto-CSRF",
    ] {
        assert!(is_reserved(name.as_bytes()), "{name}");
    }
    for name in ["authorization", "forwarded-by", "x-request-id", "Rialto-Session", "x"] {
        assert!(!is_reserved(name.as_bytes()), "{name}");
    }
}

#[test]
fn forwarded_quotes_an_ipv6_address() {
    let forwarded = |client: &str| {
        let mut head = RequestHead::parse("GET / HTTP/1.0\r\n\r\n".into()).expect("a head");
        replace(&mut head, client.parse().expect("an address"), "https", "shop:8443");
        String::from_utf8_lossy(head.headers().value(b"forwarded").expect("added")).into_owned()
    };
    assert_eq!(forwarded("192.0.2.1"), r#"for=192.0.2.1;proto=https;host="shop:8443""#);
    assert_eq!(forwarded("2001:db8::1"), r#"for="[2001:db8::1]";proto=https;host="shop:8443""#);
}

#[test]
fn only_the_last_scheme_counts() {
    assert_eq!(parse_scheme(b"https, HTTP"), Some("http"));
    assert_eq!(parse_scheme(b"https, gopher"), None);
}
