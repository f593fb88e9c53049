"""wan-cubic, wan-bbr and wan-far: a pair of gateways across a link with delay and loss."""

import os
import time
from pathlib import Path
from typing import NamedTuple

from kit import network, peers, tools
from kit.network import DESTINATION, ORIGIN_PORT, SOURCE, WAN_DESTINATION, WAN_SOURCE
from kit.options import Effort, Options
from kit.peers import Target
from kit.processes import LOAD_CORE, Group
from kit.results import NOT_READY, Row, Rows, record
from kit.schedule import Quiet, alternating
from kit.tools import http_load
from kit.usage import CpuMeter

LINK_MBIT = os.environ.get("FB_RATE_MBIT", "1000")
# Within a repetition, every peer's link has the same seed.
FIRST_SEED = 1_000_003


class LongPath(NamedTuple):
    case: str
    congestion_control: str
    round_trip_ms: str = os.environ.get("FB_RTT_MS", "20")
    loss_percent: str = os.environ.get("FB_LOSS", "0.5")
    queue_kib: str = os.environ.get("FB_QUEUE_KIB", "4096")


CUBIC, BBR = LongPath("wan-cubic", "cubic"), LongPath("wan-bbr", "bbr")
FAR = LongPath("wan-far", "bbr", "100", "0.1", "12288")


def run(path: LongPath, options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    congestion_control = path.congestion_control
    subjects = [None, *options.wan[congestion_control]]
    with network.two_namespaces(congestion_control), Group(work) as servers:
        tools.start_origin(servers, f"0.0.0.0:{ORIGIN_PORT}", DESTINATION)
        for repetition, peer in alternating(subjects, options.effort.reps):
            quiet.wait()
            with Group(work) as group:
                _start_link(group, path, FIRST_SEED + repetition)
                with peers.pair(work, peer, WAN_DESTINATION) as target:
                    row = _measure(group, target, options.effort)
            record(rows, path.case, peer.name if peer else "direct", row)
            time.sleep(0.3)
    return rows


def _start_link(group: Group, path: LongPath, seed: int) -> None:
    ends = [SOURCE, WAN_SOURCE, DESTINATION, WAN_DESTINATION]
    delay_ms, loss, queue = int(path.round_trip_ms) // 2, path.loss_percent, path.queue_kib
    link = tools.command("link-emulator", *ends, delay_ms, loss, LINK_MBIT, queue, seed)
    group.start("link", link, LOAD_CORE)
    time.sleep(0.4)


def _measure(group: Group, target: Target, effort: Effort) -> Row:
    if not tools.becomes_ready(target.address, SOURCE, 15):
        return NOT_READY
    row: Row = {}
    for mode in ("kburst", "burst"):
        load = http_load(SOURCE, mode, target.address, 100, effort.rounds, 150)
        row |= _milliseconds(mode, load, "p50", "p99") | {f"{mode}_err": load.get("errors")}
    load = http_load(SOURCE, "rate", target.address, 64, 3 * effort.rate, 300)
    row |= _milliseconds("r300", load, "p50", "p99", "p999")
    for connections in (1, 8):
        row |= _downloads(target, connections, effort.wanbulk)
        time.sleep(0.5)
    return row | _requests_beside_download(group, target, effort.rate)


def _milliseconds(prefix: str, load: Row, *quantiles: str) -> Row:
    return {f"{prefix}_{name}_ms": load.get(f"{name}_us", -1) / 1e3 for name in quantiles}


def _downloads(target: Target, connections: int, seconds: float) -> Row:
    with CpuMeter(target.pids) as cpu:
        load = http_load(SOURCE, "bulk", target.address, connections, seconds)
    gib = tools.gib_received(load)
    # Unlike on the short path, this CPU time includes the warm-up.
    cost = round(cpu.seconds / gib, 2) if gib > 0.002 and target.pids else None
    return {
        f"bulk{connections}_mbit_s": round(load.get("gbit_s", 0) * 1e3, 1),
        f"bulk{connections}_cpu_s_per_gib": cost,
    }


def _requests_beside_download(group: Group, target: Target, seconds: float) -> Row:
    bulk = tools.command("http-load", "bulk", target.address, 1, seconds + 1)
    download = group.start_load(bulk, SOURCE)
    time.sleep(1)
    load = http_load(SOURCE, "rate", target.address, 32, seconds - 1, 100)
    download.communicate(timeout=30)
    return _milliseconds("mixed", load, "p50", "p99")
