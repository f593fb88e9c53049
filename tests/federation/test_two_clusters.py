"""The tests share two clusters, and leave them serving each other."""

import os
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from federation.pages import (
    PORT,
    Pages,
    get,
    page,
    pages,
    serving,
    until_both_serve,
    until_page,
    workload_of,
)
from harness.control_plane import ANY_PORTS
from harness.federation import ADMIN_PORTS, NAMESPACE, Json, node_config, resource, write
from harness.processes import output_of, running, wait_for


@pytest.fixture(scope="module")
def federation(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pages]:
    with pages(tmp_path_factory.mktemp("two-clusters"), 130) as started:
        started.join_east_and_west()
        yield started


def apply(federation: Pages, kind: str, name: str, spec: Json, **metadata: Json) -> str:
    document = resource(kind, name, spec) | {"metadata": {"name": name, **metadata}}
    return federation.rialto("apply", "-f", federation.file_of([document]), "--wait", "-o", "json")


def test_a_token_joins_one_agent_and_no_control_plane_node(federation: Pages) -> None:
    binary, home = os.environ["RIALTO"], federation.directory / "late"
    late = federation.declare("late", "auto")
    token = ["--token-file", str(home / "token")]
    node = write(home / "bridge.yaml", {"id": "other", "data": str(home / "bridge"), **ANY_PORTS})
    with pytest.raises(RuntimeError, match="join token --member"):
        output_of([binary, "bridge", "--config", node, *token])

    config = node_config(late, home)
    federation.start_node(late, config)
    places = {"dataFolder": str(home / "thief"), "socket": str(home / "thief.sock")}
    thief = config["agent"] | places | {"listen": "127.0.0.1:0", "admin": "127.0.0.1:0"}
    with pytest.raises(RuntimeError, match="RIA1002"):
        output_of([binary, "agent", "--config", write(home / "thief.yaml", thief)])
    federation.stop_node(late, crash=True)
    federation.rialto("delete", "cluster", "late")


def test_clusters_serve_each_other_without_the_control_plane(federation: Pages) -> None:
    federation.nodes[0].stop(crash=True)
    until_both_serve(*federation.clusters[:2])
    federation.nodes[0].start()


def test_every_key_is_rotated_without_a_failed_call(federation: Pages) -> None:
    east, west = federation.clusters[:2]

    def rotate() -> None:
        for key in (["cluster-ca", "west"], ["control-plane-ca"], ["sealing-key"]):
            federation.rialto("rotate", *key)

    with ThreadPoolExecutor() as pool:
        rotating = pool.submit(rotate)
        while not rotating.done():
            assert page(east, "west") == "west"
        rotating.result()

    # Everything that the node has on disk comes from the new CAs.
    federation.restart_node(west, crash=True)
    until_both_serve(east, west)
    assert "finished the rotation of the CA of west" in federation.rialto("history")


def test_a_guardrail_applies_while_it_exists(federation: Pages) -> None:
    east = federation.clusters[0]
    closed = {"scope": "federation", "denyByDefault": True}
    protected = {"rialto.dev/deletion-protection": "true"}
    apply(federation, "Guardrail", "closed", closed, annotations=protected)
    assert "denied by Guardrail `closed`" in get(east, "west").body
    assert "Guardrail closed" in federation.rialto("describe", "service", f"{NAMESPACE}/west")
    with pytest.raises(RuntimeError, match="RIA6018"):
        federation.rialto("delete", "guardrail", "closed", "--wait")
    apply(federation, "Guardrail", "closed", closed, annotations={})
    federation.rialto("delete", "guardrail", "closed", "--wait")
    until_page(east, "west")


def test_a_cluster_exports_only_what_its_grant_covers(federation: Pages) -> None:
    east, west = federation.clusters[:2]
    # A misspelled workspace covers nothing, and the response says what that does.
    grant = {"role": "exporter", "scope": "workspace:x", "subjects": ["agent:west"]}
    written = apply(federation, "RoleBinding", "west", grant)
    assert "no workspace is named `x`" in written and "cluster west stops exporting" in written
    described = federation.rialto("describe", "service", f"{NAMESPACE}/west")
    assert "the export of cluster west is refused" in described
    with pytest.raises((OSError, RuntimeError)):
        page(east, "west")

    reason = f"RIA1012: no grant lets this cluster export in namespace `{NAMESPACE}`"
    wait_for("the agent's warning", lambda: reason in west.page(ADMIN_PORTS["agent"], "/readyz"))
    assert reason in (federation.directory / "west/node.log").read_text()
    apply(federation, "Workspace", "x", {"namespaces": [f"{NAMESPACE[:2]}*"]})
    wait_for("the warning's end", lambda: west.page(ADMIN_PORTS["agent"], "/readyz") == "ok\n")
    until_page(east, "west")


def test_a_caller_sticks_to_one_endpoint_while_it_is_available(federation: Pages) -> None:
    east, west = federation.clusters[:2]
    host, ports = workload_of(west), {8101, 8102, 8103, 8104}
    servers = {it: federation.stack.enter_context(ExitStack()) for it in ports}

    def serve(port: int) -> None:
        servers[port].enter_context(serving(host, port, str(port)))

    def export(affinity: str) -> None:
        west.add_service("cart", PORT, ["tcp"], None)
        del west.services["cart"]["check"]
        endpoints = [{"address": host, "ports": {PORT: it}} for it in ports]
        west.services["cart"] |= {"sessionAffinity": affinity, "endpoints": endpoints}
        west.publish()

    def until_served(what: str, holds: Callable[[set[int]], bool]) -> set[int]:
        def attempt() -> set[int]:
            # A random choice between two endpoints would not pick the same one so often.
            served = {int(page(east, "cart")) for _ in range(30)}
            if not holds(served):
                raise RuntimeError(served)
            return served

        return wait_for(what, attempt)

    for port in ports:
        serve(port)
    export("None")
    until_served("all endpoints without affinity", lambda it: it == ports)
    export("ClientIP")
    (first,) = until_served("one endpoint with affinity", lambda it: len(it) == 1)

    # Affinity is stateless.
    for cluster in (east, west):
        federation.restart_node(cluster, crash=True)
    until_served("the same endpoint from new processes", lambda it: it == {first})
    servers[first].close()
    until_served("one other endpoint", lambda it: len(it) == 1 and first not in it)
    serve(first)
    until_served("the first endpoint again", lambda it: it == {first})


def test_a_node_that_is_its_hosts_resolver_forwards_after_a_restart(federation: Pages) -> None:
    east = federation.clusters[0]
    home, company = federation.directory / "east", workload_of(east)
    dnsmasq = ["dnsmasq", "-d", f"--listen-address={company}", "--bind-interfaces"]
    dnsmasq += ["--no-resolv", "--no-hosts", "--address=/test/192.0.2.7"]
    federation.stack.enter_context(running(dnsmasq, home / "dnsmasq.log"))
    config = node_config(east, home)
    config["dns"]["listen"] = [f"{east.host}:53"]
    del config["dns"]["upstreams"]
    script = 'mount --bind "$1" /etc/resolv.conf && exec "$RIALTO" node --config "$2"'
    resolvers, file = home / "resolv.conf", write(home / "resolver.yaml", config)

    def forwards(name: str) -> None:
        dig = ["dig", "+short", "+tries=1", f"@{east.host}", name]
        wait_for(name, lambda: output_of(dig) == "192.0.2.7\n")

    federation.stop_node(east, crash=True)
    for resolver, name in [(company, "before.test"), (east.host, "after.test")]:
        resolvers.write_text(f"nameserver {resolver}\n")
        command = ["unshare", "--mount", "sh", "-c", script, "sh", str(resolvers), str(file)]
        with running(command, home / "resolver.log") as node:
            forwards(name)
            node.kill()
    federation.restart_node(east)
    until_page(east, "west")


def test_nodes_follow_a_control_plane_that_is_restored_to_an_earlier_revision(
    federation: Pages,
) -> None:
    east, node = federation.clusters[0], federation.nodes[0]
    backup = str(federation.directory / "backup")
    federation.rialto("backup", backup)
    federation.rialto("fault", f"{NAMESPACE}/west", "--abort", "503", "--for", "50m", "--wait")
    assert get(east, "west").status == 503

    node.stop(crash=True)
    node.configure(id="anew", data=str(federation.directory / "anew"))
    output_of([os.environ["RIALTO"], "restore", backup, "--config", node.config])
    node.start()
    until_page(east, "west")
