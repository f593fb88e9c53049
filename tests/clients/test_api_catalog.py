"""The API catalog, with nginx serving documents and grpcio offering reflection."""

import json
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import grpc
import pytest
import yaml
from google.protobuf import descriptor_pb2, descriptor_pool
from grpc_reflection.v1alpha import reflection, reflection_pb2

from clients.secured import curl, expect, secured
from harness.federation import NAMESPACE, Json, reference, resource, write
from harness.processes import wait_for

HTTP, TLS, DYING = 8080, 8443, 8081
GRPC_PORTS = {"v1alpha": 9001, "v1": 9002, "none": 9003}
CLIENT, STAFF = "tests/client", "every workload in namespace staff"
MARKUP = "<img src=x onerror=alert(1)>"
SECRET = "hunter2"


def document(paths: Json, **more: object) -> Json:
    return {"openapi": "3.1.0", "info": {"title": "Books", "version": "2"}, "paths": paths} | more


BOOKS: Json = {
    "/books": {"get": {"summary": "Lists books"}, "post": {"operationId": "addBook"}},
    "/books/{id}": {"get": {}, "delete": {"deprecated": True}, "parameters": []},
}
HOSTILE = {
    "/plain": {"get": {"summary": f"{MARKUP}\x1b[2J\r\nforged\u202e line" + "!" * 9000}},
    "/escape\x1b[31m": {"get": {}},
    "/other": {"$ref": "other.json#/item"},
}
DOCUMENTS = {
    "books": json.dumps(document(BOOKS, servers=[{"url": "/v1"}])),
    "newer": yaml.dump(
        {"swagger": "2.0", "basePath": "/v1", "paths": BOOKS | {"/authors": {"get": {}}}}
    ),
    "hostile": json.dumps(document(HOSTILE)),
    "many": json.dumps(document({f"/item/{it}": {"get": {}} for it in range(600)})),
    "elsewhere": json.dumps(document({"$ref": "paths.json"})),
    "huge": json.dumps(document(BOOKS, padding="x" * (5 << 20))),
    "malformed": f'{{"openapi": "3.0.0",\n"paths": {SECRET}',
    "private": json.dumps({"password": SECRET}),
}


def start_grpc(address, version):
    file = descriptor_pb2.FileDescriptorProto(name="shop.proto", package="shop", syntax="proto3")
    file.message_type.add(name="Item")
    types = {"input_type": ".shop.Item", "output_type": ".shop.Item"}
    cart = file.service.add(name="Cart")
    cart.method.add(name="Add", **types)
    cart.method.add(name="Watch", server_streaming=True, **types).options.deprecated = True
    file.service.add(name="NotServed").method.add(name="Hidden", **types)
    # The server sends the whole file for each of these, 6 MB together.
    file.options.java_package = "a" * 200_000
    empty = [f"shop.{file.service.add(name=f'Empty{it}').name}" for it in range(30)]
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    server = grpc.server(ThreadPoolExecutor(2))
    names = ["shop.Cart", *empty, reflection.SERVICE_NAME]
    if version == "v1alpha":
        reflection.enable_server_reflection(names, server, pool)
    elif version == "v1":
        # grpcio has only the older name; the messages are the same.
        handler = grpc.stream_stream_rpc_method_handler(
            reflection.ReflectionServicer(names, pool).ServerReflectionInfo,
            reflection_pb2.ServerReflectionRequest.FromString,
            reflection_pb2.ServerReflectionResponse.SerializeToString,
        )
        methods = {"ServerReflectionInfo": handler}
        service = "grpc.reflection.v1.ServerReflection"
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(service, methods)])
    server.add_insecure_port(address)
    server.start()
    return server


def add(site, cluster, name, api, port=HTTP, protocol="http", **changes):
    cluster.add_service(name, port, [protocol], site.home.host)
    cluster.services[name] |= ({"api": api} if api else {}) | changes


def cluster_scoped(kind, name, spec):
    return resource(kind, name, spec) | {"metadata": {"name": name}}


def access_policy(service, *rules, action="ALLOW"):
    spec = {"targetRefs": [reference(service)], "action": action, "rules": rules}
    return resource("AccessPolicy", f"{service}-{action.lower()}", spec)


def rule(source, **request):
    return {"from": [source], "to": [request]}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("catalog"), 210) as site:
        files = site.directory / "documents"
        files.mkdir()
        for name, text in DOCUMENTS.items():
            (files / name).write_text(text)
        serve = f"root {files}; location /moved {{ return 302 /books; }}"
        serve += " location /v1/ { return 200; }"
        site.nginx(HTTP, "", serve)
        certificate, key = site.files("server")
        serve += f" ssl_certificate {certificate}; ssl_certificate_key {key};"
        serve += f" ssl_client_certificate {site.files('ca')[0]}; ssl_verify_client on;"
        site.nginx(TLS, "ssl", serve)
        references = [{"group": "", "kind": "ConfigMap", "name": "ca"}]
        validation = {"hostname": "server.test", "caCertificateRefs": references}
        spec = {"targetRefs": [reference("tls")], "validation": validation}
        version = {"apiVersion": "gateway.networking.k8s.io/v1"}
        write(site.policies / "tls.yaml", resource("BackendTLSPolicy", "tls", spec) | version)

        home, away = site.home, site.federation.join("away", "quic")
        site.away = away
        site.grpc = {}
        for name, port in (GRPC_PORTS | {"dying": DYING}).items():
            site.grpc[name] = start_grpc(f"{home.host}:{port}", name.replace("dying", "v1"))
            site.federation.stack.callback(site.grpc[name].stop, 0)
            add(site, away, f"grpc-{name}", {"grpcReflection": True}, port, "grpc")
        away.services["grpc-dying"]["check"] = {"interval": "1s", "unhealthyAfter": 1}
        for name in [*DOCUMENTS, "moved", "absent"]:
            add(site, home, name, {"openapi": f"/{name}"})
        add(site, away, "books", {"openapi": "/newer"})
        add(site, home, "tls", {"openapi": "/books"}, TLS)
        add(site, home, "opaque", {"openapi": "/books"}, protocol="tcp")
        add(site, away, "by-object", None, export=False)
        add(site, away, "unnamed", None)
        home.publish()
        away.publish()
        export = resource("ServiceExport", "by-object", {"api": {"openapi": "/books"}})
        client = {"identities": ["spiffe://*/ns/tests/sa/client"]}
        reading = rule(client, methods=["GET"], paths=["/v1/books/*"])
        site.federation.apply(
            [
                cluster_scoped("Workspace", "office", {"namespaces": ["staff"]}),
                export | {"apiVersion": "multicluster.x-k8s.io/v1alpha1"},
                access_policy("books", reading, rule({"workspaces": ["office"]}, methods=["POST"])),
                access_policy("books", rule(client, paths=["/v1/books/secret"]), action="DENY"),
                access_policy("opaque", reading),
                access_policy("grpc-v1", rule(client, paths=["/shop.Cart/Add"])),
            ]
        )
        yield site


def catalog(site, service, host=None, token=None):
    url = f"http://{host or site.federation.host}:7601/api/v1/namespaces/{NAMESPACE}"
    token = token or (site.directory / "admin.token").read_text()
    headers = {"Authorization": f"Bearer {token.strip()}"}
    request = urllib.request.Request(f"{url}/services/{service}/api", headers=headers)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(request, timeout=30) as response:
        return json.load(response)


def catalog_in(site, service, states=("Current",), reason="", **options):
    def attempt():
        api = catalog(site, service, **options)
        found = tuple(it["state"] for it in api["clusters"])
        if found != states or reason not in api["clusters"][0].get("reason", ""):
            raise RuntimeError(api["clusters"])
        return api

    return wait_for(f"the API of {service}", attempt)


def callers(api):
    return {f"{it['method']} {it['path']}": it["access"]["summary"] for it in api["operations"]}


def test_two_clusters_operations_are_merged_with_their_callers(site):
    api = catalog_in(site, "books", ("Current", "Current"))
    assert callers(api) == {
        "GET /v1/authors": "nobody",
        "GET /v1/books": CLIENT,
        "POST /v1/books": STAFF,
        "DELETE /v1/books/{id}": "nobody",
        "GET /v1/books/{id}": f"partly: {CLIENT}; "
        "may depend on the parameters: rules name /v1/books/secret",
    }
    text = " ".join(site.federation.rialto("describe", "service", "tests/books").split())
    assert "home: OpenAPI at /books (Books 2), fetched " in text
    assert f"GET /v1/authors nobody [only in away] GET /v1/books {CLIENT} Lists books" in text
    assert "DELETE /v1/books/{id} nobody [deprecated]" in text


def test_gateways_decide_as_the_catalog_says(site):
    url = f"http://{site.away.resolve(['books'])['books']}:{HTTP}/v1"
    expect(200, f"{url}/books")
    calls = ["GET /authors", "GET /books", "POST /books", "DELETE /books/7"]
    calls += ["GET /books/7", "GET /books/secret"]
    statuses = [curl(url + path, "-X", method).status for method, path in map(str.split, calls)]
    assert statuses == [403, 200, 403, 403, 200, 403]


def test_a_filter_makes_access_partial(site):
    everybody = access_policy("many", {"from": [{"everybody": True}]})
    module = {"name": "keys", "url": "https://files.test/keys.wasm", "sha256": "0" * 64}
    everybody["spec"]["wasmFilters"] = [module]
    site.federation.apply([everybody])
    assert all("partly" in it for it in callers(catalog_in(site, "many")).values())
    site.federation.delete([everybody])


def test_a_port_that_is_not_http_has_the_access_of_a_connection(site):
    api = catalog_in(site, "opaque")
    assert set(callers(api).values()) == {"nobody"}
    assert any("not declared as HTTP" in it for it in api["notes"])


@pytest.mark.parametrize(
    ("version", "who"), [("v1", [CLIENT, "nobody"]), ("v1alpha", ["every caller"] * 2)]
)
def test_reflection_lists_the_methods_that_are_served(site, version, who):
    api = catalog_in(site, f"grpc-{version}")
    assert callers(api) == {"POST /shop.Cart/Add": who[0], "POST /shop.Cart/Watch": who[1]}
    watch = api["operations"][1]
    assert watch["summary"] == "(shop.Item) returns (stream shop.Item)"
    assert watch["deprecated"]


@pytest.mark.parametrize("service", ["by-object", "tls"])
def test_a_service_export_names_a_document_and_tls_applies(site, service):
    assert len(catalog_in(site, service)["operations"]) == 4


def test_a_service_without_a_source_has_no_section(site):
    assert catalog_in(site, "grpc-v1") and catalog(site, "unnamed")["clusters"] == []
    assert "\nAPI\n" not in site.federation.rialto("describe", "service", "tests/unnamed")


@pytest.mark.parametrize(
    ("service", "reason"),
    [
        ("huge", "more than 4 MiB"),
        ("malformed", "not valid JSON, or too complex, at line 2"),
        ("private", "neither `openapi: 3.x` nor `swagger: 2.0`"),
        ("moved", "returned 302, and redirects are not followed"),
        ("absent", "returned 404"),
        ("grpc-none", "does not offer gRPC reflection"),
    ],
)
def test_a_failure_has_a_reason_that_quotes_nothing(site, service, reason):
    api = catalog_in(site, service, ("Missing",), reason)
    assert api["operations"] == []
    assert SECRET not in json.dumps(api)


def test_operations_beyond_the_limit_are_counted(site):
    api = catalog_in(site, "many")
    assert (len(api["operations"]), api["clusters"][0]["omitted"]) == (500, 100)
    assert catalog_in(site, "elsewhere")["clusters"][0]["omitted"] == 1


def test_hostile_text_stays_one_short_line_of_text(site):
    api = catalog_in(site, "hostile")
    (operation,) = api["operations"]
    assert operation["summary"].startswith(f"{MARKUP} [2J forged line!")
    assert (len(operation["summary"]), api["clusters"][0]["omitted"]) == (160, 2)
    assert "\x1b" not in site.federation.rialto("describe", "service", "tests/hostile")


def test_operations_stay_out_of_raft(site):
    catalog_in(site, "by-object")
    files = [it for it in (site.directory / "bridge").rglob("*") if it.is_file()]
    stored = b"".join(it.read_bytes() for it in files)
    assert b'"openapi":"/books"' in stored
    assert b"Lists books" not in stored


def test_callers_are_shown_only_as_far_as_the_user_may_read(site):
    role = {"rules": [{"verbs": ["read"], "kinds": ["Service"]}]}
    workspace = cluster_scoped("Workspace", "team", {"namespaces": [NAMESPACE]})
    site.federation.apply([workspace, cluster_scoped("Role", "services", role)])

    def seen_by(role):
        create = ["token", "create", role, "--role", role, "--scope", "workspace:team"]
        return catalog_in(site, "books", ("Current",) * 2, token=site.federation.rialto(*create))

    api = seen_by("viewer")
    assert callers(api)["POST /v1/books"] == "every workload in namespaces that you may not read"
    assert "staff" not in json.dumps(api)
    assert ["access" in it for it in seen_by("services")["operations"]] == [False] * 5


def test_a_list_becomes_stale_when_its_endpoint_dies(site):
    catalog_in(site, "grpc-dying")
    site.grpc["dying"].stop(0)
    api = catalog_in(site, "grpc-dying", ("Stale",), "no healthy endpoint")
    assert [it["stale"] for it in api["operations"]] == [True, True]
    assert "stale, fetched" in site.federation.rialto("describe", "service", "tests/grpc-dying")


def test_another_control_plane_node_shows_the_same(site):
    expected = catalog_in(site, "books", ("Current",) * 2)["operations"]
    host = urlsplit(site.federation.add_node()).hostname
    assert catalog_in(site, "books", ("Current",) * 2, host=host)["operations"] == expected
