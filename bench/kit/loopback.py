"""Pairs of proxies on loopback, and the same number of requests through each in turns."""

import json
import os
import shutil
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.error import HTTPError

from kit import federation, network, peers, turns
from kit.federation import Service
from kit.peers import Target
from kit.processes import LOAD_CORE, PEER_CORE, Command, Group, capture
from kit.results import log
from kit.tools import BENCH

REFERENCE = {"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "origin"}
CLIENTS = 64
READY_SECONDS = 60
# Gateways choose their transport in this time.
SETTLE_SECONDS = 2.5


class Gateways:
    """A control plane node, and the clusters `source` and `destination` with a gateway each."""

    def __init__(self, stack: ExitStack, binary: Path, directory: Path) -> None:
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        self.servers = stack.enter_context(federation.Servers(binary, directory))
        self._group = stack.enter_context(Group(directory))
        _, self.admin = federation.start_node(self.servers)
        self.pids: list[int] = []
        # All pairs have the same range of virtual IPs, so each needs its own port.
        self._port = int(network.free_addresses(1)[0].rpartition(":")[2])

    def start(
        self, cluster: str, services: list[object], agent: Mapping[str, object], **settings: object
    ) -> None:
        """`agent` and `settings` add to the configurations of the agent and the gateway."""
        spec = {"vipRange": "127.78.0.0/16"} if cluster == "source" else {}
        federation.add_cluster(self.servers, self.admin, cluster, "bench", **spec)
        transport = os.environ.get("RIALTO_BENCH_TRANSPORT", "auto")
        config = {
            "id": "gateway",
            "dataFolder": str(self.servers.directory / f"{cluster}-gateway"),
            "agentSocket": federation.start_agent(self.servers, cluster, services, **agent),
            "tunnel": {"listen": network.free_addresses(1)[0], "carriers": transport},
            "capture": "off",
            "admin": federation.ANY_PORT,
            "workers": 1,
            "accessLog": "off",
            "handoverTimeMax": "0s",
        }
        file = self.servers.write(f"{cluster}-gateway.yaml", config | settings)
        command = [self.servers.binary, "gateway", "--log", "warn", "--config", file]
        self.pids.append(self._group.start(cluster, command, PEER_CORE).pid)

    def serve(self, origin: str, protocol: str, **settings: object) -> Target:
        [address] = self.serve_all([federation.origin_service(origin)], protocol, **settings)
        return Target(address, self.pids)

    def serve_all(
        self, services: Sequence[Service], protocol: str, **settings: object
    ) -> list[str]:
        """Starts both clusters, and returns where callers in `source` reach each service."""
        exported: list[object] = [
            it.entry(protocol, self._port) | {"export": True} for it in services
        ]
        self.start("destination", exported, {}, **settings)
        self.start("source", [], {}, capture="bind", **settings)
        return [f"{self._virtual_ip(it.name)}:{self._port}" for it in services]

    def _virtual_ip(self, service: str) -> str:
        deadline = time.monotonic() + READY_SECONDS
        while time.monotonic() < deadline:
            with suppress(HTTPError, LookupError):
                found = json.loads(self.admin.request(f"namespaces/bench/services/{service}"))
                return str(found["status"]["virtualIps"]["source"][0])
            time.sleep(0.2)
        raise SystemExit(f"the service bench/{service} got no virtual IP")

    def add_routes(self, services: Sequence[Service]) -> None:
        """Returns when both gateways have them."""
        references = [REFERENCE | {"name": it.name} for it in services]
        routes = [
            it.route(reference | {"port": self._port}, parentRefs=[reference])
            for it, reference in zip(services, references, strict=True)
        ]
        self.admin.run(f"apply --wait -f {self.servers.write_all('routes.yaml', routes)}")


def has_envoy(case: str) -> bool:
    found = bool(shutil.which(os.environ.get("ENVOY_BIN", "envoy")))
    if not found:
        log(f"{case} is skipped: Envoy is not on the PATH, and ENVOY_BIN does not name it")
    return found


def start_envoys(
    group: Group, work: Path, name: str, variant: str, origin: str, **destination: str
) -> Target:
    """`destination` adds to the environment of that Envoy's launcher."""
    peer = peers.Peer(name, BENCH / "peers/envoy.sh", variant, on_loopback=True)
    listen, tunnel = network.free_addresses(2)
    pair = [
        peers.launch(group, work, peer, "gwb", tunnel, origin, **destination),
        peers.launch(group, work, peer, "gwa", listen, tunnel),
    ]
    return Target(listen, [it.pid for it in pair])


@dataclass(frozen=True)
class Load:
    """A load generator with a fixed number of requests."""

    case: str
    # For an address and a number of requests.
    command: Callable[[str, int], Command]
    # What it prints if all of them succeed; {} stands for their number.
    success: str

    def warm_up(self, targets: Mapping[str, Target], requests: int) -> None:
        deadline = time.monotonic() + READY_SECONDS
        for name, target in targets.items():
            while True:
                result = capture(self.command(target.address, CLIENTS), LOAD_CORE)
                if self.success.format(CLIENTS) in result.stdout:
                    break
                if time.monotonic() > deadline:
                    output = result.stdout + result.stderr
                    raise SystemExit(f"{self.case}: {name} does not serve:\n{output}")
                time.sleep(0.2)
        time.sleep(SETTLE_SECONDS)
        self.cpu_us(targets, max(requests // 10, CLIENTS))

    def cpu_us(self, targets: Mapping[str, Target], requests: int) -> dict[str, float]:
        """CPU time per request, by target. Ends the run if a request fails."""
        loads = {
            name: turns.Load(self.command(it.address, requests), it.pids)
            for name, it in targets.items()
        }
        costs = {}
        for name, result in turns.run(loads).items():
            if self.success.format(requests) not in result.output:
                raise SystemExit(f"{self.case}: {name}: requests failed:\n{result.output}")
            costs[name] = round(result.server_cpu_seconds * 1e6 / requests, 3)
        return costs
