use hickory_resolver::proto::op::{Message, OpCode, ResponseCode};
use hickory_resolver::proto::rr::rdata::{CNAME, NS, SRV};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UdpSocket};

use super::*;

fn respond(query: &[u8], is_udp: bool) -> Vec<u8> {
    let query = Message::from_vec(query).expect("a query");
    let question = query.queries[0].clone();
    let mut response = Message::response(query.metadata.id, OpCode::Query);
    let a = |last| RData::A(std::net::Ipv4Addr::new(10, 0, 0, last).into());
    let srv = |priority, target| {
        RData::SRV(SRV::new(priority, 1, 8080, Name::from_ascii(target).expect("a name")))
    };
    let mut fail = |code| {
        response.metadata.response_code = code;
        Vec::new()
    };
    let name = question.name().to_ascii();
    let records = match (name.as_str(), question.query_type()) {
        ("db.corp.test.", RecordType::A) => vec![a(2), a(1)],
        ("db.corp.test.", _) | ("broken.test.", _) => fail(ResponseCode::ServFail),
        ("db.prod.corp.test." | "both.test.corp.test.", RecordType::A) => vec![a(3)],
        ("both.test." | "broken.test.corp.test.", RecordType::A) => vec![a(4)],
        ("alias.test.", _) => {
            vec![RData::CNAME(CNAME(Name::from_ascii("both.test.").expect("a name")))]
        }
        ("orders.corp.test." | "only-virtual.test.", RecordType::AAAA) => {
            vec![RData::AAAA("fd52:6961:6c74:6f00::5".parse().expect("an address"))]
        }
        ("orders.corp.test.upstream.clusterset.local.", RecordType::A) => vec![a(5)],
        ("flaky.other.test.", _) => fail(ResponseCode::ServFail),
        ("refused.test." | "refused.other.test." | "gone.consul.other.test.", _) => {
            fail(ResponseCode::Refused)
        }
        ("odd.test.", _) => fail(ResponseCode::Unknown(12)),
        ("old.test.", _) if query.edns.is_some() => fail(ResponseCode::FormErr),
        ("few.test." | "old.test.", RecordType::A) if query.edns.is_none() => {
            (1..=3).map(a).collect()
        }
        ("few.test.", RecordType::A) => (1..=8).map(a).collect(),
        ("many.test.", RecordType::A) => (1..=if is_udp { 60 } else { 90 }).map(a).collect(),
        ("large.test.", RecordType::A) if !is_udp => (1..=200).map(a).collect(),
        ("cut.test." | "long.test.", RecordType::A) => (1..=50).map(a).collect(),
        ("large.test." | "referred.test.", _) => Vec::new(),
        ("_db._tcp.test.", _) if query.edns.is_none() => Vec::new(),
        ("_db._tcp.test.", _) => vec![srv(20, "spare.test."), srv(10, "DB.corp.test.")],
        ("_none._tcp.test.", _) => vec![srv(0, ".")],
        _ => fail(ResponseCode::NXDomain),
    };
    response.metadata.truncation = is_udp && ["large.test.", "cut.test."].contains(&&*name);
    if name == "referred.test." {
        let server = RData::NS(NS(Name::from_ascii("ns.test.").expect("a name")));
        response.add_authority(Record::from_rdata(question.name().clone(), 30, server));
    }
    let records = records.into_iter();
    response.add_answers(records.map(|data| Record::from_rdata(question.name().clone(), 30, data)));
    response.add_query(question);
    let mut bytes = response.to_vec().expect("a response");
    if response.metadata.truncation {
        bytes.truncate(512);
    }
    bytes
}

async fn resolver(dir: &tempfile::TempDir) -> Resolver {
    let (udp, tcp) = loop {
        let tcp = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        if let Ok(udp) = UdpSocket::bind(tcp.local_addr().expect("bound")).await {
            break (udp, tcp);
        }
    };
    let name_servers = vec![udp.local_addr().expect("bound")];
    tokio::spawn(async move {
        let mut buffer = [0; 512];
        while let Ok((size, from)) = udp.recv_from(&mut buffer).await {
            udp.send_to(&respond(&buffer[..size], true), from).await.expect("sent");
        }
    });
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = tcp.accept().await {
            let mut query = vec![0; stream.read_u16().await.expect("a length").into()];
            stream.read_exact(&mut query).await.expect("a query");
            let response = respond(&query, false);
            stream.write_u16(response.len().try_into().expect("short")).await.expect("sent");
            stream.write_all(&response).await.expect("sent");
        }
    });
    let (hosts_file, resolv_conf) = (dir.path().join("hosts"), dir.path().join("resolv.conf"));
    std::fs::write(&hosts_file, "\u{feff}10.9.9.9 one Pinned.test # broken.test\r\n")
        .expect("file");
    std::fs::write(&resolv_conf, "search other.test corp.test\r\n").expect("a file");
    Resolver { name_servers, hosts_file, resolv_conf }
}

#[tokio::test]
async fn a_host_has_sorted_addresses_and_a_ttl() {
    let dir = tempfile::tempdir().expect("a directory");
    let resolver = resolver(&dir).await;
    let records = vec![IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2])];
    let expected = Ok(Resolved { records, ttl: Duration::from_secs(30) });
    assert_eq!(resolver.lookup_host("db.corp.test").await, expected);
    assert_eq!(resolver.lookup_host("db").await, expected);
    let pinned = resolver.lookup_host("pinned.test.").await.expect("in the hosts file");
    assert_eq!(pinned.records, [IpAddr::from([10, 9, 9, 9])]);
    assert_eq!(resolver.lookup_host("large.test").await.expect("over TCP").records.len(), 200);
}

#[tokio::test]
async fn a_missing_name_differs_from_a_failure() {
    let dir = tempfile::tempdir().expect("a directory");
    let resolver = resolver(&dir).await;
    assert_eq!(resolver.lookup_host("missing.test").await, Err(ResolveError::NotFound));
    assert_eq!(resolver.lookup_host("gone.consul").await, Err(ResolveError::NotFound));
    // A later name of the search list neither hides a failure nor stands in for the failed name.
    for (name, code) in [
        ("broken.test", "SERVFAIL"),
        ("flaky", "SERVFAIL"),
        ("refused.test", "REFUSED"),
        ("refused", "REFUSED"),
        ("odd.test", "response code 12"),
    ] {
        let failed = resolver.lookup_host(name).await.expect_err(name).to_string();
        assert_eq!(failed, format!("name server {} returned {code}", resolver.name_servers[0]));
    }
}

#[tokio::test]
async fn a_name_is_not_missing_because_the_hosts_file_cannot_be_read() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut resolver = resolver(&dir).await;
    resolver.hosts_file = dir.path().join("absent");
    assert_eq!(resolver.lookup_host("missing.test").await, Err(ResolveError::NotFound));
    resolver.hosts_file = dir.path().join("too long".repeat(100));
    let failed = resolver.lookup_host("missing.test").await;
    assert!(matches!(failed, Err(ResolveError::Unreadable(..))), "{failed:?}");
}

#[tokio::test]
async fn a_datagram_that_cannot_be_read_is_followed_by_tcp() {
    let dir = tempfile::tempdir().expect("a directory");
    let resolver = resolver(&dir).await;
    let lookups = ["cut.test.", "long.test."].map(|name| resolver.lookup_host(name));
    for found in futures::future::join_all(lookups).await {
        assert_eq!(found.expect("over TCP").records.len(), 50);
    }
}

#[tokio::test]
async fn a_referral_is_a_failure() {
    let dir = tempfile::tempdir().expect("a directory");
    let resolver = resolver(&dir).await;
    let expected = ResolveError::Referral(resolver.name_servers[0]);
    assert_eq!(resolver.lookup_host("referred.test.").await, Err(expected));
}

#[tokio::test]
async fn ndots_decides_whether_search_domains_come_first() {
    let dir = tempfile::tempdir().expect("a directory");
    let resolver = resolver(&dir).await;
    for (ndots, name, expected) in [
        (1, "db.prod", Some(3)),
        (1, "db.prod.", None),
        (1, "both.test", Some(4)),
        (5, "both.test", Some(3)),
        (5, "both.test.", Some(4)),
        (5, "alias.test", Some(4)),
    ] {
        let text = format!("search . other.test corp.test\noptions ndots:{ndots}\n");
        std::fs::write(&resolver.resolv_conf, text).expect("a file");
        let found = resolver.lookup_host(name).await.map(|found| found.records);
        let expected = expected.map(|last| vec![IpAddr::from([10, 0, 0, last])]);
        assert_eq!(found, expected.ok_or(ResolveError::NotFound), "{name} with ndots:{ndots}");
    }
}

#[tokio::test]
async fn a_silent_server_is_followed_by_the_next() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut resolver = resolver(&dir).await;
    let silent = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
    let silent = silent.local_addr().expect("bound");
    resolver.name_servers.insert(0, silent);
    let (alone, found) =
        tokio::join!(query_ipv4(silent, "both.test"), resolver.lookup_host("both.test"));
    assert_eq!(alone, Err(ResolveError::Timeout(silent)));
    assert_eq!(found.expect("from the second server").records, [IpAddr::from([10, 0, 0, 4])]);
}

#[tokio::test]
async fn srv_records_of_the_lowest_priority_are_returned() {
    let dir = tempfile::tempdir().expect("a directory");
    let resolver = resolver(&dir).await;
    let found = resolver.lookup_srv("_db._tcp.test").await.expect("records").records;
    assert_eq!(found, [SrvRecord { priority: 10, target: "db.corp.test".into(), port: 8080 }]);
    assert_eq!(resolver.lookup_srv("_none._tcp.test").await.expect("the root").records, []);
}

#[test]
fn resolv_conf_is_read_with_comments_and_bad_lines() {
    let text = "# a\r\nnameserver 10.0.0.53 ; b\r\nnameserver x\r\nnameserver ::1\r\nsearch .\r\n";
    let servers = ["10.0.0.53:53", "[::1]:53"].map(|it| it.parse().expect("an address"));
    assert_eq!(parse_resolv_conf(text.as_bytes()).0, servers);
}

#[tokio::test]
async fn an_endpoints_name_never_resolves_to_a_virtual_ip() {
    let dir = tempfile::tempdir().expect("a directory");
    let (resolver, snapshot) = (resolver(&dir).await, Snapshot::default());
    let lookup = async |name| resolver.lookup_endpoint(name, &snapshot).await.map(|it| it.records);
    assert_eq!(lookup("orders").await, Ok(vec![[10, 0, 0, 5].into()]));
    assert_eq!(lookup("only-virtual.test").await, Err(EndpointError::Virtual));
    assert_eq!(lookup("missing.test").await, Err(ResolveError::NotFound.into()));
}

#[tokio::test]
async fn all_addresses_are_found_although_the_server_does_not_mark_truncation() {
    let dir = tempfile::tempdir().expect("a directory");
    let resolver = resolver(&dir).await;
    for (name, count) in [("few.test.", 8), ("many.test.", 90), ("old.test.", 3)] {
        assert_eq!(resolver.lookup_host(name).await.expect(name).records.len(), count);
    }
}
