"""Results on disk, each valid only for the tree, binary and command that produced it."""

import hashlib
import json
import os
import subprocess
from dataclasses import asdict
from pathlib import Path

from runner.outcome import Outcome
from runner.suites import Suite


def revision(root: Path) -> str:
    """The commit, followed by `+` and a digest of the uncommitted changes if there are any."""

    def git(*arguments: str) -> bytes:
        return subprocess.check_output(["git", *arguments], cwd=root)

    commit = git("rev-parse", "--short=12", "HEAD").decode().strip()
    changes = git("diff", "--binary", "--no-ext-diff", "HEAD")
    for name in git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0")[:-1]:
        path = root / os.fsdecode(name)
        changes += name + b"\0" + (digest(path).encode() if path.is_file() else b"")
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:8]}" if changes else commit


def digest(path: Path) -> str:
    content = hashlib.sha256()
    with path.open("rb") as file:
        while block := file.read(1 << 20):
            content.update(block)
    return content.hexdigest()


class Results:
    """A directory for each revision, with a result and a log for each suite."""

    def __init__(self, directory: Path, root: Path, binary: Path) -> None:
        self.root = root
        self.binary = binary
        self.revision = revision(root)
        self.binary_digest = digest(binary)
        self.directory = directory / self.revision
        self.directory.mkdir(parents=True, exist_ok=True)

    def is_current(self) -> bool:
        if not self.binary.exists() or digest(self.binary) != self.binary_digest:
            return False
        return revision(self.root) == self.revision

    def log(self, suite: Suite) -> Path:
        return self.directory / f"{suite.name}.log"

    def get(self, suite: Suite) -> Outcome | None:
        try:
            record = json.loads(self.file(suite).read_text())
            return Outcome(**record["outcome"]) if record["inputs"] == self.inputs(suite) else None
        except (FileNotFoundError, ValueError, KeyError, TypeError):
            return None

    def put(self, suite: Suite, outcome: Outcome) -> None:
        record = {"inputs": self.inputs(suite), "outcome": asdict(outcome)}
        self.file(suite).write_text(json.dumps(record))

    def forget(self, suite: Suite) -> None:
        self.file(suite).unlink(missing_ok=True)

    def file(self, suite: Suite) -> Path:
        return self.directory / f"{suite.name}.json"

    def inputs(self, suite: Suite) -> list[str]:
        return [self.binary_digest, *suite.command]
