"""Runs the scheduler and the report on stand-in suites."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from gate import durations, report
from gate.schedule import TESTS, Result, may_start, run
from gate.suites import SUITES, Load, Suite

IDLE, BUSY = (lambda _: 1.0), (lambda _: 0.0)


def shell(name: str, script: str) -> Suite:
    return Suite(name, ("sh", "-c", script))


def test_suites_run_side_by_side_and_a_failure_stops_no_other(tmp_path: Path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    suites = [shell("a", "exit 3"), shell("b", f"cat {pipe}"), shell("c", f"echo met >{pipe}")]
    results = {
        it.suite.name: (it.status, it.output) for it in run(suites, tmp_path, 2, measure_idle=IDLE)
    }
    assert results == {"a": (3, ""), "b": (0, "met\n"), "c": (0, "")}


def test_suites_take_turns_on_a_busy_machine(tmp_path: Path) -> None:
    script = f"mkdir {tmp_path}/turn && sleep 0.2 && rmdir {tmp_path}/turn"
    results = run([shell("a", script), shell("b", script)], tmp_path, 2, measure_idle=BUSY)
    assert [it.status for it in results] == [0, 0]


def test_the_cpu_time_includes_a_suites_children(tmp_path: Path) -> None:
    burn = "python3 -c 'import time\nwhile time.process_time() < 0.2: pass'; true"
    (result,) = run([shell("busy", burn)], tmp_path, 1)
    assert result.cpu_seconds >= 0.2 and result.wall_seconds >= 0.2


def test_a_suite_that_hangs_fails(tmp_path: Path) -> None:
    (result,) = run([shell("hangs", "sleep 600")], tmp_path, 1, seconds_max=0.1)
    assert result.status != 0 and "timeout" in result.output


def test_an_interruption_ends_the_running_suites(tmp_path: Path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    suites = [shell("quick", "true"), shell("hangs", f"exec sleep 600 >{pipe}")]
    with closing(run(suites, tmp_path, 2, measure_idle=IDLE)) as results:
        next(results)
        reader = pipe.open()
    with reader:
        assert reader.read() == ""


@pytest.mark.parametrize(
    ("load", "running", "expected"),
    [
        (Load.LIGHT, [Load.HEAVY, Load.LIGHT, Load.LIGHT], True),
        (Load.LIGHT, [Load.LIGHT] * 4, False),
        (Load.HEAVY, [Load.LIGHT], True),
        (Load.HEAVY, [Load.HEAVY], False),
        (Load.ALONE, [], True),
        (Load.ALONE, [Load.LIGHT], False),
        (Load.LIGHT, [Load.ALONE], False),
    ],
)
def test_what_may_start_with_four_jobs(load: Load, running: list[Load], expected: bool) -> None:
    assert may_start(Suite("", (), load), [Suite("", (), it) for it in running], 4) == expected


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        ("        PASS [   1.500s] (  7/120) rialto::it a::b", {"rialto::it a::b": 1.5}),
        ("2.00s call     a.py::b[c d]\n0.50s setup    a.py::b[c d]", {"a.py::b[c d]": 2.5}),
        ("  ✔ a (real) user (1500.0ms)", {"a (real) user": 1.5}),
        (" ✓ src/a.test.ts > waits 5ms 250ms", {"src/a.test.ts > waits 5ms": 0.25}),
        ("test page::a ... ok (1500 ms)", {"page::a": 1.5}),
    ],
)
def test_each_runner_reports_durations(output: str, expected: dict[str, float]) -> None:
    assert durations.split(f"{output}\n1 failed") == (expected, "1 failed")


def test_the_slowest_tests_come_from_all_suites() -> None:
    def result(name: str, first: int) -> Result:
        output = "\n".join(f"{it}.00s call t{it}" for it in range(first, 40, 2))
        return Result(Suite(name, ()), 0, 1, 1, output)

    lines = report.slowest([result("even", 0), result("odd", 1)]).splitlines()
    assert lines[:2] == ["slow   39.0 s  odd: t39", "slow   38.0 s  even: t38"]
    assert len(lines) == 20


def test_every_python_module_is_in_exactly_one_suite() -> None:
    def runs(suite: Suite, module: Path) -> bool:
        is_named = str(module) in suite.command or str(module.parent) in suite.command
        return is_named and f"--ignore={module}" not in suite.command

    modules = [it.relative_to(TESTS) for it in TESTS.glob("*/test_*.py")]
    assert modules
    assert [it for it in modules if sum(runs(suite, it) for suite in SUITES) != 1] == []
