"""Takes commands and files from a page's `sh` and other blocks, and runs them in a terminal."""

import os
import re
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import zip_longest
from pathlib import Path

from harness.processes import Command, running, wait_for
from manual.examples import Example, match
from manual.pages import DOCS, blocks

# A here-document, a loop, or a line with its continuations.
COMMAND = re.compile(r"[^\n]*<<END\n.*?\nEND\n|for .*?\ndone\n|.*?[^|\\]\n", re.DOTALL)
# `rialto install dns` waits for up to three minutes.
COMMAND_SECONDS = 300


def commands(page: Path) -> list[Example]:
    """A `text` block after an `sh` block is a part of the last command's output."""
    found = []
    for block, following in zip_longest(blocks(page), blocks(page)[1:]):
        if block.language == "sh":
            for it in COMMAND.finditer(block.text):
                line = block.first_line + block.text.count("\n", 0, it.start())
                found.append(Example(line, it[0]))
            if following and following.language == "text":
                found[-1].shown = following.text
    return found


@dataclass
class Terminal:
    """Remembers `cd` and `export`, and answers a question with `y`."""

    directory: Path
    environment: dict[str, str]
    # Enters another machine.
    prefix: Command = ()
    history: str = ""

    def command(self, script: str) -> Command:
        variables = (f"{name}={value}" for name, value in self.environment.items())
        shell = ["bash", "-eo", "pipefail", "-c", f"cd {self.directory}\n{self.history}{script}"]
        return [*self.prefix, "env", "-i", *variables, *shell]

    def run(self, script: str) -> str:
        """Returns standard output and error together; raises RuntimeError if the script fails."""
        keyboard, terminal = os.openpty()
        with open(keyboard, "wb", buffering=0) as keys, open(terminal, "rb") as stdin:
            keys.write(b"y\n")
            ended = subprocess.run(
                self.command(script),
                stdin=stdin,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                encoding="utf-8",
                timeout=COMMAND_SECONDS,
            )
        if ended.returncode != 0:
            raise RuntimeError(f"$ {script}\nexited with {ended.returncode}:\n{ended.stdout}")
        if script.startswith(("cd ", "export ")):
            self.history += f"{script}\n"
        return ended.stdout

    def wait(self, script: str, has: str = "") -> None:
        wait_for(f"`{has}` from `{script}`", lambda: has in self.run(script))

    def save(self, name: str, text: str) -> None:
        subprocess.run(self.command(f"cat >{name}"), input=text, encoding="utf-8", check=True)


@dataclass
class Reader:
    """Follows one page. A `part` selects every command that contains it.

    Write the page's name and the parts as literals, so that test_coverage.py finds them.
    """

    name: str
    terminal: Terminal
    # What to put in place of the page's example addresses and names.
    values: dict[str, str] = field(default_factory=dict)

    def fill(self, text: str) -> str:
        for example, value in self.values.items():
            text = text.replace(example, value)
        return text

    def block(self, part: str) -> str:
        """The file or fragment that contains `part`."""
        (found,) = (it for it in blocks(DOCS / self.name) if part in it.text)
        return self.fill(found.text)

    def select(self, *parts: str) -> list[Example]:
        found = commands(DOCS / self.name)
        return [it for part in parts for it in found if part in it.command]

    def compare(self, example: Example, printed: str) -> bool:
        shown = self.fill(example.shown)
        if match(f"...\n{shown}...", printed) is None:
            where = f"{self.name}:{example.line}"
            raise RuntimeError(f"{where} shows\n{shown}but the command printed\n{printed}")
        return True

    def execute(self, example: Example, on: Terminal | None = None) -> str:
        printed = (on or self.terminal).run(self.fill(example.command))
        self.compare(example, printed)
        return printed

    def run(self, *parts: str, on: Terminal | None = None) -> str:
        return "".join(self.execute(it, on) for it in self.select(*parts))

    def run_together(self, *parts: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(self.execute, self.select(*parts)))

    def wait(self, part: str, has: str = "", on: Terminal | None = None) -> None:
        """Repeats a command until it succeeds, and prints what the page shows and `has`."""
        (example,) = self.select(part)

        def attempt() -> bool:
            if has not in (printed := self.execute(example, on)):
                raise RuntimeError(f"`{has}` is not in\n{printed}")
            return True

        wait_for(f"{self.name}:{example.line}", attempt)

    @contextmanager
    def start(self, part: str, on: Terminal | None = None) -> Iterator[None]:
        """Keeps a command running until the block ends."""
        (example,), terminal = self.select(part), on or self.terminal
        log = terminal.directory / f"line-{example.line}.log"
        with running(terminal.command(f"exec env {self.fill(example.command)}"), log):
            wait_for(f"the output in {log}", lambda: self.compare(example, log.read_text()))
            yield
