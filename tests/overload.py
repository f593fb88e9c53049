"""What is served when more is asked than a service bears, a limit allows or a cluster takes.

    make test-overload

Runs the demo, with servers and callers in its three clusters, and prints the figures of
docs/performance.md; fails where they are worse than it promises. Wants a release binary, Debian's
`nginx-light`, and two idle cores.
"""

import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from harness.demo import CONSOLES, Demo, register, running_demo, url
from harness.federation import Json, reference, resource, write

# Four at a time, 40 ms each: a hundred requests a second.
BOUNDED = """
import http.server, sys, threading, time
room = threading.Semaphore(4)
http.server.ThreadingHTTPServer.request_queue_size = 128
class Answer(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        with room:
            time.sleep(0.04)
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer((sys.argv[1], 8000), Answer).serve_forever()
"""
NGINX = """daemon off; master_process off; pid {folder}/{place}.pid; error_log stderr error;
events {{}} http {{ access_log off; server {{ listen {address}:8001; return 200 ok; }} }}"""


Report = dict[str, Any]


def treat(demo: Demo, service: str, spec: Json) -> None:
    policy = resource(
        "TrafficPolicy", service, {"targetRefs": [reference(service)], **spec}, "books"
    )
    demo.rialto("apply", "-f", str(write(demo.directory / f"{service}.json", policy)), "--wait")


def ask(demo: Demo, target: str, rates: dict[str, int], seconds: int) -> list[Report]:
    """Callers in several clusters at once, each with its requests a second."""
    load = [demo.variables["RIALTO"], "demo", "load", target, "--for", f"{seconds}s"]
    callers = [
        subprocess.Popen(
            demo.command("demo", "exec", place, "--", *load, "--parallel=100", f"--rate={rate}"),
            stdout=subprocess.PIPE,
        )
        for place, rate in rates.items()
    ]
    return [json.loads(caller.communicate()[0]) for caller in callers]


def served(reports: list[Report]) -> float:
    return sum(float(report["good"] / report["seconds"]) for report in reports)


def worst(reports: list[Report], latency: str, quantile: str) -> float:
    return max(float(report[latency][quantile]) for report in reports)


def adaptive(demo: Demo) -> bool:
    demo.start("vms", "python3", "-c", BOUNDED, CONSOLES["vms"])
    register(demo.folder, "vms", "bounded", {"http": 8000})
    time.sleep(5)
    treat(demo, "bounded", {"adaptive": {}})
    ask(demo, url("bounded", port=8000), {"east": 20, "west": 20}, 5)
    # The bound is found within some seconds.
    ask(demo, url("bounded", port=8000), {"east": 250, "west": 250}, 10)
    told = ask(demo, url("bounded", port=8000), {"east": 250, "west": 250}, 20)
    rate, latency = served(told), worst(told, "latency", "p99_ms")
    usual = worst(told, "latency", "p50_ms")
    refusal = worst(told, "refusal_latency", "p50_ms"), worst(told, "refusal_latency", "p99_ms")
    print(
        f"500 requests a second of a service that bears 100: {rate:.0f} a second are served, "
        f"half of them within {usual:.0f} ms, 99 % within {latency:.0f} ms; "
        f"refused within {refusal[0]:.1f} ms (p50), {refusal[1]:.1f} ms (p99)",
        flush=True,
    )
    # The network's round trip takes 20 ms.
    return rate >= 90 and latency <= 600 and refusal[1] <= 30


def federated(demo: Demo) -> bool:
    for place, address in CONSOLES.items():
        config = demo.directory / f"{place}.conf"
        text = NGINX.format(folder=demo.directory, place=place, address=address)
        config.write_text(text, encoding="utf-8")
        demo.start(place, "nginx", "-c", str(config))
        register(demo.folder, place, "limited", {"http": 8001})
    time.sleep(5)
    treat(demo, "limited", {"limits": [{"requests": 1000, "scope": "Federation"}]})
    rates = {"east": 900, "west": 600, "vms": 500}
    ask(demo, url("limited", port=8001), rates, 5)
    rate = served(ask(demo, url("limited", port=8001), rates, 20))
    print(f"2,000 requests a second of a federated limit of 1,000: {rate:.0f} a second", flush=True)
    for member in ("bridge-1", "bridge-2", "bridge-3"):
        demo.rialto("demo", "kill", member)
    ask(demo, url("limited", port=8001), rates, 10)
    alone = served(ask(demo, url("limited", port=8001), rates, 20))
    print(f"the same without the control plane: {alone:.0f} a second", flush=True)
    for member in ("bridge-1", "bridge-2", "bridge-3"):
        demo.rialto("demo", "start", member)
    return 950 <= rate <= 1050 and 800 <= alone <= 1200


def capacity(demo: Demo) -> bool:
    servers = {}
    for place in ("east", "west"):
        text = (
            (demo.directory / f"{place}.conf").read_text(encoding="utf-8").replace("8001", "8002")
        )
        config = demo.directory / f"{place}-bounded.conf"
        config.write_text(text.replace(".pid", "-bounded.pid"), encoding="utf-8")
        servers[place] = demo.start(place, "nginx", "-c", str(config))
        register(demo.folder, place, "sized", {"http": 8002})
    time.sleep(5)
    each = {"requestsPerSecond": 100}
    treat(demo, "sized", {"capacity": {"east": each, "west": each}})
    both = served(ask(demo, url("sized", port=8002), {"vms": 180}, 10))
    servers["west"].terminate()
    time.sleep(2)
    one = served(ask(demo, url("sized", port=8002), {"vms": 180}, 20))
    print(
        f"180 requests a second of two clusters that take 100 each: {both:.0f} a second, and "
        f"{one:.0f} when one of them died",
        flush=True,
    )
    return both >= 170 and 90 <= one <= 105


def main() -> None:
    with tempfile.TemporaryDirectory() as name, running_demo(Path(name)) as demo:
        # The expected rates are those of one gateway in `vms`.
        demo.rialto("demo", "stop", "vms.machine-2")
        hosts = demo.rialto("get", "hosts").split()
        demo.rialto("delete", "host", next(it for it in hosts if it.startswith("machine-2-")))
        kept = [case(demo) for case in (adaptive, federated, capacity)]
    sys.exit(not all(kept))


if __name__ == "__main__":
    main()
