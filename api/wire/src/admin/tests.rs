use expect_test::expect;
use prometheus_client::metrics::exemplar::CounterWithExemplar;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::*;

#[test]
fn a_plain_text_request_gets_the_classic_prometheus_format() {
    let mut registry = Registry::with_prefix("rialto");
    let flows: CounterWithExemplar<_> = CounterWithExemplar::default();
    flows.inc_by(3, Some([("trace_id", "4bf92f3577b34da6")]), None);
    registry.register("flows", "Flows that ended", flows);
    registry.register("leader", "Whether it leads", Gauge::<i64>::default());
    expect![[r#"
        # HELP rialto_flows_total Flows that ended.
        # TYPE rialto_flows_total counter
        rialto_flows_total 3
        # HELP rialto_leader Whether it leads.
        # TYPE rialto_leader gauge
        rialto_leader 0
    "#]]
    .assert_eq(&to_prometheus_text(&encode_metrics(&registry)));
}
