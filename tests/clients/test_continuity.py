"""Open calls outlive outages and reloads, over QUIC, TCP, a relay and an edge."""

import json
import os
import signal
import socket
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from clients import long_calls
from clients.long_calls import LongCall, kept_open
from clients.rough import RoughTestbed
from clients.test_sockets import connect, echo, read_all
from clients.testbed import case
from clients.ways import policy
from harness import programs
from harness.federation import Federation, kill, write
from harness.processes import Address, output_of, wait_for

Calls = dict[str, tuple[LongCall, Address]]


@pytest.fixture(scope="module")
def bed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RoughTestbed]:
    with ExitStack() as stack:
        directory = tmp_path_factory.mktemp("continuity")
        yield RoughTestbed(Federation(stack, directory, os.environ["RIALTO"], 110))


@pytest.fixture
def open_calls(bed: RoughTestbed, request: pytest.FixtureRequest) -> Calls:
    server = programs.grpc("grpc-go")
    servers = {
        long_calls.download: bed.web("1", "http"),
        long_calls.websocket: bed.echo("websocket", "http"),
        long_calls.grpc_stream: bed.serve(
            "go", "grpc", lambda at: [*server, "grpc-server", str(at)]
        ),
    }
    if request.node.get_closest_marker("slow"):
        paths = bed.serve("postgres", "tcp", partial(programs.postgres, bed.federation.directory))
        host, port = paths["direct"]
        wait_for("PostgreSQL", lambda: output_of(["pg_isready", "-h", host, "-p", str(port)]))
        servers[long_calls.transaction] = paths
    return {
        f"{call.__name__} over {path}": (call, address)
        for call, paths in servers.items()
        for path, address in paths.items()
    }


@pytest.fixture
def new_calls(bed: RoughTestbed) -> Calls:
    """240 POSTs a second, and lookups."""
    paths = bed.web("1", "http")
    posts: Calls = {
        f"POST {caller} over {it}": (long_calls.posts, paths[it])
        for it in paths.keys() - {"direct"}
        for caller in (1, 2)
    }
    return posts | {
        f"lookup in {it.name}": (long_calls.lookups, Address(it.host, 5353))
        for it in (bed.home, bed.relay)
    }


@pytest.fixture
def recovery(bed: RoughTestbed) -> Iterator[None]:
    """Ends a test once new calls pass: open flows resume before their gateway counts as up."""
    paths = bed.web("1", "http")
    yield
    curl = ["curl", "--silent", "--fail", "--noproxy", "*", "--data", "order"]
    for path, address in paths.items():
        wait_for(f"a new call over {path}", partial(output_of, [*curl, f"{address}/duplex"]))


def has_exited(pid: int) -> bool:
    return not Path(f"/proc/{pid}/exe").exists()


@pytest.mark.usefixtures("recovery")
@pytest.mark.parametrize(
    ("seconds", "directions"),
    [
        case(seconds, directions, slow=(seconds, directions) != (2, "to from"))
        for seconds in (2, 10, 25)
        for directions in ("to from", "to", "from")
    ],
)
def test_outage(bed: RoughTestbed, open_calls: Calls, seconds: int, directions: str) -> None:
    with kept_open(open_calls), bed.federation.outage(*directions.split()):
        time.sleep(seconds)


@pytest.mark.slow
@pytest.mark.usefixtures("recovery")
@pytest.mark.parametrize("direction", ["to", "from"])
def test_an_upload_resumes_although_replies_kept_arriving(
    bed: RoughTestbed, direction: str
) -> None:
    paths = bed.echo("tcp", "tcp")
    with connect(paths["quic"], "tick") as connection, ThreadPoolExecutor(1) as pool:
        # A first outage leaves the congestion window smaller than the flow's credit.
        with bed.federation.outage("to", "from"):
            time.sleep(3)
        time.sleep(3)
        with bed.federation.outage(direction):
            connection.sendall(bytes(50_000))
            connection.shutdown(socket.SHUT_WR)
            time.sleep(16)
        # A retransmission timer that has doubled since then would expire only after 10 s more.
        assert pool.submit(read_all, connection).result(4).lstrip(b".") == b"50000 bytes"


@pytest.mark.parametrize(
    ("side", "count"),
    [case("both", 1), *(case(it, 10, slow=True) for it in ("destination", "source"))],
)
def test_reload(
    bed: RoughTestbed, open_calls: Calls, new_calls: Calls, side: str, count: int
) -> None:
    clusters = [] if side == "source" else [bed.home]
    clusters += [] if side == "destination" else [*bed.callers, bed.relayed]
    replaced = []
    with kept_open(open_calls | new_calls):
        for number, cluster in enumerate(clusters * count):
            file = bed.federation.directory / cluster.name / "node.yaml"
            config = json.loads(file.read_text())
            config["gateway"]["workers"] = (1, 3, 2, 1)[number % 4]
            write(file, config)
            replaced.append(cluster.pid)
            cluster.pid = bed.federation.reload(cluster.pid)
            if cluster.edge_pid:
                replaced.append(cluster.edge_pid)
                cluster.edge_pid = bed.federation.reload(cluster.edge_pid)
    wait_for("the replaced processes to exit", lambda: all(map(has_exited, replaced)))


@pytest.mark.parametrize(
    ("component", "change", "error"),
    [
        ("gateway", {"workers": 0}, "workers is 0"),
        ("gateway", {"id": "renamed"}, "needs a restart"),
        ("agent", {"registry": {"static": "/missing.yaml"}}, "registry cannot be used"),
        ("dns", {"listen": ["192.0.2.1:53"]}, "cannot listen"),
    ],
)
def test_a_failed_reload_changes_nothing(
    bed: RoughTestbed, new_calls: Calls, component: str, change: dict[str, object], error: str
) -> None:
    file = bed.federation.directory / "home" / "node.yaml"
    config = json.loads(file.read_text())
    with kept_open(new_calls):
        write(file, config | {component: config[component] | change})
        with pytest.raises(RuntimeError, match=f"(?s)keeps serving.*{error}"):
            bed.federation.reload(bed.home.pid)
        write(file, config)
        bed.home.pid = bed.federation.reload(bed.home.pid)


@pytest.mark.slow
def test_reload_without_the_control_plane(
    bed: RoughTestbed, open_calls: Calls, new_calls: Calls
) -> None:
    with kept_open(open_calls | new_calls), ExitStack() as stack:
        bed.federation.control_plane.send_signal(signal.SIGSTOP)
        stack.callback(bed.federation.control_plane.send_signal, signal.SIGCONT)
        for cluster in bed.federation.clusters:
            cluster.pid = bed.federation.reload(cluster.pid)


@pytest.mark.parametrize("how", ["reload", "stop"])
def test_a_draining_gateway_serves_and_obeys_a_new_policy(bed: RoughTestbed, how: str) -> None:
    address = bed.echo("tcp", "tcp")["quic"]
    deny = [policy("AccessPolicy", "tcp-tcp", {"action": "DENY", "rules": [{}]})]
    old = bed.home.pid
    with connect(address, "echo") as connection:
        if how == "reload":
            bed.home.pid = bed.federation.reload(old)
        else:
            os.kill(old, signal.SIGTERM)
            wait_for(
                "the drain", lambda: '"draining":true' in bed.home.page(9903, "/debug/snapshot")
            )
        assert echo(address, 100)
        bed.federation.apply(deny)
        # Well before `drainTimeMax` would end it.
        connection.settimeout(10)
        with pytest.raises(ConnectionResetError):
            read_all(connection)
    wait_for("the old process to exit", lambda: has_exited(old))
    if how == "stop":
        start_again(bed)
    bed.federation.delete(deny)


def test_the_flows_of_a_killed_gateway_end_as_failures_when_it_restarts(bed: RoughTestbed) -> None:
    paths = bed.echo("tcp", "tcp")
    with wait_for("a call", lambda: connect(paths["quic"], "upload killed nothing")) as connection:
        assert connection.recv(6) == b"ready\n"
        kill(bed.home.pid)
        with connect(paths["direct"], "ending killed") as question:
            assert read_all(question) == b"reset"
        start_again(bed)
        # Well before `tunnel.outageMax` would end it.
        connection.settimeout(15)
        with pytest.raises(ConnectionResetError):
            read_all(connection)


def start_again(bed: RoughTestbed) -> None:
    file = bed.federation.directory / "home" / "node.yaml"
    wait_for("the node to exit", lambda: has_exited(bed.home.pid))
    bed.federation.start_node(bed.home, json.loads(file.read_text()))
