"""The machines of all parts: the fleet `west` with one host, and the fleet `east`."""

import itertools
import json

from kit.tools import BENCH

from harness.federation import Federation
from harness.processes import output_of, wait_for
from networks.machines import Machine

CALLER_TLS_PORT = 9444
SERVER_PORT = 8080


class Fleet:
    def __init__(self, federation: Federation) -> None:
        self.federation, self.numbers = federation, itertools.count(10)
        self.certificates = federation.directory / "certificates"
        output_of([BENCH / "certificates.sh", self.certificates])
        self.east = self.gateway_machine("east", "--cluster", "east")
        self.east.serve(SERVER_PORT)
        self.east.list_services(remote=f"127.0.0.1:{SERVER_PORT}")
        self.gateways = [
            self.gateway_machine("first", "--cluster", "west"),
            self.gateway_machine("second", "--cluster", "west", "--standby"),
        ]
        self.wait_for_active()
        grant = ["--identity", "tests/client", "--service", "tests/*"]
        self.token = federation.rialto("join", "token", "--cluster", "west", "--hosts", *grant)
        self.host = self.install_host("hosted")
        self.host.start()
        self.host.wait_until_served("remote", 80, self.east)
        self.east.wait_until_served("hosted", SERVER_PORT, self.host)

    def machine(self, name: str) -> Machine:
        return Machine(self.federation, name, next(self.numbers))

    def gateway_machine(self, name: str, *options: str) -> Machine:
        machine = self.machine(name)
        machine.install(self.federation.rialto("join", "token", *options))
        # For HAProxy.
        caller_tls = {
            "listen": f"{machine.address}:{CALLER_TLS_PORT}",
            "certificateFile": str(self.certificates / "b.crt"),
            "keyFile": str(self.certificates / "b.key"),
            "caFile": str(self.certificates / "ca.pem"),
            "trustDomain": "cluster-a.test",
        }
        machine.configure("gateway", accessLog="off", workers=1, callerTls=caller_tls)
        machine.start()
        return machine

    def install_host(self, name: str) -> Machine:
        """It exports a service of its own name."""
        machine = self.machine(name)
        service = f"tests/{name}:{SERVER_PORT}/http"
        machine.install(self.token, "--caller", "root=tests/client", "--export", service)
        machine.serve(SERVER_PORT)
        return machine

    def states(self) -> list[str]:
        items = json.loads(self.federation.rialto("get", "hosts", "-o", "json"))["items"]
        return [it["status"]["state"] for it in items]

    def wait_for_active(self) -> dict[str, Machine]:
        """The gateway machines by the role of their agent."""

        def role(machine: Machine) -> str:
            link = json.loads(machine.get("127.0.0.1:9902/debug/snapshot"))["bridge"]
            return "active" if link["connected"] else "standby"

        def attempt() -> dict[str, Machine] | None:
            roles = {role(it): it for it in self.gateways}
            return roles if len(roles) == 2 and set(self.states()) == {"Connected"} else None

        return wait_for("an active and a standby agent", attempt)
