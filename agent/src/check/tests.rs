use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::provider::ProbeKind;

fn target(address: SocketAddr) -> CheckTarget {
    CheckTarget { service: "books/details".parse().expect("a service name"), address }
}

fn spec(probe: ProbeKind, interval: Duration) -> HealthCheckSpec {
    HealthCheckSpec {
        probe,
        interval,
        timeout: interval,
        unhealthy_after: 2,
        healthy_after: 1,
        ..HealthCheckSpec::tcp(80)
    }
}

/// A server that reads from each connection and then sends the given response.
async fn server(answer: &'static str) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a listener");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 1024];
            if stream.read(&mut request).await.is_ok() {
                let _ = stream.write_all(answer.as_bytes()).await;
            }
        }
    });
    address
}

async fn next(results: &mut mpsc::Receiver<CheckResult>) -> (EndpointHealth, String) {
    let CheckResult { health, why, .. } = results.recv().await.expect("the checks run");
    (health, why.unwrap_or_default())
}

#[tokio::test]
async fn a_tcp_health_check_does_not_reach_the_application() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a listener");
    let address = listener.local_addr().expect("an address");
    for _ in 0..3 {
        assert_eq!(
            probe::run(&ProbeKind::Tcp, address, None).await.ok(),
            Some(EndpointUsage::default())
        );
    }
    let caller = TcpStream::connect(address).await.expect("the listener is there");
    let (_, accepted) = listener.accept().await.expect("a connection");
    assert_eq!(accepted, caller.local_addr().expect("an address"));
}

#[tokio::test]
async fn the_http_status_determines_health() {
    for (answer, passed) in [
        ("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", true),
        ("HTTP/1.1 204 No Content\r\n\r\n", true),
        ("HTTP/1.1 302 Found\r\nlocation: /\r\n\r\n", true),
        ("HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n", false),
        ("HTTP/1.1 503 Busy\r\ncontent-length: 0\r\n\r\n", false),
        ("SSH-2.0-OpenSSH\r\n", false),
        ("", false),
    ] {
        let address = server(answer).await;
        let probe = ProbeKind::Http { path: "/healthz".into() };
        assert_eq!(probe::run(&probe, address, None).await.is_ok(), passed, "{answer:?}");
    }
}

#[tokio::test]
async fn endpoint_load_is_reported_only_when_it_changes() {
    let logged = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\
                endpoint-load-metrics: TEXT cpu_utilization=0.9\r\n\r\n";
    let address = server(logged).await;
    let probe = ProbeKind::Http { path: "/healthz".into() };
    // A probe times out after one interval at the latest.
    let spec = spec(probe, Duration::from_secs(30));
    let (want, wanted) = watch::channel(Arc::new(BTreeMap::from([(target(address), spec)])));
    let (send, mut results) = mpsc::channel(8);
    let checks = tokio::spawn(run(wanted, send));
    let first = results.recv().await.expect("the checks run");
    let usage = EndpointUsage { cpu_percent: Some(90), memory_percent: None };
    assert_eq!((first.health, first.usage), (EndpointHealth::Healthy, usage));
    want.send_replace(Arc::default());
    drop(want);
    assert_eq!(results.recv().await, None);
    checks.await.expect("the checks end with their owner");
}

#[tokio::test]
async fn endless_response_headers_fail_the_health_check() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a listener");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n").await;
        while stream.write_all(b"x: yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyy\r\n").await.is_ok() {}
    });
    assert!(probe::run(&ProbeKind::Http { path: "/".into() }, address, None).await.is_err());
}

#[tokio::test]
async fn health_follows_an_endpoint_going_up_and_down() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a listener");
    let address = listener.local_addr().expect("an address");
    let wanted =
        Arc::new(BTreeMap::from([(target(address), spec(ProbeKind::Tcp, Duration::from_secs(1)))]));
    let (want, wanted) = watch::channel(wanted);
    let (send, mut results) = mpsc::channel(8);
    let checks = tokio::spawn(run(wanted, send));

    assert_eq!(next(&mut results).await, (EndpointHealth::Healthy, String::new()));
    drop(listener);
    let (health, why) = next(&mut results).await;
    assert!(health == EndpointHealth::Unhealthy && why.contains("refused"), "{why}");

    want.send_replace(Arc::default());
    drop(want);
    checks.await.expect("the checks end with their owner");
}

#[tokio::test]
async fn an_unresponsive_endpoint_times_out() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a listener");
    let address = listener.local_addr().expect("an address");
    let probe = ProbeKind::Http { path: "/".into() };
    let short = Duration::from_millis(20);
    let (_want, wanted) =
        watch::channel(Arc::new(BTreeMap::from([(target(address), spec(probe, short))])));
    let (send, mut results) = mpsc::channel(8);
    let checks = tokio::spawn(run(wanted, send));
    let (health, why) = next(&mut results).await;
    assert!(health == EndpointHealth::Unhealthy && why.contains("within 20ms"), "{why}");
    checks.abort();
}

#[tokio::test]
async fn a_pause_of_the_agent_fails_no_health_check() {
    let address = server("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await;
    let spec = spec(ProbeKind::Http { path: "/".into() }, Duration::from_secs(30));
    let (mut checker, start) = (Checker::default(), Instant::now());
    checker.set_targets(&BTreeMap::from([(target(address), spec)]), start);
    checker.handle_due(start);
    tokio::task::yield_now().await;
    // The agent stands still for a minute, with the probe under way.
    let pause = Duration::from_secs(60);
    tokio::time::pause();
    tokio::time::advance(pause).await;
    tokio::time::resume();
    checker.handle_due(start + pause);
    let probed = checker.probes.join_next().await.expect("a probe").expect("a result");
    checker.handle_probed(probed, start + pause);
    let health: Vec<_> = checker.changes.iter().map(|it| it.health).collect();
    assert_eq!(health, [EndpointHealth::Healthy]);
}

#[tokio::test]
async fn targets_beyond_the_concurrency_limit_are_all_checked() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a listener");
    let port = listener.local_addr().expect("an address").port();
    let count = limits::CHECKS_CONCURRENT_MAX * 2;
    // Each service checks the same listener; separate loopback addresses would need more listeners.
    let targets: BTreeMap<CheckTarget, HealthCheckSpec> = (0..count)
        .map(|number| {
            let service = format!("books/s{number}").parse().expect("a service name");
            let address = SocketAddr::from(([127, 0, 0, 1], port));
            (CheckTarget { service, address }, spec(ProbeKind::Tcp, Duration::from_secs(5)))
        })
        .collect();
    let (_want, wanted) = watch::channel(Arc::new(targets));
    let (send, mut results) = mpsc::channel(8);
    let checks = tokio::spawn(run(wanted, send));
    let accepted = tokio::spawn(async move {
        let mut streams = Vec::new();
        while let Ok((stream, _)) = listener.accept().await {
            streams.push(stream);
        }
    });
    let mut healthy = BTreeSet::new();
    while healthy.len() < count {
        let CheckResult { target, health, .. } = results.recv().await.expect("the checks run");
        assert_eq!(health, EndpointHealth::Healthy);
        healthy.insert(target);
    }
    checks.abort();
    accepted.abort();
}
