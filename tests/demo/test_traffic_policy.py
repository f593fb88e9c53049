"""The effect of each TrafficPolicy section on callers. The tests share one demo, in this order."""

import json
import subprocess
import time
from collections.abc import Iterator
from itertools import pairwise

import pytest

from harness.demo import Demo, running_demo, url
from harness.federation import reference
from harness.processes import wait_for

pytestmark = pytest.mark.slow

# An endpoint that passes its health checks and fails all other requests.
BROKEN = """
import http.server
class Broken(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.path == "/health" else 500)
        self.send_header("content-length", "0")
        self.end_headers()
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("10.89.2.32", 9080), Broken).serve_forever()
"""


@pytest.fixture(scope="module")
def demo(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Demo]:
    """`vms` has one gateway here, which so has the whole of each limit."""
    with running_demo(tmp_path_factory.mktemp("policy")) as demo:
        demo.rialto("demo", "stop", "vms.machine-2")
        (host,) = (it for it in demo.rialto("get", "hosts").split() if it.startswith("machine-2-"))
        demo.rialto("delete", "host", host)
        wait_for("one gateway", lambda: "10.88.3.12" not in str(demo.ask("get", "cluster", "vms")))
        yield demo


def apply(demo: Demo, service: str, **spec: object) -> None:
    demo.apply_policy("TrafficPolicy", service, spec)


def serving(demo: Demo, caller: str, field: str) -> list[str]:
    """What `details` reports about itself, for many requests over one connection."""
    options = ["--fail", "--fail-early", "--write-out", "\\n"]
    printed = demo.curl(caller, *options, url("details", "/about?[1-60]"))
    return [json.loads(it)[field] for it in printed.splitlines() if it]


def status(demo: Demo, caller: str, *options: str) -> str:
    """The status of a request for `ratings`, or curl's error."""
    call = ["-o", "/dev/null", "-w", "%{http_code}", url("ratings", "/about")]
    try:
        return demo.curl(caller, *call, *options)
    except RuntimeError as error:
        return str(error)


def test_endpoints_take_turns_or_keep_their_users(demo: Demo) -> None:
    apply(demo, "details", balancing={"algorithm": "RoundRobin"})
    wait_for("turns", lambda: all(a != b for a, b in pairwise(serving(demo, "west", "instance"))))
    apply(demo, "details", balancing={"algorithm": "ConsistentHash", "header": "user-agent"})
    assert len(set(serving(demo, "west", "instance"))) == 1


def test_calls_beyond_a_capacity_go_to_another_cluster(demo: Demo) -> None:
    apply(demo, "details", capacity={"west": {"requestsPerSecond": 2}})
    served = serving(demo, "west", "cluster")
    assert served[0] == "west" and "east" in served
    assert "TAKES AT MOST" in demo.rialto("describe", "service", "books/details")


def test_each_cluster_or_tenant_has_a_limit_of_its_own(demo: Demo) -> None:
    limit = {"requests": 1, "per": "1h"}
    apply(demo, "ratings", limits=[limit | {"each": "Cluster"}])
    assert [status(demo, it) for it in ("east", "east", "west")] == ["200", "429", "200"]
    apply(demo, "ratings", limits=[limit | {"each": "Header", "header": "tenant"}])
    assert [status(demo, "east", "-H", f"tenant: {it}") for it in "aab"] == ["200", "429", "200"]


def test_a_breaker_refuses_what_matters_least_first(demo: Demo) -> None:
    low = {"class": "Low", "headers": [{"name": "job", "value": "batch"}]}
    apply(demo, "ratings", breaker={"maxRequests": 2}, importance=[low, {"class": "High"}])
    # An upload holds one of the two slots until its input is closed.
    upload = demo.inside("vms", "curl", "-so/dev/null", "-T-", url("ratings", "/about"))
    with subprocess.Popen(upload, stdin=subprocess.PIPE):
        wait_for("a refused job", lambda: status(demo, "vms", "-H", "job: batch") == "503")
        assert status(demo, "vms") == "200"
    demo.rialto("delete", "trafficpolicy", "books/ratings", "--wait")


def test_a_fault_meets_only_the_caller_that_it_names(demo: Demo) -> None:
    def inject(*fault: str) -> None:
        demo.rialto("fault", "books/ratings", "--from", "spiffe://east.rialto/*", "--wait", *fault)
        assert status(demo, "west") == "200"

    inject("--delay", "500ms", "--abort", "418")
    began = time.monotonic()
    assert status(demo, "east") == "418" and time.monotonic() - began >= 0.5
    inject("--reset")
    assert "reset by peer" in status(demo, "east")
    inject("--loss")
    assert "timed out" in status(demo, "east", "--max-time", "1")
    demo.rialto("fault", "books/ratings", "--stop", "--wait")
    assert status(demo, "east") == "200"


def test_another_service_stands_in_and_describe_says_why(demo: Demo) -> None:
    def names_the_endpoint() -> bool:
        lines = demo.rialto("describe", "service", "books/ratings").splitlines()
        return any("10.89.3.51" in it and "refused" in it for it in lines)

    apply(demo, "ratings", fallback={"backendRef": reference("details")})
    demo.rialto("demo", "kill", "vms.ratings-1")
    wait_for("the endpoint with its check's result", names_the_endpoint)
    assert '"details"' in demo.curl("east", url("ratings", "/about"))


def test_a_cluster_that_comes_back_ramps_up(demo: Demo) -> None:
    apply(demo, "details", balancing={"failback": "15m"})
    demo.rialto("demo", "kill", "east.details-1")
    describe = ["describe", "service", "books/details"]
    wait_for("the lost endpoint", lambda: "10.89.1.31" in demo.rialto(*describe))
    demo.rialto("demo", "start", "east.details-1")
    explain = ["explain", "--from", "books/console@east", "--to", "books/details"]
    wait_for("the ramp", lambda: "east has just recovered and takes 1" in demo.rialto(*explain))
    served = serving(demo, "east", "cluster")
    assert served.count("west") > len(served) / 2


def test_an_endpoint_that_fails_is_ejected(demo: Demo) -> None:
    def failures() -> int:
        calls = ["-w", "[%{http_code}]", url("details", "/about?[1-60]")]
        return demo.curl("west", *calls).count("[500]")

    demo.rialto("demo", "kill", "west.details-2")
    demo.start("west/details-2", "python3", "-c", BROKEN)
    apply(demo, "details", ejection={"maxPercent": 0})
    wait_for("its share of the calls", lambda: failures() > 10)
    apply(demo, "details", ejection={"errors": 1, "duration": "5m"})
    assert failures() <= 1
