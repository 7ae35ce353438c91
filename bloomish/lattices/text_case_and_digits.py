"""The methods of a text that depend on Unicode's tables, as Unicode 14.0 defines them.

Each Python brings newer tables.  Replicas must compute the same values on any Python, so these
functions ignore what Unicode has added or changed since Python 3.11.
"""

import re
from collections.abc import Callable, Iterable
from functools import cache

from bloomish.lattices.unicode_14_tables import CASE_IGNORABLE, CASED, DIGITS

SIGMA = "\N{GREEK CAPITAL LETTER SIGMA}"
FINAL_SIGMA = "\N{GREEK SMALL LETTER FINAL SIGMA}"


def upper(text: str) -> str:
    """Return a text in upper case."""
    return str.upper(text) if _is_plain(text) else text.translate(_mapping(str.upper))


def casefold(text: str) -> str:
    """Return a text in the form in which case is ignored."""
    return str.casefold(text) if _is_plain(text) else text.translate(_mapping(str.casefold))


def lower(text: str) -> str:
    """Return a text in lower case."""
    if _is_plain(text):
        return str.lower(text)
    return _with_final_sigmas(text).translate(_mapping(str.lower))


def title(text: str) -> str:
    """Return a text in which each word begins with a capital."""
    if _is_plain(text):
        return str.title(text)
    cased, small, capital = _characters(CASED), _mapping(str.lower), _mapping(str.title)
    return "".join(
        (small if previous in cased else capital).get(ord(letter), letter)
        for previous, letter in zip(f" {text}", _with_final_sigmas(text), strict=False)
    )


def isdigit(text: str) -> bool:
    """Return whether a text is not empty, and has only digits."""
    return str.isdigit(text) if _is_plain(text) else _characters(DIGITS).issuperset(text)


def _is_plain(text: object) -> bool:
    """Return whether Python's own method will do.  It also raises the error for a wrong type."""
    return not isinstance(text, str) or text.isascii()


def _with_final_sigmas(text: str) -> str:
    """Return a text in which each sigma at the end of a word has the form for that place."""

    def form(sigma: re.Match[str]) -> str:
        before, after = range(sigma.start() - 1, -1, -1), range(sigma.end(), len(text))
        is_final = _reaches_letter(text, before) and not _reaches_letter(text, after)
        return FINAL_SIGMA if is_final else SIGMA

    return re.sub(SIGMA, form, text) if SIGMA in text else text


def _reaches_letter(text: str, places: Iterable[int]) -> bool:
    ignored = _characters(CASE_IGNORABLE)
    return next((text[at] for at in places if text[at] not in ignored), "") in _characters(CASED)


@cache
def _mapping(convert: Callable[[str], str]) -> dict[int, str]:
    """Return how a method converts each letter.

    Unicode never changes a pair of cases.  But an old letter may get a new letter as its partner.
    """
    cased = _characters(CASED)
    return {
        ord(letter): converted
        for letter, converted in zip(cased, map(convert, cased), strict=True)
        if converted in cased or len(converted) > 1
    }


@cache
def _characters(table: str) -> frozenset[str]:
    ranges = ([int(end, 16) for end in word.split("-")] for word in table.split())
    return frozenset(chr(code) for ends in ranges for code in range(ends[0], ends[-1] + 1))
