use expect_test::{Expect, expect};
use rialto_types::api::{ExplainStep, Explanation};
use rialto_types::id::Revision;

use super::{ExplainTarget, ExplainVerdict, callee, caller, header, render, verdict};
use crate::print::Style;

fn check_caller(text: &str, expect: Expect) {
    expect.assert_eq(&match caller(text) {
        Ok(caller) => {
            let identity = caller.identity.map(|identity| identity.to_string());
            format!("{} {}", caller.cluster, identity.unwrap_or_else(|| "anyone".into()))
        }
        Err(reason) => reason.to_string(),
    });
}

#[test]
fn a_caller_is_a_workload_of_a_cluster_or_the_cluster() {
    check_caller("shop/web@east", expect!["east spiffe://east.rialto/ns/shop/sa/web"]);
    check_caller("east", expect!["east anyone"]);
    check_caller("shop/web", expect!["`shop/web` has no cluster; append `@CLUSTER`"]);
    check_caller("web@east", expect!["`web` is not NAMESPACE/ACCOUNT, such as `shop/web`"]);
}

#[test]
fn the_port_argument_is_validated() {
    let ExplainTarget { service, port, udp } =
        callee("books/reviews:9080").expect("a service's port");
    assert_eq!((service.to_string().as_str(), port, udp), ("books/reviews", Some(9080), false));
    assert!(callee("kube-system/dns:53/UDP").is_ok_and(|callee| callee.udp));
    let reason = |text| callee(text).expect_err(text).to_string();
    assert_eq!(reason("books/reviews:1/sctp"), "`sctp` is neither `tcp` nor `udp`");
    assert_eq!(reason("books/reviews:0"), "`0` is not a port, 1 to 65535");
    assert!(reason("reviews").contains("NAMESPACE/NAME"));
}

#[test]
fn a_header_argument_needs_a_name() {
    assert_eq!(header("End-User: jason").ok(), Some(("end-user".into(), "jason".into())));
    assert!(header("jason").is_err());
    assert!(header(": jason").is_err());
}

#[test]
fn the_steps_are_numbered_and_the_outcome_stands_out() {
    let step = |stage: &str, text: &str| ExplainStep { stage: stage.into(), text: text.into() };
    let explanation = Explanation {
        steps: vec![step("name", "reviews is 246.0.0.1"), step("access", "rule 2 denies it")],
        outcome: "RIA2002: no policy allows this caller".into(),
        allowed: false,
        gateway: None,
        revision: Revision::new(1, 42),
    };
    // A line without indentation: `expect!` drops what all lines have in common.
    expect![[r#"
        as printed:
         1 name    reviews is 246.0.0.1
         2 access  rule 2 denies it
         ✕ RIA2002: no policy allows this caller
           revision 1.42, answered by the control plane, as no gateway responded: health is unknown
    "#]]
    .assert_eq(&format!("as printed:\n{}", render(&explanation, Style { colour: false })));
}

#[test]
fn a_denied_or_unevaluated_call_is_not_a_success() {
    let explained = |outcome: &str, allowed, gateway: Option<&str>| Explanation {
        steps: vec![],
        outcome: outcome.into(),
        allowed,
        gateway: gateway.map(|id| id.parse().expect("an id")),
        revision: Revision::new(1, 42),
    };
    let served = explained("to `books/reviews` port 80: here", true, Some("gw-1"));
    assert_eq!(verdict(&served), ExplainVerdict::Arrives);
    let denied = explained("RIA2002: no policy allows this caller", false, Some("gw-1"));
    assert_eq!(verdict(&denied), ExplainVerdict::Refused);
    let dead = explained("RIA2003: no healthy endpoint", true, Some("gw-1"));
    assert_eq!(verdict(&dead), ExplainVerdict::Refused);
    let unknown = explained("to `books/reviews` port 80; no gateway answered", true, None);
    assert_eq!(verdict(&unknown), ExplainVerdict::Unknown);
    let text = render(&unknown, Style { colour: false });
    assert!(text.starts_with(" ? to `books/reviews`"), "{text}");
    assert!(text.ends_with("`rialto status` shows which gateways are connected\n"), "{text}");
}

#[test]
fn a_url_has_a_host_a_port_and_a_path() {
    let parts = |text: &str| {
        let url = super::edge_url(text).ok()?;
        Some(format!("{} {} {} {}", url.host, url.authority, url.port, url.path))
    };
    for (text, expected) in [
        ("https://shop.example/a?b=c#d", Some("shop.example shop.example 443 /a?b=c")),
        ("http://shop.example:8080?b", Some("shop.example shop.example:8080 8080 /?b")),
        ("http://[::1]", Some("[::1] [::1] 80 /")),
        ("udp://dns.example:53", Some("dns.example dns.example:53 53 /")),
        ("tcp://db.example", None),
        ("http://shop.example:0", None),
        ("http:///a", None),
        ("ftp://shop.example", None),
        ("shop.example", None),
    ] {
        assert_eq!(parts(text).as_deref(), expected, "{text}");
    }
}
