"""Machines on one switch, which are set up with the commands of the manual.

Each has its own network, host name, /etc, /run and /var/lib.
"""

import json
import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness.federation import Federation, kill, resource, write
from harness.processes import Command, output_of, running, wait_for
from networks.sites import Namespace

SUBNET = "198.19.0"
ETC = "/etc/rialto"
# Returns its name for any HTTP request, and echoes every other line.
SERVER = """
import socketserver, sys
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            if b" HTTP/" in line:
                while self.rfile.readline().strip(): pass
                name = sys.argv[1].encode()
                line = b"HTTP/1.1 200 OK\\r\\nContent-Length: %d\\r\\n\\r\\n%s" % (len(name), name)
            self.wfile.write(line)
socketserver.ThreadingTCPServer((sys.argv[2], int(sys.argv[3])), Handler).serve_forever()
"""


def host_of(service: str) -> str:
    return f"{service}.tests.svc.clusterset.local"


class Machine(Namespace):
    def __init__(self, federation: Federation, name: str, number: int) -> None:
        self.federation, self.name, self.address = federation, name, f"{SUBNET}.{number}"
        self.home = federation.directory / name
        self.home.mkdir()
        self.pid = self.start_holder()
        self.port = f"m{self.pid}"
        Namespace().shell(f"""
            ip link add {self.port} type veth peer name eth0 netns {self.pid}
            ip link set {self.port} master switch up""")
        self.shell(f"""
            hostname {name}; mount -t tmpfs none /run; mount -t tmpfs none /var/lib
            mount -t tmpfs none /var/log; mkdir /run/upper /run/work
            mount -t overlay none -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /etc
            rm -rf /etc/resolv.conf {ETC}; echo nameserver {SUBNET}.1 >/etc/resolv.conf
            ip link set lo up; ip address add {self.address}/24 dev eth0; ip link set eth0 up""")
        self.node = federation.stack.enter_context(ExitStack())

    def start_holder(self) -> int:
        holder = ["unshare", "--net", "--mount", "--uts", "sleep", "infinity"]
        pid = self.federation.stack.enter_context(running(holder, Path(os.devnull))).pid
        # Only then are its mounts private.
        wait_for("the namespaces", lambda: Path(f"/proc/{pid}/comm").read_text() == "sleep\n")
        return pid

    def command(self, *words: str | Path) -> Command:
        return super().command("--mount", "--uts", *words)

    def file(self, name: str) -> Path:
        return Path(f"/proc/{self.pid}/root{ETC}/{name}")

    def spawn(self, *words: str | Path) -> None:
        self.federation.stack.enter_context(running(self.command(*words), self.home / "other.log"))

    def serve(self, port: int, address: str = "127.0.0.1") -> None:
        self.spawn(sys.executable, "-c", SERVER, self.name, address, str(port))

    def install(self, token: str, *options: str) -> None:
        (self.home / "token").write_text(token)
        join = ["join", "machine", "--yes", "--token-file", str(self.home / "token"), *options]
        output_of(self.command(self.federation.binary, *join))

    def configure(self, section: str, **settings: object) -> None:
        added = "".join(f"  {name}: {json.dumps(value)}\n" for name, value in settings.items())
        config = self.file("node.yaml")
        config.write_text(config.read_text().replace(f"\n{section}:\n", f"\n{section}:\n{added}"))

    def list_services(self, **endpoints: str) -> None:
        """Replaces the registry file: each service has one HTTP endpoint at `ADDRESS:PORT`."""
        services = []
        for name, endpoint in endpoints.items():
            address, port = endpoint.split(":")
            ports = [{"port": 80, "targetPort": int(port), "protocol": "http"}]
            service = {"namespace": "tests", "name": name, "export": True, "ports": ports}
            services.append(service | {"endpoints": [{"address": address}]})
        write(self.file("fleet.yaml"), {"allowLoopback": True, "services": services})

    def start(self, waits: bool = True) -> None:
        Namespace().shell(f"ip link set {self.port} master switch")
        node = self.command(self.federation.binary, "node", "--config", f"{ETC}/node.yaml")
        self.process = self.node.enter_context(running(node, self.home / "node.log"))
        self.node.callback(self.process.kill)
        if waits:
            wait_for(f"{self.name} (see {self.home})", lambda: self.get("127.0.0.1:9903/readyz"))

    def reload(self) -> None:
        printed = output_of(self.command(self.federation.binary, "reload", str(self.process.pid)))
        self.node.callback(kill, int(printed.split()[1]))

    def power_off(self) -> None:
        """Unplugs the machine first, so that nobody gets a reset."""
        Namespace().shell(f"ip link set {self.port} nomaster")
        self.node.close()

    def get(self, url: str, user: str = "root", seconds: float = 20) -> str:
        curl = ["curl", "-sSf", "--noproxy", "*", "--max-time", str(seconds), url]
        return output_of(self.command("setpriv", "--reuid", user, *curl))

    def wait_until_served(self, service: str, port: int, server: "Machine") -> None:
        url = f"{host_of(service)}:{port}"
        wait_for(f"{server.name} from {self.name}", lambda: self.get(url) == server.name)


@contextmanager
def switch(directory: Path, binary: str, *clusters: str) -> Iterator[Federation]:
    with ExitStack() as stack:
        Namespace().shell(f"""
            ip link add switch address 02:00:00:00:00:01 type bridge
            ip address add {SUBNET}.1/24 dev switch; ip link set switch up""")
        stack.callback(Namespace().shell, "ip link delete switch")
        federation = Federation(stack, directory, binary, 230, f"{SUBNET}.1:7600")
        federation.apply(
            [resource("Cluster", it, {}) | {"metadata": {"name": it}} for it in clusters]
        )
        yield federation
