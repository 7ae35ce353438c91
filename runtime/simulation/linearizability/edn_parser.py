"""Reads EDN, the data notation of Clojure, in which Jepsen writes its histories.

Keywords, symbols and characters become texts, lists and sets become lists, and tags are ignored.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

_TOKEN = re.compile(
    r"""[\s,]+ | ;[^\n]*                    # spaces and remarks
    | ( \#_ | \#\{ | [\[\](){}]
      | "(?>(?:\\.|[^"\\]++)*)"              # a text
      | \\(?:\w+|.)                         # a character
      | [^\s,()\[\]{}";]+ )                 # a number, a keyword, a symbol or a tag""",
    re.VERBOSE | re.DOTALL,
)
_CLOSING = {"[": "]", "(": ")", "{": "}", "#{": "}"}
_WORDS = {"nil": None, "true": True, "false": False}
_SKIPPED = object()

Token = tuple[int, str]
"""A token with its place in the text."""


class InvalidEdn(ValueError):
    """The text is not EDN; `place` says where."""

    def __init__(self, place: int, text: str) -> None:
        super().__init__(text)
        self.place = place


def read_edn(text: str) -> Iterator[tuple[int, Any]]:
    """Yield the values of a text with their positions.

    If one list encloses all values, yield its items.
    """
    tokens = list(_tokenize(text))
    if tokens and tokens[0][1] in ("[", "("):
        if tokens[-1][1] != _CLOSING[tokens[0][1]]:
            raise InvalidEdn(tokens[0][0], "this list has no end")
        tokens = tokens[1:-1]
    rest = iter(tokens)
    for place, token in rest:
        value = _parse_value(place, token, rest)
        if value is not _SKIPPED:
            yield place, value


def _tokenize(text: str) -> Iterator[Token]:
    place = 0
    while place < len(text):
        found = _TOKEN.match(text, place)
        if found is None:
            raise InvalidEdn(place, "this text has no end")
        if found[1]:
            yield place, found[1]
        place = found.end()


def _parse_value(place: int, token: str, rest: Iterator[Token]) -> Any:
    if token in _CLOSING:
        items = list(_parse_items(place, token, rest))
        if token != "{":
            return items
        if len(items) % 2:
            raise InvalidEdn(place, "a key of this map has no value")
        pairs = zip(items[::2], items[1::2], strict=True)
        return {key if isinstance(key, str) else json.dumps(key): value for key, value in pairs}
    if token == "#_":
        _parse_tagged_value(place, rest)
        return _SKIPPED
    if token[0] == "#" and token[1:2] != "#":  # a tag
        return _parse_tagged_value(place, rest)
    return _parse_atom(place, token)


def _parse_tagged_value(place: int, rest: Iterator[Token]) -> Any:
    """Return the value after a tag."""
    for place, token in rest:
        value = _parse_value(place, token, rest)
        if value is not _SKIPPED:
            return value
    raise InvalidEdn(place, "nothing follows here")


def _parse_items(place: int, opening: str, rest: Iterator[Token]) -> Iterator[Any]:
    for inner, token in rest:
        if token == _CLOSING[opening]:
            return
        value = _parse_value(inner, token, rest)
        if value is not _SKIPPED:
            yield value
    raise InvalidEdn(place, f"this `{opening}` has no end")


def _parse_atom(place: int, token: str) -> Any:
    if token in _WORDS:
        return _WORDS[token]
    if token[0] == '"':
        try:
            return json.loads(token, strict=False)
        except json.JSONDecodeError:
            raise InvalidEdn(place, "this text has an unknown escape") from None
    if token[0] in ":\\":
        return token[1:]
    if token in _CLOSING.values():
        raise InvalidEdn(place, f"nothing is open that this `{token}` could close")
    for number in (int, float):
        try:
            return number(token.rstrip("NM"))
        except ValueError:
            pass
    return token
