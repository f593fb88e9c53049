#!/usr/bin/env python3
"""One table of Rialto beside the best peer of the same run: ratios.py FIGURES.tsv RESULT.json...

A line of FIGURES.tsv has case, name, key and value; the results are the benchmark kit's.
"""

import json
import sys
from dataclasses import dataclass

Medians = dict[str, dict[str, dict[str, float]]]


@dataclass(frozen=True)
class Figure:
    """One row: a figure of a case, for one of our variants."""

    text: str
    case: str
    variant: str
    key: str
    goal: str = ""
    more_is_better: bool = False
    # The peers that do the same; all, if none is named.
    among: tuple[str, ...] = ()
    # What it is compared with, where that is no peer.
    unit: float = 0.0


# The kit's long path has 20 ms.
ROUND_TRIP_MS = 20.0
FIGURES: list[Figure] = [
    Figure("short path, TCP: CPU per request", "twohop", "rialto-tcp", "cpu_s_per_1M", "<= 0.55"),
    Figure("short path, HTTP: CPU per request", "twohop", "rialto-http", "cpu_s_per_1M", "<= 0.8", among=("haproxy-h2",)),
    Figure("short path, bulk: CPU per GiB", "twohop", "rialto-tcp", "bulk_cpu_s_per_gib", "<= 1.1"),
    Figure("new HTTP connections a second", "twohop", "rialto-http", "conn_per_s", ">= 1.0", True, ("haproxy-h2",)),
    Figure("memory of the loaded pair", "twohop", "rialto-tcp", "rss_loaded_mb", "<= 1.0"),
    Figure("two workers: CPU per request", "twohop", "rialto-two", "cpu_s_per_1M", "<= 1.1", among=("rialto-tcp",)),
    Figure("policies for everything, HTTP: CPU per request", "twohop", "rialto-policies", "cpu_s_per_1M", "<= 1.15", among=("rialto-http",)),
    Figure("lossy path, one download: Mbit/s", "wan-bbr", "rialto-tcp", "bulk1_mbit_s", ">= 1.3", True),
    Figure("the same, peers with Cubic", "wan-cubic", "rialto-tcp", "bulk1_mbit_s", "", True),
    Figure("small requests beside it, p50, ms", "wan-bbr", "rialto-tcp", "mixed_p50_ms", "<= 1.3", unit=ROUND_TRIP_MS),
    Figure("small requests beside it, p99, ms", "wan-bbr", "rialto-tcp", "mixed_p99_ms", "<= 1.7", unit=ROUND_TRIP_MS),
    Figure("lone small requests, p99.9, ms", "wan-bbr", "rialto-tcp", "r300_p999_ms", "<= 1.5", unit=ROUND_TRIP_MS),
    Figure("100 new HTTP connections at once, p99, ms", "wan-bbr", "rialto-http", "burst_p99_ms", "<= 1.7", unit=ROUND_TRIP_MS),
    Figure("gateway killed: longest pause, ms", "failover", "rialto-http", "fast_kill_gap_ms"),
    Figure("gateway cut off: longest pause, ms", "failover", "rialto-http", "fast_cut_gap_ms"),
    Figure("HTTP/2: CPU us per request", "http2", "rialto", "cpu_us", "<= 1.0"),
    Figure("edge, HTTP/1.1: CPU us per request", "edge", "rialto", "http1_cpu_us", "<= 1.0", among=("haproxy",)),
    Figure("the same, beside the other peers", "edge", "rialto", "http1_cpu_us", among=("nginx", "envoy")),
    Figure("edge, HTTP/2: CPU us per request", "edge", "rialto", "http2_cpu_us", "<= 1.0", among=("haproxy",)),
    Figure("the same, beside the other peers", "edge", "rialto", "http2_cpu_us", among=("nginx", "envoy")),
    Figure("edge: CPU us per new TLS connection", "edge", "rialto", "conn_cpu_us"),
    Figure("edge: memory after the load, MB", "edge", "rialto", "rss_loaded_mb"),
    Figure("UDP, 100 bytes: datagrams a CPU second", "udp", "rialto", "100 bytes", ">= 0.5", True),
    Figure("UDP, 1,200 bytes: datagrams a CPU second", "udp", "rialto", "1200 bytes", ">= 0.5", True),
    Figure("DNS, an address: CPU us per query", "dns", "rialto", "A, 1,000 names", "<= 1.0"),
    Figure("DNS, SRV with 100 endpoints: CPU us per query", "dns", "rialto", "SRV, 100 endpoints, TCP", "<= 2"),
    Figure("replicated writes a second, 64 clients", "etcd", "rialto", "put64_rps", ">= 2", True, ("etcd-3",)),
    Figure("the last of 1,000 watchers, us", "etcd", "rialto", "watch1000_last_p50_us", "<= 0.7", among=("etcd-3",)),
    Figure("a change among 10,000 services, live on all, us", "control", "among 10000", "live_us", "<= 2", among=("among 10",)),
    Figure("a member's memory with 10,000 services, MiB", "control", "among 10000", "memory_mib", "<= 1", unit=120.0),
]


def read(figures: str, results: list[str]) -> Medians:
    medians: Medians = {}
    for result in results:
        with open(result, encoding="utf-8") as file:
            medians |= json.load(file)["median"]
    with open(figures, encoding="utf-8") as file:
        for line in file:
            case, name, key, value = line.rstrip("\n").split("\t")
            medians.setdefault(case, {}).setdefault(name, {})[key] = float(value)
    return medians


def best(rows: dict[str, dict[str, float]], figure: Figure) -> tuple[str, float] | None:
    """The best peer of a case, `direct` aside: it has no gateway."""
    peers = {
        name: row[figure.key]
        for name, row in rows.items()
        if (name in figure.among if figure.among else not name.startswith("rialto") and name != "direct")
        and row.get(figure.key, 0) > 0
    }
    if not peers:
        return None
    choose = max if figure.more_is_better else min
    name = choose(peers, key=lambda peer: peers[peer])
    return name, peers[name]


def row(figure: Figure, medians: Medians) -> str | None:
    rows = medians.get(figure.case, {})
    ours, peer = rows.get(figure.variant, {}).get(figure.key), best(rows, figure)
    if ours is None or (peer is None and not figure.unit):
        return None
    told = f"{peer[1]:,.4g} ({peer[0]})" if peer else ""
    ratio = ours / (figure.unit or (peer[1] if peer else 1))
    return f"| {figure.text} | {ours:,.4g} | {told} | {ratio:.2f} | {figure.goal} |"


def main() -> None:
    medians = read(sys.argv[1], sys.argv[2:])
    print("\n| figure | Rialto | best peer | ratio | hoped for |\n| --- | ---: | ---: | ---: | ---: |")
    for line in filter(None, (row(figure, medians) for figure in FIGURES)):
        print(line)
    print(f"\nThe long path's ratios are to its round trip of {ROUND_TRIP_MS:.0f} ms, that of memory to what is hoped for.")


if __name__ == "__main__":
    main()
