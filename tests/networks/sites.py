"""Sites in network namespaces, each behind a router that lets no connection in.

site 10.0.0.2 ── 10.0.0.1 router 198.18.N.2 ── this process's namespace, "the internet"

All sites have the same private address, and none is routed to another.
"""

import json
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness.federation import NAMESPACE, Cluster, Federation, Json, node_config, write
from harness.processes import Command, output_of, running, wait_for

CONTROL_PLANE, HUB = "198.51.100.1", "198.51.100.2"
# The only port that the proxy allows.
PORT = 443
PROXY = "http://site:p-1@10.0.0.1:3128"
DOWNLOAD_BYTES = 20_000_000

MASQUERADE = """
table ip site {
  chain out { type nat hook postrouting priority srcnat; oifname "wan" masquerade random; }
  chain in { type filter hook forward priority 0; iifname "wan" ct state new,invalid drop; }
}"""


class Namespace:
    """A network namespace that ends with `stack`; without one, this process's own."""

    def __init__(self, stack: ExitStack | None = None) -> None:
        self.pid = os.getpid()
        if stack:
            holder = running(["unshare", "--net", "sleep", "infinity"], Path(os.devnull))
            self.pid = stack.enter_context(holder).pid
            own = os.readlink("/proc/self/ns/net")
            wait_for("the namespace", lambda: os.readlink(f"/proc/{self.pid}/ns/net") != own)
            self.shell("ip link set lo up")

    def command(self, *words: str | Path) -> Command:
        return ["nsenter", "--target", str(self.pid), "--net", *words]

    def shell(self, script: str, stdin: str = "") -> str:
        return output_of(self.command("sh", "-ec", script), stdin)


def connect_router(stack: ExitStack, site: Namespace, number: int) -> Namespace:
    router = Namespace(stack)
    Namespace().shell(f"""
        ip link add site{number} type veth peer name wan netns {router.pid}
        ip address add 198.18.{number}.1/24 dev site{number}; ip link set site{number} up""")
    router.shell(f"""
        ip link add lan type veth peer name eth0 netns {site.pid}
        ip address add 198.18.{number}.2/24 dev wan; ip link set wan up
        ip address add 10.0.0.1/24 dev lan; ip link set lan up
        ip route add default via 198.18.{number}.1""")
    site.shell("""
        ip address add 10.0.0.2/24 dev eth0; ip link set eth0 up
        ip route add default via 10.0.0.1""")
    return router


class Site:
    """A cluster with one node, which exports the web server `NAME`."""

    def __init__(self, federation: Federation, name: str, network: Namespace) -> None:
        self.federation, self.name, self.network = federation, name, network
        self.router = network
        self.cluster: Cluster = federation.declare(name, "auto")
        self.home = federation.directory / name
        self.config = node_config(self.cluster, self.home)
        self.config["gateway"] |= {"accessLog": "off", "drainTimeMax": "1s"}
        self.environment: list[str] = []
        self.node = federation.stack.enter_context(ExitStack())
        self.cluster.add_service(name, 8080, ["http"], self.cluster.host)
        self.cluster.publish()
        self.start_web_server()

    def start_web_server(self) -> None:
        (self.home / "download").write_bytes(os.urandom(DOWNLOAD_BYTES))
        config = self.home / "nginx.conf"
        config.write_text(f"""
            daemon off; master_process off; user root; pid {self.home}/nginx.pid; events {{}}
            http {{
              access_log off; client_body_temp_path {self.home}; proxy_temp_path {self.home};
              server {{
                listen {self.cluster.host}:8080;
                location = /download {{ root {self.home}; }}
                location / {{ return 200 "{self.name}\\n"; }}
              }}
            }}""")
        nginx = self.network.command("nginx", "-e", "stderr", "-c", config)
        self.federation.stack.enter_context(running(nginx, self.home / "nginx.log"))

    def start(self, workers: int, tunnel: Json) -> None:
        """Starts the node, or restarts it with other settings."""
        self.node.close()
        self.config["gateway"] |= {"workers": workers, "tunnel": tunnel}
        config = write(self.home / "node.yaml", self.config)
        node = ["env", *self.environment, self.federation.binary, "node", "--config", str(config)]
        started = running(self.network.command(*node), self.home / "node.log")
        self.process = self.node.enter_context(started)
        wait_for(f"{self.name} (see {self.home}/node.log)", lambda: self.admin("/readyz"))

    def admin(self, path: str) -> str:
        return self.curl("--fail", f"http://{self.cluster.host}:9903{path}")

    def connections_to(self, other: "Site") -> list[Json]:
        """The gateway's usable connections to the other site."""
        connections = json.loads(self.admin("/debug/snapshot"))["worker"]["connections"]
        return [it for it in connections if other.name in it["peer"] and not it["retired"]]

    def curl(self, *arguments: str) -> str:
        return output_of(self.network.command("curl", "-sS", "--noproxy", "*", *arguments))

    def url_of(self, other: "Site") -> str:
        name = f"{other.name}.{NAMESPACE}.svc.clusterset.local"
        dig = self.network.command("dig", f"@{self.cluster.host}", "-p", "5353", "+short", name)
        return f"http://{wait_for(name, lambda: output_of(dig).strip())}:8080"

    def call(self, other: "Site", count: int = 40) -> list[str]:
        """The responses to calls on connections of their own, which reach every worker."""
        url = f"{self.url_of(other)}/[1-{count}]"
        return self.curl("--header", "Connection: close", url).splitlines()

    def wait_until_served_by(self, other: "Site") -> None:
        def is_served() -> bool:
            return set(self.call(other)) == {other.name}

        wait_for(f"calls from {self.name} to {other.name}", is_served)


@contextmanager
def internet(directory: Path, binary: str) -> Iterator[Federation]:
    """A control plane on the port that proxies allow."""
    addresses = [f"{host}/32 dev lo" for host in (CONTROL_PLANE, HUB)]
    with ExitStack() as stack:
        for address in addresses:
            Namespace().shell(f"ip address add {address}")
            stack.callback(Namespace().shell, f"ip address delete {address}")
        yield Federation(stack, directory, binary, 40, f"{CONTROL_PLANE}:{PORT}")


def behind_nat(federation: Federation, name: str) -> Site:
    site = Site(federation, name, Namespace(federation.stack))
    site.router = connect_router(federation.stack, site.network, len(federation.clusters))
    site.router.shell("echo 1 >/proc/sys/net/ipv4/ip_forward; nft -f -", MASQUERADE)
    return site


def behind_proxy(federation: Federation, name: str) -> Site:
    """Its router forwards nothing, and runs Tinyproxy."""
    site = Site(federation, name, Namespace(federation.stack))
    site.router = connect_router(federation.stack, site.network, len(federation.clusters))
    site.router.shell("echo 0 >/proc/sys/net/ipv4/ip_forward")
    config = site.home / "tinyproxy.conf"
    config.write_text(f"Listen 10.0.0.1\nPort 3128\nConnectPort {PORT}\nBasicAuth site p-1\n")
    proxy = site.router.command("tinyproxy", "-d", "-c", config)
    federation.stack.enter_context(running(proxy, site.home / "tinyproxy.log"))
    site.environment = [f"RIALTO_PROXY={PROXY}"]
    return site
