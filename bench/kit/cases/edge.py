"""edge: one proxy that terminates TLS in front of an HTTP/1.1 origin."""

import os
import shutil
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from kit import federation, network, peers, turns
from kit.federation import HOST, Service
from kit.options import Effort, Options
from kit.processes import LOAD_CORE, PEER_CORE, Command, Group, Process, capture
from kit.results import Row, Rows, log, per, record
from kit.schedule import Quiet
from kit.usage import CpuMeter, memory_mb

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
# Turns a duration of the effort into a number of requests, which is the same for all proxies.
REQUESTS_PER_SECOND = 15_000
READY_SECONDS = 30

Launcher = Callable[[Group], Process]


class Proxy(NamedTuple):
    address: str
    launch: Launcher


class LoadError(Exception):
    """A response was not 200, or the connection was not the one to be measured."""


def run(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    with ExitStack() as stack:
        origin, *addresses = network.free_addresses(1 + len(federation.BINARIES) + len(peers.EDGE))
        _start_origin(stack.enter_context(Group(work)), work, origin)
        proxies: dict[str, Proxy] = {}
        for name, variable in federation.BINARIES.items():
            listen = addresses.pop()
            if binary := os.environ.get(variable):
                services = [federation.origin_service(origin)]
                edge = rialto(name, Path(binary).resolve(), work, listen, services)
                proxies[name] = Proxy(listen, stack.enter_context(edge))
        for peer, address in zip(peers.EDGE, addresses, strict=True):
            if peers.is_installed(peer):
                launch = partial(_start_peer, peer, work, address, origin)
                proxies[peer.name] = Proxy(address, launch)
            else:
                log(f"{peer.name} is not installed")
        for _ in range(options.effort.reps):
            quiet.wait()
            for name, row in _measure_in_turns(proxies, work, options.effort).items():
                with _blaming(name):
                    row.update(_measure_alone(proxies[name], work, options.effort))
                record(rows, "edge", name, row)
    return rows


@contextmanager
def _blaming(name: str) -> Iterator[None]:
    try:
        yield
    except LoadError as error:
        raise SystemExit(f"edge: {name}: {error}") from error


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
def rialto(
    name: str,
    binary: Path,
    work: Path,
    listen: str,
    services: Sequence[Service],
    gateway_settings: Mapping[str, str] | None = None,
    **settings: object,
) -> Iterator[Launcher]:
    """Runs a control plane node and an agent, from which each edge process gets its Gateway."""
    directory = work / f"{name}-edge"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    host, _, port = listen.rpartition(":")
    registry = [it.entry() for it in services]
    # They run from a copy, because pages shared with them would lower the edge's measured memory.
    copy = Path(shutil.copy(binary, directory))
    # Copying has cached the program in large pieces again; see run.sh.
    with binary.open("rb") as program:
        os.posix_fadvise(program.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    with federation.Servers(copy, directory) as servers:
        _, admin = federation.start_node(servers)
        federation.add_cluster(servers, admin, "bench", "bench")
        edge = write_gateway(servers, work / "certs", int(port), services, gateway_settings)
        config = {
            "id": "edge",
            "gateway": "bench/edge",
            "dataFolder": str(directory / "edge"),
            "agentSocket": federation.start_agent(servers, "bench", registry, edge=edge),
            "addresses": [host],
            "tunnel": {"source": host},
            "admin": federation.ANY_PORT,
            "workers": 1,
            "accessLog": "off",
            "handoverTimeMax": "0s",
        }
        command = [
            binary,
            "edge",
            "--log",
            "warn",
            "--config",
            servers.write("edge.yaml", config | settings),
        ]
        yield lambda group: group.start(name, command, PEER_CORE)


def write_gateway(
    servers: federation.Servers,
    certificates: Path,
    port: int,
    services: Sequence[Service],
    settings: Mapping[str, str] | None = None,
) -> dict[str, str]:
    """Writes the Gateway, its routes and certificate, and returns the agent's `edge` section."""
    objects, secrets = servers.directory / "objects", servers.directory / "tls"
    secret = secrets / "bench" / "certificate"
    objects.mkdir()
    secret.mkdir(parents=True)
    for suffix in ("crt", "key"):
        shutil.copy(certificates / f"b.{suffix}", secret / f"tls.{suffix}")
    tls = {"certificateRefs": [{"name": secret.name}]}
    listener = {"name": "https", "port": port, "protocol": "HTTPS", "tls": tls}
    annotations = {f"edge.rialto.dev/{key}": value for key, value in (settings or {}).items()}
    spec = {"gatewayClassName": "rialto", "listeners": [listener]}
    gateway = federation.gateway_object("Gateway", "edge", spec, annotations=annotations)
    routes = [
        it.route({"name": it.name, "port": 80}, parentRefs=[{"name": "edge"}], hostnames=[it.host])
        for it in services
    ]
    servers.write_all(f"{objects.name}/edge.yaml", [gateway, *routes])
    return {"objects": str(objects), "certificates": str(secrets)}


def _measure_in_turns(proxies: Mapping[str, Proxy], work: Path, effort: Effort) -> dict[str, Row]:
    rows: dict[str, Row] = {name: {} for name in proxies}
    pids = {}
    with Group(work) as group:
        for name, proxy in proxies.items():
            with _blaming(name):
                pids[name] = _start(proxy, group, work)
                _send_each_load(proxy.address, work, WARM_UP_REQUESTS)
        for key, (protocol, options) in LOADS.items():
            counted = [
                *options,
                f"--requests={round(effort.edge * REQUESTS_PER_SECOND)}",
            ]
            logs = {name: work / f"edge-{name}-requests.log" for name in proxies}
            loads = {
                name: turns.Load(_prepare(proxy.address, logs[name], protocol, counted), pids[name])
                for name, proxy in proxies.items()
            }
            for name, result in turns.run(loads).items():
                with _blaming(name):
                    served = _count_responses(result.output, logs[name], protocol)
                rows[name][f"{key}_cpu_us"] = per(result.server_cpu_seconds, served, 1e6)
                rows[name][f"{key}_rps"] = round(served / result.seconds)
    return rows


def _measure_alone(proxy: Proxy, work: Path, effort: Effort) -> Row:
    """Proxies that run together share their libraries' pages, which would lower their memory."""
    with Group(work) as group:
        pids = _start(proxy, group, work)
        row: Row = {"rss_idle_mb": memory_mb(pids)}
        _send_each_load(proxy.address, work, round(effort.edge * REQUESTS_PER_SECOND))
        # Each client makes one full handshake and one request.
        clients = round(effort.conn * 1000 / PERIOD_MS) * CONNECTIONS_PER_PERIOD
        rate = [f"--rate={CONNECTIONS_PER_PERIOD}", f"--rate-period={PERIOD_MS}ms"]
        options = [*rate, f"--clients={clients}", f"--requests={clients}"]
        with CpuMeter(pids) as cpu:
            served = _load(proxy.address, work, HTTP1, options)
        row["conn_cpu_us"] = per(cpu.seconds, served, 1e6)
        return row | {"rss_loaded_mb": memory_mb(pids)}


def _start(proxy: Proxy, group: Group, work: Path) -> list[int]:
    process = proxy.launch(group)
    _wait_until_ready(process, partial(_load, proxy.address, work, HTTP1, ["--requests=1"]))
    return [process.pid]


def _send_each_load(address: str, work: Path, requests: int) -> None:
    for protocol, options in LOADS.values():
        _load(address, work, protocol, [*options, f"--requests={requests}"])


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
    requests = work / "edge-requests.log"
    result = capture(_prepare(address, requests, protocol, options), LOAD_CORE)
    return _count_responses(result.stdout + result.stderr, requests, protocol)


def _prepare(address: str, requests: Path, protocol: str, options: Command) -> Command:
    """Empties the log of requests, and returns the command that fills it."""
    requests.write_text("")
    return [
        *("h2load", f"--connect-to={address}", f"--log-file={requests}", *options),
        *(f"--tls13-ciphers={CIPHER}", f"--groups={KEY_EXCHANGE}"),
        *(["--h1"] if protocol == HTTP1 else []),
        f"https://{HOST}/",
    ]


def _count_responses(output: str, requests: Path, protocol: str) -> int:
    """Returns the number of responses, all of which have status 200."""
    statuses = [line.split("\t")[1] for line in requests.read_text().splitlines()]
    if others := sorted(set(statuses) - {"200"}):
        raise LoadError(f"responses with status {', '.join(others)}")
    for expected in (
        " 0 failed, 0 errored, 0 timeout",
        f"Cipher: {CIPHER}",
        f"Server Temp Key: {KEY_EXCHANGE}",
        f"Application protocol: {protocol}",
    ):
        if expected not in output:
            raise LoadError(f"h2load did not report `{expected.strip()}`:\n{output}")
    if not statuses:
        raise LoadError("no response")
    return len(statuses)
