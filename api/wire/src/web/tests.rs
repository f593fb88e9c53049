use super::*;

#[test]
fn a_server_url_may_have_a_path_but_no_credentials() {
    let read = |text: &str| BaseUrl::try_from(text.to_owned());
    for (text, shown) in [
        ("http://prometheus:9090", "http://prometheus:9090"),
        ("https://metrics.example.net/prometheus/", "https://metrics.example.net/prometheus"),
        ("http://[::1]:9090/", "http://[::1]:9090"),
    ] {
        assert_eq!(read(text).expect(text).to_string(), shown);
    }
    for text in ["prometheus:9090", "ftp://a", "http://a?query=up", "", "http://a:90900"] {
        assert_eq!(read(text), Err(InvalidBaseUrl::Malformed(text.into())));
    }
    assert_eq!(read("http://a/eureka,http://b/eureka"), Err(InvalidBaseUrl::Several));
    assert_eq!(read("http://anna:secret@a/b"), Err(InvalidBaseUrl::Credentials("a/b".into())));
}

#[test]
fn headers_are_read_from_the_lines_of_a_file() {
    let read = parse_headers(
        "# for Mimir\r\nX-Scope-OrgID: books\r\n\r\nno header\nAuthorization: Basic eA==",
    );
    assert_eq!(read.len(), 2);
    assert_eq!(read["x-scope-orgid"], "books");
    assert_eq!(read["authorization"], "Basic eA==");
}
