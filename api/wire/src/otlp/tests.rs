use std::fs;

use rialto_types::id::{ClusterName, InstanceId};

use super::receiver::TestCollector;
use super::*;

fn source() -> OtlpResource {
    let cluster: ClusterName = "east".parse().expect("a name");
    let id: InstanceId = "gateway-1".parse().expect("a name");
    OtlpResource { component: "rialto-gateway", id, cluster: Some(cluster) }
}

fn span(id: u64) -> OtlpSpan {
    OtlpSpan {
        trace: 0xabc,
        id,
        parent: Some(1),
        flags: 1,
        state: String::new(),
        name: "GET".into(),
        kind: OtlpSpanKind::Server,
        start_unix_ns: 5,
        end_unix_ns: 7,
        attributes: vec![("http.response.status_code", 503_u16.into())],
        failure: Some("RIA2003 no_choice".into()),
    }
}

fn log() -> OtlpLog {
    OtlpLog {
        unix_ns: 5,
        severity: Severity::Warn,
        event: "rialto.access",
        text: "GET / 503".into(),
        attributes: vec![("url.path", "/".repeat(5_000).into())],
        context: Some((0xabc, 2)),
    }
}

fn collector(endpoint: &str) -> OtlpCollector {
    let endpoint = endpoint.parse().expect("an address");
    OtlpCollector::new(endpoint)
}

#[tokio::test]
async fn spans_and_logs_arrive_with_their_source_and_the_headers_of_a_file() {
    let receiver = TestCollector::start().await.expect("listens");
    let dir = tempfile::tempdir().expect("a folder");
    let headers = dir.path().join("headers");
    fs::write(&headers, "# for the collector\nAuthorization: Bearer of-rings\n").expect("written");
    let collector = collector(&format!("http://{}", receiver.address));
    let collector =
        OtlpCollector { headers_file: Some(headers), compression: Compression::Gzip, ..collector };
    let exported = ExportMetrics::default();
    let exporter = Exporter::start(&collector, &source(), exported.clone()).expect("starts");
    exporter.sender().send(Records::Spans(vec![span(2)]));
    exporter.sender().send(Records::Logs(vec![log()]));
    exporter.flush_and_stop().await;

    let reported = receiver.wait_for_records(2).await;
    let span = &reported[0];
    let log = &reported[1];
    assert_eq!(span.name, "GET");
    assert_eq!(span.kind, "SPAN_KIND_SERVER");
    assert_eq!(span.trace, format!("{:032x}", 0xabc));
    assert_eq!(span.parent, format!("{:016x}", 1));
    assert_eq!(span.failure.as_deref(), Some("RIA2003 no_choice"));
    assert_eq!(span.get("service.name"), Some("rialto-gateway"));
    assert_eq!(span.get("service.instance.id"), Some("east/gateway-1"));
    assert_eq!(span.get("http.response.status_code"), Some("503"));
    assert_eq!((log.name.as_str(), log.kind.as_str()), ("GET / 503", "rialto.access"));
    assert_eq!((&log.trace, &log.span), (&span.trace, &span.span));
    assert_eq!(log.get("url.path").map(str::len), Some(limits::OTLP_TEXT_BYTES_MAX));
    assert_eq!(receiver.authorizations(), ["Bearer of-rings"; 2]);
    assert_eq!((exported.count("traces", "sent"), exported.count("logs", "sent")), (1, 1));
}

#[tokio::test]
async fn the_queue_is_bounded_while_the_collector_is_down_and_drops_are_counted() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("binds");
    let address = listener.local_addr().expect("bound");
    drop(listener);
    let collector = collector(&format!("http://{address}"));
    let exported = ExportMetrics::default();
    let exporter = Exporter::start(&collector, &source(), exported.clone()).expect("starts");
    let sender = exporter.sender();
    let sent = 2 * limits::OTLP_QUEUE_MAX;
    for id in 0..sent {
        sender.send(Records::Spans(vec![span(id as u64)]));
    }
    assert_eq!(exported.count("traces", "queue_full"), limits::OTLP_QUEUE_MAX as u64);
    exporter.flush_and_stop().await;
    let lost = exported.count("traces", "queue_full") + exported.count("traces", "unreachable");
    assert_eq!(lost, sent as u64);
}

#[test]
fn an_address_is_parsed_or_rejected_with_the_expected_format() {
    for (text, expect) in [
        ("http://collector", "http://collector:4317"),
        ("https://otlp.example.com:443/", "https://otlp.example.com:443"),
        ("http://[::1]:4317", "http://[::1]:4317"),
        ("unix:/run/collector.sock", "unix:/run/collector.sock"),
    ] {
        assert_eq!(
            text.parse::<CollectorAddress>().map(|it| it.to_string()).as_deref(),
            Ok(expect)
        );
    }
    for text in [
        "collector:4317",
        "grpc://collector",
        "http://collector/v1/traces",
        "http://me:secret@collector",
        "http://collector:0",
        "http://collector:99999",
        "",
    ] {
        let error = text.parse::<CollectorAddress>().expect_err(text).to_string();
        assert!(error.contains("http://HOST:4317"), "{error}");
    }
}

#[test]
fn only_errors_that_otlp_defines_as_retryable_are_retried() {
    use std::time::Duration;

    use send::{ExportRetry, classify_status};
    use tonic::{Code, Status};

    let url = b"type.googleapis.com/google.rpc.RetryInfo";
    let in_7_s = [&[0x1a, 48, 0x0a, 40][..], url, &[0x12, 4, 0x0a, 2, 0x08, 7]].concat();
    let throttled = Status::with_details(Code::ResourceExhausted, "", in_7_s.into());
    assert_eq!(classify_status(&throttled), ExportRetry::After(Duration::from_secs(7)));
    assert_eq!(classify_status(&Status::unavailable("")), ExportRetry::After(Duration::ZERO));
    assert_eq!(classify_status(&Status::resource_exhausted("")), ExportRetry::Never);
    assert_eq!(classify_status(&Status::unknown("")), ExportRetry::Never);
}

#[tokio::test]
async fn spans_arrive_over_http_compressed_and_below_a_prefix() {
    use std::io::Read as _;

    let (sender, mut bodies) = mpsc::channel(1);
    let take = async move |body: bytes::Bytes| sender.send(body).await.expect("the test waits");
    let router = axum::Router::new().route("/otlp/v1/traces", axum::routing::post(take));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("binds");
    let collector = OtlpCollector {
        protocol: OtlpProtocol::Http,
        path_prefix: "/otlp/".into(),
        compression: Compression::Gzip,
        ..collector(&format!("http://{}", listener.local_addr().expect("bound")))
    };
    tokio::spawn(axum::serve(listener, router).into_future());
    let exported = ExportMetrics::default();
    let exporter = Exporter::start(&collector, &source(), exported.clone()).expect("starts");
    exporter.sender().send(Records::Spans(vec![span(2)]));
    let body = bodies.recv().await.expect("a request");
    let mut plain = Vec::new();
    exporter.flush_and_stop().await;
    flate2::read::GzDecoder::new(&body[..]).read_to_end(&mut plain).expect("gzip");
    assert!(String::from_utf8_lossy(&plain).contains("RIA2003 no_choice"));
    assert_eq!(exported.count("traces", "sent"), 1);
}
