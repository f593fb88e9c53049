"""Counts the instructions, system calls and allocations of processes, with `perf stat`.

Counting slows the processes, so it gets a load of its own. An event that this machine lacks is left
out: most virtual machines count no instructions.
"""

import os
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from kit import interrupts
from kit.processes import capture
from kit.usage import with_descendants

PROBE_GROUP = f"rialto_bench_{os.getpid()}"
ALLOCATORS = ("malloc", "calloc", "realloc")
EVENTS = {"instructions": "instructions", "syscalls": "raw_syscalls:sys_enter"}


@contextmanager
def _allocation_probes() -> Iterator[list[str]]:
    """Probes the C library. A program with an allocator of its own, such as Envoy, counts zero."""
    library = re.search(r"/\S*/libc\.so\S*", Path("/proc/self/maps").read_text())
    probes = [f"--add={PROBE_GROUP}:{name}={name}" for name in ALLOCATORS]
    try:
        added = library and capture(["perf", "probe", "-x", library[0], *probes]).returncode == 0
        yield [f"{PROBE_GROUP}:*"] if added else []
    finally:
        with interrupts.deferred():
            capture(["perf", "probe", "--del", f"{PROBE_GROUP}:*"])


@contextmanager
def counting(pids: Sequence[int]) -> Iterator[dict[str, int]]:
    """After the block, the result has `instructions`, `syscalls` and `allocations`."""
    counts: dict[str, int] = {}
    if not pids or not shutil.which("perf"):
        yield counts
        return
    with _allocation_probes() as probes:
        events = [f"--event={event}" for event in (*EVENTS.values(), *probes)]
        targets = ",".join(map(str, with_descendants(pids)))
        # The command tells when the counters run, and ends them when its input closes.
        command = ["perf", "stat", "-x,", *events, "-p", targets, "--", "sh", "-c", "echo; cat"]
        pipe = subprocess.PIPE
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as perf:
            assert perf.stdout is not None
            perf.stdout.readline()
            try:
                yield counts
            finally:
                perf.send_signal(signal.SIGINT)
                report = perf.communicate()[1]
    names = {event: name for name, event in EVENTS.items()}
    for count, event in re.findall(r"^(\d+),[^,]*,([^,]+),", report, re.MULTILINE):
        name = names.get(event, "allocations")
        counts[name] = counts.get(name, 0) + int(count)
