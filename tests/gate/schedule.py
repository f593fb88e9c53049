"""Runs suites side by side, and measures each."""

import os
import signal
import subprocess
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from gate.cores import idle_cores
from gate.suites import Load, Suite

TESTS = Path(__file__).parent.parent
# A suite that hangs is killed, so that its log and the other results are still printed.
SUITE_SECONDS_MAX = 40 * 60
# A further suite starts only if this much of a core has been idle for this long. On a slow or busy
# machine, more suites would only starve each other's federations.
IDLE_CORES_MIN = 0.2
IDLE_SECONDS = 2.0


@dataclass(frozen=True)
class Result:
    suite: Suite
    status: int
    wall_seconds: float
    # Of the suite's processes, except those that were killed together with their parent.
    cpu_seconds: float
    output: str


@dataclass(frozen=True)
class Started:
    suite: Suite
    process: "subprocess.Popen[bytes]"
    log: Path
    at: float


def may_start(suite: Suite, running: Sequence[Suite], jobs: int) -> bool:
    loads = [it.load for it in running]
    if running and Load.ALONE in (suite.load, *loads):
        return False
    if suite.load is Load.HEAVY and loads.count(Load.HEAVY) >= max(1, jobs // 4):
        return False
    return len(running) < jobs


def run(
    suites: Sequence[Suite],
    logs: Path,
    jobs: int,
    seconds_max: float = SUITE_SECONDS_MAX,
    measure_idle: Callable[[float], float] = idle_cores,
) -> Generator[Result, None, None]:
    """Yields each result as its suite ends. Closing the iterator kills those that still run."""
    waiting = list(suites)
    running: dict[int, Started] = {}
    try:
        while waiting or running:
            others = [it.suite for it in running.values()]
            suite = next((it for it in waiting if may_start(it, others, jobs)), None)
            if suite and (not running or measure_idle(IDLE_SECONDS) >= IDLE_CORES_MIN):
                waiting.remove(suite)
                started = start(suite, logs / f"{suite.name}.log", seconds_max)
                running[started.process.pid] = started
                continue
            pid, status, usage = os.wait4(-1, os.WNOHANG if suite else 0)
            if ended := running.pop(pid, None):
                ended.process.returncode = os.waitstatus_to_exitcode(status)
                wall, cpu = time.monotonic() - ended.at, usage.ru_utime + usage.ru_stime
                output = ended.log.read_text(encoding="utf-8", errors="replace")
                yield Result(ended.suite, ended.process.returncode, wall, cpu, output)
    finally:
        for pid, started in running.items():
            # nextest passes SIGINT on to its tests, which have process groups of their own.
            with suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGINT)
            started.process.wait()


def start(suite: Suite, log: Path, seconds_max: float) -> Started:
    # `timeout` signals its whole process group. `unshare` ignores all signals but SIGKILL.
    limit = ["timeout", "--verbose", "--kill-after=5", str(seconds_max)]
    with log.open("w") as output:
        process = subprocess.Popen(
            [*limit, *suite.command],
            cwd=TESTS,
            env=os.environ | {"NO_COLOR": "1", "NEXTEST_STATUS_LEVEL": "pass"},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    return Started(suite, process, log, time.monotonic())
