"""Every link in the manual leads to a file and a heading that exist."""

from pathlib import Path

from manual.pages import DOCS, ROOT, anchors, links, manual, name_of


def test_links_and_anchors_exist() -> None:
    pages = {*ROOT.glob("*.md"), *DOCS.rglob("*.md"), *Path(__file__).parent.glob("*.md")}
    broken = [
        f"{name_of(page)}: {target}#{anchor}"
        for page in sorted(pages)
        for target, anchor in links(page)
        if not target.exists() or (anchor and anchor not in anchors(target))
    ]
    assert not broken, "\n".join(broken)


def test_the_index_lists_every_page() -> None:
    index = DOCS / "README.md"
    listed = {index, ROOT / "README.md", *(target for target, _ in links(index))}
    assert [name_of(page) for page in manual() if page not in listed] == []


def test_task_pages_have_the_usual_sections() -> None:
    sections = {"prerequisites", "steps", "verify", "undo"}
    missing = {page.name: sections - anchors(page) for page in (DOCS / "tasks").iterdir()}
    assert {name: absent for name, absent in missing.items() if absent} == {}
