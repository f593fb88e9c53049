"""The main jobs on the command line and in a browser. Each test can also run alone."""

import json
import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness import programs
from harness.demo import Demo, url
from harness.federation import Json
from harness.processes import wait_for

UI = Path(__file__).parents[2] / "ui"
REVIEWS = "books/reviews"


@pytest.fixture
def first_version(demo: Demo) -> Iterator[None]:
    """Dismisses the test's rollout, and restores the route that the demo starts with."""
    yield
    # A restarted control plane node can cause an election.
    restore = ["shift", REVIEWS, "reviews-v1=100", "--wait"]
    wait_for("no rollout", lambda: is_dismissed(demo))
    wait_for("the first route", lambda: demo.rialto(*restore))


@contextmanager
def killed(demo: Demo, process: str) -> Iterator[None]:
    demo.rialto("demo", "kill", process)
    try:
        yield
    finally:
        demo.rialto("demo", "start", process)


def version(demo: Demo, *options: str) -> str:
    return str(json.loads(demo.curl("east", *options, url("reviews", "/about")))["version"])


def rollout_when(demo: Demo, what: str, holds: Callable[[Json], bool]) -> Json:
    def attempt() -> Json:
        rollout: Json = demo.ask("rollout")["items"][0]
        if not holds(rollout):
            raise RuntimeError(rollout)
        return rollout

    return wait_for(what, attempt)


def is_dismissed(demo: Demo) -> bool:
    if demo.ask("rollout")["items"]:
        demo.rialto("rollout", "stop", REVIEWS)
    return not demo.ask("rollout")["items"]


def roll_out(demo: Demo, steps: str, guard: str) -> Json:
    plan = ["--steps", steps, "--every", "10s", "--requests", "5", "--guard", guard]
    demo.rialto("shift", REVIEWS, "reviews-v2", "--wait", *plan)
    return rollout_when(demo, "the rollout's end", lambda it: it["phase"] != "running")


def browse(demo: Demo, script: str) -> None:
    node = programs.installed("node", "nodejs")
    if not (UI / "dist").exists():
        pytest.skip("the web UI is not built")
    print(flush=True)
    assert subprocess.call([node, f"e2e/{script}"], cwd=UI, env=os.environ | demo.variables) == 0


def test_a_new_demo_serves_a_call_across_clusters_and_check_finds_no_failure(demo: Demo) -> None:
    assert json.loads(demo.curl("east", url("ratings", "/about")))["cluster"] == "vms"
    wait_for("a check without failures", lambda: demo.rialto("check"))


def test_an_administrator_in_a_browser(demo: Demo) -> None:
    browse(demo, "federation.mjs")


def test_testers_see_a_canary_first(demo: Demo) -> None:
    demo.rialto("shift", REVIEWS, "reviews-v2=1", "--header", "x-canary: yes", "--wait")
    seen = [version(demo, "-H", f"x-canary: {it}") for it in ("yes", "no")]
    demo.rialto("unshift", REVIEWS, "--header", "--wait")
    assert seen == ["v2", "v1"]


@pytest.mark.usefixtures("first_version")
def test_a_slow_canary_rolls_back_and_a_good_one_is_promoted(demo: Demo) -> None:
    # The canary is 20 ms away.
    slow = roll_out(demo, "100", "p99<5ms")
    assert slow["phase"] == "wentBack" and "p99<5ms" in slow["why"], slow
    wait_for("the first version", lambda: version(demo) == "v1")
    good = roll_out(demo, "50,100", "p99<30s")
    assert good["phase"] == "done", good
    assert version(demo) == "v2"


@pytest.mark.usefixtures("first_version")
def test_a_failing_canary_rolls_back_even_if_the_leader_dies(demo: Demo) -> None:
    steps = ["--steps", "50,100", "--every", "1h", "--requests", "20"]
    guards = ["--guard", "errors<10%", "--guard", "p99<30s", "--reason", "the new reviews"]
    begun = demo.rialto("shift", REVIEWS, "reviews-v3", *steps, *guards, "--wait")
    assert f"rialto rollout stop {REVIEWS}" in begun
    # The canary is healthy as long as it can reach ratings.
    calls = url("reviews", "/?[1-60]")
    demo.curl("east", calls)
    rollout_when(demo, "a healthy step", lambda it: it["why"].startswith("this step lasts another"))

    leader = next(it["id"] for it in demo.ask("members") if it["role"] == "leader")
    with killed(demo, leader), killed(demo, "vms.ratings-1"):
        demo.curl("east", calls)
        why = rollout_when(demo, "the rollback", lambda it: it["phase"] == "wentBack")["why"]
        assert why.endswith("requests failed, against `errors<10%`")
        assert f"went back: {why}" in demo.rialto("history", "--limit", "2")
        described = demo.rialto("describe", "service", REVIEWS)
        assert "WentBack" in described and why in described
        route = demo.rialto("get", "httproute", REVIEWS, "-o", "json")
        assert "reviews-v1" in route and "reviews-v3" not in route


@pytest.mark.slow
def test_every_page_in_every_look(demo: Demo) -> None:
    browse(demo, "looks.mjs")


def test_a_service_owner_in_a_browser(demo: Demo) -> None:
    browse(demo, "service-owner.mjs")
