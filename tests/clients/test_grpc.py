"""grpc-go, grpcio and grpc-java, each as a client and as a server.

All three implement one bidirectional method. The server sends each message back, and `bye` after
the client has half-closed. Request metadata changes that:

    header-NAME, trailer-NAME   is returned as NAME in the response's headers or trailers
    copies, delay-ms            how often, and how late, each message is sent back
    status                      the status at the end
    refuse                      ends the call at once, with trailers only

The client follows a `Plan` on one channel. It also keeps another call open throughout and makes
one more at the end; neither may be affected.
"""

import json
from dataclasses import asdict, dataclass, field
from typing import Any

import pytest

from clients.testbed import Scenario, Testbed, case, tally
from harness import programs
from harness.processes import SEED, Address, output_of

DEADLINE_EXCEEDED = 4


@dataclass
class Plan:
    """Open `calls`, send a message on each, pause, read from each, then half-close or cancel.

    Each step is done for all calls before the next, so they do not cost a round trip each.
    """

    calls: int = 1
    size: int = 100
    metadata: list[tuple[str, str]] = field(default_factory=list)
    pauseMs: int = 0
    read: int = 1
    readDelayMs: int = 0
    deadlineMs: int = 0
    cancel: bool = False
    seed: int = SEED


def both(*pairs: tuple[str, str]) -> list[tuple[str, str]]:
    return [(f"{at}-{name}", value) for at in ("header", "trailer") for name, value in pairs]


# Names to which HTTP/1.1 or proxies give a meaning, and gRPC does not.
HTTP_NAMES = ["set-cookie", "authorization", "traceparent", "cache-control", "etag", "location"]
ODD = [("a_b.c", "x"), ("empty", ""), ("twice", "1"), ("twice", "2"), ("data-bin", "\t\x01é")]

PLANS = {
    "one-call": Plan(),
    "empty-message": Plan(size=0),
    "large-messages": Plan(size=1_000_000, metadata=[("copies", "3")], read=3),
    "error": Plan(metadata=[("status", "9"), ("trailer-details-bin", "\x08\t")]),
    "trailers-only": Plan(metadata=[("refuse", "1"), ("status", "5"), ("trailer-why", "none")]),
    "odd-metadata": Plan(metadata=both(*ODD)),
    "http-names-in-trailers": Plan(metadata=[(f"trailer-{name}", "x") for name in HTTP_NAMES]),
    "large-metadata": Plan(metadata=both(("large", "v" * 15_000))),
    "much-metadata": Plan(metadata=both(*((f"n{it}", "v") for it in range(50)))),
    "mass-cancellation": Plan(calls=200, cancel=True),
    # This one and those below are not part of the gate.
    "hundreds-of-streams": Plan(calls=300),
    "thousands-of-streams": Plan(calls=2000),
    "cancellation-at-once": Plan(calls=200, read=0, cancel=True),
    "cancellation-of-stalled-streams": Plan(
        calls=30, size=16_000, metadata=[("copies", "100")], pauseMs=1000, read=0, cancel=True
    ),
    "deadline": Plan(metadata=[("delay-ms", "6000")], deadlineMs=2000),
    "slow-reader": Plan(size=65_000, metadata=[("copies", "200")], read=200, readDelayMs=10),
    "paused-reader": Plan(size=65_000, metadata=[("copies", "200")], read=200, pauseMs=2000),
}
SLOW = list(PLANS)[list(PLANS).index("hundreds-of-streams") :]
# Each library is the client once and the server once; the first pair runs in the gate.
PAIRS = [("grpc-go", "grpcio"), ("grpcio", "grpc-java"), ("grpc-java", "grpc-go")]
# Five clients with 2,000 streams each run at once, which can take a minute on two busy cores.
TIMEOUT = 180


def scenario(
    testbed: Testbed, plan: Plan, client: str, server: str, timeout: int = TIMEOUT
) -> Scenario:
    client_command = programs.grpc(client)
    server_command = programs.grpc(server)

    def run(address: Address) -> Any:
        command = [*client_command, "grpc-client", str(address), json.dumps(asdict(plan))]
        result = json.loads(output_of(command, timeout=timeout))
        # The text of an expired deadline has times and addresses in it.
        expired = {"code": DEADLINE_EXCEEDED}
        calls = [expired if it["code"] == DEADLINE_EXCEEDED else it for it in result["calls"]]
        return {"calls": tally(calls), "others": result["others"]}

    def is_expected(result: Any) -> bool:
        code = DEADLINE_EXCEEDED if plan.deadlineMs else int(dict(plan.metadata).get("status", 0))
        codes = [(it["count"], it["result"]["code"]) for it in result["calls"]]
        others = [(it["code"], it["messages"]) for it in result["others"]]
        return codes == ([] if plan.cancel else [(plan.calls, code)]) and others == [(0, 2)] * 2

    paths = testbed.serve(server, "grpc", lambda at: [*server_command, "grpc-server", str(at)])
    return Scenario(paths, run, is_expected)


@pytest.mark.parametrize(
    ("name", "client", "server"),
    [case(name, *it, slow=name in SLOW or it != PAIRS[0]) for it in PAIRS for name in PLANS],
)
def test_grpc(testbed: Testbed, name: str, client: str, server: str) -> None:
    testbed.compare(scenario(testbed, PLANS[name], client, server))
