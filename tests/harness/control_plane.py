"""Starts control plane nodes for Python's tests, or for a test in another language.

python -m harness.control_plane [--nodes N] [--settings JSON] DIRECTORY

When the nodes are ready, it prints their URLs on one line, and runs until SIGTERM.
DIRECTORY gets `admin.token`, and each node's configuration, data and log.
"""

import argparse
import json
import os
import re
import signal
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from pathlib import Path

from harness.processes import PATIENCE_SECONDS, output_of, running, wait_for

Settings = Mapping[str, object]
ANY_PORTS = dict.fromkeys(("listen", "rest", "admin"), "127.0.0.1:0")


class ControlPlaneNode:
    """A running `rialto bridge`, whose files are NAME.yaml, NAME.log and NAME/."""

    def __init__(
        self, stack: ExitStack, directory: Path, binary: str, settings: Settings, name: str
    ) -> None:
        self.stack, self.directory, self.binary, self.name = stack, directory, binary, name
        self.config, self.log = directory / f"{name}.yaml", directory / f"{name}.log"
        self.config.write_text(json.dumps({**ANY_PORTS, "data": str(directory / name), **settings}))
        self.start()

    def start(self, binary: str | None = None) -> None:
        """Returns when the node votes. Another binary replaces the one that ran before."""
        self.binary = binary or self.binary
        self.log.touch()
        earlier = self.log.stat().st_size
        command = [self.binary, "bridge", "--config", str(self.config)]
        self.process = self.stack.enter_context(running(command, self.log))

        def announced() -> re.Match[str] | None:
            printed = self.log.read_bytes()[earlier:].decode(errors="replace")
            assert self.process.poll() is None, f"{self.name} did not start: {printed}"
            return re.search(r"^rest (\S+)$.*^ready$", printed, re.MULTILINE | re.DOTALL)

        self.url = f"http://{wait_for(f'the control plane (see {self.log})', announced)[1]}"

    def stop(self, *, crash: bool = False) -> None:
        (self.process.kill if crash else self.process.terminate)()
        status = self.process.wait(PATIENCE_SECONDS)
        assert crash or status == 0, f"{self.name} ended with {status} (see {self.log})"

    def configure(self, **changes: object) -> None:
        """Takes effect at the next start."""
        self.config.write_text(json.dumps(json.loads(self.config.read_text()) | changes))

    def client_command(self, *arguments: str) -> list[str]:
        token = ["--token-file", str(self.directory / "admin.token")]
        return [os.environ["RIALTO"], *arguments, "--server", self.url, *token]

    def rialto(self, *arguments: str) -> str:
        return output_of(self.client_command(*arguments))

    def add_peer(self, name: str, settings: Settings) -> "ControlPlaneNode":
        token = self.directory / f"{name}.token"
        token.write_text(self.rialto("join", "token", "--member"))
        settings = {"id": name, "joinTokenFile": str(token), **settings}
        return ControlPlaneNode(self.stack, self.directory, self.binary, settings, name)


def first_node(
    stack: ExitStack, directory: Path, binary: str, settings: Settings
) -> ControlPlaneNode:
    settings = {"adminTokenFile": str(directory / "admin.token"), **settings}
    return ControlPlaneNode(stack, directory, binary, settings, "bridge")


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--settings", type=json.loads, default={}, help="for every node")
    parser.add_argument("directory", type=Path)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt), ExitStack() as stack:
        first = first_node(stack, options.directory, os.environ["RIALTO"], options.settings)
        numbers = range(2, options.nodes + 1)
        peers = [first.add_peer(f"bridge-{it}", options.settings) for it in numbers]
        print(*(it.url for it in (first, *peers)), flush=True)
        signal.pause()


if __name__ == "__main__":
    main()
