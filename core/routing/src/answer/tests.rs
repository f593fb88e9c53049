use proptest::prelude::*;

use crate::answer::{
    self, DnsAnswer, DnsQueryType, DnsQuestion, ReverseIndex, RoutedFamilies, ZoneData, is_in_zone,
    resolve,
};
use crate::testing::transcript;
use crate::testing::world::World;

#[test]
fn transcripts() {
    transcript::check("answer", || {
        let mut world = World::new();
        move |line| world.run(line)
    });
}

fn ask(world: &World, name: &str, kind: DnsQueryType) -> DnsAnswer {
    let snapshot = &world.snapshot;
    let table = Some(&world.table);
    let known = ZoneData {
        snapshot,
        table,
        routed: RoutedFamilies::Both,
        reverse_index: &ReverseIndex::default(),
    };
    resolve(&known, &DnsQuestion { name, kind })
}

proptest! {
    /// Any name, however odd, gets a result, and only names in our zone are answered locally.
    #[test]
    fn every_name_has_an_answer(
        labels in prop::collection::vec("([a-z0-9_-]{0,5}|svc|books|db|west|_tcp|é|%)", 0..7),
        zone in prop::sample::select(vec!["clusterset.local", "cluster.local", "ip6.arpa"]),
    ) {
        let world = World::from_script(
            "own east
             service books/db ports=sql:5432/tcp clusters=west headless
             headless books/db west 10.2.0.1 host=db",
        );
        let name = labels.iter().map(|label| format!("{label}.")).collect::<String>() + zone;
        let ours = zone == "clusterset.local";
        for kind in [DnsQueryType::A, DnsQueryType::Aaaa, DnsQueryType::Srv, DnsQueryType::Txt, DnsQueryType::Soa, DnsQueryType::Ptr, DnsQueryType::Other] {
            prop_assert_eq!(ask(&world, &name, kind) == DnsAnswer::OutOfZone, !ours);
            prop_assert_eq!(is_in_zone(&name), ours);
        }
    }
}

#[test]
fn a_large_answer_is_bounded() {
    let mut lines = String::from(
        "own east\nservice books/db ports=sql:5432/tcp,web:80/http clusters=west headless\n",
    );
    for at in 0..1_000 {
        lines.push_str(&format!("headless books/db west 10.2.{}.{}\n", at / 250, at % 250));
    }
    let world = World::from_script(&lines);
    for (kind, expected) in [(DnsQueryType::A, 256), (DnsQueryType::Srv, 256)] {
        let found = ask(&world, "db.books.svc.clusterset.local", kind);
        let DnsAnswer::Records(groups) = found else { panic!("{found:?}") };
        assert_eq!(groups.len(), 1_000);
        let given = answer::rotate(&groups, 999, |group| group.answers.len());
        assert_eq!(given.map(|group| group.answers.len()).sum::<usize>(), expected);
    }
}
