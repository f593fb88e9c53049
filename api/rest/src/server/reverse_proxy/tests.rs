use super::*;

#[test]
fn only_a_plain_path_of_this_host_is_a_base() {
    assert_eq!(BasePath::parse("/tools/rialto/"), Some(BasePath("/tools/rialto".into())));
    for path in ["", "/", "rialto", "//other.example", "/a\"><b>", "/a; Domain=b", "/\\b"] {
        assert_eq!(BasePath::parse(path), None, "{path}");
    }
}

#[test]
fn the_base_is_removed_by_whole_segments() {
    for (base, target, rest) in [
        ("/ui", "/ui/clusters?over=1m", Some("/clusters?over=1m")),
        ("/ui", "/ui?over=1m", Some("/?over=1m")),
        ("/ui", "/ui", Some("/")),
        ("/ui", "/uix", None),
        ("/ui", "/clusters", None),
        ("/api", "/api/v1/status", None),
        ("/api", "/api/api/v1/status", Some("/api/v1/status")),
    ] {
        let found = BasePath(base.into()).remove_from(&Uri::from_static(target));
        assert_eq!(found, rest.map(Uri::from_static), "{target}");
    }
}
