use std::collections::BTreeSet;
use std::net::{Ipv4Addr, UdpSocket};

use quinn_proto::ConnectionIdGenerator as _;

use super::*;
use crate::quic::steer::WorkerIdGenerator;

const WORKERS: u8 = 3;

#[test]
fn each_packet_type_is_steered_to_its_worker() {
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
fn packets_without_a_worker_id_are_steered_by_address() {
    let group = Group::bind();
    let first = group.receiver(&long(0, &[1; 20])).expect("arrives");
    for byte in 0..=u8::MAX {
        assert_eq!(group.receiver(&long(0, &[byte; 20])), Some(first), "{byte}");
    }
    // Different addresses map to different workers, and every worker gets some.
    let of_outsider = |_| group.from(&client(), &long(0, &[1; 20])).expect("arrives");
    let receivers: BTreeSet<usize> = (0..200).map(of_outsider).collect();
    assert_eq!(receivers, BTreeSet::from([0, 1, 2]));
    for cut_short in [&[][..], &[0x40], &[0xc0, 0, 0, 0, 1]] {
        assert!(group.receiver(cut_short).is_some(), "{cut_short:?}");
    }
}

#[test]
fn another_socket_group_cannot_bind_the_same_address() {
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
fn after_a_reload_connections_stay_with_their_process_and_new_ones_reach_the_new_process() {
    for (before, after) in [(1, 1), (1, 3), (3, 2)] {
        let old = bind_worker_sockets((Ipv4Addr::LOCALHOST, 0).into(), before).expect("binds");
        let new = reload(&old[0], after);
        let group = Group { sockets: [old, new.clone()].concat(), client: client() };
        let initial = long(0, &[0, 9, 9, 9, 9, 9, 9, 9]);
        assert_eq!(group.receiver(&initial), Some(0), "until it takes over");
        new[0].group.take_over().expect("attaches");
        assert_eq!(group.receiver(&initial), Some(before));
        assert_eq!(group.receiver(&long(0, &[1; 20])), Some(before));
        for (index, worker) in group.sockets.iter().enumerate() {
            let id = WorkerIdGenerator::new(1, worker.steering).generate_cid();
            assert_eq!(group.receiver(&short(&id)), Some(index));
            assert_eq!(group.receiver(&long(2, &id)), Some(index));
        }
        assert!(!new[0].group.update_coalescing());
        drop(group);
        assert!(new[0].group.update_coalescing());
        assert_eq!(reload(&new[0], 1)[0].steering.socket, 0, "a free socket is used again");
    }
}

fn reload(old: &WorkerSocket, workers: usize) -> Vec<WorkerSocket> {
    let copies = old.group.sockets.iter().map(|it| it.try_clone().expect("a copy")).collect();
    SocketGroup::join(old.local_address().expect("bound"), copies, workers)
        .expect("joins")
        .into_workers()
}

#[test]
fn workers_dial_different_peer_workers_and_share_a_connection_limit() {
    let sockets = bind_worker_sockets((Ipv4Addr::LOCALHOST, 0).into(), 2).expect("binds");
    let [first, second] = &sockets[..] else { panic!("two") };
    assert_eq!(first.steering.dial_prefix.wrapping_add(1), second.steering.dial_prefix);
    let own = first.bind_dialer().expect("binds").expect("the address is shared");
    assert_eq!(own.steering, Steering::single(first.steering.dial_prefix));
    assert!(own.bind_dialer().expect("binds").is_none(), "one port is enough");

    for (count, each) in [(1, 2), (2, 2), (4, 2), (5, 1), (12, 1)] {
        let socket =
            &bind_worker_sockets((Ipv4Addr::LOCALHOST, 0).into(), count).expect("binds")[0];
        assert_eq!(socket.connections_per_peer(), each, "{count}");
    }
}

/// Worker sockets that only the test reads.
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
        self.sockets[0].socket().local_addr().expect("bound")
    }

    /// Returns the worker that receives a datagram from the group's own client.
    fn receiver(&self, datagram: &[u8]) -> Option<usize> {
        self.from(&self.client, datagram)
    }

    /// On loopback a datagram has arrived by the time `send_to` returns.
    fn from(&self, client: &UdpSocket, datagram: &[u8]) -> Option<usize> {
        client.send_to(datagram, self.address()).expect("sends");
        let mut buffer = [0; 100];
        self.sockets.iter().position(|socket| socket.socket().recv_from(&mut buffer).is_ok())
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
fn a_worker_rejects_the_connection_ids_of_another_worker() {
    let [mut first, second] =
        [0, 1].map(|socket| WorkerIdGenerator::new(7, Steering { socket, dial_prefix: 0 }));
    let id = first.generate_cid();
    assert!(first.validate(&id).is_ok());
    assert!(second.validate(&id).is_err());
}
