"""An edge's ExternalAuth filter: beside Envoy's ext_authz, failing, and with oauth2-proxy."""

import base64
import itertools
import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, urlencode, urlsplit

import pytest
import yaml

from clients.authorizers import Authorizer, Request, Response, by_name, header, http_server
from clients.envoy import cluster, envoy, http_listener, typed
from clients.secured import Secured, curl, expect, route, secured
from harness import programs
from harness.federation import GATEWAY, Json, reference, resource
from harness.processes import Address, output_of, running, wait_for
from manual.pages import DOCS, blocks

pytestmark = pytest.mark.slow

PROTOCOLS = ("http", "grpc")
PORTS, HOSTS = itertools.count(8100), itertools.count(2)
WEB = reference("web") | {"port": 80}
MIRROR = {"type": "RequestMirror", "requestMirror": {"backendRef": WEB}}
BODY_MAX = 1000


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    with secured(tmp_path_factory.mktemp("authorizers"), 200) as site:
        away = site.federation.join("away", "auto")
        away.add_service("web", 80, ["http"], away.host)
        yield site


@pytest.fixture(scope="module")
def served(site: Secured) -> Iterator[list[Request]]:
    """The requests that have reached `web`, which is not in the edge's cluster."""

    def respond(request: Request) -> Response:
        user = request.headers.get("x-auth-request-email", ["nobody"])
        headers = [("content-type", "text/plain"), ("x-origin", "web")]
        return Response(200, headers, f"{request.path} for {' and '.join(user)}")

    away = site.federation.clusters[1]
    with http_server(Address(away.host, 80), respond) as requests:
        away.publish()
        yield requests


def register(site: Secured, name: str, authorizer: Authorizer, **options: object) -> Json:
    """Exports a running authorizer, and returns a filter that asks it."""
    host, port = authorizer.address
    site.home.add_service(name, port, [authorizer.protocol], host)
    site.home.publish()
    backend = reference(name) | {"port": port}
    options |= {"protocol": authorizer.protocol.upper(), "backendRef": backend}
    return {"type": "ExternalAuth", "externalAuth": options}


def route_to(name: str, service: str, *filters: Json) -> Json:
    """Leads `/NAME` to a ServiceImport."""
    result = route(name, service, 80, *filters)
    result["spec"]["rules"][0]["backendRefs"][0] |= reference(service)
    return result


def ext_authz(protocol: str) -> Json:
    """Envoy's equivalent of the filter in `pair`."""

    def names(*headers: str) -> Json:
        return {"patterns": [{"exact": it} for it in headers]}

    options: Json = {"grpc_service": {"envoy_grpc": {"cluster_name": "auth"}, "timeout": "5s"}}
    if protocol == "http":
        service = {
            "server_uri": {"uri": "http://auth", "cluster": "auth", "timeout": "5s"},
            "path_prefix": "/check",
            "authorization_response": {
                "allowed_upstream_headers": names("x-user", "x-group"),
                "allowed_client_headers_on_success": names("set-cookie"),
            },
        }
        options = {"http_service": service, "allowed_headers": names("cookie", "x-team")}
    options["with_request_body"] = {"max_request_bytes": BODY_MAX}
    return typed("auth", "filters.http.ext_authz.v3.ExtAuthz", **options)


class Case(NamedTuple):
    status: int  # through Rialto
    options: Sequence[str] = ()
    decision: Response | Json = Response()
    path: str = ""


def sending(*headers: str) -> list[str]:
    return [word for it in headers for word in ("-H", it)]


def approval(**fields: object) -> Json:
    return {"status": {}, "ok_response": fields}


H2, CHUNKED = "--http2-prior-knowledge", sending("transfer-encoding: chunked")
TEXT, COOKIES = ("content-type", "text/plain"), [("set-cookie", "a=1"), ("set-cookie", "b=2")]
ALICE = Response(200, [("x-user", "alice")])
DENIAL = Response(401, [TEXT, ("www-authenticate", 'Basic realm="a b"')], "sign in")
GRPC_CALL = [H2, "-d", "", *sending("content-type: application/grpc")]
CASES = {
    "get": Case(200),
    "head": Case(200, ["-I"]),
    "delete": Case(200, ["-XDELETE"]),
    "unusual-method": Case(200, ["-XPROPFIND"]),
    "preflight": Case(401, ["-XOPTIONS", *sending("access-control-request-method: PUT")], DENIAL),
    "query": Case(200, path="?a=1&a=%20+&b=/../c"),
    "empty-query": Case(200, path="?"),
    "encoded-path": Case(200, path="/caf%C3%A9%20x;v=1/"),
    "long-path": Case(200, path="/" + "a" * 4000),
    "http2": Case(200, [H2], ALICE),
    "token": Case(200, sending("Authorization: Bearer " + "t" * 6000)),
    "cookies": Case(200, ["-b", "a=1; b=2"]),
    "http2-cookies": Case(200, [H2, *sending("cookie: a=1", "cookie: b=2")]),
    "listed-header": Case(200, sending("X-TEAM: Red")),
    "unlisted-header": Case(200, sending("x-other: 1")),
    "empty-header": Case(200, sending("x-team;")),
    "repeated-header": Case(200, sending("x-team: a", "x-team: b")),
    "body": Case(200, ["-d", '{"a": "é"}']),
    "empty-body": Case(200, ["-d", ""]),
    "chunked-body": Case(200, ["-XPUT", "-d", "abc", *CHUNKED]),
    "http2-body": Case(200, [H2, "-d", "abc"]),
    "binary-body": Case(200, ["-d", os.fsdecode(b"a\xff")]),
    "continue": Case(200, ["-d", "abc", *sending("expect: 100-continue")]),
    "largest-body": Case(200, ["-d", "a" * BODY_MAX]),
    "too-large": Case(413, ["-d", "a" * (BODY_MAX + 1)]),
    "too-large-chunked": Case(413, ["-d", "a" * (BODY_MAX + 1), *CHUNKED]),
    "user": Case(200, [], ALICE),
    "non-ascii-user": Case(200, [], Response(200, [("x-user", "zoë")])),
    "empty-user": Case(200, sending("x-user: own"), Response(200, [("x-user", "")])),
    "replaced-user": Case(200, sending("x-user: own", "X-User: other"), ALICE),
    "unconfirmed-user": Case(200, sending("x-user: own")),
    "underscore-user": Case(200, sending("x_user: own"), ALICE),
    "two-groups": Case(200, [], Response(200, [("x-group", "a"), ("x-group", "b")])),
    "unlisted-grant": Case(200, [], Response(200, [("x-other", "1")], "ignored")),
    "renewed-cookies": Case(200, [], Response(200, COOKIES)),
    "denied": Case(401, [], DENIAL),
    "denied-head": Case(401, ["-I"], DENIAL),
    "denied-http2-body": Case(401, [H2, "-d", "abc"], DENIAL),
    "denied-grpc-call": Case(200, GRPC_CALL, DENIAL),
    "redirect": Case(302, [], Response(302, [("location", "https://id.test/?a=%2F"), *COOKIES])),
    "large-denial": Case(403, [], Response(403, [("content-type", "text/html")], "é" * 20000)),
    "untyped-denial": Case(403, [], Response(403, [], "no")),
    "rate-limited": Case(429, [], Response(429, [("retry-after", "3")])),
    "accepted": Case(202, [], Response(202)),
    "failure": Case(403, [], Response(503, [TEXT], "secret")),
    "dot-segment": Case(400, ["--path-as-is"], path="/a/../b"),
}
GRPC_CASES = {
    "bare-approval": Case(200, [], {"status": {}}),
    "bare-denial": Case(403, [], {"status": {"code": 16}}),
    "empty-message": Case(403, [], {}),
    "ok-with-denial": Case(403, [], {"status": {}, "denied_response": {}}),
    "remove": Case(200, sending("x-team: a"), approval(headers_to_remove=["X-Team", "host"])),
    "set-and-remove": Case(
        200, [], approval(headers=[header("x-a", "1")], headers_to_remove=["x-a"])
    ),
    "set-host": Case(200, [], approval(headers=[header("host", "other.test")])),
    "set-query": Case(403, [], approval(query_parameters_to_set=[{"key": "a", "value": "1"}])),
    "append": Case(
        200, sending("x-a: 1"), approval(headers=[header("x-a", "2", append={"value": True})])
    ),
}
for action in (
    "APPEND_IF_EXISTS_OR_ADD",
    "ADD_IF_ABSENT",
    "OVERWRITE_IF_EXISTS_OR_ADD",
    "OVERWRITE_IF_EXISTS",
):
    changes = [header(it, "new", append_action=action) for it in ("x-origin", "x-absent")]
    GRPC_CASES[action] = Case(
        200, sending("x-origin: client"), approval(headers=changes, response_headers_to_add=changes)
    )

# What each proxy writes for itself, whatever an authorizer decides.
OWN_HEADERS = (
    *("date", "server", "connection", "transfer-encoding", "x-envoy-", "x-request-id", "forwarded"),
    *("x-forwarded-host", "x-forwarded-port", "x-forwarded-scheme", "x-scheme", "x-real-ip"),
)
# The attributes of a CheckRequest that only Envoy sends.
NOT_SENT = (
    "authorizer.source.address.socket_address.port_value",
    "authorizer.destination",
    "authorizer.request.time",
)
ONLY_ENVOY_ALLOWS = {"client.status": (200, 403), "server.requests": (1, 0)}
# Every other difference, by `CASE` or `PROTOCOL-CASE`, as (Envoy's, Rialto's).
DIFFERENCES: dict[str, Json] = {
    # Rialto is stricter.
    "dot-segment": {
        "client.status": (200, 400),
        "authorizer.requests": (1, 0),
        "server.requests": (1, 0),
    },
    "empty-message": ONLY_ENVOY_ALLOWS,
    "ok-with-denial": ONLY_ENVOY_ALLOWS,
    "set-query": ONLY_ENVOY_ALLOWS,
    "set-host": {"server.headers.host": (["other.test"], ["shop.test"])},
    "http-unconfirmed-user": {"server.headers.x-user": (["own"], None)},
    "underscore-user": {"server.headers.x_user": (["own"], None)},
    # Rialto passes on what Envoy rewrites.
    "unusual-method": {"server.headers.content-length": (["0"], None)},
    "http-repeated-header": {"authorizer.headers.x-team": (["a,b"], ["a", "b"])},
    "append": {"server.headers.x-a": (["1,2"], ["1", "2"])},
    "two-groups": {"server.headers.x-group": (["b"], ["a", "b"])},
    "grpc-binary-body": {
        "authorizer.body": ("a!", "a\ufffd"),
        "authorizer.raw_body": (None, b"a\xff"),
    },
    "http-denied-head": {
        "client.headers.content-type": (None, ["text/plain"]),
        "client.headers.content-length": (None, ["0"]),
    },
    # Rialto should do as Envoy does.
    "grpc-continue": {"authorizer.headers.expect": (None, "100-continue")},
    "ADD_IF_ABSENT": {"client.headers.x-origin": (["web"], ["new"])},
    "OVERWRITE_IF_EXISTS": {"client.headers.x-absent": (None, ["new"])},
}


def differences(theirs: Json, ours: Json) -> Json:
    """Leaves out what only follows from another status, or from a request that was not sent."""
    found = {
        it: (theirs.get(it), ours.get(it)) for it in theirs | ours if theirs.get(it) != ours.get(it)
    }
    ignored = ["authorizer.id", *NOT_SENT]
    if re.fullmatch(r"RIA\d+ [\w ]+\n", ours["client.body"]):
        # Each proxy words its own errors.
        ignored += ["client.headers", "client.body"]
    causes = found.keys() & {"client.status", "authorizer.requests", "server.requests"}
    ignored += [it.split(".")[0] for it in causes]
    return {it: found[it] for it in found if it in causes or not it.startswith(tuple(ignored))}


def flatten(prefix: str, value: Any) -> Json:
    """The fields of a message or dictionary, by names such as `server.headers.host`."""
    if isinstance(value, Request):
        value = value._asdict()
    elif hasattr(value, "ListFields"):
        value = {field.name: it for field, it in value.ListFields()}
    if not hasattr(value, "items"):
        return {prefix: value}
    parts = (
        flatten(f"{prefix}.{name}", it)
        for name, it in value.items()
        if not name.startswith(OWN_HEADERS)
    )
    return {name: it for part in parts for name, it in part.items()}


@dataclass
class Pair:
    """Envoy and the edge, in front of the same authorizer and server."""

    authorizer: Authorizer
    served: list[Request]
    urls: tuple[str, str]

    def observe(self, url: str, case: Case) -> Json:
        self.authorizer.decision = case.decision
        self.authorizer.asked.clear()
        self.served.clear()
        status, text = curl(url + case.path, "-i", "-H", "host: shop.test", *case.options)
        *interim, final = text.split("HTTP/1.1 100 Continue\n\n")
        head, _, body = final.partition("\n\n")
        headers = by_name(line.split(":", 1) for line in head.splitlines()[1:])
        seen = flatten("client", {"status": status, "headers": headers, "body": body})
        seen["client.continues"] = len(interim)
        for name, requests in (("authorizer", self.authorizer.asked), ("server", self.served)):
            seen[f"{name}.requests"] = len(requests)
            for request in requests:
                seen |= flatten(name, getattr(request, "attributes", request))
        return {name.replace(".request.http", ""): it for name, it in seen.items()}


@pytest.fixture(scope="class")
def pairs(site: Secured, served: list[Request]) -> Iterator[dict[str, Pair]]:
    http = {
        "path": "/check",
        "allowedHeaders": ["Cookie", "X-Team"],
        "allowedResponseHeaders": ["X-User", "X-Group"],
    }
    web = cluster("web", Address(site.federation.clusters[1].host, 80))
    pairs, routes = {}, []
    with ExitStack() as stack:
        for protocol, options in (("http", {"http": http}), ("grpc", {})):
            address, front = (Address(site.home.host, next(PORTS)) for _ in range(2))
            authorizer = stack.enter_context(Authorizer(protocol, address).running())
            ask = register(site, protocol, authorizer, forwardBody={"maxSize": BODY_MAX}, **options)
            routes.append(route_to(protocol, "web", ask))
            listener = http_listener(front, "web", ext_authz(protocol), use_remote_address=True)
            clusters = [web, cluster("auth", address, http2=protocol == "grpc")]
            bootstrap = {"static_resources": {"listeners": [listener], "clusters": clusters}}
            stack.enter_context(envoy(bootstrap, site.directory, f"envoy-{protocol}"))
            urls = f"http://{front}/{protocol}", f"{site.http}/{protocol}"
            pairs[protocol] = Pair(authorizer, served, urls)
        site.serve(routes)
        for protocol in PROTOCOLS:
            expect(200, f"{site.http}/{protocol}")
        yield pairs


class TestBesideEnvoy:
    @pytest.mark.parametrize(
        ("protocol", "name"),
        [*itertools.product(PROTOCOLS, CASES), *itertools.product(["grpc"], GRPC_CASES)],
    )
    def test_client_authorizer_and_server_see_the_same(
        self, pairs: dict[str, Pair], protocol: str, name: str
    ) -> None:
        pair, case = pairs[protocol], (CASES | GRPC_CASES)[name]
        theirs, ours = (pair.observe(url, case) for url in pair.urls)
        assert ours["client.status"] == case.status
        known = DIFFERENCES.get(f"{protocol}-{name}", DIFFERENCES.get(name, {}))
        assert differences(theirs, ours) == known


def fallback(service: str) -> Json:
    spec = {"targetRefs": [reference(service)], "fallback": {"backendRef": reference("web")}}
    return resource("TrafficPolicy", service, spec)


@pytest.fixture(scope="module")
def detours(site: Secured) -> Iterator[None]:
    """Services that lead to `web` only as a mirror or fallback; `decoy` takes the originals."""
    decoy = Address(site.federation.host, 80)
    with http_server(decoy, lambda _: Response()):
        for name, host in (("decoy", decoy.host), ("mirrored", None), ("empty", None)):
            site.home.add_service(name, 80, ["http"], host)
        site.home.publish()
        rule = {"filters": [MIRROR], "backendRefs": [WEB | reference("decoy")]}
        spec = {"parentRefs": [reference("mirrored")], "rules": [rule]}
        site.federation.apply([resource("HTTPRoute", "mirrored", spec), fallback("empty")])
        yield


@pytest.mark.usefixtures("detours")
@pytest.mark.parametrize("protocol", PROTOCOLS)
@pytest.mark.parametrize("trouble", ["dead", "slow", "denying"])
def test_nothing_reaches_a_server_without_approval(
    site: Secured, served: list[Request], protocol: str, trouble: str
) -> None:
    # A fallback keeps the port, so the authorizer has that of `web`.
    authorizer = Authorizer(protocol, Address(f"127.200.0.{next(HOSTS)}", 80))
    prefix = f"{protocol}-{trouble}"

    def call_all(phase: str) -> set[int]:
        urls = [f"{site.http}/{prefix}-{way}/{phase}" for way in ways]
        with ThreadPoolExecutor(len(urls)) as pool:
            return {reply.status for reply in pool.map(curl, urls)}

    def arrivals(phase: str) -> list[str]:
        return [it.path for it in served if prefix in it.path and it.path.endswith(f"/{phase}")]

    def wait_until_all_arrive(phase: str) -> None:
        wait_for(
            "a request on every way",
            lambda: call_all(phase) == {200} and len(set(arrivals(phase))) == len(ways),
        )

    with ExitStack() as stack:
        stack.enter_context(authorizer.running())
        ask = register(site, prefix, authorizer)
        ways = {
            "direct": ("web", [ask]),
            "mirror-first": ("decoy", [MIRROR, ask]),
            "mirror-last": ("decoy", [ask, MIRROR]),
            "services-mirror": ("mirrored", [ask]),
            "fallback": ("empty", [ask]),
        }
        # The 200 of the authorizer's own fallback must not pass for an approval.
        site.federation.apply([fallback(prefix)])
        site.serve(
            [route_to(f"{prefix}-{way}", to, *filters) for way, (to, filters) in ways.items()]
        )
        wait_until_all_arrive("before")
        if trouble == "dead":
            stack.close()
            assert call_all("during") == {403}
            stack.enter_context(authorizer.running())
        elif trouble == "slow":
            with authorizer.paused:
                assert call_all("during") == {403}
        else:
            authorizer.decision = DENIAL
            assert call_all("during") == {401}
            authorizer.decision = Response()
        # A mirrored request, or one that a late approval had released, would arrive before these.
        wait_until_all_arrive("after")
    assert arrivals("during") == []


@dataclass
class Provider:
    """An OpenID Connect provider that signs everybody in as Alice."""

    url: str
    key: Path

    def respond(self, request: Request) -> Response:
        if request.path.startswith("/authorize"):
            query = dict(parse_qsl(urlsplit(request.path).query))
            result = urlencode({"code": "code", "state": query["state"]})
            return Response(302, [("location", f"{query['redirect_uri']}?{result}")])
        modulus = output_of(["openssl", "rsa", "-in", self.key, "-noout", "-modulus"]).split("=")[1]
        documents = {
            "/.well-known/openid-configuration": {
                "issuer": self.url,
                "authorization_endpoint": f"{self.url}/authorize",
                "token_endpoint": f"{self.url}/token",
                "jwks_uri": f"{self.url}/keys",
            },
            "/keys": {"keys": [{"kty": "RSA", "e": "AQAB", "n": encode(bytes.fromhex(modulus))}]},
            "/token": {"access_token": "a", "expires_in": 3600, "id_token": self.id_token()},
        }
        return Response(
            200, [("content-type", "application/json")], json.dumps(documents[request.path])
        )

    def id_token(self) -> str:
        claims = {
            "iss": self.url,
            "aud": "shop",
            "exp": 2**32,
            "sub": "1",
            "email": "alice@id.test",
        }
        signed = ".".join(encode(json.dumps(it).encode()) for it in ({"alg": "RS256"}, claims))
        command = ["openssl", "dgst", "-sha256", "-sign", str(self.key)]
        return f"{signed}.{encode(subprocess.check_output(command, input=signed.encode()))}"


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def from_the_manual(start: str) -> str:
    (text,) = (it.text for it in blocks(DOCS / "tasks/edge-access.md") if it.text.startswith(start))
    return text


def test_chromium_signs_in_with_oauth2_proxy(
    site: Secured, served: list[Request], tmp_path: Path
) -> None:
    program = shutil.which("oauth2-proxy") or pytest.skip("needs `oauth2-proxy` or micromamba")
    browser = [*programs.chromium(), f"--user-data-dir={tmp_path}/profile"]
    browser += ["--ignore-certificate-errors", "--dump-dom"]
    address = Address(site.federation.host, next(PORTS))
    provider = Provider(f"http://{address}", tmp_path / "key")
    output_of(["openssl", "genrsa", "-out", provider.key, "2048"])
    flags = from_the_manual("--upstream") + (
        f"--provider=oidc --oidc-issuer-url={provider.url} --client-id=shop --client-secret=secret"
        f" --email-domain=id.test --cookie-secret={'s' * 32} --http-address={site.home.host}:4180"
    )
    with (
        http_server(address, provider.respond),
        running([program, *flags.split()], tmp_path / "oauth2-proxy.log"),
    ):
        expect(200, f"http://{site.home.host}:4180/oauth2/ping")
        site.home.add_service("oauth2-proxy", 4180, ["http"], site.home.host)
        site.home.publish()
        spec = {"parentRefs": [{"name": GATEWAY}]} | yaml.safe_load(from_the_manual("rules:"))
        site.serve([resource("HTTPRoute", "storefront", spec)])
        site.federation.address(site.home, "web", 80, "http")
        served.clear()
        expect(302, site.https, *sending("x-auth-request-email: alice@id.test"))
        assert curl(site.https, "-b", "_oauth2_proxy=invalid").status == 302
        assert curl(site.https, *sending("accept: application/json")).status == 401
        # By default, oauth2-proxy responds to these with 200 without a session.
        for path in ("ping", "ready", "robots.txt", "oauth2/ping", "oauth2/static/css/all.min.css"):
            assert curl(f"{site.https}/{path}").status in (200, 302)
        assert served == []
        page = "/orders?page=2"
        assert f"{page} for alice@id.test" in output_of([*browser, site.https + page])
