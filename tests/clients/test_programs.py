"""curl, Java's HttpClient, a browser, psql, redis-cli and dig, as people run them."""

import base64
import hashlib
import json
import re
import tempfile
import uuid
from pathlib import Path
from typing import Any

import pytest

from clients.testbed import Scenario, Testbed
from harness import programs
from harness.processes import Address, output_of, running, wait_for

CURL = {
    "http1": ("1", "http", []),
    "upgrade-offer": ("1", "http", ["--http2"]),
    "chunked": ("1", "http", ["--header", "Transfer-Encoding: chunked"]),
    "http2": ("2", "http2", ["--http2-prior-knowledge"]),
    "braces-http1": ("1", "http", ["--request-target", "/a{b}?q=[1]"]),
    "braces-http2": ("2", "http2", ["--http2-prior-knowledge", "--request-target", "/a{b}?q=[1]"]),
}


@pytest.mark.parametrize("name", CURL)
def test_curl(testbed: Testbed, name: str) -> None:
    version, port, options = CURL[name]
    curl = [
        programs.installed("curl", "curl"),
        "-sS",
        "--fail-with-body",
        "--noproxy",
        "*",
        *options,
    ]

    def run(address: Address) -> Any:
        # Above 1 MiB curl waits for 100 Continue.
        upload = [*curl, "--data-binary", "@-", f"{address}/echo"]
        return json.loads(output_of(upload, "x" * 1_100_000))

    paths = testbed.web(version, port)
    testbed.compare(Scenario(paths, run, lambda seen: seen["bytes"] == 1_100_000))


def test_curl_sends_utf8_in_a_query(testbed: Testbed) -> None:
    """Node refuses such a request, so Python's file server answers it."""
    curl = [programs.installed("curl", "curl"), "-sS", "--fail-with-body", "--noproxy", "*"]
    server = ["python", "-m", "http.server", "--directory", str(programs.SOURCES), "--bind"]
    paths = testbed.serve("files", "http", lambda at: [*server, at.host, str(at.port)])

    def run(address: Address) -> str:
        return output_of([*curl, f"{address}/echo.py?q=café"])

    testbed.compare(Scenario(paths, run, lambda text: "serve_udp" in text))


@pytest.mark.slow
@pytest.mark.parametrize("port", ["http", "auto", "detect"])
def test_java_http_client(testbed: Testbed, port: str) -> None:
    client = programs.java("WebClient")

    def run(address: Address) -> Any:
        return json.loads(output_of([*client, str(address)]))

    paths = testbed.web("1", port)
    testbed.compare(Scenario(paths, run, lambda results: {it["status"] for it in results} == {200}))


@pytest.mark.slow
def test_browser(testbed: Testbed) -> None:
    browser = programs.chromium()
    pages = testbed.web("1", "http")
    websockets = testbed.echo("websocket", "http")
    websocket_of = {address: websockets[path] for path, address in pages.items()}

    def run(address: Address) -> Any:
        profile = tempfile.mkdtemp(dir=testbed.federation.directory)
        log = Path(profile, "console.log")
        url = f"http://{address}/page#{websocket_of[address]}"
        with running([*browser, f"--user-data-dir={profile}", url], log):
            logged = wait_for("the page", lambda: re.search(rb"RESULT (\S+) ", log.read_bytes()))
        return json.loads(base64.b64decode(logged[1]))

    testbed.compare(Scenario(pages, run, lambda result: result.get("messages") == [1, 200, 70000]))


SQL = """
create temporary table numbers (n int);
copy numbers from stdin;
{rows}
\\.
select sum(n) from numbers;
copy (select n, repeat('x', 100) from numbers order by n) to stdout;
select pg_sleep(1);
""".format(rows="\n".join(map(str, range(20_000))))


@pytest.mark.slow
@pytest.mark.parametrize("port", ["tcp", "detect", "auto"])
def test_psql(testbed: Testbed, port: str) -> None:
    psql = [programs.installed("psql", "postgresql-client"), "-XAtq", "-U", "tester", "postgres"]
    directory = testbed.federation.directory
    paths = testbed.serve("postgres", port, lambda at: programs.postgres(directory, at))

    def run(address: Address) -> Any:
        printed = output_of([*psql, "-h", address.host, "-p", str(address.port)], SQL)
        return [printed.split()[0], hashlib.sha256(printed.encode()).hexdigest()]

    wait_for("PostgreSQL", lambda: run(paths["direct"]))
    testbed.compare(Scenario(paths, run, lambda result: result[0] == "199990000"))


@pytest.mark.slow
@pytest.mark.parametrize("port", ["tcp", "detect", "auto"])
def test_redis_cli(testbed: Testbed, port: str) -> None:
    client = programs.installed("redis-cli", "redis-tools")
    server = [programs.installed("redis-server", "redis-server"), "--save", "", "--bind"]
    paths = testbed.serve("redis", port, lambda at: [*server, at.host, "--port", str(at.port)])

    def run(address: Address) -> Any:
        redis = [client, "-h", address.host, "-p", str(address.port)]
        key = uuid.uuid4().hex
        # Inline commands, whose first line looks much like an HTTP request. With a slash it is
        # one of HTTP/0.9, which an `auto` port takes for HTTP.
        first = f"GET {key}" if port == "auto" else f"GET /{key}"
        output_of([*redis, "--pipe"], f"{first}\r\n" + f"INCR {key}\r\n" * 10_000)
        output_of([*redis, "-x", "SET", f"{key}-large"], "v" * 2_000_000)
        blocked = output_of([*redis, "BLPOP", f"{key}-list", "1"])
        large = output_of([*redis, "GET", f"{key}-large"])
        return [output_of([*redis, "GET", key]), len(large), blocked]

    testbed.compare(Scenario(paths, run, lambda result: result == ["10000\n", 2_000_001, "\n"]))


DIG = {
    "udp": ["a.test"],
    "tcp": ["+tcp", "a.test"],
    "large-datagram": ["+bufsize=4096", "+ignore", "large.example", "TXT"],
    "truncated-then-tcp": ["+noedns", "large.example", "TXT"],
}


@pytest.mark.parametrize("name", DIG)
def test_resolver(testbed: Testbed, name: str) -> None:
    server = [programs.installed("dnsmasq", "dnsmasq-base"), "--no-daemon", "--conf-file=/dev/null"]
    server += ["--bind-interfaces", "--no-resolv", "--no-hosts", "--edns-packet-max=4096"]
    server += ["--address=/test/192.0.2.7", "--txt-record=large.example" + f",{'t' * 200}" * 10]
    paths = testbed.serve("dnsmasq", "tcp udp", lambda at: [*server, "-a", at.host, f"-p{at.port}"])

    def run(address: Address) -> str:
        return output_of(["dig", "+short", f"@{address.host}", "-p", str(address.port), *DIG[name]])

    testbed.compare(Scenario(paths, run, lambda text: "192.0.2.7" in text or len(text) > 2000))


@pytest.mark.slow
def test_large_posts_outlive_a_servers_limit_of_requests_per_connection(testbed: Testbed) -> None:
    """No client reaches the limit, but the connections that they share at the gateway do."""
    nginx = programs.installed("nginx", "nginx-light")
    h2load = programs.installed("h2load", "nghttp2-client")
    directory = testbed.federation.directory
    (directory / "body").write_bytes(bytes(100_000))

    def server(address: Address) -> list[str]:
        (directory / "nginx.conf").write_text(
            f"daemon off; master_process off; user root; pid {directory}/nginx.pid;"
            "events { worker_connections 8192; }"
            f"http {{ access_log off; keepalive_requests 100; client_body_temp_path {directory};"
            # As a proxy it reads the whole body before it responds.
            f"server {{ listen {address} http2; location / {{ proxy_pass http://127.0.0.9:99; }} }}"
            "server { listen 127.0.0.9:99; return 200 ok; } }"
        )
        return [nginx, "-e", "stderr", "-c", f"{directory}/nginx.conf"]

    def post(address: Address) -> list[str]:
        options = ["--requests=1500", "--clients=50", f"--data={directory}/body"]
        return re.findall(r"(\d+) 2xx", output_of([h2load, *options, f"http://{address}/"]))

    paths = testbed.serve("nginx", "http2", server)
    testbed.compare(Scenario(paths, post, lambda served: served == ["1500"]))
