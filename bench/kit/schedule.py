"""When to measure: in alternating order, and on a quiet machine."""

import os
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from kit.results import log

T = TypeVar("T")

SAMPLE_SECONDS = 0.25
QUIET_CPU_SHARE = 0.12
TOTAL_WAIT_SECONDS = 600


def alternating(items: Iterable[T], repetitions: int) -> Iterator[tuple[int, T]]:
    """Every second repetition runs backwards, so that a drift in speed favours nobody."""
    forwards = list(items)
    for repetition in range(repetitions):
        for item in forwards[::-1] if repetition % 2 else forwards:
            yield repetition, item


def _busy_and_total_ticks() -> tuple[int, int]:
    ticks = [int(field) for field in Path("/proc/stat").read_text().splitlines()[0].split()[1:]]
    idle, waiting_for_io = ticks[3:5]
    return sum(ticks) - idle - waiting_for_io, sum(ticks)


def _cpu_share() -> float:
    busy_before, total_before = _busy_and_total_ticks()
    time.sleep(SAMPLE_SECONDS)
    busy, total = _busy_and_total_ticks()
    return (busy - busy_before) / max(1, total - total_before)


@dataclass
class Quiet:
    """Waits for other programs to stop using the CPU. The counts go into the result file."""

    waited: float = 0.0
    noisy: int = 0
    checks: int = 0

    def wait(self) -> None:
        self.checks += 1
        budget = max(0.5, TOTAL_WAIT_SECONDS - self.waited)
        limit = min(float(os.environ.get("FB_QUIET_S", "40")), budget)
        begin = time.monotonic()
        while _cpu_share() >= QUIET_CPU_SHARE:
            if time.monotonic() - begin > limit:
                self.waited += time.monotonic() - begin
                self.noisy += 1
                log("noisy machine, measuring anyway")
                return
        self.waited += time.monotonic() - begin - SAMPLE_SECONDS
