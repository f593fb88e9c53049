"""The traces that a running federation sends to a collector."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import grpc
import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from harness.demo import running_demo, url
from harness.processes import wait_for

pytestmark = pytest.mark.slow

W3C, B3, FAILED = (f"{it}123456789abcdef0123456789abcdef" for it in range(3))
SERVICE = "opentelemetry.proto.collector.trace.v1.TraceService"


@dataclass
class Span:
    trace: str
    parent: bytes
    # With those of its resource.
    attributes: dict[str, str]


@contextmanager
def collector(spans: dict[bytes, Span]) -> Iterator[str]:
    def export(message: bytes, _context: object) -> bytes:
        for source in ExportTraceServiceRequest.FromString(message).resource_spans:
            # Version 0.15 of OTLP renamed the field.
            (field,) = (it for it in source.DESCRIPTOR.fields if it.number == 2)
            for span in (it for scope in getattr(source, field.name) for it in scope.spans):
                pairs = [*source.resource.attributes, *span.attributes]
                attributes = {it.key: it.value.string_value for it in pairs}
                spans[span.span_id] = Span(span.trace_id.hex(), span.parent_span_id, attributes)
        return b""

    methods: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {
        "Export": grpc.unary_unary_rpc_method_handler(export)
    }
    server = grpc.server(
        ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler(SERVICE, methods)]
    )
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        server.stop(None)


def is_whole(spans: dict[bytes, Span], trace: str) -> bool:
    """Whether a request at a destination descends from an attempt in another cluster's request."""
    return any(
        (inbound.trace, inbound.attributes.get("rialto.side")) == (trace, "far")
        and (attempt := spans.get(inbound.parent))
        and "rialto.decision" in attempt.attributes
        and (outbound := spans.get(attempt.parent))
        and outbound.attributes.get("rialto.side") == "near"
        and outbound.attributes["rialto.cluster"] != inbound.attributes["rialto.cluster"]
        for inbound in list(spans.values())
    )


def test_one_trace_spans_two_clusters_and_failures_are_always_sampled(tmp_path: Path) -> None:
    spans: dict[bytes, Span] = {}
    with collector(spans) as address, running_demo(tmp_path, "--traces", address) as demo:
        # `vms` has no productpage of its own.
        call = partial(demo.curl, "vms", "--fail", url("productpage"), "--header")
        contexts = {W3C: "traceparent: 00-{}-00000000000000aa-01", B3: "b3: {}-00000000000000aa-1"}
        for trace, context in contexts.items():
            wait_for("a page", partial(call, context.format(trace)))
            wait_for(f"the trace {trace}", partial(is_whole, spans, trace))

        demo.rialto("fault", "books/productpage", "--abort", "503", "--wait")
        with pytest.raises(RuntimeError, match="503"):
            call(f"traceparent: 00-{FAILED}-00000000000000aa-00")
        wait_for("an unsampled span", lambda: FAILED in [it.trace for it in list(spans.values())])
        scrape = ["-H", "accept: application/openmetrics-text", "http://127.88.3.11:9903/metrics"]
        wait_for("an exemplar", lambda: FAILED in demo.curl("vms/node", *scrape))
