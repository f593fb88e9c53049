"""Runs the suites outside the gate that have not passed on this tree, and prints their results."""

import argparse
import fcntl
import os
import signal
import sys
from pathlib import Path

from runner.results import Results
from runner.run import has_passed, run_remaining, table
from runner.suites import discover, discover_long


def main() -> int:
    parser = argparse.ArgumentParser(prog="runner", description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="the binary that suites test")
    parser.add_argument("--results", type=Path, required=True, help="where results are kept")
    parser.add_argument("--table", action="store_true", help="run nothing")
    parser.add_argument("--long", action="store_true", help="the suites that can run for hours")
    parser.add_argument("--again", action="store_true", help="also run suites that have passed")
    parser.add_argument("--jobs", type=int, default=3, help="suites at a time")
    parser.add_argument("suites", nargs="*", metavar="SUITE", help="by default, all")
    options = parser.parse_args()
    root, binary = Path.cwd(), options.binary.resolve()
    if not binary.is_file():
        parser.error(f"there is no binary at {binary}: run `make build`, or set RIALTO")
    if options.jobs < 1:
        parser.error("--jobs must be 1 or more")
    suites = (discover_long if options.long else discover)(root, binary, os.environ)
    names = [suite.name for suite in suites]
    if unknown := [name for name in options.suites if name not in names]:
        parser.error(f"unknown suite {', '.join(unknown)}: choose among {', '.join(names)}")
    selected = [suite for suite in suites if suite.name in (options.suites or names)]
    results = Results(options.results, root, binary)

    if not options.table:
        with (options.results / "lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                parser.error(f"another run uses {options.results}: wait for its end")
            for suite in selected if options.again else []:
                results.forget(suite)
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                signal.signal(number, signal.default_int_handler)
            try:
                run_remaining(selected, results, options.jobs)
            except KeyboardInterrupt:
                print("interrupted: the same command resumes")
    print(table(suites, results))
    return 0 if all(has_passed(suite, results) for suite in selected) else 1


if __name__ == "__main__":
    sys.exit(main())
