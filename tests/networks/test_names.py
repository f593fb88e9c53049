"""Aliases and external services, for programs that use the system's resolver and are not changed.

The caller is in `hub`. The sites `left` and `right` are behind NAT, and each has a server at
10.0.0.2 that only it can reach.
"""

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.federation import NAMESPACE, Federation, Json, reference, resource
from harness.processes import output_of, running, wait_for
from networks.sites import HUB, PORT, Namespace, Site, behind_nat, internet

OUTBOUND_ONLY = {"listen": "0.0.0.0:9443", "outboundOnly": True}
SERVER = "10.0.0.2"
DATABASE = "orders.db.example.com"
PARTNER = "api.partner.example"
# PostgreSQL does not run as root.
UNPRIVILEGED = ["unshare", "--user", "--map-user=nobody", "--map-group=nogroup"]


def naming(kind: str, name: str, spec: Json) -> Json:
    return resource(kind, name, spec) | {"metadata": {"name": name}}


def external(name: str, host: str, port: Json, **rest: object) -> Json:
    spec = {"service": f"{NAMESPACE}/{name}", "host": host, "ports": [port]}
    return naming("ExternalService", name, spec | rest)


@dataclass
class Estate:
    federation: Federation
    hub: Site
    left: Site
    right: Site

    def run(self, *command: str) -> str:
        """Runs a program in `hub`, with the DNS proxy in its /etc/resolv.conf."""
        resolv_conf = self.hub.home / "resolv.conf"
        resolv_conf.write_text(f"nameserver {self.hub.cluster.host}\n")
        script = f'mount --bind {resolv_conf} /etc/resolv.conf && exec "$@"'
        return output_of(["unshare", "--mount", "sh", "-c", script, "sh", *command]).strip()

    def get(self, host: str) -> str:
        return self.run("curl", "-sS", "--noproxy", "*", "--max-time", "5", f"http://{host}:8080/")

    def dig(self, *query: str) -> str:
        return self.run("dig", "+short", *query)

    def check(self) -> str:
        try:
            return self.federation.rialto("check")
        except RuntimeError as failed:
            return str(failed)


def start_dns(site: Site, address: str, *records: str) -> None:
    options = ["--keep-in-foreground", "--no-resolv", "--no-hosts", "--bind-interfaces"]
    options += ["--conf-file=/dev/null", "--pid-file=", "--user=root", "--group=", "--local=/#/"]
    command = site.network.command("dnsmasq", *options, f"--listen-address={address}", *records)
    site.federation.stack.enter_context(running(command, site.home / "dnsmasq.log"))


@pytest.fixture(scope="module")
def estate(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Estate]:
    with internet(tmp_path_factory.mktemp("names"), os.environ["RIALTO"]) as federation:
        hub = Site(federation, "hub", Namespace())
        start_dns(hub, HUB, "--address=/example.com/192.0.2.1", "--txt-record=web.example.com,old")
        hub.config["dns"]["listen"].append(f"{hub.cluster.host}:53")
        hub.config["dns"]["upstreams"] = [f"{HUB}:53"]
        hub.config["gateway"]["accessLog"] = {"file": str(hub.home / "access.log")}
        hub.start(1, {"listen": f"{HUB}:{PORT}"})
        left, right = behind_nat(federation, "left"), behind_nat(federation, "right")
        start_dns(left, SERVER, f"--host-record={DATABASE},{SERVER}")
        for site in (left, right):
            site.start(1, OUTBOUND_ONLY)
        yield Estate(federation, hub, left, right)


def test_an_alias_takes_over_one_name_and_gives_it_back(estate: Estate) -> None:
    estate.hub.wait_until_served_by(estate.left)
    spec = {"service": f"{NAMESPACE}/left", "hostnames": ["Web.Example.com."], "clusterLocal": True}
    alias = naming("ServiceAlias", "web", spec)
    assert estate.dig("web.example.com") == "192.0.2.1"

    estate.federation.apply([alias])
    assert estate.get("web.example.com") == "left"
    assert estate.get(f"left.{NAMESPACE}.svc.cluster.local") == "left"
    assert estate.dig("web.example.com", "TXT") == ""
    for other in ("www.example.com", "below.web.example.com"):
        assert estate.dig(other) == "192.0.2.1"
    assert "web.example.com" in estate.federation.rialto("describe", "service", f"{NAMESPACE}/left")
    explained = estate.federation.rialto("explain", "--from", "hub", "--to", f"{NAMESPACE}/left")
    assert "web.example.com resolves to the same virtual IP" in explained

    estate.federation.delete([alias])
    assert estate.dig("web.example.com") == "192.0.2.1"


def start_postgres(site: Site) -> Path:
    """Starts a server with a certificate for `DATABASE`, and returns the certificate."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    data, certificate = site.home / "postgres", site.home / "postgres" / "server.crt"
    output_of([*UNPRIVILEGED, programs / "initdb", "--no-sync", "--username=postgres", data])
    request = ["req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={DATABASE}"]
    output_of(["openssl", *request, "-keyout", data / "server.key", "-out", certificate])
    (data / "pg_hba.conf").write_text("hostssl all all all trust\n")
    settings = ["-c", "ssl=on", "-h", SERVER, "-k", "", "-D", str(data)]
    server = site.network.command(*UNPRIVILEGED, programs / "postgres", *settings)
    site.federation.stack.enter_context(running(server, site.home / "postgres.log"))
    return certificate


def test_psql_verifies_an_external_database_by_its_real_name(estate: Estate) -> None:
    certificate = start_postgres(estate.left)
    database = external("db", DATABASE, {"port": 5432}, clusters=["left"], nameServers=[SERVER])
    estate.federation.apply([database])

    def query(host: str) -> str:
        target = f"host={host} user=postgres sslmode=verify-full sslrootcert={certificate}"
        sql = "select host(inet_server_addr()), ssl from pg_stat_ssl where pid = pg_backend_pid()"
        return estate.run("psql", "-XAt", f"{target} connect_timeout=5", "-c", sql)

    assert wait_for("the database", lambda: query(DATABASE)) == f"{SERVER}|t"

    # The server resets most of these connections, after the client has closed them.
    def sessions() -> list[str]:
        lines = (estate.hub.home / "access.log").read_text().splitlines()
        return [line for line in lines if f'"{NAMESPACE}/db"' in line]

    earlier = len(sessions())
    for _ in range(10):
        query(DATABASE)
    wait_for("their log lines", lambda: len(sessions()) >= earlier + 10)
    assert not [line for line in sessions() if "RIA2005" in line]

    with pytest.raises(RuntimeError, match="does not match host name"):
        query(f"db.{NAMESPACE}.svc.clusterset.local")
    wait_for("a good check", lambda: "1 external service, known" in estate.check())

    rules = [{"from": [{"clusters": ["hub"]}]}]
    spec = {"targetRefs": [reference("db")], "action": "DENY", "rules": rules}
    deny = resource("AccessPolicy", "no-hub", spec)
    estate.federation.apply([deny])
    with pytest.raises(RuntimeError, match="connection to server"):
        query(DATABASE)
    estate.federation.delete([deny, database])
    assert estate.dig(DATABASE) == "192.0.2.1"


def test_an_external_service_fails_over_and_survives_a_restart(estate: Estate) -> None:
    for site in (estate.left, estate.right):
        (site.home / "partner").mkdir()
        (site.home / "partner" / "index.html").write_text(site.name)
        options = ["--bind", SERVER, "--directory", str(site.home / "partner"), "8080"]
        server = site.network.command("python3", "-m", "http.server", *options)
        site.federation.stack.enter_context(running(server, site.home / "partner.log"))
    port = {"port": 8080, "appProtocol": "http"}
    partner = external("partner", PARTNER, port, clusters=["left", "right"], addresses=[SERVER])
    order = {"targetRefs": [reference("partner")], "order": ["left", "right"]}
    estate.federation.apply([partner, resource("FailoverPolicy", "partner", order)])
    wait_for("calls through left", lambda: estate.get(PARTNER) == "left")

    estate.left.node.close()
    wait_for("calls through right", lambda: estate.get(PARTNER) == "right")

    def withdrawals() -> int:
        history = estate.federation.rialto("history", "--all", "--limit", "500")
        return history.count(f"left gave up {NAMESPACE}/partner")

    # The agent starts from its stored list, so its first report withdraws nothing.
    estate.left.start(1, OUTBOUND_ONLY)
    wait_for("calls through left again", lambda: estate.get(PARTNER) == "left")
    assert withdrawals() == 0
    estate.federation.delete([partner])
    assert wait_for("the withdrawal", withdrawals) == 1


def test_check_names_a_host_that_does_not_resolve(estate: Estate) -> None:
    options = {"clusters": ["left"], "nameServers": [SERVER]}
    typo = external("typo", "typo.db.example.com", {"port": 5432}, **options)
    estate.federation.apply([typo])
    wait_for("the finding", lambda: "cannot resolve typo.db.example.com" in estate.check())
    estate.federation.delete([typo])
    wait_for("its end", lambda: "typo" not in estate.check())
