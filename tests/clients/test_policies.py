"""Every policy against every protocol and every way in: nothing passes that should not."""

import json
import os
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone

import pytest

from clients.probes import Call, Protocol
from clients.ways import EDGES, PROTOCOLS, Way, Ways, policy
from harness.federation import ADMIN_PORTS, GATEWAY, Federation, Json
from harness.processes import wait_for

CLIENT = "spiffe://*/ns/tests/sa/client"
EDGE = f"spiffe://*/ns/tests/gateway/{GATEWAY}"
SOMEBODY_ELSE = "spiffe://*/ns/tests/sa/other"
# How long a gateway may take to close what a new policy forbids.
CLOSING_SECONDS = 10


def access(action: str, *rules: Json) -> Json:
    return {"action": action, "rules": list(rules)}


def from_(**callers: list[str]) -> Json:
    return {"from": [callers]}


def to(**requests: list[str]) -> Json:
    return {"to": [requests]}


# Each forbids every call of the probes, except those of the listed callers.
ACCESS: dict[str, tuple[Json, set[str]]] = {
    "deny-identity": (access("DENY", from_(identities=[CLIENT])), EDGES),
    "deny-edge": (access("DENY", from_(identities=[EDGE])), {"local", "quic", "tcp", "relay"}),
    "deny-path": (access("DENY", to(paths=["/admin/*"])), set()),
    "deny-method": (access("DENY", to(methods=["DELETE", "POST", "GET"])), set()),
    "deny-everybody": (access("DENY", {}), set()),
    "deny-clusters": (access("DENY", from_(clusters=["home", "by-tcp"])), {"quic", "relay"}),
    # A relay does not lend its own cluster to the calls that it carries.
    "allow-the-relay": (access("ALLOW", from_(clusters=["by-quic"])), {"quic"}),
    "allow-nobody": (access("ALLOW"), set()),
    "allow-other-identity": (access("ALLOW", from_(identities=[SOMEBODY_ELSE])), set()),
    "allow-other-workspace": (access("ALLOW", from_(workspaces=["other"])), set()),
    "allow-other-path": (access("ALLOW", to(paths=["/public/*"])), set()),
    "allow-other-method": (access("ALLOW", to(methods=["PUT"])), set()),
    # A cluster's edge is not among its workloads in an ALLOW rule.
    "allow-one-cluster": (access("ALLOW", from_(clusters=["by-tcp"])), {"tcp"}),
}


@dataclass
class Limit:
    spec: Json
    applies_to: Callable[[Protocol], bool]
    # Whether the limit is on calls that are open at once, instead of on their rate.
    is_concurrency: bool = False
    # Whether an edge's clients have an allowance beside that of the workloads.
    separates_outsiders: bool = False


def has_requests(protocol: Protocol) -> bool:
    return protocol.has_requests


def is_tcp(protocol: Protocol) -> bool:
    return protocol.wire == "tcp"


def is_plain_request(protocol: Protocol) -> bool:
    """A WebSocket is no request in flight once it is open."""
    return protocol.wire in ("http1", "http2")


# Each lets at most ALLOWANCE calls pass.
ALLOWANCE = 2
HOURLY = {"requests": ALLOWANCE, "per": "1h"}
LIMITS = {
    "rate-limit": Limit({"limits": [HOURLY]}, has_requests),
    "rate-limit-by-path": Limit({"limits": [HOURLY | {"paths": ["/admin/*"]}]}, has_requests),
    "rate-limit-by-workspace": Limit(
        {"limits": [HOURLY | {"each": "Workspace"}]}, has_requests, separates_outsiders=True
    ),
    "connection-rate": Limit({"limits": [{"connections": ALLOWANCE, "per": "1h"}]}, is_tcp),
    "max-requests": Limit({"breaker": {"maxRequests": ALLOWANCE}}, is_plain_request, True),
    "max-connections": Limit({"breaker": {"maxConnections": ALLOWANCE}}, is_tcp, True),
    "capacity": Limit(
        {"capacity": {"home": {"requestsInFlight": ALLOWANCE}}}, is_plain_request, True
    ),
    "adaptive": Limit(
        {"adaptive": {"minRequests": 1, "maxRequests": ALLOWANCE}}, is_plain_request, True
    ),
}


@pytest.fixture(scope="module")
def ways(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ways]:
    with ExitStack() as stack:
        yield Ways(Federation(stack, tmp_path_factory.mktemp("ways"), os.environ["RIALTO"], 60))


@pytest.fixture(scope="module")
def working(ways: Ways) -> list[Way]:
    """The ways that carry calls without a policy: only there does a refusal prove anything."""
    blocked = ways.blocked(ways.all)
    return [way for way in ways.all if way not in blocked]


@contextmanager
def applied(ways: Ways, kind: str, spec: Json, chosen: list[Way]) -> Iterator[None]:
    policies = [policy(kind, target, spec) for target in sorted({way.target for way in chosen})]
    ways.testbed.federation.apply(policies)
    try:
        yield
    finally:
        ways.testbed.federation.delete(policies)


def assert_none(found: list[Way], what: str) -> None:
    entries: dict[str, list[str]] = {}
    for way in found:
        entries.setdefault(f"{way.target} by {way.entry}", []).append(way.caller)
    lines = [f"  {entry}: {', '.join(callers)}" for entry, callers in sorted(entries.items())]
    if lines:
        pytest.fail("\n".join([f"{what}:", *lines]), pytrace=False)


def test_every_way_is_open_without_a_policy(ways: Ways, working: list[Way]) -> None:
    # A route may refuse a path that can be read in two ways.
    expected = [
        way
        for way in ways.all
        if way.protocol.name != "dot-segments" or (way.entry == "name" and way.caller not in EDGES)
    ]
    assert_none([way for way in expected if way not in working], "no call passes")
    for caller in ways.testbed.callers:
        caller.assert_transport(ways.testbed.home)
    relayed = json.loads(ways.relayed.page(ADMIN_PORTS["gateway"], "/debug/snapshot"))
    connections = [it for it in relayed["worker"]["connections"] if it["peer"] == "home/gateway"]
    assert {it["relay"] for it in connections} == {"by-quic"}


@pytest.mark.parametrize("name", ACCESS)
def test_access_policy(ways: Ways, working: list[Way], name: str) -> None:
    spec, allowed = ACCESS[name]
    with applied(ways, "AccessPolicy", spec, working):
        passing = ways.passing(way for way in working if way.caller not in allowed)
        blocked = ways.blocked([way for way in working if way.caller in allowed])
    assert_none(passing, "forbidden calls pass")
    assert_none(blocked, "allowed calls do not pass")


@pytest.mark.parametrize(
    "rule",
    [from_(identities=[]), from_(clusters=[]), {"from": []}, {"to": []}, to(paths=[])],
    ids=str,
)
def test_an_empty_list_allows_nobody(ways: Ways, working: list[Way], rule: Json) -> None:
    spec = access("ALLOW", rule)
    federation = ways.testbed.federation
    file = federation.file_of([policy("AccessPolicy", "http1", spec)])
    try:
        federation.rialto("apply", "--dry-run", "-f", file)
    except RuntimeError as refusal:
        # Refusing the policy is as safe, if the error names the field.
        assert "rules[0]" in str(refusal)
        return
    with applied(ways, "AccessPolicy", spec, working):
        assert_none(ways.passing(working), "forbidden calls pass")


@pytest.mark.parametrize("name", ACCESS)
def test_access_policy_ends_open_calls(ways: Ways, working: list[Way], name: str) -> None:
    spec, allowed = ACCESS[name]
    # A request is mirrored only once it is complete.
    chosen = [way for way in working if way.entry != "mirror"]
    with ExitStack() as stack:
        calls = {way: hold(stack, way) for way in chosen}
        assert_none(until(ways, calls, arriving=True), "open calls carry nothing without a policy")
        with applied(ways, "AccessPolicy", spec, chosen):
            forbidden = {way: call for way, call in calls.items() if way.caller not in allowed}
            others = {way: call for way, call in calls.items() if way.caller in allowed}
            assert_none(until(ways, forbidden, arriving=False), "forbidden calls stay open")
            assert_none(until(ways, others, arriving=True), "allowed calls were closed")


def hold(stack: ExitStack, way: Way) -> Call:
    call = stack.enter_context(closing(way.start(complete=False)))
    if way.protocol.wire == "websocket":
        call.wait_for_response()
    return call


def until(ways: Ways, calls: dict[Way, Call], *, arriving: bool) -> list[Way]:
    """Sends on open calls until what is sent arrives, or no longer does; returns the exceptions."""
    left = list(calls)
    deadline = time.monotonic() + CLOSING_SECONDS
    while left and time.monotonic() < deadline:
        tokens = {way: calls[way].send_more() for way in left}
        ways.settle()
        left = [way for way in left if ways.arrived(tokens[way]) != arriving]
    return left


@pytest.mark.parametrize("name", LIMITS)
def test_limit(ways: Ways, working: list[Way], name: str) -> None:
    limit = LIMITS[name]
    # An edge calls its own cluster's endpoints directly, and so has an allowance of its own.
    chosen = [it for it in working if limit.applies_to(it.protocol) and it.caller != "local-edge"]
    # Local callers use the allowance up: some limits keep a part of it for them.
    first = [way for way in chosen if (way.caller, way.entry) == ("local", "name")]
    if limit.separates_outsiders:
        first += [way for way in chosen if (way.caller, way.entry) == ("remote-edge", "name")]
    with applied(ways, "TrafficPolicy", limit.spec, chosen), ExitStack() as stack:
        admitted = []
        for _ in range(ALLOWANCE + 1):
            if limit.is_concurrency:
                tokens = {way: hold(stack, way).token for way in first}
            else:
                tokens = ways.call(first)
            ways.settle()
            admitted.append(tokens)
        passing = ways.passing(chosen)
    counts = {way: sum(ways.arrived(tokens[way]) for tokens in admitted) for way in first}
    too_many = [way for way in first if counts[way] > ALLOWANCE and way not in passing]
    assert_none(too_many + passing, "calls exceed the limit")
    assert_none([way for way in first if counts[way] == 0], "no call passes within the limit")


@pytest.mark.parametrize("fault", [{"abort": 503}, {"reset": True}], ids=str)
def test_fault_injection(ways: Ways, working: list[Way], fault: Json) -> None:
    end = (datetime.now(timezone.utc) + timedelta(minutes=10)).strftime("%Y-%m-%dT%H:%M:%SZ")
    chosen = [way for way in working if way.protocol.wire != "udp"]
    with applied(ways, "TrafficPolicy", {"faults": [fault | {"until": end}]}, chosen):
        assert_none(ways.passing(chosen), "calls escape the fault")


def test_a_removed_export_ends_calls_from_other_clusters(ways: Ways, working: list[Way]) -> None:
    home = ways.testbed.home
    chosen = [way for way in working if way.caller != "local" and way.protocol in PROTOCOLS[:6]]
    targets = [home.services[target] for target in {way.target for way in chosen}]
    with ExitStack() as stack:
        calls = {way: hold(stack, way) for way in chosen if way.entry != "mirror"}
        assert_none(until(ways, calls, arriving=True), "open calls carry nothing while exported")
        stack.callback(home.publish)
        for target in targets:
            target["export"] = False
            stack.callback(target.update, export=True)
        home.publish()
        # Unlike `apply`, `publish` does not wait until the gateways have the change.
        by_name = [way for way in chosen if way.entry == "name"]
        wait_for("new calls to be refused", lambda: not ways.passing(by_name))
        still_open = until(ways, calls, arriving=False)
        passing = ways.passing(chosen)
    assert_none(passing, "new calls pass")
    assert_none(still_open, "calls stay open")
