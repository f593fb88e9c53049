"""onehop and twohop: what proxies cost where the network costs nearly nothing."""

import json
import shutil
import time
from contextlib import ExitStack
from pathlib import Path

from kit import counters, network, peers, tools, turns
from kit.network import DESTINATION, ORIGIN_PORT, SERVICE, SOURCE, VETH_DESTINATION
from kit.options import Effort, Options
from kit.peers import Peer, Target
from kit.processes import Group
from kit.results import NOT_READY, Row, Rows, log, per, record
from kit.schedule import Quiet, alternating
from kit.tools import WARM_UP_SECONDS, http_load
from kit.usage import CpuMeter, memory_mb

SETTLE_SECONDS = 0.4
COUNTED_SECONDS = 1.0
TRANSPORT_CHOICE_SECONDS = 2.5


def one_hop(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    origin = f"127.0.0.1:{ORIGIN_PORT}"
    subjects: dict[str, Peer | Target] = {"direct": Target(origin, [])}
    subjects.update({peer.name: peer for peer in options.one_hop})
    subjects.update(options.running_proxies)
    with Group(work) as servers:
        tools.start_origin(servers, origin, None)
        _wait_for_origin(origin, None)
        for _, (name, subject) in alternating(subjects.items(), options.effort.reps):
            quiet.wait()
            with Group(work) as group:
                if isinstance(subject, Peer):
                    proxy = peers.launch(group, work, subject, "onehop", SERVICE, origin)
                    subject = Target(SERVICE, [proxy.pid])
                row = _measure_alone(subject, None, options.effort, 4000)
                if row != NOT_READY:
                    row |= _measure_in_turns({name: subject}, None, options.effort)[name]
                record(rows, "onehop", name, row)
    return rows


def two_hops(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    with network.two_namespaces("cubic"), Group(work) as servers:
        tools.start_origin(servers, f"0.0.0.0:{ORIGIN_PORT}", DESTINATION)
        _wait_for_origin(f"{VETH_DESTINATION}:{ORIGIN_PORT}", SOURCE)
        for _, peer in alternating([None, *options.two_hops], options.effort.reps):
            quiet.wait()
            with peers.pair(work, peer, VETH_DESTINATION) as target:
                row = _measure_alone(target, SOURCE, options.effort, 1000)
            record(rows, "twohop", peer.name if peer else "direct", row)
        for repetition in range(options.effort.reps):
            working = [it for it in options.two_hops if rows[it.name][repetition] != NOT_READY]
            quiet.wait()
            for name, row in _side_by_side(working, work, options.effort).items():
                log("twohop", name, row)
                rows[name][repetition] |= row
    return rows


def _side_by_side(subjects: list[Peer], work: Path, effort: Effort) -> dict[str, Row]:
    targets = {"direct": Target(f"{VETH_DESTINATION}:{ORIGIN_PORT}", [])}
    with ExitStack() as stack:
        for number, peer in enumerate(subjects):
            # A launcher may keep a pair's state beside the certificates.
            directory = work / f"pair-{number}"
            (directory / "certs").mkdir(parents=True, exist_ok=True)
            for file in filter(Path.is_file, (work / "certs").iterdir()):
                shutil.copy(file, directory / "certs")
            service, host = network.further_addresses(number)
            targets[peer.name] = stack.enter_context(peers.pair(directory, peer, host, service))
        for name, target in targets.items():
            if not tools.becomes_ready(target.address, SOURCE):
                raise SystemExit(f"{name} does not start beside the other pairs")
        time.sleep(TRANSPORT_CHOICE_SECONDS)
        return _measure_in_turns(targets, SOURCE, effort)


def _wait_for_origin(address: str, namespace: str | None) -> None:
    if not tools.becomes_ready(address, namespace):
        raise SystemExit(f"the origin does not respond at {address}")


def _measure_alone(target: Target, namespace: str | None, effort: Effort, rate: int) -> Row:
    """Latency needs an uninterrupted load, and other pairs would share the binary's memory."""
    if not tools.becomes_ready(target.address, namespace):
        return NOT_READY
    row: Row = {"rss_idle_mb": memory_mb(target.pids) if target.pids else None}
    # The light load comes first, while a pair may still be choosing its transport.
    row |= _fixed_rate(target, namespace, effort.rate, rate)
    time.sleep(SETTLE_SECONDS)
    row |= _saturation(target, namespace, effort.sat)
    time.sleep(SETTLE_SECONDS)
    row |= _download(target, namespace, effort.bulk)
    time.sleep(SETTLE_SECONDS)
    row |= _new_connections(target, namespace, effort.conn)
    time.sleep(SETTLE_SECONDS)
    row["rss_loaded_mb"] = memory_mb(target.pids) if target.pids else None
    return row | _events_per_request(target, namespace)


def _events_per_request(target: Target, namespace: str | None) -> Row:
    with counters.counting(target.pids) as counts:
        load = http_load(namespace, "closed", target.address, 64, COUNTED_SECONDS)
    requests = load.get("done_with_warm_up", 0)
    return {f"{name}_per_request": per(count, requests, 1) for name, count in counts.items()}


def _without_warm_up(cpu: CpuMeter, measured_seconds: float) -> float:
    return cpu.seconds * measured_seconds / (measured_seconds + WARM_UP_SECONDS)


def _saturation(target: Target, namespace: str | None, seconds: float) -> Row:
    load = http_load(namespace, "closed", target.address, 64, seconds)
    return {
        "sat_p50_us": load.get("p50_us"),
        "sat_p99_us": load.get("p99_us"),
        "sat_err": load.get("errors", -1),
    }


def _fixed_rate(target: Target, namespace: str | None, seconds: float, rate: int) -> Row:
    load = http_load(namespace, "rate", target.address, 32, seconds, rate)
    return {
        f"r{rate}_{key}": load.get(key) for key in ("p50_us", "p99_us", "p999_us", "unanswered")
    }


def _download(target: Target, namespace: str | None, seconds: float) -> Row:
    with CpuMeter(target.pids) as cpu:
        load = http_load(namespace, "bulk", target.address, 1, seconds)
    gib = tools.gib_received(load)
    return {
        "bulk_gbit_s": load.get("gbit_s"),
        "bulk_cpu_s_per_gib": per(_without_warm_up(cpu, seconds), gib, 1) if gib > 0.01 else None,
    }


def _new_connections(target: Target, namespace: str | None, seconds: float) -> Row:
    load = http_load(namespace, "conn", target.address, 16, seconds)
    return {"conn_p99_us": load.get("p99_us"), "conn_err": load.get("errors")}


def _measure_in_turns(
    targets: dict[str, Target], namespace: str | None, effort: Effort
) -> dict[str, Row]:
    rows: dict[str, Row] = {name: {} for name in targets}
    for mode, connections, seconds, rate_key, cost_key, unit in (
        ("closed", 64, effort.sat, "sat_rps", "cpu_s_per_1M", 1e6),
        ("conn", 16, effort.conn, "conn_per_s", "cpu_ms_per_conn", 1e3),
    ):
        size = (connections, seconds * len(targets))
        loads = {
            name: turns.Load(tools.command("http-load", mode, it.address, *size), it.pids)
            for name, it in targets.items()
        }
        for name, result in turns.run(loads, namespace).items():
            report = json.loads(result.output)
            rows[name][f"{rate_key}_err"] = report["errors"] + report["bad_status"]
            served = report["done_with_warm_up"] - report["bad_status"]
            rows[name][rate_key] = round(served / result.seconds, 1)
            rows[name][cost_key] = per(result.server_cpu_seconds, served, unit)
    return rows
