use expect_test::expect;

use super::*;

const USUAL: &str = "\
.:53 {
    errors
    kubernetes cluster.local in-addr.arpa ip6.arpa {
        pods insecure
    }
    cache 30
    reload
}
";

fn forwarding_to(proxies: &str) -> Forwarding {
    Forwarding { proxies: proxies.parse().expect("an address"), hostnames: BTreeSet::new() }
}

fn proxies() -> Forwarding {
    forwarding_to("10.101.34.7")
}

#[test]
fn the_block_is_prepended_and_removed_again() {
    let with = with_block(USUAL, &proxies()).expect("it fits");
    expect![[r#"
        # BEGIN rialto: `rialto uninstall dns` takes this block out
        clusterset.local:53 {
            errors
            forward . 10.101.34.7
        }
        # END rialto
        .:53 {
            errors
            kubernetes cluster.local in-addr.arpa ip6.arpa {
                pods insecure
            }
            cache 30
            reload
        }
    "#]]
    .assert_eq(&with);
    assert_eq!(without_block(&with).as_deref(), Ok(USUAL));
    assert_eq!(with_block(&with, &proxies()).as_deref(), Ok(&*with), "a second time is the same");
    let moved = with_block(&with, &forwarding_to("fd00::7")).expect("it fits");
    assert_eq!(moved, with.replace("10.101.34.7", "fd00::7"));
}

#[test]
fn the_block_uses_the_port_of_the_root_zone() {
    let other = USUAL.replace(".:53", "dns://.:1053");
    assert!(with_block(&other, &proxies()).expect("it fits").contains("clusterset.local:1053 {"));
    let without = USUAL.replace(".:53", ".");
    assert!(with_block(&without, &proxies()).expect("it fits").contains("clusterset.local:53 {"));
}

#[test]
fn a_block_that_rialto_does_not_manage_is_left_alone() {
    for key in ["clusterset.local:53", "example.org, clusterset.local.", "dns://clusterset.local"] {
        let taken = format!("{USUAL}{key} {{\n  forward . 10.0.0.1\n}}\n");
        assert_eq!(with_block(&taken, &proxies()), Err(Error::Taken(key.to_owned())));
    }
    // Not a block's name.
    let free = format!("# clusterset.local {{\n{USUAL}");
    assert!(with_block(&free, &proxies()).is_ok());
}

#[test]
fn a_block_without_its_end_marker_is_an_error() {
    let broken = format!("{BEGIN}\n{USUAL}");
    assert_eq!(without_block(&broken), Err(Error::NoEnd));
}

#[test]
fn the_reload_plugin_is_detected() {
    assert!(has_reload(USUAL));
    assert!(!has_reload(&USUAL.replace("reload", "")));
}

#[test]
fn only_top_level_file_imports_can_add_server_blocks() {
    let check = |text: &str, expected| assert_eq!(imports_custom_blocks(text), expected, "{text}");
    check(USUAL, false);
    check(&format!("{USUAL}import custom/*.server\n"), true);
    check(&format!("{USUAL}import /etc/coredns/custom/*.server # ours\n"), true);
    check(&USUAL.replace("reload", "import custom/*.override"), false);
    let snippet = "(logged) {\n    log\n    errors\n}\n";
    check(&format!("{snippet}{}", USUAL.replace("errors", "import logged")), false);
    check(&format!("{USUAL}import zones/*.conf\n"), false);
}

#[test]
fn the_block_copies_the_bind_directive_of_existing_blocks() {
    let other = USUAL.replace("reload", "bind 169.254.25.10");
    expect![[r#"
        clusterset.local:53 {
            errors
            bind 169.254.25.10
            forward . 10.101.34.7
        }
    "#]]
    .assert_eq(&server_block(&other, &proxies()));
}

#[test]
fn removing_the_block_preserves_every_other_byte() {
    let cases = ["", "\n", "no line's end", ".:53 {\r\n}\r\n", "\n\n  # a comment\n.:53 {\n}\n\n"];
    for text in cases {
        let with = with_block(text, &proxies()).expect("it fits");
        assert_eq!(without_block(&with).as_deref(), Ok(text));
    }
}

#[test]
fn a_host_name_gets_a_block_that_matches_only_that_name() {
    let hostnames = BTreeSet::from(["DB.example.com.".parse().expect("a name")]);
    let forwarding = Forwarding { hostnames, ..proxies() };
    let with = with_block(USUAL, &forwarding).expect("it fits");
    let block =
        "db.example.com:53 {\n    view rialto {\n        expr name() == 'db.example.com.'\n";
    assert!(with.contains(block), "{with}");
    assert_eq!(forwarded_hostnames(&with), forwarding.hostnames);
    assert_eq!(with_block(&with, &forwarding).as_deref(), Ok(&*with));
    assert_eq!(without_block(&with).as_deref(), Ok(USUAL));
}
