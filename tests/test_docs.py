"""Every code block of the documentation works, and every link inside it leads somewhere."""

import re
import shutil
from contextlib import nullcontext
from pathlib import Path

import psutil
import pytest

from tests.pages import ROOT, WHEEL, forked_commands, matches, run_page

DOCS = sorted((ROOT / "docs").rglob("*.md"))
GUIDES = ("README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "tests/README.md")
PAGES = [*(ROOT / name for name in GUIDES), *DOCS]
NAMES = [str(page.relative_to(ROOT)) for page in PAGES]


def continuations(page: Path) -> list[Path]:
    """Return the pages that a comment `<!-- continued by PAGE PAGE -->` names.

    They use the files and the running nodes of this page, so they run after it, in its folder.
    """
    found = re.search(r"^<!-- continued by (.*) -->$", page.read_text(), re.MULTILINE)
    return [page.parent / name for name in found[1].split()] if found else []


CONTINUATIONS = {str(later.relative_to(ROOT)) for page in DOCS for later in continuations(page)}
# What the page of mistakes shows does not work, and tests/language/test_messages.py runs it.
WORKING = [name for name in NAMES if name not in {"docs/reference/errors.md", *CONTINUATIONS}]


@pytest.mark.slow(quick=["README.md"])
@pytest.mark.parametrize("page", [ROOT / name for name in WORKING], ids=WORKING)
@pytest.mark.timeout(600)  # the six pages for operators start a dozen nodes
def test_what_the_page_shows_works(page: Path, tmp_path: Path) -> None:
    if "$ curl" in page.read_text() and shutil.which("curl") is None:
        pytest.skip("no curl on this machine: the web service of the page is not tried out")
    tries_installed_command = WHEEL or page == ROOT / "README.md"
    try:
        with nullcontext() if tries_installed_command else forked_commands():
            for part in (page, *continuations(page)):
                run_page(part, tmp_path)
    finally:  # pages may leave nodes running
        for process in psutil.process_iter(["cwd"]):
            if process.info["cwd"] == str(tmp_path):
                process.kill()


@pytest.mark.parametrize("page", PAGES, ids=NAMES)
def test_links_lead_somewhere(page: Path) -> None:
    for target in re.findall(r"\]\(([^)#\s]+)[^)]*\)", page.read_text()):
        if not target.startswith(("http://", "https://")):
            assert (page.parent / target).exists(), f"{page}: {target}"


def anchors(page: Path) -> set[str]:
    """Return the names under which links reach the headings of a page."""
    prose = re.sub(r"^```.*?^```$", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)
    headings = re.findall(r"^#+ (.*)", prose, re.MULTILINE)
    return {re.sub(r"[^\w -]", "", one).lower().replace(" ", "-") for one in headings}


def test_links_to_headings_lead_somewhere() -> None:
    broken = [
        f"{page.relative_to(ROOT)}: {target}#{anchor}"
        for page in (*PAGES, ROOT / "CHANGELOG.md")
        for target, anchor in re.findall(r"\]\(([\w./-]*)#([^)]+)\)", page.read_text())
        if anchor not in anchors(page.parent / target if target else page)
    ]
    assert not broken


def test_every_page_can_be_found_from_the_readme() -> None:
    reached, waiting = set(), [ROOT / "README.md"]
    while waiting:
        page = waiting.pop()
        if page in reached:
            continue
        reached.add(page)
        for target in re.findall(r"\]\(([^)#\s]+\.md)[^)]*\)", page.read_text()):
            if not target.startswith("http"):
                waiting.append((page.parent / target).resolve())
    assert {ROOT / name for name in NAMES} <= reached


def test_the_runner_compares_what_is_printed() -> None:
    assert matches("a\n...\nd\n", "a\nb\nc\nd\n")
    assert matches("took ... s\n", "took 12.3 s\n")
    assert not matches("a\nb\n", "a\nc\n")
    assert not matches("took ... s\n", "took 12\n3 s\n")
