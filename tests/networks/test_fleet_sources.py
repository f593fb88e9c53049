"""A fleet whose endpoints come from a real name server, and from workloads that register."""

import json
import os
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.federation import NAMESPACE, Federation, resource
from harness.processes import Command, output_of, running, wait_for
from harness.programs import installed
from networks.fleet import call, check, metric, services, wait_for_response, web_server
from networks.sites import Namespace, Site

pytestmark = pytest.mark.slow

NAME_SERVER, AGENT = "127.90.0.53", "https://127.0.0.1:9907"
TOKEN = "a-token-of-the-tests"


@dataclass
class Fleet:
    site: Site
    # The ports of two web servers.
    blue: int
    green: int

    def restart(self) -> None:
        self.site.start(1, {"listen": f"{self.site.cluster.host}:7443"})

    def command(self, verb: str, service: str, port: int, *options: str) -> Command:
        home = self.site.home
        agent = ["--agent", AGENT, "--ca-file", f"{home}/tls.crt", "--token-file", f"{home}/secret"]
        return [self.site.federation.binary, verb, service, f"--port={port}", *agent, *options]

    def request(self, method: str, path: str, body: str = "", token: str = TOKEN) -> str:
        """The error code, or `ok`."""
        options = ["--cacert", f"{self.site.home}/tls.crt", "--oauth2-bearer", token]
        url = f"{AGENT}/v1/registrations/{path}"
        response = self.site.curl(*options, "-X", method, "--data-binary", body, url)
        return str(json.loads(response).get("code", "ok"))


def write_certificate(home: Path) -> dict[str, str]:
    files = {"certificateFile": f"{home}/tls.crt", "keyFile": f"{home}/tls.key"}
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=agent"
    extensions = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE"
    paths = ["-out", files["certificateFile"], "-keyout", files["keyFile"]]
    output_of([*request.split(), *extensions.split(), *paths])
    return files


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    with ExitStack() as stack:
        federation = Federation(stack, tmp_path_factory.mktemp("fleet"), os.environ["RIALTO"], 90)
        site = Site(federation, "fleet", Namespace())
        (site.home / "secret").write_text(f"\ufeff{TOKEN}\r\n")
        token = {"tokenFile": str(site.home / "secret"), "namespaces": [NAMESPACE]}
        registration = {"tokens": [token], "tls": write_certificate(site.home)}
        discovery = {"nameServers": [f"{NAME_SERVER}:53"], "registration": registration}
        site.config["agent"]["discovery"] = discovery
        fleet = Fleet(site, *(stack.enter_context(web_server(it)) for it in ("blue", "green")))
        fleet.restart()
        yield fleet


def name_server(*records: str) -> Command:
    options = "--keep-in-foreground --conf-file= --no-resolv --no-hosts --pid-file= --user=root"
    listen = ["--bind-interfaces", f"--listen-address={NAME_SERVER}", "--local-ttl=1"]
    dnsmasq = installed("dnsmasq", "dnsmasq-base")
    return [dnsmasq, *options.split(), "--group=root", *listen, "--local=/test/", *records]


def test_names_and_registrations_are_followed_and_outlast_a_restart(fleet: Fleet) -> None:
    site, log = fleet.site, fleet.site.home / "dnsmasq.log"
    host = "--host-record=web.test,127.0.0.1"
    with running(name_server(host, f"--srv-host=_web._tcp.test,web.test,{fleet.blue}"), log):
        for name, endpoint in [("srv", "_web._tcp.test"), ("host", "web.test")]:
            site.cluster.add_service(name, 80, ["http"], None)
            site.cluster.services[name]["ports"][0]["targetPort"] = fleet.green
            site.cluster.services[name]["endpoints"] = [{name: endpoint}]
        site.cluster.publish()
        wait_for_response(site, "srv", "blue")
        wait_for_response(site, "host", "green")

    options = ["--once", "--ttl=1h", "--export", "--service-port=80"]
    output_of(fleet.command("register", f"{NAMESPACE}/kept", fleet.blue, *options))
    # The name server is down now.
    fleet.restart()
    wait_for("the finding", lambda: "its last records stay in service" in check(site))
    for name in ("srv", "kept"):
        wait_for_response(site, name, "blue")
    assert services(site)["kept"]["origin"]["source"] == "registration"

    with running(name_server(host, f"--srv-host=_web._tcp.test,web.test,{fleet.green}"), log):
        output_of(fleet.command("deregister", f"{NAMESPACE}/kept", fleet.blue))
        wait_for("the deregistration", lambda: "kept" not in services(site))
        wait_for_response(site, "srv", "green")


def test_an_instance_stays_while_heartbeats_arrive(fleet: Fleet) -> None:
    site = fleet.site
    options = ["--export", "--service-port=80", "--protocol=http", "--ttl=3s"]
    command = fleet.command("register", f"{NAMESPACE}/beating", fleet.green, *options)
    with running(command, site.home / "register.log"):
        wait_for_response(site, "beating", "green")
        # Registered later with the same TTL, so it expires later unless heartbeats arrive.
        assert fleet.request("PUT", f"{NAMESPACE}/silent/{fleet.blue}", '{"ttl": "3s"}') == "ok"
        wait_for("the expiry", lambda: "expired" in (site.home / "node.log").read_text())
        wait_for("the removal", lambda: "silent" not in services(site))
        assert call(site, "beating") == "green"
    assert metric(site, "source_instances") == 0, "SIGTERM did not deregister"


@pytest.mark.parametrize(
    ("path", "body", "token", "code"),
    [
        (f"{NAMESPACE}/web/80", "", "wrong", "RIA4003"),
        ("other/web/80", "", TOKEN, "RIA4006"),
        (f"{NAMESPACE}/web/127.0.0.2:80", "", TOKEN, "RIA4006"),
        (f"{NAMESPACE}/web", "", TOKEN, "RIA6013"),
        (f"{NAMESPACE}/web/80", '{"tll": "3s"}', TOKEN, "RIA6002"),
        (f"{NAMESPACE}/web/80", "[]", TOKEN, "RIA6003"),
        (f"{NAMESPACE}/web/80", '{"ttl": "48h"}', TOKEN, "RIA6002"),
        pytest.param(f"{NAMESPACE}/web/80", " " * 5000, TOKEN, "RIA6008", id="large"),
    ],
)
def test_a_bad_request_is_refused(
    fleet: Fleet, path: str, body: str, token: str, code: str
) -> None:
    assert fleet.request("PUT", path, body, token) == code


def test_the_cluster_s_export_grants_apply_to_registrations(fleet: Fleet) -> None:
    federation = fleet.site.federation
    spec = {"role": "exporter", "subjects": ["agent:fleet"], "scope": "workspace:other"}
    binding = resource("RoleBinding", "fleet", spec) | {"metadata": {"name": "fleet"}}
    workspace = resource("Workspace", "other", {"namespaces": ["other"]})
    federation.apply([workspace | {"metadata": {"name": "other"}}, binding])
    assert fleet.request("PUT", f"{NAMESPACE}/ungranted/{fleet.blue}", '{"export": true}') == "ok"
    described = wait_for(
        "the service", lambda: federation.rialto("describe", "service", f"{NAMESPACE}/ungranted")
    )
    assert "the export of cluster fleet is refused" in described
    federation.delete([binding])
