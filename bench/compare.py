#!/usr/bin/env python3
"""CPU per request of this build's gateways, as a ratio to those of another binary.

    RIALTO_BIN=target/release/rialto RIALTO_RELEASED=PATH bench/compare.py [CASE...]

Both pairs of gateways carry the same load on the same core at the same time, so a machine whose
speed varies affects both alike. Needs Debian's `nginx-light` and `nghttp2-client`.
"""

import argparse
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

LOAD_CORE, PAIR_CORE = "0", "1"
HTTP1_ORIGIN, HTTP2_ORIGIN = "127.0.0.1:19090", "127.0.0.1:19091"
BODY = "x" * 1024
BULK_BYTES = 16 << 20


class Case(NamedTuple):
    protocol: str
    origin: str
    options: list[str]
    path: str = "/"


CASES = {
    "tcp": Case("tcp", HTTP1_ORIGIN, ["--h1", "--clients=64", "--data=body"]),
    "http": Case("http", HTTP1_ORIGIN, ["--h1", "--clients=64", "--data=body"]),
    "http2": Case("http2", HTTP2_ORIGIN, ["--clients=8", "--max-concurrent-streams=10"]),
    "bulk": Case("tcp", HTTP1_ORIGIN, ["--h1", "--clients=1"], "/bulk"),
}


class Pair(NamedTuple):
    address: str
    gateways: list[int]

    def cpu_seconds(self) -> float:
        threads = [it for pid in self.gateways for it in Path(f"/proc/{pid}/task").iterdir()]
        return sum(int((it / "schedstat").read_text().split()[0]) for it in threads) / 1e9


@contextmanager
def running(core: str, command: list[str], environment: dict[str, str]) -> Iterator[int]:
    with subprocess.Popen(["taskset", "-c", core, *command], env=os.environ | environment) as it:
        try:
            yield it.pid
        finally:
            it.terminate()


def start_origin(stack: ExitStack, work: Path) -> None:
    (work / "body").write_text(BODY)
    (work / "bulk").write_bytes(bytes(BULK_BYTES))
    (work / "origin.conf").write_text(
        f"daemon off; master_process off; pid {work}/origin.pid; error_log stderr error;"
        "events {} http { access_log off; sendfile on; keepalive_requests 100000000;"
        f"server {{ listen {HTTP1_ORIGIN}; listen {HTTP2_ORIGIN} http2;"
        f"location / {{ return 200 {BODY}; }} location /bulk {{ root {work}; }} }} }}"
    )
    stack.enter_context(running(LOAD_CORE, ["nginx", "-c", f"{work}/origin.conf"], {}))


def start_pair(stack: ExitStack, binary: str, number: int, case: Case, transport: str) -> Pair:
    work = stack.enter_context(tempfile.TemporaryDirectory())
    source, destination = f"127.0.{number}.3:19080", f"127.0.{number}.2:19100"
    gateways = []
    for role, listen, upstream in (("gwb", destination, case.origin), ("gwa", source, destination)):
        environment = {
            "RIALTO_BIN": binary,
            "RIALTO_BENCH_TRANSPORT": transport,
            "FB_ROLE": role,
            "FB_LISTEN": listen,
            "FB_UPSTREAM": upstream,
            "FB_VARIANT": case.protocol,
            "FB_CERTS": work,
            "FB_WORK": f"{work}/{role}",
        }
        command = [str(Path(__file__).with_name("launch.sh"))]
        gateways.append(stack.enter_context(running(PAIR_CORE, command, environment)))
    return Pair(source, gateways)


def measure(pairs: list[Pair], case: Case, seconds: int, work: Path) -> list[float] | None:
    """CPU microseconds per request of each pair; `None` if one of them failed a request."""
    before = [pair.cpu_seconds() for pair in pairs]
    command = ["taskset", "-c", LOAD_CORE, "h2load", f"--duration={seconds}", *case.options]
    urls = [f"http://{pair.address}{case.path}" for pair in pairs]
    loads = [subprocess.Popen([*command, url], stdout=subprocess.PIPE, cwd=work) for url in urls]
    outputs = [load.communicate()[0].decode() for load in loads]
    served = [sum(map(int, re.findall(r"status codes: (\d+) 2xx", it))) for it in outputs]
    if not all(served) or not all(" 0 failed, 0 errored" in it for it in outputs):
        return None
    spent = [pair.cpu_seconds() - began for pair, began in zip(pairs, before, strict=True)]
    return [cpu * 1e6 / count for cpu, count in zip(spent, served, strict=True)]


def compare(name: str, transport: str, rounds: int, work: Path) -> None:
    case = CASES[name]
    with ExitStack() as stack:
        binaries = enumerate([os.environ["RIALTO_BIN"], os.environ["RIALTO_RELEASED"]], 1)
        pairs = [start_pair(stack, binary, number, case, transport) for number, binary in binaries]
        deadline = time.monotonic() + 30
        while not measure(pairs, case, 1, work):
            if time.monotonic() > deadline:
                sys.exit(f"{name} over {transport}: the gateways serve no request")
            time.sleep(0.5)
        costs = [measure(pairs, case, 2, work) or sys.exit("a pair failed") for _ in range(rounds)]
    ours, theirs = (statistics.median(column) for column in zip(*costs, strict=True))
    ratios = [cost[0] / cost[1] for cost in costs]
    print(
        f"{name} over {transport}: {ours:.1f} us a request beside {theirs:.1f}, ratio "
        f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("cases", nargs="*", default=list(CASES), help=", ".join(CASES))
    parser.add_argument("--transports", default="tcp,quic")
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="rialto-compare-")))
        start_origin(stack, work)
        for name in arguments.cases:
            for transport in arguments.transports.split(","):
                compare(name, transport, arguments.rounds, work)


if __name__ == "__main__":
    main()
