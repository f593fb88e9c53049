"""The federation under training: three control plane nodes, five clusters and an edge gateway."""

import json
import os
import subprocess
from pathlib import Path
from typing import NamedTuple

from kit import federation, processes
from kit.cases import edge
from kit.federation import ANY_PORT, Client, Servers

from training import origins

NAMESPACE = "bench"
TUNNEL_PORT, LOSSY_PORT, DNS_PORT, EDGE_PORT = 18443, 18444, 18053, 18480
CATALOG = [f"service-{number}" for number in range(300)]
STOP_SECONDS = 60
LOG_TAIL_CHARACTERS = 2000


class Cluster(NamedTuple):
    name: str
    number: int
    transport: str
    imports: str
    # Services with a port for each protocol.
    exports: list[str]

    @property
    def host(self) -> str:
        return f"127.77.{self.number}.1"


SERVER = Cluster("server", 1, "auto", "Requested", ["plain", "guarded"])
DISTANT = Cluster("distant", 2, "quic", "Requested", ["distant"])
TCP_CALLER = Cluster("tcp-caller", 3, "tcp", "All", [])
QUIC_CALLER = Cluster("quic-caller", 4, "quic", "Requested", [])
AUTO_CALLER = Cluster("auto-caller", 5, "auto", "Requested", [])


def _as_yaml(value: object, indent: str = "") -> str:
    """In block style, as people write it. JSON would train other parts of the parser."""
    if isinstance(value, dict):
        return "".join(
            f"\n{indent}{key}:{_as_yaml(it, indent + '  ')}" for key, it in value.items()
        )
    is_plain = isinstance(value, str) and value and " " not in value
    return f" {value if is_plain else json.dumps(value)}"


class ProfiledServers(Servers):
    """Each role writes its own profile, which a process does only when it exits normally."""

    def __init__(self, binary: Path, directory: Path, profiles: Path) -> None:
        super().__init__(binary, directory)
        self.profiles = profiles
        # The role and configuration file of each running server.
        self.running: dict[processes.Process, tuple[str, Path]] = {}

    def start(self, role: str, name: str, config: object) -> processes.Process:
        path = self.directory / name
        path.write_text(f"# The {role}'s configuration.{_as_yaml(config)}\n")
        return self._start_from(role, path)

    def _start_from(self, role: str, config: Path) -> processes.Process:
        os.environ["LLVM_PROFILE_FILE"] = f"{self.profiles}/{role}-%m.profraw"
        with config.with_suffix(".log").open("a") as log:
            process = self.launch([role, "--log", "info", "--config", str(config)], log)
        os.environ["LLVM_PROFILE_FILE"] = f"{self.profiles}/command-%m.profraw"
        self.running[process] = role, config
        return process

    def restart_gateways_alone(self) -> None:
        """Without agents and control plane, the gateways start from what they have stored."""
        servers = [it for it in self.running.items() if it[1][0] != "dns"]
        for process, _ in reversed(servers):
            self.stop(process)
        for _, (role, config) in servers:
            if role == "gateway":
                self._start_from(role, config)

    def stop(self, process: processes.Process) -> None:
        if process not in self.running:
            return
        _, config = self.running.pop(process)
        process.terminate()
        try:
            process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
        if process.wait() != 0:
            log = config.with_suffix(".log").read_text()[-LOG_TAIL_CHARACTERS:]
            raise SystemExit(f"{log}{process.args!s} ended with status {process.returncode}")


def start(servers: Servers) -> Client:
    origins.start(servers)
    origins.start_lossy_link((DISTANT.host, LOSSY_PORT), (DISTANT.host, TUNNEL_PORT))
    _, admin = federation.start_node(servers)
    for name in ("second", "third"):
        federation.add_node(servers, admin, name)
    for cluster in (SERVER, DISTANT, TCP_CALLER, QUIC_CALLER, AUTO_CALLER):
        _start_cluster(servers, admin, cluster)
    return admin


def _service(name: str, ports: object) -> dict[str, object]:
    return {
        "namespace": NAMESPACE,
        "name": name,
        "export": True,
        "ports": ports,
        "endpoints": [{"address": origins.HOST}],
        "check": {"type": "none"},
    }


def _start_agent(servers: Servers, cluster: Cluster) -> str:
    ports = [{"name": it, "port": port, "protocol": it} for it, port in origins.PORTS.items()]
    services = [_service(name, ports) for name in cluster.exports]
    if cluster != SERVER:
        return federation.start_agent(servers, cluster.name, services)
    http = [it for it in ports if it["name"] == "http"]
    services += [_service(name, http) for name in CATALOG]
    edge_port = {"port": 80, "targetPort": origins.PORTS["http"], "protocol": "http"}
    services.append(_service("origin", [edge_port]) | {"export": False})
    certificates = servers.directory / "certificates"
    processes.require([Path(__file__).parent.with_name("certificates.sh"), certificates])
    routed = [federation.origin_service(f"{cluster.host}:{origins.PORTS['http']}")]
    objects = edge.write_gateway(servers, certificates, EDGE_PORT, routed)
    return federation.start_agent(servers, cluster.name, services, edge=objects)


def _start_cluster(servers: Servers, admin: Client, cluster: Cluster) -> None:
    spec = {"vipRange": f"127.{77 + cluster.number}.0.0/16", "imports": {"mode": cluster.imports}}
    federation.add_cluster(servers, admin, cluster.name, "training", **spec)
    socket = _start_agent(servers, cluster)

    def start_component(role: str, **settings: object) -> None:
        name = f"{cluster.name}-{role}"
        data = str(servers.directory / name)
        common = {"id": role, "dataFolder": data, "agentSocket": socket, "admin": ANY_PORT}
        servers.start(role, f"{name}.yaml", common | settings)

    tunnel = {"listen": f"{cluster.host}:{TUNNEL_PORT}", "carriers": cluster.transport}
    if cluster == DISTANT:
        tunnel["advertise"] = f"{cluster.host}:{LOSSY_PORT}"
    log = {"file": str(servers.directory / "access.log")} if cluster == AUTO_CALLER else "off"
    proxy = {"workers": 2 if cluster == AUTO_CALLER else 1, "accessLog": log, "drainTimeMax": "1s"}
    start_component("gateway", tunnel=tunnel, capture="bind", **proxy)
    start_component("dns", listen=[f"{cluster.host}:{DNS_PORT}"], upstreams=[])
    if cluster == SERVER:
        listener = {"gateway": f"{NAMESPACE}/edge", "addresses": [cluster.host]}
        source = {"source": cluster.host}
        proxy["accessLog"] = "stdout"
        start_component("edge", tunnel=source, handoverTimeMax="0s", **listener, **proxy)
