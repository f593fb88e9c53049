"""A link that suddenly becomes slow delays downloads, but does not break them."""

import filecmp
import json
import os

import pytest

from harness.processes import PATIENCE_SECONDS, running, wait_for
from networks.sites import HUB, PORT, Namespace, Site, behind_nat, internet

DOWNLOADS = 4
# At the slow rate, the queue takes two seconds, so new calls avoid the connections behind it.
QUEUE_BYTES = 64 * 1024


def set_download_rate(site: Site, rate: str) -> None:
    site.router.shell(f"tc qdisc replace dev lan root tbf rate {rate} burst 8k limit {QUEUE_BYTES}")


def bytes_received(site: Site) -> int:
    (link,) = json.loads(site.network.shell("ip -json -stats link show eth0"))
    return int(link["stats64"]["rx"]["bytes"])


def wait_for_traffic(site: Site, count: int) -> None:
    total = bytes_received(site) + count
    wait_for(f"{count} more bytes on the link", lambda: bytes_received(site) >= total)


@pytest.mark.slow
@pytest.mark.parametrize("transport", ["quic", "tcp"])
def test_downloads_survive_a_sudden_fall_of_the_link_rate(
    tmp_path_factory: pytest.TempPathFactory, transport: str
) -> None:
    with internet(tmp_path_factory.mktemp("slow"), os.environ["RIALTO"]) as federation:
        hub, shop = Site(federation, "hub", Namespace()), behind_nat(federation, "shop")
        federation.apply([hub.cluster.resource(), shop.cluster.resource()])
        hub.start(1, {"listen": f"{HUB}:{PORT}"})
        shop.start(2, {"listen": "0.0.0.0:9443", "outboundOnly": True, "carriers": transport})
        shop.wait_until_served_by(hub)
        curl = shop.network.command("curl", "-sS", "--noproxy", "*", f"{shop.url_of(hub)}/download")
        copies = [shop.home / f"copy-{number}" for number in range(DOWNLOADS)]

        set_download_rate(shop, "10mbit")
        downloads = [federation.stack.enter_context(running(curl, copy)) for copy in copies]
        wait_for("every download's start", lambda: all(copy.stat().st_size for copy in copies))
        wait_for_traffic(shop, 30 * QUEUE_BYTES)
        set_download_rate(shop, "256kbit")
        wait_for_traffic(shop, 2 * QUEUE_BYTES)
        shop.router.shell("tc qdisc delete dev lan root")

        assert [download.wait(PATIENCE_SECONDS) for download in downloads] == [0] * DOWNLOADS
        assert all(filecmp.cmp(copy, hub.home / "download", shallow=False) for copy in copies)
