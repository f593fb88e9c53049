"""Two network namespaces joined by a veth pair, and the host settings that they need."""

import os
import socket
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path

from kit import interrupts
from kit.processes import capture, require
from kit.results import log

# The client and the source gateway run in the first; the destination gateway and the origin in
# the second.
SOURCE, DESTINATION = f"rialto-bench-{os.getpid()}a", f"rialto-bench-{os.getpid()}b"
# 198.18.0.0/15 is reserved for benchmarks.
VETH_SOURCE, VETH_DESTINATION, VETH_BACKUP = "198.18.0.1", "198.18.0.2", "198.18.0.3"
WAN_SOURCE, WAN_DESTINATION = "198.19.0.1", "198.19.0.2"
ORIGIN_PORT, SERVICE_PORT, TUNNEL_PORT = 18080, 19080, 19443
# Where the client reaches the first proxy.
SERVICE = f"127.0.0.1:{SERVICE_PORT}"

SOCKET_BUFFER_BYTES = 16 << 20
NAMESPACE_SETTINGS = (
    "net.ipv4.tcp_tw_reuse=1",
    "net.ipv4.ip_local_port_range=20000 65000",
    "net.ipv4.tcp_rmem=4096 131072 67108864",
    "net.ipv4.tcp_wmem=4096 131072 67108864",
)


def free_addresses(count: int) -> list[str]:
    """Different TCP ports on the host's loopback that nothing uses now."""
    with ExitStack() as stack:
        probes = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{probe.getsockname()[1]}" for probe in probes]


@contextmanager
def _host_setting(name: str, value: str) -> Iterator[None]:
    """Changes a sysctl of the host for the block. A container may not allow that."""
    path = Path("/proc/sys", *name.split("."))
    previous = None
    try:
        try:
            previous = path.read_text()
            path.write_text(value)
        except OSError as error:
            previous = None
            log(f"cannot set {name}: {error.strerror}")
        yield
    finally:
        if previous is not None:
            with interrupts.deferred():
                path.write_text(previous)


def all_congestion_controls() -> AbstractContextManager[None]:
    """A namespace may use only the algorithms that the host allows."""
    available = Path("/proc/sys/net/ipv4/tcp_available_congestion_control").read_text()
    return _host_setting("net.ipv4.tcp_allowed_congestion_control", available)


@contextmanager
def namespace(name: str) -> Iterator[None]:
    try:
        require(["ip", "netns", "add", name])
        require(["ip", "-n", name, "link", "set", "lo", "up"])
        yield
    finally:
        with interrupts.deferred():
            capture(["ip", "netns", "del", name])


@contextmanager
def two_namespaces(congestion_control: str) -> Iterator[None]:
    with ExitStack() as stack:
        stack.enter_context(all_congestion_controls())
        for limit in ("net.core.rmem_max", "net.core.wmem_max"):
            stack.enter_context(_host_setting(limit, str(SOCKET_BUFFER_BYTES)))
        for name in (SOURCE, DESTINATION):
            stack.enter_context(namespace(name))
            _configure(name, congestion_control)
        _connect()
        yield


def _configure(name: str, congestion_control: str) -> None:
    key = "net.ipv4.tcp_congestion_control"
    for setting in (f"{key}={congestion_control}", *NAMESPACE_SETTINGS):
        capture(["sysctl", "-qw", setting], namespace=name)
    actual = require(["sysctl", "-n", key], name).strip()
    if actual != congestion_control:
        raise SystemExit(f"congestion control is {actual}; try: modprobe tcp_{congestion_control}")


def _connect() -> None:
    peer = ["peer", "name", "veth0", "netns", DESTINATION]
    require(["ip", "link", "add", "veth0", "netns", SOURCE, "type", "veth", *peer])
    for name, addresses in (SOURCE, [VETH_SOURCE]), (DESTINATION, [VETH_DESTINATION, VETH_BACKUP]):
        for address in addresses:
            require(["ip", "-n", name, "addr", "add", f"{address}/24", "dev", "veth0"])
        require(["ip", "-n", name, "link", "set", "veth0", "up"])


def further_addresses(number: int) -> tuple[str, str]:
    """For pairs that run side by side: where a client reaches one, and its destination's host."""
    host = f"198.18.0.{10 + number}"
    require(["ip", "-n", DESTINATION, "addr", "replace", f"{host}/24", "dev", "veth0"])
    return f"127.0.0.{10 + number}:{SERVICE_PORT}", host


def drop_packets_to(address: str) -> None:
    require(["iptables-legacy", "-I", "INPUT", "-d", address, "-j", "DROP"], DESTINATION)


def clear_redirects() -> None:
    """Removes the rules with which a transparent peer captured the client's connections."""
    for program in ("iptables-legacy", "iptables"):
        capture([program, "-t", "nat", "-F", "OUTPUT"], namespace=SOURCE)
