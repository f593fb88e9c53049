"""A control plane node and agents on loopback, and a client of the REST API."""

import json
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import IO, NamedTuple

from kit import processes

TIMEOUT_SECONDS = 600
ANY_PORT = "127.0.0.1:0"
# The name in the certificate b.crt.
HOST = "gw-b.test"
# The variable that names each row's binary.
BINARIES = {"rialto": "RIALTO_BIN", "rialto-released": "RIALTO_RELEASED"}
# Built once, because it loads the system's CA certificates.
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclass(frozen=True)
class Client:
    """One user of the control plane."""

    binary: Path
    server: str
    token_file: Path

    def run(self, line: str) -> str:
        connection = ["--server", self.server, "--token-file", self.token_file]
        command = [self.binary, *line.split(), *connection, "--timeout", f"{TIMEOUT_SECONDS}s"]
        result = processes.capture(command, timeout=TIMEOUT_SECONDS)
        if result.returncode != 0:
            raise SystemExit(f"{line}: {result.stderr.strip()}")
        return result.stdout

    def request(self, path: str, document: object = None) -> str:
        """A GET, or the PUT of a document."""
        request = urllib.request.Request(
            f"{self.server}/api/v1/{path}",
            data=None if document is None else json.dumps(document).encode(),
            method="GET" if document is None else "PUT",
            headers={
                "Authorization": f"Bearer {self.token_file.read_text().strip()}",
                "Content-Type": "application/json",
            },
        )
        with DIRECT.open(request, timeout=60) as response:
            return str(response.read().decode())

    def put(self, kind: str, name: str, spec: object, namespace: str | None = None) -> None:
        metadata = {"name": name}
        path = f"{kind.lower().replace('policy', 'policie')}s/{name}"
        if namespace:
            metadata["namespace"] = namespace
            path = f"namespaces/{namespace}/{path}"
        document = {"apiVersion": "rialto.dev/v1alpha1", "kind": kind, "metadata": metadata}
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                self.request(path, {**document, "spec": spec})
                return
            except urllib.error.HTTPError as error:
                # On a busy machine a commit can time out.
                if error.code != HTTPStatus.SERVICE_UNAVAILABLE or time.monotonic() > deadline:
                    raise SystemExit(f"PUT {path}: {error.read().decode()}") from error


class Servers(ExitStack):
    """Rialto's servers, which stop when the `with` block ends."""

    def __init__(self, binary: Path, directory: Path) -> None:
        super().__init__()
        self.binary = binary
        self.directory = directory

    def write(self, name: str, content: object) -> str:
        path = self.directory / name
        path.write_text(json.dumps(content))
        return str(path)

    def write_all(self, name: str, documents: Sequence[object]) -> str:
        path = self.directory / name
        path.write_text("\n---\n".join(map(json.dumps, documents)))
        return str(path)

    def start(self, role: str, name: str, config: object) -> processes.Process:
        return self.launch([role, "--log", "error", "--config", self.write(name, config)])

    def launch(self, arguments: list[str], log: IO[str] | None = None) -> processes.Process:
        command = [str(self.binary), *arguments]
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)
        self.enter_context(process)
        self.callback(self.stop, process)
        return process

    def stop(self, process: processes.Process) -> None:
        process.kill()


def start_node(servers: Servers) -> tuple[int, Client]:
    """Returns the node's process id and its administrator."""
    token_file = servers.directory / "admin.token"
    config = {
        **dict.fromkeys(("listen", "rest", "admin"), ANY_PORT),
        "data": str(servers.directory / "node"),
        "adminTokenFile": str(token_file),
    }
    node = servers.start("bridge", "node.yaml", config)
    printed = {}
    for line in node.stdout or ():
        key, _, value = line.strip().partition(" ")
        printed[key] = value
        if key == "ready":
            return node.pid, Client(servers.binary, f"http://{printed['rest']}", token_file)
    raise SystemExit("the control plane node did not start")


def add_node(servers: Servers, admin: Client, name: str) -> int:
    """Returns the process id of a further control plane node."""
    token = servers.directory / f"{name}.token"
    token.write_text(admin.run("join token --member"))
    config = {"id": name, "data": str(servers.directory / name), "joinTokenFile": str(token)}
    addresses = dict.fromkeys(("listen", "rest", "admin"), ANY_PORT)
    node = servers.start("bridge", f"{name}.yaml", config | addresses)
    if "ready\n" not in (node.stdout or ()):
        raise SystemExit(f"the {name} control plane node did not start")
    return node.pid


def add_cluster(servers: Servers, admin: Client, name: str, region: str, **spec: object) -> None:
    """Also writes the join token for `start_agent`."""
    admin.put("Cluster", name, {"region": region} | spec)
    token = admin.run(f"join token --cluster {name} --ttl 1h")
    (servers.directory / f"{name}.token").write_text(token)


class Service(NamedTuple):
    """A service in the namespace `bench`, and the requests that its route matches."""

    name: str
    host: str
    # IP:PORT
    endpoint: str
    path: str = "/"

    def entry(self, protocol: str = "http", port: int = 80) -> dict[str, object]:
        """Its entry in a registry file."""
        address, _, target_port = self.endpoint.rpartition(":")
        return {
            "namespace": "bench",
            "name": self.name,
            "ports": [{"port": port, "targetPort": int(target_port), "protocol": protocol}],
            "check": {"type": "none"},
            "endpoints": [{"address": address}],
        }

    def route(self, backend: Mapping[str, object], **spec: object) -> dict[str, object]:
        rule = {"matches": [{"path": {"value": self.path}}], "backendRefs": [backend]}
        return gateway_object("HTTPRoute", self.name, spec | {"rules": [rule]})


def origin_service(origin: str) -> Service:
    return Service("origin", HOST, origin)


def gateway_object(kind: str, name: str, spec: object, **metadata: object) -> dict[str, object]:
    return {
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": kind,
        "metadata": {"namespace": "bench", "name": name, **metadata},
        "spec": spec,
    }


def start_agent(servers: Servers, name: str, services: Sequence[object], **more: object) -> str:
    """Starts the agent of a cluster and returns its socket. `more` adds to its configuration."""
    registry = servers.write(f"{name}.registry.yaml", {"allowLoopback": True, "services": services})
    socket = str(servers.directory / f"{name}.sock")
    config = {
        **dict.fromkeys(("listen", "admin"), ANY_PORT),
        "dataFolder": str(servers.directory / name),
        "socket": socket,
        "tokenFile": str(servers.directory / f"{name}.token"),
        "registry": {"static": registry},
    }
    servers.start("agent", f"{name}.yaml", config | more)
    return socket
