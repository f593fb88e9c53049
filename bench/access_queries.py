#!/usr/bin/env python3
"""Times the questions about access at one control plane node, as an administrator and as a team.

The federation is synthetic. Each cluster has a real agent with a registry file, and no gateway.
"""

import argparse
import json
import resource
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from kit import interrupts, usage
from kit.federation import TIMEOUT_SECONDS, Client, Servers, add_cluster, start_agent, start_node

NAMESPACES_PER_TEAM = 4
CLUSTERS_PER_SERVICE = 2
# The control plane caches a view for one second.
VIEW_CACHE_SECONDS = 1.05


@dataclass(frozen=True)
class Federation:
    clusters: int
    services: int
    teams: int

    def namespace(self, service: int) -> str:
        team, part = divmod(service % (self.teams * NAMESPACES_PER_TEAM), NAMESPACES_PER_TEAM)
        return f"team-{team}-{part}"

    def services_in(self, cluster: int) -> list[int]:
        every = range(self.services)
        return [it for it in every if (it - cluster) % self.clusters < CLUSTERS_PER_SERVICE]


def add_clusters(servers: Servers, admin: Client, federation: Federation) -> None:
    for number in range(federation.clusters):
        add_cluster(servers, admin, f"cluster-{number}", f"region-{number % 5}")


def start_cluster(servers: Servers, federation: Federation, number: int) -> None:
    services = [
        {
            "namespace": federation.namespace(service),
            "name": f"service-{service}",
            "export": True,
            "ports": [{"port": 80, "protocol": "http"}],
            # Without a health check or a gateway, nothing connects to the endpoint.
            "check": {"type": "none"},
            "endpoints": [{"address": "127.0.0.1"}],
        }
        for service in federation.services_in(number)
    ]
    start_agent(servers, f"cluster-{number}", services)


def wait_for_report(admin: Client, number: int) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not json.loads(admin.request(f"clusters/cluster-{number}"))["status"]["services"]:
        if time.monotonic() > deadline:
            raise SystemExit(f"the agent of cluster-{number} has not reported its services")
        time.sleep(0.2)


def add_teams(admin: Client, federation: Federation) -> None:
    """Each team has a workspace, three bindings and a Guardrail, and each service a policy."""
    for number in range(federation.teams):
        team = f"team-{number}"
        scope = f"workspace:{team}"
        admin.put("Workspace", team, {"namespaces": [f"{team}-*"]})
        admin.put("Guardrail", team, {"scope": scope, "denyByDefault": True})
        for role in ("administrator", "service-owner", "viewer"):
            binding = {"role": role, "scope": scope, "subjects": [f"group:{team}-{role}"]}
            admin.put("RoleBinding", f"{team}-{role}", binding)
    for service in range(federation.services):
        name = f"service-{service}"
        callers = [f"team-{(service + step) % federation.teams}" for step in range(2)]
        policy = {
            "targetRefs": [
                {"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name}
            ],
            "action": "ALLOW",
            "rules": [{"from": [{"workspaces": callers}]}],
        }
        admin.put("AccessPolicy", name, policy, federation.namespace(service))


def command_cpu_seconds() -> float:
    """The CPU time of the commands that have ended."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def measure(ask: Callable[[], str], expected: str, node: int, repetitions: int) -> str:
    """The medians of the elapsed time and of the CPU time of node and command, as table cells."""
    elapsed, cpu = [], []
    for _ in range(repetitions):
        time.sleep(VIEW_CACHE_SECONDS)
        command_cpu = command_cpu_seconds()
        with usage.CpuMeter([node]) as node_cpu:
            started = time.monotonic()
            response = ask()
            elapsed.append(time.monotonic() - started)
        cpu.append(node_cpu.seconds + command_cpu_seconds() - command_cpu)
        if expected not in response:
            raise SystemExit(f"`{expected}` is not in the response: {response[:500]}")
    return " | ".join(f"{statistics.median(times) * 1000:,.0f}" for times in (elapsed, cpu))


def report(admin: Client, federation: Federation, node: int, repetitions: int) -> None:
    member = Client(admin.binary, admin.server, admin.token_file.with_name("member.token"))
    member.token_file.write_text(
        admin.run("token create member --role administrator --scope workspace:team-0")
    )
    # The newest service of the team, whose policy is still in the history.
    last = max(it for it in range(federation.services) if federation.namespace(it) == "team-0-0")
    service = f"team-0-0/service-{last}"
    history = json.loads(admin.request("history?limit=1000"))["items"]
    past = next(it["revision"] for it in reversed(history) if "AccessPolicy" in it["summary"])
    who_can = "auth who-can write accesspolicies -n team-0-0"
    questions: list[tuple[Callable[[Client, str], str], str, str]] = [
        (Client.run, f"who-can-call {service}", "team-"),
        (Client.run, f"history service {service}", f"service-{last}"),
        (Client.run, who_can, "group:team-0-service-owner"),
        (Client.run, f"{who_can} --at {past}", "group:team-0-service-owner"),
        (Client.request, "views/overview", "clusters"),
        (Client.run, "get services", f"service-{last}"),
    ]
    print("| question | administrator, ms | CPU ms | team member, ms | CPU ms |")
    print("| --- | ---: | ---: | ---: | ---: |")
    for ask, question, expected in questions:
        cells = [
            measure(partial(ask, user, question), expected, node, repetitions)
            for user in (admin, member)
        ]
        print(f"| `{question}` | {' | '.join(cells)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the program `rialto`")
    parser.add_argument("--clusters", type=int, default=50)
    parser.add_argument("--services", type=int, default=2000)
    parser.add_argument("--teams", type=int, default=30)
    parser.add_argument("--repetitions", type=int, default=5)
    options = parser.parse_args()
    federation = Federation(options.clusters, options.services, options.teams)
    if federation.services < federation.clusters or min(federation.clusters, federation.teams) < 2:
        parser.error("it needs two clusters, two teams, and at least as many services as clusters")
    interrupts.exit_on_signals()
    with (
        tempfile.TemporaryDirectory() as directory,
        Servers(options.binary.resolve(), Path(directory)) as servers,
    ):
        started = time.monotonic()
        node, admin = start_node(servers)
        add_clusters(servers, admin, federation)
        add_teams(admin, federation)
        for number in range(federation.clusters):
            start_cluster(servers, federation, number)
            wait_for_report(admin, number)
        print(f"set up in {time.monotonic() - started:.0f} s", file=sys.stderr)
        report(admin, federation, node, options.repetitions)


if __name__ == "__main__":
    main()
