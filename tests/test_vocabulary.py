"""The manual, the messages and the docstrings use the terms of the glossary."""

import ast
import re
from pathlib import Path

ROOT = Path(__file__).parent.parent
TERMS = {
    r"patience": "timeout",
    r"(at|to|for) rest(?! of| on)": "quiescent",
    r"one voice": "output deduplication",
    r"sets? (\w+ )?aside": "reject",
    r"givers?": "donor",
    r"takers?": "recipient",
    r"reigns?": "primary term",
    r"keepers?": "storage node",
    r"gates?": "scope",
    r"debts?": "cross-group command",
    r"rungs?|ladders?": "guarantee",
    r"kept plans?": "stored plan",
    r"cures?": "fix",
    r"ordered (by|like|index|indexes)": "sorted",
}
RETIRED = re.compile(rf"(?<![\w./#-])({'|'.join(TERMS)})(?![\w=(-]|[.]\w)", re.IGNORECASE)
CODE = re.compile(r"^```.*?^```$|<!--.*?-->|`[^`]*`", re.MULTILINE | re.DOTALL)
KEPT_BY_RELEASES = {
    "one voice",
    "coordination: one voice",
    "the keeper of a group",
}
"""Texts that are part of JSON or of stored programs."""


SECOND_WORDS = {
    "snapshot": "verdict",
    "ordered": "verdict|class|option",
    "commit": "mechanism|class",
}
"""Released names with several meanings, and the words that say which one is meant."""


def advice_on(text):
    """Yield each retired word that stands outside code, with its term."""
    for found in RETIRED.finditer(" ".join(CODE.sub("``", text).split())):
        word = found[0].lower()
        term = next(term for pattern, term in TERMS.items() if re.fullmatch(pattern, word))
        yield f"write `{term}` for `{word}`"


def texts_in(source):
    """Yield the messages and docstrings that have several words.  Lists of names are no texts."""
    for parent in ast.walk(ast.parse(source)):
        if isinstance(parent, ast.Attribute):
            continue
        for node in ast.iter_child_nodes(parent):
            if isinstance(node, ast.Constant) and isinstance(node.value, str) and " " in node.value:
                yield node.value


def ambiguous_names_in(page):
    """Yield each such name that a paragraph quotes without its second word.  A table has a head."""
    for paragraph in re.sub(r"(?ms)^```.*?^```$", "", page).split("\n\n"):
        for name, second_word in SECOND_WORDS.items():
            is_quoted = f"`{name}`" in paragraph and not paragraph.startswith("|")
            if is_quoted and not re.search(second_word, paragraph, re.IGNORECASE):
                yield f"say that `{name}` is the {second_word.replace('|', ' or ')}"


def test_a_name_with_two_meanings_needs_its_second_word():
    assert list(ambiguous_names_in("It is `snapshot`.")) == ["say that `snapshot` is the verdict"]
    assert not list(ambiguous_names_in("Its verdict is\n`snapshot`.\n\n| `ordered` | runs |"))


def test_a_retired_word_is_found_in_prose_but_not_in_a_name():
    assert list(advice_on("The run is at\nrest.")) == ["write `quiescent` for `at rest`"]
    assert not list(advice_on("Give --timeout, or read `reign`, for the rest of the aggregate."))
    assert list(texts_in('"A text."\nfail(f"no {x}", "key", "a b".split())')) == ["A text.", "no "]


def test_the_manual_has_no_retired_or_ambiguous_word():
    pages = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
    found = [
        f"{page.relative_to(ROOT)}: {advice}"
        for page in pages
        for advice in (*advice_on(page.read_text()), *ambiguous_names_in(page.read_text()))
    ]
    assert len(pages) > 50
    assert not found, "\n".join(found)


def test_no_message_or_docstring_has_a_retired_word():
    sources = {
        path: path.read_text()
        for folder in ("bloomish", "analysis", "runtime")
        for path in sorted((ROOT / folder).rglob("*.py"))
    }
    found = [
        f"{path.relative_to(ROOT)}: {advice}"
        for path, source in sources.items()
        if RETIRED.search(source)
        for message in set(texts_in(source)) - KEPT_BY_RELEASES
        for advice in advice_on(message)
    ]
    assert len(sources) > 1000
    assert not found, "\n".join(found)
