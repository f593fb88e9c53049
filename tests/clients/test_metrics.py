"""Every component's metrics are valid OpenMetrics: a strict scraper drops an invalid page."""

import os
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, closing
from functools import partial

import pytest
from prometheus_client.openmetrics.parser import text_string_to_metric_families

from clients.probes import Call, Protocol, Recorder
from clients.testbed import SERVER_HOST
from clients.ways import policy
from harness.federation import (
    ADMIN_PORTS,
    GATEWAY,
    Cluster,
    Federation,
    node_config,
    reference,
    resource,
)
from harness.processes import Address, wait_for

PORT = 910
EDGE_PORT = 8000
HTTP = Protocol("http1", "http", "http1")
PROTOCOLS = [
    HTTP,
    Protocol("http2", "http2", "http2"),
    Protocol("tcp", "tcp", "tcp"),
    Protocol("udp", "udp", "udp"),
]
# Each page, and a sample that is positive after the traffic: a family without samples shows little.
PAGES = {
    "control plane": "rialto_raft_proposals_total",
    "agent": "rialto_agent_endpoints",
    "gateway": "rialto_gateway_request_duration_seconds_count",
    "dns": "rialto_dns_answers_total",
    "node's agent": "rialto_agent_endpoints",
    "node's gateway": "rialto_gateway_relayed_bytes_total",
    "node's dns": "rialto_dns_answers_total",
    "edge": "rialto_gateway_request_duration_seconds_count",
}


@pytest.fixture(scope="module")
def addresses(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Address]]:
    """The admin address of each page, in a federation that has served and refused calls."""
    with ExitStack() as stack:
        federation = Federation(stack, tmp_path_factory.mktemp("metrics"), os.environ["RIALTO"], 80)
        node = federation.join_with_edge("node", "auto")
        separate = federation.declare("separate", "auto")
        components = node_config(separate, federation.directory / separate.name)
        # Tracing adds exemplars, and a collector that is not there adds failed exports.
        collector = {"endpoint": f"unix:{federation.directory}/collector.sock"}
        components["gateway"] |= {"otlp": collector, "traceShare": 1}
        for component, config in components.items():
            federation.start(separate, component, config)
        for component in components:
            federation.wait_until_ready(separate, component)
        send_traffic(federation, node, separate)
        yield {
            "control plane": Address(federation.host, 7602),
            "edge": Address(node.host, ADMIN_PORTS["edge"]),
            **{it: Address(separate.host, ADMIN_PORTS[it]) for it in components},
            **{f"node's {it}": Address(node.host, ADMIN_PORTS[it]) for it in components},
        }


def send_traffic(federation: Federation, node: Cluster, separate: Cluster) -> None:
    recorder = Recorder(Address(SERVER_HOST, PORT))
    for protocol in PROTOCOLS:
        node.add_service(protocol.name, PORT, [protocol.port], SERVER_HOST)
    separate.add_service("denied", PORT, ["http"], SERVER_HOST)
    node.publish()
    separate.publish()
    rule = {"backendRefs": [reference(HTTP.name) | {"port": PORT}]}
    route = resource("HTTPRoute", "all", {"parentRefs": [{"name": GATEWAY}], "rules": [rule]})
    federation.start_edge(node, [{"name": "http", "port": EDGE_PORT, "protocol": "HTTP"}], [route])
    denied = Address(node.resolve(["denied"])["denied"], PORT)
    federation.apply([policy("AccessPolicy", "denied", {"action": "DENY", "rules": [{}]})])

    def arrives(protocol: Protocol, address: Address) -> bool:
        with closing(Call(protocol, address, complete=True)) as call:
            call.wait_for_response()
        sent.setdefault(address, set()).add(call.token)
        return not sent[address].isdisjoint(recorder.tokens)

    # A datagram may arrive only after the next attempt has begun.
    sent: dict[Address, set[bytes]] = {}
    hosts = separate.resolve([it.name for it in PROTOCOLS])
    for protocol in PROTOCOLS:
        wait_for(protocol.name, partial(arrives, protocol, Address(hosts[protocol.name], PORT)))
    wait_for("a call through the edge", partial(arrives, HTTP, Address(node.host, EDGE_PORT)))
    assert not arrives(HTTP, denied)


@pytest.mark.parametrize("page", PAGES)
def test_a_strict_parser_accepts_the_metrics(addresses: dict[str, Address], page: str) -> None:
    def has_traffic() -> bool:
        families = list(text_string_to_metric_families(scrape(addresses[page])))  # type: ignore[no-untyped-call]
        return any(it.name == PAGES[page] and it.value > 0 for f in families for it in f.samples)

    wait_for(f"{PAGES[page]} of the {page}", has_traffic)


def scrape(address: Address) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    accept = {"Accept": "application/openmetrics-text; version=1.0.0"}
    request = urllib.request.Request(f"http://{address}/metrics", headers=accept)
    with opener.open(request, timeout=30) as response:
        assert response.headers.get_content_type() == "application/openmetrics-text"
        return str(response.read().decode())
