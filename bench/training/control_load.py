"""Writes, watches and the reads of the web UI."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

from kit.federation import Client
from kit.results import log

from training.sites import CATALOG, NAMESPACE

WRITERS, WATCHERS = 16, 20
WRITES, READS = 5000, 30


def _target(service: str) -> dict[str, object]:
    reference = {"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": service}
    return {"targetRefs": [reference]}


def _allow(admin: Client, service: str, cluster: str) -> None:
    rules = {"action": "ALLOW", "rules": [{"from": [{"clusters": [cluster]}]}]}
    admin.put("AccessPolicy", service, _target(service) | rules, NAMESPACE)


def apply_policies(admin: Client) -> None:
    """The policies of the service `guarded` are evaluated for each call, and refuse none."""
    _allow(admin, "guarded", "auto-caller")
    limits = {"breaker": {"maxRequests": 10_000}, "limits": [{"requests": 1_000_000}]}
    admin.put("TrafficPolicy", "guarded", _target("guarded") | limits, NAMESPACE)


def run(admin: Client) -> None:
    log("policy changes")
    for service in CATALOG:
        _allow(admin, service, "auto-caller")
    log("reads")
    for _ in range(READS):
        for view in ("overview", "services", "clusters", "topology", "changes"):
            admin.request(f"views/{view}")
        for path in ("traffic", "check", "accesspolicies"):
            admin.request(path)
    log("watched writes")
    _write_while_watched(admin)


def _write_while_watched(admin: Client) -> None:
    def write(number: int) -> None:
        admin.put("Workspace", f"team-{number % 500}", {"namespaces": [f"team-{number}"]})

    token = admin.token_file.read_text().strip()
    watch = ["h2load", "--h1", f"--clients={WATCHERS}", f"--requests={WATCHERS}"]
    watch += [f"--header=authorization: Bearer {token}"]
    watch += [f"{admin.server}/api/v1/workspaces?watch=true"]
    with subprocess.Popen(watch, stdout=subprocess.DEVNULL) as watchers:
        try:
            with ThreadPoolExecutor(WRITERS) as writers:
                list(writers.map(write, range(WRITES)))
        finally:
            watchers.terminate()
