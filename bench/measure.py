#!/usr/bin/env python3
"""Runs benchmark cases and writes every repetition and the medians to one JSON file.

See `measure.py --help` and bench/README.md.
"""

import json
import os
import resource
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import NamedTuple

from kit import interrupts, tools
from kit.cases import (
    dns,
    edge,
    etcd,
    failover,
    limits,
    production,
    short_path,
    thrift,
    tls,
    wan,
    wasm_filter,
    writes,
)
from kit.options import Options, parse
from kit.processes import LOAD_CORE, PEER_CORE, capture, require
from kit.results import NOT_READY, Rows, log, medians
from kit.schedule import Quiet


class Case(NamedTuple):
    run: Callable[[Options, Path, Quiet], Rows]
    # What it cannot run without. A proxy that is missing is only reported as not ready.
    programs: str
    needs_tools: bool = True


CASES = {
    "limits": Case(limits.run, "iperf3"),
    "onehop": Case(short_path.one_hop, ""),
    "twohop": Case(short_path.two_hops, "ip sysctl"),
    "wan-cubic": Case(partial(wan.run, wan.CUBIC), "ip sysctl"),
    "wan-bbr": Case(partial(wan.run, wan.BBR), "ip sysctl"),
    "wan-far": Case(partial(wan.run, wan.FAR), "ip sysctl"),
    "edge": Case(edge.run, "nginx h2load", needs_tools=False),
    "production-edge": Case(production.run_edge, "go", needs_tools=False),
    "production-pair": Case(production.run_pair, "go", needs_tools=False),
    "tls": Case(tls.run, "nginx haproxy"),
    "thrift": Case(thrift.run, "go", needs_tools=False),
    "filter": Case(wasm_filter.run, "nginx h2load", needs_tools=False),
    "etcd": Case(etcd.run, "etcd etcdctl h2load"),
    "writes": Case(writes.run, "etcd etcdctl h2load"),
    "dns": Case(dns.run, "dnsperf unbound dnsmasq named pdns_recursor knotd nsd"),
    "failover": Case(failover.run, "ip sysctl iptables-legacy"),
}


def check_machine(cases: list[str]) -> None:
    if os.geteuid() != 0:
        sys.exit("the benchmarks need root")
    programs = " ".join(["openssl taskset", *(CASES[case].programs for case in cases)]).split()
    if missing := sorted({program for program in programs if not shutil.which(program)}):
        sys.exit(f"missing: {' '.join(missing)}; bench/README.md lists the packages")
    if any(capture(["true"], core).returncode for core in (LOAD_CORE, PEER_CORE)):
        sys.exit(f"the benchmarks need the cores {LOAD_CORE} and {PEER_CORE}")


def run_cases(options: Options, work: Path) -> dict[str, Rows]:
    """Writes the result file after each case, so that an interrupted run keeps what it has."""
    raw: dict[str, Rows] = {}
    summary = {}
    quiet, begin = Quiet(), time.monotonic()
    for case in options.cases:
        log("=== case", case, "load", os.getloadavg())
        raw[case] = CASES[case].run(options, work, quiet)
        summary[case] = {name: medians(rows) for name, rows in raw[case].items()}
        result = {
            "when": time.strftime("%F %T"),
            "took_s": round(time.monotonic() - begin),
            "q": asdict(options.effort),
            "load": os.getloadavg(),
            "quiet": asdict(quiet),
            "kernel": os.uname().release,
            "median": summary,
            "raw": raw,
        }
        options.out.write_text(json.dumps(result, indent=1))
    log("done in", round(time.monotonic() - begin), "s")
    return raw


def main() -> None:
    options = parse(CASES)
    check_machine(options.cases)
    interrupts.exit_on_signals()
    if any(CASES[case].needs_tools for case in options.cases):
        tools.directory()  # Compiles now, not beside a measurement.
    open_files = min(65536, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files, open_files))
    given = os.environ.get("FB_WORKDIR")
    work = Path(given or tempfile.mkdtemp(prefix="rialto-bench-")).absolute()
    keep_work = True
    try:
        require(["bash", tools.BENCH / "certificates.sh", work / "certs"])
        raw = run_cases(options, work)
        failed = any(NOT_READY in rows for case in raw.values() for rows in case.values())
        keep_work = bool(given) or failed
    finally:
        if keep_work:
            log("logs and configurations are in", work)
        else:
            shutil.rmtree(work)


if __name__ == "__main__":
    main()
