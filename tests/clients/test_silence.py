"""Calls that are silent or slow for more than two minutes. They all run at the same time."""

from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from functools import partial
from typing import Any

import pytest

from clients import test_grpc, test_http
from clients.test_grpc import Plan
from clients.test_sockets import echo, half_close, websocket
from clients.testbed import Scenario, Testbed

pytestmark = pytest.mark.slow

SECONDS = 140
TIMEOUT = 240
COPIES = [("copies", "400")]
Running = dict[str, Future[dict[str, Any]]]


def grpc(plan: Plan) -> Callable[[Testbed], Scenario]:
    return lambda testbed: test_grpc.scenario(testbed, plan, "grpc-go", "grpcio", TIMEOUT)


def sockets(kind: str, port: str, steps: Callable[..., bool]) -> Callable[[Testbed], Scenario]:
    return lambda testbed: Scenario(testbed.echo(kind, port), steps, bool)


SCENARIOS: dict[str, Callable[[Testbed], Scenario]] = {
    "grpc-silent-server": grpc(Plan(metadata=[("delay-ms", f"{SECONDS}000")])),
    "grpc-silent-reader": grpc(Plan(size=65_000, metadata=COPIES, pauseMs=SECONDS * 1000)),
    "grpc-steady-reader": grpc(Plan(size=65_000, metadata=COPIES, read=400, readDelayMs=350)),
    "tcp-silent-reader": sockets("tcp", "tcp", partial(echo, size=30_000_000, pause=SECONDS)),
    "tcp-half-closed": sockets("tcp", "tcp", partial(half_close, delay=SECONDS)),
    "websocket-idle": sockets("websocket", "http", partial(websocket, pause=SECONDS)),
}
for version, port in test_http.PORTS[:2]:
    for name in (
        "silent-server",
        "silent-events",
        "silent-writer",
        "silent-reader",
        "steady-reader",
    ):
        SCENARIOS[f"http{version}-{name}"] = partial(
            test_http.scenario, name=name, version=version, port=port, timeout=TIMEOUT
        )


@pytest.fixture(scope="module")
def started(testbed: Testbed, request: pytest.FixtureRequest) -> Iterator[Running]:
    selected = {item.name for item in request.session.items}
    scenarios = {}
    for name, make in SCENARIOS.items():
        if selected & {f"test_silence[{it}-{name}]" for it in ("calm", "rough")}:
            # The test itself reports a missing program.
            with suppress(pytest.skip.Exception):
                scenarios[name] = make(testbed)
    with ThreadPoolExecutor(len(SCENARIOS)) as pool:
        running = {name: pool.submit(it.results) for name, it in scenarios.items()}
        wait(running.values(), timeout=SECONDS / 2)
        testbed.disturb()
        yield running


@pytest.mark.parametrize("name", SCENARIOS)
def test_silence(testbed: Testbed, started: Running, name: str) -> None:
    scenario = SCENARIOS[name](testbed)
    testbed.compare(scenario, started[name].result())
