#!/usr/bin/env python3
"""Prints the medians of a result file of measure.py as Markdown tables.

The first column has after `±` the range of the repetitions, divided by their median.
"""

import argparse
import json
from pathlib import Path


def short_path_columns(thousands: int, **connections: str) -> dict[str, str]:
    return {
        "sat_rps": "req/s sat.",
        "cpu_s_per_1M": "CPU s/1M req",
        f"r{thousands}000_p50_us": f"p50 us @{thousands}k/s",
        f"r{thousands}000_p99_us": f"p99 us @{thousands}k/s",
        "bulk_gbit_s": "bulk Gbit/s",
        "bulk_cpu_s_per_gib": "CPU s/GiB",
        "conn_per_s": "new conn/s",
        "cpu_ms_per_conn": "CPU ms/conn",
        **connections,
        "rss_idle_mb": "PSS idle MB",
        "rss_loaded_mb": "PSS loaded MB",
    }


# Keys and their headings. A case that is not listed shows all of its keys.
COLUMNS = {
    "onehop": short_path_columns(4),
    "twohop": short_path_columns(1, conn_p99_us="conn p99 us"),
    "wan": {
        "bulk1_mbit_s": "bulk 1 stream Mbit/s",
        "bulk8_mbit_s": "bulk 8 streams Mbit/s",
        "bulk8_cpu_s_per_gib": "CPU s/GiB (8)",
        "r300_p50_ms": "p50 ms @300/s",
        "r300_p99_ms": "p99 ms @300/s",
        "r300_p999_ms": "p99.9 ms @300/s",
        "kburst_p50_ms": "100 warm p50 ms",
        "kburst_p99_ms": "100 warm p99 ms",
        "burst_p50_ms": "100 new p50 ms",
        "burst_p99_ms": "100 new p99 ms",
        "mixed_p50_ms": "beside bulk p50 ms",
        "mixed_p99_ms": "beside bulk p99 ms",
    },
    "edge": {
        "http1_cpu_us": "HTTP/1.1 CPU us/req",
        "http1_rps": "req/s",
        "http2_cpu_us": "HTTP/2 CPU us/req",
        "http2_rps": "req/s",
        "conn_cpu_us": "CPU us/new conn",
        "rss_idle_mb": "PSS idle MB",
        "rss_loaded_mb": "PSS loaded MB",
    },
    "production": {
        "http1_cpu_us": "HTTP/1.1 CPU us/req",
        "http2_cpu_us": "HTTP/2 CPU us/req",
        "jwt_cpu_us": "with a JWT",
        "private_mb": "private MB",
        "http1_idle_mb": "with idle HTTP/1.1",
        "http1_idle_kib": "KiB each",
        "http2_idle_mb": "with idle HTTP/2",
        "http2_idle_kib": "KiB each",
    },
    "filter": {
        "service_cpu_us": "pair CPU us/req",
        "service_plain_us": "without the filter",
        "service_added_us": "difference",
        "edge_cpu_us": "edge CPU us/req",
        "edge_plain_us": "without the filter",
        "edge_added_us": "difference",
    },
    "dns": {
        "qps": "queries/s sat.",
        "cpu_s_per_1M": "CPU s/1M",
        "p50_us": "p50 us @5k/s",
        "p99_us": "p99 us @5k/s",
        "lost_5k": "lost",
        "rss_idle_mb": "PSS idle MB",
        "rss_loaded_mb": "PSS loaded MB",
    },
    "writes": {"writes_per_s": "writes/s 64 clients", "cpu_us": "CPU us/write"},
    "etcd": {
        "put1_rps": "puts/s 1 client",
        "put1_p50_us": "p50 us",
        "put1_p99_us": "p99 us",
        "put64_rps": "puts/s 64 clients",
        "put64_p50_us": "p50 us",
        "put64_p99_us": "p99 us",
        "put64_cpu_s_per_1M": "CPU s/1M puts",
        "watch100_p50_us": "watch 100 p50 us",
        "watch100_last_p50_us": "last of 100 us",
        "watch1000_p50_us": "watch 1000 p50 us",
        "watch1000_last_p50_us": "last of 1000 us",
        "connections1000_last_p50_us": "last of 1000 connections us",
        "rss_idle_mb": "PSS idle MB/member",
        "rss_loaded_mb": "PSS loaded MB/member",
    },
}


def cell(value: float | None) -> str:
    if value is None:
        return "-"
    if value < 0:
        return "none"
    decimals = 0 if value >= 100 else 1 if value >= 10 else 2
    return f"{value:,.{decimals}f}"


def print_table(case: str, rows: dict[str, dict[str, float]]) -> None:
    keys = sorted({key for row in rows.values() for key in row if not key.endswith("__spread")})
    columns = COLUMNS.get(case.partition("-")[0]) or {key: key for key in keys}
    print(f"\n### {case}\n")
    print(f"| | {' | '.join(columns.values())} |")
    print("| --- |" + " ---: |" * len(columns))
    first = next(iter(columns), None)
    for name, row in rows.items():
        cells = [cell(row.get(key)) for key in columns]
        if (spread := row.get(f"{first}__spread")) is not None:
            cells[0] += f" ±{spread:.0%}"
        print(f"| {name} | {' | '.join(cells)} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("result", type=Path)
    parser.add_argument("cases", nargs="*", help="default: all")
    arguments = parser.parse_args()
    result = json.loads(arguments.result.read_text())
    for case, rows in result["median"].items():
        if rows and (not arguments.cases or case in arguments.cases):
            print_table(case, rows)
    print(
        f"\nmachine load at the end {result['load']}, kernel {result['kernel']}, "
        f"{result['q']['reps']} repetitions, took {result['took_s']} s, {result['when']}"
    )


if __name__ == "__main__":
    main()
