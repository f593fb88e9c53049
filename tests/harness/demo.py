"""Starts a demo for Python's tests, or around a command of another language.

python -m harness.demo [OPTION OF `rialto demo`...] -- COMMAND...

The command gets the variables of the demo's `export` line, and its output in RIALTO_DEMO_LOG.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from harness.federation import Json, reference, resource, write
from harness.processes import PATIENCE_SECONDS, output_of, running, wait_for

# The demo ends by itself if one of its processes does not get ready.
START_SECONDS_MAX = 600
# The address at which a program of `rialto demo exec` can serve, by cluster.
CONSOLES = {"east": "10.89.1.9", "west": "10.89.2.9", "vms": "10.89.3.9"}


def url(service: str, path: str = "/", port: int = 9080) -> str:
    return f"http://{service}.books.svc.clusterset.local:{port}{path}"


def register(folder: Path, cluster: str, name: str, ports: dict[str, int], **more: object) -> None:
    """Exports what `demo exec` serves on these ports, by protocol, in place of a namesake."""
    path = folder / f"settings/{cluster}.registry.yaml"
    registry = yaml.safe_load(path.read_text())
    service = {
        "namespace": "books",
        "name": name,
        "export": True,
        "ports": [{"name": it, "port": port, "protocol": it} for it, port in ports.items()],
        "endpoints": [{"address": CONSOLES[cluster]}],
    }
    others = [it for it in registry["services"] if it["name"] != name]
    write(path, registry | {"services": [*others, service | more]})


@dataclass
class Demo:
    """Has network namespaces and a directory of its own, so it can run beside other tests."""

    stack: ExitStack
    directory: Path
    variables: dict[str, str]

    @property
    def folder(self) -> Path:
        return self.directory / "demo"

    @property
    def log(self) -> Path:
        return self.directory / "demo.log"

    def command(self, *arguments: str) -> list[str]:
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        return ["env", *variables, self.variables["RIALTO"], *arguments]

    def rialto(self, *arguments: str) -> str:
        return output_of(self.command(*arguments))

    def ask(self, *arguments: str) -> Any:
        return json.loads(self.rialto(*arguments, "-o", "json"))

    def printed(self, *arguments: str) -> str:
        """What a command prints, also if it fails."""
        ended = subprocess.run(self.command(*arguments), capture_output=True, encoding="utf-8")
        return ended.stdout + ended.stderr

    def apply(self, kind: str, name: str, spec: Json) -> None:
        """Returns when every gateway serves the resource."""
        file = write(self.directory / "resource.yaml", resource(kind, name, spec, "books"))
        self.rialto("apply", "--wait", "-f", str(file))

    def apply_policy(self, kind: str, service: str, spec: Json) -> None:
        self.apply(kind, service, {"targetRefs": [reference(service)], **spec})

    def inside(self, place: str, *command: str) -> list[str]:
        """`place` is a cluster, or a location in it such as `east/node`."""
        cluster, _, location = place.partition("/")
        options = ["--as", location] if location else []
        return self.command("demo", "exec", cluster, *options, "--", *command)

    def run(self, place: str, *command: str) -> str:
        return output_of(self.inside(place, *command))

    def curl(self, place: str, *arguments: str) -> str:
        curl = ["curl", "--silent", "--show-error", "--noproxy", "*", "--max-time", "60"]
        return self.run(place, *curl, *arguments)

    def start(self, place: str, *command: str) -> "subprocess.Popen[bytes]":
        """Starts a program as a workload until the demo ends; its output goes to CLUSTER.log."""
        log = self.directory / f"{place.partition('/')[0]}.log"
        return self.stack.enter_context(running(self.inside(place, *command), log))

    def load(self, place: str, *arguments: str) -> "subprocess.Popen[bytes]":
        """Starts `rialto demo load`; `report_of` has its result."""
        command = self.inside(place, self.variables["RIALTO"], "demo", "load", *arguments)
        load = self.stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
        self.stack.callback(load.terminate)
        return load

    def shell(self, command: str, directory: Path) -> "subprocess.CompletedProcess[str]":
        """Runs a command as a user who has pasted the demo's `alias` and `export` lines."""
        return subprocess.run(
            ["bash", "-c", command],
            cwd=directory,
            env=self.variables | {"PATH": f"{self.directory}:{os.environ['PATH']}"},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            timeout=PATIENCE_SECONDS,
        )

    def keep_logs(self) -> None:
        """The demo removes its directory when it ends."""
        with suppress(FileNotFoundError):
            shutil.copytree(self.folder / "logs", self.directory / "logs")


def report_of(load: "subprocess.Popen[bytes]") -> Json:
    report: Json = json.loads(load.communicate(timeout=PATIENCE_SECONDS)[0])
    return report


@contextmanager
def running_demo(directory: Path, *options: str) -> Iterator[Demo]:
    binary, log = directory / "rialto", directory / "demo.log"
    binary.symlink_to(Path(os.environ["RIALTO"]).resolve())
    # Only with Prometheus does a test accept the loopback network.
    network = [] if "--prometheus" in options else ["--network", "namespaces"]
    place = ["--folder", str(directory / "demo"), "--rest", "127.0.0.1:0", *network]
    with ExitStack() as stack:
        process = stack.enter_context(running([binary, "demo", *place, *options], log))

        def exported() -> re.Match[str] | None:
            assert process.poll() is None, f"the demo did not start: {log.read_text()}"
            return re.search(r"^export (RIALTO_.*)\n", log.read_text(), re.MULTILINE)

        words = wait_for("the demo's `export` line", exported, START_SECONDS_MAX)[1].split()
        variables = dict(word.split("=", 1) for word in words)
        variables |= {"RIALTO": str(binary), "RIALTO_DEMO_LOG": str(log)}
        demo = Demo(stack, directory, variables)
        stack.callback(demo.keep_logs)
        wait_for("the demo's commands", lambda: demo.rialto("demo", "ps"))
        yield demo


def main(arguments: list[str]) -> int:
    if "--" not in arguments[:-1]:
        sys.exit(__doc__)
    at = arguments.index("--")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix="rialto-demo-"))
    with running_demo(directory, *arguments[:at]) as demo:
        status = subprocess.call(arguments[at + 1 :], env=os.environ | demo.variables)
    if status:
        print(f"the demo's logs are in {directory}", file=sys.stderr)
    else:
        shutil.rmtree(directory)
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
