use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UdpSocket};

use tokio_util::sync::CancellationToken;

use super::*;
use crate::convert;
use crate::testing::{packet as packet_of, query, record, server};
use crate::tls::{CertificateFiles, DotCertificate};

const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

fn forwarder(upstreams: &[SocketAddr]) -> Forwarder {
    Forwarder::new(upstreams.iter().copied().map(Upstream::from).collect(), Arc::default())
}

fn parsed_query(name: &str) -> DnsQuery {
    convert::parse_query(&query(name, 1)).expect("a good query")
}

/// The answer to a packet: the same id and question, one address.
fn answer_to(bytes: &[u8], flags: u16) -> Vec<u8> {
    let question = packet::question(bytes).expect("a question");
    let record = record(&[0xc0, 12], 1, 60, &[192, 0, 2, 1]);
    let mut answer = packet_of(flags, [1, 1, 0, 0], &[&bytes[12..question.end], &record]);
    answer[..2].copy_from_slice(&bytes[..2]);
    answer
}

/// A fake upstream; `react` returns what to send for each packet.
async fn upstream(
    react: impl FnMut(&[u8]) -> Vec<Vec<u8>> + Send + 'static,
) -> (SocketAddr, tokio::task::JoinHandle<()>) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a socket");
    let address = socket.local_addr().expect("an address");
    (address, tokio::spawn(answer_all(socket, react)))
}

async fn answer_all(socket: UdpSocket, mut react: impl FnMut(&[u8]) -> Vec<Vec<u8>>) {
    let mut buffer = [0; 2_048];
    while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
        for answer in react(&buffer[..length]) {
            let _ = socket.send_to(&answer, client).await;
        }
    }
}

/// An address where nothing listens: no other test uses its host.
async fn closed_port() -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.53:0").await.expect("a socket");
    socket.local_addr().expect("an address")
}

#[tokio::test]
async fn an_answer_is_returned_and_cached() {
    let (address, task) = upstream(|bytes| vec![answer_to(bytes, 0x8180)]).await;
    let forwarder = forwarder(&[address]);
    let query = parsed_query("example.com");
    assert_eq!(forwarder.cached(&query), None);
    let answer = forwarder.resolve(&query, CLIENT).await.expect("an answer");
    assert_eq!(packet::header(&answer).expect("a header").counts[1], 1);
    task.abort();
    assert!(forwarder.cached(&parsed_query("EXAMPLE.com")).is_some());
    assert_eq!(forwarder.cached(&parsed_query("example.org")), None);
}

#[tokio::test]
async fn spoofed_answers_are_ignored() {
    type Forge = fn(&[u8]) -> Vec<u8>;
    let forgeries: [(&str, Forge); 6] = [
        ("another id", |bytes| {
            let mut answer = answer_to(bytes, 0x8180);
            answer[0] ^= 1;
            answer
        }),
        ("another question", |bytes| {
            let mut answer = answer_to(bytes, 0x8180);
            answer[13] ^= 1;
            answer
        }),
        ("another type", |bytes| {
            let mut answer = answer_to(bytes, 0x8180);
            let end = packet::question(bytes).expect("a question").end;
            answer[end - 3] = 28;
            answer
        }),
        ("a query", |bytes| answer_to(bytes, 0x0100)),
        ("no question", |bytes| [&bytes[..2], &[0x81, 0x80], &[0; 8]].concat()),
        ("noise", |_| vec![0x55; 40]),
    ];
    for (what, forge) in forgeries {
        // Two spoofed answers, then the real one, which is accepted.
        let (address, task) =
            upstream(move |bytes| vec![forge(bytes), forge(bytes), answer_to(bytes, 0x8180)]).await;
        let forwarder = forwarder(&[address]);
        let answer = forwarder.resolve(&parsed_query("example.com"), CLIENT).await;
        let answer = answer.unwrap_or_else(|failure| panic!("{what}: {failure}"));
        assert_eq!(packet::header(&answer).expect("a header").counts[1], 1, "{what}");
        assert_eq!(forwarder.metrics.forgeries.get(), 2, "{what}");
        task.abort();

        // A flood of spoofed answers: the forwarder abandons UDP and trusts none of them.
        let flood = move |bytes: &[u8]| vec![forge(bytes); limits::DNS_FORGERIES_MAX];
        let (address, task) = upstream(flood).await;
        let failed =
            self::forwarder(&[address]).resolve(&parsed_query("example.com"), CLIENT).await;
        assert_eq!(failed, Err(ForwardError::Upstream), "{what}");
        task.abort();
    }
}

#[tokio::test]
async fn a_truncated_answer_is_retried_over_tcp() {
    // A port that is free for TCP may be in use for UDP.
    let (tcp, udp) = loop {
        let tcp = TcpListener::bind("127.0.0.1:0").await.expect("a socket");
        if let Ok(udp) = UdpSocket::bind(tcp.local_addr().expect("an address")).await {
            break (tcp, udp);
        }
    };
    let address = udp.local_addr().expect("an address");
    let task = tokio::spawn(answer_all(udp, |bytes| vec![answer_to(bytes, 0x8380)]));
    let tcp = tokio::spawn(async move {
        let (mut stream, _) = tcp.accept().await.expect("a connection");
        let length = stream.read_u16().await.expect("a length");
        let mut bytes = vec![0; length.into()];
        stream.read_exact(&mut bytes).await.expect("a query");
        let answer = answer_to(&bytes, 0x8180);
        let length = u16::try_from(answer.len()).expect("short");
        stream.write_all(&length.to_be_bytes()).await.expect("sent");
        stream.write_all(&answer).await.expect("sent");
    });
    let answer = forwarder(&[address]).resolve(&parsed_query("example.com"), CLIENT).await;
    let answer = answer.expect("an answer");
    assert!(!packet::header(&answer).expect("a header").is_truncated);
    tcp.await.expect("asked by TCP");
    task.abort();
}

#[tokio::test]
async fn failover_uses_the_next_upstream_and_remembers_it() {
    let (failing, one) = upstream(|bytes| {
        let mut answer = answer_to(bytes, 0x8182);
        answer.truncate(packet::question(bytes).expect("a question").end);
        answer[6..8].copy_from_slice(&[0, 0]);
        vec![answer]
    })
    .await;
    let (good, two) = upstream(|bytes| vec![answer_to(bytes, 0x8180)]).await;
    let forwarder = forwarder(&[closed_port().await, failing, good]);
    assert!(forwarder.resolve(&parsed_query("example.com"), CLIENT).await.is_ok());
    assert_eq!(forwarder.preferred.load(Ordering::Relaxed), 2);
    two.abort();
    // Only a failing upstream is left: its answer is forwarded but not cached.
    let answer =
        forwarder.resolve(&parsed_query("example.org"), CLIENT).await.expect("its failure");
    assert_eq!(packet::header(&answer).expect("a header").code, code::SERVER_FAILURE);
    assert_eq!(forwarder.cached(&parsed_query("example.org")), None);
    one.abort();
}

#[tokio::test(start_paused = true)]
async fn an_unresponsive_upstream_times_out() {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a socket");
    let silent = socket.local_addr().expect("an address");
    let forwarder = forwarder(&[silent; limits::DNS_UPSTREAMS_MAX]);
    let start = tokio::time::Instant::now();
    let failed = forwarder.resolve(&parsed_query("example.com"), CLIENT).await;
    assert_eq!(failed, Err(ForwardError::Upstream));
    assert!(start.elapsed() <= Duration::from_secs(5), "clients wait 5 s");
}

#[tokio::test]
async fn identical_queries_are_coalesced_and_loops_terminate() {
    // An upstream that queries us back, like a resolver that forwards to us, and then answers.
    let count = Arc::new(AtomicUsize::new(0));
    let counting = count.clone();
    let (address, task) = upstream(move |bytes| {
        counting.fetch_add(1, Ordering::Relaxed);
        vec![answer_to(bytes, 0x8180)]
    })
    .await;
    let forwarder = Arc::new(forwarder(&[address]));
    let query = parsed_query("example.com");
    let all = (0..50).map(|_| forwarder.resolve(&query, CLIENT));
    let answers = futures::future::join_all(all).await;
    assert!(answers.iter().all(Result::is_ok));
    task.abort();
    assert_eq!(count.load(Ordering::Relaxed), 1);
    assert!(lock(&forwarder.in_flight).is_empty());
}

#[tokio::test]
async fn a_waiter_takes_over_a_cancelled_coalesced_query() {
    let (address, task) = upstream(|_| Vec::new()).await;
    let forwarder = Arc::new(forwarder(&[address]));
    let query = parsed_query("example.com");
    let mut leader = Box::pin(forwarder.resolve(&query, CLIENT));
    assert!(futures::poll!(&mut leader).is_pending());
    let mut follower = Box::pin(forwarder.resolve(&query, CLIENT));
    assert!(futures::poll!(&mut follower).is_pending());
    drop(leader);
    assert!(futures::poll!(&mut follower).is_pending());
    assert_eq!(lock(&forwarder.in_flight).len(), 1, "the follower leads");
    drop(follower);
    assert!(lock(&forwarder.in_flight).is_empty());
    task.abort();
}

#[tokio::test]
async fn one_client_cannot_take_all_query_slots() {
    let (address, task) = upstream(|_| Vec::new()).await;
    let forwarder = forwarder(&[address]);
    let query = parsed_query("example.com");
    let mut waiting: Vec<_> = (0..limits::DNS_FORWARDS_PER_SOURCE_MAX)
        .map(|_| Box::pin(forwarder.resolve(&query, CLIENT)))
        .collect();
    for one in &mut waiting {
        assert!(futures::poll!(one).is_pending());
    }
    assert_eq!(forwarder.resolve(&query, CLIENT).await, Err(ForwardError::SourceOverloaded));
    let other = [10, 0, 0, 1].into();
    assert!(futures::poll!(Box::pin(forwarder.resolve(&query, other))).is_pending());
    task.abort();
}

#[tokio::test]
async fn upstreams_discovered_later_are_used() {
    let forwarder = forwarder(&[]);
    assert_eq!(
        forwarder.resolve(&parsed_query("a.b"), CLIENT).await,
        Err(ForwardError::NoUpstream)
    );
    let (address, task) = upstream(|bytes| vec![answer_to(bytes, 0x8180)]).await;
    forwarder.set_upstreams(vec![address.into()]);
    assert!(forwarder.resolve(&parsed_query("a.b"), CLIENT).await.is_ok());
    task.abort();
}

/// The TLS resolver is another proxy's server, so that the test covers both sides.
#[tokio::test]
async fn a_tls_resolver_is_verified_by_name_and_reconnected_after_an_outage() {
    let dir = tempfile::tempdir().expect("a folder");
    let made = rcgen::generate_simple_self_signed(["dns.test".to_owned()]).expect("a certificate");
    let files = CertificateFiles {
        certificate_file: dir.path().join("tls.crt"),
        key_file: dir.path().join("tls.key"),
    };
    std::fs::write(&files.certificate_file, made.cert.pem()).expect("written");
    std::fs::write(&files.key_file, made.signing_key.serialize_pem()).expect("written");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(made.cert.der().clone()).expect("an anchor");

    let tls = DotCertificate::Files(files).acceptor();
    let serve = async |address: &str| {
        let listener = TcpListener::bind(address).await.expect("a listener");
        let address = listener.local_addr().expect("an address");
        let stop = CancellationToken::new();
        let serving = server(&[]).serve_tcp(listener, Some(tls.clone()), stop.clone());
        (address, stop, tokio::spawn(serving))
    };
    let (address, stop, serving) = serve("127.0.0.1:0").await;
    let upstreams = |name: &str| vec![format!("{address}#{name}").parse().expect("a resolver")];
    let mut forwarder = Forwarder::new(upstreams("dns.test"), Arc::default());
    forwarder.tls = DotClient::trusting(roots);

    let records = async |name: &str| {
        let answer = forwarder.resolve(&parsed_query(name), CLIENT).await?;
        Ok(packet::header(&answer).expect("a header").counts[1])
    };
    assert_eq!(records("details.books.svc.clusterset.local").await, Ok(1));
    stop.cancel();
    serving.await.expect("no panic").expect("a good end");
    assert_eq!(records("four.books.svc.clusterset.local").await, Err(ForwardError::Upstream));
    let (_, stop, serving) = serve(&address.to_string()).await;
    assert_eq!(records("big.books.svc.clusterset.local").await, Ok(1));

    forwarder.set_upstreams(upstreams("another.test"));
    assert_eq!(records("db.books.svc.clusterset.local").await, Err(ForwardError::Upstream));
    stop.cancel();
    serving.await.expect("no panic").expect("a good end");
}
