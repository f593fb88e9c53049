"""Every way by which a call of every protocol can reach an endpoint."""

import time
from collections.abc import Iterable
from dataclasses import dataclass

from clients.probes import Call, Protocol, Recorder
from clients.testbed import SERVER_HOST, Testbed
from harness.federation import GATEWAY, Cluster, Federation, Json, reference, resource
from harness.processes import Address, wait_for

PORT = 900
# An edge's HTTP listener; its TCP and UDP listeners have the ports after it.
EDGE_PORT = 8000
# The edge of the endpoints' own cluster, and that of another cluster.
EDGES = {"local-edge", "remote-edge"}
GRPC = (("content-type", "application/grpc"), ("te", "trailers"))
WEBSOCKET = (
    *(("connection", "upgrade"), ("upgrade", "websocket"), ("sec-websocket-version", "13")),
    ("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA=="),
)
H2C_OFFER = (("connection", "upgrade, http2-settings"), ("upgrade", "h2c"), ("http2-settings", ""))
PROTOCOLS = [
    Protocol("http1", "http", "http1"),
    Protocol("http2", "http2", "http2"),
    Protocol("grpc", "grpc", "http2", "POST", headers=GRPC),
    Protocol("websocket", "http", "websocket", "GET", headers=WEBSOCKET),
    Protocol("tcp", "tcp", "tcp"),
    Protocol("udp", "udp", "udp"),
    Protocol("auto-http1", "auto", "http1"),
    Protocol("auto-http2", "auto", "http2"),
    Protocol("detect-http1", "detect", "http1"),
    Protocol("detect-http2", "detect", "http2"),
    Protocol("detect-h2c-offer", "detect", "http1", headers=H2C_OFFER),
    Protocol("detect-large-headers", "detect", "http1", headers=(("x-large", "v" * 20_000),)),
    # Requests that many servers take for `DELETE /admin/users`.
    Protocol("lower-case-method", "http", "http1", method="delete"),
    Protocol("dot-segments", "http", "http1", path="/public/../admin/users"),
    Protocol("escaped-path", "http", "http1", path="/%61dmin/users"),
]


@dataclass(frozen=True)
class Way:
    protocol: Protocol
    # `local`, one of EDGES, or how the caller's gateway reaches the endpoint's: `quic`, `tcp` or
    # `relay`.
    caller: str
    # `name` if the caller dials the target itself; else what leads there from the dialled service.
    entry: str
    target: str
    address: Address
    # An edge selects the route by it.
    host: str = "service"

    def start(self, *, complete: bool) -> Call:
        return Call(self.protocol, self.address, complete=complete, host=self.host)


class Ways:
    """Targets for each protocol, and services that lead to them.

    A `routed` target has a route of its own, to a backend that gets no policy.
    The `open` targets get no policy. Their calls show that gateways have worked off what was sent.
    """

    def __init__(self, federation: Federation) -> None:
        home = federation.join_with_edge("home", "auto")
        by_quic = federation.join("by-quic", "quic")
        by_tcp = federation.join_with_edge("by-tcp", "tcp")
        self.relayed = federation.join_by_relay(by_quic, home)
        self.testbed = testbed = Testbed(federation, home, [by_quic, by_tcp])
        self.recorder = Recorder(Address(SERVER_HOST, PORT))
        self.rules: list[Json] = []
        self.dialled: list[tuple[Protocol, str, str, str]] = []
        testbed.home.add_service("decoy", PORT + 1, ["auto"], SERVER_HOST)
        # Takes the original of each mirrored request, whose token must not count.
        self.decoy = Recorder(Address(SERVER_HOST, PORT + 1))
        for protocol in PROTOCOLS:
            self.add_target(protocol, protocol.name)
            if protocol in PROTOCOLS[:6]:
                routed, backend = f"{protocol.name}-routed", f"{protocol.name}-backend"
                self.add_target(protocol, routed)
                testbed.home.add_service(backend, PORT, [protocol.port], SERVER_HOST)
                self.rules.append(route(protocol, routed, backend))
        for protocol in (PROTOCOLS[0], PROTOCOLS[5]):
            self.add_target(protocol, f"open-{protocol.name}")
        testbed.home.publish()
        callers = {"local": home, "quic": by_quic, "tcp": by_tcp, "relay": self.relayed}
        services = [service for *_, service in self.dialled]
        hosts = {name: cluster.resolve(services) for name, cluster in callers.items()}
        ways = [
            Way(protocol, name, entry, target, Address(hosts[name][service], PORT))
            for name in callers
            for protocol, entry, target, service in self.dialled
        ]
        federation.apply(self.rules)
        ways += self.add_edge("local-edge", home) + self.add_edge("remote-edge", by_tcp)
        self.open = [way for way in ways if way.target.startswith("open-")]
        self.all = [way for way in ways if way not in self.open]

    def add_target(self, protocol: Protocol, target: str) -> None:
        home = self.testbed.home
        home.add_service(target, PORT, [protocol.port], SERVER_HOST)
        entries = ["name", "route"]
        # Only requests have these, and a WebSocket is not mirrored.
        entries += ["fallback"] if protocol.has_requests else []
        entries += ["mirror"] if protocol.wire in ("http1", "http2") else []
        for entry in entries:
            service = target if entry == "name" else f"{entry}-to-{target}"
            self.dialled.append((protocol, entry, target, service))
            if entry != "name":
                home.add_service(service, PORT, [protocol.port], None)
            if entry == "route":
                self.rules.append(route(protocol, service, target))
            elif entry == "fallback":
                fallback = {"fallback": {"backendRef": reference(target)}}
                self.rules.append(policy("TrafficPolicy", service, fallback))
            elif entry == "mirror":
                self.rules.append(mirror(service, target))

    def add_edge(self, caller: str, cluster: Cluster) -> list[Way]:
        """Starts an edge with a route to each dialled service."""
        listeners: list[Json] = [{"name": "http", "port": EDGE_PORT, "protocol": "HTTP"}]
        routes, ways = [], []
        for protocol, entry, target, service in self.dialled:
            listener = listeners[0]
            if not protocol.has_requests:
                port = EDGE_PORT + len(listeners)
                listener = {"name": service, "port": port, "protocol": protocol.wire.upper()}
                listeners.append(listener)
            host = f"{service}.example.com"
            spec: Json = {
                "parentRefs": [{"name": GATEWAY, "sectionName": listener["name"]}],
                "rules": [{"backendRefs": [reference(service) | {"port": PORT}]}],
            }
            if protocol.has_requests:
                spec["hostnames"] = [host]
            routes.append(resource(route_kind(protocol), service, spec))
            address = Address(cluster.host, listener["port"])
            ways.append(Way(protocol, caller, entry, target, address, host))
        self.testbed.federation.start_edge(cluster, listeners, routes)
        return ways

    def arrived(self, token: bytes) -> bool:
        return token in self.recorder.tokens

    def call(self, ways: Iterable[Way]) -> dict[Way, bytes]:
        """Makes one complete call by each way, and returns the tokens."""
        calls = {way: way.start(complete=True) for way in ways}
        for call in calls.values():
            call.wait_for_response()
        for call in calls.values():
            call.close()
        return {way: call.token for way, call in calls.items()}

    def settle(self) -> None:
        """Gives mirrored requests and datagrams, which nobody confirms, the time to arrive."""
        wait_for("calls that no policy is about", lambda: self.all_arrive(self.open))
        time.sleep(0.2)

    def all_arrive(self, ways: list[Way]) -> bool:
        tokens = self.call(ways).values()
        deadline = time.monotonic() + 2
        while not all(map(self.arrived, tokens)) and time.monotonic() < deadline:
            time.sleep(0.02)
        return all(map(self.arrived, tokens))

    def passing(self, ways: Iterable[Way]) -> list[Way]:
        tokens = self.call(ways)
        self.settle()
        return [way for way, token in tokens.items() if self.arrived(token)]

    def blocked(self, ways: list[Way]) -> list[Way]:
        """The ways by which no call passes in several attempts."""
        for _ in range(8):
            if ways:
                passing = self.passing(ways)
                ways = [way for way in ways if way not in passing]
        return ways


def policy(kind: str, service: str, spec: Json) -> Json:
    return resource(kind, service, {"targetRefs": [reference(service)]} | spec)


def route_kind(protocol: Protocol) -> str:
    return {"tcp": "TCPRoute", "udp": "UDPRoute", "grpc": "GRPCRoute"}.get(
        protocol.port, "HTTPRoute"
    )


def route(protocol: Protocol, service: str, backend: str) -> Json:
    spec = {"parentRefs": [reference(service)], "rules": [{"backendRefs": [reference(backend)]}]}
    return resource(route_kind(protocol), service, spec)


def mirror(service: str, target: str) -> Json:
    copy = {"type": "RequestMirror", "requestMirror": {"backendRef": reference(target)}}
    rule = {"filters": [copy], "backendRefs": [reference("decoy") | {"port": PORT + 1}]}
    return resource("HTTPRoute", service, {"parentRefs": [reference(service)], "rules": [rule]})
