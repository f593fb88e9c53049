//! The traces that a running federation sends to a collector.

use anyhow::{Context as _, ensure};
use rialto_wire::otlp::receiver::{ReceivedRecord, TestCollector};
use tokio::runtime::Runtime;

use crate::federation::demo::wait_until;
use crate::support::running_demo::{RunningDemo, url};

const W3C: &str = "0123456789abcdef0123456789abcdef";
const B3: &str = "1123456789abcdef0123456789abcdef";
const FAILED: &str = "2123456789abcdef0123456789abcdef";

#[test]
fn one_trace_spans_two_clusters_and_failures_are_always_sampled() -> anyhow::Result<()> {
    let runtime = Runtime::new()?;
    let collector = runtime.block_on(TestCollector::start())?;
    let running = RunningDemo::start(&["--traces", &collector.address.to_string()])?;
    let spans = || runtime.block_on(collector.wait_for_records(0));
    // `vms` has no local productpage.
    let call =
        |context: &str| running.curl("vms", &["-f", "-H", context, &url("productpage", "/")]);

    for (trace, context) in [
        (W3C, format!("traceparent: 00-{W3C}-00000000000000aa-01")),
        (B3, format!("b3: {B3}-00000000000000aa-1")),
    ] {
        wait_until("a page", || Ok(call(&context).is_ok()))?;
        let is_it =
            |inbound: &ReceivedRecord| inbound.trace == trace && is_whole(inbound, &spans());
        wait_until(&context, || Ok(spans().iter().any(is_it)))
            .with_context(|| format!("{:#?}", spans()))?;
    }

    running.rialto(&["fault", "books/productpage", "--abort", "503", "--wait"])?;
    ensure!(call(&format!("traceparent: 00-{FAILED}-00000000000000aa-00")).is_err());
    wait_until("a span that nobody asked for", || Ok(spans().iter().any(|it| it.trace == FAILED)))?;
    let scrape = ["-H", "accept: application/openmetrics-text", "http://127.88.3.11:9903/metrics"];
    let scrape = [&["exec", "vms", "--as", "node", "--", "curl", "-s"], &scrape[..]].concat();
    wait_until("an exemplar", || Ok(running.run(&scrape)?.contains(FAILED)))
}

/// Whether a request span at a destination gateway descends from an attempt span, and that from the
/// span of the same request in another cluster.
fn is_whole(inbound: &ReceivedRecord, spans: &[ReceivedRecord]) -> bool {
    let parent = |span: &ReceivedRecord| {
        spans.iter().find(|it| it.span == span.parent && !span.parent.is_empty())
    };
    let Some(attempt) = parent(inbound).filter(|_| inbound.get("rialto.side") == Some("far"))
    else {
        return false;
    };
    let clusters =
        |outbound: &ReceivedRecord| outbound.get("rialto.cluster") != inbound.get("rialto.cluster");
    attempt.get("rialto.decision").is_some()
        && parent(attempt).is_some_and(|outbound| {
            outbound.get("rialto.side") == Some("near") && clusters(outbound)
        })
}
