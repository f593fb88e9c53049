"""Lookups and calls. Each load has a fixed size, so that its weight is the same on any machine."""

import itertools
import socket
import struct
import time
from collections.abc import Callable
from pathlib import Path

from kit import processes
from kit.federation import HOST
from kit.results import log

from training import origins, sites
from training.sites import Cluster

REQUESTS = 20_000
READY_SECONDS = 90
HTTP1 = ["--h1", "--clients=50"]
HTTP2 = ["--clients=5", "--max-concurrent-streams=12"]
HEADERS = ["--header=accept: application/json", "--header=accept-encoding: gzip"]
GRPC = [
    f"--header={it}"
    for it in ("content-type: application/grpc", "te: trailers", "grpc-timeout: 60S")
]


def run(directory: Path) -> None:
    body = directory / "body"
    body.write_text("x" * 500)
    for caller, service, requests in (
        (sites.TCP_CALLER, "plain", REQUESTS),
        (sites.QUIC_CALLER, "plain", REQUESTS // 4),
        (sites.AUTO_CALLER, "guarded", REQUESTS // 4),
        (sites.QUIC_CALLER, "distant", REQUESTS // 20),
    ):
        log(f"calls from {caller.name} to {service}")
        _call_service(_resolve(caller, service), requests, body)
    log("the edge gateway")
    _call_edge()
    log("lookups")
    _look_up_catalog(directory)


def run_after_restart(directory: Path) -> None:
    log("calls after a restart")
    _call_service(_resolve(sites.AUTO_CALLER, "guarded"), REQUESTS // 4, directory / "body")


def _wait_for(what: str, attempt: Callable[[], object]) -> None:
    deadline = time.monotonic() + READY_SECONDS
    while not attempt():
        if time.monotonic() > deadline:
            raise SystemExit(f"no answer for {what} within {READY_SECONDS} s")
        time.sleep(0.2)


def _domain(service: str) -> str:
    return f"{service}.{sites.NAMESPACE}.svc.clusterset.local"


def _resolve(cluster: Cluster, service: str) -> str:
    dig = ["dig", f"@{cluster.host}", "-p", sites.DNS_PORT, "+short", _domain(service)]
    _wait_for(_domain(service), lambda: processes.capture(dig).stdout.startswith("127."))
    return processes.require(dig).strip()


def _succeeds(requests: int, *options: str) -> bool:
    output = processes.capture(["h2load", f"--requests={requests}", *HEADERS, *options]).stdout
    return f"status codes: {requests} 2xx" in output


def _load(requests: int, *options: str) -> None:
    if not _succeeds(requests, *options):
        raise SystemExit(f"requests failed: h2load {' '.join(options)}")


def _call_service(address: str, requests: int, body: Path) -> None:
    urls = {name: f"http://{address}:{port}" for name, port in origins.PORTS.items()}
    _wait_for(urls["http"], lambda: _succeeds(1, "--h1", urls["http"]))
    for protocol, clients in (("tcp", HTTP1), ("http", HTTP1), ("http2", HTTP2)):
        url = urls[protocol]
        _load(requests, *clients, f"{url}/books/1?fields=title")
        _load(requests, *clients, f"--data={body}", f"{url}/books")
        _load(requests // 10, *clients, "--clients=1", f"{url}/trailers")
        _load(2 + requests // 1000, *clients, "--clients=1", f"{url}/download")
        if clients == HTTP1:
            _load(requests // 5, *clients, "--header=connection: close", url)
        _load(200, *clients, "--clients=200", url)
    _load(requests, *HTTP2, *GRPC, f"--data={body}", f"{urls['grpc']}/trailers/Get")
    _send_datagrams(address, requests // 2)
    for protocol in ("tcp", "http"):
        _abandon_requests((address, origins.PORTS[protocol]), requests // 200)


def _abandon_requests(address: tuple[str, int], count: int) -> None:
    """Clients that leave before or during a response, with a FIN or with a reset."""
    ways = itertools.product(("/", "/download"), (0, 1, 1_000_000), (False, True))
    for path, read_bytes, resets in itertools.islice(itertools.cycle(ways), count):
        with socket.create_connection(address, READY_SECONDS) as client:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))
            client.sendall(f"GET {path} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n".encode())
            with client.makefile("rb") as response:
                response.read(read_bytes)


def _send_datagrams(address: str, count: int) -> None:
    lost = 0
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.connect((address, origins.PORTS["udp"]))
        client.settimeout(0.2)
        for number in range(count):
            client.send(bytes(1 + number % 1400))
            try:
                client.recv(origins.DATAGRAM_BYTES_MAX)
            except TimeoutError:
                lost += 1
            if lost > count // 10:
                raise SystemExit(f"{lost} datagrams to {address} got no answer")


def _call_edge() -> None:
    target = [f"--connect-to={sites.SERVER.host}:{sites.EDGE_PORT}", f"https://{HOST}/"]
    _wait_for("the edge gateway", lambda: _succeeds(1, *target))
    for clients in (HTTP1, HTTP2):
        _load(2 * REQUESTS, *clients, *target)
        _load(200, *clients, "--clients=200", *target)


def _look_up_catalog(directory: Path) -> None:
    """Also calls each service, so that the control plane has traffic metrics to collect."""
    queries = directory / "queries"
    kinds = ("A", "A", "AAAA", "SRV")
    queries.write_text("".join(f"{_domain(it)} {kind}\n" for it in sites.CATALOG for kind in kinds))
    server = ["-s", sites.TCP_CALLER.host, "-p", sites.DNS_PORT, "-d", queries]
    for options in (["-n", 100], ["-n", 100, "-e"], ["-n", 5, "-m", "tcp"]):
        processes.require(["dnsperf", *server, *options])
    for service in sites.CATALOG[:100]:
        _load(5, "--h1", f"http://{_resolve(sites.AUTO_CALLER, service)}:{origins.PORTS['http']}")
