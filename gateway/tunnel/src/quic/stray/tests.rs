use super::*;

/// A long header of `version` and `kind` with this connection ID, padded to `length`.
fn long(kind: u8, version: u32, id: &[u8], length: usize) -> Vec<u8> {
    let id_length = u8::try_from(id.len()).expect("short");
    let mut datagram = [&[0xc0 | kind << 4][..], &version.to_be_bytes(), &[id_length], id].concat();
    datagram.resize(length, 0);
    datagram
}

fn short(id: &[u8]) -> Vec<u8> {
    [&[0x40][..], id, &[0; 24]].concat()
}

#[test]
fn only_datagrams_that_no_connection_can_accept_are_stray() {
    let mut ids = ConnectionIdKey::new(7).generator();
    let own = ids.generate_cid();
    let foreign = ConnectionIdKey::new(8).generator().generate_cid();
    let initial = 0;
    let handshake = 2;
    let cases = [
        ("a packet of a connection", short(&own), None),
        ("a handshake packet", long(handshake, 1, &own, 100), None),
        ("a short initial of a connection", long(initial, 1, &own, 100), None),
        ("a first initial", long(initial, 1, &foreign, 1_200), None),
        (
            "a first initial that is short",
            long(initial, 1, &foreign, 1_199),
            Some(StrayReason::ShortInitial),
        ),
        ("a packet of nobody", short(&foreign), Some(StrayReason::UnknownConnection)),
        (
            "a handshake packet of nobody",
            long(handshake, 1, &foreign, 1_200),
            Some(StrayReason::UnknownConnection),
        ),
        ("early data", long(1, 1, &foreign, 1_200), Some(StrayReason::UnknownConnection)),
        ("version 2", long(initial, 0x6b33_43cf, &own, 1_200), Some(StrayReason::Version)),
        ("version negotiation", long(initial, 0, &own, 100), Some(StrayReason::Version)),
        ("no fixed bit", vec![0x3f; 1_200], Some(StrayReason::NotQuic)),
        ("a cut short header", vec![0x40, 1, 2], Some(StrayReason::NotQuic)),
        ("a cut long header", vec![0xc0, 0, 0, 0], Some(StrayReason::NotQuic)),
        ("a cut connection ID", vec![0xc0, 0, 0, 0, 1, 20, 1], Some(StrayReason::NotQuic)),
    ];
    for (what, datagram, expected) in cases {
        assert_eq!(classify(&datagram, &ids), expected, "{what}");
    }
}

#[test]
fn unrouted_datagrams_are_counted_unless_they_open_a_connection() {
    let strays = StrayDatagrams::default();
    let ids = ConnectionIdKey::new(7);
    let count = |reason: StrayReason| strays.0[reason as usize].load(Ordering::Relaxed);
    strays.count_unrouted(&[], ids);
    strays.count_unrouted(&[0; 1_000], ids);
    assert_eq!(count(StrayReason::NotQuic), 2);
    strays.count_unrouted(&short(&ids.generator().generate_cid()), ids);
    assert_eq!(count(StrayReason::UnknownConnection), 1);
    strays.count_unrouted(&long(0, 1, &[1; 8], 1_200), ids);
    let total: u64 = StrayReason::ALL.into_iter().map(count).sum();
    assert_eq!(total, 3);
}
