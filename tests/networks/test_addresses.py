"""A gateway that advertises a host name, and sites with an `https` proxy or exceptions to one."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.processes import output_of, running, wait_for
from networks.fleet import check
from networks.sites import (
    CONTROL_PLANE,
    HUB,
    PORT,
    Namespace,
    Site,
    behind_nat,
    behind_proxy,
    internet,
)

pytestmark = pytest.mark.slow
NAME = "gateway.hub.test"
NAMED = {"listen": f"{HUB}:{PORT}", "advertise": f"{NAME}:{PORT}"}
OUTBOUND_ONLY = {"listen": "0.0.0.0:9443", "outboundOnly": True, "carriers": "tcp"}


def with_hosts(hosts: Path) -> list[str]:
    """The start of a command that resolves names by this file."""
    script = f'mount --bind {hosts} /etc/hosts && exec "$@"'
    return ["unshare", "--mount", "sh", "-c", script, "sh"]


@pytest.fixture(scope="module")
def hub(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with internet(tmp_path_factory.mktemp("addresses"), os.environ["RIALTO"]) as federation:
        site = Site(federation, "hub", Namespace())
        (site.home / "hosts").write_text(f"{HUB} {NAME}\n")
        site.environment = with_hosts(site.home / "hosts")
        site.start(1, NAMED)
        yield site


def test_an_https_proxy_that_filters_by_domain_carries_both_directions(hub: Site) -> None:
    site = behind_proxy(hub.federation, "proxied")
    home, stack = site.home, hub.federation.stack
    site.router.shell(f"""
        cd {home}; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=proxy -keyout key -out cert \
          -addext subjectAltName=IP:10.0.0.1 -addext basicConstraints=CA:FALSE""")
    (home / "allowed").write_text(f"^{CONTROL_PLANE}$\n^{NAME}$\n")
    rules = f'Listen 127.0.0.1\nPort 3130\nFilter "{home}/allowed"\nFilterDefaultDeny Yes\n'
    (home / "strict.conf").write_text(rules)
    listen = f"OPENSSL-LISTEN:3129,bind=10.0.0.1,fork,verify=0,cert={home}/cert,key={home}/key"
    for command in (
        [*with_hosts(hub.home / "hosts"), "tinyproxy", "-d", "-c", f"{home}/strict.conf"],
        ["socat", listen, "TCP:127.0.0.1:3130"],
    ):
        stack.enter_context(running(site.router.command(*command), home / "strict.log"))
    site.environment = [f"RIALTO_PROXY=https://10.0.0.1:3129?caFile={home}/cert"]
    site.start(1, OUTBOUND_ONLY)
    for caller, server in [(site, hub), (hub, site)]:
        caller.wait_until_served_by(server)
        caller.curl("--output", f"{home}/copy", f"{caller.url_of(server)}/download")
        output_of(["cmp", home / "copy", server.home / "download"])

    site.environment = ["RIALTO_PROXY=https://10.0.0.1:3129"]
    site.start(1, OUTBOUND_ONLY)
    wait_for("the refusal", lambda: "UnknownIssuer" in (home / "node.log").read_text())
    site.node.close()


def test_listed_hosts_are_dialled_without_the_proxy(hub: Site) -> None:
    site = behind_nat(hub.federation, "direct")
    site.environment = [f"RIALTO_PROXY=http://10.0.0.1:3128?noProxy={CONTROL_PLANE},.hub.test"]
    site.start(1, OUTBOUND_ONLY)
    assert wait_for("a call", lambda: site.curl("--fail", site.url_of(hub))) == "hub\n"


def test_an_advertised_name_is_followed_and_outlasts_its_record(hub: Site) -> None:
    def described() -> str:
        return hub.federation.rialto("describe", "cluster", "hub")

    (hub.home / "hosts").write_text(f"198.51.100.3 {NAME}\n")
    wait_for("the new address", lambda: f"198.51.100.3:{PORT}" in described())
    (hub.home / "hosts").write_text(f"127.0.1.1 {NAME}\n")
    hub.start(1, NAMED)
    wait_for("the warning", lambda: "they keep dialling 198.51.100.3" in check(hub))
    assert f"198.51.100.3:{PORT}" in described()
    (hub.home / "hosts").write_text(f"{HUB} {NAME}\n")
    wait_for("the first address", lambda: f"{HUB}:{PORT}" in described())
