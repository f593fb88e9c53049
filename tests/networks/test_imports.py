"""Clusters that import services on demand, and open tunnels on first use.

`shop` calls; `books` and `films` each export a web server under their own name.
"""

import json
import os
import signal
import socket
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from harness.federation import NAMESPACE, Federation, reference, resource
from harness.processes import output_of, wait_for
from networks.sites import Namespace, Site, internet

pytestmark = pytest.mark.slow

REQUESTED = {"mode": "Requested", "idleTimeout": "5s"}


@dataclass
class Estate:
    federation: Federation
    shop: Site
    books: Site
    films: Site

    def dig(self, service: str, *options: str) -> str:
        """One query, as a client makes it that does not try again."""
        name = f"{service}{'.' if service else ''}{NAMESPACE}.svc.clusterset.local"
        server = [f"@{self.shop.cluster.host}", "-p", "5353", "+tries=1"]
        return output_of(["dig", *server, *options, name]).strip()

    def first_call(self, service: str) -> str:
        return self.shop.curl(f"http://{self.dig(service, '+short')}:8080/").strip()

    def imported(self) -> set[str]:
        services = json.loads(self.shop.cluster.page(9904, "/debug/snapshot"))["services"]
        return {it["name"].removeprefix(f"{NAMESPACE}/") for it in services}

    def check(self) -> str:
        try:
            return self.federation.rialto("check")
        except RuntimeError as failed:
            return str(failed)


@pytest.fixture
def estate(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Estate]:
    with internet(tmp_path_factory.mktemp("imports"), os.environ["RIALTO"]) as federation:
        sites = [Site(federation, name, Namespace()) for name in ("shop", "books", "films")]
        federation.apply([site.cluster.resource(imports=REQUESTED) for site in sites])
        for site in sites:
            site.start(1, {"listen": f"{site.cluster.host}:7443"})
        estate = Estate(federation, *sites)
        gateways = ["get", "clusters", "-o", "json"]
        wait_for("the gateways", lambda: federation.rialto(*gateways).count(":7443") == len(sites))
        wait_for("the DNS proxy", lambda: estate.imported() == {"shop"})
        yield estate


def test_the_first_lookup_imports_a_service_and_the_first_call_opens_its_tunnel(
    estate: Estate,
) -> None:
    shop, books, films = estate.shop, estate.books, estate.films
    assert shop.connections_to(books) == []
    assert "NOERROR" in estate.dig("")
    assert "NXDOMAIN" in estate.dig("missing")

    assert estate.first_call("books") == "books"
    assert set(shop.call(books)) == {"books"}
    assert estate.imported() == {"shop", "books"}
    assert shop.connections_to(films) == []
    assert "no gateway of" not in estate.check()

    rules = [{"backendRefs": [reference("films") | {"port": 8080}]}]
    route = resource("HTTPRoute", "books", {"parentRefs": [reference("books")], "rules": rules})
    estate.federation.apply([route])
    assert set(shop.call(books)) == {"films"}
    assert estate.first_call("films") == "films"


@pytest.mark.parametrize("protocol", ["tcp", "http"])
def test_an_unused_import_expires_but_not_one_with_an_idle_connection(
    estate: Estate, protocol: str
) -> None:
    estate.books.cluster.add_service("db", 8080, [protocol], estate.books.cluster.host)
    estate.books.cluster.publish()
    address = wait_for("the new service", lambda: estate.dig("db", "+short"))
    with socket.create_connection((address, 8080)) as connection:
        request = b"GET / HTTP/1.1\r\nHost: db\r\n\r\n"
        connection.sendall(request)
        assert connection.recv(1024).endswith(b"books\n")
        assert estate.first_call("films") == "films"
        wait_for("the expiry of films", lambda: "films" not in estate.imported())
        assert "db" in estate.imported()
        connection.sendall(request)
        assert connection.recv(1024).startswith(b"HTTP/1.1 200")
    wait_for("the tunnel to close", lambda: not estate.shop.connections_to(estate.films))
    assert "peer gateway is down" not in (estate.shop.home / "node.log").read_text()
    assert "no gateway of" not in estate.check()
    assert estate.first_call("films") == "films"


def test_without_the_control_plane_imports_work_and_a_first_lookup_fails(estate: Estate) -> None:
    assert estate.first_call("books") == "books"
    estate.federation.control_plane.send_signal(signal.SIGSTOP)
    try:
        assert "SERVFAIL" in estate.dig("films", "+time=10")
        assert estate.first_call("books") == "books"
    finally:
        estate.federation.control_plane.send_signal(signal.SIGCONT)
    assert wait_for("the import", lambda: estate.first_call("films")) == "films"


def test_check_reports_a_tunnel_that_is_needed_and_cannot_be_opened(estate: Estate) -> None:
    rule = f"ip daddr {estate.books.cluster.host} th dport 7443 drop"
    table = f"table ip cut {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}"
    Namespace().shell("nft -f -", table)
    try:

        def is_reported() -> bool:
            assert estate.first_call("books") != "books"
            return "allow UDP or TCP from shop to books" in estate.check()

        wait_for("the failure in `check`", is_reported)
    finally:
        Namespace().shell("nft delete table ip cut")
    estate.shop.wait_until_served_by(estate.books)


def test_a_cluster_imports_only_what_it_may_call(estate: Estate) -> None:
    only_films = [{"from": [{"clusters": ["films"]}]}]
    spec = {"targetRefs": [reference("books")], "action": "ALLOW", "rules": only_films}
    policy = resource("AccessPolicy", "books", spec)
    estate.federation.apply([policy, estate.shop.cluster.resource(imports={"mode": "Allowed"})])
    assert estate.imported() == {"shop", "films"}
    assert "NXDOMAIN" in estate.dig("books")
    assert estate.first_call("films") == "films"

    estate.federation.delete([policy])
    assert estate.first_call("books") == "books"
