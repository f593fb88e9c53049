"""Calls from and to a host while a gateway machine loses power."""

import json
import re
import signal
import subprocess
import sys
import time
from contextlib import ExitStack
from subprocess import PIPE

from harness.processes import wait_for
from hosts import caller
from hosts.caller import Call
from hosts.fleet import SERVER_PORT, Fleet
from networks.machines import Machine, host_of

# Longer than the agent's lease, so that it includes the standby's takeover.
WINDOW_SECONDS = 8
# Twice the time after which a host tries another gateway.
SLOW_SECONDS = 0.5


def requests_of(machine: Machine) -> list[int]:
    """How many requests its gateway has carried in each direction."""
    metrics = machine.get("127.0.0.1:9903/metrics")
    return [
        sum(map(int, re.findall(rf'_flows_total\{{.*side="{side}".*code="ok"\}} (\d+)', metrics)))
        for side in ("Near", "Far")
    ]


def wait_until_used(machine: Machine) -> None:
    """Losing a gateway that carries no calls would prove nothing."""
    before = requests_of(machine)
    wait_for(
        f"calls in both directions through {machine.name}",
        lambda: all(new > old for old, new in zip(before, requests_of(machine), strict=True)),
    )


def summary(calls: list[Call], lost_at: float) -> str:
    calls = [it for it in calls if it.began >= lost_at]
    bad = [it for it in calls if not it.has_succeeded or it.ended - it.began > SLOW_SECONDS]
    steady = calls[calls.index(bad[-1]) + 1 :] if bad else calls
    recovery = f"{steady[0].ended - lost_at:.2f}" if steady else f"over {WINDOW_SECONDS}"
    failed = sum(not it.has_succeeded for it in calls)
    slowest = max(it.ended - it.began for it in calls)
    return f"{recovery} s; {failed} of {len(calls)} calls failed, the slowest took {slowest:.2f} s"


def lose(fleet: Fleet, role: str, control_plane: str, rate: int) -> None:
    victim = fleet.wait_for_active()[role]
    program = [sys.executable, caller.__file__, str(rate)]
    commands = {
        "from a host": fleet.host.command(*program, f"{host_of('remote')}:80"),
        "to a host": fleet.east.command(*program, f"{host_of('hosted')}:{SERVER_PORT}"),
    }
    with ExitStack() as stack:
        callers = {
            direction: stack.enter_context(subprocess.Popen(command, stdin=PIPE, stdout=PIPE))
            for direction, command in commands.items()
        }
        for machine in fleet.gateways:
            wait_until_used(machine)
        if control_plane == "down":
            fleet.federation.control_plane.send_signal(signal.SIGSTOP)
            stack.callback(fleet.federation.control_plane.send_signal, signal.SIGCONT)
        lost_at = time.monotonic()
        victim.power_off()
        time.sleep(WINDOW_SECONDS)
        for direction, process in callers.items():
            calls = [Call(*it) for it in json.loads(process.communicate()[0])]
            case = f"{role} lost, control plane {control_plane}, {direction}"
            print(f"failover: {case}: {summary(calls, lost_at)}")
    victim.start()


def measure(fleet: Fleet, rate: int) -> None:
    for control_plane in ("up", "down"):
        for role in ("standby", "active"):
            lose(fleet, role, control_plane, rate)
