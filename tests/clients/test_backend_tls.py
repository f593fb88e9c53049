"""BackendTLSPolicy, against nginx servers that demand a client certificate."""

import random

import pytest

from clients.secured import curl, expect, route, secured
from harness.federation import reference, resource, write
from harness.processes import SEED, wait_for

HTTP1, HTTP2, PLAIN = 8443, 8444, 8080


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("tls"), 130) as site:
        directives = (
            "ssl_certificate {}; ssl_certificate_key {};".format(*site.files("server"))
            + f"ssl_client_certificate {site.files('ca')[0]}; ssl_verify_client on;"
            "ssl_protocols TLSv1.2 TLSv1.3; client_max_body_size 0;"
            f"location /files {{ root {site.directory}; dav_methods PUT; }}"
            'location / { return 200 "$ssl_server_name $ssl_client_s_dn"; }'
        )
        site.nginx(HTTP1, "ssl", directives)
        site.nginx(HTTP2, "ssl http2", directives)
        site.nginx(PLAIN, "", "return 200 plain;")
        site.federation.join("away", "auto")
        yield site


def demand_tls(site, name, ca="ca", **validation):
    references = [{"group": "", "kind": "ConfigMap", "name": ca}]
    validation = {"hostname": "server.test", "caCertificateRefs": references} | validation
    spec = {"targetRefs": [reference(name)], "validation": validation}
    version = {"apiVersion": "gateway.networking.k8s.io/v1"}
    write(site.policies / f"{name}.yaml", resource("BackendTLSPolicy", name, spec) | version)


def export(site, name, port, protocol="http", **changes):
    """Returns the service's URL in each cluster."""
    site.home.add_service(name, port, [protocol], site.home.host)
    site.home.services[name] |= changes
    site.home.publish()
    return [f"http://{it.resolve([name])[name]}:{port}" for it in site.federation.clusters]


@pytest.mark.parametrize(("protocol", "port"), [("http", HTTP1), ("http2", HTTP2), ("tcp", HTTP1)])
def test_calls_arrive_whole_and_with_the_gateways_certificate(site, tmp_path, protocol, port):
    demand_tls(site, protocol)
    check = {"type": "tcp", "interval": "1s"}
    body = tmp_path / "body"
    body.write_text(random.Random(SEED).randbytes(2**21).hex())
    for number, url in enumerate(export(site, protocol, port, protocol, check=check)):
        assert expect(200, url) == "server.test CN=gateway"
        file = f"{url}/files/{protocol}-{number}"
        assert curl(file, "-T", body).status == 201
        assert curl(file) == (200, body.read_text())


@pytest.mark.parametrize(
    ("name", "change", "finding"),
    [
        ("issuer", {"ca": "other-ca"}, "no unexpired CA of the policy has signed its certificate"),
        ("name", {"hostname": "other.test"}, "its certificate has none of the policy's names"),
        ("bundle", {"ca": "missing"}, "BackendTLSPolicy tests/bundle"),
    ],
)
def test_a_change_applies_to_pooled_connections_and_check_names_it(site, name, change, finding):
    demand_tls(site, name)
    url, _ = export(site, name, HTTP1)
    expect(200, url)
    demand_tls(site, name, **change)
    wait_for("a failure", lambda: curl(url).status >= 500)
    site.wait_for_finding(finding)


def test_there_is_no_fallback_to_plain_text(site):
    url, remote = export(site, "plain", PLAIN)
    expect(200, remote)
    demand_tls(site, "plain")
    wait_for("a failure", lambda: curl(url).status >= 500)
    site.wait_for_finding("it does not speak TLS")
    (site.policies / "plain.yaml").write_text("kind: [")
    site.wait_for_finding("plain.yaml")
    assert curl(remote).status >= 500
    (site.policies / "plain.yaml").unlink()
    assert expect(200, url) == "plain"


def test_a_health_check_uses_tls_and_a_uri_replaces_the_hostname(site):
    names = [{"type": "URI", "uri": "spiffe://test/server"}]
    demand_tls(site, "uri", hostname="other.test", subjectAltNames=names)
    url, _ = export(site, "uri", HTTP1, check={"type": "http", "path": "/", "interval": "1s"})
    assert expect(200, url) == "other.test CN=gateway"


def test_an_edge_presents_its_own_certificate_and_follows_its_renewal(site):
    demand_tls(site, "behind")
    export(site, "behind", HTTP1)
    site.serve([route("a", "behind", HTTP1)], backend={"clientCertificateRef": {"name": "edge"}})
    assert expect(200, f"{site.http}/a") == "server.test CN=edge"
    site.issue("edge", "ca", "renewed")

    def is_renewed():
        # nginx closes the connection after this request.
        curl(f"{site.http}/a", "-H", f"x-long: {'a' * 9000}")
        return curl(f"{site.http}/a").body == "server.test CN=renewed"

    wait_for("the new certificate", is_renewed)


def test_a_typo_fails_calls_unless_there_is_a_valid_policy_to_keep(site):
    new, _ = export(site, "new", PLAIN)
    expect(200, new)
    demand_tls(site, "new", hostName="server.test")
    wait_for("a failure", lambda: curl(new).status >= 500)
    demand_tls(site, "kept")
    kept, _ = export(site, "kept", HTTP1)
    expect(200, kept)
    demand_tls(site, "kept", hostName="server.test")
    site.wait_for_finding("kept.yaml")
    assert curl(kept).status == 200


def test_a_health_check_reports_its_latest_reason(site):
    demand_tls(site, "late")
    export(site, "late", PLAIN + 1, check={"type": "tcp", "interval": "1s"})
    describe = ["describe", "service", "tests/late"]
    wait_for("a refusal", lambda: "refused" in site.federation.rialto(*describe))
    site.nginx(PLAIN + 1, "", "return 200;")
    wait_for("the new reason", lambda: "speak" in site.federation.rialto(*describe))
