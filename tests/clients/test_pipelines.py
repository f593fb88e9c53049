"""Dumps, pruning, stale files, and the lists of what the control plane does not store."""

import json
import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from clients.secured import route, secured
from harness.federation import Federation, reference, resource, write
from harness.processes import wait_for

EXAMPLES = Path(__file__).parents[2] / "deploy" / "examples"
PRUNE = ("--prune", "-l", "team=a")


def run(federation, *arguments, stdin=""):
    """The exit code, the output and the error output."""
    environment = {
        "RIALTO_SERVER": f"http://{federation.host}:7601",
        "RIALTO_TOKEN_FILE": str(federation.directory / "admin.token"),
    }
    command = [federation.binary, *map(str, arguments)]
    ended = subprocess.run(
        command, input=stdin, env=environment, capture_output=True, encoding="utf-8", timeout=90
    )
    return ended.returncode, ended.stdout, ended.stderr


def names(federation, *options):
    return set(federation.rialto("get", "all", "-o", "name", *options).splitlines())


def global_object(kind, name, spec=None, **labels):
    metadata = {"name": name, "labels": labels}
    return {"apiVersion": "rialto.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}


@pytest.fixture
def federation(tmp_path):
    with ExitStack() as stack:
        yield Federation(stack, tmp_path, os.environ["RIALTO"], 210)


def test_a_dump_changes_nothing_and_fills_an_empty_federation(federation, tmp_path):
    clusters = [global_object("Cluster", name) for name in ("east", "west", "vms")]
    odd = global_object("Tenant", "odd", {"description": "a\u202eb\x1b[2K:\u00a0c\n1.10"})
    federation.apply([*clusters, odd])
    for example in sorted(EXAMPLES.glob("*.yaml")) * 2:
        run(federation, "apply", "-f", example)
    dump = federation.rialto("get", "all", "-o", "yaml")
    assert len({it.split()[0] for it in names(federation)}) >= 17
    assert "\u202e" not in dump and "resourceVersion" not in dump and "drained" not in dump
    code, output, _ = run(federation, "apply", "-f", "-", "--prune", "--all", "--diff", stdin=dump)
    assert code == 0, output
    with ExitStack() as stack:
        (tmp_path / "empty").mkdir()
        empty = Federation(stack, tmp_path / "empty", federation.binary, 211)
        code, _, errors = run(empty, "apply", "-f", "-", stdin=dump)
        assert code == 0, errors
        assert empty.rialto("get", "all", "-o", "yaml") == dump


def test_a_long_description_is_only_a_warning(federation):
    tenant = json.dumps(global_object("Tenant", "long", {"description": "a" * 5000}))
    code, output, errors = run(federation, "apply", "-f", "-", stdin=tenant)
    assert code == 0 and "`spec.description` has 5000 characters" in output + errors
    assert run(federation, "apply", "-f", "-", stdin=tenant)[0] == 0
    assert run(federation, "delete", "-f", "-", stdin=tenant)[0] == 0


def test_a_broken_link_that_may_be_a_directory_stops_only_recursion_and_pruning(
    federation, tmp_path
):
    git = tmp_path / "git"
    git.mkdir()
    write(git / "kept.yaml", global_object("Tenant", "kept", team="a"))
    (git / "result").symlink_to("missing")
    code, _, errors = run(federation, "apply", "-f", git)
    assert code == 0 and "result" not in errors
    for options in [("-R",), PRUNE]:
        code, _, errors = run(federation, "apply", "-f", git, *options)
        assert code != 0 and "result" in errors


def test_pruning_stops_at_every_doubt(federation, tmp_path):
    git = tmp_path / "git"
    (git / "team").mkdir(parents=True)
    (git / "team" / "loop").symlink_to(git)
    write(git / "kept.yaml", global_object("Tenant", "kept", team="a"))
    write(git / "team" / "deep.yaml", global_object("Tenant", "deep", team="a"))
    workspace = {"tenant": "old", "namespaces": ["old"]}
    federation.apply(
        [
            global_object("Tenant", "old", team="a"),
            global_object("Workspace", "old", workspace, team="a"),
            global_object("Cluster", "east", team="a"),
            global_object("Tenant", "other", team="b"),
            global_object("Tenant", "plain"),
        ]
    )
    before = names(federation)

    def refused(reason, *options):
        code, _, errors = run(federation, "apply", "-f", git, *options)
        assert code != 0 and reason in errors, errors
        assert before <= names(federation)

    refused("objects without labels", "-R", "--prune")
    refused("objects without labels", "-R", "--prune", "-l", "team!=b")
    refused("expected KEY=VALUE", "-R", "--prune", "-l", "")
    refused("matches `team=b`", "-R", "--prune", "-l", "team=b")
    refused("add `-R`", *PRUNE)
    (tmp_path / "generated").mkdir()
    refused("generated`, which is empty", "-R", "-f", tmp_path / "generated", *PRUNE)
    extra = git / "extra.yaml"
    rejected = global_object("Workspace", "new", {"namespaces": ["old"]}, team="a")
    for text, reason in [
        ("# nothing\n", "which is empty"),
        ("kind: [", "extra.yaml:1:"),
        (json.dumps(rejected), "nothing is pruned"),
    ]:
        extra.write_text(text)
        refused(reason, "-R", *PRUNE)
    extra.unlink()
    extra.symlink_to("missing")
    refused("cannot read", "-R", *PRUNE)
    extra.unlink()

    code, output, _ = run(federation, "apply", "-R", "-f", git, *PRUNE, "--diff")
    assert code == 8 and "2 to delete" in output and before <= names(federation)
    assert run(federation, "apply", "-R", "-f", git, *PRUNE)[0] == 0
    assert before - names(federation) == {"Tenant old", "Workspace old"}
    assert run(federation, "delete", "all", "-l", "team in (a,b)")[0] == 0
    assert names(federation) == {"Cluster east", "Tenant plain"}


def test_a_dry_run_judges_its_objects_together(federation):
    def diff(objects, *options):
        text = "\n---\n".join(map(json.dumps, objects))
        return run(federation, "apply", "-f", "-", "--diff", *options, stdin=text)

    tenant = global_object("Tenant", "shop", team="a")
    workspace = global_object("Workspace", "shop", {"tenant": "shop", "namespaces": ["shop"]})
    code, _, errors = diff([tenant, workspace])
    assert (code, errors) == (8, "")

    federation.apply([tenant, workspace])
    code, _, errors = diff([global_object("Tenant", "new", team="a")], *PRUNE)
    assert code == 7 and "Tenant shop is needed by Workspace shop" in errors, errors


def test_a_second_import_prunes_what_the_first_left(federation):
    def apply_import(*services):
        objects = [
            {
                "apiVersion": "networking.istio.io/v1",
                "kind": "VirtualService",
                "metadata": {"name": name},
                "spec": {"hosts": [name], "http": [{"route": [{"destination": {"host": name}}]}]},
            }
            for name in services
        ]
        spec = {"selector": {"app": "a"}, "ports": [{"name": "http", "port": 80}]}
        objects += [
            {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}
            for name in services
        ]
        source = json.dumps({"kind": "List", "items": objects})
        _, output, _ = run(federation, "import", "istio", "-f", "-", stdin=source)
        selector = "rialto.dev/imported-from=istio"
        code, _, errors = run(federation, "apply", "-", "--prune", "-l", selector, stdin=output)
        assert code == 0, errors

    federation.apply(
        [
            resource(
                "HTTPRoute",
                "own",
                {"parentRefs": [reference("own")], "rules": [{"backendRefs": [reference("own")]}]},
            )
        ]
    )
    apply_import("cart", "till")
    assert "HTTPRoute default/till" in names(federation)
    apply_import("cart")
    assert names(federation) == {"HTTPRoute default/cart", "HTTPRoute tests/own"}


def test_a_stale_file_is_refused_unless_it_changes_nothing(federation):
    def apply(text, *options):
        return run(federation, "apply", "-f", "-", *options, stdin=text)

    federation.apply([global_object("Tenant", "a", {"description": "first"})])
    saved = federation.rialto("get", "tenant", "a", "-o", "yaml")
    mine = saved.replace("first", "mine")
    for outcome in ("changed", "unchanged"):
        code, output, errors = apply(mine, "--fail-on-stale")
        assert (code, output.split()[2], errors) == (0, outcome, "")
    assert apply(saved, "--fail-on-stale")[0] == 5
    assert "is stale" in apply(saved, "--dry-run")[2]
    assert "mine" in federation.rialto("get", "tenant", "a")
    federation.rialto("delete", "tenant", "a")
    assert apply(saved, "--fail-on-stale")[0] == 5
    code, _, errors = apply(saved)
    assert code == 0 and "it was deleted" in errors


def test_gateways_certificates_and_endpoints_are_listed_by_role(tmp_path):
    with secured(tmp_path, 210) as site:
        federation = site.federation
        site.nginx(8080, "", "return 200;")
        site.home.add_service("web", 8080, ["http"], site.home.host)
        site.home.publish()
        foreign = route("foreign", "web", 8080)
        foreign["metadata"]["namespace"] = "other"
        foreign["spec"]["parentRefs"][0]["namespace"] = "tests"
        site.serve([route("web", "web", 8080), route("lost", "missing", 80), foreign])

        def listed(what, *options):
            return json.loads(run(federation, "get", what, "-o", "json", *options)[1])["items"]

        def statuses(*options):
            routes = [it for gateway in listed("gateways", *options) for it in gateway["routes"]]
            return {it["name"]: it["status"] for it in routes}

        def certificates(*options):
            return {(it["kind"], it["name"]) for it in listed("certificates", *options)}

        expected = {"web": "Accepted", "lost": "Degraded", "foreign": "Rejected"}
        wait_for("the routes", lambda: statuses() == expected)
        wait_for("the certificate", lambda: ("Listener", "tests/server") in certificates())
        assert {("CA", "rialto"), ("CA", "home.rialto")} < certificates()
        assert {it["status"] for it in listed("certificates")} == {"Valid"}
        assert [(it["service"], it["address"]) for it in listed("endpoints")] == [
            ("tests/web", site.home.host)
        ]

        # Only the edge knows that its cluster does not import a backend.
        assert listed("gateways")[0]["status"] == "Accepted"
        away = route("away", "missing", 80)
        away["spec"]["rules"][0]["backendRefs"] = [reference("missing") | {"port": 80}]
        site.serve([away, foreign])
        wait_for("the edge's finding", lambda: listed("gateways")[0]["status"] == "Degraded")
        assert "ServiceImport tests/missing" in listed("gateways")[0]["problem"]

        federation.apply([global_object("Workspace", "other", {"namespaces": ["other"]})])
        grant = ("--role", "service-owner", "--scope", "workspace:other")
        token = tmp_path / "other.token"
        token.write_text(federation.rialto("token", "create", "other", *grant))
        team = ("--token-file", token)
        assert statuses(*team) == {"foreign": "Rejected"}
        assert listed("gateways", *team)[0]["listeners"] == []
        assert ("Listener", "tests/server") not in certificates(*team)
        assert listed("endpoints", *team) == listed("endpoints", "-n", "tests", *team) == []
