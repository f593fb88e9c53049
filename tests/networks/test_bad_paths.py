"""Paths that change their address, throttle UDP or drop large packets."""

import filecmp
import os
from collections.abc import Iterator

import pytest

from harness.processes import PATIENCE_SECONDS, output_of, running, wait_for
from networks.sites import HUB, PORT, Namespace, Site, behind_nat, internet
from networks.test_slow_links import set_download_rate, wait_for_traffic

pytestmark = pytest.mark.slow

Sites = tuple[Site, Site]


@pytest.fixture
def sites(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sites]:
    with internet(tmp_path_factory.mktemp("paths"), os.environ["RIALTO"]) as federation:
        hub, shop = Site(federation, "hub", Namespace()), behind_nat(federation, "shop")
        hub.start(2, {"listen": f"{HUB}:{PORT}"})
        yield hub, shop


def connect(hub: Site, shop: Site, transport: str) -> str:
    shop.start(2, {"listen": "0.0.0.0:9443", "outboundOnly": True, "carriers": transport})
    shop.wait_until_served_by(hub)
    return f"{shop.url_of(hub)}/download"


def drop(site: Site, packets: str) -> None:
    site.router.shell(f"nft add rule ip site in {packets} drop")


def wait_for_warning(site: Site, text: str) -> None:
    wait_for(f"`check` to say `{text}`", lambda: text in site.federation.rialto("check"))


def test_a_download_over_quic_follows_a_new_public_address(sites: Sites) -> None:
    hub, shop = sites
    curl = shop.network.command("curl", "-sS", "--noproxy", "*", connect(hub, shop, "quic"))
    set_download_rate(shop, "20mbit")
    with running(curl, shop.home / "copy") as download:
        wait_for_traffic(shop, 1_000_000)
        shop.router.shell("""
            ip address flush dev wan; ip address add 198.18.2.3/24 dev wan
            ip route replace default via 198.18.2.1""")
        assert download.poll() is None
        assert download.wait(PATIENCE_SECONDS) == 0
    assert filecmp.cmp(shop.home / "copy", hub.home / "download", shallow=False)


def test_throttled_udp_is_named_where_tcp_is_disabled(sites: Sites) -> None:
    hub, shop = sites
    curl = shop.network.command("curl", "-sS", "--noproxy", "*", connect(hub, shop, "quic"))
    drop(shop, "iifname wan meta l4proto udp limit rate over 20 kbytes/second")
    with running(curl, shop.home / "copy"):
        wait_for_warning(shop, "throttled")


def test_tcp_and_the_control_plane_pass_a_path_that_drops_large_packets(sites: Sites) -> None:
    hub, shop = sites
    # Otherwise the rule would see several segments as one packet.
    Namespace().shell("ip link set site2 gso_max_segs 1")
    shop.network.shell("ip link set eth0 gso_max_segs 1")
    drop(shop, "meta length gt 1280")
    shop.curl("--output", str(shop.home / "copy"), connect(hub, shop, "tcp"))
    assert filecmp.cmp(shop.home / "copy", hub.home / "download", shallow=False)
    wait_for_warning(shop, "drops large packets")


def test_a_new_process_that_cannot_dial_does_not_take_over(sites: Sites) -> None:
    hub, shop = sites
    connect(hub, shop, "tcp")
    drop(shop, f"tcp dport {PORT} tcp flags == syn")
    with pytest.raises(RuntimeError, match="cannot connect to gateway"):
        output_of(shop.network.command(shop.federation.binary, "reload", str(shop.process.pid)))
    assert set(shop.call(hub)) == {hub.name}
