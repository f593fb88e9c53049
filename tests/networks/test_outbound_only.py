"""Sites without an inbound port, behind real NAT and a real proxy, and a hub that relays."""

import filecmp
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection
from itertools import permutations
from pathlib import Path

import pytest

from harness.federation import GATEWAY, NAMESPACE, Federation, kill, reference, resource, write
from harness.processes import PATIENCE_SECONDS, running, wait_for
from networks.sites import HUB, PORT, Namespace, Site, behind_nat, behind_proxy, internet

OUTBOUND_ONLY = {"listen": "0.0.0.0:9443", "outboundOnly": True}
PUBLIC = {"listen": f"{HUB}:{PORT}"}
RESUME_SECONDS_MAX = 2
BEHIND_EDGE = ["left", "right", "proxied"]


@dataclass
class Sites:
    federation: Federation
    hub: Site
    # Behind NAT; the first has only QUIC, and the second only TCP.
    left: Site
    right: Site
    proxied: Site

    def set_relay(self, relay: bool) -> None:
        spec = {"vipRange": "127.41.0.0/16", "vipRange6": "fd52:40:1::/64", "relay": relay}
        self.federation.apply([resource("Cluster", "hub", spec) | {"metadata": {"name": "hub"}}])

    def check(self) -> str:
        """The whole output, also if the check fails."""
        command = self.federation.client_command("check")
        return subprocess.run(command, stdout=subprocess.PIPE, encoding="utf-8").stdout

    def call_edge(self, address: str) -> list[str]:
        return [self.hub.curl(f"http://{address}/{it}").split()[0] for it in BEHIND_EDGE]

    def wait_until_connected(self) -> None:
        for caller, server in permutations([self.hub, self.left, self.right, self.proxied], 2):
            caller.wait_until_served_by(server)


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sites]:
    with internet(tmp_path_factory.mktemp("sites"), os.environ["RIALTO"]) as federation:
        hub = Site(federation, "hub", Namespace())
        left, right = behind_nat(federation, "left"), behind_nat(federation, "right")
        proxied = behind_proxy(federation, "proxied")
        (hub.home / "objects").mkdir()
        hub.config["agent"]["edge"] = {"objects": str(hub.home / "objects")}
        hub.start(4, PUBLIC)
        left.start(1, OUTBOUND_ONLY | {"carriers": "quic"})
        right.start(3, OUTBOUND_ONLY | {"carriers": "tcp"})
        proxied.start(1, OUTBOUND_ONLY)
        yield Sites(federation, hub, left, right, proxied)


@pytest.fixture
def sites(started: Sites) -> Sites:
    started.set_relay(True)
    started.wait_until_connected()
    return started


@pytest.fixture
def edge(sites: Sites) -> Iterator[str]:
    """The address of an edge in the hub."""
    paths = {f"/{it}": it for it in BEHIND_EDGE} | {"/download": "left"}
    rules = [
        {"matches": [{"path": {"value": path}}], "backendRefs": [reference(to) | {"port": 8080}]}
        for path, to in paths.items()
    ]
    route = resource("HTTPRoute", "sites", {"parentRefs": [{"name": GATEWAY}], "rules": rules})
    hub = sites.hub.cluster
    sites.federation.start_edge(hub, [{"name": "web", "port": 8000, "protocol": "HTTP"}], [route])
    address = f"{hub.host}:8000"
    wait_for("calls through the edge", lambda: sites.call_edge(address) == BEHIND_EDGE)
    yield address
    kill(hub.edge_pid)
    hub.edge_pid = 0


def test_every_worker_reaches_every_site(sites: Sites) -> None:
    for caller, server in permutations([sites.hub, sites.left, sites.right, sites.proxied], 2):
        assert caller.call(server) == [server.name] * 40, f"{caller.name} to {server.name}"
    # `left` has one worker, whose QUIC connections all end at the same worker of the hub.
    connections = sites.hub.connections_to(sites.left)
    assert len({it["worker"] for it in connections if it["borrowed"]}) == 3


def test_downloads_arrive_whole_on_borrowed_and_relayed_connections(
    sites: Sites, tmp_path: Path
) -> None:
    for caller, server in [(sites.hub, sites.left), (sites.left, sites.proxied)]:
        url = f"{caller.url_of(server)}/download?[1-3]"
        caller.curl("--parallel", "--parallel-immediate", "--output", f"{tmp_path}/#1", url)
        for number in "123":
            assert filecmp.cmp(tmp_path / number, server.home / "download", shallow=False)


def test_explain_and_check_name_the_relay(sites: Sites) -> None:
    explain = ["explain", "--from", f"{NAMESPACE}/client@left", "--to"]
    relayed = sites.federation.rialto(*explain, f"{NAMESPACE}/right")
    assert "gateway of right (outbound only): connected" in relayed
    assert "by tcp (relayed by hub)" in relayed
    assert "relayed" not in sites.federation.rialto(*explain, f"{NAMESPACE}/hub")
    assert "outbound only" in sites.federation.rialto("describe", "cluster", "left")
    wait_for("the relay in `check`", lambda: "relayed by hub: left and proxied" in sites.check())


def test_the_relay_does_not_change_who_calls(sites: Sites) -> None:
    target = {"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "right"}
    rules = [{"from": [{"identities": [f"spiffe://left.rialto/ns/{NAMESPACE}/sa/client"]}]}]
    spec = {"targetRefs": [target], "action": "ALLOW", "rules": rules}
    policy = [resource("AccessPolicy", "only-left", spec)]
    sites.federation.apply(policy)
    try:
        assert sites.left.call(sites.right, 1) == ["right"]
        for denied in (sites.hub, sites.proxied):
            assert denied.call(sites.right, 1)[0].startswith("RIA2002")
    finally:
        sites.federation.delete(policy)


def test_without_a_relay_only_direct_paths_work_and_check_says_so(sites: Sites) -> None:
    assert "Calls that hub relays" in sites.federation.rialto("rehearse", "--lose", "hub")
    sites.set_relay(False)
    wait_for("the relayed connections' end", lambda: not sites.left.connections_to(sites.right))
    assert sites.left.call(sites.right, 1)[0].startswith("RIA2003")
    assert sites.hub.call(sites.right) == ["right"] * 40
    wait_for("a report without the link", lambda: "relayed by" not in sites.check())
    wait_for("the fix in `check`", lambda: "`spec.relay: true`" in sites.check())


def test_an_edge_of_the_relay_reaches_the_sites_through_its_own_gateway(
    sites: Sites, edge: str
) -> None:
    only = {"targetRefs": [reference("left")], "only": ["left"]}
    policy = [resource("FailoverPolicy", "left", only)]
    sites.federation.apply(policy)
    assert sites.call_edge(edge) == BEHIND_EDGE, "the edge's own cluster crosses no boundary"
    sites.federation.delete(policy)
    sites.hub.start(4, PUBLIC)
    wait_for("calls after the restart", lambda: sites.call_edge(edge) == BEHIND_EDGE)
    warning = "let the edge dial them"
    wait_for("a check without the warning", lambda: warning not in sites.check())
    sites.set_relay(False)
    wait_for("the refusals", lambda: sites.call_edge(edge) == ["RIA2003"] * 3)
    wait_for("the warning", lambda: warning in sites.check())


def test_an_edges_download_outlives_another_clusters_new_ca(sites: Sites, edge: str) -> None:
    with closing(HTTPConnection(edge, timeout=PATIENCE_SECONDS)) as client:
        client.request("GET", "/download")
        response = client.getresponse()
        sites.federation.rialto("rotate", "cluster-ca", "right", "--yes")
        assert response.read() == (sites.left.home / "download").read_bytes()


def test_a_direct_path_replaces_the_relay(sites: Sites) -> None:
    def relays() -> set[str | None]:
        return {it["relay"] for it in sites.left.connections_to(sites.right)}

    public = sites.right.router.shell("ip -o -4 address show wan").split()[3].split("/")[0]
    sites.right.start(1, {"listen": "0.0.0.0:9443", "advertise": f"{public}:9443"})
    try:
        sites.left.wait_until_served_by(sites.right)
        assert relays() == {"hub"}
        Namespace().shell("echo 1 >/proc/sys/net/ipv4/ip_forward")
        sites.right.router.shell("""
            nft add chain ip site open '{ type nat hook prerouting priority dstnat; }'
            nft add rule ip site open udp dport 9443 dnat to 10.0.0.2
            nft insert rule ip site in ct status dnat accept; conntrack --flush""")
        wait_for("the direct connection", lambda: relays() == {None})
        assert sites.left.call(sites.right) == ["right"] * 40
    finally:
        Namespace().shell("echo 0 >/proc/sys/net/ipv4/ip_forward")
        sites.right.start(3, OUTBOUND_ONLY | {"carriers": "tcp"})


def test_calls_resume_after_the_routers_and_the_relay_restart(sites: Sites) -> None:
    flush_connection_tracking(sites)
    sites.wait_until_connected()
    sites.hub.start(2, PUBLIC)
    sites.wait_until_connected()
    sites.hub.start(4, PUBLIC)


def test_the_only_relay_carries_calls_while_it_drains(sites: Sites) -> None:
    sites.hub.config["gateway"]["drainTimeMax"] = "1m"
    sites.hub.start(1, PUBLIC)
    sites.wait_until_connected()

    def stops() -> int:
        return (sites.hub.home / "node.log").read_text().count("only gateway serves new calls")

    before = stops()
    try:
        sites.hub.process.terminate()
        wait_for("the drain", lambda: stops() > before)
        assert sites.left.call(sites.right) == ["right"] * 40
    finally:
        sites.hub.process.kill()
        sites.hub.config["gateway"]["drainTimeMax"] = "1s"
        sites.hub.start(4, PUBLIC)


@pytest.mark.slow
@pytest.mark.parametrize("direction", [1, -1, 1, -1])
def test_calls_resume_within_two_seconds_of_a_flush(sites: Sites, direction: int) -> None:
    caller, server = [sites.left, sites.right][::direction]
    call = caller.network.command("curl", "-fs", "--max-time", "0.2", caller.url_of(server))
    flush_connection_tracking(sites)
    flushed = last_failure = time.monotonic()
    while time.monotonic() < flushed + 2 * RESUME_SECONDS_MAX:
        if subprocess.run(call, capture_output=True).returncode != 0:
            last_failure = time.monotonic()
    print(f"{caller.name} to {server.name}: last failure after {last_failure - flushed:.2f} s")
    assert last_failure - flushed <= RESUME_SECONDS_MAX


def flush_connection_tracking(sites: Sites) -> None:
    for site in (sites.left, sites.right):
        site.router.shell("conntrack --flush")


@pytest.mark.slow
def test_a_relayed_download_survives_a_slow_link_that_drops_packets(
    sites: Sites, tmp_path: Path
) -> None:
    url, size = f"{sites.right.url_of(sites.left)}/download", 3_000_000
    for device in ("wan", "lan"):
        bottleneck = "tbf rate 2mbit burst 10k latency 400ms"
        sites.left.router.shell(f"tc qdisc add dev {device} root {bottleneck}")
    try:
        for _ in range(4):
            sites.right.curl("--range", f"0-{size - 1}", "--output", str(tmp_path / "part"), url)
            assert (tmp_path / "part").stat().st_size == size
    finally:
        sites.left.router.shell("tc qdisc delete dev wan root; tc qdisc delete dev lan root")


@pytest.mark.slow
def test_check_names_a_component_that_lacks_the_proxy(sites: Sites) -> None:
    site = sites.proxied
    host = site.cluster.host
    config = site.config["dns"] | {"id": "forgotten", "dataFolder": str(site.home / "forgotten")}
    config |= {"listen": [f"{host}:5354"], "admin": f"{host}:9914"}
    path = write(site.home / "forgotten.yaml", config)
    command = site.network.command(sites.federation.binary, "dns", "--config", path)
    with running(command, site.home / "forgotten.log"):
        wait_for("the failure", lambda: "it needs RIALTO_PROXY too" in sites.check())
