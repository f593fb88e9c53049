"""Runs the program on a repository whose suites are stand-ins."""

import os
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from runner.outcome import TIMED_OUT, judge
from runner.results import Results
from runner.run import run_remaining
from runner.suites import Suite, discover, discover_long

TESTS = Path(__file__).parent.parent
# Each suite records that it ran, then does what the ignored file `target/SUITE` says.
MAKEFILE = """
test-first test-second test-part-of-the-gate:
\t@echo $@$(CHECKS) >>target/ran; [ ! -e target/$@ ] || . target/$@
test-first: ## a suite
test-second: ## a suite
test-all: ## not a suite
"""
TARGETS = 'const TARGETS: [(&str, FuzzTarget); 1] = [\n    ("words", words),\n];\n'
ALL = ["test-first", "test-second", "fuzz-words"]


@dataclass
class Run:
    status: int
    ran: list[str]
    results: list[str]
    commits: list[str]


class Repository:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.write("Makefile", MAKEFILE)
        self.write(".gitignore", "/target\n")
        self.write("target/rialto", "a binary")
        self.write("tests/fuzz/targets.rs", TARGETS)
        self.write("tests/fuzz/run.sh", '#!/bin/sh\necho "fuzz-$1" >>target/ran\n')
        (root / "tests/fuzz/run.sh").chmod(0o755)
        self.git("init")
        self.commit()

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def git(self, *arguments: str) -> str:
        settings = ["-c", "user.name=test", "-c", "user.email=", "-c", "commit.gpgsign=false"]
        return subprocess.check_output(["git", *settings, *arguments], cwd=self.root, text=True)

    def commit(self) -> None:
        self.git("add", ".")
        self.git("commit", "--allow-empty", "--message", "test")

    def start(self, *arguments: str, **variables: str) -> "subprocess.Popen[str]":
        self.write("target/ran", "")
        options = ["--binary", "target/rialto", "--results", "target/results", "--jobs", "1"]
        command = [sys.executable, "-B", "-m", "runner", *options, *arguments]
        environment = os.environ | variables | {"PYTHONPATH": str(TESTS)}
        return subprocess.Popen(
            command, cwd=self.root, env=environment, stdout=subprocess.PIPE, text=True
        )

    def finish(self, process: "subprocess.Popen[str]") -> Run:
        lines = process.communicate()[0].partition("COMMIT\n")[2].splitlines()
        rows = [re.split(r"  +", line) for line in lines]
        assert [row[0] for row in rows] == ALL
        ran = (self.root / "target/ran").read_text().split()
        return Run(process.returncode, ran, [row[1] for row in rows], [row[2] for row in rows])

    def run(self, *arguments: str, **variables: str) -> Run:
        return self.finish(self.start(*arguments, **variables))


@pytest.fixture
def repository(tmp_path: Path) -> Repository:
    return Repository(tmp_path)


def test_each_suite_runs_once_for_a_commit(repository: Repository) -> None:
    commit = repository.git("rev-parse", "--short=12", "HEAD").strip()
    assert repository.run() == Run(0, ALL, ["passed"] * 3, [commit] * 3)
    assert repository.run() == Run(0, [], ["passed"] * 3, [commit] * 3)
    assert repository.run("--again", "test-second").ran == ["test-second"]
    repository.commit()
    assert repository.run("--table") == Run(1, [], ["not run"] * 3, ["-"] * 3)
    repository.git("checkout", "--quiet", commit)
    assert repository.run("--table").status == 0


@pytest.mark.parametrize(("script", "result"), [("exit 1", "failed"), ("exit 75", "could not run")])
def test_a_suite_that_did_not_pass_runs_again(
    repository: Repository, script: str, result: str
) -> None:
    repository.write("target/test-first", script)
    first = repository.run()
    assert (first.status, first.results) == (1, [result, "passed", "passed"])
    repository.write("target/test-first", "")
    second = repository.run()
    assert (second.status, second.ran) == (0, ["test-first"])


@pytest.mark.parametrize("file", [".gitignore", "untracked", "target/rialto"])
def test_no_result_survives_a_change(repository: Repository, file: str) -> None:
    for content in ("/target\n#1\n", "/target\n#2\n"):
        assert repository.run().ran == ALL
        repository.write(file, content)
        assert repository.run("--table").results == ["not run"] * 3


def test_a_change_during_a_suite_ends_the_run(repository: Repository) -> None:
    repository.write("target/test-first", "touch new")
    run = repository.run()
    assert (run.status, run.results) == (1, ["tree changed", "not run", "not run"])


def test_an_interrupted_run_stops_its_suite_and_resumes(repository: Repository) -> None:
    os.mkfifo(repository.root / "target/pipe")
    repository.write("target/test-second", "sleep 600 >target/pipe")
    process = repository.start()
    with (repository.root / "target/pipe").open() as pipe:
        process.terminate()
        # Returns when the suite's last process has ended.
        pipe.read()
    run = repository.finish(process)
    assert (run.status, run.results) == (1, ["passed", "not run", "not run"])
    repository.write("target/test-second", "")
    assert repository.run().ran == ALL[1:]


def test_suites_run_side_by_side(repository: Repository) -> None:
    os.mkfifo(repository.root / "target/pipe")
    repository.write("target/test-first", "cat target/pipe")
    repository.write("target/test-second", "echo met >target/pipe")
    assert repository.run("--jobs", "2").results == ["passed"] * 3


@pytest.mark.parametrize(
    ("name", "running", "expected"),
    [
        ("test-gitops", ["test-soak", "fuzz-dns"], True),
        ("test-gitops", ["test-soak", "fuzz-dns", "test-api"], False),
        ("test-gitops", ["conformance-mcs"], False),
        ("test-manual", ["test-manual-demo", "test-manual-kubernetes"], True),
        ("test-overload", [], True),
        ("test-overload", ["test-api"], False),
        ("test-api", ["test-overload"], False),
    ],
)
def test_what_may_start_with_three_jobs(name: str, running: list[str], expected: bool) -> None:
    assert Suite(name, ()).may_start([Suite(it, ()) for it in running], 3) == expected


def test_variables_cannot_narrow_a_suite(repository: Repository) -> None:
    assert repository.run(CHECKS="reach", MAKEFLAGS=" -- CHECKS=reach").ran == ALL


def test_a_longer_run_is_another_result(repository: Repository) -> None:
    repository.run()
    assert repository.run(FUZZ_SECONDS="600").ran == ["fuzz-words"]


def test_a_suite_that_hangs_is_stopped(repository: Repository) -> None:
    root, suite = repository.root, Suite("hangs", ("sleep", "600"))
    results = Results(root / "target/results", root, root / "target/rialto")
    run_remaining([suite], results, seconds_max=0.1)
    assert results.get(suite) == TIMED_OUT


@pytest.mark.parametrize(
    ("output", "result"),
    [
        ("=== 3 passed, 9 deselected in 1.20s ===", "passed"),
        ("=== 3 passed, 2 skipped in 61.20s (0:01:01) ===", "passed, 2 skipped"),
        ("=== 2 skipped in 0.10s ===", "could not run"),
        ("test result: ok. 0 passed; 0 failed; 0 ignored; 90 filtered out", "could not run"),
        ("test result: ok. 0 passed; 0 failed\ntest result: ok. 1 passed; 0 failed", "passed"),
        ("  16 generated, 16 passed, 2 skipped\n=== 2 warnings in 308.79s ===", "passed"),
        ("ℹ pass 0\nℹ skipped 4", "could not run"),
        ("  12.5 s  SKIPPED: it needs Traefik\npassed", "passed, 1 skipped"),
    ],
)
def test_a_successful_exit_is_not_enough(output: str, result: str) -> None:
    assert str(judge(0, output)) == result


def test_the_real_suites_are_found() -> None:
    names = {suite.name for suite in discover(TESTS.parent, Path("rialto"), {})}
    fuzzed = {f"fuzz-{corpus.stem}" for corpus in (TESTS / "fuzz/corpora").iterdir()}
    assert {"test-kubernetes", "test-soak", "simulate", "conformance", "conformance-mcs"} <= names
    assert fuzzed and fuzzed <= names
    assert not {"test-all", "test-long", "test-rust"} & names


def test_the_long_run_has_only_suites_with_a_length() -> None:
    suites = discover_long(TESTS.parent, Path("rialto"), {"SEEDS": "9"})
    lengths = {suite.name: suite.command[-1] for suite in suites}
    assert lengths.pop("test-soak") == lengths.pop("test-model") == "DURATION=1h"
    assert lengths.pop("simulate") == "SEEDS=9"
    assert lengths and set(lengths.values()) == {"600"}
