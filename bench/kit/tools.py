"""Builds and runs the programs of bench/tools."""

import functools
import json
import os
import subprocess
import time
from pathlib import Path

from kit.processes import LOAD_CORE, Command, Group, capture
from kit.results import Row

BENCH = Path(__file__).resolve().parent.parent
# `http-load closed` and `bulk` run this long before they measure.
WARM_UP_SECONDS = 0.5


@functools.cache
def directory() -> Path:
    """Builds the tools on first use, unless FB_BIN names a directory that has them."""
    if built := os.environ.get("FB_BIN"):
        return Path(built).resolve()
    return cargo_build("tools", [os.environ.get("CARGO", "cargo")]) / "release"


def cargo_build(package: str, cargo: list[str], *options: str) -> Path:
    """Builds bench/PACKAGE, and returns its target directory."""
    target = Path(os.environ.get("CARGO_TARGET_DIR") or BENCH.parent / "target", f"bench-{package}")
    build = [*cargo, "build", "--quiet", "--release", "--locked", *options]
    paths = [f"--manifest-path={BENCH}/{package}/Cargo.toml", f"--target-dir={target}"]
    try:
        subprocess.run([*build, *paths], check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        raise SystemExit(f"cannot build bench/{package}: {error}") from error
    return target.resolve()


def go_programs(work: Path) -> Path:
    """Builds the tests' Go clients and servers, which are one program."""
    program, source = work / "go-programs", BENCH.parent / "tests/programs/go"
    subprocess.run(["go", "build", "-C", source, "-buildvcs=false", "-o", program, "."], check=True)
    return program


def traffic(work: Path) -> Path:
    """Builds the client and origin of the production cases."""
    program = work / "traffic"
    subprocess.run(["go", "build", "-o", program, *BENCH.glob("traffic/*.go")], check=True)
    return program


def command(tool: str, *arguments: object) -> Command:
    return [directory() / tool, *arguments]


def _row(result: subprocess.CompletedProcess[str]) -> Row:
    try:
        return dict(json.loads(result.stdout))
    except ValueError:
        return {"error": (result.stdout + result.stderr)[-300:]}


def http_load(namespace: str | None, *arguments: object) -> Row:
    return _row(capture(command("http-load", *arguments), LOAD_CORE, namespace))


def grpc_watch(target: str, connections: int, streams_each: int, *calls: str) -> Row:
    """30 puts, 50 ms apart. `calls` are the paths and messages of an API other than etcd's."""
    watch = command("grpc-watch", target, connections, streams_each, 30, 50, *calls)
    return _row(capture(watch, LOAD_CORE, timeout=120))


def start_origin(group: Group, listen: str, namespace: str | None) -> None:
    group.start("origin", command("http-load", "origin", listen), LOAD_CORE, namespace)


def becomes_ready(target: str, namespace: str | None, seconds: float = 8) -> bool:
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        # Longer than any emulated round trip.
        load = http_load(namespace, "closed", target, 1, 0.15, "GET", "/1k")
        if load.get("done") and load.get("bad_status") == 0:
            return True
        time.sleep(0.15)
    return False


def gib_received(load: Row) -> float:
    return float(load.get("gbit_s", 0) * 1e9 / 8 * load.get("secs", 0) / 2**30)
