use hickory_server::proto::op::Message;
use rialto_routing::answer::{DnsAnswer, DnsRecord, RecordData, RecordGroup, Soa};

use super::*;
use crate::convert;
use crate::testing::{query, query_edns};

const NAME: &str = "Db.books.svc.clusterset.local";

fn record(name: &str, data: RecordData) -> DnsRecord {
    DnsRecord { name: name.into(), ttl_s: 5, data }
}

fn reply(bytes: &[u8], answer: &DnsAnswer, limit: usize, draw: u64) -> (Vec<u8>, Message) {
    let query = convert::parse_query(bytes).expect("a good query");
    let encoded = EncodedAnswer::new(answer, query.name()).expect("ours");
    let reply = encoded.reply(&query, limit, draw);
    let message = Message::from_vec(&reply).expect("a message");
    (reply, message)
}

fn texts(records: &[hickory_server::proto::rr::Record]) -> Vec<String> {
    records.iter().map(ToString::to_string).collect()
}

#[test]
fn records_keep_their_values() {
    let soa = Soa {
        primary: "dns.clusterset.local.".into(),
        responsible: "hostmaster.clusterset.local.".into(),
        serial: u32::MAX,
        refresh_s: 4,
        retry_s: 1,
        expire_s: 2,
        minimum_s: 3,
    };
    let of = |data| record("db.books.svc.clusterset.local.", data);
    let target: std::sync::Arc<str> = "db-1.east.db.books.svc.clusterset.local.".into();
    let group = RecordGroup {
        answers: vec![
            of(RecordData::A([246, 0, 0, 1].into())),
            of(RecordData::Aaaa(std::net::Ipv6Addr::LOCALHOST)),
            of(RecordData::Srv { priority: 1, weight: 2, port: 3, target: target.clone() }),
            of(RecordData::Txt("1.0.0".into())),
            of(RecordData::Ptr(target.clone())),
        ],
        additional: vec![
            record(&target, RecordData::A([10, 0, 0, 1].into())),
            record("clusterset.local.", RecordData::Soa(soa)),
            record("example.com.", RecordData::Txt("x".repeat(300))),
        ],
    };
    let (bytes, message) = reply(&query(NAME, 33), &DnsAnswer::Records(vec![group]), 1_232, 0);
    let own = "Db.books.svc.clusterset.local.";
    assert_eq!(
        texts(&message.answers),
        [
            format!("{own} 5 IN A 246.0.0.1"),
            format!("{own} 5 IN AAAA ::1"),
            format!("{own} 5 IN SRV 1 2 3 {target}"),
            format!("{own} 5 IN TXT 1.0.0"),
            format!("{own} 5 IN PTR db-1.east.{own}"),
        ]
    );
    let long = format!("example.com. 5 IN TXT {}{}", "x".repeat(255), "x".repeat(45));
    assert_eq!(
        texts(&message.additionals),
        [
            format!("db-1.east.{own} 5 IN A 10.0.0.1"),
            "clusterset.local. 5 IN SOA dns.clusterset.local. hostmaster.clusterset.local. \
             4294967295 4 1 2 3"
                .into(),
            long,
        ]
    );
    assert!(message.metadata.authoritative);
    // Each owner name is a compression pointer; only the SRV target is written in full.
    assert_eq!(bytes.windows(10).filter(|part| part == b"clusterset").count(), 2);
}

#[test]
fn name_compression_respects_label_boundaries() {
    // One four-byte label, whose last three bytes look like an encoded two-byte label.
    let name = "x\u{2}oo";
    let answer = RecordGroup {
        answers: vec![record("oo.", RecordData::Txt("y".into()))],
        additional: vec![],
    };
    let query = convert::parse_query(&query(name, 16)).expect("a good query");
    let encoded =
        EncodedAnswer::new(&DnsAnswer::Records(vec![answer]), query.name()).expect("ours");
    let message = Message::from_vec(&encoded.reply(&query, 512, 0)).expect("a message");
    assert_eq!(texts(&message.answers), ["oo. 5 IN TXT y"]);
}

/// The answer has as many whole records as fit, in rotation. Additional addresses are included only
/// if all of them fit.
#[test]
fn records_that_do_not_fit_are_omitted() {
    let groups = |extra: bool| -> Vec<RecordGroup> {
        let group = |number: u8| {
            let target: std::sync::Arc<str> =
                format!("db-{number}.east.db.books.svc.clusterset.local.").into();
            let address = record(&target, RecordData::A([10, 0, 0, number].into()));
            let data = RecordData::Srv { priority: 0, weight: 100, port: 1, target };
            let answers = vec![record("db.books.svc.clusterset.local.", data)];
            RecordGroup { answers, additional: if extra { vec![address] } else { Vec::new() } }
        };
        (1..=20).map(group).collect()
    };
    let with = DnsAnswer::Records(groups(true));
    let without = DnsAnswer::Records(groups(false));
    for (answer, limit, draw, counts, is_truncated, first) in [
        (&with, 65_535, 0, [20, 20], false, "db-1."),
        (&with, 65_535, 19, [20, 20], false, "db-20."),
        (&with, 512, 41, [7, 0], true, "db-2."),
        (&with, 1_408, 0, [20, 6], false, "db-1."),
        (&without, 1_408, 0, [20, 0], false, "db-1."),
    ] {
        for bytes in [query(NAME, 33), query_edns(NAME, 33, 4_096)] {
            let (bytes, message) = reply(&bytes, answer, limit, draw);
            assert!(bytes.len() <= limit, "{} bytes of {limit}", bytes.len());
            assert_eq!([message.answers.len(), message.additionals.len()], counts, "{limit}");
            assert_eq!(message.metadata.truncation, is_truncated, "{limit}");
            assert!(texts(&message.answers)[0].contains(first), "{first}");
        }
    }
}
