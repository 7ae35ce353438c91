"""A statement as nested lists of words, to read declarations that differ between databases.

Tables, keys and indexes come with hundreds of options for storage, which no parser knows in full.
What a verdict needs of them can be found by keywords and brackets alone.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from bloomish.readers.sql.literal_and_comment_scanning import non_code_pattern


@dataclass(frozen=True)
class Word:
    """A keyword, a name, a sign, or a pair of brackets with the words `inside`.

    `key` is in capitals, and empty for literals and quoted names.
    """

    key: str
    name: str
    start: int
    end: int
    inside: list[Word] = field(default_factory=list)


Words = Sequence[Word]


def parse_words(text: str, dialect: str) -> list[Word]:
    """Return the words of a statement, without its comments."""
    levels: list[list[Word]] = [[]]
    pattern = rf"{non_code_pattern(dialect)}|(?P<boxed>(?<![\w\]])\[[^\W\d][^\]\n]*+\])|[\w$#@]+|\S"
    for found in re.finditer(pattern, text):
        if found["name"] or found["boxed"]:
            levels[-1].append(Word("", found[0][1:-1].lower(), *found.span()))
        elif found["literal"]:
            levels[-1].append(Word("", "", *found.span()))
        elif found[0] == ")" and len(levels) > 1:
            levels.pop()
            opened = levels[-1].pop()
            levels[-1].append(Word("(", "", opened.start, found.end(), opened.inside))
        elif not found["comment"]:
            name = found[0].lower().lstrip("#") if re.match(r"[\w#@]", found[0]) else ""
            levels[-1].append(Word(found[0].upper(), name, *found.span()))
            levels += [levels[-1][-1].inside] if found[0] == "(" else []
    return levels[0]


def words_after(found: Words, *phrases: str) -> Words | None:
    """If `found` begins with one of the `phrases`, return the words after it; otherwise None."""
    for phrase in map(str.split, phrases):
        if [word.key for word in found[: len(phrase)]] == phrase:
            return found[len(phrase) :]
    return None


def skip_phrases(found: Words, *phrases: str) -> Words:
    """Return `found` without any leading `phrases`."""
    while (rest := words_after(found, *phrases)) is not None:
        found = rest
    return found


def split_leading_name(found: Words) -> tuple[str, Words]:
    """Return the name that some words begin with, which may have dots, and the words after it."""
    size = 1
    while found[size + 1 : size + 2] and found[size].key in (".", "-"):
        size += 2
    return "".join(word.name or word.key for word in found[:size]), found[size:]


def split_at_commas(found: Words) -> Iterator[Words]:
    """Yield the words between commas."""
    start = 0
    for place, word in enumerate((*found, None)):
        if word is None or word.key == ",":
            yield from [found[start:place]] if place > start else []
            start = place + 1


def keyword_index(found: Words, *keys: str) -> int | None:
    """Return the index of the first word that is one of some keywords, or None."""
    return next((place for place, word in enumerate(found) if word.key in keys), None)
