"""Rows of metrics, their medians, and the progress log."""

import statistics
import sys
import time
from collections.abc import Sequence
from typing import Any

# The metrics of one repetition; `None` stands for one that could not be measured.
Row = dict[str, Any]
# By name of what was measured.
Rows = dict[str, list[Row]]

NOT_READY: Row = {"error": "not ready"}


def log(*words: object) -> None:
    print(time.strftime("%H:%M:%S"), *words, file=sys.stderr, flush=True)


def record(rows: Rows, case: str, name: str, row: Row) -> None:
    rows.setdefault(name, []).append(row)
    log(case, name, row)


def per(cpu_seconds: float, count: float, unit: float) -> float | None:
    return round(cpu_seconds / count * unit, 3) if count else None


def quantile(ordered: Sequence[float], fraction: float) -> float:
    return ordered[int(len(ordered) * fraction)]


def medians(rows: list[Row]) -> dict[str, float]:
    """The median of each number, and as KEY__spread its range divided by that median."""
    summary = {}
    for key in dict.fromkeys(key for row in rows for key in row):
        values = [row[key] for row in rows if isinstance(row.get(key), int | float)]
        if values:
            summary[key] = median = round(statistics.median(values), 4)
            if len(values) > 1 and median:
                summary[f"{key}__spread"] = round((max(values) - min(values)) / abs(median), 3)
    return summary
