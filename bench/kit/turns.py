"""Loads that take short turns, so that a machine whose speed varies affects all of them alike.

All servers run throughout. Signals stop every load generator except the one whose turn it is.
"""

import os
import select
import signal
import subprocess
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from typing import NamedTuple

from kit import processes
from kit.processes import LOAD_CORE, Command
from kit.usage import CpuMeter, is_busy, with_descendants

# A virtual machine's speed changes within seconds, and caches fill within a millisecond.
TURN_SECONDS = 0.05
# Servers have finished their open requests when they have been idle this long.
IDLE_SECONDS = 0.002
TIMEOUT_SECONDS = 600


class Load(NamedTuple):
    # A single process that ends by itself. A duration is wall-clock time, so multiply it by the
    # number of loads.
    command: Command
    server_pids: Sequence[int]


class Result(NamedTuple):
    output: str
    server_cpu_seconds: float
    # The sum of its own turns.
    seconds: float


class _Generator:
    def __init__(self, stack: ExitStack, load: Load, namespace: str | None) -> None:
        self.seconds = 0.0
        self._servers = with_descendants(load.server_pids)
        self.cpu = stack.enter_context(CpuMeter(load.server_pids))
        self._output = stack.enter_context(tempfile.TemporaryFile("w+"))  # noqa: SIM115
        arguments = processes.arguments(load.command, LOAD_CORE, namespace)
        self.process = stack.enter_context(subprocess.Popen(arguments, stdout=self._output))
        stack.callback(self.process.kill)
        self._exit = os.pidfd_open(self.process.pid)
        stack.callback(os.close, self._exit)
        self.process.send_signal(signal.SIGSTOP)

    def take_turn(self, seconds: float) -> None:
        begin = time.monotonic()
        self.process.send_signal(signal.SIGCONT)
        select.select([self._exit], [], [], seconds)
        self.process.send_signal(signal.SIGSTOP)
        self.seconds += self._wait_until_idle(4 * seconds) - begin

    def _wait_until_idle(self, seconds_max: float) -> float:
        """Keeps open requests out of the next turn. Returns when the servers were last busy."""
        begin = last_busy = time.monotonic()
        while (now := time.monotonic()) < min(last_busy + IDLE_SECONDS, begin + seconds_max):
            if any(map(is_busy, self._servers)):
                last_busy = now
            time.sleep(IDLE_SECONDS / 4)
        return last_busy

    def output(self) -> str:
        self._output.seek(0)
        status = self.process.returncode
        return str(self._output.read()) + (f"\nended by signal {-status}" if status < 0 else "")


def run(
    loads: Mapping[str, Load], namespace: str | None = None, turn_seconds: float = TURN_SECONDS
) -> dict[str, Result]:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    with ExitStack() as stack:
        generators = {name: _Generator(stack, load, namespace) for name, load in loads.items()}
        while running := [it for it in generators.values() if it.process.poll() is None]:
            if time.monotonic() > deadline:
                raise SystemExit(f"{running[0].process.args!s} did not end")
            for generator in running:
                generator.take_turn(turn_seconds)
        outputs = {name: it.output() for name, it in generators.items()}
    return {
        name: Result(outputs[name], it.cpu.seconds, it.seconds) for name, it in generators.items()
    }
