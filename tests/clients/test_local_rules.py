"""What plans and the service page say about BackendTLSPolicies, edge routes and authorizers."""

import json

import pytest

from clients.secured import annotated, curl, expect, route, secured
from clients.test_edge_guards import rialto
from harness.federation import reference, resource, write
from harness.processes import wait_for

PLAIN, ENCRYPTED = 8080, 8443


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("local-rules"), 230) as site:
        site.nginx(PLAIN, "", "return 200;")
        files = "ssl_certificate {}; ssl_certificate_key {};".format(*site.files("server"))
        site.nginx(ENCRYPTED, "ssl", f"{files} return 200;")
        for name, port in (("web", ENCRYPTED), ("next", PLAIN), ("guard", PLAIN)):
            site.home.add_service(name, port, ["http"], site.home.host)
        site.home.publish()
        bundles = [{"group": "", "kind": "ConfigMap", "name": "ca"}]
        validation = {"hostname": "server.test", "caCertificateRefs": bundles}
        spec = {"targetRefs": [reference("web")], "validation": validation}
        write(site.policies / "web.yaml", resource("BackendTLSPolicy", "web", spec))
        ask = {"protocol": "HTTP", "backendRef": reference("guard") | {"port": PLAIN}}
        shop = route("shop", "web", ENCRYPTED, {"type": "ExternalAuth", "externalAuth": ask})
        shop["spec"]["rules"][0]["backendRefs"] = [reference("web") | {"port": ENCRYPTED}]
        site.serve([annotated(shop, {"max-body-size": "1Mi"})])
        expect(200, f"{site.http}/shop")
        yield site


def wait_for_plan(site, change, text):
    def attempt():
        curl(f"{site.http}/shop")
        output = rialto(site, "plan", "-f", site.federation.file_of([change]))
        if text not in " ".join(output.split()):
            raise RuntimeError(output)
        return True

    wait_for(text, attempt)


def allowing(name, *rules):
    spec = {"targetRefs": [reference(name)], "action": "ALLOW", "rules": rules}
    return resource("AccessPolicy", name, spec)


def test_a_plan_names_calls_that_lose_their_encryption(site):
    rule = {"backendRefs": [reference("next") | {"port": PLAIN}]}
    shift = resource("HTTPRoute", "web", {"parentRefs": [reference("web")], "rules": [rule]})
    text = "BackendTLSPolicy tests/web in home would move to tests/next"
    wait_for_plan(site, shift, text)


def test_a_plan_names_a_route_that_loses_its_authorizer(site):
    text = "HTTPRoute tests/shop in home denies requests while it cannot call tests/guard"
    wait_for_plan(site, allowing("guard"), text)
    assert "/gateway/public" in rialto(site, "suggest", "policy", "tests/guard")


def test_a_plan_names_the_routes_to_a_service_that_opens(site):
    site.federation.apply([allowing("web")])
    text = "(http, https) asks an authorizer, limits the body size"
    wait_for_plan(site, allowing("web", {"from": [{"everybody": True}]}), text)
    site.federation.delete([allowing("web")])


def test_the_service_page_follows_the_clusters_rules(site):
    token = (site.directory / "admin.token").read_text().strip()
    url = f"http://{site.federation.host}:7601/api/v1/views/namespaces/tests/services/web"

    def objects():
        page = json.loads(curl(url, "-H", f"authorization: Bearer {token}").body)
        return [it["object"] for it in page.get("localRules", {}).get("home", {}).get("rules", [])]

    wait_for("both", lambda: objects() == ["BackendTLSPolicy tests/web", "HTTPRoute tests/shop"])
    (site.policies / "web.yaml").unlink()
    wait_for("the route alone", lambda: objects() == ["HTTPRoute tests/shop"])
