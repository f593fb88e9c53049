"""Node's HTTP/1.1 and HTTP/2 clients and servers; programs/node/client.mjs has the steps."""

import json
from typing import Any

import pytest

from clients.testbed import Scenario, Testbed, case, tally
from harness import programs
from harness.processes import SEED, Address, output_of

FAST = [
    *("methods", "statuses", "escaped-targets", "unescaped-targets", "request-headers"),
    *("response-headers", "request-trailers", "response-trailers", "early-hints"),
    *("expect-continue", "large-bodies", "duplex", "events", "vanishing-reader"),
    *("vanishing-writer", "vanishing-server", "mass-cancellation"),
]
SLOW = [
    *("slow-reader", "paused-reader", "slow-writer", "slow-server", "stalled-neighbours"),
    *("hundreds-at-once", "thousands-at-once"),
]
# HTTP/1.1 has no trailers after a length, and forbids some names in trailers.
HTTP2_ONLY = ["trailers-after-length", "odd-trailers"]
# Over HTTP/2 the gateway rejects these characters, which the manual lists among the fixed limits.
HTTP1_ONLY = ["quotes-in-query"]
# The HTTP version of both ends, and the protocol that the service's port states.
PORTS = [("1", "http"), ("2", "http2"), ("1", "auto"), ("2", "auto")]


def scenario(testbed: Testbed, name: str, version: str, port: str, timeout: int = 45) -> Scenario:
    client = programs.node("client.mjs")

    def run(address: Address) -> Any:
        command = [*client, version, str(address), name, str(SEED)]
        return tally(json.loads(output_of(command, timeout=timeout)))

    def is_complete(result: dict[str, Any]) -> bool:
        has_status = name == "statuses" or result.get("status") == 200
        return result.get("wasCut") or (has_status and not result.get("broken"))

    paths = testbed.web(version, port)
    return Scenario(paths, run, lambda results: all(is_complete(it["result"]) for it in results))


@pytest.mark.parametrize(
    ("name", "version", "port"),
    [
        case(name, version, port, slow=name in SLOW or port == "auto")
        for version, port in PORTS
        for name in FAST + SLOW + (HTTP2_ONLY if version == "2" else HTTP1_ONLY)
    ],
)
def test_node(testbed: Testbed, name: str, version: str, port: str) -> None:
    testbed.compare(scenario(testbed, name, version, port))
