#!/usr/bin/env python3
"""CPU per request of HTTP/2 at a pair of gateways and at pairs of peers, all with TLS in between.

    RIALTO_BIN=target/release/rialto bench/http2.py [--requests N] [--rounds N] [--grpc]

Needs Debian's `haproxy`, `nginx-light`, `nghttp2-client` and `openssl`. The pairs take turns on one
core, and load and origin have the other.
Prints CPU microseconds per request, medians of the rounds, and the ratio to
HAProxy, and to Envoy where it is installed or ENVOY_BIN names it; adds each round to the file
FIGURES, if it is set. With --grpc, grpc-go is both client and server, which needs Go.
"""
import argparse
import contextlib
import json
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import udp
from kit import processes, tools, turns

SINK = udp.text(udp.SINK)
# Of each pair's source and destination proxy.
ADDRESSES = {
    "rialto": (udp.text(udp.NEAR), udp.text(udp.FAR)),
    "haproxy": ("127.0.1.3:19080", "127.0.1.2:19100"),
    "envoy": ("127.0.2.3:19080", "127.0.2.2:19100"),
}
SETTLE_SECONDS = 2.5
ENVOY = shutil.which(os.environ.get("ENVOY_BIN", "envoy"))


def origin(work):
    config = f"{work}/origin.conf"
    with open(config, "w", encoding="ascii") as file:
        file.write(f"daemon off; master_process off; pid {work}/origin.pid; error_log stderr error;\n"
                   f"events {{}} http {{ access_log off; keepalive_requests 100000000;\n"
                   f"server {{ listen {SINK} http2; return 200 ok; }} }}\n")
    return [(["nginx", "-c", config], None)]


def certificate(work: str) -> str:
    """Makes PATH.crt, PATH.key, and PATH with both."""
    pem = f"{work}/pair.pem"
    make = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1",
            "-nodes", "-subj", "/CN=pair", "-keyout", f"{pem}.key", "-out", f"{pem}.crt"]
    subprocess.run(make, check=True, capture_output=True)
    with open(pem, "w", encoding="ascii") as file:
        for part in ("crt", "key"):
            with open(f"{pem}.{part}", encoding="ascii") as made:
                file.write(made.read())
    return pem


def haproxy(work):
    source, destination = ADDRESSES["haproxy"]
    pem = certificate(work)
    tls = f"ssl crt {pem} ca-file {pem}.crt verify required alpn h2"
    for name, bind, server in (("far", f"{destination} {tls}", f"{SINK} proto h2"),
                               ("near", f"{source} proto h2", f"{destination} {tls}")):
        config = f"{work}/{name}.cfg"
        with open(config, "w", encoding="ascii") as file:
            file.write(f"global\n nbthread 1\ndefaults\n mode http\n timeout connect 5s\n"
                       f" timeout client 60s\n timeout server 60s\n http-reuse always\n"
                       f"listen pair\n bind {bind}\n server next {server}\n")
        yield ["haproxy", "-f", config], None


def typed(kind: str, **fields: object) -> dict:
    return {"@type": f"type.googleapis.com/envoy.extensions.{kind}", **fields}


def named(kind: str, **fields: object) -> dict:
    return {"name": kind, "typed_config": typed(kind, **fields)}


def socket(address: str) -> dict:
    host, port = address.split(":")
    return {"address": {"socket_address": {"address": host, "port_value": int(port)}}}


def envoy(work: str) -> Iterator[tuple[list, None]]:
    source, destination = ADDRESSES["envoy"]
    pem = {"filename": certificate(work)}
    tls = {"tls_certificates": [{"certificate_chain": pem, "private_key": pem}],
           "validation_context": {"trusted_ca": pem}, "alpn_protocols": ["h2"]}
    routes = [{"match": {"prefix": "/"}, "route": {"cluster": "next"}}]
    manager = named("filters.network.http_connection_manager.v3.HttpConnectionManager",
                    stat_prefix="pair", generate_request_id=False,
                    route_config={"virtual_hosts": [{"name": "all", "domains": ["*"], "routes": routes}]},
                    http_filters=[named("filters.http.router.v3.Router", dynamic_stats=False)])
    options = "upstreams.http.v3.HttpProtocolOptions"
    http2 = typed(options, explicit_http_config={"http2_protocol_options": {}})
    for bind, server in ((destination, SINK), (source, destination)):
        chain: dict = {"filters": [manager]}
        endpoints = [{"lb_endpoints": [{"endpoint": socket(server)}]}]
        cluster = {"name": "next", "load_assignment": {"cluster_name": "next", "endpoints": endpoints},
                   "typed_extension_protocol_options": {f"envoy.extensions.{options}": http2}}
        if bind == destination:
            chain["transport_socket"] = named("transport_sockets.tls.v3.DownstreamTlsContext",
                                              common_tls_context=tls, require_client_certificate=True)
        else:
            cluster["transport_socket"] = named("transport_sockets.tls.v3.UpstreamTlsContext",
                                                common_tls_context=tls)
        resources = {"listeners": [{**socket(bind), "filter_chains": [chain]}], "clusters": [cluster]}
        yield [ENVOY, "--concurrency", "1", "--disable-hot-restart", "--log-level", "error",
               "--config-yaml", json.dumps({"static_resources": resources})], None


Client = Callable[[str, int], processes.Command]


def h2load(address: str, requests: int) -> processes.Command:
    return ["h2load", "-n", requests, "-c", 8, "-m", 10, f"http://{address}/"]


def served(output: str) -> int:
    """The successful requests that h2load reports, or the number that the gRPC client prints."""
    found = re.search(r"status codes: (\d+) 2xx", output) or re.fullmatch(r"(\d+)\s*", output)
    return int(found[1]) if found else 0


def grpc_go(work: str) -> tuple[list, Client]:
    """Builds the tests' Go programs. Returns the origin's commands, and the client."""
    program = tools.go_programs(Path(work))

    def call(address: str, requests: int) -> processes.Command:
        return [program, "grpc-load", address, requests]

    return [([program, "grpc-server", SINK], None)], call


def warm_up(client: Client, address: str, requests: int) -> None:
    for _ in range(50):
        if served(processes.capture(client(address, 100)).stdout) == 100:
            break
        time.sleep(0.2)
    else:
        sys.exit(f"no response from {address}")
    processes.capture(client(address, requests), processes.LOAD_CORE)


def measure(pairs: dict, client: Client, requests: int, work: str) -> dict[str, turns.Result]:
    with contextlib.ExitStack() as stack:
        loads = {}
        for name, commands in pairs.items():
            pair = stack.enter_context(udp.running(commands(tempfile.mkdtemp(dir=work))))
            address = ADDRESSES[name][0]
            warm_up(client, address, requests // 10)
            loads[name] = turns.Load(client(address, requests), [it.pid for it in pair])
        # Until the gateways have chosen their transport, they use QUIC.
        time.sleep(SETTLE_SECONDS)
        return turns.run(loads)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--requests", type=int, default=50_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--grpc", action="store_true")
    arguments = parser.parse_args()
    missing = [tool for tool in ("haproxy", "nginx", "h2load", "openssl") if not shutil.which(tool)]
    if missing:
        sys.exit(f"missing: {' '.join(missing)}")
    os.environ.setdefault("RIALTO_BIN", os.path.abspath("target/release/rialto"))

    pairs = {"rialto": lambda work: udp.rialto(work, "http2"), "haproxy": haproxy}
    if ENVOY:
        pairs["envoy"] = envoy
    found = {name: [] for name in pairs}
    with tempfile.TemporaryDirectory(prefix="rialto-http2-") as work:
        server, client = grpc_go(work) if arguments.grpc else (origin(work), h2load)
        with udp.running(server, udp.LOAD_CORE):
            for _ in range(arguments.rounds):
                for name, result in measure(pairs, client, arguments.requests, work).items():
                    count = served(result.output)
                    cost = result.server_cpu_seconds * 1e6 / max(count, 1)
                    failed = arguments.requests - count
                    found[name].append(cost)
                    print(f"{name:8} {cost:6.1f} us a request, {failed} failed", file=sys.stderr)
    medians = {name: statistics.median(costs) for name, costs in found.items()}
    ratios = (f"{medians['rialto'] / cost:.2f} of {name}" for name, cost in medians.items() if name != "rialto")
    title, case = ("gRPC", "grpc") if arguments.grpc else ("HTTP/2", "http2")
    print(f"{title}: {medians['rialto']:.1f} us a request, {', '.join(ratios)}")
    udp.note(case, "cpu_us", found)


if __name__ == "__main__":
    main()
