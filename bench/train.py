#!/usr/bin/env python3
"""Runs a typical workload on an instrumented binary, for deploy/optimize.sh.

Code that this workload does not run is compiled as in an ordinary release build.
It needs no root, and uses fixed ports on loopback addresses from 127.77.0.0 to 127.82.255.255.
"""

import argparse
import signal
import tempfile
from pathlib import Path

from training import control_load, data_load, sites


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("profiles", type=Path, help="gets the files ROLE-* for each component")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with (
        tempfile.TemporaryDirectory(prefix="rialto-train-") as directory,
        sites.ProfiledServers(
            options.binary.resolve(), Path(directory), options.profiles.resolve()
        ) as servers,
    ):
        admin = sites.start(servers)
        control_load.apply_policies(admin)
        data_load.run(servers.directory)
        control_load.run(admin)
        servers.restart_gateways_alone()
        data_load.run_after_restart(servers.directory)


if __name__ == "__main__":
    main()
