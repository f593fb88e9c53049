"""Chromium and aioquic load the bookstore's front page through the edge of docs/tasks/http3.md."""

import json
import re
import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness import programs
from harness.demo import Demo, running_demo
from harness.federation import reference, resource
from harness.processes import Address, wait_for
from manual.examples import examples
from manual.pages import DOCS, ROOT, blocks

EDGE = Address("10.88.1.11", 8443)


@dataclass
class Bookstore:
    demo: Demo
    directory: Path

    def run(self, command: str) -> str:
        ended = self.demo.shell(command, self.directory)
        if ended.returncode != 0:
            raise RuntimeError(f"{command}: {ended.stdout}")
        return ended.stdout

    def aioquic(self, *headers: str) -> tuple[int, str]:
        client = ["env", f"PYTHONPATH={ROOT / 'tests'}", sys.executable, "-B", "-m"]
        client += ["clients.http3", EDGE.host, str(EDGE.port), "/", *headers]
        status, body = self.run(f"rialto demo exec east -- {shlex.join(client)}").split(" ", 1)
        return int(status), body

    def chromium(self) -> str:
        """The text of the page after its script's first call."""
        pin = self.run(
            "openssl pkey -in tls.key -pubout -outform DER | openssl sha256 -binary | base64"
        )
        browser = [it for it in programs.chromium() if it != "--disable-quic"]
        browser += [f"--ignore-certificate-errors-spki-list={pin.strip()}"]
        browser += [f"--origin-to-force-quic-on={EDGE}", "--user-data-dir=profile"]
        browser += ["--log-net-log=net.json", "--virtual-time-budget=500", "--dump-dom"]
        page = self.run(f"rialto demo exec east -- {shlex.join(browser)} https://{EDGE}/ 2>log")
        log = json.loads((self.directory / "net.json").read_text())
        names = {number: name for name, number in log["constants"]["logEventTypes"].items()}
        events = (names[it["type"]] for it in log["events"])
        requests = {it for it in events if it.endswith("SEND_REQUEST_HEADERS")}
        assert requests and all("QUIC" in it for it in requests)
        return " ".join(re.sub("<[^>]*>", " ", page).split())

    @contextmanager
    def denying(self, service: str, caller: str) -> Iterator[None]:
        rule = {"from": [{"identities": [f"spiffe://*/ns/books/{caller}"]}]}
        spec = {"targetRefs": [reference(service)], "action": "DENY", "rules": [rule]}
        policy = resource("AccessPolicy", "closed", spec)
        policy["metadata"]["namespace"] = "books"
        (self.directory / "deny.json").write_text(json.dumps(policy))
        self.run("rialto apply -f deny.json --wait")
        try:
            yield
        finally:
            self.run("rialto delete -f deny.json --wait")


@pytest.fixture
def bookstore(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bookstore]:
    directory = tmp_path_factory.mktemp("books")
    gateway, steps, *_ = (it for it in blocks(DOCS / "tasks/http3.md") if it.language != "sh")
    (directory / "gateway.yaml").write_text(gateway.text)
    with running_demo(directory) as demo:
        store = Bookstore(demo, directory)
        for step in examples(steps):
            store.run(step.command)
        # Only west has this version, and it calls `ratings` in vms.
        store.run("rialto shift books/reviews reviews-v2=100 --wait")
        yield store


@pytest.mark.slow
def test_the_front_page_loads_until_a_policy_denies_it(bookstore: Bookstore) -> None:
    wait_for("the HTTP/3 listener", lambda: bookstore.aioquic()[0] == 200)
    assert "<title>Bookstore</title>" in bookstore.aioquic("accept:text/html")[1]
    book = json.loads(bookstore.aioquic()[1])
    parts = (book, book["details"], book["reviews"], book["reviews"]["ratings"])
    assert [it["cluster"] for it in parts] == ["east", "east", "west", "vms"]
    page = bookstore.chromium()
    for row in ("productpage v1 east", "details v1 east", "reviews v2 west", "ratings v1 vms"):
        assert row in page

    with bookstore.denying("productpage", "gateway/public"):
        status, refusal = bookstore.aioquic()
        assert status == 403 and "RIA2002" in refusal
        assert "RIA2002" in bookstore.chromium()

    with bookstore.denying("ratings", "*"):
        status, body = bookstore.aioquic()
        assert status == 502 and "failed" in json.loads(body)["reviews"]
        assert "Requests: 0 served, 1 failed." in bookstore.chromium()

    wait_for("the page to load again", lambda: bookstore.aioquic()[0] == 200)
