use super::*;

fn addresses<const N: usize>(texts: [&str; N]) -> Vec<SocketAddr> {
    texts.map(|text| text.parse().expect("an address")).to_vec()
}

#[test]
fn resolv_conf_is_parsed_like_libc() {
    for (line, expected) in [
        ("nameserver 192.0.2.1", Some("192.0.2.1:53")),
        ("nameserver\t2001:db8::1 ", Some("[2001:db8::1]:53")),
        ("nameserver 192.0.2.1 # the office", Some("192.0.2.1:53")),
        ("nameserver 192.0.2.1\t; the office", Some("192.0.2.1:53")),
        ("nameserver 192.0.2.1#office", None),
        ("nameserver 192.0.2.1\r", Some("192.0.2.1:53")),
        ("nameserver fe80::1%7", Some("[fe80::1%7]:53")),
        ("nameserver fe80::1%no-such-interface", Some("[fe80::1]:53")),
        ("nameserver fe80::1%../../x", Some("[fe80::1]:53")),
        ("nameserver 0.0.0.0", Some("127.0.0.1:53")),
        ("nameserver", None),
        ("nameserver nonsense", None),
        ("nameservers 192.0.2.1", None),
        ("# nameserver 192.0.2.1", None),
        (" nameserver 192.0.2.1", None),
        ("options ndots:5", None),
    ] {
        let expected: Vec<SocketAddr> = expected.iter().flat_map(|one| addresses([one])).collect();
        assert_eq!(parse_resolv_conf(line), expected, "{line:?}");
    }
    let loopback = parse_resolv_conf("nameserver fe80::1%lo");
    assert!(matches!(loopback[..], [SocketAddr::V6(one)] if one.scope_id() == 1), "{loopback:?}");
}

/// This proxy has been the host's resolver since its last start.
#[test]
fn earlier_resolvers_are_retained_if_the_file_names_only_the_proxy() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = |name: &str| dir.path().join(name);
    let put = |name: &str, text: &str| std::fs::write(path(name), text).expect("a file");
    let own = addresses(["127.0.0.1:53"]);
    let places =
        ResolverDiscovery::with_files(vec![path("system"), path("platform")], dir.path(), own);
    assert_eq!(
        places.discover_and_persist().expect("readable"),
        [],
        "there is nobody but this proxy"
    );

    put("system", "nameserver 192.0.2.1\nnameserver fe80::1%7\n");
    let first = addresses(["192.0.2.1:53", "[fe80::1%7]:53"]);
    assert_eq!(places.discover_and_persist().expect("readable"), first);
    assert!(places.is_bypassed());
    put("system", "nameserver 127.0.0.1\n");
    assert!(!places.is_bypassed());
    assert_eq!(places.discover_and_persist().expect("readable"), first, "those of before");
    put("system", "");
    assert_eq!(
        places.discover_and_persist().expect("readable"),
        first,
        "the file is being written"
    );

    // The platform's current resolvers take precedence over the saved ones.
    put("platform", "nameserver 192.0.2.2\n");
    assert_eq!(places.discover_and_persist().expect("readable"), addresses(["192.0.2.2:53"]));
    put("system", "nameserver 127.0.0.1\nnameserver 192.0.2.3\n");
    assert_eq!(places.discover_and_persist().expect("readable"), addresses(["192.0.2.3:53"]));
}

#[test]
fn a_missing_file_falls_back_to_localhost() {
    let dir = tempfile::tempdir().expect("a folder");
    let own = addresses(["192.0.2.9:53"]);
    let places = ResolverDiscovery::with_files(vec![dir.path().join("none")], dir.path(), own);
    assert_eq!(places.discover_and_persist().expect("readable"), addresses(["127.0.0.1:53"]));
}

#[test]
fn a_file_that_cannot_be_read_does_not_fall_back() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = vec![dir.path().join("too long".repeat(100))];
    let places = ResolverDiscovery::with_files(files, dir.path(), Vec::new());
    places.discover_and_persist().expect_err("the current resolvers stay");
}

#[test]
fn our_own_addresses_are_not_used_as_resolvers() {
    let all = ["127.0.0.1:53", "127.0.0.2:53", "127.0.0.1:5353", "192.0.2.1:53"];
    let all = addresses(all);
    let others = |own: &str| without_self(all.clone(), &addresses([own]));
    assert_eq!(others("127.0.0.1:53"), all[1..]);
    assert_eq!(others("[::ffff:127.0.0.1]:53"), all[1..]);
    assert_eq!(others("0.0.0.0:53"), all[2..], "every local address is ours");
}
