"""The hosts' machines. Each needs its own network, because it binds its fleet's virtual IPs."""

import ctypes
import functools
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from model.features import HOSTS, USERS, Probe, fleet_address_of, host_address_of
from networks.sites import Namespace

LIBC = ctypes.CDLL(None, use_errno=True)
# Never closed: all walks share the machines, which end with the PID namespace.
HOLDERS = ExitStack()


@functools.cache
def machine_of(cluster: str) -> Namespace:
    machine, link = Namespace(HOLDERS), f"host{HOSTS.index(cluster)}"
    Namespace().shell(f"""
        ip link add {link} type veth peer name eth0 netns {machine.pid}
        ip address add {fleet_address_of(cluster)}/30 dev {link}; ip link set {link} up""")
    machine.shell(f"ip address add {host_address_of(cluster)}/30 dev eth0; ip link set eth0 up")
    return machine


@contextmanager
def on_host(cluster: str) -> Iterator[None]:
    """Sockets that this thread makes meanwhile belong to the cluster's host."""
    path = f"/proc/{machine_of(cluster).pid}/ns/net"
    with open("/proc/thread-self/ns/net") as own, open(path) as other:
        enter_namespace(other.fileno())
        try:
            yield
        finally:
            enter_namespace(own.fileno())


def enter_namespace(descriptor: int) -> None:
    if LIBC.setns(descriptor, 0) != 0:
        raise OSError(f"setns: {os.strerror(ctypes.get_errno())}")


def can_call(probe: Probe) -> bool:
    """Without root, the test runs in a user namespace that has only user 0."""
    users = int(Path("/proc/self/uid_map").read_text().split()[2])
    return not probe.is_on_host or USERS[probe.caller] < users
