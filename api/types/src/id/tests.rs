use std::str::FromStr;

use proptest::prelude::*;

use super::*;

fn check<T: FromStr<Err = Error>>(good: &[&str], bad: &[&str]) {
    for text in good {
        assert!(text.parse::<T>().is_ok(), "`{text}` must be accepted");
    }
    for text in bad {
        assert!(text.parse::<T>().is_err(), "`{text}` must be refused");
    }
}

#[test]
fn labels() {
    let long = "a".repeat(64);
    check::<ClusterName>(
        &["a", "east", "eu-west-1", "0"],
        &["", "-a", "a-", "A", "a.b", "a_b", "ä", &long],
    );
}

#[test]
fn an_edge_identity_names_its_gateway() {
    let domain = "east.rialto".parse().expect("a domain");
    let gateway: GatewayName = "shop/public".parse().expect("a name");
    let id: InstanceId = "one".parse().expect("an id");
    let edge = SpiffeId::edge(&domain, &gateway, &id);
    assert_eq!(edge.as_str(), "spiffe://east.rialto/rialto/edge/shop/public/one");
    assert_eq!(edge.as_component(), Some((Role::Edge, id.clone())));
    assert_eq!(edge.as_edge(), Some((gateway.clone(), id)));
    assert_eq!(SpiffeId::edge_caller(&domain, &gateway).path(), "ns/shop/gateway/public");
    for path in ["edge/one", "edge/shop/one", "edge/a/b/c/d", "gateway/shop/public/one"] {
        let other: SpiffeId = format!("spiffe://east.rialto/rialto/{path}").parse().expect("an id");
        assert_eq!((other.as_component(), other.as_edge()), (None, None), "{path}");
    }
}

#[test]
fn spiffe_ids() {
    check::<SpiffeId>(
        &["spiffe://east.rialto/ns/books/sa/reviews", "spiffe://a/b"],
        &[
            "spiffe://east.rialto",
            "spiffe://east.rialto/",
            "spiffe://East/ns/a",
            "spiffe://east/ns//a",
            "spiffe://east/ns/../a",
            "spiffe://east/a%20b",
            "spiffe://east/a?b",
            "spiffe://east:1/a",
            "spiffe://u@east/a",
            "spiffe:///a",
            "https://east/a",
            "spiffe://east/a/",
        ],
    );
}

#[test]
fn reserved_identities_are_distinguished_from_workloads() {
    let part: SpiffeId = "spiffe://east/rialto/gateway/gw-1".parse().expect("valid");
    assert_eq!(part.as_component(), Some((Role::Gateway, "gw-1".parse().expect("valid"))));
    let odd: SpiffeId = "spiffe://east/rialto/king/gw-1".parse().expect("valid");
    assert!(odd.as_component().is_none() && odd.is_reserved());
    let workload: SpiffeId = "spiffe://east/ns/books/sa/reviews".parse().expect("valid");
    assert!(!workload.is_reserved());
}

#[test]
fn timestamps() {
    let latest = Timestamp::default().plus(std::time::Duration::MAX);
    assert_eq!(latest.to_string(), "9999-12-31T23:59:59.999Z");
    let time: Timestamp = "2026-11-24T16:18:23.045Z".parse().expect("valid");
    assert_eq!(time.unix_ms, 1_795_537_103_045);
    check::<Timestamp>(
        &["1970-01-01T00:00:00Z", "2024-02-29T23:59:59.9Z"],
        &["", "2026-11-24", "2026-13-24T00:00:00Z", "2026-11-24T24:00:00Z", "2026-11-24T00:00:00"],
    );
}

#[test]
fn timestamps_of_earlier_releases_keep_their_meaning() {
    for (text, written) in [
        ("1970-01-01T00:00:00Z", "1970-01-01T00:00:00.000Z"),
        ("2026-02-31T01:02:03.4Z", "2026-03-03T01:02:03.400Z"),
        ("2026-11-24T16:18:23.0459999999999Z", "2026-11-24T16:18:23.045Z"),
        ("2026-11-24T00:30:00+01:00", "2026-11-23T23:30:00.000Z"),
        ("9999-12-31T23:59:59.999Z", "9999-12-31T23:59:59.999Z"),
    ] {
        assert_eq!(text.parse::<Timestamp>().expect(text).to_string(), written);
    }
    check::<Timestamp>(
        &[],
        &["1969-12-31T23:59:59Z", "2016-12-31T23:59:60Z", "9999-12-31T23:59:59-00:01"],
    );
}

proptest! {
    #[test]
    fn a_timestamp_round_trips_through_text(unix_ms in 0..=253_402_300_799_999_u64) {
        let time = Timestamp::from_unix_ms(unix_ms);
        prop_assert_eq!(time.to_string().parse::<Timestamp>(), Ok(time));
        let civil = UNIX_EPOCH.saturating_add(Duration::from_millis(unix_ms));
        prop_assert_eq!(time.to_string(), format!("{civil:.3}Z"));
    }

    #[test]
    fn parsing_arbitrary_text_does_not_panic(text in ".{0,64}") {
        let _ = text.parse::<SpiffeId>();
        let _ = text.parse::<Timestamp>();
        let _ = text.parse::<ServiceName>();
        let _ = text.parse::<Revision>();
    }
}

/// Every string that matches a schema's pattern parses. Regex anchors are removed, because the
/// string generator does not support them.
fn matching<T: schemars::JsonSchema>() -> impl Strategy<Value = String> {
    let schema = schemars::SchemaGenerator::default().into_root_schema_for::<T>();
    let pattern = schema.get("pattern").and_then(|it| it.as_str()).expect("a pattern").to_owned();
    let inner = pattern.trim_start_matches('^').trim_end_matches('$').replace("]+", "]{1,9}");
    proptest::string::string_regex(&inner).expect("a pattern")
}

proptest! {
    #[test]
    fn strings_that_match_the_schema_are_accepted(
        label in matching::<ClusterName>(),
        service in matching::<ServiceName>(),
        revision in matching::<Revision>(),
        duration in matching::<crate::duration::Text>(),
    ) {
        prop_assert!(label.parse::<ClusterName>().is_ok(), "{}", label);
        prop_assert!(service.parse::<ServiceName>().is_ok(), "{}", service);
        prop_assert!(revision.parse::<Revision>().is_ok(), "{}", revision);
        prop_assert!(crate::duration::parse(&duration).is_ok(), "{}", duration);
    }
}
