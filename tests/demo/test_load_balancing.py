"""One client's gRPC calls are balanced over the nearest endpoints, also in a rolling update."""

from collections.abc import Callable

import pytest

from harness.demo import Demo, register, report_of, url
from harness.federation import Json
from harness.processes import wait_for

pytestmark = pytest.mark.slow

# Workloads that speak gRPC, and their addresses.
WORKLOADS = {
    "east": {
        "details-1": "10.89.1.31",
        "reviews-v1-1": "10.89.1.41",
        "productpage-1": "10.89.1.21",
    },
    "west": {"details-1": "10.89.2.31", "details-2": "10.89.2.32", "reviews-v1-1": "10.89.2.41"},
}
WEST = {f"west.{it}" for it in WORKLOADS["west"]}
CLIENT = ("west", "--grpc", url("six", ""))


def calls_when(demo: Demo, what: str, count: int, holds: Callable[[Json], bool]) -> Json:
    def attempt() -> Json:
        report = report_of(demo.load(*CLIENT, "--count", str(count)))
        if not holds(report):
            raise RuntimeError(report)
        return report

    return wait_for(what, attempt)


def until_all_reach(demo: Demo, cluster: str) -> None:
    def holds(report: Json) -> bool:
        return len(report["instances"]) == 3 and report["clusters"] == {cluster: 60}

    calls_when(demo, f"three endpoints in {cluster}", 60, holds)


def until_passed_over(demo: Demo, stopped: str) -> None:
    """With a third of its endpoints gone, west sends a few calls to east."""
    what = f"all in west except {stopped}"
    calls_when(demo, what, 60, lambda it: WEST & it["instances"].keys() == WEST - {stopped})


def assert_even(demo: Demo) -> None:
    # At the end of a failback so few calls are diverted that a small sample can miss them.
    report = calls_when(
        demo, "one cluster", 300, lambda it: len(it["clusters"]) == 1 or it["failed"]
    )
    shares = report["instances"].values()
    assert len(shares) == 3 and all(60 <= it <= 140 for it in shares), report
    assert report["failed"] == {}


def test_calls_are_balanced_over_the_nearest_endpoints_through_a_rolling_update(demo: Demo) -> None:
    # The remote endpoints come first: they get the calls until the nearer ones are known.
    for cluster, workloads in WORKLOADS.items():
        endpoints = [{"address": it} for it in workloads.values()]
        register(demo.folder, cluster, "six", {"grpc": 9080}, endpoints=endpoints)
        until_all_reach(demo, cluster)
    assert_even(demo)

    load = demo.load(*CLIENT, "--rate", "50", "--for", "1m")
    for workload in sorted(WEST):
        demo.rialto("demo", "stop", workload)
        until_passed_over(demo, workload)
        demo.rialto("demo", "start", workload)
        until_all_reach(demo, "west")
    load.terminate()
    report = report_of(load)
    assert report["good"] > 20 and report["failed"] == {}, report

    for workload in WEST:
        demo.rialto("demo", "stop", workload)
    until_all_reach(demo, "east")
    assert_even(demo)
