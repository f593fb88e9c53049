"""A host's files, and its membership of the fleet."""

import json
from dataclasses import replace

from harness.federation import ADMIN_PORTS, Cluster, Federation, write
from model.features import GRANTED, HOME, ORDINARY, name_of
from model.machines import on_host
from model.world import World


class Host:
    def __init__(self, federation: Federation, cluster: Cluster) -> None:
        self.federation, self.cluster = federation, cluster
        home = federation.directory / cluster.name
        self.token, self.workloads = home / "host.token", home / "workloads.yaml"
        config = {
            "id": f"host-{cluster.name}",
            "dataFolder": str(home / "host"),
            "tokenFile": str(self.token),
            "workloads": str(self.workloads),
            # Callers find a DNS server at the same address on both machines.
            "dns": {"listen": [f"{cluster.host}:5353"], "upstreams": []},
            "drainTimeMax": "0s",
        }
        write(home / "host.yaml", {"host": config})

    def issue_token(self) -> None:
        grant = [f"--identity={it}" for it in GRANTED[self.cluster.name]]
        grant += [f"--service={it}" for it in ORDINARY]
        command = ["join", "token", "--cluster", self.cluster.name, "--hosts", *grant]
        self.token.write_text(self.federation.rialto(*command))

    def page(self, path: str) -> str:
        with on_host(self.cluster.name):
            return replace(self.cluster, host="127.0.0.1").page(9903, path)

    def name(self) -> str:
        return name_of(json.loads(self.page("/debug/snapshot"))["identity"] or "")

    def revoke(self) -> None:
        self.federation.rialto("delete", "host", self.name())

    def has_converged(self, world: World) -> bool:
        """No component acknowledges a change of hosts, so this reads the agent's table."""
        cluster = self.cluster.name
        if not world.has_agent_in(cluster):
            return bool(self.name())
        if world.has_host(cluster):
            self.page("/readyz")
        table = json.loads(self.cluster.page(ADMIN_PORTS["agent"], "/debug/snapshot"))["table"]
        if not (fleet := (table or {}).get("fleet")):
            return False
        hosted = {it for it in ORDINARY if world.is_hosted(it) and world.has_host(HOME)}
        has_endpoints = cluster != HOME or set(fleet["proxied"]) == hosted
        return has_endpoints and (self.name() in fleet["hosts"]) == world.has_host(cluster)
