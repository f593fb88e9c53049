"""What the tests of a fleet's sources share."""

import json
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness.federation import NAMESPACE, Json
from harness.processes import output_of, wait_for
from networks.sites import Site


@contextmanager
def web_server(text: str) -> Iterator[int]:
    """Responds with `text` on a port of 127.0.0.1, in this process's network namespace."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode())

        def log_message(self, format: str, *args: object) -> None:
            pass

    class Server(ThreadingHTTPServer):
        def handle_error(self, request: object, client_address: object) -> None:
            """Health checks reset their connections."""

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def virtual_ip(site: Site, service: str) -> str:
    name = f"{service}.{NAMESPACE}.svc.clusterset.local"
    dig = site.network.command("dig", f"@{site.cluster.host}", "-p", "5353", "+short", name)
    return output_of(dig).strip()


def call(site: Site, service: str, port: int = 80) -> str:
    """The response that a caller in the site gets; empty if the call fails."""
    address = virtual_ip(site, service)
    try:
        return site.curl("--fail", f"http://{address}:{port}").strip() if address else ""
    except RuntimeError:
        return ""


def wait_for_response(site: Site, service: str, text: str) -> None:
    wait_for(f"`{text}` from {service} in {site.name}", lambda: call(site, service) == text)


def services(site: Site) -> dict[str, Json]:
    """The status of each service that the control plane has from the site."""
    listed = json.loads(site.federation.rialto("get", "services", "-n", NAMESPACE, "-o", "json"))
    found = {it["metadata"]["name"]: it["status"]["clusters"] for it in listed["items"]}
    return {name: clusters[site.name] for name, clusters in found.items() if site.name in clusters}


def check(site: Site) -> str:
    try:
        return site.federation.rialto("check")
    except RuntimeError as failed:
        return str(failed)


def metric(site: Site, name: str) -> int:
    """The sum over an agent's series of that name."""
    page = site.curl(f"http://{site.cluster.host}:9902/metrics")
    return sum(map(int, re.findall(rf"^rialto_agent_{name}(?:{{.*}})? (\d+)$", page, re.M)))
