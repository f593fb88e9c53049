use std::sync::Arc;

use hickory_server::proto::op::Message;

use super::*;
use crate::answers::{AnswerCache, ZoneLookup};
use crate::convert::parse_query;
use crate::testing::{query, query_edns, server};

#[test]
fn hickory_and_the_fast_path_give_the_same_responses() {
    let server = server(&[]);
    let mut cache = AnswerCache::<ZoneRecords>::default();
    let names = ["details.books.svc.", "DETAILS.Books.svc.", "db.books.svc.", "big.books.svc."];
    for name in names.into_iter().chain(["none.books.svc.", "dns-version.", ""]) {
        let name = format!("{name}clusterset.local");
        let queries = |kind| [query(&name, kind), query_edns(&name, kind, 4_096)];
        for bytes in [1, 6, 12, 16, 28, 33, 65].into_iter().flat_map(queries) {
            let query = parse_query(&bytes).expect("a good query");
            let found = cache.get_or_resolve(&server.zone, &server.importer, &query);
            let ZoneLookup::InZone(records) = found else { panic!("{name}: {found:?}") };
            let hickory = parse(&records.complete_response(&query, 7).expect("it fits"));
            let fast = parse(&records.compact.reply(&query, 65_535, 7));
            assert_eq!(hickory, fast, "{name}");
            // A record's equality ignores its TTL and the case of its name.
            for (hickory, fast) in hickory.answers.iter().zip(&fast.answers) {
                assert_eq!(
                    (hickory.ttl, hickory.name.to_ascii()),
                    (fast.ttl, fast.name.to_ascii())
                );
            }
        }
    }
}

#[test]
fn many_records_with_long_names_are_not_truncated() {
    let label = "x".repeat(63);
    let name = format!("{label}.{label}.svc.clusterset.local");
    let group = |number| {
        let target: Arc<str> = format!("{number:040}.east.{name}.").into();
        let data = RecordData::Srv { priority: 0, weight: 1, port: 1, target };
        let record = DnsRecord { name: format!("{name}.").into(), ttl_s: 5, data };
        RecordGroup { answers: vec![record], additional: Vec::new() }
    };
    let query = parse_query(&query(&name, 33)).expect("a good query");
    let answer = DnsAnswer::Records((0..256).map(group).collect());
    let records = ZoneRecords::new(&answer, query.name()).expect("ours");
    assert!(records.complete_response(&query, 0).is_none());
    let response = parse(&records.reply(&query, 65_535, 0));
    assert_eq!((response.answers.len(), response.metadata.truncation), (256, false));
}

fn parse(bytes: &[u8]) -> Message {
    Message::from_vec(bytes).expect("a message")
}
