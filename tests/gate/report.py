"""The closing tables. `.ci/run` finds their rows by the first word."""

from collections.abc import Sequence

from gate import durations
from gate.schedule import Result

SLOWEST_SHOWN = 20


def times(results: Sequence[Result], wall_seconds: float) -> str:
    rows = [(it.wall_seconds, it.cpu_seconds, it.suite.name) for it in results]
    total = (wall_seconds, sum(it.cpu_seconds for it in results), "these suites together")
    return "\n".join(
        f"time {wall:6.0f} s wall {cpu:6.0f} s CPU    {name}"
        for wall, cpu, name in [*sorted(rows, reverse=True), total]
    )


def slowest(results: Sequence[Result]) -> str:
    tests = [
        (seconds, f"{it.suite.name}: {name}")
        for it in results
        for name, seconds in durations.split(it.output)[0].items()
    ]
    shown = sorted(tests, reverse=True)[:SLOWEST_SHOWN]
    return "\n".join(f"slow {seconds:6.1f} s  {name}" for seconds, name in shown)
