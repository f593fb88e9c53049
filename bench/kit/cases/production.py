"""production-edge and production-pair: 1,000 services, varied requests and the access log."""

import json
import os
import shutil
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from kit import loopback, network, peers, processes, tools
from kit.cases import edge
from kit.federation import BINARIES, Service
from kit.options import Options
from kit.peers import Peer, Target
from kit.processes import LOAD_CORE, Command, Group
from kit.results import Row, Rows, log, record
from kit.schedule import Quiet
from kit.usage import private_kib

SERVICES = 1000
# Every route has this prefix, and so has every request.
PATH = "/api"
# Turn a duration of the effort into a number of requests, and of idle connections.
REQUESTS_PER_SECOND, IDLE_PER_SECOND = 5000, 2500
IDLE_SECONDS = 3
# Proxies buffer their access logs; Envoy for the longest.
LOG_SECONDS = 15
ISSUER = {"issuer": "https://id.example", "audiences": ["bench"]}


@dataclass(frozen=True)
class Proxy:
    # Its address is the file that tells the client where each service is.
    target: Target
    # The access logs of its processes.
    logs: list[Path]

    def logged_requests(self) -> int:
        return min(it.read_bytes().count(f"{PATH}/items/".encode()) for it in self.logs)


class Site:
    """The services' origin, and proxies in front of it that stop when the stack does."""

    def __init__(self, stack: ExitStack, work: Path, program: Path) -> None:
        self._stack, self._program = stack, program
        self.work = work / "production"
        shutil.rmtree(self.work, ignore_errors=True)
        shutil.copytree(work / "certs", self.work / "certs")
        self._group = stack.enter_context(Group(self.work))
        port = network.free_addresses(1)[0].rpartition(":")[2]
        self.services = [
            Service(f"s{n}", f"s{n}.bench.svc.clusterset.local", f"{_address(n)}:{port}", PATH)
            for n in range(SERVICES)
        ]
        self._endpoints = self._write("origin", [it.endpoint for it in self.services])
        self._group.start("origin", [program, "origin", self._endpoints], LOAD_CORE)

    def _write(self, name: str, addresses: Sequence[str]) -> str:
        file = self.work / f"{name}.services"
        pairs = zip(self.services, addresses, strict=True)
        file.write_text("".join(f"{it.host} {address}\n" for it, address in pairs))
        return str(file)

    def _proxy(self, name: str, addresses: Sequence[str], logs: Mapping[int, Path]) -> Proxy:
        return Proxy(Target(self._write(name, addresses), list(logs)), list(logs.values()))

    def start_peer(self, peer: Peer, roles: Sequence[str], jwks: Path | None = None) -> Proxy:
        """Starts a chain of proxies; the first role is next to the origin."""
        name = f"{peer.name}-jwt" if jwks else peer.name
        more = {"FB_SERVICES": self._endpoints} | ({"FB_JWKS": str(jwks)} if jwks else {})
        upstream, logs = self.services[0].endpoint, {}
        for role, listen in zip(roles, network.free_addresses(len(roles)), strict=True):
            own = peer._replace(name=f"{name}-{role}", on_loopback=True)
            process = peers.launch(self._group, self.work, own, role, listen, upstream, **more)
            upstream, logs[process.pid] = listen, self.work / f"{own.name}.log"
        return self._proxy(name, [upstream] * SERVICES, logs)

    def start_edge(self, name: str, binary: Path, jwks: Path | None = None) -> Proxy:
        name = f"{name}-jwt" if jwks else name
        settings = {"jwt": json.dumps(ISSUER | {"jwks": jwks.read_text()})} if jwks else {}
        [listen] = network.free_addresses(1)
        launcher = edge.rialto(
            name, binary, self.work, listen, self.services, settings, accessLog="stdout"
        )
        process = self._stack.enter_context(launcher)(self._group)
        return self._proxy(name, [listen] * SERVICES, {process.pid: self.work / f"{name}.log"})

    def start_pair(self, name: str, binary: Path) -> Proxy:
        gateways = loopback.Gateways(self._stack, binary, self.work / name)
        addresses = gateways.serve_all(self.services, "http", accessLog="stdout")
        gateways.add_routes(self.services)
        logs = [self.work / name / f"{it}.log" for it in ("destination", "source")]
        return self._proxy(name, addresses, dict(zip(gateways.pids, logs, strict=True)))

    def _load(self, options: Sequence[str]) -> loopback.Load:
        def command(services: str, count: int) -> Command:
            return [self._program, "load", f"-count={count}", *options, services]

        return loopback.Load("production", command, "{} served")

    def cpu_us(
        self, key: str, proxies: Mapping[str, Proxy], requests: int, *options: str
    ) -> dict[str, Row]:
        """Ends the run if a proxy has not logged every request."""
        load = self._load(options)
        targets = {name: it.target for name, it in proxies.items()}
        load.warm_up(targets, requests)
        before = {name: it.logged_requests() for name, it in proxies.items()}
        costs = load.cpu_us(targets, requests)
        deadline = time.monotonic() + LOG_SECONDS
        for name, proxy in proxies.items():
            while proxy.logged_requests() < before[name] + requests:
                if time.monotonic() > deadline:
                    raise SystemExit(f"production: {name} has not logged every request")
                time.sleep(0.2)
        return {name: {key: cost} for name, cost in costs.items()}

    def require_tokens(self, proxies: Mapping[str, Proxy]) -> None:
        for name, proxy in proxies.items():
            result = processes.capture([self._program, "load", "-edge", proxy.target.address])
            if "status 401" not in result.stderr:
                raise SystemExit(f"production: {name} serves without a token: {result.stderr}")

    def memory(
        self, version: str, proxies: Mapping[str, Proxy], connections: int, *options: str
    ) -> dict[str, Row]:
        """Needs new proxies, because memory that a load has freed would hide what they need."""
        self._load(options).warm_up({name: it.target for name, it in proxies.items()}, 0)
        rows: dict[str, Row] = {}
        for name, proxy in proxies.items():
            before = private_kib(proxy.target.pids)
            held = self._kib_while_idle(name, proxy, connections, options)
            rows[name] = {
                "private_mb": round(before / 1024, 1),
                f"{version}_idle_mb": round(held / 1024, 1),
                f"{version}_idle_kib": round((held - before) / connections, 2),
            }
        return rows

    def _kib_while_idle(
        self, name: str, proxy: Proxy, connections: int, options: Sequence[str]
    ) -> int:
        address, pids = proxy.target
        command = [self._program, "idle", f"-count={connections}", *options, address]
        line = processes.arguments(command, LOAD_CORE, None)
        with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
            if client.stdout and client.stdout.readline():
                time.sleep(IDLE_SECONDS)
            held = private_kib(pids)
            client.communicate()
        if client.returncode != 0:
            raise SystemExit(f"production: {name} has not kept {connections} connections")
        return held


def _address(number: int) -> str:
    return f"127.76.{number // 250}.{1 + number % 250}"


def _binaries() -> dict[str, Path]:
    given = {name: os.environ.get(variable) for name, variable in BINARIES.items()}
    return {name: Path(binary).resolve() for name, binary in given.items() if binary}


def _installed() -> list[Peer]:
    for peer in peers.EDGE:
        if not peers.is_installed(peer):
            log(f"{peer.name} is not installed")
    return list(filter(peers.is_installed, peers.EDGE))


def _record(rows: Rows, case: str, measured: Sequence[Mapping[str, Row]]) -> None:
    for name in measured[0]:
        row = {key: value for part in measured for key, value in part.get(name, {}).items()}
        record(rows, case, name, row)


def _measure(
    site: Site, proxies: Mapping[str, Proxy], options: Options, version: str, *flags: str
) -> list[dict[str, Row]]:
    connections = round(options.effort.edge * IDLE_PER_SECOND)
    requests = round(options.effort.edge * REQUESTS_PER_SECOND)
    return [
        site.memory(version, proxies, connections, *flags),
        site.cpu_us(f"{version}_cpu_us", proxies, requests, *flags),
    ]


def run_edge(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    program, installed = tools.traffic(work), _installed()
    processes.require([program, "tokens", work])
    for _ in range(options.effort.reps):
        measured = []
        for version, flags in (("http1", ["-edge"]), ("http2", ["-edge", "-http2"])):
            quiet.wait()
            with ExitStack() as stack:
                site = Site(stack, work, program)
                proxies = {name: site.start_edge(name, it) for name, it in _binaries().items()}
                proxies |= {it.name: site.start_peer(it, ["edge"]) for it in installed}
                measured += _measure(site, proxies, options, version, *flags)
        with ExitStack() as stack:
            site, jwks = Site(stack, work, program), work / "jwks.json"
            proxies = {name: site.start_edge(name, it, jwks) for name, it in _binaries().items()}
            envoys = (it for it in installed if it.name == "envoy")
            proxies |= {it.name: site.start_peer(it, ["edge"], jwks) for it in envoys}
            requests = round(options.effort.edge * REQUESTS_PER_SECOND)
            flags = ["-edge", f"-tokens={work / 'tokens'}"]
            measured.append(site.cpu_us("jwt_cpu_us", proxies, requests, *flags))
            site.require_tokens(proxies)
        _record(rows, "production-edge", measured)
    return rows


def run_pair(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    program, installed = tools.traffic(work), _installed()
    for _ in range(options.effort.reps):
        quiet.wait()
        with ExitStack() as stack:
            site = Site(stack, work, program)
            proxies = {name: site.start_pair(name, it) for name, it in _binaries().items()}
            proxies |= {it.name: site.start_peer(it, ["gwb", "gwa"]) for it in installed}
            _record(rows, "production-pair", _measure(site, proxies, options, "http1"))
    return rows
