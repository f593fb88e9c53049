#!/usr/bin/env python3
"""Fills the cluster that routes.sh has prepared, and measures it. Runs in the node's network."""

import argparse
import http.client
import json
import math
import re
import ssl
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

Json = dict[str, Any]

ROUTES = "/apis/gateway.networking.k8s.io/v1/namespaces/many/httproutes"
MCS = "/apis/multicluster.x-k8s.io/v1beta1/namespaces/many"
HEADER = "x-version"
# The resolution of a change's time. Polling faster would take a core from what is measured.
POLL_SECONDS = 0.004


class ApiServer:
    """A client with one connection for each thread."""

    def __init__(self, kubeconfig: Path) -> None:
        text = kubeconfig.read_text()
        self.address = re.findall(r'server: "https://([^"]+)"', text)[0]
        self.token = re.findall(r"token: (\w+)", text)[0]
        self.tls = ssl.create_default_context(cafile=kubeconfig.parent / "certs/apiserver.crt")
        self.local = threading.local()

    def call(self, method: str, path: str, body: Json | None = None) -> Json:
        if not hasattr(self.local, "connection"):
            self.local.connection = http.client.HTTPSConnection(self.address, context=self.tls)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        self.local.connection.request(method, path, body and json.dumps(body).encode(), headers)
        response = self.local.connection.getresponse()
        reply: Json = json.load(response)
        if response.status >= 300:
            raise SystemExit(f"{method} {path}: {reply['message']}")
        return reply

    def items(self, path: str) -> list[Json]:
        return list(self.call("GET", path)["items"])

    def pod(self, namespace: str, prefix: str) -> Json:
        pods = self.items(f"/api/v1/namespaces/{namespace}/pods")
        return next(pod for pod in pods if pod["metadata"]["name"].startswith(prefix))

    def revision(self) -> int:
        """Counts the writes to the whole cluster."""
        return int(self.call("GET", "/api/v1/namespaces")["metadata"]["resourceVersion"])


class Probe:
    """Requests one service through a gateway or an edge, on one connection."""

    def __init__(self, address: str, port: int, service: str) -> None:
        self.connection = http.client.HTTPConnection(address, port, timeout=30)
        self.host = f"{service}.example.com"

    def version(self) -> str | None:
        self.connection.request("GET", "/health", headers={"Host": self.host})
        response = self.connection.getresponse()
        response.read()
        # At an edge the route applies twice, for the Gateway and for the ServiceImport, and each
        # adds the header. A version counts when both have it.
        versions = set(re.split(", ?", response.getheader(HEADER, "")))
        return versions.pop() if response.status == 200 and len(versions) == 1 else None


def service_import(name: str) -> Json:
    return {"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name, "port": 80}


def rules(name: str, version: str) -> list[Json]:
    modifier = {"add": [{"name": HEADER, "value": version}]}
    filters = [{"type": "ResponseHeaderModifier", "responseHeaderModifier": modifier}]
    return [{"filters": filters, "backendRefs": [service_import(name)]}]


def create_service(api: ApiServer, name: str, origin: str) -> None:
    port = {"name": "http", "port": 80, "appProtocol": "http"}
    metadata = {"name": name}
    service = {"metadata": metadata, "spec": {"ports": [port]}}
    api.call("POST", "/api/v1/namespaces/many/services", service)
    endpoints = {
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "ports": [{**port, "port": 8080}],
        "endpoints": [{"addresses": [origin], "conditions": {"ready": True}}],
    }
    api.call("POST", "/apis/discovery.k8s.io/v1/namespaces/many/endpointslices", endpoints)
    export = {"apiVersion": "multicluster.x-k8s.io/v1beta1", "kind": "ServiceExport"}
    api.call("POST", f"{MCS}/serviceexports", {**export, "metadata": metadata})


def create_route(api: ApiServer, name: str) -> None:
    spec = {
        "parentRefs": [service_import(name), {"name": "public"}],
        "hostnames": [f"{name}.example.com"],
        "rules": rules(name, "first"),
    }
    route = {"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "spec": spec}
    api.call("POST", ROUTES, {**route, "metadata": {"name": name}})


def wait_until(what: str, holds: Callable[[], bool], pause: float, seconds: float = 600) -> None:
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            raise SystemExit(f"waited {seconds} s in vain until {what}")
        time.sleep(pause)


def is_at_rest(api: ApiServer) -> bool:
    before = api.revision()
    time.sleep(2)
    # Leases are renewed all the time.
    return api.revision() - before < 5


def is_in_force(route: Json) -> bool:
    parents = route.get("status", {}).get("parents", [])
    met = [
        it["type"] for parent in parents for it in parent["conditions"] if it["status"] == "True"
    ]
    return sorted(met) == ["Accepted", "Accepted", "Ready", "ResolvedRefs", "ResolvedRefs"]


def fill(api: ApiServer, names: list[str]) -> None:
    began = time.monotonic()
    origin = api.pod("many", "origin")["status"]["podIP"]
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda name: create_service(api, name, origin), names))
        print(f"{len(names)} services exist after {time.monotonic() - began:.0f} s", flush=True)
        list(pool.map(lambda name: create_route(api, name), names))
        print(f"{len(names)} routes exist after {time.monotonic() - began:.0f} s", flush=True)
    # The API server has closed this thread's connection, which was idle all that time.
    api.local.connection.close()

    def is_written() -> bool:
        return is_at_rest(api) and all(map(is_in_force, api.items(ROUTES)))

    wait_until("every route's status says that it is in force", is_written, 0)
    print(f"all statuses are written after {time.monotonic() - began:.0f} s", flush=True)


class RouteChanges:
    """Changes the response header that a route sets, and watches for it at gateway and edge."""

    def __init__(self, api: ApiServer) -> None:
        self.api = api
        self.gateway = api.pod("rialto", "rialto-gateway")["status"]["podIP"]
        self.edge = api.pod("many", "public-rialto")["status"]["podIP"]
        derived = api.items("/api/v1/namespaces/rialto/services?labelSelector=rialto.dev/import")
        self.ports = {
            it["metadata"]["annotations"]["rialto.dev/service"]: it["spec"]["ports"][0][
                "targetPort"
            ]
            for it in derived
        }

    def probes(self, name: str) -> dict[str, Probe]:
        gateway = Probe(self.gateway, self.ports[f"many/{name}"], name)
        probes = {"a gateway": gateway, "an edge": Probe(self.edge, 80, name)}
        for who, probe in probes.items():
            if probe.version() is None:
                raise SystemExit(f"{who} does not serve the route {name}")
        return probes

    def change(self, name: str, version: str) -> None:
        self.api.call("PATCH", f"{ROUTES}/{name}", {"spec": {"rules": rules(name, version)}})


def seconds_until_served(probes: dict[str, Probe], version: str, since: float) -> dict[str, float]:
    took: dict[str, float] = {}

    def are_served() -> bool:
        for who, probe in probes.items():
            if who not in took and probe.version() == version:
                took[who] = time.monotonic() - since
        return len(took) == len(probes)

    wait_until(f"version {version} is served", are_served, POLL_SECONDS, 60)
    return took


def measure_changes(changes: RouteChanges, names: list[str], count: int, pause: float) -> None:
    samples: dict[str, list[float]] = {}
    for number in range(count):
        name, version = names[number * len(names) // count], str(number)
        probes = changes.probes(name)
        changes.change(name, version)
        for who, took in seconds_until_served(probes, version, time.monotonic()).items():
            samples.setdefault(who, []).append(took * 1000)
        time.sleep(pause)
    for who, times in sorted(samples.items()):
        p50, p99, longest = (sorted(times)[math.ceil(count * it) - 1] for it in (0.5, 0.99, 1))
        print(
            f"from the API server's response until {who} serves the change: p50 {p50:.0f} ms, "
            f"p99 {p99:.0f} ms (target 100 ms), longest of {count} {longest:.0f} ms",
            flush=True,
        )


def admin_status(address: str, path: str) -> int | None:
    try:
        connection = http.client.HTTPConnection(address, 9902, timeout=30)
        connection.request("GET", path)
        return connection.getresponse().status
    except (OSError, http.client.HTTPException):
        return None


def measure_restart(api: ApiServer, changes: RouteChanges, name: str, containerd: str) -> None:
    """The kubelet starts the container again. Its admin port opens before anything else happens."""
    status = api.pod("rialto", "rialto-agent")["status"]
    address, agent = status["podIP"], status["containerStatuses"][0]
    if agent["restartCount"] > 0:
        raise SystemExit(f"the agent has restarted by itself: {agent['lastState']}")
    probes = changes.probes(name)
    container = agent["containerID"].removeprefix("containerd://")
    subprocess.run(
        ["ctr", "-a", containerd, "-n", "k8s.io", "tasks", "kill", container], check=True
    )
    wait_until("the agent stops", lambda: admin_status(address, "/livez") is None, 0.01, 60)
    changes.change(name, "restarted")
    wait_until("the agent starts", lambda: admin_status(address, "/livez") is not None, 0.01, 60)
    started = time.monotonic()
    with ThreadPoolExecutor(1) as pool:
        served = pool.submit(seconds_until_served, probes, "restarted", started)
        wait_until("the agent is ready", lambda: admin_status(address, "/readyz") == 200, 0.02, 60)
        ready = time.monotonic() - started
    print(f"from its start until the agent is ready and has reported: {ready:.1f} s (target 5 s)")
    for who, took in sorted(served.result().items()):
        print(f"from its start until {who} serves a change that it had missed: {took:.1f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kubeconfig", type=Path, required=True)
    parser.add_argument("--containerd", required=True, help="the socket of the node's containerd")
    parser.add_argument("--services", type=int, default=2000, help="also the number of routes")
    parser.add_argument("--changes", type=int, default=200)
    parser.add_argument("--pause", type=float, default=0.15, help="seconds between two changes")
    options = parser.parse_args()
    api = ApiServer(options.kubeconfig)
    names = [f"s{number}" for number in range(options.services)]
    fill(api, names)
    changes = RouteChanges(api)
    measure_changes(changes, names, options.changes, options.pause)
    measure_restart(api, changes, names[-1], options.containerd)


if __name__ == "__main__":
    main()
