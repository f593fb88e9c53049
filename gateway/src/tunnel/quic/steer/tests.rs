use std::collections::BTreeSet;
use std::net::{Ipv4Addr, UdpSocket};

use super::*;

const WORKERS: u8 = 3;

#[test]
fn each_form_of_packet_goes_to_its_worker() {
    let group = Group::bind();
    for first in 0..=u8::MAX {
        let worker = Some(usize::from(first % WORKERS));
        let id = [first, 9, 9, 9, 9, 9, 9, 9];
        assert_eq!(group.receiver(&short(&id)), worker, "short, {first}");
        for kind in 0..4 {
            assert_eq!(group.receiver(&long(kind, &id)), worker, "long {kind}, {first}");
        }
    }
}

#[test]
fn what_names_no_worker_goes_by_its_addresses() {
    let group = Group::bind();
    let first = group.receiver(&long(0, &[1; 20])).expect("arrives");
    for byte in 0..=u8::MAX {
        assert_eq!(group.receiver(&long(0, &[byte; 20])), Some(first), "{byte}");
    }
    // Other addresses, other workers: none is left out.
    let of_stranger = |_| group.from(&client(), &long(0, &[1; 20])).expect("arrives");
    let receivers: BTreeSet<usize> = (0..200).map(of_stranger).collect();
    assert_eq!(receivers, BTreeSet::from([0, 1, 2]));
    for cut_short in [&[][..], &[0x40], &[0xc0, 0, 0, 0, 1]] {
        assert!(group.receiver(cut_short).is_some(), "{cut_short:?}");
    }
}

#[test]
fn nobody_else_can_join_the_address() {
    let group = Group::bind();
    let address = group.address();
    for workers in [1, 2] {
        let error = bind_worker_sockets(address, workers).expect_err("the address is in use");
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    }
    drop(group);
    bind_worker_sockets(address, 2).expect("free again");
}

#[test]
fn ids_carry_their_workers_number_and_are_known_again() {
    for index in 0..WORKERS {
        let lane = Steering { index, count: WORKERS, dial_prefix: 7 };
        let mut ids = WorkerIdGenerator::new(1, lane);
        for _ in 0..100 {
            let id = ids.generate_cid();
            assert_eq!((id.len(), id[0] % WORKERS), (usize::from(ID_BYTES), index));
            ids.validate(&id).expect("ours");
        }
        let first = lane.initial_id();
        assert_eq!((first.len(), first[0]), (8, 7));
        assert_ne!(first, lane.initial_id());
    }
}

#[test]
fn workers_dial_different_workers_and_keep_to_a_bound_together() {
    let sockets = bind_worker_sockets((Ipv4Addr::LOCALHOST, 0).into(), 2).expect("binds");
    let [first, second] = &sockets[..] else { panic!("two") };
    assert_eq!(first.steering.dial_prefix.wrapping_add(1), second.steering.dial_prefix);
    let own = first.bind_dialer().expect("binds").expect("the address is shared");
    assert_eq!(own.steering, Steering::single(first.steering.dial_prefix));
    assert!(own.bind_dialer().expect("binds").is_none(), "one port is enough");

    for (count, each) in [(1, 2), (2, 2), (4, 2), (5, 1), (12, 1)] {
        let socket = WorkerSocket {
            steering: Steering { index: 0, count, dial_prefix: 0 },
            ..first.clone()
        };
        assert_eq!(socket.peer_connections(), each, "{count}");
    }
}

/// Sockets that nobody reads but the test.
struct Group {
    sockets: Vec<WorkerSocket>,
    client: UdpSocket,
}

impl Group {
    fn bind() -> Self {
        let any = (Ipv4Addr::LOCALHOST, 0).into();
        let sockets = bind_worker_sockets(any, WORKERS.into()).expect("binds");
        Self { sockets, client: client() }
    }

    fn address(&self) -> SocketAddr {
        self.sockets[0].socket.local_addr().expect("bound")
    }

    /// Which worker gets a datagram of the one client.
    fn receiver(&self, datagram: &[u8]) -> Option<usize> {
        self.from(&self.client, datagram)
    }

    /// On loopback a datagram is there when `send_to` returns.
    fn from(&self, client: &UdpSocket, datagram: &[u8]) -> Option<usize> {
        client.send_to(datagram, self.address()).expect("sends");
        let mut buffer = [0; 100];
        self.sockets.iter().position(|socket| socket.socket.recv_from(&mut buffer).is_ok())
    }
}

fn client() -> UdpSocket {
    UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("binds")
}

fn short(id: &[u8]) -> Vec<u8> {
    [&[0x40][..], id, &[0; 24]].concat()
}

fn long(kind: u8, id: &[u8]) -> Vec<u8> {
    let length = u8::try_from(id.len()).expect("short");
    [&[0xc0 | kind << 4, 0, 0, 0, 1, length][..], id, &[0; 24]].concat()
}

#[test]
fn a_worker_does_not_answer_for_the_ids_of_another() {
    let [mut first, second] =
        [0, 1].map(|index| WorkerIdGenerator::new(7, Steering { index, count: 2, dial_prefix: 0 }));
    let id = first.generate_cid();
    assert!(first.validate(&id).is_ok());
    assert!(second.validate(&id).is_err());
}
