"""CPU time and memory of processes and their descendants, read from /proc."""

import os
import re
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path


def _read(pid: int, name: str) -> str:
    """Empty if the process has ended."""
    try:
        return Path(f"/proc/{pid}/{name}").read_text(errors="replace")
    except OSError:
        return ""


def _stat(pid: int) -> list[str]:
    """The fields after the command's name: state, parent, and so on."""
    return _read(pid, "stat").rpartition(")")[2].split()


def with_descendants(roots: Sequence[int]) -> list[int]:
    children = defaultdict(list)
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        if fields := _stat(pid):
            children[int(fields[1])].append(pid)
    found = list(roots)
    for pid in found:
        found.extend(child for child in children[pid] if child not in roots)
    return found


def cpu_seconds(pids: Sequence[int]) -> float:
    """User and system time."""
    ticks = sum(int(field) for pid in with_descendants(pids) for field in _stat(pid)[11:13])
    return ticks / os.sysconf("SC_CLK_TCK")


def is_busy(pid: int) -> bool:
    """Whether one of its threads runs or waits for a core."""
    threads = Path(f"/proc/{pid}/task").glob("*")
    return any(") R " in _read(pid, f"task/{it.name}/stat") for it in threads)


def _memory_kib(pids: Sequence[int], field: str) -> int:
    rollups = "".join(_read(pid, "smaps_rollup") for pid in with_descendants(pids))
    return sum(map(int, re.findall(rf"^{field}:\s+(\d+)", rollups, re.MULTILINE)))


def memory_mb(pids: Sequence[int], divided_by: int = 1) -> float:
    """Proportional set size: a page that two gateways share counts half for each."""
    return round(_memory_kib(pids, "Pss") / 1024 / divided_by, 1)


def private_kib(pids: Sequence[int]) -> int:
    """The same without mapped files, which other processes of the program may share."""
    return _memory_kib(pids, "Pss_Anon")


class CpuMeter:
    """After its block, `seconds` is the CPU time that the processes used during it."""

    def __init__(self, pids: Sequence[int]) -> None:
        self._pids = pids
        self.seconds = 0.0

    def __enter__(self) -> "CpuMeter":
        self._before = cpu_seconds(self._pids)
        return self

    def __exit__(self, *_exception: object) -> None:
        self.seconds = cpu_seconds(self._pids) - self._before
