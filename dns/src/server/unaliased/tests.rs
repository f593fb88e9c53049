use super::*;
use crate::convert::parse_query;
use crate::testing::{name, packet, query, question, record};

fn parsed(name: &str, kind: u16) -> DnsQuery {
    parse_query(&query(name, kind)).expect("a query")
}

#[test]
fn the_upstreams_addresses_appear_under_the_suffix() {
    let outer = parsed("orders.example.Upstream.clusterset.local", 1);
    let inner = inner_query(&outer).expect("forwarded").question;
    assert_eq!(inner, question("orders.example", 1, 1));
    let alias = record(&QUESTION_NAME, 5, 7, &name("lb.example"));
    let address = record(&name("lb.example"), 1, 60, &[10, 0, 0, 5]);
    let upstream = packet(0x8180, [1, 2, 0, 0], &[&inner, &alias, &address]);
    let expected = record(&QUESTION_NAME, 1, 7, &[10, 0, 0, 5]);
    let expected = packet(0x8180, [1, 1, 0, 0], &[&outer.question, &expected]);
    assert_eq!(response(&outer, &upstream, 512), expected);
}

#[test]
fn other_queries_stay_in_the_zone() {
    for (labels, kind) in [("upstream", 1), ("a\x08upstream", 1), ("a.upstream", 16), ("a.svc", 1)]
    {
        assert!(inner_query(&parsed(&format!("{labels}.clusterset.local"), kind)).is_none());
    }
}
