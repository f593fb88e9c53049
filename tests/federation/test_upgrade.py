"""This release beside an earlier one, whose binary RIALTO_RELEASED names."""

import json
import os
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from clients.ways import policy
from federation.pages import (
    PORT,
    Pages,
    export_page,
    get,
    look_up,
    page,
    pages,
    until_both_serve,
    until_page,
)
from harness.control_plane import ControlPlaneNode
from harness.federation import TUNNEL_PORT, Cluster, resource
from harness.processes import output_of, wait_for

pytestmark = pytest.mark.slow

BLOCK = 130
# A service that two clusters export.
SHARED = "shared"
JWT_VECTORS = Path(__file__).parents[2] / "gateway/testdata/pyjwt.json"


@pytest.fixture
def ours() -> str:
    return os.environ["RIALTO"]


@pytest.fixture
def earlier() -> str:
    return os.environ.get("RIALTO_RELEASED") or pytest.skip("run `make test-upgrade`")


@pytest.fixture
def new(tmp_path: Path, ours: str, earlier: str) -> Iterator[Pages]:
    """A control plane that this release has created."""
    with pages(tmp_path, BLOCK, ours) as federation:
        yield federation


@pytest.fixture
def old(tmp_path: Path, earlier: str) -> Iterator[Pages]:
    with pages(tmp_path, BLOCK, earlier) as federation:
        yield federation


def join_west(federation: Pages) -> Cluster:
    """The second cluster, on this release and with a TCP address of its own."""
    address = f"127.{BLOCK}.{len(federation.clusters) + 1}.1:{TUNNEL_PORT + 1}"
    return federation.join_with_page("west", os.environ["RIALTO"], advertiseTcp=address)


def until_tcp_address_is_known(node: ControlPlaneNode, west: Cluster) -> None:
    def addresses() -> list[str]:
        shown = json.loads(node.rialto("get", "clusters", "west", "-o", "json"))
        return [it.get("tcp") for it in shown["status"].get("gateways", [])]

    wait_for("west's TCP address", lambda: addresses() == [f"{west.host}:{TUNNEL_PORT + 1}"])


def write_workspace(federation: Pages, node: ControlPlaneNode, name: str) -> None:
    """A leader may have to be elected first."""
    workspace = resource("Workspace", name, {"namespaces": [name]}) | {"metadata": {"name": name}}
    wait_for("a write", partial(node.rialto, "apply", "-f", federation.file_of([workspace])))


def replace_node(federation: Pages, node: ControlPlaneNode, binary: str) -> None:
    """Afterwards every node accepts writes."""
    node.stop()
    node.start(binary)
    for other in federation.nodes:
        write_workspace(federation, other, f"{node.process.pid}-at-{other.name}")


def assert_refuses(binary: str, node: ControlPlaneNode) -> None:
    node.stop()
    with pytest.raises(RuntimeError, match="run the release that wrote it"):
        output_of([binary, "bridge", "--config", node.config], timeout=30)


def test_clusters_of_both_releases_serve_each_other(new: Pages, earlier: str) -> None:
    east, west = new.join_with_page("east", earlier), join_west(new)
    until_tcp_address_is_known(new.nodes[0], west)
    until_both_serve(east, west)


def test_a_control_plane_can_be_downgraded_until_its_upgrade_is_finished(
    old: Pages, ours: str, earlier: str
) -> None:
    node = old.nodes[0]
    replace_node(old, node, ours)
    east, west = old.join_with_page("east", ours), join_west(old)
    until_both_serve(east, west)
    until_tcp_address_is_known(node, west)
    services = old.rialto("get", "services", "-o", "name")

    replace_node(old, node, earlier)
    assert old.rialto("get", "services", "-o", "name") == services
    until_page(east, "west")

    replace_node(old, node, ours)
    old.rialto("upgrade", "finish")
    until_tcp_address_is_known(node, west)
    until_page(east, "west")
    assert_refuses(earlier, node)


def test_the_earlier_release_rejects_a_federation_that_this_one_created(
    new: Pages, earlier: str
) -> None:
    assert_refuses(earlier, new.nodes[0])


def test_a_node_opens_what_the_other_release_has_stored(
    new: Pages, ours: str, earlier: str
) -> None:
    east, west = new.join_with_page("east", earlier), join_west(new)
    for binary in (ours, earlier, ours):
        new.restart_node(east, binary, crash=True)
        new.rialto("drain", "west", "--wait")
        new.rialto("undrain", "west", "--wait")
        until_both_serve(east, west)
        # The changes are stored apart from the whole snapshot.
        assert (new.directory / "east/gateway/snapshot.more").stat().st_size


def test_control_plane_nodes_are_replaced_one_at_a_time(
    old: Pages, ours: str, earlier: str
) -> None:
    old.add_node()
    old.add_node()
    west = join_west(old)

    def agree() -> bool:
        return len({it.rialto("get", "workspaces", "-o", "json") for it in old.nodes}) == 1

    for node in reversed(old.nodes):
        replace_node(old, node, ours)
        wait_for("the nodes to agree", agree)
        until_tcp_address_is_known(node, west)
        if node is not old.nodes[0]:
            with pytest.raises(RuntimeError, match="bridge-1 runs an earlier release"):
                node.rialto("upgrade", "finish")
    old.rialto("upgrade", "finish")
    for node in old.nodes:
        until_tcp_address_is_known(node, west)
    for node in old.nodes:
        assert_refuses(earlier, node)


def test_an_upgrade_and_a_downgrade_lose_no_call(old: Pages, ours: str, earlier: str) -> None:
    old.add_node()
    old.add_node()
    east = old.join_with_page("east", ours)
    homes = [old.join_with_page(name, earlier) for name in ("west", "vms")]
    for home in homes:
        export_page(home, SHARED)
        until_page(east, home.name)
    until_page(east, SHARED)

    url = f"http://{look_up(east, SHARED)}:{PORT}/"
    command = [ours, "demo", "load", url, "--for", "3600s", "--rate", "50", "--parallel", "4"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as load:
        try:
            for binary in (ours, earlier):
                for node in reversed(old.nodes):
                    replace_node(old, node, binary)
                for home in homes:
                    old.restart_node(home, binary)
                    until_page(east, home.name)
        finally:
            load.terminate()
        report = json.loads(load.communicate()[0])
    assert report["good"] > 0 and report["failed"] == {}, report


def test_an_earlier_gateway_follows_policies_and_weights_and_verifies_jwts(
    new: Pages, earlier: str
) -> None:
    west, vms = new.join_with_page("west", earlier), new.join_with_page("vms")
    for cluster in (west, vms):
        export_page(cluster, SHARED)
    until_both_serve(west, vms)
    for cluster in (west, vms):
        until_page(cluster, SHARED)

    from_vms = {"action": "ALLOW", "rules": [{"from": [{"clusters": ["vms"]}]}]}
    weights = {"weights": {"west": 1, "vms": 1}}
    new.apply([policy("FailoverPolicy", SHARED, weights), policy("AccessPolicy", "west", from_vms)])
    assert (get(west, "west").status, get(vms, "west").status) == (403, 200)
    # Without the weights, west would serve all its own calls.
    wait_for("a call that vms serves", lambda: page(west, SHARED) == "vms")
    assert {page(west, SHARED) for _ in range(30)} == {"west", "vms"}

    vectors = json.loads(JWT_VECTORS.read_text())
    keys = json.dumps(vectors["keySet"])
    jwt = {"issuer": "https://id.example", "audiences": ["reviews"], "jwks": keys}
    spec = {"action": "ALLOW", "jwt": jwt, "rules": [{}]}
    new.apply([policy("AccessPolicy", home, spec) for home in ("west", "vms")])
    bearer = f"Bearer {vectors['valid']['RS256']}"
    for caller in (west, vms):
        for home in ("west", "vms"):
            assert get(caller, home).status == 401
            assert get(caller, home, authorization=bearer) == (200, home)
        assert get(caller, SHARED).status == 200
