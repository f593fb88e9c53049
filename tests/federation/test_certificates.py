"""With lifetimes of seconds, connections and DNS keep working after certificates expire."""

import json
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from pathlib import Path

from federation.pages import look_up, page, pages, until_both_serve, until_page, workload_of
from harness import programs
from harness.federation import ADMIN_PORTS, Cluster
from harness.processes import Address, accepts, running, wait_for

ECHO_PORT = 8001
GATEWAY = ADMIN_PORTS["gateway"]


def expiries(*clusters: Cluster) -> dict[str, float]:
    """When the certificate of each component of these nodes expires, by its identity."""
    ports = [ADMIN_PORTS[it] for it in ("agent", "gateway", "dns")]
    parts = [json.loads(it.page(port, "/debug/snapshot")) for it in clusters for port in ports]
    return {it["identity"]: seconds_of(it["certificateUntil"]) for it in parts}


def seconds_of(timestamp: str) -> float:
    return datetime.fromisoformat(timestamp.replace("Z", "+00:00")).timestamp()


@contextmanager
def flow(caller: Cluster) -> Iterator[Callable[[], bool]]:
    """Holds a TCP connection open, and yields a check that it still echoes."""
    address = (look_up(caller, "echo"), ECHO_PORT)
    with socket.create_connection(address, 30) as connection, connection.makefile("rb") as lines:
        connection.sendall(b"echo\n")

        def echoes() -> bool:
            connection.sendall(b"line\n")
            assert lines.readline() == b"line\n"
            return True

        if lines.readline() != b"hello\n":
            raise RuntimeError("the server did not greet")
        yield echoes


def a_new_flow_echoes(caller: Cluster) -> bool:
    with flow(caller) as echoes:
        return echoes()


def has_one_retired_connection(cluster: Cluster) -> bool:
    # A busy worker does not report its connections.
    worker = json.loads(cluster.page(GATEWAY, "/debug/snapshot")).get("worker") or {}
    return sum(1 for it in worker.get("connections", []) if it["retired"]) == 1


def test_certificates_are_renewed_while_a_flow_is_open(tmp_path: Path) -> None:
    # Half of the lifetime is slack for a busy machine.
    with pages(tmp_path, 130, settings={"certificateLifetime": "30s"}) as federation:
        east, west = federation.join_east_and_west()
        first = expiries(east, west)
        server = Address(workload_of(west), ECHO_PORT)
        echo = [*programs.python("echo.py"), "tcp", str(server)]
        federation.stack.enter_context(running(echo, tmp_path / "echo.log"))
        wait_for("the echo server", lambda: accepts(server))
        west.add_service("echo", server.port, ["tcp"], server.host)
        west.publish()
        wait_for("a flow across clusters", lambda: a_new_flow_echoes(east))

        with flow(east) as echoes:
            wait_for("their expiry", lambda: echoes() and max(first.values()) < time.time())
            renewed = expiries(east, west)
            assert renewed.keys() == first.keys() and min(renewed.values()) > time.time()
            assert echoes() and a_new_flow_echoes(east)
            until_page(east, "west")
            for cluster in (east, west):
                assert 'reason="expired"' not in cluster.page(GATEWAY, "/metrics")
                what = "the end of the old connections, except the flow's"
                wait_for(what, partial(has_one_retired_connection, cluster))
            assert echoes()


def test_calls_survive_a_control_plane_outage_of_three_certificate_lifetimes(
    tmp_path: Path,
) -> None:
    lifetime = 10
    with pages(tmp_path, 130, settings={"certificateLifetime": f"{lifetime}s"}) as federation:
        east, west = federation.join_east_and_west()
        federation.nodes[0].stop(crash=True)
        end = time.monotonic() + 3 * lifetime

        def has_served_until_the_end() -> bool:
            try:
                assert (page(east, "west"), page(west, "east")) == ("west", "east")
            except (OSError, RuntimeError) as error:
                raise AssertionError("a call failed during the outage") from error
            return time.monotonic() > end

        wait_for("the outage's end", has_served_until_the_end)
        assert "warning: certificate" in east.page(GATEWAY, "/readyz")
        # A node that starts now has only its old certificate, and its agent waits.
        federation.restart_node(west, crash=True, ready=("gateway", "dns"))
        until_both_serve(east, west)

        federation.nodes[0].start()
        wait_for("new certificates", lambda: min(expiries(east, west).values()) > time.time())
        assert page(east, "west") == "west"
