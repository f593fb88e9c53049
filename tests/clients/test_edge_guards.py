"""An edge's ListenerSets, rate limits and tokens, and what it does with mistakes in them."""

import base64
import json
import os
import subprocess

import pytest

from clients.secured import annotated, curl, expect, route, secured
from harness.federation import GATEWAY, NAMESPACE, kill, reference, resource, write

WEB = 8080


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("guards"), 220) as site:
        echo = 'location / { return 200 "$http_x_user"; }'
        site.nginx(WEB, "", f"location /keys {{ root {site.directory}; }} {echo}")
        site.home.add_service("web", WEB, ["http"], site.home.host)
        site.home.publish()
        yield site


def openssl(site, command):
    return subprocess.check_output(["openssl", *command.split()], cwd=site.directory)


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def new_keys(site):
    openssl(site, "genpkey -algorithm ed25519 -out key")
    public = encode(openssl(site, "pkey -in key -pubout -outform DER")[-32:])
    return {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": public}]}


def bearer(site, **claims):
    parts = [{"alg": "EdDSA"}, {"iss": "test", "aud": "shop", "exp": 2**32} | claims]
    signed = ".".join(encode(json.dumps(it).encode()) for it in parts)
    (site.directory / "signed").write_text(signed)
    signature = encode(openssl(site, "pkeyutl -sign -rawin -inkey key -in signed"))
    return "-H", f"authorization: Bearer {signed}.{signature}", "-H", "x-user: forged"


def provider(**keys):
    copies = [{"claim": "sub", "header": "x-user"}]
    return json.dumps({"issuer": "test", "audiences": ["shop"], "claimsToHeaders": copies} | keys)


def rialto(site, *arguments):
    """The output of a command that may fail."""
    server, token = f"http://{site.federation.host}:7601", site.directory / "admin.token"
    command = [site.federation.binary, *arguments, "--server", server, "--token-file", token]
    return subprocess.run(command, capture_output=True, encoding="utf-8").stdout


def explain(site, url):
    return " ".join(rialto(site, "explain", "--gateway", f"{NAMESPACE}/{GATEWAY}", url).split())


def restart(site, command, pid, **changes):
    kill(pid)
    os.waitpid(pid, 0)
    config = json.loads((site.directory / "home" / f"{command}.yaml").read_text())
    return site.federation.start(site.home, command, config | changes)


def test_a_listener_set_has_its_own_certificate_and_the_gateways_restrictions(site):
    def https(secret, hostname):
        tls = {"certificateRefs": [{"name": secret}]}
        routes = {"namespaces": {"from": "All"}}
        listener = {"name": "https", "port": 443, "protocol": "HTTPS", "hostname": hostname}
        return [listener | {"tls": tls, "allowedRoutes": routes}]

    def allow(namespaces):
        spec = {
            "listeners": https("server", "*.test"),
            "allowedListeners": {"namespaces": {"from": namespaces}},
        }
        gateway = annotated(
            resource("Gateway", GATEWAY, spec), {"denied-clients.https": "127.0.0.2"}
        )
        aside = site.directory / "objects.yaml"
        aside.write_text("\n---\n".join(json.dumps(it) for it in (gateway, team, blog)))
        aside.rename(site.objects / aside.name)

    site.issue("blog", "ca")
    (site.certificates.parent / "team").mkdir()
    (site.certificates / "blog").rename(site.certificates.parent / "team" / "blog")
    spec = {
        "parentRef": {"name": GATEWAY, "namespace": NAMESPACE},
        "listeners": https("blog", "blog.test"),
    }
    team = annotated(resource("ListenerSet", "blog", spec, "team"), {"denied-clients": "127.0.0.3"})
    blog = route("blog", "web", WEB)
    blog["spec"]["parentRefs"] = [{"kind": "ListenerSet", "name": "blog", "namespace": "team"}]
    request = ["https://blog.test/blog", "--resolve", f"blog.test:443:{site.home.host}"]

    allow("All")
    expect(200, *request, "--no-insecure", "--cacert", site.files("ca")[0])
    assert [curl(*request, "--interface", f"127.0.0.{it}").status for it in (2, 3)] == [403, 403]
    assert "listener team/blog/https" in explain(site, request[0])
    allow("Same")
    expect(404, *request)
    site.wait_for_finding("allows no ListenerSet of namespace team")


def test_a_listener_and_a_route_have_their_own_rate_limits(site):
    def statuses(url):
        return {curl(url).status for _ in range(8)}

    slow = annotated(route("slow", "web", WEB), {"requests-per-second-per-address": "1"})
    site.serve([slow, route("fast", "web", WEB)], {"requests-per-second.https": "1"})
    expect(200, f"{site.http}/fast")
    assert statuses(f"{site.http}/slow") == {200, 429}
    assert curl(f"{site.http}/slow", "--interface", "127.0.0.2").status == 200
    assert statuses(f"{site.http}/fast") == {200}
    assert "retry-after: 1" in expect(429, f"{site.https}/fast", "-i")
    explained = explain(site, f"{site.https}/slow")
    assert "each address may send 1" in explained
    assert "all clients together may send 1" in explained


@pytest.mark.parametrize("scope", ["gateway", "listener", "route"])
def test_a_request_needs_a_token(site, scope):
    jwt = provider(jwks=json.dumps(new_keys(site)))
    modifier = {"set": [{"name": "x-user", "value": "from-the-route"}]}
    guarded = route(
        scope, "web", WEB, {"type": "RequestHeaderModifier", "requestHeaderModifier": modifier}
    )
    if scope == "route":
        site.serve([annotated(guarded, {"jwt": jwt})])
    else:
        site.serve([guarded], {"jwt" if scope == "gateway" else "jwt.https": jwt})
    url = f"{site.https}/{scope}"
    assert "www-authenticate: Bearer" in expect(401, url, "-i")
    for version in ("--http1.1", "--http2"):
        assert curl(url, version, *bearer(site, sub="alice")) == (200, "alice")
    assert curl(url, *bearer(site)) == (200, "")
    assert [curl(url, *bearer(site, **it)).status for it in ({"aud": "b"}, {"exp": 1})] == [401] * 2
    assert curl(f"{site.http}/{scope}").status == (200 if scope == "listener" else 401)
    assert "needs a token of test" in explain(site, url)
    new_keys(site)
    assert curl(url, *bearer(site)).status == 401


def test_keys_come_only_from_an_allowed_origin_and_may_rotate(site):
    origin, url = f"http://{site.home.host}:{WEB}", f"{site.http}/fetched"
    write(site.directory / "keys", new_keys(site))
    site.serve([route("fetched", "web", WEB)], {"jwt": provider(jwksUri=f"{origin}/keys")})
    expect(401, url, *bearer(site))
    site.wait_for_finding("`jwks.allowedOrigins` does not allow it")
    site.home.edge_pid = restart(
        site, "edge", site.home.edge_pid, jwks={"allowedOrigins": [origin]}
    )
    expect(200, url, *bearer(site))
    write(site.directory / "keys", new_keys(site))
    expect(200, url, *bearer(site))


def test_an_invalid_restriction_closes_its_listener_or_the_gateway(site):
    routes = [route("typo", "web", WEB)]
    site.serve(routes)
    expect(200, f"{site.https}/typo")
    site.serve(routes, {"allowed-clients.https": "127.0.0/8"})
    expect(403, f"{site.https}/typo")
    assert curl(f"{site.http}/typo").status == 200
    site.serve(routes, {"allowed-clients": "127.0.0/8"})
    expect(403, f"{site.http}/typo")
    site.wait_for_finding("the Gateway refuses all clients")


def test_an_unknown_setting_keeps_the_last_valid_ones(site):
    site.serve([route("known", "web", WEB)], {"health-path": "/up"})
    expect(200, f"{site.http}/known")
    site.serve([route("unknown", "web", WEB)], {"helth-path": "/up"})
    expect(200, f"{site.http}/unknown")
    assert curl(f"{site.http}/up").status == 200
    site.wait_for_finding("the last valid value stays in use")


def test_check_and_explain_name_routes_that_serve_nobody(site):
    authorizer = {"protocol": "HTTP", "backendRef": reference("absent") | {"port": 80}}
    guarded = route("guarded", "web", WEB, {"type": "ExternalAuth", "externalAuth": authorizer})
    site.serve([guarded, annotated(route("broken", "web", WEB), {"jwt": "yes"})])
    expect(500, f"{site.http}/broken")
    assert "does not import the authorizer tests/absent" in explain(site, f"{site.http}/guarded")
    for text in ("HTTPRoute tests/broken", "ServiceImport tests/absent"):
        site.wait_for_finding(text)
        lines = [it for it in rialto(site, "check").splitlines() if text in it]
        assert "✕" in lines[0], lines


def test_a_session_cookie_from_https_is_secure(site):
    backends = [reference("web") | {"port": WEB}]
    rule = {"backendRefs": backends, "sessionPersistence": {"type": "Cookie"}}
    spec = {"parentRefs": [reference("web")], "rules": [rule]}
    site.federation.apply([resource("HTTPRoute", "sessions", spec)])
    sticky = route("sticky", "web", WEB)
    sticky["spec"]["rules"][0]["backendRefs"] = backends
    site.serve([sticky])
    assert "; HttpOnly; Secure\n" in expect(200, f"{site.https}/sticky", "-i")
    assert "; HttpOnly\n" in expect(200, f"{site.http}/sticky", "-i")


def test_check_names_a_client_certificate_of_version_1(site):
    (ca, ca_key), (_, key) = site.files("ca"), site.files("alice")
    # OpenSSL writes version 1 by default until 3.1, and later only on request.
    has_flag = b"-x509v1" in subprocess.run(["openssl", "req", "-help"], capture_output=True).stderr
    command = f"req -new -config /dev/null -subj /CN=old -key {key} -CA {ca} -CAkey {ca_key}"
    openssl(site, f"{command} -out old.crt {'-x509v1' if has_flag else ''}")
    validation = {"caCertificateRefs": [{"kind": "ConfigMap", "name": "ca"}]}
    site.serve([route("old", "web", WEB)], frontend={"default": {"validation": validation}})
    expect(200, f"{site.http}/old")
    assert curl(f"{site.https}/old", "-E", site.directory / "old.crt", "--key", key).status == 0
    site.wait_for_finding("X.509 version 1 on port 443")


def test_routes_change_although_the_agent_started_with_a_bad_tls_policy(site):
    site.serve([route("before", "web", WEB)])
    expect(200, f"{site.http}/before")
    (site.policies / "bad.yaml").write_text("kind: [")
    site.home.pid = restart(site, "node", site.home.pid)
    site.serve([route("after", "web", WEB)])
    expect(200, f"{site.http}/after")
    assert curl(f"{site.http}/before").status == 404
    (site.policies / "bad.yaml").unlink()
