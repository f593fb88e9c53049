"""A federation whose clusters each export a page under their own name."""

import http.client
import http.server
import os
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import NamedTuple

from harness.federation import NAMESPACE, Cluster, Federation, Json, node_config
from harness.processes import output_of, wait_for

PORT = 8000


class Reply(NamedTuple):
    status: int
    # The name of the cluster that has served the page, or a gateway's error.
    body: str


class Pages(Federation):
    def join_with_page(self, name: str, binary: str | None = None, **tunnel: str) -> Cluster:
        cluster = self.declare(name, "auto")
        self.stack.enter_context(serving(workload_of(cluster), PORT, name))
        export_page(cluster, name)
        config = node_config(cluster, self.directory / name)
        config["gateway"]["tunnel"] |= tunnel
        self.start_node(cluster, config, binary)
        return cluster

    def join_east_and_west(self) -> tuple[Cluster, Cluster]:
        east, west = self.join_with_page("east"), self.join_with_page("west")
        until_both_serve(east, west)
        return east, west


@contextmanager
def pages(
    directory: Path, block: int, binary: str | None = None, settings: Json | None = None
) -> Iterator[Pages]:
    with ExitStack() as stack:
        yield Pages(stack, directory, binary or os.environ["RIALTO"], block, settings=settings)


def workload_of(cluster: Cluster) -> str:
    return f"{cluster.host.removesuffix('.1')}.9"


def export_page(cluster: Cluster, service: str) -> None:
    cluster.add_service(service, PORT, ["http"], workload_of(cluster))
    cluster.publish()


@contextmanager
def serving(host: str, port: int, page: str) -> Iterator[None]:
    class Page(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("content-length", str(len(page)))
            self.end_headers()
            self.wfile.write(page.encode())

        def log_message(self, *_: object) -> None:
            pass

    with http.server.ThreadingHTTPServer((host, port), Page) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def look_up(caller: Cluster, service: str) -> str:
    """Asks once, because a test of continuity must not retry."""
    name = f"{service}.{NAMESPACE}.svc.clusterset.local"
    if host := output_of(["dig", f"@{caller.host}", "-p", "5353", "+short", name]).strip():
        return host
    raise RuntimeError(f"{name} has no address in {caller.name}")


def get(caller: Cluster, service: str, **headers: str) -> Reply:
    with closing(http.client.HTTPConnection(look_up(caller, service), PORT, timeout=30)) as client:
        client.request("GET", "/", headers=headers)
        response = client.getresponse()
        return Reply(response.status, response.read().decode())


def page(caller: Cluster, service: str) -> str:
    reply = get(caller, service)
    if reply.status != 200:
        raise RuntimeError(f"{caller.name} got from {service}: {reply}")
    return reply.body


def until_page(caller: Cluster, service: str) -> str:
    return wait_for(f"the page of {service} in {caller.name}", lambda: page(caller, service))


def until_both_serve(one: Cluster, other: Cluster) -> None:
    assert until_page(one, other.name) == other.name
    assert until_page(other, one.name) == one.name
