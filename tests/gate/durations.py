"""Reads the duration of each test from the output of its runner."""

import re
from collections import defaultdict

LINES = [
    re.compile(pattern)
    for pattern in (
        # nextest
        r" +(?:PASS|LEAK) \[ *(?P<s>[\d.]+)s\] (?:\( *\d+/\d+\) )?(?P<name>.+)",
        # pytest, with a line for each phase
        r"(?P<s>[\d.]+)s (?:setup|call|teardown) +(?P<name>.+)",
        # Node.js
        r" *✔ (?P<name>.+) \((?P<ms>[\d.]+)ms\)",
        # Vitest
        r" ✓ (?P<name>.+?)(?: (?P<ms>\d+)ms)?",
        # ui/e2e
        r"test (?P<name>\S+) \.\.\. ok \((?P<ms>\d+) ms\)",
    )
]


def split(output: str) -> tuple[dict[str, float], str]:
    """The seconds of each test, and the lines that say something else."""
    seconds: dict[str, float] = defaultdict(float)
    others = []
    for line in output.splitlines():
        if found := next(filter(None, (it.fullmatch(line) for it in LINES)), None):
            parts = found.groupdict()
            seconds[parts["name"]] += float(parts.get("s") or 0) + float(parts.get("ms") or 0) / 1e3
        elif line.strip():
            others.append(line)
    return dict(seconds), "\n".join(others)
