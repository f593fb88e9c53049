"""Edges as they run on Linux machines: objects and certificates are files."""

import base64
import json
import re
import subprocess
import tarfile

import pytest
import yaml
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from harness.demo import Demo
from harness.federation import reference, resource, write
from harness.processes import output_of, wait_for

pytestmark = pytest.mark.slow

HOST = "shop.example"
EAST, WEST = "10.88.1.11", "10.88.2.11"
# The admin address of east's edge, on its node.
ADMIN = "127.88.1.1:9906"
ISSUER = "https://id.example"


def test_edges_serve_https_through_changes_and_outages(demo: Demo) -> None:
    # The first request after the demo's start succeeds.
    assert "Comedy of Errors" in open_bookstore(demo)
    wait_for("an edge of every Gateway", lambda: "no edge of Gateway" not in demo.printed("check"))

    add_https_listener(demo)
    explain = ["explain", "--gateway", "books/public", f"https://{HOST}:8443/"]
    until_printed(demo, "cannot load the certificate of listener https", *explain)
    install_certificate(demo)
    route_to(demo, "ServiceImport", "missing")
    until_response(demo, EAST, "/about", "status 500")
    until_printed(demo, "port 9080 of ServiceImport books/missing", "check")
    route_to(demo, "ServiceImport", "ratings")
    until_response(demo, EAST, "/about", '"cluster":"vms"', "status 200 by HTTP/2")
    assert request(demo, EAST, "/about", "--http1.1").endswith("status 200 by HTTP/1.1")

    # The client now trusts only the new certificate.
    key = install_certificate(demo)
    until_response(demo, EAST, "/about", "status 200")

    check_tokens(demo)
    check_drain(demo)
    check_that_the_key_stays_local(demo, key)
    # The gateway that the edges have called does not take them for gateways of their clusters.
    log = (demo.folder / "logs/vms.gateway-1.log").read_text()
    peers = [it for it in log.splitlines() if "peer gateway is up" in it]
    assert peers and all("gateway-" in it for it in peers)
    demo.rialto("demo", "kill", "west.edge")
    until_printed(demo, "no edge of Gateway books/public is connected", "check")
    demo.rialto("demo", "start", "west.edge")
    until_response(demo, WEST, "/about", "status 200")
    check_routes_without_a_control_plane(demo)

    def is_served_by_west() -> bool:
        page = open_bookstore(demo)
        return "Comedy of Errors" in page and "east" not in page and "failed" not in page

    demo.rialto("demo", "kill", "east")
    wait_for("the bookstore from west", is_served_by_west)


def check_tokens(demo: Demo) -> None:
    key = Ed25519PrivateKey.generate()
    public = {"kty": "OKP", "crv": "Ed25519", "x": encoded(key.public_key().public_bytes_raw())}
    jwt = {"issuer": ISSUER, "audiences": ["ratings"], "jwks": json.dumps({"keys": [public]})}
    demo.apply_policy("AccessPolicy", "ratings", {"action": "ALLOW", "jwt": jwt, "rules": [{}]})

    def with_token(audience: str) -> str:
        parts = [{"alg": "EdDSA"}, {"iss": ISSUER, "aud": audience, "exp": 4_000_000_000}]
        signed = ".".join(encoded(json.dumps(it).encode()) for it in parts)
        token = f"{signed}.{encoded(key.sign(signed.encode()))}"
        return request(demo, EAST, "/about", "--oauth2-bearer", token)

    # The body names no service and no policy.
    refused = "RIA2017 Unauthorized\nstatus 401 by HTTP/2"
    assert request(demo, EAST, "/about") == with_token("reviews") == refused
    assert "status 200" in with_token("ratings")
    demo.rialto("delete", "accesspolicy", "books/ratings", "--wait")


def check_drain(demo: Demo) -> None:
    """A drained cluster fails its health path, and still serves the clients that arrive."""
    until_response(demo, EAST, "/healthz", "status 200")
    demo.rialto("drain", "east", "--wait")
    until_response(demo, EAST, "/healthz", "status 503")
    until_response(demo, EAST, "/about", "status 200")
    until_response(demo, WEST, "/healthz", "status 200")
    demo.rialto("undrain", "east", "--wait")
    until_response(demo, EAST, "/healthz", "status 200")


def check_that_the_key_stays_local(demo: Demo, key: str) -> None:
    # The first line of base64 ends in the key's secret part, which the second continues.
    secret = key.splitlines()[2]
    backup, archive = demo.directory / "federation.backup", demo.directory / "case.tar.gz"
    demo.rialto("backup", str(backup))
    # A file that is being written may be renamed before it is opened.
    search = ["grep", "-rlF", "--exclude=*.new", "-e", secret, str(backup)]
    stored = [str(demo.folder / it) for it in ("data", "logs")]
    found = subprocess.run([*search, *stored], capture_output=True)
    assert found.returncode == 1, found

    parts = ["--part", ADMIN, "--part", "127.88.1.1:9902"]
    demo.run("east/node", demo.variables["RIALTO"], "support", str(archive), *parts)
    with tarfile.open(archive) as bundle:
        texts = [file.read().decode() for it in bundle if (file := bundle.extractfile(it))]
    assert any("tls.key" in it for it in texts), "the bundle has no page of the edge"
    assert not any(secret in it or "PRIVATE KEY" in it for it in texts)


def check_routes_without_a_control_plane(demo: Demo) -> None:
    for node in ("bridge-1", "bridge-2", "bridge-3"):
        demo.rialto("demo", "kill", node)
    route_to(demo, "Service", "productpage")
    until_response(demo, EAST, "/about", "productpage", '"cluster":"east"')
    series = 'rialto_gateway_requests_total{service="books/productpage.local"'
    wait_for(series, lambda: series in demo.curl("east/node", f"http://{ADMIN}/metrics"))

    route_to(demo, "ServiceImport", "details")
    until_response(demo, EAST, "/about", "details", '"cluster":"east"')
    demo.rialto("demo", "kill", "east.details-1")
    until_response(demo, EAST, "/about", "details", '"cluster":"west"')


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def until_printed(demo: Demo, text: str, *command: str) -> None:
    wait_for(text, lambda: text in demo.printed(*command))


def open_bookstore(demo: Demo) -> str:
    """The page at the URL that the demo has printed, from the host's network."""
    found = re.search(r"^The bookstore.*?^(http://127\S+)", demo.log.read_text(), re.M | re.S)
    assert found
    return output_of(["curl", "--silent", "--max-time", "60", "--noproxy", "*", found[1]])


def request(demo: Demo, edge: str, target: str, *options: str) -> str:
    """The body, status and HTTP version of a response."""
    trust = ["--resolve", f"{HOST}:8443:{edge}", "--cacert", str(demo.directory / "trusted.crt")]
    summary = ["-w", "status %{http_code} by HTTP/%{http_version}"]
    return demo.curl("control", *options, *trust, *summary, f"https://{HOST}:8443{target}")


def until_response(demo: Demo, edge: str, target: str, *expected: str) -> None:
    def attempt() -> bool:
        response = request(demo, edge, target)
        if not all(it in response for it in expected):
            raise RuntimeError(response)
        return True

    wait_for(f"{expected} from {edge}{target}", attempt)


def install_certificate(demo: Demo) -> str:
    """Replaces the listener's certificate, and the one that clients trust. Returns the key."""
    directory, trusted = demo.folder / "settings/tls/books/shop", demo.directory / "trusted.crt"
    directory.mkdir(parents=True, exist_ok=True)
    create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout -"
    names = ["-subj", f"/CN={HOST}", "-addext", f"subjectAltName=DNS:{HOST}"]
    key = output_of([*create.split(), *names, "-out", trusted])
    # As Notepad saves it.
    (directory / "tls.crt").write_text(trusted.read_text(), "utf-8-sig", newline="\r\n")
    (directory / "tls.key").write_text(key)
    return key


def add_https_listener(demo: Demo) -> None:
    file = demo.folder / "settings/edge/gateway.yaml"
    gateway = yaml.safe_load(file.read_text())
    listener = {"name": "https", "port": 8443, "protocol": "HTTPS", "hostname": HOST}
    gateway["spec"]["listeners"].append(listener | {"tls": {"certificateRefs": [{"name": "shop"}]}})
    write(file, gateway)


def route_to(demo: Demo, kind: str, service: str) -> None:
    backend = {"name": service} if kind == "Service" else reference(service)
    spec = {
        "parentRefs": [{"name": "public", "sectionName": "https"}],
        "hostnames": [HOST],
        "rules": [{"backendRefs": [backend | {"port": 9080}]}],
    }
    write(demo.folder / "settings/edge/shop.yaml", resource("HTTPRoute", "shop", spec, "books"))
