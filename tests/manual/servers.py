"""Linux machines that have the Debian package's files, and stand-ins for systemd, ssh and sudo."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import yaml

from harness.federation import Federation, Json, kill
from harness.processes import running
from manual.pages import ROOT
from manual.reader import Terminal
from networks.machines import ETC, SUBNET, Machine, switch

CLUSTER = "{apiVersion: rialto.dev/v1alpha1, kind: Cluster, metadata: {name: %s}}"
FIRST_ADDRESS = f"{SUBNET}.10"
# The site's DNS server leads these to the first machine, and knows no other name.
NAMES = ["agent.example.com", "files.example", "orders.example.com", "proxy.example.com"]


def merged(old: Json, new: Json) -> Json:
    nested = (key for key in new if isinstance(new[key], dict) and isinstance(old.get(key), dict))
    return old | new | {key: merged(old[key], new[key]) for key in nested}


class Server(Machine):
    """All terminals have one working directory, which saves copying tokens."""

    def __init__(self, federation: Federation, name: str, number: int) -> None:
        super().__init__(federation, name, number)
        (self.home / "pid").write_text(str(self.pid))
        self.shell(f"""
            ip route add default via {SUBNET}.1
            mkdir -p /run/usr /run/usr-work /run/systemd/system; ln -s {self.home} /run/journal
            mount -t overlay none -o lowerdir=/usr,upperdir=/run/usr,workdir=/run/usr-work /usr
            mkdir -p {ETC} /usr/share/doc/rialto /usr/lib/systemd/system
            touch /usr/bin/rialto; mount --bind {federation.binary} /usr/bin/rialto
            cd {ROOT}/deploy; cp systemd/*.service /usr/lib/systemd/system
            ln -sf {ROOT}/deploy/examples /usr/share/doc/rialto
            id rialto || useradd --system --user-group rialto
            for it in ssh sudo systemctl systemd-run; do
              install {ROOT}/tests/manual/programs/$it.sh /usr/local/bin/$it
            done""")
        environment = {
            "PATH": f"/usr/local/bin:/usr/bin:{os.environ['PATH']}",
            "HOME": str(self.home),
            "MACHINES": str(federation.directory),
        }
        self.terminal = Terminal(federation.directory, environment, self.command())
        self.run, self.wait = self.terminal.run, self.terminal.wait
        self.node.callback(self.kill_processes)

    def kill_processes(self) -> None:
        own = os.readlink(f"/proc/{self.pid}/ns/net")
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if os.readlink(process / "ns/net") == own:
                    kill(int(process.name))

    def load(self, name: str) -> Json:
        loaded: Json = yaml.safe_load(self.file(name).read_text())
        return loaded

    def add_to(self, name: str, settings: Json) -> None:
        """Merges settings into a file of /etc/rialto."""
        aside = self.file(f"{name}.new")
        aside.write_text(yaml.safe_dump(merged(self.load(name), settings)))
        aside.rename(self.file(name))

    def restart_with(self, component: str, settings: Json) -> None:
        self.add_to("node.yaml", {component: settings})
        self.run("systemctl restart rialto-node")
        self.wait("curl -sSf http://127.0.0.1:9903/readyz")

    def add_addresses(self, *addresses: str) -> None:
        self.run("".join(f"ip address add {it} dev lo\n" for it in addresses))

    def export(self, service: str, port: int) -> None:
        """Starts a web server that responds with the machine's name, and lists it."""
        self.serve(port, self.address)
        namespace, name = service.split("/")
        listed: Json = {"namespace": namespace, "name": name, "export": True}
        listed["ports"] = [{"port": port, "protocol": "http"}]
        listed["endpoints"] = [{"address": self.address}]
        self.add_to("fleet.yaml", {"services": [*self.load("fleet.yaml")["services"], listed]})

    def make_certificate(self, path: str, name: str) -> None:
        """Writes PATH.crt and PATH.key."""
        self.run(f"""
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} \
              -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:{name} \
              -out {path}.crt -keyout {path}.key
            chown rialto {path}.key""")

    def trust(self, certificate: str | Path) -> None:
        self.run(f"cat {certificate} >>/etc/ssl/certs/ca-certificates.crt")


class Site:
    def __init__(self, federation: Federation) -> None:
        self.federation = federation
        self.servers: list[Server] = []
        self.first = self.add("gateway-1")

    def add(self, name: str) -> Server:
        self.servers.append(Server(self.federation, name, 10 + len(self.servers)))
        return self.servers[-1]

    def create_token(self, cluster: str) -> None:
        """Creates a Cluster, and writes CLUSTER.token."""
        self.first.run(f"rialto apply -f - <<END\n{CLUSTER % cluster}\nEND")
        self.first.run(f"rialto join token --cluster {cluster} >{cluster}.token")

    def join(self, cluster: str, server: Server, options: str = "") -> Server:
        self.create_token(cluster)
        server.run(f"rialto join machine --token-file {cluster}.token --yes {options}")
        return server


@contextmanager
def running_site(directory: Path) -> Iterator[Site]:
    with switch(directory, os.environ["RIALTO"], "unused") as federation:
        options = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts"]
        options += ["--bind-interfaces", f"--listen-address={SUBNET}.1", "--address=/#/"]
        options += [f"--host-record={name},{FIRST_ADDRESS}" for name in NAMES]
        options += ["--srv-host=_orders._tcp.example.com,orders.example.com,8082"]
        with running(["dnsmasq", *options], directory / "dnsmasq.log"):
            yield Site(federation)
