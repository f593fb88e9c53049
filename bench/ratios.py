#!/usr/bin/env python3
"""One table of Rialto beside a reference from the same run: ratios.py FIGURES.tsv RESULT.json...

A line of FIGURES.tsv has case, name, key and the value of one repetition; the results are the
benchmark kit's. Each ratio is Rialto's figure divided by the reference's.
"""

import json
import statistics
import sys
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

# The values of all repetitions, by case and key, and then by what was measured.
Samples = dict[tuple[str, str], dict[str, list[float]]]

TCP, HTTP = "rialto-tcp", "rialto-http"
HTTP_PEERS = ("haproxy-h2", "envoy-h2", "nginx-l7")
# The kit's long path has 20 ms.
ROUND_TRIP = ("the round trip", 20.0)


@dataclass(frozen=True)
class Figure:
    """One row: a figure of a case, for one of our variants."""

    text: str
    case: str
    variant: str
    key: str
    # For the ratio. More is better if it begins with `>`.
    goal: str = "<"
    # The peers that do the same; all, if none is named.
    among: tuple[str, ...] = ()
    # A reference that is not measured.
    fixed: tuple[str, float] | None = None


def short(text: str, variant: str, key: str, goal: str = "<") -> Figure:
    return Figure(text, "twohop", variant, key, goal, HTTP_PEERS if variant == HTTP else ())


def latency(text: str, variant: str, key: str, goal: str) -> Figure:
    return Figure(f"20 ms: {text}, ms", "wan-bbr", variant, key, goal, fixed=ROUND_TRIP)


def edge(text: str, key: str, goal: str = "<") -> Figure:
    return Figure(f"edge: {text}", "edge", "rialto", key, goal, ("haproxy",))


def production(place: str) -> list[Figure]:
    """A pair has no figures for HTTP/2 or tokens."""
    return [
        Figure(f"production {place}: {text}", f"production-{place}", "rialto", key, "<= 1.0")
        for text, key in (
            ("HTTP/1.1, CPU µs per request", "http1_cpu_us"),
            ("HTTP/2, CPU µs per request", "http2_cpu_us"),
            ("with a JWT, CPU µs per request", "jwt_cpu_us"),
            ("private memory, MB", "private_mb"),
            ("the same with 10,000 idle HTTP/1.1 connections", "http1_idle_mb"),
            ("the same with 10,000 idle HTTP/2 connections", "http2_idle_mb"),
        )
    ]


def wasm_filter(place: str) -> list[Figure]:
    return [
        Figure(f"{place}'s filter: {text}", "filter", "rialto", f"{place}_{key}", goal)
        for text, key, goal in (
            ("CPU µs per request", "cpu_us", "<= 1.0"),
            ("the same without the filter", "plain_us", "<"),
            ("the difference", "added_us", "<"),
        )
    ]


def dns(key: str, goal: str = "<") -> Figure:
    return Figure(f"DNS, {key}: CPU µs per query", "dns", "rialto", key, goal)


def tcp_transport(text: str, key: str, goal: str = "<", among: tuple[str, ...] = ()) -> Figure:
    return Figure(f"20 ms, TCP transport: {text}", "wan-bbr", "rialto-tls", key, goal, among)


def watchers(text: str, key: str) -> Figure:
    title = f"last of 1,000 watchers, {text}, µs"
    return Figure(title, "etcd", "rialto", key, "<= 0.8", ("etcd-3",))


FIGURES = [
    short("HTTP/1.1: CPU µs per request", HTTP, "cpu_s_per_1M", "<= 0.7"),
    short("HTTP/1.1: instructions per request", HTTP, "instructions_per_request"),
    short("HTTP/1.1: system calls per request", HTTP, "syscalls_per_request"),
    short("HTTP/1.1: allocations per request", HTTP, "allocations_per_request"),
    Figure("HTTP/2: CPU µs per request", "http2", "rialto", "cpu_us", "<= 0.8"),
    Figure("gRPC (grpc-go): CPU µs per call", "grpc", "rialto", "cpu_us"),
    short("TCP: CPU µs per request", TCP, "cpu_s_per_1M", "<= 0.5"),
    short("TCP: instructions per request", TCP, "instructions_per_request"),
    short("TCP: system calls per request", TCP, "syscalls_per_request"),
    short("TCP: allocations per request", TCP, "allocations_per_request"),
    short("bulk: CPU s per GiB", TCP, "bulk_cpu_s_per_gib", "<= 1.1"),
    short("new HTTP connections a second", HTTP, "conn_per_s", ">= 1.2"),
    short("memory of the loaded pair, MB", TCP, "rss_loaded_mb", "<= 0.8"),
    Figure("two workers: CPU µs", "twohop", "rialto-two", "cpu_s_per_1M", "<= 1.1", (TCP,)),
    Figure("all policies: CPU µs", "twohop", "rialto-policies", "cpu_s_per_1M", "<= 1.15", (HTTP,)),
    Figure("20 ms: one download, Mbit/s", "wan-bbr", TCP, "bulk1_mbit_s", ">= 0.97"),
    Figure("20 ms, peer with Cubic: one download, Mbit/s", "wan-cubic", TCP, "bulk1_mbit_s", ">"),
    Figure("20 ms: CPU s per GiB", "wan-bbr", TCP, "bulk1_cpu_s_per_gib", "<= 1.3"),
    tcp_transport("one download, Mbit/s", "bulk1_mbit_s", ">"),
    tcp_transport("CPU s per GiB", "bulk1_cpu_s_per_gib"),
    tcp_transport("small requests beside a download, p99, ms", "mixed_p99_ms", among=(TCP,)),
    Figure("100 ms: one download, Mbit/s", "wan-far", TCP, "bulk1_mbit_s", ">= 1.4"),
    latency("small requests beside a download, p50", TCP, "mixed_p50_ms", "<= 1.3"),
    latency("small requests beside a download, p99", TCP, "mixed_p99_ms", "<= 1.7"),
    latency("small requests alone, p99.9", TCP, "r300_p999_ms", "<= 1.5"),
    latency("100 new HTTP connections at once, p99", HTTP, "burst_p99_ms", "<= 1.7"),
    latency("100 new TCP connections at once, p99", TCP, "burst_p99_ms", "<= 1.7"),
    latency("the same with `tunnel.earlyData`", "rialto-early", "burst_p99_ms", "<= 1.7"),
    edge("HTTP/1.1, CPU µs per request", "http1_cpu_us", "<= 0.8"),
    edge("HTTP/2, CPU µs per request", "http2_cpu_us", "<= 0.9"),
    edge("CPU µs per new TLS connection", "conn_cpu_us"),
    edge("memory after the load, MB", "rss_loaded_mb", "<= 0.8"),
    *production("edge"),
    *production("pair"),
    Figure("TLS on all three hops: CPU µs per request", "tls", "rialto", "cpu_us", "<= 1.0"),
    Figure("Thrift: CPU µs per call", "thrift", "rialto", "cpu_us", "<= 1.0"),
    *wasm_filter("service"),
    *wasm_filter("edge"),
    Figure("UDP, 100 bytes: datagrams per CPU second", "udp", "rialto", "100 bytes", ">= 0.5"),
    Figure("UDP, 1,200 bytes: datagrams per CPU second", "udp", "rialto", "1200 bytes", ">= 0.5"),
    dns("A, 1,000 names", "<= 1.0"),
    dns("SRV, 100 endpoints, TCP", "<= 2"),
    dns("SRV, 1000 endpoints, TCP"),
    Figure("writes a second, 64 clients", "writes", "rialto", "writes_per_s", ">= 2"),
    Figure("CPU µs per write, on three nodes", "writes", "rialto", "cpu_us"),
    watchers("a connection each", "connections1000_last_p50_us"),
    watchers("on 100 connections", "watch1000_last_p50_us"),
    Figure(
        "a change among 10,000 services, µs",
        "control",
        "among 10000",
        "live_us",
        "<= 2",
        ("among 10",),
    ),
    Figure(
        "a node with 10,000 services, MiB",
        "control",
        "among 10000",
        "memory_mib",
        "<= 1",
        fixed=("the goal", 120.0),
    ),
]


def read(figures: Path, results: list[Path]) -> Samples:
    samples: Samples = defaultdict(lambda: defaultdict(list))
    for result in results:
        for case, by_name in json.loads(result.read_text())["raw"].items():
            for name, rows in by_name.items():
                for key, value in (item for row in rows for item in row.items()):
                    if isinstance(value, int | float) and value >= 0:
                        samples[case, key][name].append(value)
    for line in figures.read_text().splitlines():
        case, name, key, value = line.split("\t")
        samples[case, key][name].append(float(value))
    return samples


def reference(figure: Figure, by_name: dict[str, list[float]]) -> tuple[str, list[float]] | None:
    """The peer with the best median. `direct` has no gateway, and a zero was not measured."""
    if figure.fixed:
        return figure.fixed[0], [figure.fixed[1]]
    names = figure.among or [it for it in by_name if not it.startswith(("rialto", "direct"))]
    peers = [(it, by_name[it]) for it in names if by_name.get(it) and min(by_name[it]) > 0]
    best = max if figure.goal.startswith(">") else min
    return best(peers, key=lambda peer: statistics.median(peer[1])) if peers else None


def ratios(ours: list[float], theirs: list[float]) -> list[float]:
    """Compares within each repetition, so that a drift in the machine's speed cancels out."""
    if len(ours) != len(theirs):
        theirs = [statistics.median(theirs)] * len(ours)
    return [one / other for one, other in zip(ours, theirs, strict=True)]


def number(values: list[float]) -> str:
    median = statistics.median(values)
    return f"{median:,.0f}" if median >= 100 else f"{median:.3g}"


def row(figure: Figure, samples: Samples) -> str | None:
    by_name = samples.get((figure.case, figure.key), {})
    if not (ours := by_name.get(figure.variant)):
        return None
    cells = [figure.text, number(ours), "", "", ""]
    if found := reference(figure, by_name):
        each = ratios(ours, found[1])
        spread = f"{min(each):.2f} to {max(each):.2f}" if len(each) > 1 else ""
        cells[2:] = [f"{number(found[1])} ({found[0]})", f"{statistics.median(each):.2f}", spread]
    goal = figure.goal if "=" in figure.goal else ""
    return f"| {' | '.join([*cells, goal])} |"


def main() -> None:
    samples = read(Path(sys.argv[1]), [Path(it) for it in sys.argv[2:]])
    print("\n| figure | Rialto | reference | Rialto ÷ reference | range | goal |")
    print("| --- | ---: | ---: | ---: | ---: | ---: |")
    for line in filter(None, (row(figure, samples) for figure in FIGURES)):
        print(line)


if __name__ == "__main__":
    main()
