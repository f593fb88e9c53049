"""A fleet of two gateway machines and three hosts, which calls and serves another fleet."""

import json
import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path

import pytest

from harness.federation import reference, resource, write
from harness.processes import output_of, running, wait_for
from networks.machines import SUBNET, Machine, host_of, switch

pytestmark = pytest.mark.skipif(
    Path("/proc/self/uid_map").read_text().split()[2] == "1", reason="needs root, for other users"
)

# Sends each line of its input on one connection, and prints the response or the error.
CLIENT = """
import socket, sys
with socket.create_connection((sys.argv[1], int(sys.argv[2])), 20) as connection:
    for line in sys.stdin:
        try:
            connection.sendall(line.strip().replace("|", "\\r\\n").encode())
            print(connection.recv(9999).decode().split()[-1], flush=True)
        except OSError as error:
            print(type(error).__name__, flush=True)
"""
CAPTURE = """
import socket, sys
capture = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
capture.bind(("eth0", 0))
while True:
    sys.stdout.buffer.write(capture.recv(65536))
"""
REQUEST = "GET / HTTP/1.1|Host: test||"
RESETS = ("ConnectionResetError", "BrokenPipeError")


@contextmanager
def connection(machine, service, port):
    command = machine.command(sys.executable, "-c", CLIENT, host_of(service), str(port))
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as it:

        def send(line):
            print(line, file=it.stdin, flush=True)
            return it.stdout.readline().strip()

        yield send


@contextmanager
def no_call_fails(*calls):
    is_over = threading.Event()

    def repeat(machine, url):
        while not is_over.wait(0.05):
            machine.get(url)

    with ThreadPoolExecutor() as pool:
        loops = [pool.submit(repeat, *call) for call in calls]
        try:
            yield
        finally:
            is_over.set()
        for loop in loops:
            loop.result()


class Fleet:
    def __init__(self, federation):
        self.federation, self.rialto, self.numbers = federation, federation.rialto, count(10)
        self.east = self.gateway_machine("east", "--cluster", "east")
        self.first = self.gateway_machine("first", "--cluster", "west")
        self.east.wait_until_served("first", 80, self.first)
        with no_call_fails((self.east, host_of("first"))):
            self.second = self.gateway_machine("second", "--cluster", "west", "--standby")
            self.east.wait_until_served("second", 80, self.second)
            token = self.token("--identity", "tests/web", "--service", "tests/*")
            self.web = self.host("web", token, "--caller", "www-data=tests/web")
            self.db = self.host("db", token, "--export", "tests/db:8080/http")
            self.echo = self.host("echo", token, "--export", "tests/echo:8080")

    def gateway_machine(self, name, *options):
        machine = Machine(self.federation, name, next(self.numbers))
        machine.install(self.rialto("join", "token", *options))
        machine.serve(8080)
        machine.list_services(**{name: "127.0.0.1:8080"})
        secret = machine.home / "registration.token"
        secret.write_text("s" * 40)
        tokens = [{"tokenFile": str(secret), "namespaces": ["tests"], "anyAddress": True}]
        machine.configure("agent", discovery={"registration": {"tokens": tokens}})
        machine.configure("gateway", accessLog="off", drainTimeMax="1s")
        machine.start()
        return machine

    def token(self, *options):
        return self.rialto("join", "token", "--cluster", "west", "--hosts", *options)

    def host(self, name, token, *options):
        """It cannot reach the control plane."""
        machine = Machine(self.federation, name, next(self.numbers))
        machine.shell(f"ip route add unreachable {SUBNET}.1")
        machine.install(token, *options)
        machine.serve(8080)
        machine.start()
        return machine

    def states(self):
        items = json.loads(self.rialto("get", "hosts", "-o", "json"))["items"]
        return {it["metadata"]["name"]: it["status"]["state"] for it in items}

    def name_of(self, machine):
        return next((it for it in self.states() if it.startswith(f"{machine.name}-")), None)

    def wait_for_finding(self, text):
        wait_for(text, lambda: text in self.rialto("get", "cluster", "west", "-o", "json"))

    def is_whole(self):
        """Whether no finding reports a lost connection. Calls can succeed before that."""
        cluster = self.rialto("get", "cluster", "west", "-o", "json")
        return not any(it in cluster for it in ("unreachable", "to another", "cannot be reached"))

    def remove(self, machine):
        machine.power_off()
        self.rialto("delete", "host", self.name_of(machine))

    def active_and_standby(self):
        def is_active(machine):
            return json.loads(machine.get("127.0.0.1:9902/debug/snapshot"))["bridge"]["connected"]

        machines = [self.first, self.second]
        wait_for("one active agent", lambda: sum(map(is_active, machines)) == 1)
        return sorted(machines, key=is_active, reverse=True)


@pytest.fixture(scope="module")
def started(tmp_path_factory):
    with switch(tmp_path_factory.mktemp("machines"), os.environ["RIALTO"], "east", "west") as it:
        yield Fleet(it)


@pytest.fixture
def fleet(started):
    for caller in (started.first, started.second, started.east, started.web):
        for server in (started.db, started.echo):
            caller.wait_until_served(server.name, 8080, server)
        for server in (started.east, started.first, started.second):
            caller.wait_until_served(server.name, 80, server)
    wait_for("every machine to reach the others", started.is_whole)
    return started


def test_every_machine_is_listed_and_check_passes(fleet):
    wait_for("five machines", lambda: list(fleet.states().values()) == ["Connected"] * 5)
    wait_for("the check", lambda: "2 gateway machines, 3 hosts: in order" in fleet.rialto("check"))
    with pytest.raises(RuntimeError, match="onnect"):
        fleet.web.get(f"{fleet.db.address}:8080")


def test_of_two_users_one_is_allowed(fleet):
    rules = [{"from": [{"identities": ["spiffe://west.rialto/ns/tests/sa/web"]}]}]
    spec = {"targetRefs": [reference("east")], "action": "ALLOW", "rules": rules}
    policy = [resource("AccessPolicy", "web-only", spec)]
    fleet.federation.apply(policy)
    assert fleet.web.get(host_of("east"), "www-data") == "east"
    for machine, user in ((fleet.web, "root"), (fleet.web, "nobody"), (fleet.db, "www-data")):
        with pytest.raises(RuntimeError, match="403"):
            machine.get(host_of("east"), user)
    fleet.federation.delete(policy)


def test_a_connection_ends_when_its_users_identity_changes(fleet):
    file = fleet.web.file("host.yaml")
    before = file.read_text()
    with connection(fleet.web, "echo", 8080) as send:
        assert send("a|") == "a"
        file.write_text(before.replace('"www-data"', '"*"'))
        wait_for("the reset", lambda: send("a|") in RESETS)
    with connection(fleet.web, "echo", 8080) as send:
        assert send("a|") == "a"
        file.write_text(before)
        wait_for("the reset", lambda: send("a|") in RESETS)


def test_a_host_gets_only_what_its_token_names(fleet):
    options = ["--caller", "root=tests/web", "--export", "tests/db:8080/http"]
    host = fleet.host("other", fleet.token("--identity", "tests/other"), *options)
    fleet.wait_for_finding("does not allow the service tests/db")
    fleet.wait_for_finding("does not allow the identity tests/web")
    with pytest.raises(RuntimeError, match="reset"):
        host.get(host_of("east"))
    assert {fleet.east.get(f"{host_of('db')}:8080") for _ in range(12)} == {"db"}
    fleet.remove(host)


def test_no_capture_between_machines_shows_the_payload(fleet):
    for machine in (fleet.web, fleet.echo):
        dump = machine.home / "packets"
        with running(machine.command(sys.executable, "-uc", CAPTURE), dump):
            wait_for("the capture", dump.read_bytes)
            with connection(fleet.web, "echo", 8080) as send:
                assert send("secret-marker|") == "secret-marker"
            machine.shell(f"bash -c 'echo plain-marker >/dev/udp/{fleet.east.address}/9'")
            wait_for("the control", lambda dump=dump: b"plain-marker" in dump.read_bytes())
        assert b"secret-marker" not in dump.read_bytes()


@pytest.mark.slow
def test_a_revoked_host_loses_its_connections_and_needs_another_token(fleet):
    host = fleet.host("rogue", fleet.token("--service", "tests/*"), "--export", "tests/rogue:8080")
    fleet.east.wait_until_served("rogue", 8080, host)
    with connection(host, "echo", 8080) as calling, connection(fleet.east, "rogue", 8080) as called:
        assert (calling("a|"), called("b|")) == ("a", "b")
        fleet.rialto("delete", "host", fleet.name_of(host))
        wait_for("the resets", lambda: calling("a|") in RESETS and called("b|") in RESETS)
    wait_for("the refusal", lambda: "was revoked" in (host.home / "node.log").read_text())
    assert fleet.name_of(host) is None
    host.file("join.token").write_text(fleet.token())
    host.wait_until_served("east", 80, fleet.east)
    fleet.remove(host)


@pytest.mark.slow
def test_a_host_that_is_gone_is_forgotten_and_can_return(fleet):
    token = fleet.token("--service", "tests/db", "--forget-after", "10s")
    host = fleet.host("scaled", token, "--export", "tests/db:8080/http")
    fleet.east.wait_until_served("db", 8080, host)
    with no_call_fails((fleet.east, f"{host_of('db')}:8080")):
        host.process.terminate()
        assert host.process.wait() == 0
        wait_for("the host to be forgotten", lambda: not fleet.name_of(host))
    host.start()
    fleet.east.wait_until_served("db", 8080, host)
    host.power_off()
    wait_for("the host to be forgotten", lambda: not fleet.name_of(host))


@pytest.mark.slow
@pytest.mark.parametrize("control_plane", ["up", "down"])
@pytest.mark.parametrize("victim", ["active", "standby"])
def test_calls_succeed_after_a_gateway_machine_loses_power(fleet, victim, control_plane):
    lost = fleet.active_and_standby()[victim == "standby"]
    workloads = fleet.web.file("host.yaml").read_text()
    if control_plane == "down":
        fleet.federation.control_plane.send_signal(signal.SIGSTOP)
    lost.power_off()
    began = time.monotonic()
    try:
        for _ in range(4):
            assert fleet.web.get(host_of("east")) == "east"
            assert fleet.east.get(f"{host_of('db')}:8080") == "db"
        print(f"eight calls had succeeded after {time.monotonic() - began:.1f} s")
        db = {"namespace": "tests", "name": "db", "export": True}
        db["ports"] = [{"port": 8080, "protocol": "http"}]
        write(fleet.web.file("host.yaml"), {"services": [db, db | {"name": f"new-{victim}"}]})
        fleet.east.wait_until_served("db", 8080, fleet.web)
        print(f"a new endpoint served after {time.monotonic() - began:.1f} s")
        if control_plane == "up":
            fleet.east.wait_until_served(f"new-{victim}", 8080, fleet.web)
            print(f"a new service served after {time.monotonic() - began:.1f} s")
            fleet.wait_for_finding("its agent is unreachable")
    finally:
        fleet.federation.control_plane.send_signal(signal.SIGCONT)
        fleet.web.file("host.yaml").write_text(workloads)
        lost.start()


@pytest.mark.slow
def test_a_kept_http_connection_through_a_lost_machine_is_reset(fleet):
    with connection(fleet.web, "east", 80) as send:
        assert send(REQUEST) == "east"
        sockets = fleet.web.shell("ss -Htn state established dport = 9909")
        lost = fleet.first if f"{fleet.first.address}:9909" in sockets else fleet.second
        lost.power_off()
        outcome = send(REQUEST)
    lost.start()
    assert outcome in RESETS


@pytest.mark.slow
def test_a_gateway_that_cannot_reach_a_host_calls_through_the_other(fleet):
    _, standby = fleet.active_and_standby()
    rule = f"type filter hook input priority 0; ip saddr {standby.address} tcp dport 9910 drop;"
    fleet.echo.shell("nft -f -", f"table ip closed {{\nchain input {{ {rule} }}\n}}\n")
    try:
        fleet.wait_for_finding(f"cannot be reached from {standby.name}")
        standby.wait_until_served("echo", 8080, fleet.echo)
    finally:
        fleet.echo.shell("nft delete table ip closed")


@pytest.mark.slow
@pytest.mark.parametrize("victim", ["active", "standby"])
def test_a_gateway_whose_agent_hosts_cannot_reach_still_serves_them(fleet, victim):
    machine = fleet.active_and_standby()[victim == "standby"]
    rule = "type filter hook input priority 0; iif eth0 tcp dport 9908 drop;"
    machine.shell("nft -f -", f"table ip closed {{\nchain input {{ {rule} }}\n}}\n")
    try:
        fleet.wait_for_finding("but to another" if victim == "active" else "agent is unreachable")
        machine.wait_until_served("db", 8080, fleet.db)
        fleet.east.wait_until_served("db", 8080, fleet.db)
        assert {fleet.east.get(f"{host_of('db')}:8080") for _ in range(40)} == {"db"}
    finally:
        machine.shell("nft delete table ip closed")


@pytest.mark.slow
@pytest.mark.parametrize("victim", ["active", "standby"])
def test_other_clusters_avoid_a_gateway_that_is_cut_off_from_its_fleet(fleet, victim):
    machine = fleet.active_and_standby()[victim == "standby"]
    outside = f"{{ {SUBNET}.1, {fleet.east.address} }}"
    rule = f"type filter hook input priority 0; iif eth0 ip saddr != {outside} drop;"

    def calls_without_a_retry(count):
        return {fleet.east.get(f"{host_of('db')}:8080", seconds=1) for _ in range(count)}

    machine.shell("nft -f -", f"table ip cut {{\nchain input {{ {rule} }}\n}}\n")
    try:
        with no_call_fails((fleet.east, f"{host_of('echo')}:8080")):
            fleet.wait_for_finding("its agent is unreachable")
            wait_for("east to learn of it", lambda: calls_without_a_retry(20))
        assert calls_without_a_retry(200) == {"db"}
    finally:
        machine.shell("nft delete table ip cut")


@pytest.mark.slow
@pytest.mark.parametrize("victim", ["active", "standby"])
def test_a_copy_of_a_gateway_machine_is_refused(fleet, victim):
    original = fleet.active_and_standby()[victim == "standby"]
    copy = Machine(fleet.federation, f"copy-{victim}", next(fleet.numbers))
    disk = copy.home / "disk.tar"
    original.shell(f"tar --create --file {disk} --exclude '*.sock' /etc/rialto /var/lib || true")
    copy.shell(f"tar --extract --file {disk} --directory /")
    with no_call_fails((fleet.east, f"{host_of('db')}:8080")):
        copy.start(waits=False)
        assert copy.process.wait(60) != 0
        assert "this machine is a copy of" in (copy.home / "node.log").read_text()
        fleet.wait_for_finding(f"a copy at {copy.address} is refused")
    assert copy.address not in fleet.rialto("get", "hosts")


@pytest.mark.slow
def test_a_host_avoids_a_gateway_that_has_lost_its_tunnels(fleet):
    def cut_off(machine):
        rule = f"type filter hook input priority 0; ip saddr {fleet.east.address} drop;"
        machine.shell("nft -f -", f"table ip cut {{\nchain input {{ {rule} }}\n}}\n")
        stack.callback(machine.shell, "nft delete table ip cut")
        with pytest.raises(RuntimeError):
            machine.get(host_of("east"), seconds=3)

    with ExitStack() as stack:
        cut_off(fleet.first)
        assert {fleet.web.get(host_of("east"), seconds=3) for _ in range(20)} == {"east"}
        cut_off(fleet.second)
        with pytest.raises(RuntimeError, match="503"):
            fleet.web.get(host_of("east"), seconds=60)


@pytest.mark.slow
def test_a_host_avoids_a_gateway_that_has_lost_the_endpoints_machine(fleet):
    rule = f"type filter hook input priority 0; ip saddr {fleet.first.address} drop;"
    fleet.second.shell("nft -f -", f"table ip cut {{\nchain input {{ {rule} }}\n}}\n")
    try:
        fleet.wait_for_finding("its agent is unreachable")
        with pytest.raises(RuntimeError):
            fleet.first.get(host_of("second"))
        assert {fleet.web.get(host_of("second")) for _ in range(30)} == {"second"}
    finally:
        fleet.second.shell("nft delete table ip cut")


@pytest.mark.slow
def test_a_gateway_machine_without_file_descriptors_keeps_its_hosts(fleet):
    active, _ = fleet.active_and_standby()
    log, limit = active.home / "node.log", ["prlimit", "--pid", str(active.process.pid)]
    soft = output_of([*limit, "--nofile", "--noheadings", "--output", "SOFT"]).strip()
    listened = log.read_text().count("listening for the fleet")
    with connection(fleet.east, "echo", 8080) as send:
        assert send("before|") == "before"
        output_of([*limit, "--nofile=1:"])
        try:
            fleet.wait_for_finding("no file descriptor is free")
            # The agent polls the control plane several times meanwhile.
            for _ in range(30):
                assert fleet.east.get(host_of("east")) == "east"
                assert send("during|") == "during"
        finally:
            output_of([*limit, f"--nofile={soft}:"])
        wait_for("the recovery", lambda: "in order" in fleet.rialto("check"))
        assert send("after|") == "after"
    assert log.read_text().count("listening for the fleet") == listened


@pytest.mark.slow
def test_the_standby_keeps_a_self_registration(fleet):
    active, standby = fleet.active_and_standby()
    fleet.db.serve(8081, fleet.db.address)
    wait_for("the server", lambda: active.get(f"{fleet.db.address}:8081"))
    register = ["register", "tests/self", "--once", "--export", "--port", "8081"]
    register += ["--address", fleet.db.address, "--token-file", active.home / "registration.token"]
    output_of(active.command(fleet.federation.binary, *register))
    for caller in (standby, fleet.east):
        caller.wait_until_served("self", 8081, fleet.db)
    active.power_off()
    try:
        with no_call_fails((fleet.east, f"{host_of('self')}:8081")):
            fleet.wait_for_finding("its agent is unreachable")
    finally:
        active.start()


@pytest.mark.slow
def test_a_deleted_gateway_machine_returns_only_with_a_new_token(fleet):
    name = fleet.name_of(fleet.first)
    fleet.rialto("delete", "host", name)
    with pytest.raises(RuntimeError, match="last gateway machine"):
        fleet.rialto("delete", "host", fleet.name_of(fleet.second))
    wait_for("the withdrawal", lambda: "first" not in fleet.rialto("get", "services"))
    assert name not in fleet.states()
    wait_for("the count", lambda: "west: agent connected, 1/1 gateways" in fleet.rialto("check"))
    for _ in range(40):
        assert fleet.east.get(f"{host_of('db')}:8080") == "db"
    token = fleet.rialto("join", "token", "--cluster", "west", "--standby")
    fleet.first.file("join.token").write_text(token)
    fleet.east.wait_until_served("first", 80, fleet.first)


@pytest.mark.slow
def test_a_ca_rotation_includes_hosts_and_standbys(fleet):
    with no_call_fails((fleet.web, f"{host_of('db')}:8080")):
        fleet.rialto("rotate", "cluster-ca", "west", "--yes")
    assert fleet.web.get(host_of("east")) == "east"


@pytest.mark.slow
def test_reloads_close_no_connection(fleet):
    calls = (fleet.web, host_of("east")), (fleet.east, f"{host_of('db')}:8080")
    with connection(fleet.web, "echo", 8080) as send, no_call_fails(*calls):
        for machine in (fleet.web, fleet.db, fleet.echo, fleet.first, fleet.second):
            assert send("before|") == "before"
            machine.reload()
            assert send("after|") == "after"


@pytest.mark.slow
def test_a_running_gateway_machine_announces_a_new_address(fleet):
    machine = fleet.gateway_machine("moving", "--cluster", "west", "--standby")
    wait_for("the address", lambda: machine.address in fleet.rialto("get", "hosts"))
    old, new = machine.address, f"{SUBNET}.200"
    machine.shell(f"ip address del {old}/24 dev eth0; ip address add {new}/24 dev eth0")
    wait_for("the new address", lambda: new in fleet.rialto("get", "hosts"))
    wait_for("its hosts", lambda: f"{new}:9908" in (fleet.web.home / "node.log").read_text())
    fleet.remove(machine)
