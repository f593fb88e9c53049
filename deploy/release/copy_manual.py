#!/usr/bin/env python3
"""Copies the manual into the Debian package, with links that work where it is installed.

    copy_manual.py ROOT    ROOT has the package's other files

A link to a file that the package lacks, such as source code, becomes text that names the file.
"""

import os
import re
import shutil
import sys
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
MANUAL = "usr/share/doc/rialto"
# Where the package has the repository's directories; the first match counts.
PLACES = {
    "docs": MANUAL,
    "deploy/helm": "usr/share/rialto/helm",
    "deploy/systemd": "usr/lib/systemd/system",
    "deploy": MANUAL,
}
LINK = re.compile(r"\[((?:[^\[\]\n]|\[[^\[\]\n]*\])*)\]\(([^)#:\s]+)(#[^)\s]*)?\)")


def installed(path: Path, root: Path) -> Path | None:
    """Where the package has a file of the repository."""
    for directory, place in PLACES.items():
        if path.is_relative_to(directory):
            found = root / place / path.relative_to(directory)
            return found if found.exists() else None
    return None


def rewrite_links(page: Path, root: Path) -> None:
    copy = root / MANUAL / page.relative_to(SOURCE / "docs")

    def rewrite(link: re.Match[str]) -> str:
        target = (page.parent / link[2]).resolve()
        if not target.exists():
            # Code can look like a link.
            return link[0]
        path = target.relative_to(SOURCE)
        if found := installed(path, root):
            return f"[{link[1]}]({os.path.relpath(found, copy.parent)}{link[3] or ''})"
        return f"{link[1]} (`{path}` in the source code)"

    copy.write_text(LINK.sub(rewrite, page.read_text("utf-8")), "utf-8")


def main(root: Path) -> None:
    files = [it for it in (SOURCE / "docs").rglob("*") if it.suffix in (".md", ".png")]
    for file in files:
        copy = root / MANUAL / file.relative_to(SOURCE / "docs")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, copy)
    for file in files:
        if file.suffix == ".md":
            rewrite_links(file, root)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
