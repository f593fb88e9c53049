"""The generated reference pages match the binary."""

import difflib
import os

import pytest

from manual.generate import GENERATORS
from manual.pages import DOCS


@pytest.mark.parametrize("name", GENERATORS)
def test_generated_page_is_current(name: str) -> None:
    path = DOCS / "reference" / name
    generated = GENERATORS[name]()
    if os.environ.get("UPDATE_EXPECT") == "1":
        path.write_text(generated)
    stored = path.read_text()
    if stored != generated:
        diff = list(difflib.unified_diff(stored.splitlines(), generated.splitlines(), lineterm=""))
        pytest.fail("\n".join([f"{name} is stale: run with UPDATE_EXPECT=1", *diff[:40]]), False)
