"""The demo's scenario, its networks, and `demo exec`."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from harness.federation import Json
from harness.processes import output_of, running, wait_for

SERVER = "10.88.2.11:9081"
ANY_PORT = ("--rest", "127.0.0.1:0")
SCENARIO_SECONDS_MAX = 900


def command(folder: Path, subcommand: str, *arguments: str) -> list[str]:
    return [os.environ["RIALTO"], "demo", subcommand, "--folder", str(folder), *arguments]


def run(folder: Path, *arguments: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(command(folder, *arguments), capture_output=True, encoding="utf-8")


def load(folder: Path, location: str, count: int) -> Json:
    client = [os.environ["RIALTO"], "demo", "load", f"http://{SERVER}/", "--count", str(count)]
    report: Json = json.loads(run(folder, "exec", "east", "--as", location, "--", *client).stdout)
    return report


@pytest.mark.parametrize(
    "options",
    [
        pytest.param(["--without-throughput"], id="quick"),
        pytest.param([], id="whole", marks=[pytest.mark.slow, pytest.mark.throughput]),
    ],
)
def test_the_scenario_runs_to_completion(tmp_path: Path, options: list[str]) -> None:
    folder = tmp_path / "demo"
    output_of(command(folder, "--script", *ANY_PORT, *options), timeout=SCENARIO_SECONDS_MAX)
    assert not folder.exists()


def test_a_server_is_reachable_across_the_link_and_the_demo_cleans_up(tmp_path: Path) -> None:
    folder, log = tmp_path / "demo", tmp_path / "log"
    app = [os.environ["RIALTO"], "demo", "app", "details", "--listen", SERVER]
    app += ["--cluster", "west", "--instance", "test"]
    with running(command(folder, "networks", *ANY_PORT), log) as outermost:
        wait_for("the links", lambda: run(folder, "link").returncode == 0)
        with running(command(folder, "exec", "west", "--as", "node", "--", *app), log):
            wait_for("the server", lambda: load(folder, "node", 1)["good"] == 1)
            near = load(folder, "node", 5)
            assert near["good"] == 5 and near["latency"]["p50_ms"] >= 2 * 10, near
            output_of(command(folder, "link", "east", "west", "--delay", "40ms"))
            assert load(folder, "node", 5)["latency"]["p50_ms"] >= 2 * 40
            # A workload has no way to another cluster.
            assert load(folder, "console", 1)["good"] == 0

            outermost.kill()
            wait_for("the directory's removal", lambda: not folder.exists())


def test_asking_for_the_links_writes_nothing_where_no_demo_runs(tmp_path: Path) -> None:
    os.utime(tmp_path, (0, 0))
    assert "could not reach the link" in run(tmp_path, "link").stderr
    assert tmp_path.stat().st_mtime == 0


def test_the_exit_code_of_a_program_is_passed_on(tmp_path: Path) -> None:
    folder = tmp_path / "demo"

    def status_of(script: str) -> int:
        return run(folder, "exec", "east", "--", "sh", "-c", script).returncode

    with running(command(folder, "networks", "--network", "loopback", *ANY_PORT), tmp_path / "log"):
        wait_for("the demo", lambda: status_of("exit 0") == 0)
        assert status_of("exit 7") == 7
        assert status_of("kill -9 $$") == 128 + 9
