"""HTTP/3 at an edge, with aioquic and Chromium."""

import base64
import hashlib
import random
import re
import socket
import subprocess
from contextlib import suppress

import pytest

from clients.http3 import Http3Client
from clients.secured import annotated, curl, expect, route, secured
from clients.test_edge_guards import restart
from harness import programs
from harness.federation import ADMIN_PORTS, reference, resource
from harness.processes import SEED, Address, output_of, wait_for

WEB, RAW = 8080, 8081
BODY = random.Random(SEED).randbytes(2**21)
PAGE = "<script>document.write(performance.getEntries()[0].nextHopProtocol + '!')</script>"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("http3"), 170) as site:
        seen = "$http_x_forwarded_for $http_x_forwarded_proto $http_transfer_encoding"
        site.nginx(
            WEB,
            "",
            f"client_max_body_size 0; location /files {{ root {site.directory}; dav_methods PUT; }}"
            f'location /page {{ default_type text/html; return 200 "{PAGE}"; }}'
            "location /asked { return 401; }"
            f'location / {{ return 200 "{seen}$http_x_forwarded_client_cert"; }}',
        )
        for name, port in {"web": WEB, "closed": WEB, "raw": RAW}.items():
            site.home.add_service(name, port, ["http"], site.home.host)
        site.raw = site.federation.stack.enter_context(socket.create_server((site.home.host, RAW)))
        site.raw.settimeout(60)
        site.home.publish()
        site.address = Address(site.home.host, 443)
        yield site


def serve(site, *routes, http3="true", **tls):
    ready = f"ready-{random.getrandbits(32)}"
    own = [route(it, "web", WEB) for it in (ready, "web", "files", "page")]
    site.serve([*own, route("raw", "raw", RAW), *routes], {"http3": http3}, **tls)
    expect(200, f"{site.http}/{ready}")


def test_it_is_advertised_and_served_only_on_request(site):
    serve(site)
    assert 'alt-svc: h3=":443"' in curl(f"{site.https}/web", "-i").body
    client = Http3Client(site.address)
    assert client.get("/web", {"x-forwarded-for": "10.0.0.1"}).body == b"127.0.0.1 https "
    assert client.get("/nothing").status == 404
    serve(site, http3="false")
    assert "alt-svc" not in curl(f"{site.https}/web", "-i").body
    client.run_until(lambda: client.is_closed)
    wait_for("the port to close", lambda: str(site.address) not in output_of(["ss", "-Hlnu"]))


@pytest.mark.parametrize("headers", [{}, {"content-length": str(len(BODY))}])
def test_bodies_arrive_whole(site, headers):
    serve(site)
    client, path = Http3Client(site.address), f"/files/whole-{len(headers)}"
    stream = client.begin("PUT", path, headers)
    for piece in (BODY[:1], b"", BODY[1:]):
        client.h3.send_data(stream, piece, end_stream=False)
    assert client.finish(stream).status == 201
    assert client.get(path).body == BODY


def test_the_rules_of_route_and_service_hold(site):
    authorizer = {"protocol": "HTTP", "backendRef": {"name": "web", "port": WEB}}
    denial = {"targetRefs": [reference("closed")], "action": "DENY", "rules": [{}]}
    site.federation.apply([resource("AccessPolicy", "closed", denial)])
    serve(
        site,
        annotated(route("office", "web", WEB), {"allowed-clients": "127.0.0.2"}),
        annotated(route("files-small", "web", WEB), {"max-body-size": "1k"}),
        route("asked", "raw", RAW, {"type": "ExternalAuth", "externalAuth": authorizer}),
        route("closed", "closed", WEB),
    )
    client = Http3Client(site.address)
    assert [client.get(it).status for it in ("/office", "/asked", "/closed")] == [403, 401, 403]
    assert Http3Client(site.address, "127.0.0.2").get("/office").status == 200
    assert client.finish(client.begin("PUT", "/files-small/a"), BODY[:1025]).status == 413


def test_a_client_certificate_is_demanded(site):
    validation = {"caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": "ca"}]}
    serve(site, frontend={"default": {"validation": validation}})
    alice, *others = (
        Http3Client(site.address, certificate=it).get("/web")
        for it in (site.files("alice"), site.files("stranger"), None)
    )
    assert alice.body.endswith(b"URI=spiffe://test/alice")
    assert [it.status for it in others] == [0, 0]


def test_a_malformed_stream_ends_only_itself(site):
    serve(site)
    client = Http3Client(site.address)
    huge = client.quic.get_next_available_stream_id()
    client.quic.send_stream_data(huge, b"\x01\xbf\xff\xff\xff")
    cut = client.begin("PUT", "/files/cut")
    client.quic.send_stream_data(cut, b"\x00\x09half", end_stream=True)
    short = client.finish(client.begin("PUT", "/files/cut", {"content-length": "9"}), b"half")
    assert {client.reply(huge).status, client.reply(cut).status, short.status} <= {0, 400}
    assert client.get("/files/cut").status == 404
    assert re.search(r"panics_total 0$", site.home.page(ADMIN_PORTS["edge"], "/metrics"), re.M)


def open_call(site):
    """A request that has reached its server, whose connection is returned too."""
    serve(site)
    client = Http3Client(site.address)
    stream = client.begin("GET", "/raw")
    client.h3.send_data(stream, b"", end_stream=True)
    assert client.get("/web").status == 200
    while True:
        connection, _ = site.raw.accept()
        connection.settimeout(60)
        # A health check sends nothing.
        with suppress(ConnectionResetError):
            if connection.recv(4096):
                return client, stream, connection


def test_a_cancelled_request_closes_the_servers_connection(site):
    client, stream, connection = open_call(site)
    client.quic.stop_stream(stream, 0x10C)
    client.reply(stream)
    assert connection.recv(1) == b""


def test_a_broken_response_does_not_look_complete(site):
    client, stream, connection = open_call(site)
    connection.sendall(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n")
    connection.close()
    assert client.reply(stream).reset == 0x102


def test_a_restarted_edge_resets_the_connections_of_the_killed_one(site):
    serve(site)
    client = Http3Client(site.address)
    assert client.get("/web").status == 200
    site.home.edge_pid = restart(site, "edge", site.home.edge_pid)
    expect(200, f"{site.http}/web")
    assert Http3Client(site.address).get("/web").status == 200
    # aioquic does not act on a stateless reset.
    old = client.quic._peer_cid
    client.socket.settimeout(1)

    def is_reset():
        client.socket.sendto(b"\x40" + old.cid + bytes(100), site.address)
        return client.socket.recv(2**16).endswith(old.stateless_reset_token)

    wait_for("a stateless reset", is_reset)


def test_a_reload_keeps_an_open_request(site):
    client, stream, connection = open_call(site)
    site.home.edge_pid = site.federation.reload(site.home.edge_pid)
    assert Http3Client(site.address).get("/web").status == 200
    # More than the first congestion window, so acknowledgements must reach the old process.
    connection.sendall(b"HTTP/1.1 200 OK\r\n\r\n" + BODY[:100_000])
    connection.close()
    reply = client.reply(stream)
    assert (reply.status, reply.body) == (200, BODY[:100_000])


@pytest.mark.slow
def test_chromium_loads_a_page(site, tmp_path):
    serve(site)
    command = ["openssl", "pkey", "-pubout", "-outform", "DER", "-in", site.files("server")[1]]
    pin = base64.b64encode(hashlib.sha256(subprocess.check_output(command)).digest()).decode()
    browser = [it for it in programs.chromium() if it != "--disable-quic"]
    browser += [f"--user-data-dir={tmp_path}", f"--ignore-certificate-errors-spki-list={pin}"]
    browser += [f"--origin-to-force-quic-on={site.address}", "--dump-dom"]
    assert "h3!" in output_of([*browser, f"{site.https}/page"])
