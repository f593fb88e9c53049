"""Many hosts join at once."""

import re
import time
from contextlib import ExitStack
from pathlib import Path

from kit.usage import CpuMeter

from harness.processes import wait_for
from hosts.fleet import SERVER_PORT, Fleet

REAL_HOSTS = 3
# Routed, because the kernel's neighbour table holds only 1,024 addresses for all namespaces.
STAND_IN_RANGE = "198.18.0.0/16"
IDLE_SECONDS = 10


def print_usage(part: str, processes: dict[str, int]) -> None:
    with ExitStack() as stack:
        meters = {name: stack.enter_context(CpuMeter([pid])) for name, pid in processes.items()}
        time.sleep(IDLE_SECONDS)
    for name, pid in processes.items():
        rollup = Path(f"/proc/{pid}/smaps_rollup").read_text()
        mib = {key: int(kib) / 1024 for key, kib in re.findall(r"(\w+): +(\d+) kB", rollup)}
        print(
            f"{part}: {name}: {mib['Anonymous']:.1f} MiB private, {mib['Rss']:.1f} MiB resident,"
            f" {100 * meters[name].seconds / IDLE_SECONDS:.1f} % of a core"
        )


def measure(fleet: Fleet, count: int) -> None:
    real = [fleet.install_host(f"real-{it}") for it in range(min(count, REAL_HOSTS))]
    crowd = fleet.machine("crowd")
    crowd.shell(f"ip route add local {STAND_IN_RANGE} dev lo")
    for machine in fleet.gateways:
        machine.shell(f"ip route add {STAND_IN_RANGE} via {crowd.address}")
    roles, expected = fleet.wait_for_active(), len(fleet.states()) + count
    program, log = fleet.federation.directory / "stand-ins", crowd.home / "other.log"

    began = time.monotonic()
    crowd.spawn(program, real[0].home / "token", str(count - len(real)), STAND_IN_RANGE)
    for machine in real:
        machine.start(waits=False)
    wait_for(f"all hosts (see {log})", lambda: fleet.states().count("Connected") == expected)
    print(f"join: `get hosts` shows {count} more connected after {time.monotonic() - began:.1f} s")
    wait_for(f"all sessions (see {log})", lambda: "all are ready" in log.read_text())
    for machine in real:
        fleet.host.wait_until_served(machine.name, SERVER_PORT, machine)
    print(f"join: all are ready after {time.monotonic() - began:.1f} s")

    failures = log.read_text()
    processes = {f"the {role} gateway machine": it.process.pid for role, it in roles.items()}
    processes["the control plane"] = fleet.federation.control_plane.pid
    print_usage("join, afterwards", processes | {"a host proxy": real[0].process.pid})
    states = fleet.states()
    print(f"join: {failures.count('retrying')} retries, {len(states) - expected} surplus Hosts")
    if states.count("Connected") != expected or log.read_text() != failures:
        raise SystemExit(f"hosts lost their sessions afterwards; see {log}")
