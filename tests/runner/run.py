"""Runs the suites that have not passed yet, one at a time, and formats the table of results."""

import contextlib
import os
import signal
import subprocess
import time

from runner.outcome import COULD_NOT_RUN, TIMED_OUT, TREE_CHANGED, Outcome, judge
from runner.results import Results
from runner.suites import Suite

# The long soak test takes an hour, and some suites first compile for as long.
SUITE_SECONDS_MAX = 4 * 3600
# For a stopped suite to remove its clusters.
CLEANUP_SECONDS_MAX = 120
# These would select a part of a suite, whose result would then stand for the whole.
NARROWING = {"ARGS", "CHECKS", "SEED", "MAKEFLAGS", "MFLAGS", "PYTEST_ADDOPTS"}


def has_passed(suite: Suite, results: Results) -> bool:
    outcome = results.get(suite)
    return outcome is not None and outcome.has_passed


def run_remaining(
    suites: list[Suite], results: Results, seconds_max: float = SUITE_SECONDS_MAX
) -> None:
    for suite in suites:
        if has_passed(suite, results):
            continue
        results.forget(suite)
        print(f"== {suite.name}: see {results.log(suite)}", flush=True)
        started = time.monotonic()
        outcome = run(suite, results, seconds_max)
        if not results.is_current():
            results.put(suite, TREE_CHANGED)
            print("the tree or the binary changed meanwhile: see `git status`, and start again")
            return
        results.put(suite, outcome)
        print(f"   {outcome} after {time.monotonic() - started:.0f} s", flush=True)


def run(suite: Suite, results: Results, seconds_max: float) -> Outcome:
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
            return COULD_NOT_RUN
    try:
        status = process.wait(seconds_max)
    except subprocess.TimeoutExpired:
        return TIMED_OUT
    finally:
        if process.poll() is None:
            stop(process)
    return judge(status, results.log(suite).read_text(encoding="utf-8", errors="replace"))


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
