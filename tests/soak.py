"""Mixed load on the demo, with configuration changes and gateway restarts: soak.py DURATION

`east` calls a service in `west` over QUIC, and `vms` calls it over TCP. The second gateways of
`east` and `west` are restarted in turn, so every call has a healthy path and none may fail.
The other gateways run throughout, and their memory and file descriptors must stay flat.
"""

import itertools
import json
import os
import re
import shutil
import signal
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from harness.demo import CONSOLES, Demo, register, running_demo
from harness.federation import Json, reference, resource
from harness.processes import SEED, wait_for

# A busy machine must not make the endpoint look unhealthy.
CHECK = {"type": "tcp", "interval": "10s", "timeout": "10s"}
PORTS = {"http": 8001, "http2": 8002, "grpc": 8003, "tcp": 8004, "udp": 8005}
# The calling clusters, and their transport to `west`.
CALLERS = {"east": "quic", "vms": "tcp"}
RESTARTED = ["west.gateway-2", "east.gateway-2"]
WATCHED = ["east.gateway-1", "west.gateway-1", "vms.gateway-1"]
CHANGE_SECONDS = 10
CHANGES_PER_RESTART = 6
# Allowed growth of the median, from the second quarter of the run to the last. The first quarter
# fills pools and caches.
MEMORY_GROWTH_MIB_MAX = 8
DESCRIPTOR_GROWTH_MAX = 16


class Usage(NamedTuple):
    memory_mib: float
    descriptors: int


def transports(demo: Demo, cluster: str) -> set[str]:
    """What the first gateway of a cluster uses to reach those of `west`."""
    url = f"http://127.88.{1 if cluster == 'east' else 3}.11:9903/metrics"
    metrics = demo.rialto("demo", "exec", cluster, "--as", "node", "--", "curl", "-sS", url)
    lines = re.findall(r'^\w+_peer_carrier\{(.*"west".*)\} 1$', metrics, re.M)
    return set(re.findall(r'carrier="(\w+)"', " ".join(lines)))


def restart(demo: Demo, name: str) -> None:
    """`rialto demo stop` would kill the gateway before its time for open calls is over."""
    began = time.monotonic()
    process = gateway_process(demo, name)
    os.kill(int(process.name), signal.SIGTERM)
    wait_for(f"{name} to exit", lambda: has_exited(process))
    wait_for(f"{name} to end", lambda: re.search(rf"{name} +ended", demo.rialto("demo", "ps")))
    report(f"{name} ended after {time.monotonic() - began:.1f} s")
    demo.rialto("demo", "start", name)


def gateway_process(demo: Demo, name: str) -> Path:
    config = str(demo.folder / f"settings/{name}.yaml").encode()
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            arguments = (process / "cmdline").read_bytes().split(b"\0")
            if arguments[1:2] == [b"gateway"] and config in arguments:
                return process
    raise RuntimeError(f"{name} does not run")


def go_program() -> str:
    return f"{os.environ['PROGRAMS']}/go"


def has_exited(process: Path) -> bool:
    return not process.exists() or "(zombie)" in (process / "status").read_text()


def usage(process: Path) -> Usage:
    """Anonymous memory only: the pages of the binary come and go with the machine's load."""
    kib = re.findall(r"RssAnon:\s+(\d+)", (process / "status").read_text())[0]
    return Usage(int(kib) / 1024, len(list((process / "fd").iterdir())))


def resources(number: int) -> list[Json]:
    """Routes and policies that differ with each number and refuse none of the load's calls."""
    target: Json = {"targetRefs": [reference("soak")]}
    callers = [f"spiffe://*/ns/books/sa/{account}" for account in ("console", f"other-{number}")]
    access = {"action": "ALLOW", "rules": [{"from": [{"identities": callers}]}]}
    traffic: Json = {
        "balancing": {"algorithm": ["LeastRequest", "RoundRobin"][number % 2]},
        "breaker": {"maxRequests": 1000 + number},
        "limits": [{"requests": 10_000 + number, "each": "Identity"}],
    }
    header = {"set": [{"name": "x-change", "value": str(number)}]}
    rule = {
        "filters": [{"type": "RequestHeaderModifier", "requestHeaderModifier": header}],
        "backendRefs": [reference("soak")],
    }
    route: Json = {"parentRefs": [reference("soak") | {"port": PORTS["http"]}], "rules": [rule]}
    specs = {"AccessPolicy": target | access, "TrafficPolicy": target | traffic, "HTTPRoute": route}
    return [resource(kind, "soak", spec, "books") for kind, spec in specs.items()]


def disturbances(demo: Demo) -> Iterator[str]:
    """Makes one change for each item, and names its kind."""
    file = demo.directory / "resources.yaml"
    restarted = itertools.cycle(RESTARTED)
    for number in itertools.count():
        if number % 4 == 3:
            demo.rialto("delete", "-f", str(file))
        else:
            file.write_text("\n---\n".join(map(json.dumps, resources(number))))
            demo.rialto("apply", "-f", str(file))
        ports = {"http": PORTS["http"], "tcp": 9000 + number % 100}
        register(demo.folder, "west", "changing", ports, check=CHECK)
        yield "configuration changes"
        if number % CHANGES_PER_RESTART == 1:
            restart(demo, next(restarted))
            yield "gateway restarts"


def prepare(demo: Demo) -> None:
    demo.rialto("demo", "link", "vms", "west", "--udp", "dropped")
    demo.start("west", go_program(), "soak-server", CONSOLES["west"])
    register(demo.folder, "west", "soak", PORTS, check=CHECK)
    url = f"http://soak.books.svc.clusterset.local:{PORTS['http']}/"
    for cluster, transport in CALLERS.items():

        def is_ready(cluster: str = cluster, transport: str = transport) -> bool:
            demo.curl(cluster, "--fail", "--max-time", "5", url)
            return transports(demo, cluster) == {transport}

        wait_for(f"calls from {cluster} over {transport}", is_ready)


def soak(demo: Demo, seconds: int) -> list[str]:
    """Returns what went wrong."""
    prepare(demo)
    processes = {name: gateway_process(demo, name) for name in WATCHED}
    command = [go_program(), "soak-load", str(seconds), str(SEED)]
    loads = [demo.start(cluster, *command) for cluster in CALLERS]
    report(f"load runs for {seconds} s; logs are in {demo.directory}")
    samples: dict[str, list[Usage]] = {name: [] for name in WATCHED}
    done: Counter[str] = Counter()
    changes = disturbances(demo)
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        done[next(changes)] += 1
        for _ in range(CHANGE_SECONDS):
            time.sleep(1)
            if time.monotonic() < end:
                for name, process in processes.items():
                    samples[name].append(usage(process))
        if done.total() % 30 == 0:
            report("; ".join(f"{name} {describe(it[-1:])}" for name, it in samples.items()))
    report(", ".join(f"{count} {kind}" for kind, count in done.items()))
    problems = [f"a load exited with {code}" for load in loads if (code := load.wait(120))]
    for cluster in CALLERS:
        problems += judge_calls(cluster, (demo.directory / f"{cluster}.log").read_text())
    for name, series in samples.items():
        problems += judge_usage(name, series)
    return problems


def judge_calls(cluster: str, log: str) -> list[str]:
    *failures, last = log.splitlines()
    succeeded = json.loads(last)["succeeded"]
    report(f"{cluster}: {sum(succeeded.values())} calls succeeded, {len(failures)} failed")
    never = [f"{cluster}: no call succeeded: {kind}" for kind, it in succeeded.items() if not it]
    return never + [f"{cluster}: {failure}" for failure in failures[:20]]


def judge_usage(name: str, series: list[Usage]) -> list[str]:
    quarter = len(series) // 4
    early, late = series[quarter : 2 * quarter], series[-quarter:]
    summary = f"{name}: from {describe(early)} to {describe(late)}"
    report(summary)
    is_flat = (
        median(late).memory_mib - median(early).memory_mib <= MEMORY_GROWTH_MIB_MAX
        and median(late).descriptors - median(early).descriptors <= DESCRIPTOR_GROWTH_MAX
    )
    return [] if is_flat else [f"not flat: {summary}"]


def median(series: list[Usage]) -> Usage:
    memory = statistics.median(it.memory_mib for it in series)
    return Usage(memory, statistics.median_low(it.descriptors for it in series))


def describe(series: list[Usage]) -> str:
    typical = median(series)
    return f"{typical.memory_mib:.1f} MiB and {typical.descriptors} descriptors"


def report(text: str) -> None:
    print(time.strftime("%H:%M:%S", time.gmtime()), text, flush=True)


def main() -> int:
    duration = re.fullmatch(r"(\d+)([smh])", sys.argv[-1])
    seconds = int(duration[1]) * {"s": 1, "m": 60, "h": 3600}[duration[2]] if duration else 0
    if seconds < 60:
        sys.exit("DURATION must be a minute or more, written like 90s, 10m or 1h")
    if not Path(go_program()).exists():
        print("the load needs Go, which is not installed\nsoak: 0 passed, 0 failed, 1 skipped")
        return 0
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix="rialto-soak-"))
    # A copy, so that a restart does not pick up a binary that was built in the meantime.
    os.environ["RIALTO"] = shutil.copy(os.environ["RIALTO"], f"{directory}/copy")
    try:
        with running_demo(directory) as demo:
            problems = soak(demo, seconds)
    finally:
        os.remove(os.environ["RIALTO"])
    if problems:
        print(*problems, f"logs are in {directory}", "soak: 0 passed, 1 failed", sep="\n")
        return 1
    shutil.rmtree(directory)
    print("soak: 1 passed, 0 failed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
