"""failover: what clients see when the first of two destination gateways is lost."""

import json
import signal
import time
from pathlib import Path
from typing import NamedTuple

from kit import network, peers, tools
from kit.network import DESTINATION, ORIGIN_PORT, SERVICE, SOURCE, TUNNEL_PORT
from kit.options import Options
from kit.peers import Peer
from kit.processes import Group, Process, send_signal
from kit.results import NOT_READY, Row, Rows, record
from kit.schedule import Quiet, alternating

LOAD_SECONDS, REQUESTS_PER_SECOND = 12, 200


class Scenario(NamedTuple):
    name: str
    detection: str
    fault: str
    silence_seconds: float = 0
    # The load generator connects for 0.5 s first, so the fault comes after 3 s of requests.
    fault_after_seconds: float = 3.5


SCENARIOS = [
    *(Scenario(f"{a}_{b}", a, b) for a in ("default", "fast") for b in ("kill", "cut")),
    # The fault comes just before the first request.
    Scenario("silent_cut", "default", "cut", silence_seconds=60, fault_after_seconds=0.3),
]


def run(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    for _, peer in alternating(options.failover, options.effort.failreps):
        for scenario in SCENARIOS:
            quiet.wait()
            with network.two_namespaces("cubic"), Group(work) as group:
                primary = _start(group, work, peer, scenario.detection)
                record(rows, "failover", peer.name, _measure(group, primary, scenario))
    return rows


def _start(group: Group, work: Path, peer: Peer, detection: str) -> Process:
    """Starts the origin and three gateways, and returns the primary destination gateway."""
    tools.start_origin(group, f"0.0.0.0:{ORIGIN_PORT}", DESTINATION)
    origin = f"127.0.0.1:{ORIGIN_PORT}"
    first, second = (
        f"{ip}:{TUNNEL_PORT}" for ip in (network.VETH_DESTINATION, network.VETH_BACKUP)
    )

    def destination(number: int, listen: str) -> Process:
        numbered = peer._replace(name=f"{peer.name}-{number}")
        return peers.launch(group, work, numbered, "gwb", listen, origin, FB_FAIL=detection)

    primary = destination(1, first)
    destination(2, second)
    time.sleep(0.7)
    peers.launch(group, work, peer, "gwa", SERVICE, first, FB_FAIL=detection, FB_UPSTREAM2=second)
    return primary


def _measure(group: Group, primary: Process, scenario: Scenario) -> Row:
    if not tools.becomes_ready(SERVICE, SOURCE):
        return NOT_READY
    time.sleep(scenario.silence_seconds)
    command = tools.command("http-load", "probe", SERVICE, LOAD_SECONDS, REQUESTS_PER_SECOND)
    probe = group.start_load(command, SOURCE)
    time.sleep(scenario.fault_after_seconds)
    if scenario.fault == "kill":
        send_signal(primary, signal.SIGKILL)
    else:
        network.drop_packets_to(network.VETH_DESTINATION)
    load = json.loads(probe.communicate(timeout=40)[0])
    return {
        f"{scenario.name}_bad": load["bad_status"] + load["errors"],
        f"{scenario.name}_timeout_1s": load["timeouts"],
        f"{scenario.name}_gap_ms": load["max_gap_ms"],
        f"{scenario.name}_unanswered": load["unanswered"],
    }
