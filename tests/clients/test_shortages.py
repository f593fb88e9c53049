"""A gateway without a reader of its logs, or without file descriptors."""

import os
import resource
import signal
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from harness.federation import Federation, node_config
from harness.processes import wait_for


@pytest.fixture(scope="module")
def federation(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Federation]:
    with ExitStack() as stack:
        yield Federation(stack, tmp_path_factory.mktemp("shortages"), os.environ["RIALTO"], 180)


def test_a_node_whose_output_is_full_starts_and_stops(federation: Federation) -> None:
    cluster = federation.declare("unread", "auto")
    home = federation.directory / cluster.name
    os.mkfifo(home / "node.log")
    pipe = os.open(home / "node.log", os.O_RDWR | os.O_NONBLOCK)
    federation.stack.callback(os.close, pipe)
    with suppress(BlockingIOError):
        while os.write(pipe, bytes(4096)):
            pass
    federation.start_node(cluster, node_config(cluster, home))
    os.kill(cluster.pid, signal.SIGTERM)
    status = Path(f"/proc/{cluster.pid}/status")
    wait_for("the node's exit", lambda: "zombie" in status.read_text())


def test_check_names_a_gateway_without_file_descriptors(federation: Federation) -> None:
    cluster = federation.join("limited", "auto")
    server, token = f"http://{federation.host}:7601", federation.directory / "admin.token"
    command = [federation.binary, "check", "--server", server, "--token-file", str(token)]

    def reports(text: str) -> bool:
        output = subprocess.run(command, capture_output=True, encoding="utf-8").stdout
        return text in " ".join(output.split())

    assert not reports("file descriptor")
    limits = resource.prlimit(cluster.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(cluster.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        wait_for("the finding", lambda: reports("no file descriptor is free"))
    finally:
        resource.prlimit(cluster.pid, resource.RLIMIT_NOFILE, limits)
