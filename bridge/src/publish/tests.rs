use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::snapshot::ClusterEntry;
use rialto_wire::grpc::Delta;
use rialto_wire::subscribe::Assembler;

use super::*;

fn cluster(name: &str, region: &str) -> snapshot::SnapshotEntry {
    snapshot::SnapshotEntry::Cluster(ClusterEntry {
        name: name.parse().expect("valid"),
        trust_domain: format!("{name}.rialto").parse().expect("valid"),
        anchors: Vec::new(),
        gateways: Vec::new(),
        drained: false,
        relay: false,
        region: Some(region.into()),
        egress_prices: Default::default(),
    })
}

fn published(index: u64, entries: Vec<snapshot::SnapshotEntry>) -> PublishedSnapshot {
    let named =
        |entry: snapshot::SnapshotEntry| (entry.name().into(), Arc::new(EncodedEntry::new(&entry)));
    PublishedSnapshot {
        revision: Revision::new(1, index),
        compilation: Arc::default(),
        entries: entries.into_iter().map(named).collect(),
    }
}

/// The subscriber's state after it has applied all chunks.
fn receive(assembly: &mut Assembler, parts: Vec<Delta>) -> Vec<String> {
    let mut names = Vec::new();
    for part in parts {
        if let Some(whole) = assembly.receive(part).expect("taken") {
            names = whole.snapshot.clusters.keys().map(ToString::to_string).collect();
        }
    }
    names
}

#[test]
fn only_changed_entries_are_sent() {
    let mut cursor = DeltaCursor::default();
    let mut assembly = Assembler::default();
    let first = published(1, vec![cluster("east", "a"), cluster("west", "a")]);
    assert_eq!(receive(&mut assembly, cursor.advance(&first)), ["east", "west"]);
    let second = published(2, vec![cluster("east", "b"), cluster("vms", "a")]);
    let parts = cursor.advance(&second);
    let sent: Vec<&str> = parts[0].entries.iter().map(|entry| entry.name.as_str()).collect();
    assert_eq!(sent, ["cluster/east", "cluster/vms"]);
    assert_eq!(parts[0].removed, ["cluster/west"]);
    assert_eq!(receive(&mut assembly, parts), ["east", "vms"]);
}

#[test]
fn an_unchanged_snapshot_advances_by_an_empty_delta_once() {
    let mut cursor = DeltaCursor::default();
    let mut assembly = Assembler::default();
    receive(&mut assembly, cursor.advance(&published(1, vec![cluster("east", "a")])));
    let parts = cursor.advance(&published(2, vec![cluster("east", "a")]));
    assert!(parts[0].entries.is_empty() && parts[0].last);
    assert_eq!(receive(&mut assembly, parts), ["east"]);
    assert!(cursor.advance(&published(2, vec![cluster("east", "a")])).is_empty());
}

#[test]
fn a_slow_subscriber_gets_no_third_delta_until_it_responds_or_a_heartbeat_is_due() {
    let ack: fn(&mut DeltaCursor) = |cursor| cursor.ack(Revision::new(1, 1));
    for release in [ack, DeltaCursor::nack, DeltaCursor::make_room] {
        let mut cursor = DeltaCursor::default();
        for index in 1..=2 {
            assert!(cursor.has_room());
            cursor.advance(&published(index, vec![]));
        }
        assert!(!cursor.has_room());
        release(&mut cursor);
        assert!(cursor.has_room());
        cursor.advance(&published(9, vec![]));
        assert!(!cursor.has_room());
    }
}

#[test]
fn a_reconnecting_subscriber_gets_only_what_it_missed() {
    let mut assembly = Assembler::default();
    let first = published(1, vec![cluster("east", "a"), cluster("west", "a")]);
    receive(&mut assembly, DeltaCursor::default().advance(&first));
    let mut cursor =
        DeltaCursor::new(Format::CURRENT, assembly.revision(), assembly.entry_hashes());
    let parts = cursor.advance(&published(3, vec![cluster("west", "a")]));
    assert!(parts[0].entries.is_empty());
    assert_eq!(receive(&mut assembly, parts), ["west"]);
}

#[test]
fn the_full_snapshot_is_resent_after_a_nack() {
    let mut cursor = DeltaCursor::default();
    let both = vec![cluster("east", "a"), cluster("west", "a")];
    cursor.advance(&published(1, both.clone()));
    cursor.nack();
    assert_eq!(cursor.advance(&published(2, both))[0].entries.len(), 2);
    cursor.nack();
    assert_eq!(cursor.advance(&published(3, vec![]))[0].removed.len(), 2);
}

#[test]
fn removals_in_a_rejected_delta_are_sent_again() {
    let mut cursor = DeltaCursor::default();
    let mut assembly = Assembler::default();
    let both = vec![cluster("east", "a"), cluster("west", "a")];
    receive(&mut assembly, cursor.advance(&published(1, both)));
    cursor.ack(Revision::new(1, 1));
    cursor.advance(&published(2, vec![cluster("east", "a")]));
    cursor.nack();
    let parts = cursor.advance(&published(3, vec![cluster("east", "a")]));
    assert_eq!(receive(&mut assembly, parts), ["east"]);
}

#[test]
fn large_deltas_are_chunked_and_an_older_snapshot_is_not_sent() {
    let region = "x".repeat(limits::DELTA_PART_BYTES / 2);
    let large = published(5, (0..5).map(|n| cluster(&format!("c{n}"), &region)).collect());
    let mut cursor = DeltaCursor::default();
    let mut assembly = Assembler::default();
    let parts = cursor.advance(&large);
    assert_eq!(parts.len(), 5);
    assert_eq!(receive(&mut assembly, parts).len(), 5);
    assert!(cursor.advance(&published(4, vec![])).is_empty());
}

#[test]
fn an_older_subscriber_gets_its_format_and_other_entries_are_encoded_once() {
    let snapshot::SnapshotEntry::Cluster(east) = cluster("east", "a") else {
        panic!("it is a cluster")
    };
    let id = "g1".parse().expect("valid");
    let address = ([192, 0, 2, 1], 9443).into();
    let tcp = Some(([192, 0, 2, 1], 443).into());
    let gateways = vec![GatewayAddress { id, address, tcp, tcp_host: None, zone: None }];
    let east = snapshot::SnapshotEntry::Cluster(ClusterEntry { gateways, ..east });
    let published = published(1, vec![east, cluster("west", "a")]);
    let sent = |reader| {
        let mut cursor = DeltaCursor::new(reader, Revision::default(), Vec::new());
        cursor.advance(&published).remove(0).entries
    };
    let newest = sent(Format::CURRENT);
    let older = sent(Format::FIRST);
    assert!(newest[0].to_entry().expect("valid").format() == Format::GATEWAY_TCP);
    assert!(older[0].to_entry().expect("valid").format() == Format::FIRST);
    older[0].verify().expect("a hash of its own");
    assert_eq!(newest[1].bytes.as_ptr(), older[1].bytes.as_ptr());
}

#[test]
fn an_older_subscriber_is_not_sent_changes_that_only_affect_newer_formats() {
    let with_tcp = |port| {
        let snapshot::SnapshotEntry::Cluster(east) = cluster("east", "a") else {
            panic!("a cluster")
        };
        let id = "g1".parse().expect("valid");
        let address = ([192, 0, 2, 1], 9443).into();
        let tcp = Some(([192, 0, 2, 1], port).into());
        let gateways = vec![GatewayAddress { id, address, tcp, tcp_host: None, zone: None }];
        vec![snapshot::SnapshotEntry::Cluster(ClusterEntry { gateways, ..east })]
    };
    let sent = |reader| {
        let mut cursor = DeltaCursor::new(reader, Revision::default(), Vec::new());
        cursor.advance(&published(1, with_tcp(443)));
        cursor.advance(&published(2, with_tcp(8443))).remove(0).entries.len()
    };
    assert_eq!((sent(Format::CURRENT), sent(Format::FIRST)), (1, 0));
}

#[test]
fn a_service_that_a_restore_lost_is_kept_with_its_policies_until_all_agents_have_reported() {
    let have = ["access/shop/pay", "cluster/gone", "service/shop/pay"]
        .map(|name| rialto_wire::grpc::EntryName { name: name.into(), hash: "old".into() });
    let mut cursor = DeltaCursor::new(Format::CURRENT, Revision::new(1, 1), have.into());
    cursor.keep_lost_services("east".parse().expect("valid"));
    assert_eq!(cursor.advance(&published(2, vec![]))[0].removed, ["cluster/gone"]);
    let later = published(3, vec![cluster("east", "a")]);
    let delta = &cursor.advance(&later)[0];
    assert_eq!((delta.entries.len(), delta.removed.len()), (1, 0), "other changes are delivered");
    cursor.drop_lost_services();
    assert_eq!(cursor.advance(&later)[0].removed, ["access/shop/pay", "service/shop/pay"]);
}
