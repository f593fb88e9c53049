"""Runs the gate's suites side by side, and prints their times and the slowest tests."""

import argparse
import os
import signal
import sys
import time
from contextlib import closing
from pathlib import Path

from gate import durations, report, schedule
from gate.suites import SUITES, Suite


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make test ARGS=", description=__doc__)
    add = parser.add_argument
    add("--logs", type=Path, required=True, help="the directory for each suite's whole output")
    add("--jobs", type=int, default=len(os.sched_getaffinity(0)) + 2, help="suites at a time")
    add("--binary", action=argparse.BooleanOptionalAction, help="only suites that need it, or not")
    add("--without-node", action="store_true", help="skip the suites that need Node.js")
    add("suites", nargs="*", metavar="SUITE", help="by default, all")
    options = parser.parse_args()
    names = [suite.name for suite in SUITES]
    if unknown := [name for name in options.suites if name not in names]:
        parser.error(f"unknown suite {', '.join(unknown)}: choose among {', '.join(names)}")
    if options.jobs < 1:
        parser.error("--jobs must be 1 or more")
    return options


def select(options: argparse.Namespace) -> list[Suite]:
    selected = []
    for suite in SUITES:
        is_named = not options.suites or suite.name in options.suites
        if not is_named or options.binary not in (None, suite.needs_binary):
            continue
        if suite.needs_node and options.without_node:
            print(f"skipped: {suite.name} needs Node.js 20.19 or newer with npm")
        else:
            selected.append(suite)
    return selected


def main() -> int:
    options = parse_arguments()
    suites = select(options)
    options.logs.mkdir(parents=True, exist_ok=True)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    print(f"running {', '.join(it.name for it in suites)}; logs: {options.logs}", flush=True)
    began = time.monotonic()
    results = []
    try:
        with closing(schedule.run(suites, options.logs, options.jobs)) as ending:
            for result in ending:
                results.append(result)
                verdict = "FAILED" if result.status else "passed"
                print(f"\n== {result.suite.name} {verdict} ({len(results)} of {len(suites)})")
                print(durations.split(result.output)[1], flush=True)
    except KeyboardInterrupt:
        print(f"interrupted; the unfinished suites' output is in {options.logs}")
    print(f"\n{report.slowest(results)}\n\n{report.times(results, time.monotonic() - began)}")
    if failed := [it.suite.name for it in results if it.status]:
        print(f"FAILED: {', '.join(failed)}; `make test ARGS=SUITE` runs one")
    return 1 if failed or len(results) < len(suites) else 0


if __name__ == "__main__":
    sys.exit(main())
