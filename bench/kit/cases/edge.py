"""edge: one proxy that terminates TLS in front of an HTTP/1.1 origin."""

import os
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from kit import federation, network, peers
from kit.options import Effort, Options
from kit.processes import LOAD_CORE, PEER_CORE, Command, Group, Process, capture
from kit.results import Row, Rows, log, per, record
from kit.schedule import Quiet, alternating
from kit.usage import CpuMeter, memory_mb

# The name in the certificate b.crt.
HOST = "gw-b.test"
# The client offers nothing else, so every proxy does the same cryptography.
CIPHER, KEY_EXCHANGE = "TLS_AES_128_GCM_SHA256", "X25519"
BODY_BYTES = 1024
HTTP1, HTTP2 = "http/1.1", "h2"
# Each has 64 requests in flight.
LOADS = {
    "http1": (HTTP1, ["--clients=64"]),
    "http2": (HTTP2, ["--clients=8", "--max-concurrent-streams=8"]),
}
CONNECTIONS_PER_PERIOD, PERIOD_MS = 10, 20
WARM_UP_REQUESTS = 2000
READY_SECONDS = 30

Launcher = Callable[[Group], Process]


class LoadError(Exception):
    """A response was not 200, or the connection was not the one to be measured."""


def run(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    with ExitStack() as stack:
        listen, origin = network.free_addresses(2)
        _start_origin(stack.enter_context(Group(work)), work, origin)
        launchers: dict[str, Launcher] = {}
        if binary := os.environ.get("RIALTO_BIN"):
            launchers["rialto"] = stack.enter_context(
                _rialto(Path(binary).resolve(), work, listen, origin)
            )
        for peer in peers.EDGE:
            if shutil.which(os.environ.get(f"{peer.name.upper()}_BIN", peer.name)):
                launchers[peer.name] = partial(_start_peer, peer, work, listen, origin)
            else:
                log(f"{peer.name} is not installed")
        for _, (name, launch) in alternating(launchers.items(), options.effort.reps):
            quiet.wait()
            with Group(work) as group:
                try:
                    row = _measure(launch(group), listen, work, options.effort)
                except LoadError as error:
                    raise SystemExit(f"edge: {name}: {error}") from error
            record(rows, "edge", name, row)
    return rows


def _start_origin(group: Group, work: Path, listen: str) -> None:
    """It refuses a request without X-Forwarded-For, so status 200 shows that a proxy adds it."""
    config = work / "edge-origin.conf"
    config.write_text(f"""
        daemon off; master_process off; pid {work}/edge-origin.pid; error_log stderr error;
        events {{ worker_connections 4096; }}
        http {{
          access_log off; keepalive_requests 100000000;
          server {{
            listen {listen} backlog=4096;
            if ($http_x_forwarded_for = "") {{ return 400; }}
            return 200 {"x" * BODY_BYTES};
          }}
        }}""")
    group.start("edge-origin", ["nginx", "-c", config], LOAD_CORE)


def _start_peer(peer: peers.Peer, work: Path, listen: str, origin: str, group: Group) -> Process:
    return peers.launch(group, work, peer, "edge", listen, origin)


@contextmanager
def _rialto(binary: Path, work: Path, listen: str, origin: str) -> Iterator[Launcher]:
    """Runs a control plane node and an agent, from which each edge process gets its Gateway."""
    directory = work / "rialto-edge"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    origin_host, _, origin_port = origin.rpartition(":")
    host, _, port = listen.rpartition(":")
    service = {
        "namespace": "bench",
        "name": "origin",
        "ports": [{"port": 80, "targetPort": int(origin_port), "protocol": "http"}],
        "check": {"type": "none"},
        "endpoints": [{"address": origin_host}],
    }
    # They run from a copy, because pages shared with them would lower the edge's measured memory.
    with federation.Servers(Path(shutil.copy(binary, directory)), directory) as servers:
        _, admin = federation.start_node(servers)
        federation.add_cluster(servers, admin, "bench", "bench")
        edge = write_gateway(servers, work / "certs", int(port))
        config = {
            "id": "edge",
            "gateway": "bench/edge",
            "dataFolder": str(directory / "edge"),
            "agentSocket": federation.start_agent(servers, "bench", [service], edge=edge),
            "addresses": [host],
            "tunnel": {"source": host},
            "admin": federation.ANY_PORT,
            "workers": 1,
            "accessLog": "off",
            "handoverTimeMax": "0s",
        }
        command = [binary, "edge", "--log", "warn", "--config", servers.write("edge.yaml", config)]
        yield lambda group: group.start("rialto", command, PEER_CORE)


def write_gateway(servers: federation.Servers, certificates: Path, port: int) -> dict[str, str]:
    """Writes the Gateway, its route and its certificate, and returns the agent's `edge` section."""
    objects, secrets = servers.directory / "objects", servers.directory / "tls"
    secret = secrets / "bench" / "certificate"
    objects.mkdir()
    secret.mkdir(parents=True)
    for suffix in ("crt", "key"):
        shutil.copy(certificates / f"b.{suffix}", secret / f"tls.{suffix}")
    tls = {"certificateRefs": [{"name": secret.name}]}
    listener = {"name": "https", "port": port, "protocol": "HTTPS", "tls": tls}
    rule = {"backendRefs": [{"name": "origin", "port": 80}]}
    for kind, spec in (
        ("Gateway", {"gatewayClassName": "rialto", "listeners": [listener]}),
        ("HTTPRoute", {"parentRefs": [{"name": "edge"}], "hostnames": [HOST], "rules": [rule]}),
    ):
        document = {
            "apiVersion": "gateway.networking.k8s.io/v1",
            "kind": kind,
            "metadata": {"namespace": "bench", "name": "edge"},
            "spec": spec,
        }
        servers.write(f"{objects.name}/{kind}.yaml", document)
    return {"objects": str(objects), "certificates": str(secrets)}


def _measure(proxy: Process, address: str, work: Path, effort: Effort) -> Row:
    load = partial(_load, address, work)
    _wait_until_ready(proxy, partial(load, HTTP1, ["--requests=1"]))
    pids = [proxy.pid]
    row: Row = {"rss_idle_mb": memory_mb(pids)}
    for name, (protocol, options) in LOADS.items():
        load(protocol, [*options, f"--requests={WARM_UP_REQUESTS}"])
        with CpuMeter(pids) as cpu:
            served = load(protocol, [*options, f"--duration={effort.edge * 1000:.0f}ms"])
        row[f"{name}_cpu_us"] = per(cpu.seconds, served, 1e6)
        row[f"{name}_rps"] = round(served / effort.edge)
    # Each client makes one full handshake and one request.
    clients = round(effort.conn * 1000 / PERIOD_MS) * CONNECTIONS_PER_PERIOD
    rate = [f"--rate={CONNECTIONS_PER_PERIOD}", f"--rate-period={PERIOD_MS}ms"]
    with CpuMeter(pids) as cpu:
        served = load(HTTP1, [*rate, f"--clients={clients}", f"--requests={clients}"])
    return row | {"conn_cpu_us": per(cpu.seconds, served, 1e6), "rss_loaded_mb": memory_mb(pids)}


def _wait_until_ready(proxy: Process, request: Callable[[], int]) -> None:
    deadline = time.monotonic() + READY_SECONDS
    while proxy.poll() is None:
        try:
            request()
            return
        except LoadError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)
    raise LoadError(f"the proxy ended with status {proxy.returncode}")


def _load(address: str, work: Path, protocol: str, options: Command) -> int:
    """Returns the number of responses, all of which have status 200."""
    requests = work / "edge-requests.log"
    requests.write_text("")
    command = [
        *("h2load", f"--connect-to={address}", f"--log-file={requests}", *options),
        *(f"--tls13-ciphers={CIPHER}", f"--groups={KEY_EXCHANGE}"),
        *(["--h1"] if protocol == HTTP1 else []),
        f"https://{HOST}/",
    ]
    result = capture(command, LOAD_CORE)
    statuses = [line.split("\t")[1] for line in requests.read_text().splitlines()]
    if others := sorted(set(statuses) - {"200"}):
        raise LoadError(f"responses with status {', '.join(others)}")
    for expected in (
        " 0 failed, 0 errored, 0 timeout",
        f"Cipher: {CIPHER}",
        f"Server Temp Key: {KEY_EXCHANGE}",
        f"Application protocol: {protocol}",
    ):
        if expected not in result.stdout:
            output = result.stdout + result.stderr
            raise LoadError(f"h2load did not report `{expected.strip()}`:\n{output}")
    if not statuses:
        raise LoadError("no response")
    return len(statuses)
