#!/usr/bin/env python3
"""Times one team's changes while another team uses all of its budget.

Fails if a change takes over twice its usual time, a call fails, or a component exceeds the chart's
memory limit. Everything runs on loopback.
"""

import argparse
import itertools
import re
import statistics
import tempfile
import threading
import time
import urllib.error
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import replace
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from kit import federation, interrupts, processes
from kit.federation import ANY_PORT, Client, Servers

CHARTS = Path(__file__).resolve().parent.parent / "deploy/helm"
HOST, PORT, TUNNEL_PORT = "127.76.0.1", 18080, 18443
RATIO_MAX = 2
WAIT_SECONDS = 120


class Origin(BaseHTTPRequestHandler):
    """Fails `/broken` always, and every tenth `/flaky`, which a retry hides."""

    flaky = itertools.count()

    def do_GET(self) -> None:
        fails = self.path == "/broken" or (self.path == "/flaky" and next(self.flaky) % 10 == 0)
        self.send_response_only(500 if fails else 200)
        self.send_header("content-length", "0")
        self.end_headers()


class MeasuredServers(Servers):
    def __init__(self, binary: Path, directory: Path) -> None:
        super().__init__(binary, directory)
        self.pids: dict[str, int] = {}

    def start(self, role: str, name: str, config: object) -> processes.Process:
        process = super().start(role, name, config)
        self.pids[role] = process.pid
        return process


def refs(*names: str) -> list[object]:
    return [{"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": it} for it in names]


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"timed out waiting for {what}")
        time.sleep(0.001)


class Team:
    """A workspace with one namespace, whose service `web` retries errors."""

    def __init__(self, admin: Client, name: str) -> None:
        admin.put("Workspace", name, {"namespaces": [name]})
        token = admin.token_file.with_name(f"{name}.token")
        scope = f"--role service-owner --scope workspace:{name}"
        token.write_text(admin.run(f"token create {name} {scope}"))
        self.name, self.client = name, replace(admin, token_file=token)
        rule = {"backendRefs": refs("web"), "retry": {"codes": [500], "attempts": 2}}
        self.put("HTTPRoute", "web", parentRefs=refs("web"), rules=[rule])
        wait_for("the services", lambda: '"web"' in self.client.request("services"))
        service = self.client.request(f"namespaces/{name}/services/web")
        self.address = re.findall(r"127\.75\.\d+\.\d+", service)[0]
        wait_for("the gateway", lambda: self.call("/") == HTTPStatus.OK)

    def put(self, kind: str, name: str, **spec: object) -> bool:
        """False if the budget refuses it."""
        version = "gateway.networking.k8s.io/v1" if "Route" in kind else "rialto.dev/v1alpha1"
        metadata = {"namespace": self.name, "name": name}
        path = f"namespaces/{self.name}/{kind.lower().replace('policy', 'policie')}s/{name}"
        document = {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}
        try:
            self.client.request(path, document)
        except urllib.error.HTTPError as error:
            if error.code != HTTPStatus.TOO_MANY_REQUESTS:
                raise SystemExit(f"PUT {path}: {error.read().decode()}") from error
            return False
        return True

    def call(self, path: str) -> int:
        with closing(HTTPConnection(self.address, PORT, timeout=10)) as connection:
            try:
                connection.request("GET", path)
                return connection.getresponse().status
            except (OSError, HTTPException):
                return 0

    def time_change(self) -> float:
        """Seconds from the write of a policy to the first call that it denies."""
        time.sleep(0.13)
        path, began = f"/{time.monotonic_ns()}", time.monotonic()
        rules = [{"to": [{"paths": [path]}]}]
        self.put("AccessPolicy", "deny", targetRefs=refs("web"), action="DENY", rules=rules)
        wait_for("the policy", lambda: self.call(path) == HTTPStatus.FORBIDDEN)
        return time.monotonic() - began


def start(servers: Servers) -> Client:
    origin = servers.enter_context(ThreadingHTTPServer((HOST, 0), Origin))
    threading.Thread(target=origin.serve_forever, daemon=True).start()
    servers.callback(origin.shutdown)
    _, admin = federation.start_node(servers)
    federation.add_cluster(servers, admin, "east", "bench", vipRange="127.75.0.0/16")
    ports = [{"port": PORT, "targetPort": origin.server_port, "protocol": "http"}]
    service = {"export": True, "ports": ports, "endpoints": [{"address": HOST}]}
    names = [("quiet", "web"), ("greedy", "web"), ("greedy", "large")]
    services = [service | {"namespace": team, "name": name} for team, name in names]
    socket = federation.start_agent(servers, "east", services)
    gateway = {"capture": "bind", "workers": 2, "accessLog": "off"}
    settings: dict[str, dict[str, object]] = {
        "gateway": gateway | {"tunnel": {"listen": f"{HOST}:{TUNNEL_PORT}"}},
        "dns": {"listen": [f"{HOST}:0"], "upstreams": []},
    }
    for role, own in settings.items():
        data = str(servers.directory / role)
        common = {"id": role, "dataFolder": data, "agentSocket": socket, "admin": ANY_PORT}
        servers.start(role, f"{role}.yaml", common | own)
    admin.put("Workspace", "previews", {"namespaces": [f"preview-{it}" for it in range(100)]})
    return admin


def put_large(team: Team, rules: int) -> bool:
    rule = {"from": [{"workspaces": ["previews"]}] * 64}
    spec = {"targetRefs": refs("large"), "action": "ALLOW", "rules": [rule] * rules}
    return team.put("AccessPolicy", "large", **spec)


def put_small(team: Team) -> None:
    breaker = {"maxRequests": 1000 + time.monotonic_ns() // 1000 % 1000}
    team.put("TrafficPolicy", "small", targetRefs=refs("web"), breaker=breaker)


def fill_budget(servers: Servers, team: Team) -> int:
    """Adds everything until it is refused. Returns the rules of the largest policy."""

    def put_route(number: int) -> bool:
        paths = [f"/{number}/{it}/[a-z0-9]{{1,500}}" for it in range(64)]
        matches = [{"path": {"type": "RegularExpression", "value": it}} for it in paths]
        rules = [{"matches": matches, "backendRefs": refs("large")}]
        return team.put("HTTPRoute", f"r{number}", parentRefs=refs("large"), rules=rules)

    def put_object(number: int) -> bool:
        return team.put("FailoverPolicy", f"f{number}", targetRefs=refs(f"s{number}"))

    def watch(_number: int) -> bool:
        connection = HTTPConnection(team.client.server.removeprefix("http://"))
        servers.callback(connection.close)
        headers = {"Authorization": f"Bearer {team.client.token_file.read_text().strip()}"}
        connection.request("GET", "/api/v1/trafficpolicies?watch=true", headers=headers)
        return connection.getresponse().status == HTTPStatus.OK

    put_small(team)
    put_large(team, 1)
    routes, objects, watches = (
        len(list(itertools.takewhile(add, range(10_000)))) for add in (put_route, put_object, watch)
    )
    rules = next(it for it in range(64, 0, -1) if put_large(team, it))
    print(f"accepted: {routes * 64} expressions, {routes + objects + 3} objects, {watches} watches")
    return rules


@contextmanager
def repeating(action: Callable[[], object], pause: float) -> Iterator[None]:
    stop = threading.Event()

    def repeat() -> None:
        while not stop.wait(pause):
            action()

    with ThreadPoolExecutor(1) as pool:
        task = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
        task.result()


def is_within_memory(role: str, pid: int) -> bool:
    chart, section = ("rialto-bridge", "resources") if role == "bridge" else ("rialto", role)
    values = (CHARTS / chart / "values.yaml").read_text()
    amount, unit = re.findall(rf"(?ms)^{section}:.*?limits: .memory: (\d+)([MG])i", values)[0]
    limit = int(amount) * (1024 if unit == "G" else 1)
    peak = int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) // 1024
    print(f"{role}: peak {peak} MiB of {limit}")
    return peak <= limit


def measure(servers: MeasuredServers, changes: int) -> bool:
    admin = start(servers)
    quiet, greedy = Team(admin, "quiet"), Team(admin, "greedy")
    statuses = Counter[int]()

    def median_ms() -> float:
        return 1000 * statistics.median(quiet.time_change() for _ in range(changes))

    # Once a later change is live, so is the route that retries.
    quiet.time_change()
    with repeating(lambda: statuses.update([quiet.call("/flaky")]), 0.02):
        usual = median_ms()
        rules = fill_budget(servers, greedy)
        with repeating(lambda: greedy.call("/broken"), 0.02):
            with repeating(lambda: put_small(greedy), 0.1):
                full = median_ms()
            sizes = itertools.cycle([rules - 1, rules])
            with repeating(lambda: put_large(greedy, next(sizes)), 1):
                rewriting = median_ms()
    print(f"a change is usually live after {usual:.1f} ms (median)")
    print(f"beside a full budget and 10 small writes a second: {full / usual:.2f} times that")
    print(f"beside a rewrite of the largest policy each second: {rewriting / usual:.2f} times that")
    failed = statuses.total() - statuses[HTTPStatus.OK]
    print(f"{failed} of {statuses.total()} calls failed")
    memory = [is_within_memory(role, pid) for role, pid in servers.pids.items()]
    return all(memory) and not failed and max(full, rewriting) <= RATIO_MAX * usual


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--changes", type=int, default=50, help="timed in each phase")
    options = parser.parse_args()
    interrupts.exit_on_signals()
    with (
        tempfile.TemporaryDirectory() as directory,
        MeasuredServers(options.binary.resolve(), Path(directory)) as servers,
    ):
        if not measure(servers, options.changes):
            raise SystemExit("a goal is missed")


if __name__ == "__main__":
    main()
