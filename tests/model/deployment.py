"""The real processes of a walk, and how each step is done to them."""

import http.client
import json
import shutil
import subprocess
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from harness.federation import ADMIN_PORTS, Cluster, Federation, Json, node_config, write
from harness.processes import PATIENCE_SECONDS, Command, output_of, running, wait_for
from model import documents
from model.credentials import TRUST_DOMAIN, Credentials
from model.features import (
    AWAY,
    GATEWAYS,
    HOME,
    HOSTS,
    RELAYED,
    TARGETS,
    Probe,
    fleet_address_of,
    name_of,
    namespace_of,
)
from model.filters import MODULE_ORIGIN
from model.hosts import Host
from model.machines import machine_of
from model.sessions import BINDING, Sessions
from model.world import SETTINGS, Step, World

BLOCK = 150
API_TOKEN = "pipeline"
QUICK_STOP = {"workers": 1, "handoverTimeMax": "0s", "drainTimeMax": "1s"}
MODULES = {"wasmModules": {"allowedOrigins": [MODULE_ORIGIN]}}
Ended = subprocess.CompletedProcess[str]


def replace_text(path: Path, text: str) -> None:
    if not path.exists() or path.read_text() != text:
        path.parent.mkdir(parents=True, exist_ok=True)
        aside = path.with_suffix(".new")
        aside.write_text(text)
        aside.rename(path)


def service_path(service: str) -> str:
    return f"namespaces/{namespace_of(service)}/services/{name_of(service)}"


class Deployment:
    """A control plane, three clusters and two hosts. Each component of HOME is its own process."""

    def __init__(
        self, stack: ExitStack, directory: Path, binary: str, probes: Sequence[Probe]
    ) -> None:
        self.stack, self.directory, self.binary, self.probes = stack, directory, binary, probes
        self.credentials = Credentials(directory / "credentials")
        self.federation = federation = Federation(stack, directory, binary, BLOCK)
        self.processes = {"bridge": federation.control_plane}
        self.sessions = Sessions(stack, federation, self.credentials)
        self.enable_sign_in()
        # The revision before each write of `World.history`.
        self.revisions: list[str] = []
        home, away = federation.declare(HOME, "auto"), federation.declare(AWAY, "auto")
        relayed = federation.join_by_relay(away, home, self.node_config)
        self.clusters = {HOME: home, AWAY: away, RELAYED: relayed}
        self.machines = {it: machine_of(it) for it in HOSTS}
        self.hosts = {it: Host(federation, self.clusters[it]) for it in HOSTS}
        world = World()
        self.write_files(world)
        for cluster in (home, away):
            self.start_cluster(cluster)
        for cluster in (home, away):
            for component in ADMIN_PORTS:
                federation.wait_until_ready(cluster, component)
        with ThreadPoolExecutor() as pool:
            list(pool.map(Host.issue_token, self.hosts.values()))
        for name in HOSTS:
            self.start(f"{name}/host")
        objects = [documents.document(key, it, {}) for key, it in world.objects.items()]
        objects.append(documents.document("RoleBinding/platform", BINDING, {}))
        federation.rialto("apply", "-f", federation.file_of(objects))
        role = ["--role", "administrator", "--scope", "federation"]
        self.api_token = federation.rialto("token", "create", API_TOKEN, *role).strip()
        self.converge(world)
        self.back_up()

    def enable_sign_in(self) -> None:
        self.federation.nodes[0].configure(oidc=self.sessions.config)
        self.stop("bridge")
        self.start("bridge")
        wait_for("the control plane", lambda: self.federation.rialto("status"))

    def node_config(self, cluster: Cluster, home: Path) -> Json:
        config = node_config(cluster, home)
        config["gateway"] |= MODULES
        config["gateway"]["callerTls"] = {
            "listen": f"{cluster.host}:{documents.CALLER_TLS_PORT}",
            "certificateFile": self.credentials.server[0],
            "keyFile": self.credentials.server[1],
            "caFile": str(self.credentials.ca),
            "trustDomain": TRUST_DOMAIN,
        }
        return config

    def start_cluster(self, cluster: Cluster) -> None:
        home = self.directory / cluster.name
        config = self.node_config(cluster, home)
        if cluster.name == HOME:
            config["agent"]["backendTls"] = {"objects": str(home / "backend-tls")}
        config["gateway"] |= QUICK_STOP
        files = {"objects": str(home / "objects"), "certificates": str(home / "tls")}
        config["agent"]["edge"] = files
        config["agent"]["fleet"] = {"address": fleet_address_of(cluster.name)}
        edge = QUICK_STOP | {
            "id": "edge",
            "gateway": GATEWAYS[cluster.name],
            "dataFolder": str(home / "edge"),
            "agentSocket": str(home / "agent.sock"),
            "addresses": [cluster.host],
            "admin": f"{cluster.host}:{ADMIN_PORTS['edge']}",
        }
        commands = config if cluster.name == HOME else {"node": config}
        for command, settings in (commands | {"edge": edge | MODULES}).items():
            write(home / f"{command}.yaml", settings)
            self.start(f"{cluster.name}/{command}")

    def start(self, name: str) -> None:
        config = ["--config", str(self.directory / f"{name}.yaml")]
        command: Command = [self.binary, name_of(name), *config]
        if name_of(name) == "host":
            command = self.machines[namespace_of(name)].command(self.binary, "node", *config)
        started = running(command, self.directory / f"{name}.log")
        self.processes[name] = self.stack.enter_context(started)
        # Nothing needs draining when the walk is over.
        self.stack.callback(self.processes[name].kill)

    def stop(self, name: str, *, crash: bool = False) -> None:
        if process := self.processes.pop(name, None):
            (process.kill if crash else process.terminate)()
            process.wait(PATIENCE_SECONDS)

    def write_files(self, world: World) -> None:
        for name, cluster in self.clusters.items():
            replace_text(cluster.registry, json.dumps(documents.registry(world, name)))
        for name, host in self.hosts.items():
            replace_text(host.workloads, json.dumps(documents.workloads(world, name)))
        objects = map(json.dumps, documents.backend_tls(world, self.credentials.ca.read_text()))
        replace_text(self.directory / HOME / "backend-tls" / "all.yaml", "\n---\n".join(objects))
        for name in GATEWAYS:
            certificate = self.credentials.certificates[world.setting("certificate", name)]
            for namespace in documents.TEAMS:
                site = self.directory / name / "tls" / namespace / "site"
                replace_text(site / "tls.key", self.credentials.key)
                replace_text(site / "tls.crt", certificate)
            edge = documents.edge_objects(world, name, self.probes, self.credentials.provider)
            objects = map(json.dumps, edge)
            replace_text(self.directory / name / "objects" / "all.yaml", "\n---\n".join(objects))

    def rialto(self, world: World, *arguments: str) -> Ended:
        command = self.sessions.command(*arguments)
        if not world.is_signed_in:
            command += ["--token-file", str(self.directory / "admin.token")]
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS)

    def request(self, path: str, body: Json | None = None, token: str = "") -> tuple[int, Json]:
        token = token or (self.directory / "admin.token").read_text().strip()
        headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
        server = http.client.HTTPConnection(self.federation.host, 7601, timeout=PATIENCE_SECONDS)
        with closing(server):
            method, content = ("POST", json.dumps(body)) if body else ("GET", None)
            server.request(method, f"/api/v1/{path}", content, headers)
            response = server.getresponse()
            return response.status, json.loads(response.read())

    def get(self, path: str) -> Json:
        """An object that does not exist is empty."""
        status, body = self.request(path)
        if status not in (200, 404):
            raise RuntimeError(f"{path}: {body}")
        return body if status == 200 else {}

    def file_of(self, step: Step, before: World) -> str:
        spec = step.value if step.verb == "apply" else before.objects[step.subject]
        found = documents.document(step.subject, spec, self.credentials.provider)
        return self.federation.file_of([found])

    def write(self, step: Step, before: World) -> Ended:
        revision = self.get("status")["revision"]
        if step.verb == "revert":
            ended = self.rialto(before, "revert", self.revisions[-int(step.subject)])
        else:
            ended = self.rialto(before, step.verb, "-f", self.file_of(step, before))
        if ended.returncode == 0:
            self.revisions.append(revision)
        return ended

    def operate(self, step: Step, after: World) -> None:
        """Does a step that is neither a write nor a restore."""
        if step.verb in SETTINGS:
            self.write_files(after)
        elif step.verb == "backup":
            self.back_up()
        elif step.verb == "revoke":
            self.federation.rialto("token", "revoke", API_TOKEN)
        elif step.verb == "revoke-host":
            self.hosts[step.subject].revoke()
        elif step.verb == "rejoin":
            self.hosts[step.subject].issue_token()
        elif step.verb == "login":
            self.sessions.log_in(after.logins)
        elif step.verb == "logout":
            self.sessions.log_out()
        elif step.verb == "lose":
            self.stop(f"{HOME}/agent", crash=True)
        else:
            name = "bridge" if step.subject == "control-plane" else f"{HOME}/{step.subject}"
            self.stop(name)
            self.start(name)
            if step.subject in ADMIN_PORTS:
                live = partial(self.clusters[HOME].page, ADMIN_PORTS[step.subject], "/livez")
                wait_for(name, live)

    def back_up(self) -> None:
        (self.directory / "backup").unlink(missing_ok=True)
        self.federation.rialto("backup", str(self.directory / "backup"))

    def restore(self, step: Step) -> str:
        """Returns what the command printed."""
        self.stop("bridge", crash=True)
        shutil.rmtree(self.directory / "bridge")
        self.revisions.clear()
        command = [self.binary, "restore", str(self.directory / "backup")]
        command += ["--config", str(self.directory / "bridge.yaml")]
        command += ["--new-token"] * (step.subject == "new-token")
        printed = output_of(["sh", "-c", '"$@" 2>&1', "sh", *command])
        self.start("bridge")
        return printed

    def converge(self, world: World, meanwhile: Callable[[], object] = lambda: None) -> None:
        def attempt() -> bool:
            meanwhile()
            return self.has_converged(world)

        wait_for("every component to have the change", attempt)

    def has_converged(self, world: World) -> bool:
        if not all(it.has_converged(world) for it in self.hosts.values()):
            return False
        for target in TARGETS:
            clusters = self.get(service_path(target)).get("status", {}).get("clusters", {})
            if clusters.get(HOME, {}).get("exported", False) != world.is_exported(target):
                return False
        status = self.get("status")
        connected = [
            it
            for it in status["subscribers"]
            if it["role"] != "agent" and it["contact"]["state"] == "Connected"
        ]
        if len(connected) < 2 * len(self.clusters) + len(GATEWAYS):
            return False
        progress = self.get(f"convergence?revision={status['revision']}")
        return bool(progress["acked"] >= len(connected) and not progress.get("missing"))
