"""A testbed in which calls also pass an edge and a relay, and nothing is left in peace."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import asdict
from functools import partial
from typing import Any

from clients.test_grpc import Plan
from clients.testbed import Paths, Scenario, Testbed, without_varying_headers
from harness import programs
from harness.federation import ADMIN_PORTS, GATEWAY, Federation, Json, reference, resource
from harness.processes import Address, Command, running, wait_for

ADDED_BY_EDGE = {"forwarded", "x-real-ip", "x-request-id", "x-scheme"} | {
    f"x-forwarded-{it}" for it in ("for", "host", "port", "proto", "scheme")
}
LISTENERS = {"http": "HTTP", "http2": "HTTP", "grpc": "HTTP", "udp": "UDP"}
OUTAGE_SECONDS = 2


class RoughTestbed(Testbed):
    """Repeats each scenario beside a caller that misbehaves, across reloads and an outage."""

    def __init__(self, federation: Federation) -> None:
        home = federation.join("home", "auto")
        self.relay = federation.join("by-quic", "quic")
        self.with_edge = federation.join_with_edge("by-tcp", "tcp")
        self.relayed = federation.join_by_relay(self.relay, home)
        self.listeners: list[Json] = []
        self.routes: list[Json] = []
        super().__init__(federation, home, [self.relay, self.with_edge])

    def paths_to(self, service: str, port: int, protocols: str) -> Paths:
        return super().paths_to(service, port, protocols) | {
            "relay": self.federation.address(self.relayed, service, port, protocols),
            "edge": self.add_to_edge(service, port, protocols),
        }

    def add_to_edge(self, service: str, port: int, protocols: str) -> Address:
        address = Address(self.with_edge.host, 8000 + len(self.listeners))
        for protocol in (LISTENERS.get(it, "TCP") for it in protocols.split()):
            name = f"{service}-{protocol.lower()}"
            self.listeners.append({"name": name, "port": address.port, "protocol": protocol})
            spec = {
                "parentRefs": [{"name": GATEWAY, "sectionName": name}],
                "rules": [{"backendRefs": [reference(service) | {"port": port}]}],
            }
            self.routes.append(resource(f"{protocol}Route", name, spec))
        self.federation.start_edge(self.with_edge, self.listeners, self.routes)
        state = partial(self.with_edge.page, ADMIN_PORTS["edge"], "/debug/snapshot")
        wait_for(f"the edge's listener {address}", lambda: str(address) in state())
        return address

    def disturb(self) -> None:
        self.home.pid = self.federation.reload(self.home.pid)
        with self.federation.outage("to", "from"):
            time.sleep(OUTAGE_SECONDS)

    def compare(self, scenario: Scenario, results: dict[str, Any] | None = None) -> None:
        if results:
            self.judge(scenario, results)
            return
        server = next(name for name, it in self.servers.items() if it == scenario.paths["direct"])
        with ExitStack() as stack, ThreadPoolExecutor(1) as pool:
            for address in scenario.paths.values():
                log = self.federation.directory / "neighbours.log"
                stack.enter_context(running(neighbour(server, address), log))
            disturbance = pool.submit(self.disturb)
            self.judge(scenario, scenario.results())
            while not disturbance.done():
                self.judge(scenario, scenario.results())
            disturbance.result()

    def judge(self, scenario: Scenario, results: dict[str, Any]) -> None:
        super().judge(scenario, {it: results[it] for it in results if it != "edge"})
        of_edge = {it: results[it] for it in ("direct", "edge")}
        super().judge(scenario, without_varying_headers(of_edge, ADDED_BY_EDGE))


def neighbour(server: str, address: Address) -> Command:
    """A caller that asks for much and reads nothing, and that is killed in the end."""
    if server.startswith("grpc"):
        plan = Plan(size=65_000, metadata=[("copies", "200")], pauseMs=600_000)
        return [*programs.grpc("grpc-go"), "grpc-client", str(address), json.dumps(asdict(plan))]
    if server.startswith("node"):
        version = "--http2-prior-knowledge" if server == "node-2" else "--http1.1"
        curl = ["curl", "-so", "/dev/null", "--noproxy", "*", "--limit-rate", "1k", version]
        return [*curl, f"{address}/blocks?count=400"]
    # dnsmasq serves nobody else while it has a TCP connection.
    transport = "udp" if server in ("udp", "dnsmasq") else "tcp"
    flood = "echo echo; exec cat /dev/zero" if server == "tcp" else "printf x; exec sleep 600"
    return ["bash", "-c", f"exec >/dev/{transport}/{address.host}/{address.port}; {flood}"]
