"""A fleet whose services are in a real Consul, and a site behind NAT that is not routed to it."""

import json
import os
import statistics
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from harness.federation import NAMESPACE, Json
from harness.processes import PATIENCE_SECONDS, running, wait_for
from networks.fleet import call, check, metric, services, virtual_ip, wait_for_response, web_server
from networks.sites import HUB, PORT, Namespace, Site, behind_nat, internet

ROOT = Path(__file__).parents[2]
# Installed by `make test-registries`.
CONSUL = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "tests/consul/bin/consul"
URL = "http://127.0.0.1:8500"
TOKEN = "2f6b1c1e-7a55-4c58-9d0e-6a3f0b7c9d11"
PUBLIC = {"listen": f"{HUB}:{PORT}"}
EXPORTED = ["rialto-export", "rialto-port=80"]

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not CONSUL.exists(), reason="needs Consul: make test-registries"),
]


def request(url: str, method: str, path: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    sent = urllib.request.Request(
        f"{url}/v1/{path}", data, {"X-Consul-Token": TOKEN}, method=method
    )
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(sent, timeout=20) as response:
        return json.loads(response.read() or "null")


class Consul:
    """A server with ACLs that keeps its catalog in memory, so that a restart empties it."""

    def __init__(self, stack: ExitStack, home: Path) -> None:
        self.stack, self.home = stack.enter_context(ExitStack()), home
        self.start()

    def start(self) -> None:
        acl = f'acl {{ enabled=true default_policy="deny" tokens {{ master="{TOKEN}" }} }}'
        options = ["disable_update_check=true", "connect { enabled=false }", acl]
        command = [str(CONSUL), "agent", "-dev", "-bind=127.0.0.1", "-node=one", "-log-level=warn"]
        command += [f"-hcl={it}" for it in options]
        self.stack.enter_context(running(command, self.home / "consul.log"))
        wait_for("Consul", lambda: self.request("GET", "catalog/service/consul"))

    def stop(self) -> None:
        self.stack.close()

    def request(self, method: str, path: str, body: object = None) -> Any:
        return request(URL, method, path, body)

    def register(self, name: str, port: int, tags: list[str], status: str = "") -> None:
        entry: Json = {"Node": "vm", "Address": "127.0.0.1"}
        entry["Service"] = {"ID": name, "Service": name, "Port": port, "Tags": tags}
        if status:
            entry["Check"] = {"CheckID": name, "Name": name, "ServiceID": name, "Status": status}
        self.request("PUT", "catalog/register", entry)

    def deregister(self, name: str) -> None:
        self.request("PUT", "catalog/deregister", {"Node": "vm", "ServiceID": name})

    def published(self, name: str) -> list[Json]:
        entries = self.request("GET", f"health/service/{name}?passing")
        return [it["Service"] for it in entries if it["Node"]["Node"] != "vm"]


@dataclass
class Estate:
    consul: Consul
    fleet: Site
    remote: Site
    # The ports of two web servers in the fleet.
    blue: int
    green: int


@pytest.fixture(scope="module")
def estate(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Estate]:
    with internet(tmp_path_factory.mktemp("consul"), os.environ["RIALTO"]) as federation:
        fleet, remote = Site(federation, "fleet", Namespace()), behind_nat(federation, "remote")
        consul = Consul(federation.stack, fleet.home)
        (fleet.home / "consul.token").write_text(f"{TOKEN}\r\n")
        source = {"name": "consul", "namespace": NAMESPACE, "protocol": "http", "publish": {}}
        registry = {"urls": [URL], "tokenFile": str(fleet.home / "consul.token")}
        fleet.config["agent"]["discovery"] = {"sources": [source | {"consul": registry}]}
        fleet.start(1, PUBLIC)
        remote.start(1, {"listen": "0.0.0.0:9443", "outboundOnly": True})
        blue, green = (federation.stack.enter_context(web_server(it)) for it in ("blue", "green"))
        yield Estate(consul, fleet, remote, blue, green)


def test_another_cluster_calls_a_service_that_is_only_in_consul(estate: Estate) -> None:
    consul, fleet, rialto = estate.consul, estate.fleet, estate.fleet.federation.rialto
    consul.register("ORDER_SERVICE", estate.blue, EXPORTED)
    wait_for_response(estate.remote, "order-service", "blue")
    consul.register("Order.Service", estate.green, EXPORTED)
    consul.register("private", estate.green, [])
    wait_for("the unexported service", lambda: "private" in services(fleet))
    assert not services(fleet)["private"]["exported"]
    wait_for("the collision", lambda: "is taken by `ORDER_SERVICE`" in check(fleet))
    assert call(estate.remote, "order-service") == "blue"

    described = rialto("describe", "service", f"{NAMESPACE}/order-service")
    explained = rialto("explain", "--from", "remote", "--to", f"{NAMESPACE}/order-service")
    print(described, explained, check(fleet), sep="\n")
    for text in (described, explained):
        assert "fleet has it as `ORDER_SERVICE` in source consul" in text

    for name in ("Order.Service", "private"):
        consul.deregister(name)
    wait_for("the deregistration", lambda: "private" not in services(fleet))


def test_a_failing_check_of_consul_vetoes_an_instance_that_accepts_calls(estate: Estate) -> None:
    for status, response in [("passing", "blue"), ("critical", ""), ("warning", "blue")]:
        estate.consul.register("vetoed", estate.blue, EXPORTED, status)
        wait_for_response(estate.remote, "vetoed", response)


def test_a_federated_service_is_called_from_its_entry_in_consul(estate: Estate) -> None:
    consul, fleet = estate.consul, estate.fleet
    [entry] = wait_for("the entry", lambda: consul.published("remote"))
    assert entry["Address"] == virtual_ip(fleet, "remote")
    url = f"http://{entry['Address']}:{entry['Port']}"
    assert wait_for("a call", lambda: fleet.curl("--fail", url)) == "remote\n"
    assert consul.published("fleet") == []
    assert "remote" not in services(fleet), "the fleet reads its own entry back"

    consul.register("remote", estate.blue, [], "passing")
    wait_for("the entry to yield", lambda: not consul.published("remote"))
    consul.register("remote", estate.blue, [], "critical")
    wait_for("the entry to return", lambda: consul.published("remote"))
    consul.deregister("remote")


def test_the_entries_of_another_fleet_are_neither_read_nor_deleted(estate: Estate) -> None:
    consul = estate.consul
    meta = {"rialto-owner": "other", "rialto-export": "true"}
    service = {"Service": "theirs", "Port": estate.green, "Meta": meta}
    node = {"Node": "rialto-fleet", "Address": "127.0.0.1", "SkipNodeUpdate": True}
    consul.request("PUT", "catalog/register", node | {"Service": service})
    stale = {"Service": "stale", "Port": 1, "Meta": {"rialto-owner": "fleet"}}
    consul.request("PUT", "catalog/register", node | {"Service": stale})
    wait_for("the fleet's stale entry to go", lambda: not consul.published("stale"))
    assert consul.published("theirs")
    assert "theirs" not in services(estate.fleet)


def test_an_earlier_releases_entry_gets_a_check(estate: Estate) -> None:
    consul = estate.consul
    [entry] = wait_for("the entry", lambda: consul.published("remote"))
    node = {"Node": "rialto-fleet", "Address": "127.0.0.1"}
    consul.request("PUT", "catalog/register", node | {"Service": entry})
    consul.request("PUT", f"agent/service/deregister/{entry['ID']}")

    def nodes() -> list[str]:
        return [it["Node"] for it in consul.request("GET", "catalog/service/remote")]

    wait_for("the entry to move", lambda: nodes() == ["one"])
    assert [it["Type"] for it in consul.request("GET", "health/checks/remote")] == ["ttl"]


def test_a_name_that_no_path_leads_to_spoils_no_other(estate: Estate) -> None:
    estate.consul.register("a//b", estate.blue, EXPORTED)
    estate.consul.register("c/d e", estate.blue, EXPORTED)
    wait_for_response(estate.remote, "c-d-e", "blue")
    wait_for("the warning", lambda: 'cannot look up the name "a//b"' in check(estate.fleet))
    estate.consul.deregister("a//b")


def test_calls_follow_the_weights_of_consul(estate: Estate) -> None:
    for port, weight in [(estate.blue, 100), (estate.green, 1)]:
        service = {"ID": str(port), "Service": "weighted", "Port": port, "Tags": EXPORTED}
        service["Weights"] = {"Passing": weight, "Warning": 1}
        entry = {"Node": "vm", "Address": "127.0.0.1", "Service": service}
        estate.consul.request("PUT", "catalog/register", entry)
    wait_for_response(estate.remote, "weighted", "blue")
    url = f"http://{virtual_ip(estate.remote, 'weighted')}/[1-200]"
    assert wait_for("the light instance", lambda: estate.remote.curl(url).count("green")) < 20
    assert estate.remote.curl(url).count("blue") > 180


@contextmanager
def watching_services(site: Site) -> Iterator[list[set[str]]]:
    """Collects the names that the control plane has from a site, as often as it can."""
    seen: list[set[str]] = []
    stop = threading.Event()

    def watch() -> None:
        while not stop.is_set():
            seen.append(set(services(site)))

    with ThreadPoolExecutor() as pool:
        watcher = pool.submit(watch)
        try:
            yield seen
        finally:
            stop.set()
        watcher.result()


def test_restarts_of_consul_and_the_agent_remove_nothing(estate: Estate) -> None:
    estate.consul.register("stays", estate.blue, EXPORTED)
    wait_for_response(estate.remote, "stays", "blue")
    with watching_services(estate.fleet) as seen:
        restart_both(estate)
    assert seen and all("stays" in names for names in seen)


def restart_both(estate: Estate) -> None:
    consul, fleet, remote = estate.consul, estate.fleet, estate.remote
    rialto = fleet.federation.rialto
    [entry] = wait_for("the entry", lambda: consul.published("remote"))

    fleet.start(1, PUBLIC)
    wait_for("the publisher", lambda: metric(fleet, "source_published_entries"))
    [kept] = consul.published("remote")
    assert kept["CreateIndex"] == entry["CreateIndex"], "the entry was removed in between"

    consul.stop()
    wait_for("the finding", lambda: "its last listing stays in service" in check(fleet))
    print(check(fleet))
    assert "source consul is failing" in rialto("describe", "service", f"{NAMESPACE}/stays")
    fleet.start(1, PUBLIC)
    wait_for_response(remote, "stays", "blue")
    # The file does not wait for Consul.
    fleet.cluster.add_service("meanwhile", 8080, ["http"], fleet.cluster.host)
    fleet.cluster.publish()
    wait_for("the file's new service", lambda: "meanwhile" in services(fleet))

    consul.start()
    wait_for("the empty listing", lambda: metric(fleet, "source_retained_instances"))
    wait_for("the entry", lambda: consul.published("remote"))
    consul.register("stays", estate.blue, EXPORTED, "critical")
    consul.register("marker", estate.green, EXPORTED)
    wait_for_response(remote, "marker", "green")
    assert call(remote, "stays") == "blue"


def seconds_until(change: Callable[[], None], is_done: Callable[[], bool]) -> float:
    started = time.monotonic()
    change()
    while not is_done():
        assert time.monotonic() - started < PATIENCE_SECONDS
    return time.monotonic() - started


def test_a_change_among_2000_services_arrives_without_a_poll(estate: Estate) -> None:
    consul, fleet, remote = estate.consul, estate.fleet, estate.remote
    # The site's nginx, because 2,000 health checks would keep a Python server busy.
    for first in range(0, 2000, 50):
        names = [f"many-{number}" for number in range(first, first + 50)]
        shared = {"Address": fleet.cluster.host, "Port": 8080, "Tags": EXPORTED}
        entries = [shared | {"ID": name, "Service": name} for name in names]
        steps = [{"Service": {"Verb": "set", "Node": "vm", "Service": it}} for it in entries]
        consul.register("moving", estate.blue, EXPORTED)
        consul.request("PUT", "txn", steps)
    wait_for_response(remote, "many-1999", "fleet")
    assert len(services(fleet)) > 2000

    def responds(service: str, text: str) -> bool:
        return call(remote, service) == text

    moved: list[float] = []
    added: list[float] = []
    for number, (port, text) in enumerate([(estate.green, "green"), (estate.blue, "blue")] * 5):
        for name, times in [("moving", moved), (f"new-{number}", added)]:
            change = partial(consul.register, name, port, EXPORTED)
            times.append(seconds_until(change, partial(responds, name, text)))
    for what, times in [("a moved instance", moved), ("a new service", added)]:
        median, longest = statistics.median(times), max(times)
        print(f"{what} serves the other cluster after {median:.2f} s (at most {longest:.2f} s)")
    assert max(moved + added) < 15, "it waited for the end of a blocking query"
