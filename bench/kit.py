#!/usr/bin/env python3
"""Runs the benchmark kit in the folder BENCH, with memory as proportional set size: of what two
gateways share, each has its half. Options are the kit's."""

import os
import re
import sys

sys.path.insert(0, os.environ["BENCH"])
import bench  # noqa: E402  (the kit's)


def proportional_mb(pids: list[int]) -> float:
    total = 0
    for process in {below for pid in pids for below in bench.tree(pid)}:
        try:
            with open(f"/proc/{process}/smaps_rollup", encoding="ascii") as file:
                found = re.search(r"^Pss:\s+(\d+)", file.read(), re.MULTILINE)
        except OSError:
            continue  # it has ended
        total += int(found[1]) if found else 0
    return total / 1024


if __name__ == "__main__":
    bench.rss_mb = proportional_mb
    bench.main()
