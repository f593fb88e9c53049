#!/usr/bin/env python3
"""One download through a pair of our gateways beside one kernel TCP download, on one simulated link.

    neighbours.py [--delay MS] [--loss PERCENT] [--rate MBIT] [--queue KIB] [--seconds S] [cubic|bbr]...

Prints Mbit/s of both for each kind of kernel flow. Needs root and RIALTO_BIN. Makes two network
namespaces and removes them; `--loss` and `--delay` are for each direction.
"""
import argparse
import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time

from kit import interrupts, network, tools

HERE = os.path.dirname(os.path.abspath(__file__))
NEAR, FAR = f"rialto{os.getpid()}a", f"rialto{os.getpid()}b"
NEAR_ADDRESS, FAR_ADDRESS = "10.77.9.1", "10.77.9.2"
ORIGIN, TUNNEL, SERVICE = f"{FAR_ADDRESS}:18080", f"{FAR_ADDRESS}:4433", "127.0.0.1:19080"
READY_SECONDS = 15


def run(*command):
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def started(*command, namespace=None, **options):
    """The program runs as long as the block."""
    inside = ["ip", "netns", "exec", namespace] if namespace else []
    process = subprocess.Popen([*inside, *command], **options)
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(5)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def load(*arguments):
    command = ["ip", "netns", "exec", NEAR, f"{tools.directory()}/http-load", *map(str, arguments)]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)


def result(process, seconds):
    return json.loads(process.communicate(timeout=seconds + 30)[0].strip().splitlines()[-1])


def wait_until_ready():
    end = time.monotonic() + READY_SECONDS
    while time.monotonic() < end:
        if result(load("closed", SERVICE, 1, 0.05, "GET", "/1k"), 1).get("done"):
            return
        time.sleep(0.2)
    sys.exit("the gateways did not answer; run them by hand with bench/launch.sh")


def gateway(role, namespace, listen, upstream, work):
    environment = dict(os.environ, FB_ROLE=role, FB_LISTEN=listen, FB_UPSTREAM=upstream)
    environment.update(FB_WORK=f"{work}/{role}", FB_VARIANT="tcp", FB_CERTS=work)
    return started(f"{HERE}/launch.sh", namespace=namespace, env=environment)


def share(kind, options, work):
    for namespace in (NEAR, FAR):
        setting = f"net.ipv4.tcp_congestion_control={kind}"
        run("ip", "netns", "exec", namespace, "sysctl", "-qw", setting)
    path = [options.delay, options.loss, options.rate, options.queue]
    link = [f"{tools.directory()}/link-emulator", NEAR, NEAR_ADDRESS, FAR, FAR_ADDRESS, *map(str, path)]
    with contextlib.ExitStack() as stack:
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        stack.enter_context(started(*link, stdin=subprocess.PIPE, **quiet))
        time.sleep(0.5)
        origin = [f"{tools.directory()}/http-load", "origin", "0.0.0.0:18080"]
        stack.enter_context(started(*origin, namespace=FAR))
        stack.enter_context(gateway("gwb", FAR, TUNNEL, ORIGIN, work))
        time.sleep(1)
        stack.enter_context(gateway("gwa", NEAR, SERVICE, TUNNEL, work))
        wait_until_ready()
        flows = [load("bulk", target, 1, options.seconds) for target in (SERVICE, ORIGIN)]
        return [round(result(flow, options.seconds)["gbit_s"] * 1_000) for flow in flows]


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--delay", type=float, default=10)
    parser.add_argument("--loss", type=float, default=0)
    parser.add_argument("--rate", type=float, default=300)
    parser.add_argument("--queue", type=float, default=1_200)
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("kinds", nargs="*", default=["cubic", "bbr"])
    options = parser.parse_args()
    interrupts.exit_on_signals()
    with network.all_congestion_controls(), network.namespace(NEAR), network.namespace(FAR):
        with tempfile.TemporaryDirectory() as work:
            for kind in options.kinds:
                ours, kernel = share(kind, options, work)
                print(f"{kind}: tunnel {ours} Mbit/s, kernel {kernel} Mbit/s", flush=True)


if __name__ == "__main__":
    main()
