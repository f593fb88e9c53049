"""Every task page and quick start has commands that a test runs.

The demo runs a page's `console` blocks. On a page without one, a `Reader` must run each command.
These checks read the tests' source, so they also cover the tests that the gate does not run.
"""

import ast
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import pytest

from manual.pages import DOCS, blocks
from manual.reader import commands

# Parts of the commands that no test runs, each with the reason.
NOT_RUN = {
    "tasks/contexts.md": {"join kubernetes": "the page's test has no Kubernetes cluster"},
    "tasks/edge-gateway.md": dict.fromkeys(
        ["bookstore", "books.example.com", "grant.yaml", "apply -k"],
        "`make test-gitops` applies the bookstore, but with commands of its own",
    ),
    "tasks/ingress.md": {"make test-kubernetes": "it starts another suite"},
    "tasks/separate-components.md": {"resolved": "the test's machines have no systemd-resolved"},
    "tasks/uninstall.md": {"rialto-bridge": "no test removes the control plane's chart yet"},
    "tasks/wasm-filters.md": {"cargo build": "it needs another Rust target"},
}
PAGES = sorted([*DOCS.glob("quickstart-*"), *(DOCS / "tasks").iterdir()])


def literals(call: ast.Call) -> list[str]:
    return [str(it.value) for it in call.args if isinstance(it, ast.Constant)]


def reader_calls(source: str) -> Iterator[tuple[str, str, list[str]]]:
    """The page, the method and the parts of each call of a `Reader`."""
    for function in ast.parse(source).body:
        pages = {}
        for node in ast.walk(function):
            match node:
                case ast.Assign([ast.Name(name)], ast.Call(ast.Name("Reader")) as call):
                    pages[name] = literals(call)[0]
        for node in ast.walk(function):
            match node:
                case ast.Call(ast.Attribute(ast.Name(name), method)) if name in pages:
                    yield pages[name], method, literals(node)


def problems(page: Path, calls: list[tuple[str, list[str]]], not_run: list[str]) -> list[str]:
    parts = [part for method, parts in calls if method != "block" for part in parts]
    if not parts and any(it.language == "console" for it in blocks(page)):
        return []
    if not parts:
        return ["no test runs it: add a `console` block, or a test with a `Reader`"]
    shown = commands(page)
    found = [
        f"no test runs line {it.line}"
        for it in shown
        if not any(part in it.command for part in parts + not_run)
    ]
    for part in parts + not_run:
        if not any(part in it.command for it in shown):
            found.append(f"no command has `{part}`")
    for part in (parts[0] for method, parts in calls if method == "block"):
        if sum(part in it.text for it in blocks(page)) != 1:
            found.append(f"not exactly one block has `{part}`")
    return found


def test_a_test_runs_every_task_page_and_quick_start() -> None:
    calls = defaultdict(list)
    for file in Path(__file__).parent.glob("test_*.py"):
        for name, method, parts in reader_calls(file.read_text()):
            calls[name].append((method, parts))
    names = {str(page.relative_to(DOCS)): page for page in PAGES}
    assert {*calls, *NOT_RUN} <= set(names)
    found = [
        f"{name}: {problem}"
        for name, page in names.items()
        for problem in problems(page, calls[name], list(NOT_RUN.get(name, {})))
    ]
    assert not found, "\n".join(found)


@pytest.mark.parametrize(
    ("test", "problem"),
    [
        ("page.run('one'); page.wait('two', has='2'); page.block('key')", None),
        ("page.block('key')", "no test runs it"),
        ("page.run('one'); other.run('two')", "no test runs line 4"),
        ("page.run('one', 'two', 'three')", "no command has `three`"),
        ("page.run('echo'); page.block('lock')", "not exactly one block has `lock`"),
    ],
)
def test_gaps_are_found(tmp_path: Path, test: str, problem: str | None) -> None:
    page = tmp_path / "page"
    page.write_text("```sh\necho \\\n  one\necho two\n```\n```yaml\nkey: 1\n```\n")
    calls = reader_calls(f"def test():\n page = Reader('page', terminal); {test}")
    found = problems(page, [(method, parts) for _, method, parts in calls], [])
    assert [it.partition(":")[0] for it in found] == ([problem] if problem else [])
