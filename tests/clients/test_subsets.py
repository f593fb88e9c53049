"""Subsets of one service, called from its own cluster, from another one and from an edge."""

import json
from contextlib import contextmanager

import pytest

from clients.secured import curl, expect, route, secured
from clients.test_edge_guards import explain, rialto
from clients.test_tap import calls_of, tap
from harness.federation import GATEWAY, reference, resource, write
from harness.processes import output_of, wait_for

PORT = 80
TARGETS = {"v1": 8081, "v2": 8082}
JASON = ("-H", "end-user: jason")


def subset(version):
    spec = {"service": "reviews", "labels": {"version": version}}
    return resource("ServiceSubset", f"reviews-{version}", spec)


def list_endpoints(site, **labels):
    """`labels` has the label of each server."""
    site.home.add_service("reviews", PORT, ["http"], site.home.host)
    site.home.services["reviews"]["endpoints"] = [
        {"address": site.home.host, "ports": {PORT: TARGETS[it]}, "labels": {"version": label}}
        for it, label in labels.items()
    ]
    site.home.publish()


def policy(kind, **spec):
    return resource(kind, "reviews", {"targetRefs": [reference("reviews")], **spec})


@contextmanager
def applied(site, *resources):
    site.federation.apply(list(resources))
    try:
        yield
    finally:
        site.federation.delete(list(resources))


def versions(url, *options):
    return {curl(url, *options).body for _ in range(20)}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("subsets"), 90) as site:
        for version, port in TARGETS.items():
            site.nginx(port, "", f"return 200 {version};")
        list_endpoints(site, v1="v1", v2="v2")
        site.away = site.federation.join("away", "quic")
        to_v2 = {"backendRefs": [reference("reviews-v2")]}
        rules = [
            {"matches": [{"headers": [{"name": "end-user", "value": "jason"}]}], **to_v2},
            {"backendRefs": [reference("reviews-v1")]},
        ]
        spec = {"parentRefs": [reference("reviews")], "rules": rules}
        site.federation.apply([subset("v1"), subset("v2"), resource("HTTPRoute", "reviews", spec)])
        outside = route("v2", "reviews", PORT)
        outside["spec"]["rules"][0]["backendRefs"] = [reference("reviews-v2") | {"port": PORT}]
        site.serve([outside])
        site.urls = [
            f"http://{site.federation.address(it, 'reviews', PORT, 'http').host}/"
            for it in (site.home, site.away)
        ]
        site.edge = f"{site.http}/v2"
        for url in (*site.urls, site.edge):
            expect(200, url, *JASON)
        yield site


def test_a_route_selects_endpoints_by_label(site):
    for url in site.urls:
        assert (versions(url), versions(url, *JASON)) == ({"v1"}, {"v2"})
    assert versions(site.edge) == {"v2"}


def test_reports_count_a_subsets_calls_for_the_whole_service(site):
    def has_edge(*command):
        curl(site.edge)
        return "gateway/public" in rialto(site, *command, "tests/reviews")

    wait_for("health", lambda: "healthy" in rialto(site, "describe", "service", "tests/reviews"))
    assert "cannot serve" not in rialto(site, "check")
    wait_for("the edge among the callers", lambda: has_edge("who-can-call"))
    wait_for("the edge in the suggestion", lambda: has_edge("suggest", "policy"))
    site.server = f"http://{site.federation.host}:7601"
    with tap(site, "--count", "1", "-o", "json", service="tests/reviews") as tapped:
        curl(site.edge)
        assert [it["service"] for it in calls_of(tapped)] == ["tests/reviews-v2"]


def test_a_subset_has_no_name_of_its_own(site):
    name = "reviews-v2.tests.svc.clusterset.local"
    assert "NXDOMAIN" in output_of(["dig", f"@{site.away.host}", "-p", "5353", name])


def test_a_shift_divides_calls_between_subsets(site):
    site.federation.rialto("shift", "tests/reviews", "reviews-v1=1", "reviews-v2=1", "--wait")
    try:
        wait_for("both versions", lambda: versions(site.urls[1]) == {"v1", "v2"})
    finally:
        site.federation.rialto("shift", "tests/reviews", "reviews-v1=1", "--wait")


def test_the_services_access_policy_holds_on_every_path(site):
    with applied(
        site, policy("AccessPolicy", action="DENY", rules=[{"from": [{"everybody": True}]}])
    ):
        assert [curl(it, *JASON).status for it in (*site.urls, site.edge)] == [403] * 3


def test_subsets_share_the_services_rate_limit(site):
    with applied(site, policy("TrafficPolicy", limits=[{"requests": 2, "per": "1h"}])):
        statuses = [curl(site.urls[0]).status, curl(site.urls[0], *JASON).status]
        assert [*statuses, curl(site.urls[0]).status] == [200, 200, 429]


def test_the_services_capacity_and_faults_hold_for_a_route_to_a_subset(site):
    with applied(site, policy("TrafficPolicy", capacity={"home": {"requestsPerSecond": 1}})):
        expect(503, site.edge)
    site.federation.rialto("fault", "tests/reviews", "--abort", "418", "--wait")
    try:
        assert curl(site.edge).status == 418
    finally:
        site.federation.rialto("fault", "tests/reviews", "--stop", "--wait")


def test_a_new_subset_opens_nothing(site):
    file = write(site.directory / "v3.yaml", subset("v3"))
    applied = json.loads(rialto(site, "apply", "--dry-run", "-f", str(file), "-o", "json"))
    assert [it.get("gains", []) for it in applied["written"]] == [[]]


def test_a_drain_names_the_subsets_that_stay(site):
    wait_for(
        "the subsets' health",
        lambda: "tests/reviews-v2" in site.federation.rialto("drain", "home", "--dry-run"),
    )


def test_a_subset_does_not_import_a_service_that_a_cluster_may_not_call(site):
    at_home = policy("AccessPolicy", action="ALLOW", rules=[{"from": [{"clusters": ["home"]}]}])
    explain = ("explain", "--from", "tests/client@away", "--to", "tests/reviews")
    site.federation.apply([site.away.resource(imports={"mode": "Allowed"})])
    with applied(site, at_home):
        assert "reviews.tests.svc.clusterset.local is" not in rialto(site, *explain)
    site.federation.apply([site.away.resource()])
    assert "reviews.tests.svc.clusterset.local is" in rialto(site, *explain)
    expect(200, site.urls[1])


def test_explain_knows_that_a_tcp_listener_reads_no_request(site):
    listener = {"name": "raw", "port": 8000, "protocol": "TCP"}
    gateway = resource("Gateway", GATEWAY, {"gatewayClassName": "rialto", "listeners": [listener]})
    rules = [{"backendRefs": [reference("reviews-v2") | {"port": PORT}]}]
    raw = resource("TCPRoute", "raw", {"parentRefs": [{"name": GATEWAY}], "rules": rules})
    before = (file := site.objects / "objects.yaml").read_text()
    aside = site.directory / "aside.yaml"
    aside.write_text("\n---\n".join(map(json.dumps, (gateway, raw))))
    aside.rename(file)
    expect(200, url := f"http://{site.home.host}:8000/")
    with applied(site, policy("AccessPolicy", action="DENY", rules=[{"to": [{"paths": ["/a"]}]}])):
        explained = explain(site, "tcp://edge:8000")
        assert ("without reading its requests" in explained, "RIA2002" in explained) == (True, True)
        assert curl(url).status != 200
    aside.write_text(before)
    aside.rename(file)
    expect(200, site.edge)


def test_a_plan_does_not_vouch_for_other_labels(site):
    typo = subset("v1") | {"spec": {"service": "reviews", "labels": {"version": "typo"}}}
    planned = rialto(site, "plan", "-f", site.federation.file_of([typo]))
    assert "whether there are any is not predicted" in " ".join(planned.split())


def test_a_fault_selects_requests_by_header(site):
    fault = ["fault", "tests/reviews", "--wait"]
    site.federation.rialto(*fault, "--abort", "500", "--header", "End-User: jason")
    try:
        for url in site.urls:
            assert (curl(url).status, curl(url, *JASON).status) == (200, 500)
    finally:
        site.federation.rialto(*fault, "--stop")


def test_an_empty_subset_fails_its_calls_and_the_check(site):
    list_endpoints(site, v1="v1", v2="v3")
    try:
        for url in site.urls:
            expect(503, url, *JASON)
            assert versions(url) == {"v1"}
        site.wait_for_finding("tests/reviews is known to have the labels version=v2")
    finally:
        list_endpoints(site, v1="v1", v2="v2")
    assert expect(200, site.urls[1], *JASON) == "v2"
    wait_for("the check", lambda: "known to have the labels" not in rialto(site, "check"))


def test_a_subset_of_a_subset_has_a_problem(site):
    nested = subset("v3") | {"spec": {"service": "reviews-v2", "labels": {"a": "b"}}}
    with applied(site, nested):
        shown = site.federation.rialto("get", "servicesubset", "tests/reviews-v3", "-o", "json")
        assert "is a subset itself" in json.dumps(json.loads(shown)["status"])
