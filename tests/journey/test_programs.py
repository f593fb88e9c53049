"""Debian's servers run in `vms`, and their clients call them from `east` by name."""

import json
import os
from functools import partial
from pathlib import Path

import pytest

from harness import programs
from harness.demo import CONSOLES, Demo, register, url
from harness.federation import reference
from harness.processes import Address, output_of, wait_for

ENDPOINT = CONSOLES["vms"]
# The name by which clients reach the database, and which its certificate contains.
LEDGER = "ledger.example.com"


def name_of(service: str) -> str:
    return f"{service}.books.svc.clusterset.local"


def until_printed(demo: Demo, expected: str, *command: str) -> None:
    def attempt() -> bool:
        if (printed := demo.run("east", *command).strip()) != expected:
            raise RuntimeError(printed)
        return True

    wait_for(f"`{expected}` from {command[0]}", attempt)


def test_curl_and_nginx(demo: Demo, tmp_path: Path) -> None:
    (tmp_path / "index.html").write_text("a page of nginx")
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    temporary = "".join(f"{it}_temp_path {tmp_path / it};" for it in kinds)
    (tmp_path / "nginx.conf").write_text(
        f"daemon off; master_process off; {'user root;' if os.geteuid() == 0 else ''}"
        f"pid {tmp_path}/pid; error_log stderr; events {{}}"
        f"http {{ access_log off; {temporary} server {{ listen 80; root {tmp_path}; }} }}"
    )
    demo.start("vms", "nginx", "-c", str(tmp_path / "nginx.conf"))
    register(demo.folder, "vms", "web", {"http": 80})
    for version in ("--http1.1", "--http2", "--http2-prior-knowledge"):
        until_printed(demo, "a page of nginx", "curl", "-sS", "-m", "5", version, name_of("web"))


def test_curl_and_a_server_of_http_1_0(demo: Demo, tmp_path: Path) -> None:
    (tmp_path / "file.txt").write_text("a file of Python")
    demo.start("vms", "python3", "-m", "http.server", "8000", "-d", str(tmp_path))
    register(demo.folder, "vms", "files", {"http": 8000})
    file = url("files", "/file.txt", 8000)
    until_printed(demo, "a file of Python", "curl", "-sS", "-m", "5", file)


def test_psql_by_name_and_by_tls_server_name(demo: Demo, tmp_path: Path) -> None:
    server, data = programs.postgres(tmp_path, Address(ENDPOINT, 5432)), tmp_path / "postgres"
    with (data / "pg_hba.conf").open("a") as rules:
        rules.write("host all all 10.89.0.0/16 trust\n")
    certificate = data / "server.crt"
    request = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={LEDGER}".split()
    output_of([*request, "-out", certificate, "-keyout", data / "server.key"])
    demo.start("vms", *server, "-c", "ssl=on")
    register(demo.folder, "vms", "db", {"tcp": 5432})
    register(demo.folder, "vms", "databases", {"tcp": 5432}, endpoints=[])
    psql = ["psql", "-XAt", "-U", "tester"]
    until_printed(demo, "42", *psql, "-h", name_of("db"), "-c", "select 41 + 1", "postgres")

    rules_of_route = [{"backendRefs": [reference("db")]}]
    route = {"parentRefs": [reference("databases")], "hostnames": [LEDGER], "rules": rules_of_route}
    demo.apply("TLSRoute", "databases", route)
    # The name is only in the certificate; the address is the service's.
    look_up = partial(demo.run, "east", "getent", "ahostsv4", name_of("databases"))
    address = wait_for("the service's address", look_up).split()[0]
    target = f"host={LEDGER} hostaddr={address} dbname=postgres sslmode=verify-full"
    query = "select ssl from pg_stat_ssl where pid = pg_backend_pid()"
    until_printed(demo, "t", *psql, "-c", query, f"{target} sslrootcert={certificate}")


def test_dig_and_dnsmasq(demo: Demo) -> None:
    options = ["--bind-interfaces", "--no-resolv", "--no-hosts", "--address=/test/192.0.2.7"]
    demo.start("vms", "dnsmasq", "-d", f"--listen-address={ENDPOINT}", *options)
    register(demo.folder, "vms", "names", {"udp": 53})
    until_printed(demo, "192.0.2.7", "dig", "+short", "+tries=1", f"@{name_of('names')}", "a.test")


@pytest.mark.parametrize(
    ("rate", "packets_min", "lost_percent_max"),
    [
        ("1M", 10, 50),
        pytest.param("20M", 1_000, 2, marks=[pytest.mark.slow, pytest.mark.throughput]),
    ],
)
def test_iperf3_over_udp(demo: Demo, rate: str, packets_min: int, lost_percent_max: int) -> None:
    server = demo.start("vms", "iperf3", "--server")
    register(demo.folder, "vms", "speed", {"tcp": 5201, "udp": 5201})
    client = ["iperf3", "--client", name_of("speed"), "-u", "-b", rate, "-t", "1", "--json"]

    def loses_few() -> bool:
        report = json.loads(demo.run("east", *client))
        total = report["end"].get("sum", {"packets": 0})
        if total["packets"] <= packets_min or total["lost_percent"] >= lost_percent_max:
            raise RuntimeError(report.get("error") or total)
        return True

    wait_for("few lost datagrams", loses_few)
    server.terminate()
    server.wait()
