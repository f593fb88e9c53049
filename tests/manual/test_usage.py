"""The `rialto` subcommands and flags that the manual names exist, even where no test runs them."""

import re
from pathlib import Path

import pytest

from manual.binary import Subcommand, help_pages
from manual.generate import GENERATORS
from manual.pages import blocks, manual, name_of, prose

# `rialto` at the start of a shell command, up to the command's end.
INVOCATION = re.compile(r"(?:^|[;|(]|&&|\$ ) *rialto +([^;|)#>\n]+)", re.MULTILINE)


def invocations(page: Path) -> list[str]:
    scripts = [block.text for block in blocks(page) if block.language in ("sh", "console")]
    scripts += re.findall(r"`([^`\n]+)`", prose(page))
    unquoted = (re.sub(r"'[^'\n]*'", "VALUE", it.replace("\\\n", " ")) for it in scripts)
    return [found for script in unquoted for found in INVOCATION.findall(script)]


def unknown_words(invocation: str) -> list[str]:
    pages = help_pages()
    words = invocation.partition(" -- ")[0].split()
    command: Subcommand = ()
    while words and (*command, words[0]) in pages:
        command = (*command, words.pop(0))
    has_subcommands = any(other and other[:-1] == command for other in pages)
    if words and has_subcommands and words[0][0].islower():
        return [words[0]]
    declared = re.findall(r"^ {2,6}(?:(-\w), )?(--[a-z-]+)", pages[command], re.MULTILINE)
    known = {"-", *(flag for pair in declared for flag in pair)}
    flags = (word.partition("=")[0] for word in words if word.startswith("-"))
    return [flag for flag in flags if flag not in known]


def test_subcommands_and_flags_exist() -> None:
    unknown = [
        f"{name_of(page)}: `{word}` in `rialto {invocation}`"
        for page in manual()
        if page.name not in GENERATORS
        for invocation in invocations(page)
        for word in unknown_words(invocation)
    ]
    assert not unknown, "\n".join(unknown)


@pytest.mark.parametrize(
    ("invocation", "unknown"),
    [
        ("join kubernetes east --install -f values.yaml", []),
        ("demo exec east -- curl --silent", []),
        ("join cluster east", ["cluster"]),
        ("drain west --install", ["--install"]),
    ],
)
def test_unknown_words_are_found(invocation: str, unknown: list[str]) -> None:
    assert unknown_words(invocation) == unknown
