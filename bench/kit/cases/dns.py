"""dns: DNS servers at saturation and at 5,000 queries a second."""

import random
import re
import time
from pathlib import Path

from kit.cases import dns_servers
from kit.options import Options
from kit.peers import Target
from kit.processes import LOAD_CORE, PEER_CORE, Group, capture, pin_threads
from kit.results import Row, Rows, per, quantile, record
from kit.schedule import Quiet, alternating
from kit.usage import CpuMeter, memory_mb


def run(options: Options, work: Path, quiet: Quiet) -> Rows:
    commands = dns_servers.configure(work / "dns")
    names = list(dns_servers.ADDRESSES)
    queries = work / "dns" / "queries.txt"
    queries.write_text(
        "".join(f"{name} A\n" for name in random.Random(7).sample(names, len(names)))
    )
    rows: Rows = {}
    for _, name in alternating([*commands, *options.running_dns], options.effort.reps):
        quiet.wait()
        with Group(work) as group:
            if name in commands:
                server = group.start(f"dns-{name}", commands[name], PEER_CORE)
                target = Target(f"127.0.0.1:{dns_servers.PORT}", [server.pid])
            else:
                target = Target(options.running_dns[name], [])
            record(rows, "dns", name, _measure(target, queries, options.effort.dns))
    return rows


def _measure(target: Target, queries: Path, seconds: int) -> Row:
    for _ in range(20):
        time.sleep(0.25)
        trial = _dnsperf(target, queries, 1, rate=50)
        if trial["done"] > 20 and "NOERROR" in trial["codes"] and not trial["lost"]:
            break
    for pid in target.pids:
        pin_threads(pid, PEER_CORE)
    time.sleep(0.5)
    idle_mb = memory_mb(target.pids)
    with CpuMeter(target.pids) as cpu:
        saturated = _dnsperf(target, queries, seconds)
    time.sleep(0.3)
    paced = _dnsperf(target, queries, seconds, rate=5000)
    return {
        "rss_idle_mb": idle_mb,
        **{key: saturated[key] for key in ("qps", "lost", "codes")},
        "cpu_s_per_1M": per(cpu.seconds, saturated["done"], 1e6),
        "p50_us": paced["p50_us"],
        "p99_us": paced["p99_us"],
        "lost_5k": paced["lost"],
        "rss_loaded_mb": memory_mb(target.pids),
    }


def _dnsperf(target: Target, queries: Path, seconds: int, rate: int | None = None) -> Row:
    """Only a run with a rate has latencies."""
    ip, port = target.address.split(":")
    command = ["dnsperf", "-s", ip, "-p", port, "-d", queries, "-l", seconds, "-c", 8, "-q", 200]
    result = capture([*command, *(["-Q", rate, "-v"] if rate else [])], LOAD_CORE)

    def statistic(label: str) -> str:
        found = re.search(rf"{label}:\s+(.*)", result.stdout)
        return found[1] if found else ""

    qps, lost, done = (statistic(f"Queries {it}") for it in ("per second", "lost", "completed"))
    latencies = sorted(map(float, re.findall(r"^> .* ([\d.]+)$", result.stdout, re.MULTILINE)))
    return {
        "qps": float(qps) if qps else None,
        "lost": int(lost.split()[0]) if lost else None,
        "done": int(done.split()[0]) if done else 0,
        "codes": statistic("Response codes") or result.stdout[-200:] + result.stderr[-200:],
        "p50_us": round(quantile(latencies, 0.5) * 1e6, 1) if latencies else None,
        "p99_us": round(quantile(latencies, 0.99) * 1e6, 1) if latencies else None,
    }
