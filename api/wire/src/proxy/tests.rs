use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;

use super::*;

/// Connects through a proxy that sends `response`. Returns the request and the result.
async fn connect(user: &str, target: &str, response: &[u8]) -> (String, Result<(), String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("binds");
    let url = format!("http://{user}{}/\r\n", listener.local_addr().expect("bound"));
    let proxy: HttpProxy = url.parse().expect("valid");
    let serve = async {
        let mut client = BufReader::new(listener.accept().await.expect("a client").0);
        let mut request = String::new();
        while client.read_line(&mut request).await.expect("a line") > 2 {}
        client.write_all(response).await.expect("writes");
        request
    };
    let (request, result) = tokio::join!(serve, proxy.connect(target));
    (request, result.map(drop).map_err(|error| error.to_string()))
}

#[tokio::test]
async fn the_request_names_the_target_and_has_the_decoded_credentials() {
    let (request, result) =
        connect("a:p%40s@", "[::1]:443", b"HTTP/1.0 200 OK\r\nA: b\r\n\r\n").await;
    let expected = "CONNECT [::1]:443 HTTP/1.1\r\nHost: [::1]:443\r\n\
                    Proxy-Authorization: Basic YTpwQHM=\r\n\r\n";
    assert_eq!((request.as_str(), result), (expected, Ok(())));
}

#[tokio::test]
async fn a_refusal_says_what_to_do_and_has_no_password() {
    let endless = format!("HTTP/1.1 200 OK\r\nA: {}", "b".repeat(limits::PROXY_RESPONSE_BYTES_MAX));
    for (response, expected) in [
        ("HTTP/1.1 407 No\r\n\r\n", "status 407; check the user and password"),
        ("HTTP/1.1 403 No\r\n\r\nbody", "status 403; allow CONNECT"),
        ("SSH-2.0-OpenSSH\r\n", "is not HTTP"),
        ("HTTP/1.1 200", "incomplete or too long"),
        (&endless, "incomplete or too long"),
    ] {
        let error =
            connect("a:secret@", "hub:443", response.as_bytes()).await.1.expect_err("fails");
        assert!(error.contains(expected) && !error.contains("secret"), "{error}");
    }
}

#[test]
fn only_an_http_url_with_a_port_is_a_proxy() {
    for url in ["proxy:3128", "socks5://proxy:3128", "http://proxy", "http://:1", "http://a:1/b"] {
        assert_eq!(url.parse::<HttpProxy>().map(drop), Err(InvalidProxy::Url), "{url}");
    }
}

#[test]
fn listed_hosts_bypass_the_proxy() {
    let url = "https://a:b?c@proxy:1/?noProxy=10.0.0.0/8, .Corp.test,::1&caFile=/ca.pem";
    let proxy: HttpProxy = url.parse().expect("valid");
    for target in ["10.1.2.3:443", "corp.test:1", "a.CORP.test.:1", "[::1]:443"] {
        assert!(!proxy.is_used_for(target), "{target}");
    }
    for target in ["192.0.2.1:443", "notcorp.test:1", "corp.test.example:1"] {
        assert!(proxy.is_used_for(target), "{target}");
    }
}

#[test]
fn a_wrong_parameter_is_an_error() {
    for (query, expected) in [
        ("noproxy=a", InvalidProxy::Parameter),
        ("caFile=/ca.pem", InvalidProxy::Parameter),
        ("noProxy=a,b:443", InvalidProxy::Bypass(2)),
        ("noProxy=10.0.0.0/33", InvalidProxy::Bypass(1)),
    ] {
        assert_eq!(format!("http://a:1?{query}").parse::<HttpProxy>().map(drop), Err(expected));
    }
}
