#!/usr/bin/env python3
"""CPU per DNS query of Rialto's proxy, unbound and Knot, in one run: addresses and SRV records.

    RIALTO_BIN=target/release/rialto bench/dns.py [--seconds N] [--rounds N]

Needs Debian's `dnsperf`, `unbound` and `knot`. The servers take turns on one core, and the load has
the other. Prints CPU microseconds per query, medians of the rounds, and the ratio to the best peer;
adds each round to the file FIGURES, if it is set.
"""
import argparse
import contextlib
import os
import re
import shutil
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

import udp
from kit import processes, turns
from kit.usage import CpuMeter

ZONE = "clusterset.local"
SERVICES, HEADLESS = 1000, (10, 100, 1000)
LOAD_CORE, SERVER_CORE = "0", "1"
LARGE = ["large"]


def services():
    return [(f"svc-{n}.bench.svc.{ZONE}", f"246.0.{n >> 8}.{n & 255}") for n in range(SERVICES)]


def pods(count):
    for n in range(count):
        address = 0x0A000001 + n
        name = f"pod-{n}.east.many-{count}.bench.svc.{ZONE}"
        yield name, ".".join(str(address >> shift & 255) for shift in (24, 16, 8, 0))


def zone():
    """Knot's zone: what Rialto answers, as far as a zone can say it."""
    yield f"$ORIGIN {ZONE}.\n$TTL 5\n@ SOA dns hostmaster 1 7200 1800 86400 5\n@ NS dns\ndns A 127.0.0.1\n"
    for name, address in services():
        yield f"{name}. A {address}\n"
    for count in HEADLESS:
        owner = f"many-{count}.bench.svc.{ZONE}."
        for name, address in pods(count):
            yield f"{owner} A {address}\n{owner} SRV 0 100 80 {name}.\n{name}. A {address}\n"


def free_port():
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def write(path, text):
    with open(path, "w", encoding="ascii") as file:
        file.write(text)
    return path


def servers(rialto, work):
    """The command of each server, and its port."""
    port = free_port()
    data = f"{work}/rialto"
    os.makedirs(data)
    counts = ",".join(str(count) for count in HEADLESS)
    make = [rialto, "generate", "bench-names", "--folder", data, "--headless", counts]
    subprocess.run(make, check=True)
    config = (f"id: one\ndataFolder: {data}\nagentSocket: {work}/agent.sock\n"
              f"listen: ['127.0.0.1:{port}']\nupstreams: []\nadmin: 127.0.0.1:0\n")
    yield "rialto", [rialto, "dns", "--log", "error", "--config", write(f"{work}/dns.yaml", config)], port

    port = free_port()
    data = "".join(f" local-data: \"{name}. 5 IN A {address}\"\n" for name, address in services())
    config = (f"server:\n username: \"\"\n chroot: \"\"\n directory: \"{work}\"\n pidfile: \"\"\n"
              f" use-syslog: no\n interface: 127.0.0.1@{port}\n num-threads: 1\n do-daemonize: no\n"
              f" local-zone: {ZONE}. static\n{data}remote-control:\n control-enable: no\n")
    yield "unbound", ["unbound", "-d", "-c", write(f"{work}/unbound.conf", config)], port

    port = free_port()
    write(f"{work}/{ZONE}.zone", "".join(zone()))
    config = (f"server:\n    rundir: {work}\n    listen: 127.0.0.1@{port}\n    udp-workers: 1\n"
              f"    tcp-workers: 1\n    background-workers: 1\ndatabase:\n    storage: {work}/knot\n"
              f"log:\n  - target: stderr\n    any: error\nzone:\n  - domain: {ZONE}\n"
              f"    storage: {work}\n    file: {ZONE}.zone\n    zonefile-sync: -1\n"
              f"    journal-content: none\n")
    os.makedirs(f"{work}/knot", exist_ok=True)
    yield "knot", ["knotd", "-c", write(f"{work}/knot.conf", config)], port


def load_large(port: int, questions: str, seconds: float) -> tuple[int, str]:
    """One SRV query after the other over TCP. dnsperf reads no response of more than 16 KiB."""
    with open(questions, encoding="ascii") as file:
        labels = file.read().split()[0].split(".")
    name = b"".join(bytes([len(label)]) + label.encode() for label in labels)
    query = struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + name + struct.pack("!BHH", 0, 33, 1)
    count, end = 0, time.monotonic() + seconds
    with socket.create_connection(("127.0.0.1", port), 5) as connection:
        responses = connection.makefile("rb")
        while time.monotonic() < end:
            connection.sendall(struct.pack("!H", len(query)) + query)
            response = responses.read(int.from_bytes(responses.read(2), "big"))
            if code := response[3] & 0xF:
                return 0, f"response code {code}"
            count += 1
    return count, "NOERROR"


def dnsperf(port: int, questions: str, seconds: float, options: list[str]) -> processes.Command:
    return ["dnsperf", "-s", "127.0.0.1", "-p", port, "-d", questions, "-l", seconds,
            "-c", 8, "-q", 200, *options]


def responses(output: str) -> tuple[int, str]:
    found = re.search(r"Queries completed:\s+(\d+)", output)
    codes = re.search(r"Response codes:\s+(.*)", output)
    if not found or int(found[1]) == 0:
        return 0, "no answer"
    return int(found[1]), codes[1] if codes else "?"


def start(stack: contextlib.ExitStack, command: list[str], port: int, questions: str) -> int:
    """Returns the server's process id once it responds."""
    [process] = stack.enter_context(udp.running([(command, None)], SERVER_CORE))
    for _ in range(40):
        time.sleep(0.25)
        if "NOERROR" in processes.capture(dnsperf(port, questions, 0.2, ["-Q", "50"])).stdout:
            processes.pin_threads(process.pid, processes.PEER_CORE)
            return process.pid
    sys.exit(f"{command[0]} does not answer")


def measure(running: dict[str, tuple[int, int]], questions: str, options: list[str],
            seconds: float) -> Iterator[tuple[str, float, int, str]]:
    """For each server, given with process id and port: CPU seconds, responses and their codes."""
    if options == LARGE:
        for name, (pid, port) in running.items():
            load_large(port, questions, 0.2)
            with CpuMeter([pid]) as cpu:
                count, codes = load_large(port, questions, seconds)
            yield name, cpu.seconds, count, codes
        return
    for _, port in running.values():
        processes.capture(dnsperf(port, questions, 0.2, options))
    loads = {name: turns.Load(dnsperf(port, questions, seconds * len(running), options), [pid])
             for name, (pid, port) in running.items()}
    for name, result in turns.run(loads).items():
        yield name, result.server_cpu_seconds, *responses(result.output)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    missing = [tool for tool in ("dnsperf", "unbound", "knotd") if not shutil.which(tool)]
    if missing:
        sys.exit(f"missing: {' '.join(missing)}; run: apt-get install dnsperf unbound knot")
    rialto = os.path.abspath(os.environ.get("RIALTO_BIN", "target/release/rialto"))

    os.sched_setaffinity(0, {int(LOAD_CORE)})
    with tempfile.TemporaryDirectory(prefix="rialto-dns-") as work, contextlib.ExitStack() as stack:
        ask = lambda name, text: write(f"{work}/{name}.txt", text)
        many = lambda count, kind: ask(f"{kind}-{count}", f"many-{count}.bench.svc.{ZONE} {kind}\n")
        cases = [("A, 1,000 names", ask("names", "".join(f"{name} A\n" for name, _ in services())), [])]
        # By UDP as a client without EDNS, and whole by TCP.
        cases += [(f"{kind}, {count} endpoints, {how}", many(count, kind), options)
                  for count in HEADLESS for kind in ("A", "SRV")
                  for how, options in (("UDP", []), ("TCP", LARGE if (kind, count) == ("SRV", 1000) else ["-m", "tcp"]))]
        results = {}
        running = {name: (start(stack, command, port, cases[0][1]), port)
                   for name, command, port in servers(rialto, work)}
        for _ in range(arguments.rounds):
            for case, questions, options in cases:
                able = {name: it for name, it in running.items() if name != "unbound" or case == cases[0][0]}
                for name, cpu, count, codes in measure(able, questions, options, arguments.seconds):
                    cost, rate = cpu * 1e6 / max(count, 1), count / arguments.seconds
                    # Knot fails where all records together exceed 64 KiB; Rialto sends 256 of them.
                    if "NOERROR" in codes:
                        results.setdefault(case, {}).setdefault(name, []).append(cost)
                    print(f"{case:32} {name:8} {cost:8.2f} us {rate:10.0f}/s  {codes}", file=sys.stderr)

    print("| CPU microseconds per query | Rialto | unbound | Knot | to the best peer |")
    print("| --- | ---: | ---: | ---: | ---: |")
    figures = open(os.environ.get("FIGURES", os.devnull), "a", encoding="utf-8")
    for case, found in results.items():
        median = {name: statistics.median(costs) for name, costs in found.items()}
        figures.writelines(f"dns\t{name}\t{case}\t{cost}\n" for name, costs in found.items() for cost in costs)
        best = min((cost for name, cost in median.items() if name != "rialto"), default=float("nan"))
        cell = lambda name: f"{median[name]:.1f}" if name in median else ""
        print(f"| {case} | {cell('rialto')} | {cell('unbound')} | {cell('knot')} |"
              f" {median['rialto'] / best:.2f} |")


if __name__ == "__main__":
    main()
