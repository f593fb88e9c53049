"""A host proxy's CPU time beside HAProxy's. Both carry the same calls to the same gateways."""

import os
import statistics
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from kit import turns
from kit.processes import LOAD_CORE, PEER_CORE, pin_threads

from harness.federation import write
from harness.processes import output_of, running, wait_for
from hosts.fleet import CALLER_TLS_PORT, SERVER_PORT, Fleet
from networks.machines import Machine

# The certificate b.crt covers it.
NAME = "origin.bench.svc.clusterset.local"
HAPROXY = "127.0.0.1:8000"
BODY = "x" * 1024
KEPT_CLIENTS, NEW_CLIENTS = 64, 8

# Each one's address and process ID.
Proxies = dict[str, tuple[str, int]]


def start_origin(stack: ExitStack, fleet: Fleet) -> int:
    machine = fleet.machine("origin")
    config = machine.home / "nginx.conf"
    config.write_text(f"""
        daemon off; master_process off; events {{}}
        http {{
          access_log off; keepalive_requests 100000000;
          server {{ listen {SERVER_PORT}; return 200 {BODY}; }}
        }}""")
    machine.shell("mkdir /var/lib/nginx /var/log/nginx")
    nginx = stack.enter_context(
        running(machine.command("nginx", "-c", config), machine.home / "log")
    )
    ports = [{"port": SERVER_PORT, "protocol": "http"}]
    service = {"namespace": "bench", "name": "origin", "export": True, "ports": ports}
    service["endpoints"] = [{"address": machine.address}]
    for gateway in fleet.gateways:
        write(gateway.file("fleet.yaml"), {"services": [service]})
        stack.callback(gateway.list_services)
    for gateway in fleet.gateways:
        wait_for("the origin", partial(gateway.get, f"{NAME}:{SERVER_PORT}"))
    return nginx.pid


def start_haproxy(stack: ExitStack, fleet: Fleet) -> int:
    tls = f"ssl crt {fleet.certificates}/a.both.pem ca-file {fleet.certificates}/ca.pem"
    tls += f" verify required ssl-min-ver TLSv1.3 no-ssl-reuse sni str({NAME})"
    lines = ["global", "nbthread 1", "maxconn 1000", "listen local", "mode tcp", f"bind {HAPROXY}"]
    lines += [f"timeout {it} 60s" for it in ("connect", "client", "server")]
    lines += [f"server {it.name} {it.address}:{CALLER_TLS_PORT} {tls}" for it in fleet.gateways]
    config = fleet.host.home / "haproxy.cfg"
    config.write_text("\n".join([*lines, ""]))
    command = fleet.host.command("haproxy", "-db", "-f", config)
    return stack.enter_context(running(command, config.with_suffix(".log"))).pid


@contextmanager
def pinned(pid: int, core: int) -> Iterator[None]:
    before = ",".join(map(str, os.sched_getaffinity(pid)))
    pin_threads(pid, core)
    yield
    output_of(["taskset", "--all-tasks", "--cpu-list", "--pid", before, str(pid)])


def accepted_connections(machine: Machine) -> int:
    lines = Path(f"/proc/{machine.pid}/net/snmp").read_text().splitlines()
    names, values = (it.split() for it in lines if it.startswith("Tcp:"))
    return int(values[names.index("PassiveOpens")])


def microseconds(host: Machine, proxies: Proxies, count: int, is_kept: bool) -> dict[str, float]:
    clients = min(count, KEPT_CLIENTS if is_kept else NEW_CLIENTS)
    h2load = ["h2load", "--h1", f"--requests={count}", f"--clients={clients}", f"http://{NAME}/"]
    h2load += [] if is_kept else ["--header=connection: close"]
    loads = {
        name: turns.Load(host.command(*h2load, f"--connect-to={address}"), [pid])
        for name, (address, pid) in proxies.items()
    }
    before = accepted_connections(host)
    results = turns.run(loads)
    for name, result in results.items():
        if f" {count} succeeded" not in result.output or f" {count} 2xx" not in result.output:
            raise SystemExit(f"requests through {name} failed:\n{result.output}")
    opened = (accepted_connections(host) - before) / len(proxies)
    expected = clients if is_kept else count
    if not expected <= opened < 2 * expected:
        raise SystemExit(f"each proxy accepted {opened} connections instead of {expected}")
    return {name: it.server_cpu_seconds * 1e6 / count for name, it in results.items()}


def print_ratio(load: str, runs: list[dict[str, float]]) -> None:
    if not all(all(it.values()) for it in runs):
        raise SystemExit(f"too few requests {load} to measure; raise their number")
    ratios = sorted(it["Rialto"] / it["HAProxy"] for it in runs)
    times = (f"{name} {statistics.median(it[name] for it in runs):.1f} µs" for name in runs[0])
    print(
        f"cpu: a request {load}: {', '.join(times)};"
        f" ratio {statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})"
    )


def measure(fleet: Fleet, requests: int, connections: int, repetitions: int) -> None:
    host = fleet.host
    with ExitStack() as stack:
        origin = start_origin(stack, fleet)
        virtual_ip = wait_for(NAME, partial(host.shell, f"getent ahostsv4 {NAME}")).split()[0]
        proxies = {
            "Rialto": (f"{virtual_ip}:{SERVER_PORT}", host.process.pid),
            "HAProxy": (HAPROXY, start_haproxy(stack, fleet)),
        }
        for name, (address, pid) in proxies.items():
            wait_for(f"a call through {name}", partial(host.get, address))
            stack.enter_context(pinned(pid, PEER_CORE))
        for pid in (origin, *(it.process.pid for it in fleet.gateways)):
            stack.enter_context(pinned(pid, LOAD_CORE))
        # Warms up.
        microseconds(host, proxies, 10 * KEPT_CLIENTS, is_kept=True)
        for count, is_kept in ((requests, True), (connections, False)):
            runs = [microseconds(host, proxies, count, is_kept) for _ in range(repetitions)]
            print_ratio(f"on a {'kept' if is_kept else 'new'} connection", runs)
