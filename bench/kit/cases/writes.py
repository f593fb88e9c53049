"""writes: 64 clients write to three control plane nodes and to three etcd members, in turns."""

import json
import os
import re
import tempfile
from contextlib import ExitStack
from pathlib import Path

from kit import federation, processes, tools, turns
from kit.cases import etcd
from kit.options import Options
from kit.processes import PEER_CORE, Command, Group
from kit.results import Row, Rows, per, record
from kit.schedule import Quiet

CLIENTS, NODES, WORKSPACES = 64, 3, 10_000
# A turn has many commits, each of which takes up to 30 ms on a saturated core.
TURN_SECONDS = 0.5


def run(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    binaries = {
        name: os.environ[it] for name, it in federation.BINARIES.items() if os.environ.get(it)
    }
    seconds = options.effort.writes * (1 + len(binaries))
    for _ in range(options.effort.reps):
        with ExitStack() as stack:
            data = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=work)))
            leader = etcd.start_cluster(stack.enter_context(Group(work)), data, NODES)
            puts = etcd.put_command(leader, data, CLIENTS, seconds)
            loads = {f"etcd-{NODES}": turns.Load(puts, leader.pids)}
            for name, binary in binaries.items():
                (data / name).mkdir()
                servers = federation.Servers(Path(binary).resolve(), data / name)
                loads[name] = _start_control_plane(stack.enter_context(servers), seconds)
            quiet.wait()
            for name, result in turns.run(loads, turn_seconds=TURN_SECONDS).items():
                record(rows, "writes", name, _row(result))
    return rows


def _start_control_plane(servers: federation.Servers, seconds: float) -> turns.Load:
    """Creates all Workspaces, so that each measured write changes one."""
    # The nodes inherit the core, and start as many threads as they have cores.
    own_cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {PEER_CORE})
    leader, admin = federation.start_node(servers)
    pids = [leader, *(federation.add_node(servers, admin, f"node-{n}") for n in range(1, NODES))]
    os.sched_setaffinity(0, own_cores)
    address, token = admin.server.removeprefix("http://"), admin.token_file.read_text().strip()

    def load(duration: float, first: int) -> Command:
        return tools.command("http-load", "writes", address, CLIENTS, duration, first, token)

    written = 0
    while written < WORKSPACES:
        written += _acknowledged(processes.require(load(0.5, written)))
    # Writes that were still in flight have used some of the next numbers.
    return turns.Load(load(seconds, written + WORKSPACES), pids)


def _acknowledged(output: str) -> int:
    """The writes that h2load or http-load reports. Ends the run if it reports a failure."""
    if found := re.search(r"(\d+) succeeded, 0 failed, 0 errored", output):
        return int(found[1])
    report = json.loads(output) if output.startswith("{") else {}
    if not report.get("done_with_warm_up") or report["errors"] or report["bad_status"]:
        raise SystemExit(f"writes failed: {output}")
    return int(report["done_with_warm_up"])


def _row(result: turns.Result) -> Row:
    count = _acknowledged(result.output)
    return {
        "writes_per_s": round(count / result.seconds),
        "cpu_us": per(result.server_cpu_seconds, count, 1e6),
    }
