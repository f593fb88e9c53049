"""Staged changes on two clusters, under steady calls. All changes run at the same time."""

import itertools
import json
import os
import re
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest

from harness.federation import NAMESPACE, Federation, Json, reference, resource
from harness.processes import PATIENCE_SECONDS, Address, wait_for

pytestmark = pytest.mark.slow

PORT = 8080
CLUSTERS = ("east", "west")
PLAN = ("--stages", "east,west,rest", "--every", "10s", "--requests", "20")
GUARDS = ("--guard", "errors<1%", "--guard", "denied<1%")
HARM_SECONDS_MAX = 15


def route(service: str, backend: str, **rule: object) -> Json:
    rules = [{"backendRefs": [reference(backend)], **rule}]
    return resource("HTTPRoute", service, {"parentRefs": [reference(service)], "rules": rules})


def policy(kind: str, service: str, **spec: object) -> Json:
    return resource(kind, service, {"targetRefs": [reference(service)], **spec})


DENY_ALL: Json = {"action": "DENY", "rules": [{}]}
# The change of each service.
CHANGES = {
    "dead-backend": [route("dead-backend", "dead")],
    "timeout": [route("timeout", "timeout", timeouts={"request": "1ms"})],
    "limit": [policy("TrafficPolicy", "limit", limits=[{"requests": 1}])],
    "flaky": [route("flaky", "flaky", timeouts={"request": "30s"})],
    "denied": [policy("AccessPolicy", "denied", **DENY_ALL)],
    "accepted": [policy("AccessPolicy", "accepted", **DENY_ALL)],
}


class Backend(BaseHTTPRequestHandler):
    """Responds after 20 ms. Of the calls to `flaky`, one in twenty fails."""

    protocol_version = "HTTP/1.1"
    counters = {name: itertools.count(1) for name in CLUSTERS}

    def do_GET(self) -> None:
        _, service, cluster = self.path.split("/")
        time.sleep(0.02)
        fails = service == "flaky" and next(self.counters[cluster]) % 20 == 0
        self.send_response(500 if fails else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *arguments: Any) -> None:
        pass


class Server(ThreadingHTTPServer):
    def handle_error(self, *arguments: Any) -> None:
        """A gateway closes the connection of a request that has timed out."""


@dataclass
class Caller:
    address: Address
    path: str
    # When each call ended, and its status; 0 without a response.
    calls: list[tuple[float, int]] = field(default_factory=list)

    def run(self, stop: threading.Event) -> None:
        with closing(HTTPConnection(*self.address, timeout=30)) as connection:
            while not stop.wait(0.04):
                try:
                    connection.request("GET", self.path)
                    response = connection.getresponse()
                    response.read()
                    self.calls.append((time.monotonic(), response.status))
                except OSError:
                    connection.close()
                    self.calls.append((time.monotonic(), 0))

    def failures(self) -> list[float]:
        return [at for at, status in self.calls if status != 200]

    def wait_for_status(self, status: int) -> None:
        start = len(self.calls)

        def recent() -> list[int]:
            return [it for _, it in self.calls[start:]][-10:]

        wait_for(f"ten times {status} for {self.path}", lambda: recent() == [status] * 10)


@dataclass
class Site:
    federation: Federation
    callers: dict[tuple[str, str], Caller] = field(default_factory=dict)
    began: dict[str, float] = field(default_factory=dict)

    def rialto(self, *words: str, user: str = "admin", stdin: str = "") -> tuple[int, str]:
        token = self.federation.directory / f"{user}.token"
        server = ("--server", f"http://{self.federation.host}:7601", "--token-file", str(token))
        ended = subprocess.run(
            [self.federation.binary, *words, *server],
            input=stdin,
            capture_output=True,
            encoding="utf-8",
            timeout=PATIENCE_SECONDS,
        )
        return ended.returncode, ended.stdout + ended.stderr

    def stage(self, objects: list[Json], *options: str, user: str = "admin") -> tuple[int, str]:
        text = "\n---\n".join(json.dumps(it) for it in objects)
        return self.rialto("apply", "-f", "-", *options, user=user, stdin=text)

    def result(self, service: str, *options: str) -> tuple[int, str]:
        return self.rialto("rollout", "wait", f"{NAMESPACE}/{service}", *options)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with ExitStack() as stack:
        directory = tmp_path_factory.mktemp("staged")
        site = Site(Federation(stack, directory, os.environ["RIALTO"], 240))
        clusters = [site.federation.join(name, "quic") for name in CLUSTERS]
        for cluster in clusters:
            server = stack.enter_context(Server((cluster.host, PORT), Backend))
            threading.Thread(target=server.serve_forever).start()
            stack.callback(server.shutdown)
            for service in CHANGES:
                cluster.add_service(service, PORT, ["http"], cluster.host)
            cluster.add_service("dead", PORT, ["http"], None)
            cluster.publish()
        site.federation.apply([route("timeout", "timeout", timeouts={"request": "30s"})])
        for service, cluster in itertools.product(CHANGES, clusters):
            address = site.federation.address(cluster, service, PORT, "http")
            site.callers[service, cluster.name] = Caller(address, f"/{service}/{cluster.name}")
        stop = threading.Event()
        for caller in site.callers.values():
            thread = threading.Thread(target=caller.run, args=[stop])
            thread.start()
            stack.callback(thread.join)
        stack.callback(stop.set)
        # These calls outlast failback, in which the other cluster serves some of a new service's.
        wait_for("a baseline", lambda: len(site.callers["flaky", "east"].calls) > 200)
        for service, objects in CHANGES.items():
            accepts = ["--accept-denied"] if service == "accepted" else []
            site.began[service] = time.monotonic()
            code, printed = site.stage(objects, *PLAN, *GUARDS, *accepts)
            assert code == 0 and "goes to east, then west;" in printed, printed
        yield site


def test_explain_names_the_version_in_each_cluster(site: Site) -> None:
    _, printed = site.rialto("explain", "--from", "tests/client@west", "--to", "tests/denied")
    expected = "new version (generation 1) in east; previous version (no such object) in west"
    assert expected in " ".join(printed.split())
    assert site.result("flaky", "--within", "1ms")[0] == 6


@pytest.mark.parametrize("service", ["dead-backend", "timeout", "limit"])
def test_harm_stays_in_the_first_stage_and_ends_by_itself(site: Site, service: str) -> None:
    code, printed = site.result(service)
    assert code == 1 and "was reverted at stage 1 of 2 (east)" in printed, printed
    east, west = (site.callers[service, it] for it in CLUSTERS)
    east.wait_for_status(200)
    assert 0 < east.failures()[-1] - site.began[service] < HARM_SECONDS_MAX
    assert west.failures() == []


def test_a_revert_restores_what_was_there(site: Site) -> None:
    assert site.result("timeout")[0] == site.result("limit")[0] == 1
    assert "30s" in site.rialto("get", "httproute", "tests/timeout", "-o", "yaml")[1]
    assert site.rialto("get", "trafficpolicy", "tests/limit")[0] == 3


def test_a_denied_caller_halts_a_policy_but_cannot_undo_it(site: Site) -> None:
    code, printed = site.result("denied")
    assert code == 1 and "has halted" in printed and "`denied<1%`" in printed, printed
    east, west = (site.callers["denied", it] for it in CLUSTERS)
    east.wait_for_status(403)
    assert "tests/denied has halted" in " ".join(site.rialto("check")[1].split())

    rules = [{"kinds": ["Service", "AccessPolicy"], "verbs": ["read"]}]
    rules += [{"kinds": ["Service"], "verbs": ["operate"]}]
    role = resource("Role", "shifter", {"rules": rules}) | {"metadata": {"name": "shifter"}}
    site.federation.apply([role])
    options = ("--role", "shifter", "--scope", "federation")
    token = site.federation.rialto("token", "create", "shifter", *options)
    (site.federation.directory / "shifter.token").write_text(token)
    assert site.rialto("rollout", "stop", "tests/denied", user="shifter")[0] == 4
    assert site.stage(CHANGES["limit"], *PLAN, user="shifter")[0] == 4

    assert site.rialto("rollout", "stop", "tests/denied")[0] == 0
    east.wait_for_status(200)
    assert west.failures() == []


def test_bad_input_changes_nothing(site: Site) -> None:
    change = CHANGES["dead-backend"]
    other = route("web", "web") | {"metadata": {"namespace": "other", "name": "web"}}
    shared = policy("TrafficPolicy", "dead", limits=[{"requests": 1, "scope": "Federation"}])
    export = resource("ServiceExport", "new", {}) | {"apiVersion": "multicluster.x-k8s.io/v1beta1"}
    for objects, options, expected in [
        (change, ["--stages", "eats"], "no cluster is named eats"),
        (change, ["--stages", "rest,east"], "`--stages`: `rest` must be the last stage"),
        (change, ["--stages", "east", "--every", "1s"], "`--every`: expected 10s to"),
        ([*change, other], ["--stages", "east"], "stage one namespace at a time"),
        ([shared], ["--stages", "east"], "cannot change its limits or targets in stages"),
        ([export], ["--stages", "east"], "apply it first"),
    ]:
        code, printed = site.stage(objects, *options)
        assert code != 0 and expected in printed, printed
    code, printed = site.stage([route("dead", "dead")], "--stages", "rest", "--dry-run")
    assert code == 0 and "would go to rest" in printed, printed
    assert site.result("dead")[0] == 3


def test_a_good_change_finishes_beside_failures_that_were_there(site: Site) -> None:
    # As a pipeline that runs again: nothing changes, and it waits for the same result.
    code, printed = site.stage(CHANGES["flaky"], *PLAN, *GUARDS, "--wait")
    assert code == 0 and "unchanged" in printed, printed
    code, printed = site.result("flaky")
    assert code == 0 and "is done" in printed, printed
    assert all(len(site.callers["flaky", it].failures()) > 5 for it in CLUSTERS)


def test_accepted_denials_break_no_guard(site: Site) -> None:
    code, printed = site.result("accepted")
    assert code == 0, printed
    site.callers["accepted", "west"].wait_for_status(403)


def test_stop_ends_a_rollout_of_weights_before_a_staged_policy(site: Site) -> None:
    assert site.result("limit")[0] == 1
    slowly = ("--every", "1h", "--requests", "20")
    generous = [policy("TrafficPolicy", "limit", limits=[{"requests": 100_000}])]
    assert site.stage(generous, "--stages", "east,west", *slowly)[0] == 0
    steps = ("--steps", "10,100", "--guard", "errors<1%")
    code, printed = site.rialto("shift", "tests/limit", "timeout", *steps, *slowly)
    assert code == 0, printed

    code, printed = site.rialto("rollout", "stop", "tests/limit")
    assert code == 0 and "TrafficPolicy tests/limit is not affected" in printed, printed
    assert site.result("limit", "--within", "1ms")[0] == 6
    assert site.rialto("get", "trafficpolicy", "tests/limit")[0] == 0
    assert site.rialto("rollout", "stop", "tests/limit")[0] == 0
    assert site.result("limit")[0] == 1
    assert site.rialto("get", "trafficpolicy", "tests/limit")[0] == 3
    code, printed = site.rialto("rollout", "resume", "tests/limit")
    assert code != 0 and "has ended" in printed, printed
    assert "had ended already" in site.rialto("rollout", "stop", "tests/limit")[1]


def test_an_unproven_version_gets_a_warning_only_without_stages(site: Site) -> None:
    change = [route("dead", "dead", timeouts={"request": "7s"})]
    for _ in range(2):
        code, printed = site.stage(change, "--stages", "east,west")
        assert code == 0 and "did not pass" not in printed, printed
        assert site.rialto("rollout", "stop", "tests/dead")[0] == 0
    began = re.findall(r"at revision (\S+)", printed)[0]
    assert "did not pass its stages" in site.rialto("revert", began, "--dry-run")[1]


def test_what_only_the_previous_version_names_is_missed(site: Site) -> None:
    subset = resource("ServiceSubset", "old", {"service": "dead", "labels": {"version": "1"}})
    site.federation.apply([subset, route("dead", "old")])
    assert site.stage([route("dead", "dead")], "--stages", "east,west")[0] == 0
    _, printed = site.rialto("delete", "servicesubset", "tests/old")
    assert "the previous version of the staged HTTPRoute tests/dead names tests/old" in printed
    checked = " ".join(site.rialto("check")[1].split())
    assert "the previous version of HTTPRoute tests/dead, which later stages still have" in checked


def test_a_write_warns_that_it_ends_a_rollout(site: Site) -> None:
    assert site.rialto("shift", "tests/limit", "timeout", "--steps", "10,100")[0] == 0
    assert "this ends the rollout of tests/limit" in site.stage([route("limit", "limit")])[1]
