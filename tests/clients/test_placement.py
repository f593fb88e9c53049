"""Where calls go: zones, `only` and `sameRegion`, prices, and the load that endpoints report."""

import http.client
import json
import os
import re
import socket
import threading
import time
from collections import Counter
from contextlib import ExitStack, closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from statistics import mean

import pytest

from clients.secured import route
from harness import programs
from harness.federation import Federation, firewall, node_config, reference, resource
from harness.processes import Address, accepts, output_of, running, wait_for

pytestmark = pytest.mark.slow

BLOCK, PORT, EDGE_PORT = 240, 8080, 8088
REQUEST, RESPONSE = b"q" * 2_000, b"r" * 20_000


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.calls += 1
        self.send_response(self.server.status)
        self.send_header("endpoint-load-metrics", "TEXT cpu_utilization=0.5,rps_fractional=9")
        self.send_header("content-length", str(len(RESPONSE)))
        self.end_headers()
        self.wfile.write(RESPONSE)

    def log_message(self, *_):
        pass


class Site:
    """`paris` and `berlin` are in one region. `paris` has an edge, and its gateway is in zone a."""

    def __init__(self, federation):
        self.federation = federation
        self.hosts = (f"127.{BLOCK}.100.{it}" for it in range(1, 250))
        self.paris = self.join("paris", "eu", 0.02)
        self.berlin = self.join("berlin", "eu", 0.02)
        self.ohio = self.join("ohio", "us", 0.09)

    def join(self, name, region, price, delay=0):
        cluster = self.federation.declare(name, "quic")
        cluster.spec |= {"region": region, "egressPrices": {"*": price}}
        self.federation.apply([cluster.resource()])
        home = self.federation.directory / name
        config = node_config(cluster, home)
        if name == "paris":
            (home / "objects").mkdir()
            config["agent"]["edge"] = {"objects": str(home / "objects")}
            config["gateway"]["zone"] = "a"
        if delay:
            tunnel = config["gateway"]["tunnel"]
            tunnel["advertise"] = f"{cluster.host}:7444"
            relay = [*programs.python("delay.py"), cluster.host, "7444", "7443", str(delay)]
            self.federation.stack.enter_context(running(relay, home / "delay.log"))
        self.federation.start_node(cluster, config)
        return cluster

    def register(self, cluster, name, endpoints, protocol="http", **fields):
        cluster.add_service(name, PORT, [protocol], None)
        cluster.services[name] |= {"endpoints": endpoints, "check": {"type": "none"}, **fields}
        cluster.publish()
        get = ["get", "service", f"tests/{name}", "-o", "json"]
        wait_for(name, lambda: cluster.name in self.json(*get)["status"]["clusters"])

    def serve(self, cluster, name, endpoints=({},), **fields):
        """Starts a server for each endpoint."""
        endpoints = [it | {"address": next(self.hosts)} for it in endpoints]
        servers = [ThreadingHTTPServer((it["address"], PORT), Handler) for it in endpoints]
        for server in servers:
            server.calls, server.status = 0, 200
            threading.Thread(target=server.serve_forever, args=[0.2], daemon=True).start()
            self.federation.stack.enter_context(server)
            self.federation.stack.callback(server.shutdown)
        self.register(cluster, name, endpoints, **fields)
        return servers

    def address(self, name, cluster=None):
        return self.federation.address(cluster or self.paris, name, PORT, "http")

    def explain(self, name):
        return self.federation.rialto("explain", "--from", "paris", "--to", f"tests/{name}")

    def json(self, *arguments):
        return json.loads(self.federation.rialto(*arguments))

    @contextmanager
    def applied(self, *resources):
        self.federation.apply(list(resources))
        try:
            yield
        finally:
            self.federation.delete(list(resources))


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with ExitStack() as stack:
        directory = tmp_path_factory.mktemp("placement")
        yield Site(Federation(stack, directory, os.environ["RIALTO"], BLOCK))


def post(address, path="/"):
    with closing(http.client.HTTPConnection(*address, timeout=30)) as connection:
        connection.request("POST", path, REQUEST)
        response = connection.getresponse()
        response.text = response.read().decode()
        return response


def statuses(address, count=10, path="/"):
    return Counter(post(address, path).status for _ in range(count))


def policy(kind, name, **spec):
    return resource(kind, name, {"targetRefs": [reference(name)], **spec})


def routed(name, backend, *filters):
    rule = {"backendRefs": [reference(backend) | {"port": PORT}], "filters": filters}
    return resource("HTTPRoute", name, {"parentRefs": [reference(name)], "rules": [rule]})


def mirror(name):
    backend = reference(name) | {"port": PORT}
    return {"type": "RequestMirror", "requestMirror": {"backendRef": backend}}


@contextmanager
def further_gateways(site, zones):
    """They only serve other clusters, so callers in `paris` use its gateway in zone a."""
    home = site.federation.directory / "paris"
    with ExitStack() as stack:
        for zone in zones:
            host = next(site.hosts)
            config = node_config(site.paris, home)["gateway"] | {
                "id": f"gateway-{zone}",
                "zone": zone,
                "dataFolder": str(home / zone),
                "capture": "off",
                "tunnel": {"listen": f"{host}:7443"},
                "admin": f"{host}:9903",
            }
            (home / f"{zone}.yaml").write_text(json.dumps(config))
            command = [site.federation.binary, "gateway", "--config", home / f"{zone}.yaml"]
            stack.enter_context(running(command, home / f"{zone}.log"))
        yield


def test_calls_stay_in_their_zone_while_it_has_room(site):
    even = site.serve(site.paris, "even", [{"zone": it} for it in "aabbcc"])
    uneven = site.serve(site.paris, "uneven", [{"zone": it} for it in "ab" + "c" * 8])
    explain = ["explain", "--from", "berlin", "--to", "tests/uneven"]
    with further_gateways(site, "bc"):
        wait_for("tunnels", lambda: site.federation.rialto(*explain).count(": connected") == 3)
        assert "zone c" in site.federation.rialto("describe", "cluster", "paris")
        assert statuses(site.address("even"), 200) == {200: 200}
        assert even[0].calls + even[1].calls == 200
        assert statuses(site.address("uneven", site.berlin), 1000) == {200: 1000}
        print("calls by endpoint:", calls := [it.calls for it in uneven])
        assert max(calls) < 1.5 * mean(calls)
    wait_for("the last gateway to serve all zones", lambda: "33 % of calls" in site.explain("even"))


def test_weights_divide_calls(site):
    _, heavy = site.serve(site.berlin, "weighted", [{}, {"weight": 3}])
    assert statuses(site.address("weighted"), 400) == {200: 400}
    assert 260 < heavy.calls < 340


@pytest.mark.parametrize("algorithm", ["LeastRequest", "PeakEwma", "BackendUtilization"])
def test_an_endpoint_that_rejects_gets_few_calls(site, algorithm):
    name = algorithm.lower()
    site.serve(site.paris, name, [{}] * 3)[0].status = 429
    with site.applied(policy("TrafficPolicy", name, balancing={"algorithm": algorithm})):
        address = site.address(name)
        assert statuses(address, 300)[429] < 75
        has_report = "endpoint-load-metrics" in post(address).headers
        assert has_report == (algorithm != "BackendUtilization")


@pytest.mark.parametrize("boundary", [{"only": ["paris", "berlin"]}, {"sameRegion": True}])
@pytest.mark.parametrize("way", ["failover", "route", "fallback", "mirror", "authorizer"])
def test_no_request_crosses_a_boundary(site, way, boundary):
    name = f"{way}-{next(iter(boundary)).lower()}"
    other = name if way == "failover" else f"{name}-other"
    [abroad] = site.serve(site.ohio, other)
    site.serve(site.berlin, name, [{}] if way in ("mirror", "authorizer") else [])
    authorizer = {"service": f"tests/{other}", "port": PORT, "protocol": "HTTP"}
    rules = [{"from": [{"everybody": True}]}]
    leading = {
        "failover": policy("FailoverPolicy", name, order=["ohio"])
        | {"metadata": {"namespace": "tests", "name": "older"}},
        "route": routed(name, other),
        "fallback": policy("TrafficPolicy", name, fallback={"backendRef": reference(other)}),
        "mirror": routed(name, name, mirror(other)),
        "authorizer": policy(
            "AccessPolicy", name, action="ALLOW", rules=rules, authorizer=authorizer
        ),
    }
    with site.applied(leading[way]):
        address = site.address(name)
        wait_for("a request abroad", lambda: post(address).status == 200 and abroad.calls)
        with site.applied(policy("FailoverPolicy", name, **boundary)):
            abroad.calls = 0
            assert statuses(address) == {{"mirror": 200, "authorizer": 403}.get(way, 503): 10}
            [inside] = site.serve(site.berlin, other)
            wait_for("a request inside", lambda: post(address).status == 200 and inside.calls)
            assert abroad.calls == 0


def test_a_boundary_holds_at_an_edge(site):
    [abroad] = site.serve(site.ohio, "abroad")
    site.serve(site.paris, "private", export=False)
    ask = {"protocol": "HTTP", "backendRef": reference("abroad") | {"port": PORT}}
    routes = [
        route("mirrored", "private", PORT, mirror("abroad")),
        route("asked", "private", PORT, {"type": "ExternalAuth", "externalAuth": ask}),
    ]
    listener = {"name": "http", "port": EDGE_PORT, "protocol": "HTTP"}
    site.federation.start_edge(site.paris, [listener], routes)
    edge = Address(site.paris.host, EDGE_PORT)
    wait_for("a mirrored request", lambda: post(edge, "/mirrored").status == 200 and abroad.calls)
    assert post(edge, "/asked").status == 200
    with site.applied(policy("FailoverPolicy", "private", sameRegion=True)):
        abroad.calls = 0
        assert statuses(edge, path="/mirrored") == {200: 10}
        assert statuses(edge, path="/asked") == {403: 10}
    assert abroad.calls == 0
    guardrail = resource("Guardrail", "us", {"scope": "federation", "only": ["ohio"]})
    with site.applied(guardrail | {"metadata": {"name": "us"}}):
        assert post(edge, "/mirrored").status == 503
    assert post(edge, "/mirrored").status == 200


def test_a_boundary_hides_a_named_endpoint_and_closes_its_connections(site):
    fields = {"protocol": "tcp", "headless": True, "endpointIps": True}
    site.serve(site.ohio, "db", [{"hostname": "db-0"}], **fields)
    name = "db-0.ohio.db.tests.svc.clusterset.local"
    dig = ["dig", f"@{site.paris.host}", "-p", "5353", "+short", name]
    address = Address(wait_for(name, lambda: output_of(dig).strip()), PORT)
    wait_for("the endpoint", lambda: post(address).status == 200)
    with socket.create_connection(address, timeout=30) as held:
        with site.applied(policy("FailoverPolicy", "db", sameRegion=True)):
            assert output_of(dig) == ""
            for attempt in (lambda: held.recv(1), lambda: post(address)):
                with pytest.raises(ConnectionError):
                    attempt()
            site.federation.apply([site.ohio.resource(region="eu")])
            assert output_of(dig).strip() == address.host
        site.federation.apply([site.ohio.resource()])


def test_a_boundary_holds_for_relays(site):
    lyon_host = f"127.{BLOCK}.{len(site.federation.clusters) + 1}.1"
    pairs = f"{lyon_host} . {site.paris.host}, {site.paris.host} . {lyon_host}"
    with firewall("filter hook input", f"ip saddr . ip daddr {{ {pairs} }} drop"):
        site.federation.apply([site.ohio.resource(relay=True)])
        site.serve(site.join("lyon", "eu", 0.02), "relayed")
        address = site.address("relayed")
        wait_for("the relay", lambda: post(address).status == 200)
        restriction = policy("FailoverPolicy", "relayed", sameRegion=True)
        plan = ["plan", "-f", site.federation.file_of([restriction])]
        warning = "a relay beyond the boundary"
        wait_for("the plan", lambda: post(address) and warning in site.federation.rialto(*plan))
        with site.applied(restriction):
            assert "passes the relay `ohio`" in post(address).text
            site.federation.apply([site.berlin.resource(relay=True)])
            wait_for("the allowed relay", lambda: post(address).status == 200)
    site.federation.apply([site.ohio.resource(), site.berlin.resource()])


@contextmanager
def steady_calls(address):
    """Twenty a second."""
    stop = threading.Event()

    def send():
        due = time.monotonic()
        while not stop.wait(max(0, (due := due + 0.05) - time.monotonic())):
            post(address)

    sender = threading.Thread(target=send)
    sender.start()
    try:
        yield
    finally:
        stop.set()
        sender.join()


def test_a_plan_predicts_bytes_and_cost(site):
    [near], [far] = (site.serve(it, "priced") for it in (site.berlin, site.ohio))
    change = policy("FailoverPolicy", "priced", only=["ohio"])
    window, top = ["--over", "10s"], ["top", "--service", "tests/priced", "--to", "ohio"]
    site.federation.apply([policy("FailoverPolicy", "priced", order="Cheapest")])
    with steady_calls(site.address("priced")):
        wait_for("a full window", lambda: near.calls > 320)
        plan = site.json("plan", "-f", site.federation.file_of([change]), *window, "-o", "json")
        rehearsal = site.federation.rialto("rehearse", "--lose", "berlin", *window)
        assert re.search(r"ohio +paris +0 +\S+ kB +0.00 → \d", rehearsal)
        site.federation.apply([change])
        wait_for("a full window", lambda: far.calls > 320)
        [flow] = site.json(*top, *window, "-o", "json")["flows"]
        assert "COST/MONTH" in site.federation.rialto(*top)
    print(transfers := plan["impact"]["transfers"], flow)
    for field, measured in (("bytesPerSecond", flow["rates"]), ("costPerMonth", flow)):
        assert sum(it[field]["after"] for it in transfers) == pytest.approx(measured[field], 0.1)
    per_call = (len(REQUEST) * 0.02 + len(RESPONSE) * 0.09) / 2**30
    assert flow["costPerMonth"] == pytest.approx(20 * per_call * 730 * 3600, 0.1)


def reporting_servers(site, cluster, name, speeds):
    """Returns the files in which they log their utilization."""
    addresses = [Address(next(site.hosts), PORT) for _ in speeds]
    logs = [site.federation.directory / f"{it.host}.log" for it in addresses]
    for address, speed, log in zip(addresses, speeds, logs, strict=True):
        command = [*programs.grpc("grpc-go"), "orca-server", str(address), str(speed)]
        site.federation.stack.enter_context(running(command, log))
    wait_for("the servers", lambda: all(map(accepts, addresses)))
    site.register(cluster, name, [{"address": it.host} for it in addresses], "http2")
    return logs


def utilization_under_load(site, caller, name, logs, rate, seconds):
    """Each server's utilization in each of the last 20 seconds."""
    with site.applied(policy("TrafficPolicy", name, balancing={"algorithm": "BackendUtilization"})):
        load = ["orca-load", str(site.address(name, caller)), str(rate), str(seconds)]
        output_of([*programs.grpc("grpc-go"), *load], timeout=seconds + 60)
        return [[float(it) for it in log.read_text().split()[-22:-2]] for log in logs]


def test_servers_of_different_speeds_end_equally_utilized(site):
    logs = reporting_servers(site, site.paris, "speeds", [1, 1, 4])
    used = [mean(it) for it in utilization_under_load(site, site.paris, "speeds", logs, 140, 40)]
    print("utilization:", used)
    assert max(used) - min(used) < 0.1


def test_a_full_cluster_spills_over_without_oscillating(site):
    caller, near = (site.join(it, "asia", 0.1, delay=0.1) for it in ("tokyo", "osaka"))
    logs = [reporting_servers(site, it, "full", [1])[0] for it in (near, site.ohio)]
    first, second = utilization_under_load(site, caller, "full", logs, 60, 55)
    print("utilization:", smoothed := [mean(first[at : at + 5]) for at in range(0, 20, 5)])
    assert all(0.7 < it < 0.9 for it in smoothed)
    assert 0.3 < mean(second) < 0.5


@pytest.mark.parametrize(
    ("spec", "field"),
    [
        ({"only": []}, "only"),
        ({"only": None}, "only"),
        ({"only": ["paris"], "order": ["ohio"]}, "only"),
        ({"order": "ohio"}, "order"),
    ],
)
def test_an_unclear_boundary_is_refused(site, spec, field):
    with pytest.raises(RuntimeError, match=rf"spec\.{field}"):
        site.federation.apply([policy("FailoverPolicy", "unclear", **spec)])


def test_a_negative_price_is_refused(site):
    with pytest.raises(RuntimeError, match=r"spec\.egressPrices"):
        site.federation.apply([site.ohio.resource() | {"spec": {"egressPrices": {"eu": -1}}}])
