"""Runs the manual's `console` blocks, page after page, on one demo."""

import json
import re
import time
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import pytest

from harness.demo import Demo, running_demo
from harness.processes import PATIENCE_SECONDS
from manual.examples import Example, examples, match
from manual.pages import blocks, manual, name_of

# For a repeated command. The failed requests of an earlier page count in `check` for over 30 s.
SETTLE_SECONDS = 60
CHANGED_KINDS = (
    "clusters workspaces serviceexports httproutes tcproutes udproutes "
    "accesspolicies failoverpolicies trafficpolicies tenants roles rolebindings apitokens "
    "guardrails servicesubsets servicealiases externalservices"
)
PAGES = [page for page in manual() if any(it.language == "console" for it in blocks(page))]


@pytest.fixture(scope="module")
def demo(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Demo]:
    with running_demo(tmp_path_factory.mktemp("manual")) as started:
        yield started


def resources(demo: Demo) -> set[str]:
    """The kind, name and spec of every resource that a page may change."""
    token = Path(demo.variables["RIALTO_TOKEN_FILE"]).read_text().strip()
    address = demo.variables["RIALTO_SERVER"].removeprefix("http://")
    items = []
    with closing(HTTPConnection(address, timeout=PATIENCE_SECONDS)) as api:
        for kind in CHANGED_KINDS.split():
            api.request("GET", f"/api/v1/{kind}", headers={"Authorization": f"Bearer {token}"})
            items += json.load(api.getresponse())["items"]
    return {f"{it['kind']} {it['metadata']['name']} {it.get('spec')}" for it in items}


def run(demo: Demo, directory: Path, example: Example, revisions: dict[str, str]) -> str | None:
    """Runs one command, and describes the difference if its result is not the page's."""
    command = " ".join(revisions.get(word, word) for word in example.command.split(" "))
    deadline = time.monotonic() + (SETTLE_SECONDS if example.is_repeatable else 0)
    while True:
        ended = demo.shell(command, directory)
        if not example.shown and ended.returncode == 0:
            return None
        if example.shown and (numbers := match(example.shown, ended.stdout)) is not None:
            revisions.update(numbers)
            return None
        if time.monotonic() >= deadline:
            return (
                f"$ {command}\n--- the page shows\n{example.shown}"
                f"--- it printed, with exit code {ended.returncode}\n{ended.stdout}"
            )
        time.sleep(0.2)


@pytest.mark.slow
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_examples_work_on_the_demo(demo: Demo, page: Path, tmp_path: Path) -> None:
    before = resources(demo)
    revisions: dict[str, str] = {}
    failures = []
    for block in blocks(page):
        if block.language == "yaml" and (named := re.match(r"# ([\w-]+\.yaml)\n", block.text)):
            (tmp_path / named[1]).write_text(block.text)
        # A page goes on after a mismatch, so that it still undoes its changes.
        for example in examples(block) if block.language == "console" else []:
            if difference := run(demo, tmp_path, example, revisions):
                failures.append(f"{name_of(page)}:{example.line}: {difference}")
    if left := resources(demo) ^ before:
        failures.append(f"{name_of(page)} does not undo its changes to {sorted(left)}")
    if failures:
        pytest.fail("\n".join(failures), pytrace=False)


@pytest.mark.parametrize(
    ("shown", "printed", "result"),
    [
        ("a  b\n...\nd", "a b\nc\nd\n", {}),
        ("a\n...\n", "a\n", {}),
        ("at 1.35 after 228ms", "at 1.104 after 1.2s", {"1.35": "1.104"}),
        ("200", "503", None),
        ("2/3", "3/3", None),
        ("10.89.3.1", "10.89.2.1", None),
        ("a", "a\nb", None),
    ],
)
def test_only_volatile_values_may_differ(
    shown: str, printed: str, result: dict[str, str] | None
) -> None:
    assert match(shown, printed) == result
