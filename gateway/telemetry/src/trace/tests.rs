use std::collections::BTreeMap;

use rialto_types::error::Code;
use rialto_types::id::{ClusterName, InstanceId, ServiceName, SpiffeId, Timestamp};
use rialto_types::resource::service::Transport;
use rialto_wire::otlp::Value;

use super::*;
use crate::access_log::tests::line_of;
use crate::access_log::{HttpRecord, otlp_sink};
use crate::side::Side;

/// A search by attribute name finds the same value in traces and in logs.
#[test]
fn the_otlp_access_log_uses_the_same_attribute_names_as_spans() {
    let caller: SpiffeId = "spiffe://east.rialto/ns/books/sa/page".parse().expect("valid");
    let cluster: ClusterName = "east".parse().expect("valid");
    let gateway: InstanceId = "g1".parse().expect("valid");
    let service: ServiceName = "books/reviews".parse().expect("valid");
    let record = AccessRecord {
        time: Timestamp::from_unix_ms(1_700_000_000_007),
        side: Side::Near,
        flow: 42,
        caller: Some(&caller),
        caller_cluster: &cluster,
        caller_address: Some([10, 1, 0, 7].into()),
        service: &service,
        port: 9080,
        transport: Transport::Tcp,
        route: Some("HTTPRoute books/reviews rule 0"),
        backend: Some(&service),
        cluster: Some(&cluster),
        gateway: Some(&gateway),
        endpoint: Some(([10, 1, 0, 9], 80).into()),
        http: Some(HttpRecord {
            method: "GET",
            path: "/reviews/1",
            status: Some(503),
            traceparent: Some("00-000000000000000000000000000000ff-00000000000000aa-01"),
            grpc_status: None,
        }),
        code: Some(Code::NoHealthyEndpoint),
        reason: Some("no_endpoint"),
        would_deny: None,
        edge: None,
        attempts: 1,
        duration_us: 1_200,
        bytes_from_client: 0,
        bytes_to_client: 24,
    };
    let log = otlp_sink::to_otlp_log(&line_of(&record)).expect("a line of ours");
    assert_eq!(log.context, Some((0xff, 0xaa)));
    assert_eq!(log.text, "GET /reviews/1 503");
    assert_eq!(log.unix_ns, 1_700_000_000_007_000_000);

    let of_span: BTreeMap<&str, Value> =
        attributes::for_request(&record, None, None).into_iter().collect();
    let of_log: BTreeMap<&str, Value> = log.attributes.into_iter().collect();
    // A span has its own timestamps instead of a duration attribute, and no body sizes.
    let of_log_alone = ["rialto.duration_us", "http.request.body.size", "http.response.body.size"];
    for (name, value) in &of_log {
        let is_alone = of_log_alone.contains(name);
        assert_eq!(of_span.get(name), (!is_alone).then_some(value), "{name}");
    }
    let of_span_alone: Vec<&&str> =
        of_span.keys().filter(|name| !of_log.contains_key(**name)).collect();
    assert_eq!(of_span_alone, [&"url.scheme"]);
}
