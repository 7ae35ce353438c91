"""Lets a cached result outlive an edit that only moves statements, such as a new comment.

The analysis depends on the order of a program's lines, but not on their numbers.  So the key of a
result has the *rank* of each line among the lines of its file.  The result is stored with the
numbers that these lines had.  Whoever reads it replaces them by the present numbers.
"""

import json
import os
import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.ir.errors import location_text

Lines = Mapping[str, Sequence[int]]
"""For each file: the lines at which statements of a program begin, in order."""

_START_OF_SPAN = re.compile(r'("is": "Span", "file": ("(?:[^"\\]|\\.)*"), "line": )(\d+)')


def movable_lines(text: str) -> Lines:
    """Return the lines that the JSON text of a program names.

    Files with the same name are left out, because a message may not tell them apart.
    """
    found = defaultdict(set)
    for _, quoted, line in _START_OF_SPAN.findall(text):
        found[quoted].add(int(line))
    lines = {json.loads(quoted): sorted(numbers) for quoted, numbers in found.items()}
    names = Counter(map(_name_in_messages, lines))
    return {file: numbers for file, numbers in lines.items() if names[_name_in_messages(file)] == 1}


def with_ranks(text: str) -> str:
    """Return the JSON text of a program, with the rank of each line in place of its number."""
    lines = movable_lines(text)
    ranks = [range(1, len(numbers) + 1) for numbers in lines.values()]
    return LineMoves([*lines.values()], dict(zip(lines, ranks, strict=True))).in_json(text)


def _name_in_messages(file: str) -> str:
    return os.path.basename(location_text(ir.Span(file)))


class LineMoves:
    """Where the lines of a program have moved.  `old` has the values of its former `Lines`."""

    def __init__(self, old: Sequence[Sequence[int]], new: Lines) -> None:
        self._moves = {
            file: dict(zip(before, numbers, strict=True))
            for before, (file, numbers) in zip(old, new.items(), strict=True)
            if [*before] != [*numbers]
        }
        self._by_name = {_name_in_messages(file): moves for file, moves in self._moves.items()}
        names = "|".join(map(re.escape, self._by_name))
        self._locations = re.compile(rf"(?<![\w.-])({names}):(\d+(?:, \d+)*)")

    def in_span(self, span: ir.Span) -> ir.Span:
        """Return a span with its present line."""
        line = self._moves.get(span.file, {}).get(span.line)
        return span if line is None else replace(span, line=line)

    def in_json(self, text: str) -> str:
        """Return the JSON text of a program with the present lines."""

        def moved(found: re.Match[str]) -> str:
            line = int(found[3])
            return f"{found[1]}{self._moves.get(json.loads(found[2]), {}).get(line, line)}"

        return _START_OF_SPAN.sub(moved, text) if self._moves else text

    def in_message(self, text: str) -> str:
        """Return a message with the present lines in each location, such as `shop.py:12, 14`."""

        def moved(found: re.Match[str]) -> str:
            moves = self._by_name[found[1]]
            lines = (str(moves.get(line, line)) for line in map(int, found[2].split(", ")))
            return f"{found[1]}:{', '.join(lines)}"

        return self._locations.sub(moved, text) if self._moves else text
