"""tls: a pair of proxies with mutual TLS from the caller, between them and to the origin."""

import json
import os
from contextlib import ExitStack
from pathlib import Path

from kit import federation, network, tools, turns
from kit.cases.edge import BODY_BYTES, CIPHER
from kit.federation import HOST
from kit.loopback import CLIENTS, READY_SECONDS, REFERENCE, SETTLE_SECONDS, Gateways
from kit.options import Options
from kit.peers import Target
from kit.processes import LOAD_CORE, PEER_CORE, Group
from kit.results import Rows, per, record
from kit.schedule import Quiet

SERVICE = "origin.bench.svc.clusterset.local"


def run(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    with ExitStack() as stack:
        group = stack.enter_context(Group(work))
        origin = _start_origin(group, work)
        pairs = {"haproxy": _start_haproxies(group, work, origin)}
        if binary := os.environ.get("RIALTO_BIN"):
            pairs["rialto"] = _start_gateways(stack, Path(binary).resolve(), work, origin)
        loads = {}
        for name, pair in pairs.items():
            sidecar = _start_sidecar(group, work, name, pair.address)
            _warm_up(name, sidecar)
            seconds = options.effort.edge * len(pairs)
            load = tools.command("http-load", "closed", sidecar, CLIENTS, seconds, "GET", "/")
            loads[name] = turns.Load(load, pair.pids)
        for _ in range(options.effort.reps):
            quiet.wait()
            for name, result in turns.run(loads).items():
                report = json.loads(result.output)
                if report["errors"] or report["bad_status"] or not report["done"]:
                    raise SystemExit(f"tls: {name}: requests failed:\n{result.output}")
                cpu = per(result.server_cpu_seconds, report["done_with_warm_up"], 1e6)
                record(rows, "tls", name, {"cpu_us": cpu})
    return rows


def _warm_up(name: str, address: str) -> None:
    if not tools.becomes_ready(address, None, READY_SECONDS):
        raise SystemExit(f"tls: {name} does not serve")
    tools.http_load(None, "closed", address, CLIENTS, SETTLE_SECONDS, "GET", "/")


def _start_origin(group: Group, work: Path) -> str:
    (listen,) = network.free_addresses(1)
    config = work / "tls-origin.conf"
    config.write_text(f"""
        daemon off; master_process off; pid {work}/tls-origin.pid; error_log stderr error;
        events {{ worker_connections 4096; }}
        http {{
          access_log off; keepalive_requests 100000000;
          server {{
            listen {listen} ssl backlog=4096;
            ssl_protocols TLSv1.3; ssl_conf_command Ciphersuites {CIPHER};
            ssl_certificate {work}/certs/b.crt; ssl_certificate_key {work}/certs/b.key;
            ssl_client_certificate {work}/certs/ca.pem; ssl_verify_client on;
            return 200 {"x" * BODY_BYTES};
          }}
        }}""")
    group.start("tls-origin", ["nginx", "-c", config], LOAD_CORE)
    return listen


def _start_haproxy(
    group: Group, work: Path, name: str, core: int, *, mode: str, bind: str, server: str
) -> int:
    tls = f"ssl ca-file {work}/certs/ca.pem verify required ssl-min-ver TLSv1.3"
    tls += f" ciphersuites {CIPHER}"
    is_http = mode == "http"
    config = work / f"tls-{name}.cfg"
    config.write_text(f"""
        global
          nbthread 1
          maxconn 1000
          tune.h2.initial-window-size 4194304
        listen proxy
          mode {mode}
          timeout connect 5s
          timeout client 60s
          timeout server 60s
          {"http-reuse always" if is_http else ""}
          bind {bind} {f"{tls} crt {work}/certs/b.both.pem" if is_http else ""}
          server next {server} {tls} crt {work}/certs/a.both.pem\n""")
    return group.start(f"tls-{name}", ["haproxy", "-db", "-f", config], core).pid


def _start_sidecar(group: Group, work: Path, name: str, upstream: str) -> str:
    """Wraps each connection in mutual TLS, which the load generator lacks."""
    (listen,) = network.free_addresses(1)
    server = f"{upstream} sni str({SERVICE})"
    _start_haproxy(
        group, work, f"{name}-sidecar", LOAD_CORE, mode="tcp", bind=listen, server=server
    )
    return listen


def _start_haproxies(group: Group, work: Path, origin: str) -> Target:
    listen, tunnel = network.free_addresses(2)
    hops = {"source": (listen, f"{tunnel} alpn h2"), "destination": (f"{tunnel} alpn h2", origin)}
    pids = [
        _start_haproxy(
            group, work, name, PEER_CORE, mode="http", bind=bind, server=f"{to} verifyhost {HOST}"
        )
        for name, (bind, to) in hops.items()
    ]
    return Target(listen, pids)


def _start_gateways(stack: ExitStack, binary: Path, work: Path, origin: str) -> Target:
    gateways, certificates = Gateways(stack, binary, work / "rialto-tls-hops"), work / "certs"
    (listen,) = network.free_addresses(1)
    caller_tls = _key_pair(certificates / "b") | {
        "listen": listen,
        "caFile": str(certificates / "ca.pem"),
        "trustDomain": "cluster-a.test",
    }
    service = federation.origin_service(origin).entry() | {"export": True}
    backend_tls = _write_policy(gateways.servers, certificates)
    gateways.start("source", [], {}, callerTls=caller_tls)
    gateways.start("destination", [service], {"backendTls": backend_tls})
    return Target(listen, gateways.pids)


def _key_pair(stem: Path) -> dict[str, str]:
    return {"certificateFile": f"{stem}.crt", "keyFile": f"{stem}.key"}


def _write_policy(servers: federation.Servers, certificates: Path) -> dict[str, object]:
    """Returns the agent's `backendTls` section."""
    objects = servers.directory / "objects"
    objects.mkdir()
    ca = {"group": "", "kind": "ConfigMap", "name": "origin"}
    spec = {"targetRefs": [REFERENCE], "validation": {"hostname": HOST, "caCertificateRefs": [ca]}}
    for version, kind, field, value in (
        ("v1", "ConfigMap", "data", {"ca.crt": (certificates / "ca.pem").read_text()}),
        ("gateway.networking.k8s.io/v1", "BackendTLSPolicy", "spec", spec),
    ):
        metadata = {"namespace": "bench", "name": "origin"}
        document = {"apiVersion": version, "kind": kind, "metadata": metadata, field: value}
        servers.write(f"{objects.name}/{kind}.yaml", document)
    return {"objects": str(objects), "clientCertificate": _key_pair(certificates / "a")}
