"""Three Consul servers and a second datacenter, and a fleet whose components fail one by one."""

import os
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

import pytest

from harness.federation import NAMESPACE, Json, write
from harness.processes import running, wait_for
from networks import test_consul
from networks.fleet import call, check, metric, wait_for_response, web_server
from networks.sites import Namespace, Site, behind_nat, internet
from networks.test_consul import CONSUL, EXPORTED, PUBLIC, request

pytestmark = test_consul.pytestmark
SERVERS = ["127.0.9.1", "127.0.9.2", "127.0.9.3"]
OTHER_DATACENTER = "127.0.9.4"
Processes = dict[str, "subprocess.Popen[bytes]"]


def url(host: str) -> str:
    return f"http://{host}:8500"


def leader(host: str) -> str:
    return str(request(url(host), "GET", "status/leader")).partition(":")[0]


def voters() -> int:
    servers = request(url(SERVERS[0]), "GET", "operator/raft/configuration")["Servers"]
    return sum(it["Voter"] for it in servers)


def register(host: str, name: str, port: int, node: str = "vm") -> None:
    service = {"Service": name, "Port": port, "Tags": EXPORTED}
    entry = {"Node": node, "Address": "127.0.0.1", "Service": service}
    wait_for("the write", lambda: request(url(host), "PUT", "catalog/register", entry))


def passing(datacenter: str = "dc1") -> list[Json]:
    return list(request(url(SERVERS[1]), "GET", f"health/service/remote?passing&dc={datacenter}"))


@contextmanager
def frozen(process: "subprocess.Popen[bytes]") -> Iterator[None]:
    """Its connections stay open, as those of a machine without power do."""
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


@dataclass
class Estate:
    servers: Processes
    fleet: Site
    remote: Site
    blue: int
    green: int

    def start(self, component: str) -> "subprocess.Popen[bytes]":
        fleet = self.fleet
        config = write(fleet.home / f"{component}.yaml", fleet.config[component])
        command = [fleet.federation.binary, component, "--config", str(config)]
        return fleet.node.enter_context(running(command, fleet.home / f"{component}.log"))

    def start_fleet(self, hosts: list[str], **settings: str) -> Processes:
        self.fleet.node.close()
        source: Json = {"name": "consul", "namespace": NAMESPACE, "protocol": "http"}
        source |= {"restartGrace": "1s", "publish": {"tags": ["federated"]}}
        source["consul"] = {"urls": [url(it) for it in hosts], **settings}
        self.fleet.config["agent"]["discovery"] = {"sources": [source]}
        self.fleet.config["gateway"] |= {"tunnel": PUBLIC, "workers": 1}
        started = {name: self.start(name) for name in ("agent", "gateway")}
        wait_for("the publisher", lambda: metric(self.fleet, "source_published_entries"))
        return started


def start_server(stack: ExitStack, site: Site, host: str) -> "subprocess.Popen[bytes]":
    command = [str(CONSUL), "agent", "-server", f"-bind={host}", f"-client={host}"]
    command += [f"-node=n{host[-1]}", f"-data-dir={site.home / host}", "-log-level=warn"]
    command += ["-hcl=disable_update_check=true", "-hcl=performance { raft_multiplier=2 }"]
    if host in SERVERS:
        command += ["-bootstrap-expect=3", f"-retry-join={SERVERS[0]}", "-retry-interval=1s"]
    else:
        command += ["-bootstrap", "-datacenter=dc2"]
        command += [f"-retry-join-wan={SERVERS[0]}", "-retry-interval-wan=1s"]
    return stack.enter_context(running(command, site.home / f"{host}.log"))


@pytest.fixture(scope="module")
def estate(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Estate]:
    with internet(tmp_path_factory.mktemp("servers"), os.environ["RIALTO"]) as federation:
        stack = federation.stack
        fleet, remote = Site(federation, "fleet", Namespace()), behind_nat(federation, "remote")
        servers = {it: start_server(stack, fleet, it) for it in [*SERVERS, OTHER_DATACENTER]}
        remote.start(1, {"listen": "0.0.0.0:9443", "outboundOnly": True})
        blue, green = (stack.enter_context(web_server(it)) for it in ("blue", "green"))
        wait_for("the elections", lambda: all(leader(it) for it in servers))
        yield Estate(servers, fleet, remote, blue, green)


@pytest.mark.parametrize("datacenter", ["dc1", "dc2"])
def test_an_entry_goes_with_the_last_gateway_and_returns(estate: Estate, datacenter: str) -> None:
    processes = estate.start_fleet(SERVERS, datacenter=datacenter, checkTtl="1h")
    [entry] = wait_for("the entry", lambda: passing(datacenter))
    assert entry["Service"]["Tags"] == ["federated"]
    processes["gateway"].kill()
    wait_for("the withdrawal", lambda: not passing(datacenter))
    wait_for("the finding", lambda: "so it publishes nothing" in check(estate.fleet))
    estate.start("gateway")
    wait_for("the entry", lambda: passing(datacenter))


def test_an_entry_expires_with_its_machine_and_returns(estate: Estate) -> None:
    for _ in range(2):
        processes = estate.start_fleet(SERVERS, datacenter="dc1", checkTtl="6s")
        wait_for("the entry", passing)
        for process in processes.values():
            process.kill()
        wait_for("the expiry", lambda: not passing())


@pytest.mark.parametrize("asks_leader", [True, False])
def test_changes_are_followed_after_the_leader_hangs(estate: Estate, asks_leader: bool) -> None:
    # Consul removes a server that has hung, and lets it vote again only after some time.
    wait_for("three voters", lambda: voters() == len(SERVERS))
    first = wait_for("a leader", lambda: leader(SERVERS[0]))
    others = [it for it in SERVERS if it != first]
    estate.start_fleet([first, *others] if asks_leader else [*others, first])
    register(first, "web", estate.blue)
    wait_for_response(estate.remote, "web", "blue")
    with frozen(estate.servers[first]):
        started = time.monotonic()
        wait_for("the election", lambda: leader(others[0]) in others)
        register(others[0], "web", estate.green)
        wait_for_response(estate.remote, "web", "green")
        seconds = time.monotonic() - started
        print(f"followed {seconds:.1f} s after the leader hung")
        assert seconds < 45, "it waited for the end of a blocking query"
        published = "health/service/remote?passing"
        wait_for("the entry", lambda: request(url(others[0]), "GET", published))
    wait_for("one leader", lambda: len({leader(it) for it in SERVERS}) == 1)


def test_an_instance_without_a_check_is_followed_among_many_nodes(estate: Estate) -> None:
    for number in range(200):
        register(SERVERS[0], f"s{number}", estate.blue, f"vm{number}")
    estate.start_fleet(SERVERS)
    wait_for_response(estate.remote, "s99", "blue")
    register(SERVERS[0], "s99", estate.green, "vm99")
    wait_for_response(estate.remote, "s99", "green")


def test_the_last_listing_stays_without_a_quorum(estate: Estate) -> None:
    estate.start_fleet(SERVERS[:1])
    register(SERVERS[0], "kept", estate.blue)
    wait_for_response(estate.remote, "kept", "blue")
    with frozen(estate.servers[SERVERS[1]]), frozen(estate.servers[SERVERS[2]]):
        wait_for("the finding", lambda: "its last listing stays" in check(estate.fleet))
        assert call(estate.remote, "kept") == "blue"
    register(SERVERS[0], "kept", estate.green)
    wait_for_response(estate.remote, "kept", "green")
