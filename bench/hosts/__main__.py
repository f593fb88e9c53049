"""Measures a fleet of two gateway machines and its hosts; see bench/README.md."""

import argparse
import os
import sys
from pathlib import Path

from hosts import cpu, failover, join
from hosts.fleet import Fleet
from networks.machines import switch

PARTS = ("memory", "cpu", "failover", "join")


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="make bench-hosts ARGS=",
        description=__doc__,
        formatter_class=argparse.ArgumentDefaultsHelpFormatter,
    )
    add = parser.add_argument
    add("--parts", nargs="+", choices=PARTS, default=PARTS, help="what to measure")
    add("--hosts", type=positive, default=1000, help="hosts that join at once")
    add("--requests", type=positive, default=100_000, help="on kept connections, for each proxy")
    add("--connections", type=positive, default=2000, help="new connections, for each proxy")
    add("--reps", type=positive, default=3, help="repetitions of both")
    add("--rate", type=positive, default=20, help="calls a second each way during a failover")
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    if os.getppid() != 1:
        sys.exit("this benchmark adds network devices; run it with `make bench-hosts`")
    with switch(Path(os.environ["FB_WORKDIR"]), os.environ["RIALTO"], "east", "west") as federation:
        fleet = Fleet(federation)
        if "memory" in arguments.parts:
            join.print_usage("memory", {"an idle host proxy": fleet.host.process.pid})
        if "cpu" in arguments.parts:
            cpu.measure(fleet, arguments.requests, arguments.connections, arguments.reps)
        if "failover" in arguments.parts:
            failover.measure(fleet, arguments.rate)
        if "join" in arguments.parts:
            join.measure(fleet, arguments.hosts)


if __name__ == "__main__":
    main()
