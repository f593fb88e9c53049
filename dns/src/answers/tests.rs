use rialto_routing::answer::RoutedFamilies;
use rialto_types::id::{ClusterName, Revision};
use rialto_types::snapshot::Snapshot;

use super::*;
use crate::convert;
use crate::encode::EncodedAnswer;
use crate::testing::{query, snapshot};

fn parsed_query(name: &str, kind: u16) -> DnsQuery {
    convert::parse_query(&query(name, kind)).expect("a good query")
}

/// The number of records that a client gets; `None` if the name is outside our zone or not known
/// yet.
fn records(
    answers: &mut AnswerCache<EncodedAnswer>,
    names: &DnsZone,
    query: &DnsQuery,
) -> Option<u16> {
    let ZoneLookup::InZone(found) =
        answers.get_or_resolve(names, &Importer::new(Arc::default()), query)
    else {
        return None;
    };
    let reply = found.reply(query, 65_535, 0);
    Some(packet::header(&reply).expect("a header").counts[1])
}

#[test]
fn changes_are_visible_immediately() {
    let names = DnsZone::default();
    let mut answers = AnswerCache::default();
    let address = parsed_query("details.books.svc.clusterset.local", 28);
    let headless = parsed_query("names.books.svc.clusterset.local", 1);
    assert!(matches!(
        answers.get_or_resolve(&names, &Importer::new(Arc::default()), &address),
        ZoneLookup::NotReady
    ));
    assert!(matches!(
        answers.get_or_resolve(
            &names,
            &Importer::new(Arc::default()),
            &parsed_query("example.com", 1)
        ),
        ZoneLookup::OutOfZone
    ));
    names.set_snapshot(Arc::new(snapshot()));
    assert_eq!(records(&mut answers, &names, &address), Some(1));
    assert_eq!(records(&mut answers, &names, &headless), Some(2));
    assert_eq!(answers.answers.len(), 2);
    assert_eq!(
        records(&mut answers, &names, &parsed_query("DETAILS.books.svc.clusterset.local", 28)),
        Some(1)
    );
    assert_eq!(answers.answers.len(), 2, "the same question");

    names.set_routed(RoutedFamilies::Ipv4Only);
    assert_eq!(records(&mut answers, &names, &address), Some(0));
    // The local cluster has no endpoints left.
    let cluster: ClusterName = "east".parse().expect("a cluster name");
    let name = "books/names".parse().expect("a service name");
    names.set_table(Arc::new(rialto_types::local::LocalTable {
        tls: Default::default(),
        fleet: Default::default(),
        cluster,
        epoch: 1,
        revision: 1,
        services: [(name, [].into())].into(),
        callers: Arc::default(),
        usage: Default::default(),
        unidentified: Default::default(),
        zones: Default::default(),
    }));
    assert_eq!(records(&mut answers, &names, &headless), Some(0));
    names.set_snapshot(Arc::new(Snapshot::from_entries(Revision::new(1, 8), [])));
    assert_eq!(records(&mut answers, &names, &address), Some(0));
}

#[test]
fn the_answer_cache_is_bounded() {
    let names = DnsZone::default();
    let mut answers = AnswerCache::default();
    names.set_snapshot(Arc::new(snapshot()));
    // Arbitrary names that clients make up are answered but not cached.
    for number in 0..100 {
        let name = format!("n{number}.books.svc.clusterset.local");
        assert_eq!(records(&mut answers, &names, &parsed_query(&name, 1)), Some(0));
        let other = parsed_query("details.books.svc.clusterset.local", 1_000 + number);
        assert_eq!(records(&mut answers, &names, &other), Some(0));
    }
    assert!(answers.answers.is_empty());
    assert_eq!(
        records(&mut answers, &names, &parsed_query("db.books.svc.clusterset.local", 1)),
        Some(60)
    );
    answers.bytes = limits::DNS_ZONE_CACHE_BYTES_MAX;
    assert_eq!(
        records(&mut answers, &names, &parsed_query("db.books.svc.clusterset.local", 33)),
        Some(60)
    );
    assert_eq!(answers.answers.len(), 1, "those before made room");
    assert!(answers.bytes < limits::DNS_ZONE_CACHE_BYTES_MAX);
}
