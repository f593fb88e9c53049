"""A cluster with an edge, certificates from OpenSSL, nginx as the server and curl."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from harness import programs
from harness.federation import GATEWAY, NAMESPACE, Federation, Json, node_config, resource, write
from harness.processes import Address, accepts, output_of, running, wait_for


class Reply(NamedTuple):
    status: int  # 0 without a response
    body: str


def curl(url: str, *options: str | Path) -> Reply:
    command = ["curl", "-sk", "--noproxy", "*", "-m", "60", "-w", "%{http_code}", *options, url]
    output = subprocess.run(command, capture_output=True, encoding="utf-8").stdout
    return Reply(int(output[-3:]), output[:-3])


def expect(status: int, url: str, *options: str | Path) -> str:
    """Waits for a status, and returns the body that came with it."""

    def attempt() -> Reply:
        reply = curl(url, *options)
        if reply.status != status:
            raise RuntimeError(reply)
        return reply

    return wait_for(f"status {status} from {url}", attempt).body


def annotated(target: Json, settings: dict[str, str]) -> Json:
    annotations = {f"edge.rialto.dev/{key}": value for key, value in settings.items()}
    return target | {"metadata": target["metadata"] | {"annotations": annotations}}


def route(name: str, service: str, port: int, *filters: Json) -> Json:
    """Leads `/NAME` to a Service."""
    rule = {
        "matches": [{"path": {"value": f"/{name}"}}],
        "filters": filters,
        "backendRefs": [{"name": service, "port": port}],
    }
    return resource("HTTPRoute", name, {"parentRefs": [{"name": GATEWAY}], "rules": [rule]})


class Secured:
    def __init__(self, federation: Federation) -> None:
        self.federation = federation
        self.directory = federation.directory
        self.certificates = self.directory / "certificates" / NAMESPACE
        for name in ("ca", "other-ca"):
            self.issue(name, None)
        for name in ("server", "gateway", "edge", "alice"):
            self.issue(name, "ca")
        self.issue("stranger", "other-ca")
        self.home = federation.declare("home", "auto")
        self.objects, self.policies = (self.directory / "home" / it for it in ("objects", "tls"))
        self.objects.mkdir()
        self.policies.mkdir()
        config = node_config(self.home, self.directory / "home")
        files = dict(zip(("certificateFile", "keyFile"), self.files("gateway"), strict=True))
        config["agent"] |= {
            "edge": {"objects": str(self.objects), "certificates": str(self.certificates.parent)},
            "backendTls": {"objects": str(self.policies), "clientCertificate": files},
        }
        federation.start_node(self.home, config)
        self.http, self.https = f"http://{self.home.host}:80", f"https://{self.home.host}:443"
        federation.start_edge(self.home, [{"name": "http", "port": 80, "protocol": "HTTP"}], [])

    def files(self, name: str) -> tuple[str, str]:
        return f"{self.certificates / name}/tls.crt", f"{self.certificates / name}/tls.key"

    def issue(self, name: str, issuer: str | None, subject: str = "", uri: str = "") -> None:
        (self.certificates / name).mkdir(parents=True, exist_ok=True)
        certificate, key = self.files(name)
        command = (
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
            f" -subj /CN={subject or name} -out {certificate} -keyout {key}"
        )
        if issuer:
            uri = uri or f"spiffe://test/{name}"
            command += " -CA {} -CAkey {}".format(*self.files(issuer))
            command += " -addext basicConstraints=CA:FALSE"
            command += f" -addext subjectAltName=DNS:{name}.test,URI:{uri}"
        output_of(command.split())

    def bundle(self, name: str) -> Json:
        """A ConfigMap with a CA's certificate, as Windows saves it."""
        text = Path(self.files(name)[0]).read_text().replace("\n", "\r\n")
        metadata = {"namespace": NAMESPACE, "name": name}
        data = {"ca.crt": f"\ufeff{text}"}
        return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}

    def serve(self, routes: list[Json], settings: Json | None = None, **tls: Json) -> None:
        """Replaces the Gateway and its routes."""
        secret = {"certificateRefs": [{"name": "server"}]}
        listeners = [
            {"name": "http", "port": 80, "protocol": "HTTP"},
            {"name": "https", "port": 443, "protocol": "HTTPS", "tls": secret},
        ]
        spec = {"gatewayClassName": "rialto", "listeners": listeners, "tls": tls}
        gateway = annotated(resource("Gateway", GATEWAY, spec), settings or {})
        objects = [gateway, self.bundle("ca"), self.bundle("other-ca"), *routes]
        aside = self.directory / "objects.yaml"
        aside.write_text("\n---\n".join(json.dumps(it) for it in objects))
        aside.rename(self.objects / aside.name)

    def nginx(self, port: int, options: str, directives: str) -> None:
        """Starts a server on the cluster's host."""
        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        temporary = "".join(f"{it}_temp_path {self.directory}/{it};" for it in kinds)
        config = self.directory / f"nginx-{port}.conf"
        config.write_text(
            f"daemon off; master_process off; user root; pid {config}.pid; events {{}}"
            f" http {{ access_log off; create_full_put_path on; {temporary}"
            f" server {{ listen {self.home.host}:{port} {options}; {directives} }} }}"
        )
        command = [programs.installed("nginx", "nginx-light"), "-e", "stderr", "-c", str(config)]
        self.federation.stack.enter_context(running(command, config.with_suffix(".log")))
        wait_for("nginx", lambda: accepts(Address(self.home.host, port)))

    def wait_for_finding(self, text: str) -> None:
        server, token = f"http://{self.federation.host}:7601", self.directory / "admin.token"
        command = [self.federation.binary, "check", "--server", server, "--token-file", str(token)]

        def attempt() -> bool:
            output = subprocess.run(command, capture_output=True, encoding="utf-8").stdout
            if text not in " ".join(output.split()):
                raise RuntimeError(output)
            return True

        wait_for(f"the finding `{text}`", attempt)


@contextmanager
def secured(directory: Path, block: int) -> Iterator[Secured]:
    with ExitStack() as stack:
        site = Secured(Federation(stack, directory, os.environ["RIALTO"], block))
        for name in ("ca", "other-ca"):
            write(site.policies / f"{name}.yaml", site.bundle(name))
        yield site
