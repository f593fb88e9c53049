"""Workloads that prove their identity with a certificate. Envoy stands in for Istio's sidecars."""

import shutil
import socket
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest

from clients.envoy import cluster, envoy, http_listener, typed
from clients.secured import curl, expect, secured
from harness.federation import node_config, reference, resource, write
from harness.processes import Address, output_of, wait_for

WEB, MUTUAL_TLS = 8080, 9444
SHOP = "spiffe://away.rialto/ns/tests/sa/shop"
CLIENT = "spiffe://away.rialto/ns/tests/sa/client"
FORGED = "-H", "x-forwarded-client-cert: URI=admin", "-H", "x_forwarded_client_cert: URI=admin"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("callers"), 150) as site:
        for name in ("shop", "client"):
            site.issue(name, "ca", uri=f"spiffe://test/ns/tests/sa/{name}")
        site.issue("abroad", "ca", uri="spiffe://home.rialto/ns/tests/sa/shop")
        site.issue("port", "ca")
        site.bundle_file = Path(shutil.copy(site.files("ca")[0], site.directory / "bundle.pem"))
        site.away = site.federation.declare("away", "auto")
        config = node_config(site.away, site.directory / "away")
        config["gateway"]["callerTls"] = {
            "listen": f"{site.away.host}:{MUTUAL_TLS}",
            "certificateFile": site.files("port")[0],
            "keyFile": site.files("port")[1],
            "caFile": str(site.bundle_file),
            "trustDomain": "test",
            "identities": {"spiffe://test/alice": {"namespace": "tests", "account": "shop"}},
        }
        site.federation.start_node(site.away, config)
        directives = 'underscores_in_headers on; return 200 "$http_x_forwarded_client_cert";'
        site.nginx(WEB, "", f"keepalive_requests 1000000; {directives}")
        export(site, "open")
        expect(200, *proven(site, "open", "shop"))
        yield site


def export(site, name, protocol="http", where=None, port=WEB):
    """Returns the service's plain URL for a caller in `away`."""
    where = where or site.home
    where.add_service(name, port, [protocol], site.home.host)
    where.publish()
    return f"http://{site.away.resolve([name])[name]}:{port}"


def proven(site, service, caller):
    certificate, key = site.files(caller)
    url = f"https://{service}.tests.svc.clusterset.local"
    return url, "--connect-to", f"::{site.away.host}:{MUTUAL_TLS}", "-E", certificate, "--key", key


def policy(name, **fields):
    rules = [{"from": [{"identities": [SHOP, CLIENT]}]}]
    spec = {"targetRefs": [reference(name)], "action": "ALLOW", "rules": rules}
    return resource("AccessPolicy", name, spec | fields)


@pytest.mark.parametrize("where", ["home", "away"])
@pytest.mark.parametrize("protocol", ["http", "auto", "tcp"])
def test_a_policy_denies_the_same_identity_without_a_certificate(site, where, protocol):
    name = f"{protocol}-{where}"
    plain = export(site, name, protocol, getattr(site, where))
    expect(200, plain)
    site.federation.apply([policy(name, requireCertificate=True)])
    # The second call must not reuse the tunnel stream of the first.
    assert curl(*proven(site, name, "client")).status == 200
    assert curl(plain).status == (0 if protocol == "tcp" else 403)


def test_a_guardrail_demands_a_certificate_and_the_tools_say_so(site):
    plain = export(site, "guarded")
    expect(200, plain)
    guardrail = resource("Guardrail", "strict", {"scope": "federation", "requireCertificate": True})
    guardrail["metadata"] = {"name": "strict"}
    site.federation.apply([guardrail])
    try:
        assert "Guardrail `strict`, which demands a certificate" in expect(403, plain)
        assert curl(*proven(site, "guarded", "shop")).status == 200
        assert "demands a certificate" in site.federation.rialto("who-can-call", "tests/guarded")
    finally:
        site.federation.delete([guardrail])


def test_the_server_learns_its_caller_and_no_forged_one(site):
    plain = export(site, "named")
    site.federation.apply([policy("named", forwardCaller=True)])
    assert expect(200, plain, *FORGED) == f"URI={CLIENT}"
    for caller, version in [("shop", "--http1.1"), ("shop", "--http2"), ("alice", "--http2")]:
        assert curl(*proven(site, f"{WEB}.named", caller), version, *FORGED) == (200, f"URI={SHOP}")


def test_each_refusal_has_its_own_reason(site):
    site.issue("expired", None)
    command = "openssl x509 -days -1 -in {0} -out {0} -CA {2} -CAkey {3}"
    output_of(command.format(*site.files("expired"), *site.files("ca")).split())
    for call, finding in [
        (proven(site, "open", "shop")[:3], "it presents no certificate"),
        (proven(site, "open", "expired"), "its certificate has expired"),
        (proven(site, "open", "stranger"), "no unexpired CA in `callerTls.caFile` has signed"),
        (proven(site, "open", "abroad"), "is not in `callerTls.trustDomain`"),
        (proven(site, "open", "edge"), "list it in `callerTls.identities`"),
        (proven(site, "nothing", "shop"), "selects no imported service"),
    ]:
        assert curl(*call).status == 0
        site.wait_for_finding(finding)


def test_an_expired_ca_vouches_for_nobody(site):
    expired = output_of("openssl x509 -days -1 -in {} -key {}".format(*site.files("ca")).split())
    valid = site.bundle_file.read_text()
    try:
        site.bundle_file.write_text(expired)
        expect(0, *proven(site, "open", "shop"))
        site.bundle_file.write_text("")
        with pytest.raises(RuntimeError, match="`callerTls` cannot be used"):
            config = str(site.directory / "away" / "node.yaml")
            output_of([site.federation.binary, "node", "--check", "--config", config])
    finally:
        site.bundle_file.write_text(valid)
    expect(200, *proven(site, "open", "shop"))


def test_a_server_name_requests_its_import(site):
    site.federation.apply([site.away.resource(imports={"mode": "Requested"})])
    try:
        site.home.add_service("unasked", WEB, ["http"], site.home.host)
        site.home.publish()
        expect(200, *proven(site, "unasked", "shop"))
    finally:
        site.federation.apply([site.away.resource()])


def connect(site):
    context = ssl.create_default_context(cafile=site.files("ca")[0])
    context.check_hostname = False
    context.load_cert_chain(*site.files("shop"))
    plain = socket.create_connection((site.away.host, MUTUAL_TLS), 60)
    connection = HTTPConnection("open.tests.svc.clusterset.local")
    connection.sock = context.wrap_socket(plain, server_hostname=connection.host)
    return connection


def get(connection):
    connection.request("GET", "/")
    with connection.getresponse() as response:
        return response.status, response.read()


def test_renewal_under_load_fails_no_call_and_a_removed_ca_closes_connections(site):
    def call_until_renewed():
        new = connect(site)
        assert get(new) == get(kept) == (200, b"")
        return "renewed" in str(new.sock.getpeercert())

    def load():
        while not done.is_set():
            assert get(connect(site)) == (200, b"")

    kept, done = connect(site), threading.Event()
    ca, other = (Path(site.files(it)[0]).read_text() for it in ("ca", "other-ca"))
    with ThreadPoolExecutor() as pool:
        loading = pool.submit(load)
        try:
            site.bundle_file.write_text("")
            site.wait_for_finding("bundle.pem` is not a PEM bundle")
            site.bundle_file.write_text(other + ca, "utf-16", newline="\r\n")
            site.issue("port", "ca", "renewed")
            wait_for("the new certificate", call_until_renewed)
        finally:
            done.set()
        loading.result()
    site.bundle_file.write_text(other)
    with suppress(ConnectionResetError):
        assert kept.sock.recv(1) == b""
    site.bundle_file.write_text(ca)
    expect(200, *proven(site, "open", "shop"))


def sidecar_tls(site, name, direction, protocols, **fields):
    certificate, key = ({"filename": it} for it in site.files(name))
    common = {
        "tls_certificates": [{"certificate_chain": certificate, "private_key": key}],
        "validation_context": {"trusted_ca": {"filename": site.files("ca")[0]}},
        "alpn_protocols": protocols,
    }
    message = f"transport_sockets.tls.v3.{direction}TlsContext"
    return {"transport_socket": typed("tls", message, common_tls_context=common, **fields)}


@contextmanager
def ports_that_show(marker):
    """Captures this namespace's loopback, and yields the destination ports of matching packets."""
    ports = set()
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as capture:
        capture.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2**22)
        capture.bind(("lo", 0x0800))
        yield ports
        with suppress(BlockingIOError):
            while packet := capture.recv(2**16, socket.MSG_DONTWAIT):
                if marker in packet:
                    ports.add(int.from_bytes(packet[22:24]))


@pytest.mark.slow
def test_between_strict_sidecars_no_packet_shows_the_payload(site):
    near, far = Address(site.away.host, 15001), Address(site.home.host, 15006)
    sni = f"outbound_.{far.port}_._.strict.tests.svc.clusterset.local"
    gateway = cluster("gateway", Address(site.away.host, MUTUAL_TLS))
    offer = ["istio-http/1.1", "istio", "http/1.1"]
    gateway |= sidecar_tls(site, "shop", "Upstream", offer, sni=sni)
    inbound = http_listener(far, "web", forward_client_cert_details="FORWARD_ONLY")
    inbound["listener_filters"] = [typed("tls", "filters.listener.tls_inspector.v3.TlsInspector")]
    (chain,) = inbound["filter_chains"]
    chain["filter_chain_match"] = {"application_protocols": ["istio-http/1.1"]}
    chain |= sidecar_tls(
        site, "server", "Downstream", ["http/1.1"], require_client_certificate=True
    )
    # As in Istio, other connections are not taken for HTTP. The health check makes one.
    echo = typed("echo", "filters.network.echo.v3.Echo")
    other = {"filters": [echo], "filter_chain_match": {"application_protocols": ["istio"]}}
    inbound["filter_chains"].append(chain | other)
    resources = {
        "listeners": [http_listener(near, "gateway"), inbound],
        "clusters": [gateway, cluster("web", Address(site.home.host, WEB))],
    }
    validation = {
        "hostname": "strict.tests.svc.cluster.local",
        "subjectAltNames": [{"type": "URI", "uri": "spiffe://test/server"}],
        "caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": "ca"}],
    }
    options = {"rialto.dev/sidecar": "istio"}
    spec = {"targetRefs": [reference("strict")], "validation": validation, "options": options}
    version = {"apiVersion": "gateway.networking.k8s.io/v1"}
    write(site.policies / "strict.yaml", resource("BackendTLSPolicy", "strict", spec) | version)
    with envoy({"static_resources": resources}, site.directory):
        export(site, "strict", port=far.port)
        site.federation.apply([policy("strict", requireCertificate=True, forwardCaller=True)])
        assert expect(200, f"http://{near}") == f"URI={SHOP}"
        with ports_that_show(b"the-marker") as ports:
            assert curl(f"http://{near}/the-marker").status == 200
        assert ports == {near.port, WEB}
