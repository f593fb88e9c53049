"""Starts programs on a given core and in a given namespace, and stops them."""

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from kit import interrupts, usage

# Load, origin and link share one core; everything under test shares the other.
LOAD_CORE, PEER_CORE = 0, 1
STOP_SECONDS = 3

Command = Sequence[object]
Process = subprocess.Popen[str]


def arguments(command: Command, core: int | None, namespace: str | None) -> list[str]:
    inside = ["ip", "netns", "exec", namespace] if namespace else []
    pinned = [] if core is None else ["taskset", "-c", core]
    return [str(word) for word in (*inside, *pinned, *command)]


def capture(
    command: Command, core: int | None = None, namespace: str | None = None, timeout: float = 90
) -> subprocess.CompletedProcess[str]:
    """Runs a program to its end, whatever its exit status."""
    line = arguments(command, core, namespace)
    return subprocess.run(line, capture_output=True, text=True, timeout=timeout)


def require(command: Command, namespace: str | None = None) -> str:
    """Returns a program's output, or ends the run if the program fails."""
    result = capture(command, namespace=namespace)
    if result.returncode != 0:
        raise SystemExit(f"{' '.join(result.args)}: {result.stderr.strip()}")
    return result.stdout


def pin_threads(pid: int, core: int) -> None:
    """For a server that chooses cores itself: Knot moves its UDP worker to the load's core."""
    for process in usage.with_descendants([pid]):
        for thread in os.listdir(f"/proc/{process}/task"):
            with suppress(ProcessLookupError):
                os.sched_setaffinity(int(thread), {core})


def send_signal(process: Process, number: signal.Signals) -> None:
    """Signals a process and its descendants, unless it has ended."""
    if process.poll() is None:
        for pid in usage.with_descendants([process.pid]):
            with suppress(ProcessLookupError):
                os.kill(pid, number)


class Group:
    """Background processes that all stop when the `with` block ends."""

    def __init__(self, logs: Path) -> None:
        self._logs = logs
        self._processes: list[Process] = []

    def __enter__(self) -> "Group":
        return self

    def __exit__(self, *_exception: object) -> None:
        with interrupts.deferred():
            for process in self._processes:
                send_signal(process, signal.SIGTERM)
            for process in self._processes:
                try:
                    process.wait(STOP_SECONDS)
                except subprocess.TimeoutExpired:
                    send_signal(process, signal.SIGKILL)
                    process.wait()

    def start(
        self,
        name: str,
        command: Command,
        core: int,
        namespace: str | None = None,
        environment: Mapping[str, str] | None = None,
    ) -> Process:
        """Starts a server in a session of its own, with its output in NAME.log."""
        with (self._logs / f"{name}.log").open("a") as log, interrupts.deferred():
            process = subprocess.Popen(
                arguments(command, core, namespace),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                text=True,
                env={**os.environ, **(environment or {})},
                start_new_session=True,
                preexec_fn=interrupts.allow,
            )
            self._processes.append(process)
        return process

    def start_load(self, command: Command, namespace: str) -> Process:
        """Starts a load generator, with its output in a pipe."""
        with interrupts.deferred():
            process = subprocess.Popen(
                arguments(command, LOAD_CORE, namespace),
                stdout=subprocess.PIPE,
                text=True,
                preexec_fn=interrupts.allow,
            )
            self._processes.append(process)
        return process
