"""xDS for Envoy and proxyless gRPC, and the rules of its protocol."""

import os
import signal
import sys
from contextlib import ExitStack, contextmanager
from functools import partial

import grpc
import pytest
from envoy.config.cluster.v3.cluster_pb2 import Cluster
from envoy.config.endpoint.v3.endpoint_pb2 import ClusterLoadAssignment
from envoy.config.listener.v3.listener_pb2 import Listener
from envoy.config.route.v3.route_pb2 import RouteConfiguration
from envoy.extensions.filters.network.http_connection_manager.v3.http_connection_manager_pb2 import (  # noqa: E501
    HttpConnectionManager,
)
from envoy.extensions.upstreams.http.v3.http_protocol_options_pb2 import HttpProtocolOptions

from clients.secured import expect
from clients.testbed import case
from clients.xds import ENVOY_HTTP, ENVOY_TCP, GRPC_PORT, XdsSite, name_of, unpack
from harness.federation import Federation, reference, resource
from harness.processes import PATIENCE_SECONDS, Address, accepts, output_of, running, wait_for

ENVOYS = [case(it, slow=True) for it in ("GRPC", "DELTA_GRPC")]
CLIENTS = [case("grpcio"), case("java", slow=True), *ENVOYS]
# What each client says about a service that xDS has removed.
GONE = {"grpcio": "does not exist", "java": "does not exist"}
RATINGS, WEB, DB = name_of("ratings"), name_of("web", 80), name_of("db", 5432)
variants = pytest.mark.parametrize("delta", [False, True], ids=["full", "delta"])


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with ExitStack() as stack:
        site = XdsSite(Federation(stack, tmp_path_factory.mktemp("xds"), os.environ["RIALTO"], 190))
        (site.directory / "index.html").write_text("hello")
        for port in (80, 5432):
            address = Address(site.home.host, port)
            server = [sys.executable, "-m", "http.server", str(port), "-b", address.host]
            stack.enter_context(
                running([*server, "-d", site.directory], site.directory / "web.log")
            )
            wait_for("a web server", partial(accepts, address))
        site.export("ratings")
        site.export("web", "http", 80)
        site.export("db", "tcp", 5432)
        site.federation.address(site.away, "ratings", GRPC_PORT, "grpc")
        site.proxy.resolve(["ratings", "web", "db"])
        yield site


@contextmanager
def applied(site, *resources):
    site.federation.apply(list(resources))
    try:
        yield
    finally:
        site.federation.delete(list(resources))


def wait_for_status(call, service, text):
    def attempt():
        status = call(service, 10)
        if text not in status:
            raise RuntimeError(status)
        return True

    wait_for(f"`{text}` from {service}", attempt)


def failure_of(stream):
    with pytest.raises(grpc.RpcError) as failure:
        next(stream.responses)
    return failure.value


@pytest.mark.parametrize("kind", CLIENTS)
def test_a_client_follows_exports_obeys_policies_and_outlasts_the_server(site, kind):
    rejections = site.rejections()
    new, later = (f"{it}-{kind.lower().replace('_', '-')}" for it in ("new", "later"))
    with site.client(kind) as call:
        wait_for_status(call, "ratings", "OK")
        assert call(new, 1) != "OK"
        site.export(new)
        wait_for_status(call, new, "OK")

        everybody = [{"from": [{"everybody": True}]}]
        spec = {"targetRefs": [reference(new)], "action": "DENY", "rules": everybody}
        with applied(site, resource("AccessPolicy", new, spec)):
            assert call(new, PATIENCE_SECONDS).startswith("PERMISSION_DENIED")

        site.stop()
        try:
            assert call("ratings", PATIENCE_SECONDS) == "OK"
        finally:
            site.start()
        site.export(later)

        def has_reconnected():
            assert call("ratings", PATIENCE_SECONDS) == "OK"
            return call(later, 10) == "OK"

        wait_for("an export after the restart", has_reconnected)
        site.unexport(new)
        wait_for_status(call, new, GONE.get(kind, "UNIMPLEMENTED"))
        assert call("ratings", PATIENCE_SECONDS) == "OK"
    assert site.rejections() == rejections


@pytest.mark.parametrize("api_type", ENVOYS)
def test_envoy_reaches_http_and_tcp_services(site, api_type):
    with site.envoy(api_type):
        for host in (WEB, WEB.removesuffix(":80")):
            assert expect(200, f"http://{ENVOY_HTTP}/", "-H", f"Host: {host}") == "hello"
        assert expect(200, f"http://{ENVOY_TCP}/") == "hello"
        expect(404, f"http://{ENVOY_HTTP}/", "-H", f"Host: {DB}")


@variants
def test_resources_lead_to_the_virtual_ip(site, delta):
    with site.stream(delta) as stream:

        def fetch(kind):
            stream.send(kind, [RATINGS])
            return stream.receive(kind)[RATINGS]

        manager = unpack(fetch(Listener).api_listener.api_listener, HttpConnectionManager)
        assert manager.route_config == fetch(RouteConfiguration)
        action = manager.route_config.virtual_hosts[0].routes[0].route
        assert action.cluster == RATINGS and action.HasField("timeout")
        assert fetch(Cluster).type == Cluster.EDS
        (locality,) = fetch(ClusterLoadAssignment).endpoints
        (address,) = (it.endpoint.address.socket_address for it in locality.lb_endpoints)
        virtual_ip = site.away.resolve(["ratings"])["ratings"]
        assert (address.address, address.port_value) == (virtual_ip, GRPC_PORT)


def test_a_port_that_may_carry_http_has_a_route(site):
    site.export("either", "auto", 80)
    site.proxy.resolve(["either"])
    with site.stream(False, "envoy") as stream:
        stream.send(RouteConfiguration, ["rialto"])
        hosts = stream.receive(RouteConfiguration)["rialto"].virtual_hosts
    domains = {domain for host in hosts for domain in host.domains}
    assert (name_of("either", 80) in domains, DB in domains) == (True, False)
    site.unexport("either")
    wait_for("the removal", lambda: name_of("either", 80) not in clusters(site))


def clusters(site):
    with site.stream(False) as stream:
        stream.send(Cluster, [])
        return stream.receive(Cluster)


@variants
def test_wildcards_have_clusters_but_no_subsets_or_listeners(site, delta):
    subset = resource("ServiceSubset", "ratings-v1", {"service": "ratings", "labels": {"v": "1"}})
    with applied(site, subset), site.stream(delta, "envoy") as stream:
        stream.send(Cluster, [])
        clusters = stream.receive(Cluster)
        assert {RATINGS, WEB, DB} <= set(clusters) and name_of("ratings-v1") not in clusters
        (options,) = clusters[RATINGS].typed_extension_protocol_options.values()
        protocol = unpack(options, HttpProtocolOptions).explicit_http_config
        assert protocol.HasField("http2_protocol_options")
        assert not clusters[WEB].typed_extension_protocol_options
        stream.send(Listener, ["*"])
        assert stream.receive(Listener) == {}


def test_delta_sends_only_what_changed_also_after_a_reconnect(site):
    first, second = name_of("first"), name_of("second")
    with site.stream(True) as stream:
        stream.send(Cluster, [])
        stream.receive(Cluster)
        versions = {it.name: it.version for it in stream.last.resources}
        site.export("first")
        assert list(stream.receive(Cluster)) == [first]
        versions[first] = stream.last.resources[0].version
        site.unexport("first")
        assert stream.receive(Cluster) == {first: None}
        site.export("second")
        assert list(stream.receive(Cluster)) == [second]
    with site.stream(True) as stream:
        stream.send(Cluster, [], initial_resource_versions=versions)
        changes = stream.receive(Cluster)
        assert set(changes) == {first, second} and changes[second] and not changes[first]


@variants
def test_a_rejection_is_reported_and_not_answered(site, delta):
    before = site.metric("rejections")
    with site.stream(delta) as stream:
        stream.send(Listener, [RATINGS])
        stream.receive(Listener)
        detail = {"message": "not\nfor me"}
        names = [] if delta else [RATINGS]
        stream.send(Listener, names, response_nonce=stream.last.nonce, error_detail=detail)
        stream.send(Cluster, [RATINGS])
        assert list(stream.receive(Cluster)) == [RATINGS]
    assert site.metric("rejections") == before + 1
    assert any("for me" in it for it in site.rejections())


@pytest.mark.parametrize(
    ("names", "text"),
    [([str(it) for it in range(1025)], "1024"), (["n" * 257], "256"), (["n" * 2**22], "too large")],
    ids=["many", "long", "huge"],
)
def test_a_request_over_a_limit_ends_its_stream(site, names, text):
    before = site.metric("refused")
    with site.stream(False) as stream:
        stream.send(Listener, names)
        assert text in failure_of(stream).details()
    assert site.metric("refused") == before + 1
    wait_for("the end of all streams", lambda: site.metric("streams") == 0)


def test_one_address_has_a_limited_number_of_streams(site):
    wait_for("the end of all streams", lambda: site.metric("streams") == 0)
    with ExitStack() as stack:
        for _ in range(256):
            stack.enter_context(site.stream(False))
        wait_for("the streams", lambda: site.metric("streams") == 256)
        with site.stream(False) as stream:
            assert failure_of(stream).code() == grpc.StatusCode.RESOURCE_EXHAUSTED


@pytest.mark.parametrize("part", ["names", "request"])
def test_streams_share_a_limit_of_memory(site, part):
    names = [f"{at:0200}" for at in range(1000)]
    large = {"names": (names, {}), "request": ([], {"version_info": "a" * 400_000})}[part]
    with site.configured(xdsMemoryBytes=1_600_000):
        site.federation.wait_until_ready(site.proxy, "dns")
        # If these kept their memory, none would be left for the last stream.
        for _ in range(8):
            with site.stream(False) as stream:
                stream.send(Listener, large[0], **large[1])
                assert "raise `xdsMemoryBytes`" in failure_of(stream).details()
        assert site.metric('refused_total{reason="memory"') == 8
        assert RATINGS in clusters(site)


def test_other_clients_are_refused(site):
    with site.configured(clients=["10.0.0.0/8"]), site.stream(False) as stream:
        stream.send(Cluster, [])
        assert failure_of(stream).code() == grpc.StatusCode.UNAVAILABLE
        assert site.metric('refused_total{reason="client"') > 0


def test_nothing_is_served_without_a_snapshot(site, tmp_path):
    alone = {"dataFolder": str(tmp_path), "agentSocket": str(tmp_path / "agent.sock")}
    with site.configured(**alone), site.stream(False) as stream:
        stream.send(Cluster, [])
        assert "no snapshot" in failure_of(stream).details()


@pytest.fixture
def on_request(site):
    site.federation.apply([site.away.resource(imports={"mode": "Requested", "idleTimeout": "5s"})])
    yield
    site.federation.apply([site.away.resource()])


@variants
def test_a_named_resource_is_imported_and_never_absent_meanwhile(site, on_request, delta):
    service = f"wanted-{int(delta)}"
    site.export(service)
    site.home.resolve([service])
    with site.stream(delta) as stream:
        stream.send(Cluster, [])
        assert name_of(service) not in stream.receive(Cluster)
    with site.stream(delta) as stream:
        stream.send(Listener, [name_of(service)])
        assert stream.receive(Listener)[name_of(service)]


@pytest.mark.slow
def test_a_subscription_finds_a_later_export_and_keeps_it_imported(site, on_request):
    kept, idle = name_of("kept"), name_of("idle")
    with site.stream(True) as stream, site.stream(True) as watcher:
        stream.send(Listener, [kept])
        assert stream.receive(Listener) == {kept: None}
        site.export("idle")
        site.export("kept")
        assert stream.receive(Listener)[kept]
        site.away.resolve(["idle"])
        watcher.send(Cluster, [])
        clusters = {}
        # The service that was looked up later expires first.
        while clusters.get(idle, True) is not None:
            clusters |= watcher.receive(Cluster)
            assert clusters[kept]


@pytest.mark.slow
@variants
def test_a_failed_import_is_retried_and_not_reported_as_absent(site, on_request, delta):
    service = f"late-{int(delta)}"
    site.export(service)
    site.home.resolve([service])
    with site.stream(delta) as stream:
        site.federation.control_plane.send_signal(signal.SIGSTOP)
        try:
            stream.send(Listener, [name_of(service)])
            # A query shares the import, and so ends when that fails.
            query = ["dig", f"@{site.proxy.host}", "-p", "5353", "+time=30"]
            assert "SERVFAIL" in output_of([*query, name_of(service).split(":")[0]])
        finally:
            site.federation.control_plane.send_signal(signal.SIGCONT)
        assert stream.receive(Listener)[name_of(service)]
