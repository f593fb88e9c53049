"""Runs the suites that have not passed yet, side by side, and formats the table of results."""

import contextlib
import os
import signal
import subprocess
import time
from dataclasses import dataclass

from runner.outcome import COULD_NOT_RUN, TIMED_OUT, TREE_CHANGED, Outcome, judge
from runner.results import Results
from runner.suites import ALONE, Suite

# The long soak test takes an hour, and some suites first compile for as long.
SUITE_SECONDS_MAX = 4 * 3600
# For a stopped suite to remove its clusters.
CLEANUP_SECONDS_MAX = 120
POLL_SECONDS = 0.1
# These would select a part of a suite, whose result would then stand for the whole.
NARROWING = {"ARGS", "CHECKS", "SEED", "MAKEFLAGS", "MFLAGS", "PYTEST_ADDOPTS"}


def has_passed(suite: Suite, results: Results) -> bool:
    outcome = results.get(suite)
    return outcome is not None and outcome.has_passed


@dataclass(frozen=True)
class Started:
    suite: Suite
    # `None` if its program is missing.
    process: "subprocess.Popen[bytes] | None"
    at: float


def run_remaining(
    suites: list[Suite], results: Results, jobs: int = 1, seconds_max: float = SUITE_SECONDS_MAX
) -> None:
    waiting = [it for it in suites if not has_passed(it, results)]
    # The Kubernetes suites take longest together, and the others would wait for one that is alone.
    waiting.sort(key=lambda it: (it.name in ALONE, it.group != "kubebox"))
    running: list[Started] = []
    try:
        while waiting or running:
            for suite in list(waiting):
                if suite.may_start([it.suite for it in running], jobs):
                    waiting.remove(suite)
                    running.append(start(suite, results))
            time.sleep(POLL_SECONDS)
            for started in list(running):
                if outcome := outcome_of(started, results, seconds_max):
                    running.remove(started)
                    if not record(started, outcome, results):
                        return
    finally:
        for started in running:
            if started.process and started.process.poll() is None:
                stop(started.process)


def start(suite: Suite, results: Results) -> Started:
    results.forget(suite)
    print(f"== {suite.name}: see {results.log(suite)}", flush=True)
    environment = {name: value for name, value in os.environ.items() if name not in NARROWING}
    with results.log(suite).open("w") as log:
        try:
            process = subprocess.Popen(
                suite.command,
                cwd=results.root,
                # `make` would translate the message that `judge` reads.
                env=environment | {"LANGUAGE": "en", "OUTSIDE_GATE": "1"},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        except OSError as error:
            print(error, file=log)
            process = None
    return Started(suite, process, time.monotonic())


def outcome_of(started: Started, results: Results, seconds_max: float) -> Outcome | None:
    """`None` while the suite runs. Stops one that has run for too long."""
    if started.process is None:
        return COULD_NOT_RUN
    if (status := started.process.poll()) is not None:
        output = results.log(started.suite).read_text(encoding="utf-8", errors="replace")
        return judge(status, output)
    if time.monotonic() < started.at + seconds_max:
        return None
    stop(started.process)
    return TIMED_OUT


def record(started: Started, outcome: Outcome, results: Results) -> bool:
    """Returns whether the run can go on."""
    if not results.is_current():
        results.put(started.suite, TREE_CHANGED)
        print("the tree or the binary changed meanwhile: see `git status`, and start again")
        return False
    results.put(started.suite, outcome)
    seconds = time.monotonic() - started.at
    print(f"   {started.suite.name}: {outcome} after {seconds:.0f} s", flush=True)
    return True


def stop(process: "subprocess.Popen[bytes]") -> None:
    os.killpg(process.pid, signal.SIGTERM)
    try:
        process.wait(CLEANUP_SECONDS_MAX)
    except subprocess.TimeoutExpired:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def table(suites: list[Suite], results: Results) -> str:
    rows = [("SUITE", "RESULT", "COMMIT")]
    for suite in suites:
        outcome = results.get(suite)
        rows.append((suite.name, str(outcome or "not run"), results.revision if outcome else "-"))
    names, outcomes = (max(len(row[column]) for row in rows) for column in (0, 1))
    return "\n".join(f"{it[0]:{names}}  {it[1]:{outcomes}}  {it[2]}" for it in rows)
