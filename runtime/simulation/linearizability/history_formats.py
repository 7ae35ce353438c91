"""Reads the records of a history file.

They stand one per line, as JSON.  They may also be the items of a JSON list, EDN, or lines of a
log, as Jepsen writes them.

In a history of Jepsen:

- If all values are pairs, and reads ask for `[KEY nil]`, the first item is the key.
- Events of the nemesis, Jepsen's fault injector, are read as remarks.  So are the events of a
  process that has a name instead of a number, if they are all of the type `info`.
- Events that share a line count as if each had a line of its own.
- Jepsen's `ok` for an update often repeats the value of the request.  This means only that the
  update has succeeded.
"""

import json
import re
from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.linearizability.edn_parser import InvalidEdn, read_edn

_SPACE = re.compile(r"[\s,]*")
_JSON = re.compile(r'\s*\[\s*(\{\s*["}]|\])')
"""How a JSON list of objects begins."""
_LOGGED = re.compile(r"\s*+(?:.*\s-\s++)?(:?[\w.-]++)\s++:(invoke|ok|fail|info)\s+:(\S+)(.*)")
"""An operation in a log of Jepsen: the process, the type, the function and the value."""
Record = tuple[int, dict[str, Any]]
"""The fields of a record, and the line on which it begins."""


class InvalidHistory(BloomishError):
    """The file is not a valid history; the text says where and why."""

    def __init__(self, name: str, line: int, text: str) -> None:
        super().__init__(f"{name}:{line}: {text}")
        self.line = line


def read_records(lines: Iterable[str], name: str) -> Iterator[Record]:
    """Yield the records of a file.

    An incomplete last line is left out, because the program that wrote it may have been killed.
    """
    rest = iter(lines)
    begun = False
    for number, line in enumerate(rest, start=1):
        start = line.strip()
        if start[:1] in ("[", "(", "#", ";") or start[:2] == "{:":
            remaining_text = "\n" * (number - 1) + line + "".join(rest)
            yield from _add_indexes(_parse_json_list_or_edn(remaining_text, name))
            return
        if not start:
            continue
        if not begun and start[0] != "{":
            yield from _add_indexes(_parse_log_lines(chain([line], rest), number, name))
            return
        begun = True
        try:
            fields = json.loads(line)
        except ValueError as fault:
            if not line.endswith("\n"):
                break
            raise InvalidHistory(name, number, f"not JSON: {fault}") from None
        except RecursionError:
            raise InvalidHistory(name, number, "nested too deep") from None
        if not isinstance(fields, dict):
            raise InvalidHistory(name, number, f"not an object or a map: {start[:40]}")
        yield number, fields


def _add_indexes(forms: Iterable[Record]) -> Iterator[Record]:
    """Yield the records with an added `index`, so that their order counts, and not their times.

    Line numbers decide which event came first.  So a record that shares a line with the previous
    record gets the next line number.
    """
    last = 0
    for index, (line, fields) in enumerate(forms):
        last = max(line, last + 1)
        yield last, {"index": index, **fields}


def _parse_log_lines(lines: Iterable[str], first: int, name: str) -> Iterator[Record]:
    """Yield the operations in a log; other lines do not matter.

    INFO  jepsen.util - 3   :invoke :cas    [1 4]
    INFO  jepsen.util - 3   :info   :cas    :timed-out
    """
    empty = True
    for number, line in enumerate(lines, start=first):
        found = _LOGGED.match(line)
        if found is None:
            continue
        empty = False
        process, type_, f, rest = found.groups()
        try:
            values = [value for _, value in read_edn(f"[{rest}]")]
        except InvalidEdn as fault:
            raise InvalidHistory(name, number, f"not EDN: {fault}") from None
        except RecursionError:
            raise InvalidHistory(name, number, "nested too deep") from None
        who = int(process) if process.isdecimal() and len(process) < 20 else process.lstrip(":")
        yield number, {"process": who, "type": type_, "f": f, "value": next(iter(values), None)}
    if empty:
        raise InvalidHistory(name, first, "neither JSON, nor EDN, nor a log with operations")


def _parse_json_list_or_edn(text: str, name: str) -> Iterator[Record]:
    """Yield the records of a text that is one JSON list, or EDN."""
    line = 1
    before = 0
    try:
        items = _json_items(text) if _JSON.match(text) else read_edn(text)
        for place, fields in items:
            line = line + text.count("\n", before, place)
            before = place
            if not isinstance(fields, dict):
                shown = text.split("\n")[line - 1].strip()[:40]
                raise InvalidHistory(name, line, f"not an object or a map: {shown}")
            yield line, fields
    except json.JSONDecodeError as fault:
        raise InvalidHistory(name, fault.lineno, f"not JSON: {fault}") from None
    except InvalidEdn as fault:
        line = text.count("\n", 0, fault.place) + 1
        raise InvalidHistory(name, line, f"not EDN: {fault}") from None
    except RecursionError:
        raise InvalidHistory(name, line, "nested too deep") from None
    except ValueError as fault:  # a number of thousands of digits
        raise InvalidHistory(name, line, f"not JSON: {fault}") from None


def _json_items(text: str) -> Iterator[tuple[int, Any]]:
    """Yield the items of a JSON list with their places."""
    decoder = json.JSONDecoder()
    place = text.index("[") + 1
    while (found := _SPACE.match(text, place)) and text[found.end() : found.end() + 1] != "]":
        value, place = decoder.raw_decode(text, found.end())
        yield found.end(), value
