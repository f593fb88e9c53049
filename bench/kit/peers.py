"""The proxies that the kit knows, and the launchers that start them."""

import os
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from kit import network
from kit.network import DESTINATION, ORIGIN_PORT, SERVICE, SOURCE, TUNNEL_PORT
from kit.processes import PEER_CORE, Group, Process
from kit.tools import BENCH


class Peer(NamedTuple):
    name: str
    launcher: Path
    variant: str
    # The client dials the origin's address, and the launcher redirects the connection.
    transparent: bool = False
    # Its gateways run on the host, and not in the two namespaces.
    on_loopback: bool = False


class Target(NamedTuple):
    """Where the load goes, and whose CPU time and memory count."""

    address: str
    pids: list[int]


def _peer(name: str, variant: str = "") -> Peer:
    """`envoy-h2` is the launcher envoy.sh with the variant h2."""
    program, _, suffix = name.partition("-")
    return Peer(name, BENCH / "peers" / f"{program}.sh", variant or suffix)


ONE_HOP = [_peer("nginx", "l7"), _peer("haproxy", "h1"), _peer("envoy", "h1"), _peer("caddy", "h1")]
TWO_HOPS = [
    *map(_peer, ["nginx-stream", "nginx-l7", "haproxy-tcp", "haproxy-h2"]),
    _peer("stunnel", "tcp"),
    *map(_peer, ["envoy-tcp", "envoy-connect", "envoy-h2", "envoy-h3", "caddy-h2", "caddy-h3"]),
]
EDGE = [_peer("nginx", "l7"), _peer("haproxy", "h2"), _peer("envoy", "h2")]
FAILOVER = [*map(_peer, ["envoy-h2", "envoy-h3", "haproxy-h2", "nginx-l7"])]


def is_installed(peer: Peer) -> bool:
    program = peer.launcher.stem
    return bool(shutil.which(os.environ.get(f"{program.upper()}_BIN", program)))


def launch(
    group: Group, work: Path, peer: Peer, role: str, listen: str, upstream: str, **more: str
) -> Process:
    """Starts one proxy. bench/README.md describes the variables; `more` adds some."""
    namespace = None if peer.on_loopback else {"gwa": SOURCE, "gwb": DESTINATION}.get(role)
    destination_host = (upstream if role == "gwa" else listen).rpartition(":")[0]
    environment = {
        "FB_ROLE": role,
        "FB_VARIANT": peer.variant,
        "FB_LISTEN": listen,
        "FB_UPSTREAM": upstream,
        "FB_SVC": f"{destination_host}:{ORIGIN_PORT}" if namespace else upstream,
        "FB_CERTS": str(work / "certs"),
        "FB_WORK": str(work / f"{peer.name}-{role}"),
        **more,
    }
    return group.start(peer.name, ["bash", peer.launcher], PEER_CORE, namespace, environment)


@contextmanager
def pair(
    work: Path, peer: Peer | None, destination_host: str, service: str = SERVICE
) -> Iterator[Target]:
    """A gateway in each namespace. Without a peer, the client dials the origin directly."""
    origin, tunnel = f"{destination_host}:{ORIGIN_PORT}", f"{destination_host}:{TUNNEL_PORT}"
    if peer is None:
        yield Target(origin, [])
        return
    with Group(work) as group:
        destination = launch(group, work, peer, "gwb", tunnel, origin)
        time.sleep(0.5)
        source = launch(group, work, peer, "gwa", service, tunnel)
        yield Target(origin if peer.transparent else service, [source.pid, destination.pid])
    network.clear_redirects()
