use super::RestEndpoint;

#[test]
fn an_ipv6_host_keeps_its_brackets() {
    let endpoint = RestEndpoint::parse("http://[::1]:7601", None).expect("a loopback address");
    assert_eq!(endpoint.authority(), "[::1]:7601");
    assert_eq!(endpoint.to_string(), "http://[::1]:7601");
}
