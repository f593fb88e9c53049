"""Starts a demo, and runs commands against it."""

import json
import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path

from harness.processes import PATIENCE_SECONDS, running, wait_for

CHANGED_KINDS = (
    "clusters workspaces serviceexports httproutes tcproutes udproutes "
    "accesspolicies failoverpolicies trafficpolicies tenants roles rolebindings apitokens "
    "guardrails servicesubsets servicealiases externalservices"
)


@dataclass
class Demo:
    environment: dict[str, str]

    def shell(self, command: str, directory: Path) -> "subprocess.CompletedProcess[str]":
        return subprocess.run(
            ["bash", "-c", command],
            cwd=directory,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            timeout=PATIENCE_SECONDS,
        )

    def resources(self) -> set[str]:
        """The kind, name and spec of every resource that a page may change."""
        token = Path(self.environment["RIALTO_TOKEN_FILE"]).read_text().strip()
        address = self.environment["RIALTO_SERVER"].removeprefix("http://")
        items = []
        with closing(HTTPConnection(address, timeout=PATIENCE_SECONDS)) as api:
            for kind in CHANGED_KINDS.split():
                api.request("GET", f"/api/v1/{kind}", headers={"Authorization": f"Bearer {token}"})
                items += json.load(api.getresponse())["items"]
        return {f"{it['kind']} {it['metadata']['name']} {it.get('spec')}" for it in items}


@contextmanager
def running_demo(directory: Path) -> Iterator[Demo]:
    binary = directory / "rialto"
    binary.symlink_to(os.environ["RIALTO"])
    log = directory / "demo.log"
    options = ["--folder", str(directory / "demo"), "--network", "namespaces"]
    with running([binary, "demo", *options, "--rest", "127.0.0.1:0"], log) as process:

        def exported() -> re.Match[str] | None:
            assert process.poll() is None, f"the demo did not start: {log.read_text()}"
            return re.search(r"^export (RIALTO_.*)\n", log.read_text(), re.MULTILINE)

        variables = wait_for("the demo's `export` line", exported)[1].split()
        environment = dict(variable.split("=", 1) for variable in variables)
        started = Demo(environment | {"PATH": f"{directory}:{os.environ['PATH']}"})
        wait_for("the demo", lambda: started.shell("rialto demo ps", directory).returncode == 0)
        yield started
