"""Runs the commands of the Linux quick start on six machines.

The test does the work of systemd, which tests/deb.sh covers, and `ssh` enters a machine directly.
"""

import os
import re
from pathlib import Path

import pytest

from harness.processes import output_of, running, wait_for
from manual.pages import DOCS, blocks
from networks.machines import ETC, SUBNET, Machine, switch

NAMES = ["gateway-1", "gateway-2", "web-1", "web-2", "client", "east-1"]
# A here-document, a loop, or a line with its continuations.
COMMAND = re.compile(r"[^\n]*<<END\n.*?\nEND\n|for .*?\ndone\n|.*?[^|]\n", re.DOTALL)
SCRIPT = "".join(it.text for it in blocks(DOCS / "quickstart-linux.md") if it.language == "sh")
COMMANDS = COMMAND.findall(SCRIPT)


def test_ten_commands_reach_the_fleet():
    assert sum("join machine" in it for it in COMMANDS[:10]) == 5


class Terminal:
    """Root's shell on the first machine."""

    def __init__(self, federation):
        self.machines = {it: Machine(federation, it, 10 + at) for at, it in enumerate(NAMES)}
        self.first, home = self.machines[NAMES[0]], federation.directory
        for machine in self.machines.values():
            (machine.home / "pid").write_text(str(machine.pid))
            machine.shell(f"mkdir {ETC} /var/lib/rialto; ip route add default via {SUBNET}.1")
        programs = {
            "rialto": f'exec {federation.binary} "$@"',
            "ssh": f'pid=$(cat {home}/$1/pid); shift; exec nsenter -t $pid -n -m -u sh -c "$*"',
            "systemd-run": f'shift 2; echo "$@" >{home}/$(hostname)/unit',
        }
        (home / "bin").mkdir()
        for name, text in programs.items():
            (home / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
            (home / "bin" / name).chmod(0o755)
        self.environment = [f"PATH={home}/bin:{os.environ['PATH']}"]

    def shell(self, command):
        bash = ["bash", "-eo", "pipefail", "-c", command]
        return self.first.command("env", "-i", *self.environment, *bash)

    def run(self, command):
        if command == "systemctl enable --now rialto-bridge\n":
            bridge = self.shell(f"exec rialto bridge --config {ETC}/bridge.yaml")
            self.first.node.enter_context(running(bridge, self.first.home / "bridge.log"))
            return ""
        if command.startswith("export "):
            self.environment += command.split()[1:]
        printed = output_of(self.shell(command))
        for machine in self.machines.values():
            if machine.file("node.yaml").exists() and not (machine.home / "node.log").exists():
                machine.start()
            if (unit := machine.home / "unit").exists():
                machine.spawn(*unit.read_text().split())
                unit.unlink()
        return printed


@pytest.mark.slow
@pytest.mark.skipif(Path("/proc/self/uid_map").read_text().split()[2] == "1", reason="needs root")
def test_the_page_leads_to_calls_that_outlive_the_first_machine(tmp_path):
    with switch(tmp_path, os.environ["RIALTO"], "unused") as federation:
        terminal = Terminal(federation)
        printed = {command: terminal.run(command) for command in COMMANDS}
        calls = [it for it in COMMANDS if "clusterset.local" in it]
        assert [printed[it] for it in calls] == ["hello from west\n"] * 2
        wait_for("five machines", lambda: terminal.run("rialto get hosts").count("connected") == 5)
        terminal.first.power_off()
        assert [terminal.run(it) for it in calls] == ["hello from west\n"] * 2
