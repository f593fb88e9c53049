"""Gateways in three clusters enforce one rate limit, and protect an overloaded service."""

import time

import pytest

from harness import programs
from harness.demo import Demo, report_of, url

pytestmark = pytest.mark.slow

# Requests per second, across the federation.
LIMIT, BURST = 100, 20


def served(demo: Demo, service: str, rates: dict[str, int], seconds: int = 10) -> int:
    """The successful responses to a client in each of these clusters."""
    options = [url(service, "/about"), "--for", f"{seconds}s", "--parallel", "32"]
    loads = [demo.load(cluster, *options, "--rate", str(rate)) for cluster, rate in rates.items()]
    return sum(report_of(it)["good"] for it in loads)


@pytest.mark.parametrize("is_idle", [False, pytest.param(True, marks=pytest.mark.throughput)])
def test_limits_hold_with_and_without_a_control_plane(demo: Demo, is_idle: bool) -> None:
    def at_least(on_idle_cores: int) -> int:
        """A busy machine serves fewer requests, but never more than a limit allows."""
        return on_idle_cores if is_idle else 1

    demo.rialto("demo", "kill", "vms.ratings-1")
    demo.start("vms/ratings-1", *programs.python("busy.py"), "10.89.3.51", "9080")
    rates = {"east": 250, "west": 250}
    demo.apply_policy("TrafficPolicy", "ratings", {"adaptive": {}})
    served(demo, "ratings", rates, 5)
    # The service can serve 1,000.
    assert served(demo, "ratings", rates) >= at_least(600)

    when_busy = {"requests": 30, "each": "Endpoint", "above": {"cpuPercent": 80}}
    demo.apply_policy("TrafficPolicy", "ratings", {"limits": [when_busy]})
    served(demo, "ratings", rates, 5)
    assert at_least(200) <= served(demo, "ratings", rates) <= 360

    # A queue lets a burst through that the concurrency limit alone would reject.
    breaker = {"maxRequests": 4, "maxPending": 100, "pendingTimeout": "1m"}
    demo.apply_policy("TrafficPolicy", "ratings", {"breaker": breaker})
    strict = ["--fail", "--fail-early"]
    demo.curl("east", *strict, "--parallel", "--parallel-immediate", url("ratings", "/[1-40]"))

    demo.apply_policy("TrafficPolicy", "details", {"limits": [{"bytes": 200_000, "burst": 1_000}]})
    began = time.monotonic()
    demo.curl("east", *strict, "-o", "/dev/null", url("details", "/bytes/200000"))
    assert time.monotonic() - began >= 0.99

    # One version lives in east and west, the other in west and vms.
    demo.rialto("shift", "books/reviews", "reviews-v1=50", "reviews-v3=50", "--wait")
    limit = {"requests": LIMIT, "burst": BURST, "scope": "Federation", "paths": ["/about"]}
    demo.apply_policy("TrafficPolicy", "reviews", {"limits": [limit]})
    rates = {"east": 120, "west": 80, "vms": 60}
    allowed = LIMIT * 10 * 1.05 + BURST
    served(demo, "reviews", rates, 4)
    assert at_least(LIMIT * 6) <= served(demo, "reviews", rates) <= allowed

    for node in ("bridge-1", "bridge-2", "bridge-3"):
        demo.rialto("demo", "kill", node)
    # Within ten seconds each gateway falls back to an equal share.
    assert served(demo, "reviews", rates) <= allowed
    assert at_least(LIMIT * 5) <= served(demo, "reviews", rates) <= allowed
