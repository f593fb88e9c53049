"""What an edge demands of clients: an address, a size, a certificate, an authorizer's approval."""

import base64
import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from envoy.service.auth.v3 import external_auth_pb2 as auth

from clients.secured import annotated, curl, expect, route, secured
from harness.federation import reference, resource

WEB, HTTP_AUTHORIZER, GRPC_AUTHORIZER, NOBODY = 8080, 8081, 8082, 8083


def check(request, _):
    """An authorizer on the messages that are generated from Envoy's own definitions."""
    http, source = request.attributes.request.http, request.attributes.source
    match http.headers.get("authorization"):
        case "good":
            seen = f"{source.address.socket_address.address} {http.method} {http.path} {http.body}"
            header = {"header": {"key": "x-user", "value": seen.strip()}}
            return auth.CheckResponse(status={"code": 0}, ok_response={"headers": [header]})
        case "empty":
            return auth.CheckResponse()
        case "crash":
            raise RuntimeError
    denial = {"status": {"code": 401}, "body": "sign in"}
    return auth.CheckResponse(status={"code": 16}, denied_response=denial)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("access"), 140) as site:
        site.nginx(
            WEB,
            "",
            f"location /files {{ root {site.directory}; dav_methods PUT; }}"
            'location / { return 200 "$http_x_user$http_x_forwarded_client_cert"; }',
        )
        site.nginx(
            HTTP_AUTHORIZER,
            "",
            'location / { if ($http_authorization = good) { add_header x-user "$request_uri";'
            " add_header set-cookie id=new; return 200; }"
            " if ($http_authorization = nameless) { return 200; }"
            ' if ($http_authorization = crash) { return 500; } return 401 "sign in"; }',
        )
        method = grpc.unary_unary_rpc_method_handler(
            check, auth.CheckRequest.FromString, auth.CheckResponse.SerializeToString
        )
        name = auth.DESCRIPTOR.services_by_name["Authorization"].full_name
        handler = grpc.method_handlers_generic_handler(name, {"Check": method})
        server = grpc.server(ThreadPoolExecutor(), [handler])
        server.add_insecure_port(f"{site.home.host}:{GRPC_AUTHORIZER}")
        server.start()
        ports = {"web": WEB, "http": HTTP_AUTHORIZER, "grpc": GRPC_AUTHORIZER, "down": NOBODY}
        for name, port in ports.items():
            site.home.add_service(
                name, port, ["grpc" if name == "grpc" else "http"], site.home.host
            )
        site.home.publish()
        yield site
        server.stop(None)


def authorized(name, service, port, **options):
    protocol = "GRPC" if service == "grpc" else "HTTP"
    options |= {"protocol": protocol, "backendRef": {"name": service, "port": port}}
    return route(name, "web", WEB, {"type": "ExternalAuth", "externalAuth": options})


def token(value):
    return "-H", f"authorization: {value}", "-H", "x-user: forged"


def test_a_client_must_satisfy_the_gateway_the_listener_and_the_route(site):
    office = annotated(route("office", "web", WEB), {"allowed-clients": "127.0.0.2, 127.0.1.1"})
    settings = {"allowed-clients": "127.0.0.0/24", "denied-clients.https": "127.0.0.2"}
    site.serve([office, route("open", "web", WEB)], settings)
    expect(200, f"{site.https}/open")
    urls = [f"{site.http}/open", f"{site.https}/open", f"{site.http}/office"]
    for client, statuses in {
        "127.0.0.1": [200, 200, 403],
        "127.0.0.2": [200, 403, 200],
        "127.0.1.1": [403, 403, 403],
    }.items():
        options = ["--interface", client, "-H", "x-forwarded-for: 127.0.0.2"]
        assert [curl(url, *options).status for url in urls] == statuses, client
    for path in ("open/../office", "%6fffice", "/office"):
        assert curl(f"{site.http}/{path}", "--path-as-is").status >= 400, path


@pytest.mark.parametrize("settings", [{"allowed-clients": ""}, {"alowed-clients": "10.0.0.1"}])
def test_an_invalid_rule_closes_its_route(site, settings):
    site.serve([route("typo", "web", WEB)])
    expect(200, f"{site.http}/typo")
    site.serve([annotated(route("typo", "web", WEB), settings)])
    expect(500, f"{site.http}/typo")


@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
@pytest.mark.parametrize("framing", ["x-framing: length", "transfer-encoding: chunked"])
def test_a_body_above_the_limit_never_arrives_whole(site, tmp_path, version, framing):
    site.serve([annotated(route("files", "web", WEB), {"max-body-size": "64k"})])
    url, options = f"{site.https}/files/{tmp_path.name}", [version, "-XPUT", "-H", framing, "-d"]
    expect(201, url, *options, "a" * 65536)
    assert curl(url, *options, "b" * 65537).status == 413
    assert curl(url) == (200, "a" * 65536)


def test_only_a_verified_client_certificate_is_forwarded(site):
    def demand(path, ca, mode):
        references = [{"group": "", "kind": "ConfigMap", "name": ca}]
        validation = {"caCertificateRefs": references, "mode": mode}
        site.serve([route(path, "web", WEB)], frontend={"default": {"validation": validation}})
        expect(200, f"{site.http}/{path}")
        return f"{site.https}/{path}"

    alice, stranger = (["-E", a, "--key", b] for a, b in map(site.files, ("alice", "stranger")))
    forged = ["-H", "x-forwarded-client-cert: URI=spiffe://test/admin"]
    url = demand("strict", "ca", "AllowValidOnly")
    described = expect(200, url, *alice, *forged)
    assert described.endswith(';Subject="CN=alice";DNS=alice.test;URI=spiffe://test/alice')
    assert [curl(url, *it).status for it in (forged, stranger)] == [0, 0]
    url = demand("optional", "ca", "AllowInsecureFallback")
    assert [expect(200, url, *it) for it in (alice, forged, stranger)] == [described, "", ""]
    site.issue("other-ca", None, "bob/O=a,CN=admin")
    certificate, key = site.files("other-ca")
    url = demand("self-signed", "other-ca", "AllowValidOnly")
    assert expect(200, url, "-E", certificate, "--key", key).endswith('"O=a%2CCN%3Dadmin,CN=bob"')
    expect(0, demand("missing", "missing", "AllowValidOnly"), *alice)


def test_a_listener_has_its_own_tls_version_and_proxy_protocol(site):
    settings = {"min-tls-version.https": "1.3", "proxy-protocol.http": "true"}
    site.serve([route("own", "web", WEB)], settings | {"trusted-proxies": "127.0.0.1"})
    expect(200, f"{site.https}/own")
    expect(200, f"{site.http}/own", "--haproxy-protocol")
    assert curl(f"{site.https}/own", "--tls-max", "1.2").status == 0
    assert curl(f"{site.http}/own").status == 0


@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
def test_an_http_authorizer_decides_and_names_the_user(site, version):
    http = {"path": "/check", "allowedResponseHeaders": ["X-User"]}
    site.serve([authorized("a", "http", HTTP_AUTHORIZER, http=http)])
    url = f"{site.https}/a?b"
    assert expect(200, url, version, *token("good")) == "/check/a?b"
    assert "set-cookie: id=new" in curl(url, version, "-i", *token("good")).body
    assert curl(url, version, *token("nameless")) == (200, "")
    assert curl(url, version, *token("bad")) == (401, "sign in")
    assert curl(url, version, *token("crash")).status == 403


@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
def test_a_grpc_authorizer_sees_the_client_and_the_body(site, tmp_path, version):
    body = {"forwardBody": {"maxSize": 5}}
    site.serve([authorized(it, "grpc", GRPC_AUTHORIZER, **body) for it in ("g", "files")])
    url, good = f"{site.https}/g?b", [version, *token("good")]
    assert expect(200, url, *good, "-d", "hello") == "127.0.0.1 POST /g?b hello"
    waiting = ["-H", "expect: 100-continue", "--expect100-timeout", "100"]
    assert curl(url, *good, *waiting, "-d", "late") == (200, "127.0.0.1 POST /g?b late")
    assert curl(url, *good, "-d", "hello!").status == 413
    assert curl(url, version, *token("bad")) == (401, "sign in")
    assert [curl(url, version, *token(it)).status for it in ("empty", "crash")] == [403, 403]
    file = f"{site.https}/files/{tmp_path.name}"
    assert curl(file, *good, "-XPUT", "-H", "transfer-encoding: chunked", "-d", "abc").status == 201
    assert curl(file, *good) == (200, "abc")


def test_an_authorizer_that_is_down_or_missing_denies(site):
    site.serve([authorized(it, it, NOBODY) for it in ("down", "missing")])
    assert "RIA2019" in expect(403, f"{site.http}/down", *token("good"))
    expect(500, f"{site.http}/missing", *token("good"))
    site.wait_for_finding("the authorizer tests/down")


def test_the_claims_of_a_cookies_token_replace_the_clients_headers(site, tmp_path):
    def encode(data):
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    def openssl(command):
        return subprocess.check_output(["openssl", *command.split()], cwd=tmp_path)

    def cookie(**claims):
        parts = [{"alg": "EdDSA"}, {"iss": "test", "exp": 2**32} | claims]
        signed = ".".join(encode(json.dumps(it).encode()) for it in parts)
        (tmp_path / "signed").write_text(signed)
        signature = encode(openssl("pkeyutl -sign -rawin -inkey key -in signed"))
        return "-b", f"a=b; id={signed}.{signature}", "-H", "x-user: forged"

    openssl("genpkey -algorithm ed25519 -out key")
    public = encode(openssl("pkey -in key -pubout -outform DER")[-32:])
    jwt = {
        "issuer": "test",
        "allowMissingAudience": True,
        "jwks": json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": public}]}),
        "cookie": "id",
        "claimsToHeaders": [{"claim": "sub", "header": "x-user"}],
    }
    rules = [{"from": [{"everybody": True}]}]
    spec = {"targetRefs": [reference("users")], "action": "ALLOW", "jwt": jwt, "rules": rules}
    site.home.add_service("users", WEB, ["http"], site.home.host)
    site.home.publish()
    site.federation.apply([resource("AccessPolicy", "users", spec)])
    site.serve([route("users", "users", WEB)])
    url = f"{site.http}/users"
    expect(401, url)
    assert expect(200, url, *cookie(sub="alice")) == "alice"
    assert [curl(url, *it) for it in (cookie(), cookie(sub="a\r\nb: c"))] == [(200, "")] * 2
    assert curl(url, *cookie(aud="other")).status == 401
