"""filter: one proxy-wasm module at the destination of a pair of proxies, and at an edge."""

import hashlib
import json
import os
import shutil
from collections.abc import Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

from kit import federation, loopback, network, peers, tools
from kit.cases import edge
from kit.options import Options
from kit.peers import Target
from kit.processes import LOAD_CORE, Command, Group, capture
from kit.results import Rows, log, record
from kit.schedule import Quiet

WASM_TARGET = "wasm32-unknown-unknown"
# The filter copies it from X-Tenant to X-Filtered.
TENANT = "books"
PLAIN = "-plain"


class Setup(NamedTuple):
    """With the filter or without it."""

    suffix: str
    origin: str
    # Rialto's list of filters, and the environment of Envoy's launcher.
    filters: list[dict[str, str]]
    environment: dict[str, str]


def run(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    if not loopback.has_envoy("filter") or not (module := _build_module()):
        return rows
    requests = round(options.effort.edge * edge.REQUESTS_PER_SECOND)
    for place, scheme, start in (
        ("service", "http", _start_pairs),
        ("edge", "https", _start_edges),
    ):
        load = loopback.Load("filter", partial(_h2load, scheme), "status codes: {} 2xx")
        with ExitStack() as stack:
            group = stack.enter_context(Group(work))
            targets = {
                name + setup.suffix: target
                for setup in _start_origins(group, work, module)
                for name, target in start(stack, group, work, setup).items()
            }
            load.warm_up(targets, requests)
            for _ in range(options.effort.reps):
                quiet.wait()
                costs = load.cpu_us(targets, requests)
                _check_responses(load, targets)
                for name in (it for it in costs if not it.endswith(PLAIN)):
                    cost, plain = costs[name], costs[name + PLAIN]
                    row = {"cpu_us": cost, "plain_us": plain, "added_us": round(cost - plain, 3)}
                    record(rows, "filter", name, {f"{place}_{key}": row[key] for key in row})
    return rows


def _build_module() -> Path | None:
    cargo = shutil.which(os.environ.get("WASM_CARGO", "cargo"))
    # Cargo runs the first rustc on the PATH, which must be the one beside it.
    path = f"{os.path.dirname(cargo or '')}:{os.environ['PATH']}"
    with_path = ["env", f"PATH={path}"]
    library = capture([*with_path, "rustc", "--print=target-libdir", f"--target={WASM_TARGET}"])
    if not cargo or not os.path.isdir(library.stdout.strip()):
        log(f"filter is skipped: run `rustup target add {WASM_TARGET}`, or set WASM_CARGO")
        return None
    built = tools.cargo_build("filter", [*with_path, cargo], f"--target={WASM_TARGET}")
    return built / WASM_TARGET / "release/header_filter.wasm"


def _start_origins(group: Group, work: Path, module: Path) -> list[Setup]:
    """The filter's origin refuses a request that was not filtered, and the other one that was."""
    filtered, plain, files = network.free_addresses(3)
    servers = "".join(
        f"""server {{
          listen {listen} backlog=4096;
          if ($http_x_filtered != "{expected}") {{ return 400; }}
          return 200 {"x" * edge.BODY_BYTES};
        }}"""
        for listen, expected in ((filtered, TENANT), (plain, ""))
    )
    config = work / "filter-origin.conf"
    config.write_text(f"""
        daemon off; master_process off; pid {work}/filter-origin.pid; error_log stderr error;
        events {{ worker_connections 4096; }}
        http {{
          access_log off; keepalive_requests 100000000;
          server {{ listen {files}; root {module.parent}; }}
          {servers}
        }}""")
    group.start("filter-origin", ["nginx", "-c", config], LOAD_CORE)
    digest = hashlib.sha256(module.read_bytes()).hexdigest()
    spec = {"name": "headers", "url": f"http://{files}/{module.name}", "sha256": digest}
    return [Setup("", filtered, [spec], {"FB_FILTER": str(module)}), Setup(PLAIN, plain, [], {})]


def _gateway_settings(setup: Setup) -> dict[str, object]:
    return {"wasmModules": {"allowedOrigins": [os.path.dirname(it["url"]) for it in setup.filters]}}


def _start_pairs(stack: ExitStack, group: Group, work: Path, setup: Setup) -> dict[str, Target]:
    name = f"filter-envoy{setup.suffix}"
    envoys = loopback.start_envoys(group, work, name, "h2", setup.origin, **setup.environment)
    pairs = {"envoy": envoys}
    if binary := os.environ.get("RIALTO_BIN"):
        directory = work / f"filter-rialto{setup.suffix}"
        gateways = loopback.Gateways(stack, Path(binary).resolve(), directory)
        pairs["rialto"] = gateways.serve(setup.origin, "http", **_gateway_settings(setup))
        policy = {
            "targetRefs": [loopback.REFERENCE],
            "action": "ALLOW",
            "rules": [{"from": [{"everybody": True}]}],
            "wasmFilters": setup.filters,
        }
        gateways.admin.put("AccessPolicy", "origin", policy, "bench")
    return pairs


def _start_edges(stack: ExitStack, group: Group, work: Path, setup: Setup) -> dict[str, Target]:
    ours, theirs = network.free_addresses(2)
    peer = peers.Peer(f"filter-envoy{setup.suffix}", tools.BENCH / "peers/envoy.sh", "h2")
    envoy = peers.launch(group, work, peer, "edge", theirs, setup.origin, **setup.environment)
    edges = {"envoy": Target(theirs, [envoy.pid])}
    if binary := os.environ.get("RIALTO_BIN"):
        name = f"filter-rialto{setup.suffix}"
        filters = {"wasm-filters": json.dumps(setup.filters)} if setup.filters else {}
        program, settings = Path(binary).resolve(), _gateway_settings(setup)
        services = [federation.origin_service(setup.origin)]
        launcher = edge.rialto(name, program, work, ours, services, filters, **settings)
        edges["rialto"] = Target(ours, [stack.enter_context(launcher)(group).pid])
    return edges


def _h2load(scheme: str, address: str, requests: int) -> Command:
    return [
        *("h2load", "--h1", f"--connect-to={address}", f"--header=x-tenant: {TENANT}"),
        *(f"--requests={requests}", f"--clients={min(requests, loopback.CLIENTS)}"),
        *(f"--tls13-ciphers={edge.CIPHER}", f"--groups={edge.KEY_EXCHANGE}"),
        f"{scheme}://{federation.HOST}/",
    ]


def _check_responses(load: loopback.Load, targets: Mapping[str, Target]) -> None:
    for name, target in targets.items():
        output = capture([*load.command(target.address, 1), "--verbose"]).stdout
        if (f"x-filtered: {TENANT}\n" in output.lower()) == name.endswith(PLAIN):
            raise SystemExit(f"filter: {name}: wrong X-Filtered in the response:\n{output}")
