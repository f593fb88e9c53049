//! Tracing, with spans exported to a real OTLP receiver.

use rialto_gateway_telemetry::trace::Tracer;
use rialto_routing::trace::SampleRate;
use rialto_wire::otlp::receiver::{ReceivedRecord, TestCollector};
use rialto_wire::otlp::{ExportMetrics, Exporter, OtlpCollector, OtlpResource};
use serde_json::json;

use super::*;

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const PARENT: &str = "00f067aa0ba902b7";

/// Gateways that all export their spans to one collector.
struct Traced {
    world: World,
    collector: TestCollector,
    _exporters: Vec<Exporter>,
}

impl Traced {
    async fn start(servers: &[(&'static str, &Server)], share: f64) -> Self {
        Self::of(World::of(servers), share).await
    }

    /// Enables tracing on the gateways of a `World` that has not started yet.
    async fn of(mut world: World, share: f64) -> Self {
        let collector = TestCollector::start().await.expect("listens");
        let endpoint = format!("http://{}", collector.address).parse().expect("an address");
        let settings = OtlpCollector::new(endpoint);
        let mut exporters = Vec::new();
        for cluster in ["east", "west", "vms"] {
            let source = OtlpResource {
                component: "rialto-gateway",
                id: "g1".parse().expect("a name"),
                cluster: Some(cluster.parse().expect("a name")),
            };
            let exporter = Exporter::start(&settings, &source, ExportMetrics::default());
            let exporter = exporter.expect("starts");
            let share = SampleRate::try_from(share).expect("a share");
            world.tracers.insert(cluster, Tracer::new(share, exporter.sender()));
            exporters.push(exporter);
        }
        world.start().await;
        Self { world, collector, _exporters: exporters }
    }
}

fn with_field(request: &str, field: &str) -> String {
    request.replace("Host: reviews\r\n", &format!("Host: reviews\r\n{field}\r\n"))
}

/// Returns the only child span of `parent`.
fn child<'a>(reported: &'a [ReceivedRecord], parent: &str) -> &'a ReceivedRecord {
    let mut children = reported.iter().filter(|span| span.parent == parent);
    let child = children.next().unwrap_or_else(|| panic!("no child of {parent}: {reported:#?}"));
    assert_eq!(children.next(), None);
    child
}

#[tokio::test]
async fn a_cross_cluster_request_is_one_trace_from_client_to_service() {
    local(async {
        let origin = Server::start(|request| ok(&request)).await;
        let traced = Traced::start(&[("west", &origin)], 0.0).await;
        let mut client = Client::of(&traced.world).await;
        let context = format!("traceparent: 00-{TRACE}-{PARENT}-01\r\ntracestate: shop=1");
        client.send(&with_field(GET, &context)).await;
        let (status, received) = client.response().await;
        assert_eq!(status, 200);

        let reported = traced.collector.wait_for_records(3).await;
        assert!(
            reported.iter().all(|span| span.trace == TRACE && span.failure.is_none()),
            "{reported:?}"
        );
        let outbound = child(&reported, PARENT);
        let attempt = child(&reported, &outbound.span);
        let inbound = child(&reported, &attempt.span);
        let seen = |span: &ReceivedRecord, names: &[&str]| -> Vec<String> {
            names.iter().map(|name| span.get(name).unwrap_or("-").to_owned()).collect()
        };
        let names = ["service.instance.id", "rialto.side", "http.response.status_code"];
        assert_eq!(outbound.kind, "SPAN_KIND_SERVER");
        assert_eq!(seen(outbound, &names), ["east/g1", "near", "200"]);
        assert_eq!(outbound.get("rialto.service"), Some("books/reviews"));
        assert_eq!(attempt.kind, "SPAN_KIND_CLIENT");
        assert_eq!(attempt.get("rialto.destination.cluster"), Some("west"));
        let decision = attempt.get("rialto.decision").expect("it is sampled");
        assert!(decision.contains("west: 1 of 1 endpoints usable"), "{decision}");
        assert_eq!(inbound.kind, "SPAN_KIND_SERVER");
        assert_eq!(seen(inbound, &names), ["west/g1", "far", "200"]);
        let expect = format!("traceparent: 00-{TRACE}-{}-01\r\n", inbound.span);
        assert!(
            received.contains(&expect) && received.contains("tracestate: shop=1"),
            "{received}"
        );
    })
    .await;
}

#[tokio::test]
async fn traces_start_here_or_stay_b3_and_unsampled_successes_are_not_exported() {
    local(async {
        let origin = Server::start(|request| ok(&request)).await;
        let traced = Traced::start(&[("east", &origin)], 0.0).await;
        let mut client = Client::of(&traced.world).await;
        client.send(GET).await;
        let (_, received) = client.response().await;
        assert!(
            received.contains("traceparent: 00-") && received.contains("-00\r\n"),
            "{received}"
        );
        client.send(&with_field(GET, &format!("b3: {TRACE}-{PARENT}-0"))).await;
        let (_, received) = client.response().await;
        assert!(received.contains(&format!("b3: {TRACE}-")), "{received}");
        assert!(!received.contains("traceparent") && !received.contains(&format!("{PARENT}-0")));

        client.send(&with_field(GET, &format!("b3: {TRACE}-{PARENT}-1"))).await;
        assert_eq!(client.response().await.0, 200);
        let reported = traced.collector.wait_for_records(2).await;
        assert_eq!(reported.len(), 2, "only the last was to be followed: {reported:#?}");
        assert_eq!(child(&reported, PARENT).trace, TRACE);
    })
    .await;
}

#[tokio::test]
async fn failures_are_exported_with_attempts_and_reasons_at_any_sample_rate() {
    local(async {
        let origin = Server::start(|request| {
            if request.contains("/broken") { text("no").replace("200", "503") } else { text("yes") }
        })
        .await;
        let mut traced = Traced::start(&[("east", &origin)], 0.0).await;
        let retry = json!({ "codes": [503], "attempts": 1, "backoff": "1ms" });
        let retry = serde_json::from_value(retry).expect("Gateway API's shape");
        traced.world.rules = vec![RouteRule { retry: Some(retry), ..route() }];
        traced.world.apply();
        let mut client = Client::of(&traced.world).await;
        client.send(GET).await;
        assert_eq!(client.response().await.0, 200);
        client.send(&GET.replace("/reviews/1", "/reviews/broken")).await;
        assert_eq!(client.response().await.0, 503);

        let reported = traced.collector.wait_for_records(3).await;
        let request = child(&reported, "");
        assert_eq!(request.failure.as_deref(), Some("503"));
        assert_eq!(request.get("url.path"), Some("/reviews/broken"));
        assert_eq!(request.get("rialto.route"), Some("HTTPRoute books/reviews rule 0"));
        let attempts: Vec<&ReceivedRecord> =
            reported.iter().filter(|it| it.parent == request.span).collect();
        assert_eq!(attempts.len(), 2);
        assert_eq!(attempts[0].failure.as_deref(), Some("status"));
        assert_eq!(attempts[1].get("rialto.retry_reason"), Some("status"));
        assert_eq!(attempts[1].get("http.request.resend_count"), Some("1"));

        traced.world.unserve("east");
        traced.world.apply();
        client.send(GET).await;
        assert_eq!(client.response().await.0, 503);
        let reported = traced.collector.wait_for_records(4).await;
        let refused = reported.last().expect("four");
        assert_eq!(refused.failure.as_deref(), Some("RIA2003 no_choice"));
        assert_eq!(refused.get("error.type"), Some("RIA2003"));
    })
    .await;
}

#[tokio::test]
async fn an_http2_service_also_receives_the_trace_context() {
    local(async {
        let origin = http2::endpoint(|request, mut respond| async move {
            let context = request.headers()["traceparent"].as_bytes().to_vec();
            let response = ::http::Response::builder().header("content-length", context.len());
            let response = response.body(()).expect("a valid response");
            let mut stream = respond.send_response(response, false).expect("open");
            stream.send_data(context.into(), true).expect("open");
        })
        .await;
        let mut world = World::of(&[]);
        world.protocol = AppProtocol::Http2;
        world.serve("east", &origin);
        let traced = Traced::of(world, 1.0).await;
        let mut client = Client::of(&traced.world).await;
        client.send(GET).await;
        let (_, context) = client.response().await;
        let reported = traced.collector.wait_for_records(2).await;
        let attempt = child(&reported, &child(&reported, "").span);
        assert_eq!(context, format!("00-{}-{}-01", attempt.trace, attempt.span));
    })
    .await;
}
