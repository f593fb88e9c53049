"""The traffic statistics of a real federation, as `rialto top` shows them."""

import json
from collections.abc import Callable

import pytest

from harness.demo import Demo, url
from harness.federation import Json
from harness.processes import wait_for

pytestmark = pytest.mark.slow

# It runs in west only.
SERVICE = "reviews-v2"


def top_when(demo: Demo, what: str, holds: Callable[[Json], bool], node: int = 1) -> Json:
    top = [demo.variables["RIALTO"], "top", "--service", f"books/{SERVICE}", "--from", "east"]
    top += ["--over", "5m", "--server", f"http://127.88.0.1{node}:7601", "-o", "json"]

    def attempt() -> Json:
        printed: Json = json.loads(demo.run("control", *top))
        if not holds(printed):
            raise RuntimeError(printed)
        return printed

    return wait_for(what, attempt)


def flow_of(top: Json) -> Json:
    ends = ("east", f"books/{SERVICE}", "west")
    return next(
        (it for it in top["flows"] if (it["from"], it["service"], it.get("to")) == ends), {}
    )


def gaps_of(top: Json, kind: str) -> set[str]:
    return {it[kind] for it in top.get("gaps", []) if kind in it}


def rates_after(demo: Demo, requests: int, node: int = 1) -> Json:
    def has_all(top: Json) -> bool:
        return bool(flow_of(top).get("rates", {}).get("requests") == requests)

    rates: Json = flow_of(top_when(demo, f"{requests} requests", has_all, node))["rates"]
    return rates


def test_requests_errors_and_missing_data_are_reported_accurately(demo: Demo) -> None:
    # Each request is counted once, with the latency of 10 ms in each direction.
    demo.curl("east", url(SERVICE, "/about?[1-20]"))
    rates = rates_after(demo, 20)
    assert (rates["errors"], rates["errorShare"]) == (0, 0) and rates["p50Ms"] >= 15, rates

    # Without ratings, reviews responds with 502.
    demo.rialto("demo", "kill", "vms.ratings-1")
    demo.curl("east", url(SERVICE, "/?[1-5]"))
    rates = rates_after(demo, 25)
    assert (rates["errors"], rates["errorShare"]) == (5, 0.2)

    # A control plane node that is down is reported, and no rate drops to zero.
    demo.rialto("demo", "kill", "bridge-2")
    top_when(demo, "the gap of bridge-2", lambda it: "bridge-2" in gaps_of(it, "member"))
    rates_after(demo, 25)

    # Restarted nodes get the reports back, whichever of them had received them.
    demo.rialto("demo", "start", "bridge-2")
    for restored, following in [(2, "bridge-3"), (3, "bridge-1")]:
        rates_after(demo, 25, restored)
        demo.rialto("demo", "kill", following)
        demo.rialto("demo", "start", following)
    rates_after(demo, 25)

    # The traffic of gateways that are down does not drop to zero either.
    gateways = {"gateway-1", "gateway-2"}
    for gateway in gateways:
        demo.rialto("demo", "kill", f"east.{gateway}")

    def is_unknown(top: Json) -> bool:
        return gateways <= gaps_of(top, "gateway") and "rates" not in (flow_of(top) or {"rates": 0})

    top = top_when(demo, "the silence of east's gateways", is_unknown)
    assert "total" not in top and top["series"]["requestsPerSecond"][-1] is None, top
