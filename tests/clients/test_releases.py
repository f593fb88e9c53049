"""Gateways of an earlier release, whose binary RIALTO_RELEASED names, carry calls with ours."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest

from clients import test_grpc, test_http
from clients.probes import Call, Recorder
from clients.test_sockets import TCP, UDP, udp_scenario, websocket
from clients.testbed import SERVER_HOST, Scenario, Testbed
from clients.ways import PROTOCOLS, policy
from harness.federation import Federation, Json, resource
from harness.processes import Address, wait_for

pytestmark = pytest.mark.slow

DIRECTIONS = ["earlier-calls-ours", "ours-calls-earlier"]


def http(name: str, version: str, port: str) -> Callable[[Testbed], Scenario]:
    return lambda testbed: test_http.scenario(testbed, name, version, port)


def grpc(name: str) -> Callable[[Testbed], Scenario]:
    return lambda testbed: test_grpc.scenario(testbed, test_grpc.PLANS[name], "grpc-go", "grpc-go")


def tcp(name: str) -> Callable[[Testbed], Scenario]:
    return lambda testbed: Scenario(testbed.echo("tcp", "tcp"), TCP[name], bool)


# Large bodies need flow control to agree.
HTTP = [
    "methods",
    "request-headers",
    "response-trailers",
    "large-bodies",
    "duplex",
    "paused-reader",
]
SCENARIOS: dict[str, Callable[[Testbed], Scenario]] = {
    **{f"http1-{name}": http(name, "1", "http") for name in HTTP},
    **{f"http2-{name}": http(name, "2", "http2") for name in HTTP},
    **{
        f"grpc-{it}": grpc(it)
        for it in ("large-messages", "error", "trailers-only", "paused-reader")
    },
    **{f"tcp-{it}": tcp(it) for it in ("both-ways-at-once", "client-half-closes", "paused-reader")},
    "udp": lambda testbed: udp_scenario(testbed, UDP["sizes"]),
    "websocket": lambda testbed: Scenario(testbed.echo("websocket", "http"), websocket, bool),
}


@pytest.fixture(scope="module", params=DIRECTIONS)
def mixed(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Testbed]:
    earlier = os.environ.get("RIALTO_RELEASED")
    if not earlier:
        pytest.skip("RIALTO_RELEASED names no binary of an earlier release")
    ours = os.environ["RIALTO"]
    calling, serving = (earlier, ours) if request.param == DIRECTIONS[0] else (ours, earlier)
    directory = tmp_path_factory.mktemp("mixed")
    with ExitStack() as stack:
        federation = Federation(stack, directory, ours, 20 + 10 * DIRECTIONS.index(request.param))
        home = federation.join("home", "auto", serving)
        callers = [federation.join(f"by-{it}", it, calling) for it in ("quic", "tcp")]
        yield Testbed(federation, home, callers)


@pytest.mark.parametrize("name", SCENARIOS)
def test_earlier_release(mixed: Testbed, name: str) -> None:
    mixed.compare(SCENARIOS[name](mixed))


def global_resource(kind: str, name: str, spec: Json) -> Json:
    return resource(kind, name, spec) | {"metadata": {"name": name}}


def guardrail(**spec: object) -> Json:
    return global_resource("Guardrail", "rule", {"scope": "federation", **spec})


def team(namespaces: str) -> Json:
    return global_resource("Workspace", "team", {"namespaces": [namespaces]})


def access(action: str, rule: Json, **spec: str) -> Json:
    return policy("AccessPolicy", "guarded", {"action": action, "rules": [rule], **spec})


FROM_TEAM = {"from": [{"workspaces": ["team"]}]}
# The resources, and how many of three calls reach the endpoint.
RULES: dict[str, tuple[list[Json], int]] = {
    "deny-by-default": ([guardrail(denyByDefault=True)], 0),
    "allow-under-deny-by-default": ([guardrail(denyByDefault=True), access("ALLOW", {})], 3),
    "audit-mode-denies-nothing": ([access("DENY", {}, mode="Audit")], 3),
    "audit-mode-allows-nobody": (
        [guardrail(denyByDefault=True), access("ALLOW", {}, mode="Audit")],
        0,
    ),
    "deny-by-pattern": ([team("te*"), access("DENY", FROM_TEAM)], 0),
    "allow-by-other-pattern": ([team("other-*"), access("ALLOW", FROM_TEAM)], 0),
    "allow-by-name": ([team("tests"), access("ALLOW", FROM_TEAM)], 3),
    "mandated-limit": ([guardrail(limits=[{"requests": 1, "per": "1h"}])], 1),
}


@pytest.fixture(scope="module")
def deliveries(mixed: Testbed) -> Callable[[], int]:
    """Makes three calls to the service `guarded`, and counts those that reach its endpoint."""
    port = 800 + mixed.federation.block
    recorder = Recorder(Address(SERVER_HOST, port))
    mixed.home.add_service("guarded", port, ["http"], SERVER_HOST)
    mixed.home.publish()
    address = mixed.federation.address(mixed.callers[0], "guarded", port, "http")

    def is_delivered() -> bool:
        call = Call(PROTOCOLS[0], address, complete=True)
        call.wait_for_response()
        call.close()
        return call.token in recorder.tokens

    wait_for("a call without a policy", is_delivered)
    return lambda: sum(is_delivered() for _ in range(3))


@pytest.mark.parametrize("name", RULES)
def test_earlier_release_enforces_rules_for_teams(
    mixed: Testbed, deliveries: Callable[[], int], name: str
) -> None:
    resources, expected = RULES[name]
    mixed.federation.apply(resources)
    try:
        assert deliveries() == expected
    finally:
        mixed.federation.delete(resources[::-1])
