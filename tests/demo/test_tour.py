"""The commands that the demo prints can be pasted, and have the described effect."""

import subprocess
from itertools import dropwhile, takewhile

import pytest

from harness.demo import Demo
from harness.federation import Json
from harness.processes import wait_for

pytestmark = pytest.mark.slow

# A part of a command, and a part of its output.
SHOWN = {
    "rollout wait": "was reverted at stage 1 of 2 (east)",
    "--as host-1": '"service":"details"',
    "curl -s -H 'x-canary: yes'": '"v2"',
    "curl -s http://ratings": '{"stars": []}',
    "/metrics": 'rialto_gateway_requests_total{service="books/',
    "gateway-1.log": '"durationUs":',
    "audit.log": "ratings-fallback",
    "books/console@east --to books/reviews": "RIA2002",
}


def is_steady_and_remote(flow: Json) -> bool:
    """The demo's own readiness checks stop at the first success of each service."""
    rates: dict[str, int] = flow.get("rates", {})
    served = rates.get("requests", 0) - rates.get("errors", 0)
    return flow["from"] != flow.get("to") and served >= 10


def test_every_command_that_the_demo_prints_works(demo: Demo) -> None:
    def has_background_traffic() -> bool:
        return any(map(is_steady_and_remote, demo.ask("top", "--over", "5m")["flows"]))

    wait_for("calls across clusters before any command", has_background_traffic)
    printed = dropwhile(lambda it: not it.startswith("alias"), demo.log.read_text().splitlines())
    lines = takewhile(lambda it: not it.startswith("Ctrl-C"), printed)
    alias, variables, *commands = [it for it in lines if it and not it.startswith("#")]
    outputs = {}
    for command in commands:
        ended = subprocess.run(
            ["sh", "-c", f"{alias}\n{variables}\n{command}"],
            cwd=demo.directory,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
        )
        assert ended.returncode == 0 or "RIA2002" in ended.stdout, ended
        outputs[command] = ended.stdout
    for part, shown in SHOWN.items():
        assert shown in outputs[[it for it in commands if part in it][-1]]
