"""thrift: framed binary Thrift calls through a pair of proxies with mutual TLS between them."""

import os
from contextlib import ExitStack
from pathlib import Path

from kit import loopback, network, tools
from kit.cases.edge import REQUESTS_PER_SECOND
from kit.options import Options
from kit.processes import LOAD_CORE, Group
from kit.results import Rows, record
from kit.schedule import Quiet


def run(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    if not loopback.has_envoy("thrift"):
        return rows
    program = tools.go_programs(work)
    load = loopback.Load("thrift", lambda *it: [program, "thrift-load", *it], "{} calls succeeded")
    calls = round(options.effort.edge * REQUESTS_PER_SECOND)
    with ExitStack() as stack:
        group = stack.enter_context(Group(work))
        (origin,) = network.free_addresses(1)
        group.start("thrift-origin", [program, "thrift-server", origin], LOAD_CORE)
        pairs = {"envoy": loopback.start_envoys(group, work, "thrift-envoy", "thrift", origin)}
        if binary := os.environ.get("RIALTO_BIN"):
            gateways = loopback.Gateways(stack, Path(binary).resolve(), work / "thrift-rialto")
            pairs["rialto"] = gateways.serve(origin, "thrift")
        load.warm_up(pairs, calls)
        for _ in range(options.effort.reps):
            quiet.wait()
            for name, cost in load.cpu_us(pairs, calls).items():
                record(rows, "thrift", name, {"cpu_us": cost})
    return rows
