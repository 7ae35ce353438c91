"""Comments, docstrings and pages refer only to things that a reader has."""

import ast
import io
import os
import re
import tokenize
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from bloomish.analysis.inference_rules import REFINEMENTS, TRANSFER

ROOT = Path(__file__).parent.parent
FOLDERS = ("analysis", "benchmarks", "bloomish", "docs", "programs", "runtime", "tests", "website")
RULES = {rule.__name__ for rule in (*TRANSFER, *REFINEMENTS)}

FILE = re.compile(r"\b[\w-]+\.md\b")
NUMBERED_DOCUMENT = re.compile(r"\b(?!SARIF)[A-Z]{5,},? (?:section )?\d{1,2}(?:\.\d+)?(?![\d.])")
BARE_SECTION = re.compile(r"(?<![\w`])\(\d\.\d{1,2}[,)]")
SECTION = re.compile(r"\b[Ss]ections? \d")
YEAR = re.compile(r"\b(?:19|20)\d\d\b")
RULE = re.compile(r"\b[tr]\d{1,2}_[a-z_]+\b")


def files(*endings: str) -> Iterator[Path]:
    """Yield the files of the repository with these endings, generated ones excepted."""
    yield from (path for path in ROOT.glob("*") if path.suffix in endings)
    for folder in FOLDERS:
        for parent, children, names in os.walk(ROOT / folder):
            children[:] = sorted(set(children) - {"target"})
            yield from (Path(parent, name) for name in sorted(names) if name.endswith(endings))


def paragraphs(path: Path) -> Iterator[str]:
    """Yield the prose of a file: paragraphs of a page, docstrings and comments of code."""
    text = path.read_text(encoding="utf-8")
    if not any(one.search(text) for one in (FILE, NUMBERED_DOCUMENT, BARE_SECTION, SECTION, RULE)):
        return  # parsing would take most of the time
    if path.suffix == ".py":
        parts = [*docstrings(text), *comments(text)]
    elif path.suffix == ".rs":
        parts = ["\n".join(re.findall(r"//[/!]? ?(.*)", text))]
    else:
        parts = [re.sub(r"^```.*?^```$", "", text, flags=re.MULTILINE | re.DOTALL)]
    for part in parts:
        yield from (paragraph for paragraph in re.split(r"\n\s*\n", part) if paragraph.strip())


def docstrings(text: str) -> Iterator[str]:
    """Yield every string that stands alone as a statement."""
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            if isinstance(node.value.value, str):
                yield node.value.value


def comments(text: str) -> Iterator[str]:
    """Yield every comment."""
    for token in tokenize.generate_tokens(io.StringIO(text).readline):
        if token.type == tokenize.COMMENT:
            yield token.string


@cache
def pages() -> frozenset[str]:
    return frozenset(path.name for path in files(".md"))


def missing(paragraph: str) -> Iterator[str]:
    """Yield the references in a paragraph that lead nowhere."""
    yield from (name for name in FILE.findall(paragraph) if name not in pages())
    yield from NUMBERED_DOCUMENT.findall(paragraph)
    yield from BARE_SECTION.findall(paragraph)
    if not YEAR.search(paragraph):  # else it is a section of the paper that is cited
        yield from SECTION.findall(paragraph)
    yield from (name for name in RULE.findall(paragraph) if name not in RULES)


@pytest.mark.slow
def test_references_lead_somewhere() -> None:
    found = [
        f"{path.relative_to(ROOT)}: {reference!r} in {' '.join(paragraph.split())[:80]!r}"
        for path in files(".py", ".md", ".rs")
        for paragraph in paragraphs(path)
        for reference in missing(paragraph)
    ]
    assert not found, "\n" + "\n".join(found)


def test_what_counts_as_a_missing_reference() -> None:
    wrong = [
        "see NOTES.md",
        "MANUAL 4.3",
        "MANUAL, section 5",
        "the gate (4.3)",
        "as section 3 says",
    ]
    assert all(list(missing(text)) for text in wrong)
    right = [
        "Lamport (2001), section 3",
        "SARIF 2.1.0",
        "see r4_once_per_key",
        "CIDR 2011",
        "README.md",
    ]
    assert not [text for text in right if list(missing(text))]
