#!/usr/bin/env python3
"""What is served when more is asked than a service bears, a limit allows or a cluster takes.

    RIALTO=target/release/rialto tests/overload.py

Runs the demo, with servers and callers in its three clusters, and prints the figures of
docs/performance.md; fails where they are worse than it promises. Wants a release binary, Debian's
`nginx-light` and `python3-yaml`, and two cores that are idle else.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import yaml

RIALTO = os.path.realpath(os.environ.get("RIALTO", "target/release/rialto"))
# Where a program that `rialto demo exec` starts is reached, by cluster.
PLACES = {"east": "10.89.1.9", "west": "10.89.2.9", "vms": "10.89.3.9"}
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


class Demo:
    """A federation, and programs in its clusters."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.folder, self.stack = folder, stack
        self.log = folder / "log"
        os.environ["RIALTO_DEMO_FOLDER"] = f"{folder}/demo"
        demo = self.start([RIALTO, "demo", "--rest", "127.0.0.1:0"])
        while not (said := [line for line in self.said() if line.startswith("export ")]):
            if demo.poll() is not None:
                sys.exit("\n".join(self.said()))
            time.sleep(0.2)
        for setting in said[0].removeprefix("export ").split():
            name, value = setting.split("=")
            os.environ[name] = value

    def said(self) -> list[str]:
        return self.log.read_text(encoding="utf-8").splitlines()

    def start(self, command: list[str]) -> subprocess.Popen[bytes]:
        with self.log.open("a", encoding="utf-8") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.terminate)
        return process

    def run(self, *command: str) -> str:
        done = subprocess.run([RIALTO, *command], check=True, capture_output=True, text=True)
        return done.stdout

    def serve(self, place: str, command: list[str]) -> subprocess.Popen[bytes]:
        return self.start([RIALTO, "demo", "exec", place, "--", *command])

    def export(self, place: str, name: str, port: int) -> None:
        path = self.folder / "demo/settings" / f"{place}.registry.yaml"
        registry = yaml.safe_load(path.read_text(encoding="utf-8"))
        registry["services"].append({
            "namespace": "books", "name": name, "export": True,
            "ports": [{"name": "http", "port": port, "protocol": "http"}],
            "endpoints": [{"address": PLACES[place]}],
        })
        aside = path.with_suffix(".new")
        aside.write_text(yaml.safe_dump(registry), encoding="utf-8")
        aside.rename(path)

    def treat(self, service: str, says: dict[str, object]) -> None:
        target = {"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": service}
        policy = {
            "apiVersion": "rialto.dev/v1alpha1", "kind": "TrafficPolicy",
            "metadata": {"namespace": "books", "name": service},
            "spec": {"targetRefs": [target], **says},
        }
        path = self.folder / f"{service}.json"
        path.write_text(json.dumps(policy), encoding="utf-8")
        self.run("apply", "-f", str(path), "--wait")

    def ask(self, url: str, rates: dict[str, int], seconds: int) -> list[Report]:
        """Callers in several clusters at once, each with its requests a second."""
        load = [RIALTO, "demo", "load", url, "--for", f"{seconds}s", "--parallel", "100"]
        callers = [
            subprocess.Popen([RIALTO, "demo", "exec", place, "--", *load, "--rate", str(rate)],
                             stdout=subprocess.PIPE)
            for place, rate in rates.items()
        ]
        return [json.loads(caller.communicate()[0]) for caller in callers]


def served(reports: list[Report]) -> float:
    return sum(float(report["good"] / report["seconds"]) for report in reports)


def worst(reports: list[Report], latency: str, quantile: str) -> float:
    return max(float(report[latency][quantile]) for report in reports)


def url(name: str, port: int) -> str:
    return f"http://{name}.books.svc.clusterset.local:{port}/"


def adaptive(demo: Demo) -> bool:
    demo.serve("vms", ["python3", "-c", BOUNDED, PLACES["vms"]])
    demo.export("vms", "bounded", 8000)
    time.sleep(5)
    demo.treat("bounded", {"adaptive": {}})
    demo.ask(url("bounded", 8000), {"east": 20, "west": 20}, 5)
    # The bound is found within some seconds.
    demo.ask(url("bounded", 8000), {"east": 250, "west": 250}, 10)
    told = demo.ask(url("bounded", 8000), {"east": 250, "west": 250}, 20)
    rate, latency = served(told), worst(told, "latency", "p99_ms")
    usual = worst(told, "latency", "p50_ms")
    refusal = worst(told, "refusal_latency", "p50_ms"), worst(told, "refusal_latency", "p99_ms")
    print(f"500 requests a second of a service that bears 100: {rate:.0f} a second are served, half "
          f"of them within {usual:.0f} ms, 99 % within {latency:.0f} ms; refused within {refusal[0]:.1f} ms (p50), "
          f"{refusal[1]:.1f} ms (p99)", flush=True)
    # The network's round trip takes 20 ms.
    return rate >= 90 and latency <= 600 and refusal[1] <= 30


def federated(demo: Demo) -> bool:
    for place, address in PLACES.items():
        config = demo.folder / f"{place}.conf"
        text = NGINX.format(folder=demo.folder, place=place, address=address)
        config.write_text(text, encoding="utf-8")
        demo.serve(place, ["nginx", "-c", str(config)])
        demo.export(place, "limited", 8001)
    time.sleep(5)
    demo.treat("limited", {"limits": [{"requests": 1000, "scope": "Federation"}]})
    rates = {"east": 900, "west": 600, "vms": 500}
    demo.ask(url("limited", 8001), rates, 5)
    rate = served(demo.ask(url("limited", 8001), rates, 20))
    print(f"2,000 requests a second of a federated limit of 1,000: {rate:.0f} a second", flush=True)
    for member in ("bridge-1", "bridge-2", "bridge-3"):
        demo.run("demo", "kill", member)
    demo.ask(url("limited", 8001), rates, 10)
    alone = served(demo.ask(url("limited", 8001), rates, 20))
    print(f"the same without the control plane: {alone:.0f} a second", flush=True)
    for member in ("bridge-1", "bridge-2", "bridge-3"):
        demo.run("demo", "start", member)
    return 950 <= rate <= 1050 and 800 <= alone <= 1200


def capacity(demo: Demo) -> bool:
    servers = {}
    for place in ("east", "west"):
        text = (demo.folder / f"{place}.conf").read_text(encoding="utf-8").replace("8001", "8002")
        config = demo.folder / f"{place}-bounded.conf"
        config.write_text(text.replace(".pid", "-bounded.pid"), encoding="utf-8")
        servers[place] = demo.serve(place, ["nginx", "-c", str(config)])
        demo.export(place, "sized", 8002)
    time.sleep(5)
    each = {"requestsPerSecond": 100}
    demo.treat("sized", {"capacity": {"east": each, "west": each}})
    both = served(demo.ask(url("sized", 8002), {"vms": 180}, 10))
    servers["west"].terminate()
    time.sleep(2)
    one = served(demo.ask(url("sized", 8002), {"vms": 180}, 20))
    print(f"180 requests a second of two clusters that take 100 each: {both:.0f} a second, and "
          f"{one:.0f} when one of them died", flush=True)
    return both >= 170 and 90 <= one <= 105


def main() -> None:
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        folder = Path(name)
        folder.chmod(0o755)
        demo = Demo(folder, stack)
        # The expected rates are those of one gateway in `vms`.
        demo.run("demo", "stop", "vms.machine-2")
        hosts = demo.run("get", "hosts").split()
        demo.run("delete", "host", next(it for it in hosts if it.startswith("machine-2-")))
        kept = [case(demo) for case in (adaptive, federated, capacity)]
    sys.exit(not all(kept))


main()
