"""Where the clients and servers are. A test whose program is missing is skipped."""

import os
import shutil
import sys
from pathlib import Path

import pytest

from harness.processes import Address, output_of

SOURCES = Path(__file__).parent.parent / "programs"


def installed(name: str, package: str) -> str:
    path = shutil.which(name)
    if path is None:
        pytest.skip(f"`{name}` is not installed (Debian: {package})")
    return path


def built(name: str, needs: str) -> str:
    path = Path(os.environ["PROGRAMS"], name)
    if not path.exists():
        pytest.skip(f"needs {needs}")
    return str(path)


def node(script: str) -> list[str]:
    return [installed("node", "nodejs"), str(SOURCES / "node" / script)]


def java(main: str) -> list[str]:
    classes = built("java", "a JDK and Maven")
    options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dfile.encoding=UTF-8"]
    return ["java", *options, "-cp", f"{classes}:{classes}/*", main]


def python(script: str) -> list[str]:
    return [sys.executable, str(SOURCES / script)]


def grpc(library: str) -> list[str]:
    if library == "grpc-go":
        return [built("go", "Go")]
    return python("grpc_peer.py") if library == "grpcio" else java("GrpcPeer")


def postgres(directory: Path, address: Address) -> list[str]:
    """Creates a database in `directory/postgres`, and returns its server's command."""
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin"))
    if not found:
        pytest.skip("PostgreSQL is not installed (Debian: postgresql)")
    # PostgreSQL refuses to run as root, which this process is in its namespace.
    unprivileged = ["unshare", "--map-user=1000", "--map-group=1000"]
    data = str(directory / "postgres")
    initdb = [str(found[-1] / "initdb"), "-U", "tester", "-A", "trust", "--no-sync"]
    output_of([*unprivileged, *initdb, data])
    listen = ["-h", address.host, "-p", str(address.port), "-k", ""]
    return [*unprivileged, str(found[-1] / "postgres"), "-D", data, *listen]


def chromium() -> list[str]:
    browser = [installed("chromium", "chromium"), "--headless", "--disable-gpu"]
    browser += ["--no-first-run", "--disable-background-networking", "--disable-component-update"]
    browser += ["--disable-sync", "--disable-quic", "--no-proxy-server", "--enable-logging=stderr"]
    browser += ["--no-sandbox"] if os.geteuid() == 0 else []
    return browser
