"""Measures how many of this process's cores are idle."""

import os
import time
from pathlib import Path


def ticks() -> tuple[int, int]:
    """The cores' idle and total time. A niced compiler gives way, so its time counts as idle."""
    names = {f"cpu{it}" for it in os.sched_getaffinity(0)}
    rows = [line.split() for line in Path("/proc/stat").read_text().splitlines()]
    cores = [[int(it) for it in row[1:9]] for row in rows if row[0] in names]
    return sum(nice + idle + disk for _, nice, _, idle, disk, *_ in cores), sum(map(sum, cores))


def idle_cores(seconds: float) -> float:
    """Waits for that long, and returns the average."""
    idle_before, total_before = ticks()
    time.sleep(seconds)
    idle, total = ticks()
    return len(os.sched_getaffinity(0)) * (idle - idle_before) / max(1, total - total_before)
