#!/usr/bin/env python3
"""Measures what a tap costs a loaded gateway, while it is read and while it is not.

Three pairs of gateways serve the same load in turns of 50 ms. Each pair has each kind of tap once
in a repetition, so that differences between processes cancel out. The tap matches every request.
Fails if a tap adds over 5 % of CPU to the source gateway. Needs h2load and nginx.
"""

import argparse
import json
import statistics
import tempfile
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

from kit import interrupts, network, turns
from kit.federation import Client
from kit.loopback import CLIENTS, Gateways, Load
from kit.peers import Target
from kit.processes import LOAD_CORE, Group

KINDS = ("none", "read", "unread")
RATIO_MAX = 1.05
LOAD = Load(
    "tap",
    lambda address, count: ["h2load", "--h1", "-c", CLIENTS, "-n", count, f"http://{address}/"],
    "status codes: {} 2xx",
)

# CPU time and elapsed time for each request in microseconds, by kind of tap.
Costs = dict[str, tuple[float, float]]


def start_origin(group: Group, work: Path) -> str:
    address = network.free_addresses(1)[0]
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    temporary = "".join(f"{it}_temp_path {work}/{it};" for it in kinds)
    config = work / "nginx.conf"
    config.write_text(
        f"daemon off; master_process off; pid {config}.pid; events {{}} http {{ access_log off;"
        f" {temporary} server {{ listen {address}; keepalive_requests 1000000; return 200 ok; }} }}"
    )
    group.start("origin", ["nginx", "-e", "stderr", "-c", config], LOAD_CORE)
    return address


@contextmanager
def tapped(admin: Client, is_read: bool) -> Iterator[None]:
    """Ends the run if a tap that is read shows no call, because then nothing was measured."""
    with closing(HTTPConnection(admin.server.removeprefix("http://"), timeout=30)) as connection:
        token = admin.token_file.read_text().strip()
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        connection.request("POST", "/api/v1/namespaces/bench/services/origin/tap", "{}", headers)
        response = connection.getresponse()
        if response.status != HTTPStatus.OK:
            raise SystemExit(f"the tap was refused: {response.read().decode()}")
        updates = (line.removeprefix(b"data:") for line in response if line.startswith(b"data:"))
        if json.loads(next(updates))["covered"] != 2:
            raise SystemExit("the tap does not cover both gateways")
        stop, has_calls = threading.Event(), threading.Event()

        def read() -> None:
            for update in updates:
                if b'"flow"' in update:
                    has_calls.set()
                if stop.is_set():
                    return

        reader = threading.Thread(target=read, daemon=True)
        if is_read:
            reader.start()
        yield
        stop.set()
        if is_read:
            reader.join()
            if not has_calls.is_set():
                raise SystemExit("the tap showed no call")


def measure(pairs: dict[str, tuple[Client, Target]], requests: int) -> Costs:
    with ExitStack() as stack:
        for kind in ("read", "unread"):
            stack.enter_context(tapped(pairs[kind][0], is_read=kind == "read"))
        # The source gateway starts last.
        loads = {
            kind: turns.Load(LOAD.command(target.address, requests), target.pids[-1:])
            for kind, (_, target) in pairs.items()
        }
        results = turns.run(loads)
    for kind, result in results.items():
        if LOAD.success.format(requests) not in result.output:
            raise SystemExit(f"{kind}: requests failed:\n{result.output}")
    return {
        kind: (1e6 * it.server_cpu_seconds / requests, 1e6 * it.seconds / requests)
        for kind, it in results.items()
    }


def report(rounds: list[Costs]) -> bool:
    def mean(kind: str, column: int) -> float:
        return statistics.mean(it[kind][column] for it in rounds)

    print("tap      CPU µs/request  ratio  range of rounds  requests/s")
    for kind in KINDS:
        cpu, ratios = mean(kind, 0), [it[kind][0] / it["none"][0] for it in rounds]
        spread = f"{min(ratios):.3f} to {max(ratios):.3f}"
        ratio, rate = cpu / mean("none", 0), 1e6 / mean(kind, 1)
        print(f"{kind:<8} {cpu:>14.2f}  {ratio:.3f}  {spread:<15}  {rate:>10.0f}")
    return all(mean(kind, 0) <= RATIO_MAX * mean("none", 0) for kind in KINDS)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--seconds", type=float, default=60, help="of load, in all")
    parser.add_argument("--repetitions", type=int, default=2)
    options = parser.parse_args()
    interrupts.exit_on_signals()
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        work = Path(directory)
        origin = start_origin(stack.enter_context(Group(work)), work)
        pairs = []
        for number in range(len(KINDS)):
            gateways = Gateways(stack, options.binary.resolve(), work / f"pair-{number}")
            pairs.append((gateways.admin, gateways.serve(origin, "http")))
        LOAD.warm_up({str(at): target for at, (_, target) in enumerate(pairs)}, 20_000)
        trial = measure(dict(zip(KINDS, pairs, strict=True)), 2_000)
        count = options.repetitions * len(KINDS)
        requests = int(1e6 * options.seconds / count / sum(it[1] for it in trial.values()))
        rotations = ([*pairs[it % len(pairs) :], *pairs] for it in range(count))
        rounds = [
            measure(dict(zip(KINDS, it, strict=False)), max(requests, CLIENTS)) for it in rotations
        ]
    if not report(rounds):
        raise SystemExit(f"a tap adds over {RATIO_MAX - 1:.0%} of CPU")


if __name__ == "__main__":
    main()
