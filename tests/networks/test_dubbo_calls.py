"""A Dubbo consumer's one connection is balanced call by call over the providers of another fleet.

hub:  ZooKeeper, and three providers; two register as `worker`, and its registry file lists them
      again as `listed`, and the third as `next`
shop: ZooKeeper, and the consumers
"""

import os
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from harness.federation import NAMESPACE, Json, reference, resource
from harness.processes import output_of, wait_for
from networks import fleet, java
from networks.java import ZOOKEEPER, Program, ZooKeeper
from networks.sites import HUB, PORT, Namespace, Site, behind_nat, internet

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not java.is_installed(), reason="run `make test-registries`"),
]

REGISTRY = f"zookeeper://{ZOOKEEPER}?blockUntilConnectedWait=80&timeout=60000"
# Dubbo replaces a loopback address with the machine's own.
VIP_RANGE = "246.0.0.0/16"
SERVICE_PORT = 20000
REGISTERED, NEXT = ("20881", "20882"), "20883"


@dataclass
class Fleets:
    hub: Site
    shop: Site
    shop_zookeeper: ZooKeeper
    providers: dict[str, Program]
    consumer: Program

    def results(self) -> list[str]:
        """For each call so far, the port of its provider or its exception."""
        lines = self.consumer.log.read_text().split("\n")[:-1]
        return [it.removeprefix("RESULT ") for it in lines if it.startswith("RESULT ")]

    def next_results(self, count: int) -> Counter[str]:
        # Each of the consumer's threads may have a call in flight.
        first = len(self.results()) + 4
        wait_for(f"{count} calls", lambda: len(self.results()) >= first + count)
        return Counter(self.results()[first : first + count])

    def try_each(self, serialization: str) -> dict[str, str]:
        command = java.java(self.shop, "dubbo", "rialto.Calls", "try", REGISTRY, serialization)
        lines = output_of(self.shop.network.command(*command)).splitlines()
        return dict(it.split(" ", 1) for it in lines if " " in it)

    def wait_for_endpoints(self, service: str, count: int) -> None:
        def healthy() -> int:
            endpoints = fleet.services(self.hub).get(service, {}).get("endpoints", [])
            return sum(it["healthy"] for it in endpoints)

        wait_for(f"{count} providers of {service}", lambda: healthy() == count)

    @contextmanager
    def applied(self, kind: str, spec: Json) -> Iterator[None]:
        resources = [resource(kind, "worker", spec)]
        self.hub.federation.apply(resources)
        try:
            yield
        finally:
            self.hub.federation.delete(resources)


def route(*rules: Json) -> Json:
    return {"parentRefs": [reference("worker")], "rules": list(rules)}


def to(**weights: int) -> Json:
    return {"backendRefs": [reference(name) | {"weight": it} for name, it in weights.items()]}


def wait_until_ready(provider: Program, starts: int) -> None:
    wait_for(str(provider.log), lambda: provider.log.read_text().count("READY\n") == starts)


@pytest.fixture(scope="module")
def fleets(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleets]:
    with internet(tmp_path_factory.mktemp("dubbo"), os.environ["RIALTO"]) as federation:
        hub = Site(federation, "hub", Namespace())
        shop = behind_nat(federation, "shop")
        federation.rialto(
            "apply", "-f", federation.file_of([shop.cluster.resource(vipRange=VIP_RANGE)])
        )
        shop.network.shell(f"ip route add local {VIP_RANGE} dev lo")
        hub.network.shell(f"ip address add {java.HOST}/32 dev lo")
        federation.stack.callback(hub.network.shell, f"ip address delete {java.HOST}/32 dev lo")
        zookeeper = [ZooKeeper(it) for it in (hub, shop)][1]
        source = {"name": "zk", "namespace": NAMESPACE, "zookeeper": {"servers": [ZOOKEEPER]}}
        exported = {"services": {"worker": {"export": True, "port": SERVICE_PORT}}}
        hub.config["agent"]["discovery"] = {"sources": [source | exported]}
        shop.config["agent"]["discovery"] = {"sources": [source | {"publish": {}}]}
        providers = {}
        for port in (*REGISTERED, NEXT):
            arguments = ["rialto.Calls", "provide", REGISTRY, port, str(port != NEXT)]
            providers[port] = Program(hub, port, java.java(hub, "dubbo", *arguments))
            wait_until_ready(providers[port], 1)
        for name, ports in {"listed": REGISTERED, "next": [NEXT]}.items():
            hub.cluster.add_service(name, SERVICE_PORT, ["dubbo"], java.HOST)
            hub.cluster.services[name]["endpoints"] = [
                {"address": java.HOST, "ports": {SERVICE_PORT: int(it)}} for it in ports
            ]
        hub.cluster.publish()
        hub.start(1, {"listen": f"{HUB}:{PORT}"})
        shop.start(1, {"listen": "0.0.0.0:9443", "outboundOnly": True})
        wait_for("the URL", lambda: any("/providers/" in it for it in zookeeper.published()))
        shop.wait_until_served_by(hub)
        command = java.java(shop, "dubbo", "rialto.Calls", "repeat", REGISTRY)
        fleets = Fleets(hub, shop, zookeeper, providers, Program(shop, "consumer", command))
        wait_for("both providers", lambda: set(REGISTERED) <= set(fleets.results()))
        yield fleets


def test_the_calls_of_one_connection_spread_over_all_providers(fleets: Fleets) -> None:
    results = fleets.next_results(200)
    assert set(results) == set(REGISTERED) and min(results.values()) > 20, results
    connections = fleets.shop.network.shell(f"ss -Htn state established dport = :{SERVICE_PORT}")
    assert len(connections.splitlines()) == 1


def test_they_follow_a_shift(fleets: Fleets) -> None:
    with fleets.applied("HTTPRoute", route(to(worker=90, next=10))):
        results = fleets.next_results(500)
    assert set(results) == {*REGISTERED, NEXT} and 20 < results[NEXT] < 90, results


@pytest.mark.parametrize(("serialization", "number"), [("hessian2", "2"), ("fastjson2", "23")])
def test_each_kind_of_call_works_and_is_routed_by_its_method(
    fleets: Fleets, serialization: str, number: str
) -> None:
    method = {"service": "rialto.Calls$Worker", "method": "routed"}
    exact = {"type": "Exact", "value": "/{service}/{method}".format(**method)}
    match = {"path": exact, "headers": [{"name": "dubbo-version", "value": "1.0.0"}]}
    with fleets.applied("HTTPRoute", route({"matches": [match], **to(next=1)}, to(worker=1))):
        results = fleets.try_each(serialization)
    assert results == {
        "serialization": number,
        "routed": NEXT,
        "fail": "java.lang.IllegalStateException: out of stock",
        "echo": str((8 << 20) - 8192),
    }
    logs = [fleets.providers[it].log for it in REGISTERED]
    wait_for("the note", lambda: any(f"NOTED {serialization}" in it.read_text() for it in logs))


@pytest.mark.parametrize("serialization", ["hessian2", "fastjson2"])
def test_a_policy_with_paths_fails_closed_with_an_exception(
    fleets: Fleets, serialization: str
) -> None:
    rule = {"from": [{"everybody": True}], "to": [{"paths": ["/rialto.Calls$Worker/*"]}]}
    policy = {"targetRefs": [reference("worker")], "action": "ALLOW", "rules": [rule]}
    with fleets.applied("AccessPolicy", policy):
        results = fleets.try_each(serialization)
        shown = fleets.hub.federation.rialto("describe", "accesspolicy", f"{NAMESPACE}/worker")
    assert all("RIA2002" in results[it] for it in ("routed", "echo")), results
    assert "paths cannot be trusted" in shown


@pytest.mark.parametrize("backend", ["worker", "listed"])
def test_a_rolling_restart_fails_no_call(fleets: Fleets, backend: str) -> None:
    """Only the read-only event says that a provider of `listed` stops."""
    with fleets.applied("HTTPRoute", route(to(**{backend: 1}))):
        fleets.next_results(20)
        first = len(fleets.results())
        for port in REGISTERED:
            provider = fleets.providers[port]
            starts = provider.log.read_text().count("READY\n")
            provider.stop()
            provider.start()
            wait_until_ready(provider, starts + 1)
            fleets.wait_for_endpoints(backend, 2)
            fleets.next_results(40)
        results = Counter(fleets.results()[first:])
    print(backend, results)
    assert set(results) == set(REGISTERED)


def test_as_tcp_a_consumer_is_still_served_after_one_provider_stops(fleets: Fleets) -> None:
    """Runs last, because it changes the port's protocol and leaves a provider stopped."""
    hub, shop = fleets.hub, fleets.shop
    fleets.consumer.stop()
    hub.config["agent"]["discovery"]["sources"][0]["services"]["worker"]["protocol"] = "tcp"
    hub.start(1, {"listen": f"{HUB}:{PORT}"})
    published = fleets.shop_zookeeper.published
    wait_for("the new URL", lambda: any("shareconnections" in it for it in published()))
    fleets.wait_for_endpoints("worker", 2)
    shop.wait_until_served_by(hub)
    # By default, all connections may happen to reach one provider.
    balancing = {"targetRefs": [reference("worker")], "balancing": {"algorithm": "RoundRobin"}}
    hub.federation.apply([resource("TrafficPolicy", "worker", balancing)])
    fleets.consumer = Program(shop, "tcp-consumer", fleets.consumer.command)
    assert set(fleets.next_results(40)) == set(REGISTERED)

    fleets.providers[REGISTERED[0]].stop()
    assert set(fleets.next_results(40)) == {REGISTERED[1]}
