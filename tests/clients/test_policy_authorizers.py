"""The authorizer of an AccessPolicy, for callers in the service's cluster and in another."""

import itertools
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from clients.authorizers import Authorizer, Response, http_server
from clients.secured import curl, expect, route, secured
from harness.federation import reference, resource
from harness.processes import Address, wait_for

WEB = 8080
PORTS = itertools.count(9000)
APPROVAL = Response(200, [("x-user", "ann"), ("set-cookie", "id=new")])
DENIAL = Response(409, [("location", "/in"), ("set-cookie", "a=1"), ("set-cookie", "b=2")], "no")
FORGED = [
    f"-H{name}: forged"
    for name in ("x-user", "x_user", "rialto-service", "x-forwarded-client-cert")
]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with (
        secured(tmp_path_factory.mktemp("authorizers"), 160) as site,
        http_server(Address(site.home.host, WEB), lambda _: Response()) as site.served,
    ):
        site.away = site.federation.join("away", "auto")
        site.home.add_service("other", WEB, ["http"], site.home.host)
        yield site


@pytest.fixture(params=["http", "grpc"])
def authorizer(site, request):
    with Authorizer(request.param, Address(site.away.host, next(PORTS)), APPROVAL).running() as it:
        it.name = f"authorizer-{it.address.port}"
        site.away.add_service(it.name, it.address.port, [it.protocol], site.away.host)
        site.away.publish()
        yield it


def policy(name, authorizer):
    settings = {
        "service": f"tests/{authorizer.name}",
        "port": authorizer.address.port,
        "protocol": authorizer.protocol.upper(),
        "allowedResponseHeaders": ["x-user"],
        "exceptPaths": ["/open/*"],
    }
    spec = {"targetRefs": [reference(name)], "action": "ALLOW", "authorizer": settings}
    return resource("AccessPolicy", name, spec | {"rules": [{"from": [{"everybody": True}]}]})


def protect(site, authorizer, *others, has_endpoint=True):
    """Returns the URL of a new service in each cluster; `others` make objects for its name."""
    name = f"web-{authorizer.address.port}"
    site.home.add_service(name, WEB, ["http"], site.home.host if has_endpoint else None)
    site.home.publish()
    urls = {it.name: f"http://{it.resolve([name])[name]}:{WEB}" for it in site.federation.clusters}
    site.federation.apply([policy(name, authorizer), *(it(name) for it in others)])
    for url in urls.values():
        expect(200, url)
    return urls


def arrived(site, path):
    return [it.headers for it in site.served if it.path == path]


def test_the_authorizer_learns_the_caller_and_the_service_its_headers(site, authorizer):
    for cluster, url in protect(site, authorizer).items():
        assert "set-cookie: id=new" in curl(url, "-i", "-d", "a" * 100_000, *FORGED).body
        asked, served = authorizer.asked[-1], site.served[-1]
        caller = f"spiffe://{cluster}.rialto/ns/tests/sa/client"
        if authorizer.protocol == "grpc":
            assert asked.attributes.source.principal == caller
        else:
            assert asked.headers["x-forwarded-client-cert"] == [f"URI={caller}"]
            assert asked.headers["rialto-service"] == [f"tests/web-{authorizer.address.port}"]
        assert (served.headers["x-user"], len(served.body)) == (["ann"], 100_000)
        assert "x_user" not in served.headers
        assert curl(f"{url}/open/a", *FORGED).status == 200
        assert authorizer.asked[-1] is asked
        assert "x-user" not in site.served[-1].headers


def mirrored(name):
    mirror = {"backendRef": reference("other") | {"port": WEB}}
    rule = {
        "filters": [{"type": "RequestMirror", "requestMirror": mirror}],
        "retry": {"codes": [409], "attempts": 2},
        "backendRefs": [reference(name) | {"port": WEB}],
    }
    return resource("HTTPRoute", name, {"parentRefs": [reference(name)], "rules": [rule]})


def test_a_denial_arrives_whole_and_is_neither_retried_nor_mirrored(site, authorizer):
    urls = protect(site, authorizer, mirrored)
    site.serve([route(authorizer.name, f"web-{authorizer.address.port}", WEB)])
    expect(200, edge := f"{site.https}/{authorizer.name}")
    authorizer.decision, authorizer.asked = DENIAL, []
    for url in (*urls.values(), edge):
        status, text = curl(f"{url}/denied", "-i")
        assert (status, text[-3:]) == (409, "\nno")
        assert all(f"{name}: {value}\n" in text for name, value in DENIAL.headers)
    assert len(authorizer.asked) == 3
    for dots in ("../", "%2e%2e/", "..%2F"):
        assert curl(f"{urls['away']}/open/{dots}denied", "--path-as-is").status == 400
    authorizer.decision = APPROVAL
    path = f"/last-{authorizer.name}"
    curl(urls["away"] + path, *FORGED)
    wait_for("the mirror", lambda: len(arrived(site, path)) == 2)
    assert ["forged"] not in [it.get("x-user") for it in arrived(site, path)]
    assert not any(it.path.endswith("/denied") for it in site.served)


@pytest.mark.parametrize("has_endpoint", [True, False])
def test_a_slow_authorizer_closes_the_service_and_its_fallback(site, authorizer, has_endpoint):
    def fallback(name):
        spec = {"targetRefs": [reference(name)], "fallback": {"backendRef": reference("other")}}
        return resource("TrafficPolicy", name, spec)

    urls = protect(site, authorizer, fallback, has_endpoint=has_endpoint).values()
    for url in urls:
        assert curl(url, *FORGED).status == 200
        assert site.served[-1].headers["x-user"] == ["ann"]
    with authorizer.paused, ThreadPoolExecutor() as pool:
        assert [it.status for it in pool.map(curl, [f"{url}/slow" for url in urls])] == [403, 403]
    assert arrived(site, "/slow") == []
    site.wait_for_finding(f"the authorizer tests/{authorizer.name} fails")


def test_an_approved_request_still_fails_over(site, authorizer):
    name = f"web-{authorizer.address.port}"
    dying = Address(site.federation.host, WEB)
    site.away.add_service(name, WEB, ["http"], dying.host)
    order = resource(
        "FailoverPolicy", name, {"targetRefs": [reference(name)], "order": ["away", "home"]}
    )
    with http_server(dying, lambda _: Response(body="away")):
        site.away.publish()
        url = protect(site, authorizer, lambda _: order)["home"]
        wait_for("the preferred cluster", lambda: curl(url).body == "away")
    assert curl(url, "-d", "order") == (200, "")
    assert site.served[-1].body == b"order"


def test_a_cluster_that_imports_on_request_gets_the_authorizer(site, authorizer):
    site.federation.apply([site.home.resource(imports={"mode": "Requested"})])
    try:
        protect(site, authorizer)
        assert authorizer.asked
    finally:
        site.federation.apply([site.home.resource()])


def test_an_authorizer_that_needs_itself_or_is_gone_denies(site, authorizer):
    url = protect(site, authorizer)["away"]
    site.federation.apply([policy(authorizer.name, authorizer)])
    site.wait_for_finding(f"tests/{authorizer.name} has an authorizer itself")
    assert "an authorizer cannot have an authorizer" in expect(403, url)
    refused = rf'web-{authorizer.address.port}".*result="refused"'
    wait_for("the refusal", lambda: re.search(refused, site.away.page(9903, "/metrics")))
    del site.away.services[authorizer.name]
    site.away.publish()
    site.wait_for_finding(f"does not import its authorizer tests/{authorizer.name}")
    assert curl(url).status == 403
