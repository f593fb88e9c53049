use std::net::{Ipv4Addr, Ipv6Addr};

use super::*;

fn address(ip: impl Into<IpAddr>, port: u16) -> SocketAddr {
    SocketAddr::new(ip.into(), port)
}

#[test]
fn an_address_bound_by_another_resolver_is_not_shared() {
    let any = address(Ipv4Addr::LOCALHOST, 0);
    let sockets = DnsUdpSocket::bind(any, 3).expect("three sockets");
    let bound = sockets[0].address().expect("an address");
    assert!(sockets.iter().all(|socket| socket.address().is_ok_and(|address| address == bound)));
    let refused = DnsUdpSocket::bind(bound, 1).expect_err("the address is taken");
    assert_eq!(refused.kind(), io::ErrorKind::AddrInUse);
}

#[test]
fn an_idle_socket_waits_for_a_query_or_for_its_stop() {
    let bind = || DnsUdpSocket::bind(address(Ipv4Addr::LOCALHOST, 0), 1).expect("bound").remove(0);
    let (queried, idle) = (bind(), bind());
    let (stop, stopping) = io::pipe().expect("a pipe");
    idle.socket.send_to(b"query", queried.address().expect("an address")).expect("sent");
    queried.wait_for_query(&stop);
    drop(stopping);
    idle.wait_for_query(&stop);
}

/// A client accepts an answer only from the address that it queried.
#[test]
fn answers_are_sent_from_the_queried_address() {
    let asked = [
        (Ipv4Addr::UNSPECIFIED.into(), IpAddr::from([127, 0, 0, 9])),
        (IpAddr::from(Ipv6Addr::UNSPECIFIED), IpAddr::from([127, 0, 0, 9])),
        (Ipv6Addr::UNSPECIFIED.into(), Ipv6Addr::LOCALHOST.into()),
    ];
    for (listen, asked) in asked {
        // A machine may be without IPv6.
        let Ok(mut sockets) = DnsUdpSocket::bind(address(listen, 0), 1) else { continue };
        let socket = sockets.remove(0);
        let port = socket.address().expect("an address").port();
        let local = if asked.is_ipv4() { IpAddr::from([127, 0, 0, 1]) } else { asked };
        let client = UdpSocket::bind(address(local, 0)).expect("a socket");
        let mut batch = QueryBatch::new(&socket);
        for round in 0..3_u8 {
            for part in 0..3 {
                client.send_to(&[round, part], address(asked, port)).expect("sent");
            }
            let mut answered = 0;
            while answered < 3 {
                let received = batch.serve(&socket, |bytes, way| {
                    answered += 1;
                    // The first round is answered one by one, as forwarded queries are.
                    if round == 0 {
                        socket.send(bytes, &way);
                    }
                    (round > 0).then(|| bytes.to_vec())
                });
                received.expect("received");
            }
            for part in 0..3 {
                let mut buffer = [0; 8];
                let (length, from) = client.recv_from(&mut buffer).expect("an answer");
                assert_eq!((&buffer[..length], from), (&[round, part][..], address(asked, port)));
            }
        }
    }
}

#[test]
fn a_response_that_cannot_be_sent_holds_back_no_other() {
    let any = address(Ipv4Addr::LOCALHOST, 0);
    let socket = DnsUdpSocket::bind(any, 1).expect("a socket").remove(0);
    let client = UdpSocket::bind(any).expect("a socket");
    let path = ReturnPath { client: client.local_addr().expect("an address"), local: None };
    let responses = [vec![1], vec![0; 70_000], vec![2]].map(|bytes| (bytes, path));
    send_all(&socket, &mut QueryBatch::new(&socket).response_headers, &responses);
    for expected in [1, 2] {
        let mut buffer = [0; 8];
        assert_eq!((client.recv(&mut buffer).expect("an answer"), buffer[0]), (1, expected));
    }
}

#[test]
fn a_response_that_exceeds_the_mtu_turns_fragments_on() {
    let any = address(Ipv4Addr::LOCALHOST, 0);
    let socket = DnsUdpSocket::bind(any, 1).expect("a socket").remove(0);
    let client = UdpSocket::bind(any).expect("a socket");
    let path = ReturnPath { client: client.local_addr().expect("an address"), local: None };
    socket.send(&[0; 1_232], &path);
    assert_ne!(getsockopt(&socket.socket, MtuDiscovery), Ok(libc::IP_PMTUDISC_WANT));
    socket.send(&vec![0; 70_000], &path);
    assert_eq!(getsockopt(&socket.socket, MtuDiscovery), getsockopt(&client, MtuDiscovery));
}

#[test]
fn a_burst_is_read_in_growing_batches() {
    let any = address(Ipv4Addr::LOCALHOST, 0);
    let socket = DnsUdpSocket::bind(any, 1).expect("a socket").remove(0);
    let client = UdpSocket::bind(any).expect("a socket");
    for number in 0..100 {
        client.send_to(&[number], socket.address().expect("an address")).expect("sent");
    }
    let (mut batch, mut queries, mut largest) = (QueryBatch::new(&socket), Vec::new(), 0);
    while queries.len() < 100 {
        let record = |query: &[u8], _| {
            queries.push(query[0]);
            None
        };
        batch.serve(&socket, record).expect("received");
        largest = largest.max(batch.capacity);
    }
    assert_eq!(queries, Vec::from_iter(0..100));
    assert_eq!(largest, limits::DNS_BATCH);
}

#[test]
fn a_waiting_receiver_is_woken() {
    let any = address(Ipv4Addr::LOCALHOST, 0);
    let socket = std::sync::Arc::new(DnsUdpSocket::bind(any, 1).expect("a socket").remove(0));
    let waiting = socket.clone();
    let thread = std::thread::spawn(move || {
        let mut batch = QueryBatch::new(&waiting);
        let _ = batch.serve(&waiting, |bytes, _| {
            assert!(bytes.is_empty());
            None
        });
    });
    socket.shutdown_read();
    thread.join().expect("woken");
}
