"""A cloud's load balancer for one cluster: load_balancer.py STATE_DIRECTORY NODE_ADDRESS...

It gives each Service of type LoadBalancer an address in the upper half of the nodes' network, or
the one that the Service asks for. kube-proxy serves the address.
"""

import json
import ssl
import subprocess
import sys
import threading
import time
from contextlib import closing
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from pathlib import Path
from typing import Any

Json = dict[str, Any]

WATCH_SECONDS = 300
RETRY_SECONDS = 1
HEALTH_CHECK_SECONDS = 0.5


class ApiServer:
    def __init__(self, state: Path, host: str) -> None:
        self.host = host
        self.tls = ssl.create_default_context(cafile=state / "certs/apiserver.crt")
        self.headers = {
            "Authorization": f"Bearer {(state / 'token').read_text().strip()}",
            "Content-Type": "application/merge-patch+json",
        }

    def request(self, method: str, path: str, body: str | None = None) -> HTTPResponse:
        connection = HTTPSConnection(self.host, 6443, context=self.tls, timeout=2 * WATCH_SECONDS)
        connection.request(method, f"/api/v1/{path}", body, self.headers)
        response = connection.getresponse()
        if response.status != 200:
            raise HTTPException(f"{method} {path}: status {response.status}")
        return response


class LoadBalancer:
    def __init__(self, state: Path, nodes: list[str]) -> None:
        self.api = ApiServer(state, nodes[0])
        self.nodes = nodes
        network = nodes[0].rpartition(".")[0]
        self.pool = [f"{network}.{host}" for host in range(130, 255)]
        # The address and health check port of each Service, by its path in the API.
        self.assigned: dict[str, tuple[str, int | None]] = {}

    def follow_services(self) -> None:
        listed = json.load(self.api.request("GET", "services"))
        self.assigned = {}
        # Services that have an address go first, so that no other Service gets it.
        for service in sorted(listed["items"], key=lambda it: address_in_status(it) is None):
            self.assign(service)
        version = listed["metadata"]["resourceVersion"]
        watch = f"services?watch=1&timeoutSeconds={WATCH_SECONDS}&resourceVersion={version}"
        for event in map(json.loads, self.api.request("GET", watch)):
            if event["type"] == "ERROR":
                return
            self.assigned.pop(path_of(event["object"]), None)
            if event["type"] != "DELETED":
                self.assign(event["object"])

    def assign(self, service: Json) -> None:
        spec = service["spec"]
        if spec.get("type") != "LoadBalancer":
            return
        taken = {address for address, _ in self.assigned.values()}
        free = next((it for it in self.pool if it not in taken), None)
        address = address_in_status(service) or spec.get("loadBalancerIP") or free
        if address is None:
            print(f"no address is left for {path_of(service)}", flush=True)
            return
        self.assigned[path_of(service)] = (address, spec.get("healthCheckNodePort"))
        if address_in_status(service) is None:
            status = {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}
            self.api.request("PATCH", f"{path_of(service)}/status", json.dumps(status)).read()

    def route_to_healthy_nodes(self) -> None:
        """With `externalTrafficPolicy: Local`, only a node with an endpoint serves an address."""
        routes: dict[str, str] = {}
        while True:
            for address, port in list(self.assigned.values()):
                # The current node goes first, so that open connections stay on it.
                candidates = [routes.get(address, self.nodes[0]), *self.nodes]
                node = next((it for it in candidates if port is None or is_healthy(it, port)), None)
                if node and routes.get(address) != node:
                    subprocess.run(["ip", "route", "replace", address, "via", node], check=False)
                    routes[address] = node
            time.sleep(HEALTH_CHECK_SECONDS)


def path_of(service: Json) -> str:
    return "namespaces/{namespace}/services/{name}".format_map(service["metadata"])


def address_in_status(service: Json) -> str | None:
    ingress = service.get("status", {}).get("loadBalancer", {}).get("ingress", [])
    return next((it["ip"] for it in ingress if "ip" in it), None)


def is_healthy(node: str, port: int) -> bool:
    try:
        with closing(HTTPConnection(node, port, timeout=5)) as connection:
            connection.request("GET", "/healthz")
            return connection.getresponse().status == 200
    except (OSError, HTTPException):
        return False


def main() -> None:
    state, *nodes = sys.argv[1:]
    balancer = LoadBalancer(Path(state), nodes)
    if len(nodes) > 1:
        threading.Thread(target=balancer.route_to_healthy_nodes, daemon=True).start()
    while True:
        try:
            balancer.follow_services()
        except (OSError, HTTPException, ValueError) as error:
            print(error, flush=True)
            time.sleep(RETRY_SECONDS)


if __name__ == "__main__":
    main()
