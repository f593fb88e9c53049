"""A caller that is idle now is still known to `suggest policy` and `plan`, also after a restart."""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from clients.secured import Secured, expect
from harness.federation import CALLER, NAMESPACE, Federation, reference, resource
from harness.processes import output_of, wait_for

PORT = 8080
SERVICE = f"{NAMESPACE}/reports"


def test_a_nightly_job_is_not_locked_out(tmp_path: Path) -> None:
    binary = os.environ["RIALTO"]
    token = ["--token-file", str(tmp_path / "admin.token")]
    with ExitStack() as stack:
        federation = Federation(stack, tmp_path, binary, 120)
        site = Secured(federation)
        site.nginx(PORT, "", "return 200;")
        site.home.add_service("reports", PORT, ["http"], site.home.host)
        site.home.publish()
        expect(200, f"http://{federation.address(site.home, 'reports', PORT, 'http')}")
        job = f"{NAMESPACE}/{CALLER['account']}@home"
        closed = resource(
            "AccessPolicy", "closed", {"targetRefs": [reference("reports")], "action": "ALLOW"}
        )

        def plan() -> str:
            try:
                return federation.rialto("plan", "--over", "2s", "-f", federation.file_of([closed]))
            except RuntimeError as disruptive:
                return str(disruptive)

        wait_for("the idle job in the plan", lambda: f"{job} (idle, last served" in plan())

        # The only node's restart loses all traffic statistics.
        federation.nodes[0].stop()
        federation.nodes[0].start()
        suggestion = wait_for("a policy", lambda: federation.rialto("suggest", "policy", SERVICE))
        assert f"/sa/{CALLER['account']} (last: " in suggestion
        assert f"{job} (idle, last served" in plan()

        staged = ("--stages", "home", "--accept-denied", "--dry-run")
        command = [binary, "apply", "-f", federation.file_of([closed]), *staged]
        first = ["--server", f"http://{federation.host}:7601", *token]
        warned = subprocess.run(command + first, capture_output=True, text=True, check=True)
        assert "would be denied too, but has not called lately" in warned.stderr
        assert "do not count" not in warned.stdout

        # A new node has seen no call, and copies the callers from the first.
        second = ["--server", federation.add_node(), *token]
        copied = wait_for(
            "a copy", lambda: output_of([binary, "suggest", "policy", SERVICE, *second])
        )
        assert f"/sa/{CALLER['account']} (last: " in copied

        federation.apply([closed])
        with pytest.raises(RuntimeError, match="would allow nobody"):
            federation.rialto("suggest", "policy", SERVICE)
