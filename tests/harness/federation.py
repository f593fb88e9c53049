"""A federation on loopback addresses, for a process that has a network namespace of its own."""

import json
import os
import re
import signal
import subprocess
import urllib.request
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from harness.control_plane import first_node
from harness.processes import PATIENCE_SECONDS, Address, output_of, running, wait_for

NAMESPACE = "tests"
# Every connection on loopback comes from this address, unless the client binds another.
CALLER = {"address": "127.0.0.1", "namespace": NAMESPACE, "account": "client"}
TUNNEL_PORT = 7443
ADMIN_PORTS = {"agent": 9902, "gateway": 9903, "dns": 9904, "edge": 9906}
# The Gateway that a cluster's edge serves.
GATEWAY = "public"

Json = dict[str, Any]


def write(path: Path, content: object) -> Path:
    """Replaces a YAML file in one step, as a process that watches it requires."""
    aside = path.with_suffix(".new")
    aside.write_text(json.dumps(content))
    return aside.rename(path)


def resource(kind: str, name: str, spec: Json, namespace: str = NAMESPACE) -> Json:
    is_gateway_api = kind.endswith("Route") or kind in ("Gateway", "ListenerSet")
    group = "gateway.networking.k8s.io/v1" if is_gateway_api else "rialto.dev/v1alpha1"
    metadata = {"namespace": namespace, "name": name}
    return {"apiVersion": group, "kind": kind, "metadata": metadata, "spec": spec}


def reference(service: str) -> Json:
    return {"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": service}


@contextmanager
def firewall(hook: str, *rules: str) -> Iterator[None]:
    """Applies nftables rules until the block ends; `hook` is such as `filter hook input`."""
    table = f"t{uuid.uuid4().hex}"
    chain = f"chain rules {{ type {hook} priority 0; {'; '.join(rules)}; }}"
    output_of(["nft", "-f", "-"], f"table ip {table} {{\n{chain}\n}}\n")
    try:
        yield
    finally:
        output_of(["nft", "delete", "table", "ip", table])


def kill(pid: int) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


@dataclass
class Cluster:
    """One node: agent, gateway and DNS proxy."""

    name: str
    host: str
    transport: str
    registry: Path
    pid: int = 0
    edge_pid: int = 0
    services: dict[str, Json] = field(default_factory=dict)
    spec: Json = field(default_factory=dict)

    def resource(self, **changes: object) -> Json:
        """The Cluster object, with these changes to its spec."""
        cluster = resource("Cluster", self.name, self.spec | changes)
        return cluster | {"metadata": {"name": self.name}}

    def add_service(self, name: str, port: int, protocols: list[str], host: str | None) -> None:
        """Adds a service with one endpoint at `host`, or with none; `publish` exports it."""
        self.services[name] = {
            "namespace": NAMESPACE,
            "name": name,
            "export": True,
            "ports": [{"name": it, "port": port, "protocol": it} for it in protocols],
            "endpoints": [{"address": host}] if host else [],
        }
        if protocols != ["udp"]:
            # A busy machine must not make an endpoint look unhealthy.
            self.services[name]["check"] = {"type": "tcp", "interval": "1m", "timeout": "30s"}

    def publish(self) -> None:
        services = list(self.services.values())
        write(self.registry, {"allowLoopback": True, "services": services, "callers": [CALLER]})

    def resolve(self, services: list[str]) -> dict[str, str]:
        """The virtual IPs of services, from this cluster's DNS proxy."""
        names = [f"{service}.{NAMESPACE}.svc.clusterset.local" for service in services]

        def ask() -> dict[str, str] | None:
            hosts = output_of(["dig", f"@{self.host}", "-p", "5353", "+short", *names]).split()
            return dict(zip(services, hosts, strict=True)) if len(hosts) == len(names) else None

        return wait_for(f"{names[0]} in {self.name}", ask)

    def page(self, port: int, path: str) -> str:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.host}:{port}{path}", timeout=30) as response:
            return str(response.read().decode())

    def assert_transport(self, peer: "Cluster") -> None:
        """Both the kernel and the gateway must say that the configured transport leads to peer."""
        if self.transport == "auto":
            return
        sockets = output_of(
            ["ss", "-Htnp", "state", "established", f"dst {peer.host}:{TUNNEL_PORT}"]
        )
        has_tcp = f"pid={self.pid}," in sockets
        assert has_tcp == (self.transport == "tcp"), f"{self.name} to {peer.name}: {sockets}"

        def reported() -> set[str]:
            lines = re.findall(r"^\w+_peer_carrier\{(.*)\} 1$", self.page(9903, "/metrics"), re.M)
            ours = [line for line in lines if f'"{peer.name}"' in line]
            return set(re.findall(r'carrier="(\w+)"', " ".join(ours)))

        assert wait_for("the transport's metric", reported) == {self.transport}


class Federation:
    """A control plane and the clusters that join it. They end with `stack`."""

    def __init__(
        self,
        stack: ExitStack,
        directory: Path,
        binary: str,
        block: int,
        listen: str = "",
        settings: Json | None = None,
    ) -> None:
        """Uses the addresses 127.BLOCK.0.0 to 127.BLOCK+9.255.255, and `listen` for clusters."""
        self.stack = stack
        self.directory = directory
        self.binary = binary
        self.block = block
        self.clusters: list[Cluster] = []
        self.started: dict[int, subprocess.Popen[bytes]] = {}
        self.host = f"127.{block}.0.1"
        config = node_ports(self.host) | ({"listen": listen} if listen else {}) | (settings or {})
        self.nodes = [first_node(stack, directory, binary, config)]

    @property
    def control_plane(self) -> "subprocess.Popen[bytes]":
        return self.nodes[0].process

    def client_command(self, *arguments: str) -> list[str]:
        return self.nodes[0].client_command(*arguments)

    def rialto(self, *arguments: str) -> str:
        return output_of(self.client_command(*arguments))

    def add_node(self) -> str:
        """Starts another control plane node, and returns its URL. Gateways stay at the first."""
        number = len(self.nodes) + 1
        ports = node_ports(f"127.{self.block}.0.{number}")
        self.nodes.append(self.nodes[0].add_peer(f"bridge-{number}", ports))
        return self.nodes[-1].url

    def apply(self, resources: list[Json]) -> None:
        """Returns when every gateway serves the resources."""
        self.rialto("apply", "--wait", "-f", self.file_of(resources))

    def delete(self, resources: list[Json]) -> None:
        self.rialto("delete", "--wait", "-f", self.file_of(resources))

    def file_of(self, resources: list[Json]) -> str:
        path = self.directory / "resources.yaml"
        path.write_text("\n---\n".join(json.dumps(it) for it in resources))
        return str(path)

    def join(self, name: str, transport: str, binary: str | None = None) -> Cluster:
        """Starts a cluster whose gateway uses `quic`, `tcp`, or either (`auto`)."""
        cluster = self.declare(name, transport)
        self.start_node(cluster, node_config(cluster, self.directory / name), binary)
        return cluster

    def join_by_relay(
        self,
        relay: Cluster,
        home: Cluster,
        configure: Callable[[Cluster, Path], Json] | None = None,
    ) -> Cluster:
        """Starts a cluster whose packets to and from `home` are dropped, so it needs the relay."""
        self.apply([relay.resource(relay=True)])
        cluster = self.declare("by-relay", "quic")
        pairs = f"{cluster.host} . {home.host}, {home.host} . {cluster.host}"
        rule = f"ip saddr . ip daddr {{ {pairs} }} drop"
        self.stack.enter_context(firewall("filter hook input", rule))
        self.start_node(cluster, (configure or node_config)(cluster, self.directory / cluster.name))
        return cluster

    @contextmanager
    def outage(self, *directions: str) -> Iterator[None]:
        """Drops the packets `to` or `from` the side of each tunnel that was dialled."""
        fields = {"to": ("daddr", "dport"), "from": ("saddr", "sport")}
        rules = [
            f"ip {address} 127.{self.block}.0.0/16 th {port} {TUNNEL_PORT} drop"
            for address, port in (fields[it] for it in directions)
        ]
        with firewall("filter hook input", *rules):
            yield

    def reload(self, pid: int) -> int:
        """Returns the ID of the process that has taken over."""
        new = int(output_of([self.binary, "reload", str(pid)]).split()[1])
        self.stack.callback(kill, new)
        return new

    def start_node(self, cluster: Cluster, config: Json, binary: str | None = None) -> None:
        cluster.pid = self.start(cluster, "node", config, binary)
        for component in config:
            self.wait_until_ready(cluster, component)

    def start(self, cluster: Cluster, command: str, config: Json, binary: str | None = None) -> int:
        """Starts `rialto COMMAND` in a cluster, and returns its process ID."""
        home = self.directory / cluster.name
        file = write(home / f"{command}.yaml", config)
        started = running(
            [binary or self.binary, command, "--config", file], home / f"{command}.log"
        )
        process = self.stack.enter_context(started)
        self.started[process.pid] = process
        return process.pid

    def stop_node(self, cluster: Cluster, *, crash: bool = False) -> None:
        """Does nothing to a node that has ended."""
        process = self.started[cluster.pid]
        (process.kill if crash else process.terminate)()
        process.wait(PATIENCE_SECONDS)

    def restart_node(
        self,
        cluster: Cluster,
        binary: str | None = None,
        *,
        crash: bool = False,
        ready: Sequence[str] = ("agent", "gateway", "dns"),
    ) -> None:
        """The node finds its identity and its state on its disk."""
        self.stop_node(cluster, crash=crash)
        config = json.loads((self.directory / cluster.name / "node.yaml").read_text())
        cluster.pid = self.start(cluster, "node", config, binary)
        for component in ready:
            self.wait_until_ready(cluster, component)

    def wait_until_ready(self, cluster: Cluster, component: str) -> None:
        what = f"the {component} of {cluster.name} (see {self.directory / cluster.name})"
        wait_for(what, partial(cluster.page, ADMIN_PORTS[component], "/readyz"))

    def join_with_edge(self, name: str, transport: str) -> Cluster:
        """Like `join`, for a cluster in which `start_edge` can be called."""
        cluster = self.declare(name, transport)
        home = self.directory / name
        (home / "objects").mkdir()
        config = node_config(cluster, home)
        config["agent"]["edge"] = {"objects": str(home / "objects")}
        self.start_node(cluster, config)
        return cluster

    def start_edge(self, cluster: Cluster, listeners: list[Json], routes: list[Json]) -> None:
        """Starts an edge on the cluster's host, or updates it; the routes' parent is GATEWAY."""
        home = self.directory / cluster.name
        spec = {"gatewayClassName": "rialto", "listeners": listeners}
        objects = [resource("Gateway", GATEWAY, spec), *routes]
        aside = home / "objects.yaml"
        aside.write_text("\n---\n".join(json.dumps(it) for it in objects))
        aside.rename(home / "objects" / aside.name)
        if cluster.edge_pid:
            return
        config = {
            "id": "edge",
            "gateway": f"{NAMESPACE}/{GATEWAY}",
            "dataFolder": str(home / "edge"),
            "agentSocket": str(home / "agent.sock"),
            "addresses": [cluster.host],
            "tunnel": {"carriers": cluster.transport},
            "admin": f"{cluster.host}:{ADMIN_PORTS['edge']}",
            "workers": 1,
            "handoverTimeMax": "0s",
            "drainTimeMax": "1s",
            "clientStreamsMax": 4096,
        }
        cluster.edge_pid = self.start(cluster, "edge", config)
        self.wait_until_ready(cluster, "edge")

    def declare(self, name: str, transport: str) -> Cluster:
        """Creates a Cluster, and a directory with its registry file and join token."""
        number = len(self.clusters) + 1
        home = self.directory / name
        home.mkdir()
        cluster = Cluster(name, f"127.{self.block}.{number}.1", transport, home / "registry.yaml")
        cluster.publish()
        cluster.spec = {
            "vipRange": f"127.{self.block + number}.0.0/16",
            "vipRange6": f"fd52:{self.block}:{number}::/64",
        }
        self.rialto("apply", "-f", self.file_of([cluster.resource()]))
        (home / "token").write_text(self.rialto("join", "token", "--cluster", name))
        self.clusters.append(cluster)
        return cluster

    def address(self, caller: Cluster, service: str, port: int, protocol: str) -> Address:
        """Where callers in a cluster reach a service, once their gateway has an endpoint for it."""
        address = Address(caller.resolve([service])[service], port)
        source = f"{NAMESPACE}/{CALLER['account']}@{caller.name}"
        target = f"{NAMESPACE}/{service}:{port}{'/udp' if protocol == 'udp' else ''}"
        explain = ["explain", "--from", source, "--to", target]
        wait_for(f"a path from {caller.name} to {service}", lambda: self.rialto(*explain))
        return address


def node_ports(host: str) -> Json:
    return {"listen": f"{host}:7600", "rest": f"{host}:7601", "admin": f"{host}:7602"}


def node_config(cluster: Cluster, home: Path) -> Json:
    host = cluster.host
    socket = str(home / "agent.sock")
    tunnel = {"listen": f"{host}:{TUNNEL_PORT}"}
    if cluster.transport != "auto":
        tunnel["carriers"] = cluster.transport
    return {
        "agent": {
            "dataFolder": str(home / "agent"),
            "registry": {"static": str(cluster.registry)},
            "socket": socket,
            "tokenFile": str(home / "token"),
            "listen": f"{host}:9905",
            "admin": f"{host}:9902",
        },
        "gateway": {
            "id": "gateway",
            "dataFolder": str(home / "gateway"),
            "agentSocket": socket,
            "tunnel": tunnel,
            "workers": 1,
            "admin": f"{host}:9903",
        },
        "dns": {
            "id": "dns",
            "dataFolder": str(home / "dns"),
            "agentSocket": socket,
            "listen": [f"{host}:5353"],
            "upstreams": [],
            "admin": f"{host}:9904",
        },
    }
