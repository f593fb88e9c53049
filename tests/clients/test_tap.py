"""`rialto tap` on two clusters and an edge, watched from a node that no gateway is connected to."""

import json
import os
import re
import signal
import subprocess
from contextlib import contextmanager

import pytest

from clients.secured import curl, expect, route, secured
from harness.federation import reference, resource
from harness.processes import PATIENCE_SECONDS, output_of, wait_for

pytestmark = pytest.mark.slow

SERVICE = "tests/web"
PORT = 8080


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("tap"), 120) as site:
        federation = site.federation
        site.nginx(PORT, "", "location /broken { return 503; } location / { return 200 body; }")
        site.home.add_service("web", PORT, ["http"], site.home.host)
        site.home.publish()
        site.away = federation.join("away", "quic")
        rule = {"backendRefs": [reference("web")], "retry": {"codes": [503], "attempts": 1}}
        spec = {"parentRefs": [reference("web")], "rules": [rule]}
        federation.apply([resource("HTTPRoute", "web", spec), workspace("tests")])
        site.serve([route("shop", "web", PORT)])
        site.local, site.remote = (
            f"http://{federation.address(it, 'web', PORT, 'http')}" for it in (site.home, site.away)
        )
        for url in (site.local, site.remote, f"{site.http}/shop"):
            expect(200, url)
        site.server = federation.add_node()
        wait_for("the second node", lambda: output_of(command(site, "admin", "status")))
        yield site


def workspace(namespace):
    spec = {"namespaces": [namespace]}
    return resource("Workspace", "team", spec) | {"metadata": {"name": "team"}}


def create_token(site, name, role):
    options = ("--role", role, "--scope", "workspace:team")
    token = site.federation.rialto("token", "create", name, *options)
    (site.directory / f"{name}.token").write_text(token)


def command(site, user, *words):
    token = site.directory / f"{user}.token"
    return [site.federation.binary, *words, "--server", site.server, "--token-file", token]


@contextmanager
def tap(site, *options, user="admin", time="80s", service=SERVICE):
    """Yields the command once the gateways have its tap, or it has failed."""
    words = command(site, user, "tap", service, "--for", time, *options)
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as it:
        try:
            # Unbuffered, so that `communicate` gets the rest.
            it.first = ""
            while not it.first.endswith("\n") and (byte := os.read(it.stderr.fileno(), 1)):
                it.first += byte.decode()
            yield it
        finally:
            it.kill()


def finish(process):
    output, errors = process.communicate(timeout=PATIENCE_SECONDS)
    return process.returncode, output, process.first + errors


def calls_of(process):
    code, output, errors = finish(process)
    assert code == 0, errors
    return [json.loads(line) for line in output.splitlines()]


def test_calls_of_every_gateway_come_without_secrets(site):
    secrets = ("-H", "Authorization: Bearer secret", "-H", "Cookie: a=secret", "-d", "secret")
    with (
        tap(site, "--count", "3", "-o", "json") as source,
        tap(site, "--count", "1", "--from", "away", "--at", "destination") as destination,
    ):
        assert "at 3 of 3 gateways" in source.first
        for url in (f"{site.local}/a?secret", f"{site.remote}/b;id=secret", f"{site.http}/shop"):
            assert curl(url, *secrets).status == 200
        calls = {it["path"]: it for it in calls_of(source)}
        row = rf"tests/client@away +home/{site.home.host}:{PORT} +200 .* POST /b\n"
        assert re.search(row, finish(destination)[1])
    assert "secret" not in json.dumps(calls)
    reporters = {path: it["reportedBy"].split("-")[0] for path, it in calls.items()}
    assert reporters == {"/a": "home/gateway", "/b": "away/gateway", "/shop": "home/edge"}
    assert calls["/b"]["route"] == "HTTPRoute tests/web rule 0"
    assert calls["/shop"]["edgeRoute"] == "HTTPRoute tests/shop rule 0"


def test_a_failure_comes_with_its_attempts_and_its_cause(site):
    rules = [{"to": [{"paths": ["/private"]}]}]
    spec = {"targetRefs": [reference("web")], "action": "DENY", "rules": rules}
    policy = resource("AccessPolicy", "closed", spec)
    site.federation.apply([policy])
    with tap(site, "--status", "error", "--count", "2") as errors:
        statuses = [curl(site.remote + path).status for path in ("/", "/broken", "/private")]
        _, output, _ = finish(errors)
    site.federation.delete([policy])
    assert statuses == [200, 503, 403]
    broken, private = re.split(r"GET /broken\n|GET /private\n", output)[1:]
    assert re.search(r"attempt 1: home/gateway failed after \S+: status 503", broken), output
    assert "cause: the service responded with 503" in broken
    assert re.search("cause: RIA2002 denied: .*AccessPolicy `tests/closed`", private), output


def test_every_call_is_shown_or_counted(site):
    count, seen = 600, 0
    words = command(site, "admin", "tap", SERVICE, "--path", "/many", "--for", "80s", "-o", "name")
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as it:
        assert "tapping" in it.stdout.readline()
        output_of(["curl", "-s", "--noproxy", "*", "-Z", f"{site.local}/many/[1-{count}]"])
        while seen < count and (line := it.stdout.readline()):
            seen += int(line.split()[0]) if "more not shown" in line else len(line.split()) == 1
        it.kill()
    assert seen == count


def test_a_gateway_that_does_not_respond_is_named(site):
    os.kill(site.away.pid, signal.SIGSTOP)
    try:
        with tap(site, time="1ms") as partial:
            _, _, errors = finish(partial)
    finally:
        os.kill(site.away.pid, signal.SIGCONT)
    assert "at 2 of 3 gateways" in errors
    assert re.search("not covered, because .*: gateway away/gateway", errors), errors


def test_a_tap_needs_a_role_is_audited_and_ends_with_the_role(site):
    create_token(site, "viewer", "viewer")
    create_token(site, "owner", "service-owner")
    with tap(site, user="viewer") as refused:
        assert finish(refused)[0] == 4
    with tap(site, "--status", "5xx", "--reason", "incident 7", user="owner") as moved:
        site.federation.apply([workspace("elsewhere")])
        code, _, errors = finish(moved)
        assert (code, "you may no longer tap" in errors) == (4, True), errors
    site.federation.apply([workspace("tests")])
    with tap(site, user="owner") as revoked:
        assert "tapping" in revoked.first
        site.federation.rialto("delete", "apitoken", "owner")
        assert "ended" in finish(revoked)[2]
    history = json.loads(site.federation.rialto("history", "-o", "json"))["items"]
    entries = [(it["actor"], it["summary"], it.get("reason")) for it in history]
    assert ("token:owner", f"tapped {SERVICE} for up to 80s, status 5xx", "incident 7") in entries
    assert any(it["actor"] == "token:viewer" and it.get("refused") for it in history)


def test_a_team_has_four_taps_and_a_vanished_watcher_frees_one(site):
    create_token(site, "team", "service-owner")

    def first_line():
        with tap(site, user="team") as another:
            return another.first

    with (
        tap(site, user="team") as vanishing,
        tap(site, user="team"),
        tap(site, user="team"),
        tap(site, user="team"),
    ):
        assert "workspace:team has 4 open taps" in first_line()
        vanishing.kill()
        wait_for("a free tap", lambda: "tapping" in first_line())


@pytest.mark.parametrize(
    ("option", "value", "expected"),
    [
        ("--status", "5x", "a class such as `5xx`"),
        ("--from", "tests/a@b@c", "NAMESPACE/ACCOUNT[@CLUSTER]"),
        ("--path", "/a?token=1", "without `?`"),
        ("--for", "2h", "at most 1h"),
    ],
)
def test_an_invalid_filter_says_what_is_expected(site, option, value, expected):
    words = command(site, "admin", "tap", SERVICE, option, value)
    ended = subprocess.run(words, capture_output=True, text=True)
    assert (ended.returncode, expected in ended.stderr) == (2, True), ended.stderr
