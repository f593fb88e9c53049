"""Finds the manual's pages, and splits them into prose and code blocks."""

import re
import textwrap
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
FENCE = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)


@dataclass(frozen=True)
class Block:
    language: str
    text: str
    first_line: int


def name_of(page: Path) -> str:
    return str(page.relative_to(ROOT))


def manual() -> list[Path]:
    """The pages for users."""
    pages = [page for page in DOCS.rglob("*.md") if "decisions" not in page.relative_to(DOCS).parts]
    return [ROOT / "README.md", *sorted(page for page in pages if page.stem != "testing")]


def blocks(page: Path) -> list[Block]:
    text = page.read_text()
    return [
        Block(found[1], textwrap.dedent(found[2]), text.count("\n", 0, found.start(2)) + 1)
        for found in FENCE.finditer(text)
    ]


def prose(page: Path) -> str:
    return FENCE.sub("", page.read_text())
