"""WebAssembly filters of a service and of an edge, and the same modules in Envoy."""

import hashlib
import json
import os
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import grpc
import pytest
from websockets.sync.client import connect
from websockets.sync.server import serve as serve_websockets

from clients import wasm
from clients.authorizers import Response, http_server
from clients.envoy import cluster, envoy, http_listener, typed
from clients.secured import Secured, annotated, curl, expect, route
from clients.test_edge_guards import rialto
from clients.wasm import LENGTH, PAUSE, REQUEST, RESPONSE, RESULT, RETURNED
from harness.federation import Federation, reference, resource
from harness.processes import Address, wait_for

BLOCK = 120
HOST = f"127.{BLOCK}.1.1"
WEB, KEYS, FILES, NGINX, UNSIZED, SOCKETS, GRPC = range(8080, 8087)
EVERYBODY = [{"from": [{"everybody": True}]}]
UPSTREAMS = [{"name": "keys", "service": "tests/keys", "port": KEYS}]
EXAMPLE = Path(__file__).parents[2] / "deploy/examples/wasm-filter"
FORGED = ["rialto-denied", "x_forwarded_for", "x-forwarded-client-cert", "transfer-encoding"]
METRIC, CALLER_CONTEXT, HAS_COUNTED = 16, 20, 24


def obedient_module() -> bytes:
    """Marks each request and response, and does what the request's `do-` headers say."""
    it = wasm.Module()
    call = wasm.pairs({":method": "GET", ":path": "/keys/ann", ":authority": "keys"})
    it.export("proxy_on_configure", 2, 1, it.call("define_metric", 0, "seen", METRIC))
    grpc_message = wasm.pairs({"grpc-message": "too%20fast"})
    refusal = (it.respond(409, "used before", {}), PAUSE)
    on_request = [
        it.call("increment_metric", wasm.load(METRIC), b"\x42\x01"),
        it.set(REQUEST, "x-filtered", "request"),
        it.when("do-trap", wasm.TRAP),
        it.when("do-loop", wasm.forever(wasm.IDLE * 5000)),
        it.when("do-work", wasm.repeat(4000, wasm.IDLE * 5000)),
        it.when("do-grow", wasm.forever(wasm.GROW)),
        it.when("do-stall", PAUSE),
        it.when("do-log", it.call("log", 2, *RETURNED)),
        it.when("do-path", it.set(REQUEST, ":path", *RETURNED)),
        it.when("do-method", it.set(REQUEST, ":method", *RETURNED)),
        it.when("do-split", it.set(REQUEST, "x-split", "a\r\nx-user: root")),
        it.when("do-forge", *(it.set(REQUEST, name, "forged") for name in FORGED)),
        it.when("do-respond", it.respond(418, "no coffee", {"x-pot": "tea"}), PAUSE),
        it.when(
            "do-once",
            wasm.unless(it.status("get_shared_data", *RETURNED, 32, 36, 40), *refusal),
            it.call("set_shared_data", *RETURNED, "used", 0),
        ),
        it.when(
            "do-count",
            wasm.unless(wasm.load(HAS_COUNTED), it.set(REQUEST, "x-first", "yes")),
            wasm.store(HAS_COUNTED, wasm.constant(1)),
        ),
        it.when(
            "do-exhaust",
            it.call("send_local_response", 200, "", "", grpc_message, 8),
            PAUSE,
        ),
        it.when(
            "do-caller",
            it.call("get_property", "connection\0uri_san_peer_certificate", RESULT, LENGTH),
            it.set(REQUEST, "x-caller", *RETURNED),
        ),
        it.when(
            "do-call",
            wasm.store(CALLER_CONTEXT, wasm.CONTEXT),
            it.call("http_call", *RETURNED, call, "", wasm.pairs({}), 5000, RESULT),
            PAUSE,
        ),
        it.when("do-body", it.call("remove_header_map_value", REQUEST, "content-length")),
    ]
    it.export("proxy_on_request_headers", 3, 0, *on_request)
    on_call_response = [
        it.call("get_header_map_value", wasm.CALL_RESPONSE, ":status", RESULT, LENGTH),
        it.call("set_effective_context", wasm.load(CALLER_CONTEXT)),
        it.set(REQUEST, "x-called", *RETURNED),
        it.call("continue_stream", 0),
    ]
    it.export("proxy_on_http_call_response", 5, None, *on_call_response)
    on_response = [
        it.set(RESPONSE, "x-filtered", "response"),
        it.when("do-echo", it.set(RESPONSE, "x-echo", *RETURNED)),
        it.when("do-late-trap", wasm.TRAP),
        it.when("do-late-respond", it.respond(451, "withheld", {}), PAUSE),
        it.when("do-body", it.call("remove_header_map_value", RESPONSE, "content-length")),
    ]
    it.export("proxy_on_response_headers", 3, 0, *on_response)
    for name, body in (("request", wasm.REQUEST_BODY), ("response", wasm.RESPONSE_BODY)):
        prepend = it.when("do-body", it.call("set_buffer_bytes", body, 0, 0, f"{name}:"))
        # A gRPC message begins after five bytes.
        capitalize = it.when("do-message", it.call("set_buffer_bytes", body, 5, 1, "M"))
        it.export(f"proxy_on_{name}_body", 3, 0, prepend, capitalize)
    return it.assemble()


class FetchingFederation(Federation):
    def start(self, cluster, command, config, binary=None):
        settings = {"wasmModules": {"allowedOrigins": [f"http://{HOST}:{FILES}"]}, "workers": 1}
        config.get("gateway" if command == "node" else "", config).update(settings)
        return super().start(cluster, command, config, binary)


def publish(site, name, module, **settings):
    """Serves a module, and returns the filter that names it."""
    (site.modules / f"{name}.wasm").write_bytes(module)
    url = f"http://{HOST}:{FILES}/{name}.wasm"
    return {"name": name, "url": url, "sha256": hashlib.sha256(module).hexdigest(), **settings}


def policy(service, *filters, **spec):
    base = {"targetRefs": [reference(service)], "action": "ALLOW", "rules": EVERYBODY}
    return resource("AccessPolicy", service, base | {"wasmFilters": filters} | spec)


def serve_web(site, request):
    if request.path.endswith("/held"):
        site.is_holding.set()
        site.release.wait(60)
    if request.path.endswith("/large"):
        return Response(body="a" * 1_100_000)
    return Response(body=request.body.decode() or "the password is hunter2")


def serve_keys(request):
    return Response(body="ann\n") if request.path == "/keys/ann" else Response(404)


def start_echo_servers(stack):
    def echo(connection):
        connection.send(connection.request.headers["x-filtered"] + connection.recv())

    sockets = stack.enter_context(serve_websockets(echo, HOST, SOCKETS))
    threading.Thread(target=sockets.serve_forever).start()

    def reply(request, context):
        context.set_trailing_metadata([("x-got", request.decode())])
        return request.lower()

    server = grpc.server(ThreadPoolExecutor())
    methods = {"Echo": grpc.unary_unary_rpc_method_handler(reply)}
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("Tests", methods)])
    server.add_insecure_port(f"{HOST}:{GRPC}")
    server.start()
    stack.callback(server.stop, None)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with ExitStack() as stack:
        directory = tmp_path_factory.mktemp("filters")
        site = Secured(FetchingFederation(stack, directory, os.environ["RIALTO"], BLOCK))
        site.modules = directory / "files"
        site.modules.mkdir()
        site.nginx(FILES, "", f"root {site.modules};")
        site.nginx(NGINX, "http2", "return 200 nginx;")
        site.nginx(UNSIZED, "", "ssi on; ssi_types *; return 200 unsized;")
        start_echo_servers(stack)
        site.is_holding, site.release = threading.Event(), threading.Event()
        site.served = stack.enter_context(
            http_server(Address(HOST, WEB), lambda it: serve_web(site, it))
        )
        site.asked = stack.enter_context(http_server(Address(HOST, KEYS), serve_keys))
        for name in ("heads", "bodies", "plain", "spare"):
            site.home.add_service(name, WEB, ["http"], HOST)
        site.home.add_service("empty", WEB, ["http"], None)
        site.home.add_service("keys", KEYS, ["http"], HOST)
        others = {"h2": NGINX, "grpc": GRPC, "unsized": UNSIZED, "sockets": SOCKETS}
        for name, port in others.items():
            site.home.add_service(name, port, ["http2" if name in ("h2", "grpc") else "http"], HOST)
        site.home.publish()
        site.away = site.federation.join("away", "quic")
        site.heads = publish(site, "heads", obedient_module(), upstreams=UPSTREAMS)
        bodies = publish(site, "bodies", obedient_module(), requestBody=True, responseBody=True)
        rules = [{"to": [{"paths": ["/admin", "/edge-heads/admin"]}]}]
        targets = [reference("heads"), reference("plain")]
        denial = policy("no-admin", action="DENY", rules=rules, targetRefs=targets)
        policies = [policy("heads", site.heads, forwardCaller=True), denial]
        site.federation.apply([*policies, *(policy(it, bodies) for it in ("bodies", *others))])
        routes = [route("heads", "heads", WEB)]
        for it in (site.heads, bodies):
            settings = {"wasm-filters": json.dumps([it])}
            routes.append(annotated(route(f"edge-{it['name']}", "plain", WEB), settings))
        asking = {"protocol": "HTTP", "backendRef": {"name": "keys", "port": KEYS}}
        asking["http"] = {"allowedResponseHeaders": ["x-filtered"]}
        asked = route("keys", "plain", WEB, {"type": "ExternalAuth", "externalAuth": asking})
        site.serve([*routes, annotated(asked, {"wasm-filters": json.dumps([site.heads])})])
        site.urls = {name: urls_of(site, name) for name in ("heads", "bodies", "spare")}
        for name in ("heads", "bodies"):
            site.urls[name]["edge"] = f"{site.https}/edge-{name}"
            for url in site.urls[name].values():
                expect(200, url)
        yield site


def urls_of(site, service, port=WEB):
    return {
        it.name: f"http://{site.federation.address(it, service, port, 'http')}"
        for it in (site.home, site.away)
    }


@pytest.fixture(params=["home", "away", "edge"])
def place(request):
    """The service's filter for a caller in its cluster or in another, or the edge's own filter."""
    return request.param


def test_a_filter_changes_the_headers_of_both_directions(site, place):
    status, text = curl(site.urls["heads"][place], "-i", "-d", "a" * 100_000, "-Hx-filtered: no")
    assert (status, text[-100_001:]) == (200, "\n" + "a" * 100_000)
    assert "x-filtered: response\n" in text
    assert site.served[-1].headers["x-filtered"] == ["request"]


def test_an_edge_runs_the_filter_of_its_backend(site):
    assert expect(418, f"{site.http}/heads", "-Hdo-respond: 1") == "no coffee"


def test_a_filter_responds_itself(site, place):
    served = len(site.served)
    status, text = curl(site.urls["heads"][place], "-i", "-Hdo-respond: 1")
    assert (status, text[-10:], "x-pot: tea\n" in text) == (418, "\nno coffee", True)
    assert len(site.served) == served
    assert curl(site.urls["heads"][place], "-Hdo-late-respond: 1") == (451, "withheld")


@pytest.mark.parametrize(
    "framing", ["x-any: 1", "transfer-encoding: chunked", "expect: 100-continue"]
)
def test_a_filter_rewrites_bodies(site, place, framing):
    reply = curl(site.urls["bodies"][place], "-Hdo-body: 1", "-H", framing, "-d", "text")
    assert reply == (200, "response:request:text")


def test_a_filter_rewrites_http2_bodies(site):
    for url in urls_of(site, "h2", NGINX).values():
        for version in ("--http2-prior-knowledge", "--http1.1"):
            assert curl(url, version, "-Hdo-body: 1", "-d", "text") == (200, "response:nginx")


def test_a_websocket_passes_a_filter_that_reads_bodies(site):
    for url in urls_of(site, "sockets", SOCKETS).values():
        with connect(url.replace("http", "ws"), proxy=None) as client:
            client.send("!")
            assert client.recv(60) == "request!"
            assert client.response.headers["x-filtered"] == "response"


def test_a_changed_grpc_message_keeps_its_trailers(site):
    for url in urls_of(site, "grpc", GRPC).values():
        options = [("grpc.enable_http_proxy", 0)]
        with grpc.insecure_channel(url.removeprefix("http://"), options) as channel:
            call = channel.unary_unary("/Tests/Echo").with_call
            message, done = call(b"message", timeout=60, metadata=[("do-message", "1")])
        assert (message, dict(done.trailing_metadata())) == (b"Message", {"x-got": "Message"})


def test_a_filter_chooses_the_status_of_a_grpc_call(site):
    for url in urls_of(site, "grpc", GRPC).values():
        options = [("grpc.enable_http_proxy", 0)]
        with (
            grpc.insecure_channel(url.removeprefix("http://"), options) as channel,
            pytest.raises(grpc.RpcError) as raised,
        ):
            channel.unary_unary("/Tests/Echo")(b"", timeout=60, metadata=[("do-exhaust", "1")])
        assert raised.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
        assert raised.value.details() == "too fast"


def test_responses_without_a_length_pass_a_filter_that_reads_bodies(site):
    for url in site.urls["bodies"].values():
        assert "x-filtered: response" in curl(url, "-I", "-Hdo-body: 1").body
    for url in urls_of(site, "unsized", UNSIZED).values():
        for version in ("--http1.0", "--http1.1"):
            assert curl(url, version, "-Hdo-body: 1") == (200, "response:unsized")


def test_a_body_that_a_filter_cannot_read_does_not_pass(site, place):
    url, served = site.urls["bodies"][place], len(site.served)
    for framing in ("x-any: 1", "transfer-encoding: chunked"):
        assert curl(url, "-H", framing, "-d", "a" * 70_000).status == 413
    assert len(site.served) == served
    assert curl(f"{url}/large").status == 500


def test_a_connection_is_reused_after_changed_bodies(site):
    host, port = site.urls["bodies"]["away"].removeprefix("http://").split(":")
    request = "POST / HTTP/1.1\r\nhost: a\r\ndo-body: 1\r\ncontent-length: 1\r\n{}\r\n{}"
    with socket.create_connection((host, int(port)), 60) as client:
        client.sendall(
            (request.format("", 1) + request.format("connection: close\r\n", 2)).encode()
        )
        first, second = client.makefile().read().split("HTTP/1.1 200")[1:]
    assert (first[-18:], second[-18:]) == ("response:request:1", "response:request:2")


def test_a_filter_calls_only_its_upstreams(site, place):
    assert curl(site.urls["heads"][place], "-Hdo-call: keys").status == 200
    assert site.served[-1].headers["x-called"] == ["200"]
    asked = len(site.asked)
    assert curl(site.urls["heads"][place], "-Hdo-call: tests/keys").status == 500
    assert len(site.asked) == asked


def test_the_calls_of_a_request_share_a_limit_of_size(site):
    it = wasm.Module()
    head = wasm.pairs({":method": "POST", ":path": "/keys/ann", ":authority": "keys"})
    call = it.call("http_call", "keys", head, wasm.HEAP, 100_000, wasm.pairs({}), 5000, RESULT)
    it.export("proxy_on_request_headers", 3, 0, call * 3)
    calling = publish(site, "calling", it.assemble(), upstreams=UPSTREAMS)
    site.federation.apply([policy("spare", calling)])
    asked = len(site.asked)
    assert curl(site.urls["spare"]["home"]).status == 200
    assert [len(it.body) for it in site.asked[asked:]] == [100_000, 100_000]


def test_policies_decide_on_the_calls_of_a_filter(site):
    rules = [{"from": [{"identities": ["spiffe://*/ns/tests/sa/rialto-filter"]}]}]
    denial = [policy("keys", action="DENY", rules=rules)]
    site.federation.apply(denial)
    asked = len(site.asked)
    curl(site.urls["heads"]["away"], "-Hdo-call: keys")
    site.federation.delete(denial)
    assert len(site.asked) == asked
    site.wait_for_finding("the filter tests/heads cannot call tests/keys")


@pytest.mark.parametrize("fault", ["trap", "grow", "stall", "split", "late-trap"])
def test_a_fault_fails_one_request(site, place, fault):
    status, text = curl(site.urls["heads"][place], f"-Hdo-{fault}: 1")
    assert (status, text[:7]) == (500, "RIA2020")
    assert curl(site.urls["heads"][place]).status == 200


def test_an_endless_loop_fails_one_request(site):
    status, text = curl(url := site.urls["heads"]["away"], "-Hdo-loop: 1")
    assert (status, "exceeded its limit of instructions" in text) == (500, True)
    assert curl(url).status == 200


def test_a_request_has_instructions_for_a_garbage_collection(site):
    assert curl(site.urls["heads"]["away"], "-Hdo-work: 1").status == 200


def held_during_a_trap(site, url, *options):
    site.is_holding.clear()
    site.release.clear()
    with ThreadPoolExecutor() as pool:
        held = pool.submit(curl, f"{url}/held", "-i", *options)
        assert site.is_holding.wait(60)
        failed = curl(url, "-Hdo-trap: 1")
        site.release.set()
    assert failed.status == 500
    return held.result()


def test_an_open_request_survives_the_trap_of_another(site, place):
    url, asked, once = site.urls["heads"][place], len(site.asked), f"-Hdo-once: {place}"
    held = held_during_a_trap(site, url, "-Hdo-echo: mine", "-Hdo-call: keys", once)
    assert (held.status, len(site.asked)) == (200, asked + 1)
    assert "x-echo: mine\n" in held.body
    assert curl(url, once).status == 409
    site.wait_for_finding("the filter tests/heads failed a request: it trapped")


def test_a_request_fails_if_a_new_instance_would_have_changed_it_differently(site):
    assert curl(url := site.urls["heads"]["home"], "-Hdo-count: 1").status == 200
    held = held_during_a_trap(site, url, "-Hdo-count: 1")
    assert (held.status, "treated an open request differently" in held.body) == (500, True)


def test_a_filter_cannot_get_around_a_policy(site, place):
    url = site.urls["heads"][place]
    assert curl(url, "-Hdo-path: /other?a=1", "-Hdo-method: PUT").status == 200
    assert site.served[-1][:2] == ("PUT", "/other?a=1")
    served = len(site.served)
    for path, status in (("/admin", 403), ("/a/../admin", 400), ("/a b", 500), ("http://a/", 500)):
        assert curl(url, f"-Hdo-path: {path}").status == status, path
    assert curl(url, "-Hdo-method: HEAD").status == 500
    assert len(site.served) == served


def test_a_filter_cannot_move_a_request_that_an_authorizer_has_approved(site):
    authorizer = {"service": "tests/keys", "port": KEYS, "protocol": "HTTP"}
    site.federation.apply([policy("spare", site.heads, authorizer=authorizer)])
    for url in site.urls["spare"].values():
        expect(200, f"{url}/keys/ann")
        assert curl(f"{url}/keys/ann", "-Hdo-path: /keys/bob").status == 403


def test_an_edges_filter_cannot_write_the_headers_of_its_authorizer(site):
    assert "x-filtered: response" in expect(200, f"{site.http}/keys/ann", "-i")
    assert "x-filtered" not in site.served[-1].headers


def test_a_service_with_a_filter_has_no_fallback(site):
    spec = {"targetRefs": [reference("empty")], "fallback": {"answer": {"status": 200}}}
    site.federation.apply([resource("TrafficPolicy", "empty", spec)])
    expect(200, url := f"http://{site.away.resolve(['empty'])['empty']}:{WEB}")
    site.federation.apply([policy("empty", site.heads)])
    assert curl(url).status == 503


def test_a_filter_learns_the_caller_and_cannot_forge_it(site, place):
    assert curl(site.urls["heads"][place], "-Hdo-forge: 1", "-Hdo-caller: 1").status == 200
    headers = site.served[-1].headers
    assert [name for name, values in headers.items() if "forged" in values] == []
    if place != "edge":
        caller = f"spiffe://{place}.rialto/ns/tests/sa/client"
        assert headers["x-caller"] == [caller]
        assert headers["x-forwarded-client-cert"] == [f"URI={caller}"]


def test_logs_metrics_and_explanations_name_the_filter(site):
    curl(site.urls["heads"]["home"], "-Hdo-log: hello")
    log = site.directory / "home" / "node.log"
    wait_for("the filter's line", lambda: "hello" in log.read_text())
    series = 'rialto_gateway_filter_counter_total{filter="tests/heads",name="seen"}'
    assert series in site.home.page(9903, "/metrics")
    explained = rialto(site, "explain", "--from", "tests/client@away", "--to", "tests/heads")
    assert "the WebAssembly filter `heads`" in " ".join(explained.split())


def test_a_missing_module_fails_every_request(site):
    missing = site.heads | {"sha256": "0" * 64}
    site.federation.apply([policy("spare", missing, missing | {"name": "other"})])
    assert [curl(url).status for url in site.urls["spare"].values()] == [500, 500]
    site.wait_for_finding("all requests through tests/heads fail")
    site.wait_for_finding("1 more of the namespace's filters")


def rejecting_module() -> bytes:
    it = wasm.Module()
    it.export("proxy_on_configure", 2, 0)
    return it.assemble()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("module", "settings", "finding"),
    [
        (obedient_module(), {"sha256": "0" * 64}, "has another `sha256`"),
        (obedient_module(), {"url": f"http://{HOST}:{WEB}/a.wasm"}, "does not allow"),
        (b"<html>", {}, "is not valid WebAssembly"),
        (rejecting_module(), {}, "rejects its `configuration`"),
    ],
    ids=["digest", "origin", "invalid", "configuration"],
)
def test_a_filter_that_is_not_loaded_fails_every_request(site, module, settings, finding):
    site.federation.apply([policy("spare", publish(site, "broken", module) | settings)])
    served = len(site.served)
    assert [curl(url).status for url in site.urls["spare"].values()] == [500, 500]
    site.wait_for_finding(finding)
    assert len(site.served) == served


@pytest.mark.slow
def test_a_module_is_fetched_when_it_appears_and_then_kept_on_disk(site):
    module = wasm.Module().assemble()
    late = publish(site, "late", module)
    (site.modules / "late.wasm").unlink()
    site.federation.apply([policy("spare", late)])
    expect(500, url := site.urls["spare"]["away"])
    publish(site, "late", module)
    expect(200, url)
    (site.modules / "late.wasm").unlink()
    site.federation.apply([policy("spare", late | {"configuration": "new"})])
    assert curl(url).status == 200


@pytest.mark.slow
def test_requests_avoid_a_gateway_that_cannot_get_a_module(site):
    site.home.add_service("both", WEB, ["http"], HOST)
    site.home.publish()
    kept = publish(site, "kept", obedient_module() + b"\0" + wasm.sized(wasm.sized(b"kept")))
    site.federation.apply([policy("both", kept)])
    expect(200, urls_of(site, "both")["home"])
    (site.modules / "kept.wasm").unlink()
    # `late` prefers its own endpoint, and `away` prefers those of `late`.
    late = site.federation.join("late", "quic")
    late.add_service("both", WEB, ["http"], HOST)
    late.publish()
    order = {"targetRefs": [reference("both")], "order": ["late", "home"]}
    site.federation.apply([resource("FailoverPolicy", "both", order)])
    site.wait_for_finding("all requests through tests/kept fail")
    for caller in (late, site.away):
        url = f"http://{site.federation.address(caller, 'both', WEB, 'http')}"

        def has_retried(caller=caller, url=url):
            assert curl(url, "-d", "order") == (200, "order")
            assert site.served[-1].headers["x-filtered"] == ["request"]
            return 'retries_total{reason="filter_not_loaded"' in caller.page(9903, "/metrics")

        wait_for("a retry", has_retried)
    site.federation.delete([policy("both", kept)])


@pytest.mark.slow
def test_a_body_does_not_lift_the_pause_of_a_filter_that_got_no_approval(site):
    it = wasm.Module()
    call = wasm.pairs({":method": "GET", ":path": "/keys/nobody", ":authority": "keys"})
    ask = it.call("http_call", "keys", call, "", wasm.pairs({}), 5000, RESULT)
    it.export("proxy_on_request_headers", 3, 1, ask)
    it.export("proxy_on_request_body", 3, 0)
    asking = publish(site, "asking", it.assemble(), upstreams=UPSTREAMS, requestBody=True)
    site.federation.apply([policy("spare", asking)])
    served, asked = len(site.served), len(site.asked)
    assert curl(site.urls["spare"]["away"], "--data", "order").status == 500
    assert (len(site.served), len(site.asked)) == (served, asked + 1)


@pytest.mark.slow
def test_the_filters_of_a_namespace_share_a_limit_of_memory(site):
    it = wasm.Module()
    it.export("proxy_on_configure", 2, 1, *[wasm.GROW] * 28)
    large = [publish(site, f"large-{at}", it.assemble()) for at in range(4)]
    site.federation.apply([policy("spare", *large)])
    status, text = curl(url := site.urls["spare"]["home"])
    assert (status, "large-3 failed a request: it exceeded its limit of" in text) == (500, True)
    site.federation.apply([policy("spare", *large[1:])])
    expect(200, url)
    site.federation.apply([policy("spare", site.heads)])


@pytest.mark.slow
def test_a_filter_that_takes_long_leaves_time_for_other_services(site):
    it = wasm.Module()
    # Each copy of 64 KiB is cheap in instructions, so that a request stays below their limit.
    copy = wasm.constant(0) + wasm.constant(wasm.HEAP) + wasm.constant(65536) + b"\xfc\x0a\0\0"
    it.export("proxy_on_request_headers", 3, 0, copy * 4000)
    site.federation.apply([policy("spare", publish(site, "slow", it.assemble()))])
    expect(200, url := site.urls["spare"]["home"])
    host, port = url.removeprefix("http://").split(":")
    neighbour = urls_of(site, "plain")["home"]
    with ExitStack() as stack:
        address = (host, int(port))
        clients = [stack.enter_context(socket.create_connection(address, 60)) for _ in range(800)]
        for client in clients:
            client.sendall(b"GET / HTTP/1.0\r\n\r\n")
        assert curl(neighbour).status == 200
        responses = [client.makefile().read() for client in clients]
    refused = [it for it in responses if " 200 " not in it[:16]]
    assert refused
    assert all("need more than half of a worker's time" in it for it in refused)
    site.wait_for_finding("need more than half of a worker's time")
    site.federation.apply([policy("spare", site.heads)])


@pytest.mark.slow
def test_the_modules_of_a_namespace_share_a_limit_of_size(site):
    def padded(name):
        return wasm.Module().assemble() + b"\0" + wasm.sized(wasm.sized(name) + bytes(22 << 20))

    large = [publish(site, it, padded(it.encode())) for it in ("first", "second", "third")]
    site.federation.apply([policy("spare", *large)])
    site.wait_for_finding("would have more than 64 MiB together")
    site.federation.apply([policy("spare", *large[:2], large[0] | {"name": "again"})])
    expect(200, site.urls["spare"]["home"])
    site.federation.apply([policy("spare", site.heads)])


@pytest.mark.slow
def test_filters_count_towards_the_budget(site):
    spec = {"namespaces": ["team"], "budget": {"wasmFilters": 1}}
    site.federation.apply([resource("Workspace", "team", spec) | {"metadata": {"name": "team"}}])
    two = policy("web", site.heads, site.heads | {"name": "second"})
    two["metadata"]["namespace"] = "team"
    with pytest.raises(RuntimeError, match="`wasmFilters` would be 2 of 1"):
        site.federation.apply([two])


def in_envoy(site, spec):
    """Runs a filter in Envoy, before the same servers."""
    code = {"local": {"filename": str(site.modules / f"{spec['name']}.wasm")}}
    text = {"@type": "type.googleapis.com/google.protobuf.StringValue"}
    config = {
        "root_id": spec.get("rootId", ""),
        "vm_config": {"runtime": "envoy.wasm.runtime.v8", "code": code},
        "configuration": text | {"value": spec.get("configuration", "")},
    }
    plugin = typed("wasm", "filters.http.wasm.v3.Wasm", config=config)
    resources = {
        "listeners": [http_listener(Address(HOST, 8090), "web", plugin)],
        "clusters": [cluster("web", Address(HOST, WEB)), cluster("keys", Address(HOST, KEYS))],
    }
    return envoy({"static_resources": resources}, site.directory)


def observe(site, url, options):
    """What the client and the server get, without the headers that only one proxy writes."""
    names = ("x-filtered", "x-called", "x-echo", "x-pot", "x-filter", "x-user", "x-api-key")
    served = len(site.served)
    status, text = curl(url, "-i", *options)
    head, _, body = text.partition("\n\n")
    lines = sorted(it for it in head.lower().splitlines() if it.split(":")[0] in names)
    # Envoy passes a local response through the filter that has sent it.
    lines = [it for it in lines if status == 200 or it != "x-filtered: response"]
    requests = [
        (it.method, it.path, it.body, [it.headers.get(name) for name in names])
        for it in site.served[served:]
    ]
    return status, lines, body, requests


def compare_with_envoy(site, spec, requests):
    site.federation.apply([policy("spare", spec)])
    with in_envoy(site, spec):
        expected = [observe(site, f"http://{HOST}:8090", it) for it in requests]
    for url in site.urls["spare"].values():
        assert [observe(site, url, it) for it in requests] == expected
    return expected


@pytest.mark.slow
def test_a_module_gives_the_same_results_in_envoy(site):
    spec = site.heads | {"requestBody": True, "responseBody": True}
    requests = [
        ["-d", "text"],
        ["-Hdo-respond: 1"],
        ["-Hdo-call: keys"],
        ["-Hdo-path: /other?a=1", "-Hdo-method: PUT"],
    ]
    assert [it[0] for it in compare_with_envoy(site, spec, requests)] == [200, 418, 200, 200]


@pytest.mark.slow
def test_the_example_gives_the_same_results_in_envoy(site):
    built = EXAMPLE / "target/wasm32-unknown-unknown/release/api_keys.wasm"
    built = Path(os.environ.get("WASM_EXAMPLE", built))
    if not built.exists():
        pytest.skip("the example is not built; see docs/tasks/wasm-filters.md")
    settings = {"configuration": "hunter2", "responseBody": True, "upstreams": UPSTREAMS}
    spec = publish(site, "api-keys", built.read_bytes(), **settings)
    requests = [[], ["-Hx-api-key: bob"], ["-Hx-api-key: ann", "-Hx-user: root"]]
    requests.append(["-Hx-api-key: ann", "-d", "hunter2 and hunter2"])
    assert [(it[0], it[2]) for it in compare_with_envoy(site, spec, requests)] == [
        (401, "send a key in X-Api-Key"),
        (403, "the key is not known"),
        (200, "the password is ***"),
        (200, "*** and ***"),
    ]
