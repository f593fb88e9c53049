"""Runs a scenario directly and through two gateways, and compares the results."""

import difflib
import itertools
import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import Any

import pytest

from harness import programs
from harness.federation import Cluster, Federation
from harness.processes import Address, Command, accepts, running, wait_for

SERVER_HOST = "127.0.0.2"
# The only headers that may differ: those of one hop (RFC 9110, 7.6.1), and those that name the
# address that was dialled or the time.
VARYING_HEADERS = {
    *("connection", "keep-alive", "transfer-encoding", "te", "upgrade", "http2-settings"),
    *("host", ":authority", "date"),
}

# The addresses of one server: `direct`, and one for each transport.
Paths = dict[str, Address]


@dataclass
class Scenario:
    paths: Paths
    run: Callable[[Address], Any]
    # Checks the direct result, so that a scenario cannot pass by failing on every path.
    is_expected: Callable[[Any], bool]

    def results(self) -> dict[str, Any]:
        with ThreadPoolExecutor(len(self.paths)) as pool:
            return dict(zip(self.paths, pool.map(self.result, self.paths.values()), strict=True))

    def result(self, address: Address) -> Any:
        try:
            return without_varying_headers(self.run(address))
        except Exception as error:
            return Failure(f"{type(error).__name__}: {error}")


class Failure(str):
    """A scenario raised an exception instead of returning a result."""


class Testbed:
    """Servers in one cluster, and for each transport a cluster of callers."""

    __test__ = False

    def __init__(self, federation: Federation, home: Cluster, callers: list[Cluster]) -> None:
        self.federation = federation
        self.home = home
        self.callers = callers
        self.servers: dict[str, Address] = {}
        self.exported: dict[str, Paths] = {}

    def serve(self, name: str, protocols: str, command: Callable[[Address], Command]) -> Paths:
        """Starts a server unless it runs, and exports its port with these protocols."""
        if name not in self.servers:
            address = Address(SERVER_HOST, 1000 + self.federation.block * 100 + len(self.servers))
            log = self.federation.directory / f"{name}.log"
            self.federation.stack.enter_context(running(command(address), log))
            self.servers[name] = address
            if protocols != "udp":
                wait_for(f"{name} (see {log})", partial(accepts, address))
        service = f"{name}-{protocols.replace(' ', '-')}"
        if service not in self.exported:
            direct = self.servers[name]
            self.home.add_service(service, direct.port, protocols.split(), direct.host)
            self.home.publish()
            self.exported[service] = {"direct": direct} | self.paths_to(
                service, direct.port, protocols
            )
        return self.exported[service]

    def paths_to(self, service: str, port: int, protocols: str) -> Paths:
        return {
            caller.transport: self.federation.address(caller, service, port, protocols)
            for caller in self.callers
        }

    def disturb(self) -> None:
        """Returns after whatever this testbed does to the calls that are open."""

    def web(self, version: str, protocol: str) -> Paths:
        server = programs.node("server.mjs")
        return self.serve(f"node-{version}", protocol, lambda at: [*server, version, str(at)])

    def echo(self, kind: str, protocol: str) -> Paths:
        server = programs.python("echo.py")
        return self.serve(kind, protocol, lambda at: [*server, kind, str(at)])

    def compare(self, scenario: Scenario, results: dict[str, Any] | None = None) -> None:
        self.judge(scenario, results or scenario.results())
        for caller in self.callers:
            caller.assert_transport(self.home)

    def judge(self, scenario: Scenario, results: dict[str, Any]) -> None:
        direct = results["direct"]
        if isinstance(direct, Failure) or not scenario.is_expected(direct):
            pytest.fail(f"the scenario fails without Rialto: {str(direct)[:2000]}", pytrace=False)
        if found := [difference(direct, path, it) for path, it in results.items() if it != direct]:
            logs = f"logs: {self.federation.directory}"
            pytest.fail("\n".join([*found, logs]), pytrace=False)


def without_varying_headers(value: Any, names: set[str] = VARYING_HEADERS) -> Any:
    if isinstance(value, list):
        return [without_varying_headers(item, names) for item in value]
    if not isinstance(value, dict):
        return value
    kept = {key: without_varying_headers(item, names) for key, item in value.items()}
    if "headers" in kept:
        headers = kept["headers"] or {}
        kept["headers"] = {name: it for name, it in headers.items() if name not in names}
    return kept


def difference(direct: Any, path: str, result: Any) -> str:
    if isinstance(result, Failure):
        return f"over {path}: {result}"

    def lines(value: Any) -> list[str]:
        return json.dumps(value, indent=1, sort_keys=True).splitlines()

    diff = difflib.unified_diff(lines(direct), lines(result), "direct", path, n=1, lineterm="")
    # The first lines of each run of removed, added or equal lines.
    runs = itertools.groupby(diff, key=lambda line: line[0])
    return "\n".join([line[:200] for _, run in runs for line in list(run)[:8]][:40])


def tally(results: list[Any]) -> list[dict[str, Any]]:
    """Folds each run of equal results into one with a count."""
    folded: list[dict[str, Any]] = []
    for result in without_varying_headers(results):
        if folded and folded[-1]["result"] == result:
            folded[-1]["count"] += 1
        else:
            folded.append({"count": 1, "result": result})
    return folded


def case(*values: Any, slow: bool = False) -> Any:
    """The parameters of one test, named after them."""
    return pytest.param(*values, marks=[pytest.mark.slow] if slow else [])
