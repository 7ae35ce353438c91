"""Reads and writes histories: files that record what clients asked, and what they were answered.

A history has one JSON object per line, in the order of the events:

    {"time": 1200, "process": 0, "type": "invoke", "f": "write", "key": "x", "value": 1}
    {"time": 1900, "process": 0, "type": "ok", "f": "write", "key": "x", "value": 1}

A process is a client that does one operation at a time.  An operation begins with an `invoke`, and
can end in three ways:

- `ok`: it was executed, and `value` is the answer.
- `fail`: it was not executed, and never will be.
- `info`: its outcome is unknown.  It may still take effect at any time, or never.  The process ends
  here; its client goes on under a new process number.

An operation without an end has an unknown outcome too.  The words are those of Jepsen (Kingsbury).
docs/reference/history.md describes all fields.
"""

import json
from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import TracebackType
from typing import Any, Literal, TextIO, get_args

from bloomish.ir.errors import BloomishError
from bloomish.readers.text_decoding import STANDARD_INPUT, file_lines, input_lines
from bloomish.runtime.simulation.linearizability.history_formats import InvalidHistory, read_records

VERSION = 1
EventType = Literal["invoke", "ok", "fail", "info"]
OperationOutcome = Literal["ok", "fail", "open"]
TYPES = get_args(EventType)


@dataclass(frozen=True, slots=True)
class HistoryEvent:
    """The beginning or the end of an operation."""

    time: int
    """Nanoseconds, from a clock that never goes back."""
    process: int | str
    type: EventType
    f: str
    key: Any = None
    value: Any = None
    error: str = ""
    node: str = ""

    def as_dict(self) -> dict[str, Any]:
        """Return the fields for the file, without the empty ones."""
        fields: dict[str, Any] = {
            "time": self.time,
            "process": self.process,
            "type": self.type,
            "f": self.f,
        }
        if self.key is not None:
            fields["key"] = self.key
        fields["value"] = self.value
        if self.error:
            fields["error"] = self.error
        if self.node:
            fields["node"] = self.node
        return fields


@dataclass(frozen=True, slots=True)
class HistoryNote:
    """A remark for readers, such as the beginning of a fault."""

    time: int
    text: str

    def as_dict(self) -> dict[str, Any]:
        return {"time": self.time, "type": "note", "text": self.text}


@dataclass(frozen=True, slots=True)
class HistoryHeader:
    """The first line, which says what the history is about.  It may be missing."""

    model: str = ""
    initial: Any = None
    about: Mapping[str, Any] = field(default_factory=dict)
    """Other fields, such as target, seed and faults."""

    def as_dict(self) -> dict[str, Any]:
        return {
            "type": "history",
            "version": VERSION,
            "model": self.model,
            "initial": self.initial,
            **self.about,
        }


@dataclass(frozen=True, slots=True)
class ClientOperation:
    """An operation from its invocation to its end."""

    process: int | str
    f: str
    key: Any
    value: Any
    """The value of the `invoke`."""
    answer: Any
    """The value of the `ok`; None if there was no answer."""
    outcome: OperationOutcome
    begin: int
    """The line of the `invoke`."""
    end: int | None
    """The line of the `ok` or `fail`; None if the outcome is unknown."""
    began: int = 0
    ended: int | None = None
    """The times of these two lines."""
    node: str = ""
    """The node that the client asked."""

    @property
    def lines(self) -> str:
        """Its lines in the file, as text."""
        return f"line {self.begin}" if self.end is None else f"lines {self.begin}-{self.end}"

    @property
    def is_echoed_update(self) -> bool:
        """Whether this is an update whose answer only repeats its value."""
        same_type = type(self.answer) is type(self.value)  # for Python, the refusal False equals 0
        return self.f != "read" and same_type and self.answer == self.value


@dataclass(frozen=True)
class History:
    """A history that has been read; its operations are in the order of their invocations."""

    operations: tuple[ClientOperation, ...]
    header: HistoryHeader = HistoryHeader()
    notes: tuple[tuple[int, HistoryNote], ...] = ()
    """The notes with their lines."""
    name: str = "history"


# ----------------------------------------------------------------- reading


def read_history(path: Path) -> History:
    """Read the history in a file; `-` is the standard input."""
    faults: list[BloomishError] = []

    def whole(lines: Iterable[str]) -> Iterator[str]:
        for line in lines:
            if faults and line:  # the last line may end in the middle of a character
                raise faults[0]
            yield line

    if str(path) == "-":
        return parse_history(whole(input_lines(faults.append)), STANDARD_INPUT)
    return parse_history(whole(file_lines(path, faults.append)), str(path))


def parse_history(lines: Iterable[str], name: str = "history") -> History:
    """Read a history from lines of text; raise InvalidHistory if one makes no sense.

    An incomplete last line is left out, because the program that wrote it may have been killed.
    """
    header = HistoryHeader()
    headed = False
    notes: list[tuple[int, HistoryNote]] = []
    events: list[tuple[int, HistoryEvent]] = []
    latest: int | None = None
    jepsen = False
    clients: set[int | str] = set()
    for number, fields in read_records(lines, name):
        if fields.get("type") == "history":
            if headed or events or notes:
                raise InvalidHistory(name, number, "only the first line can have the type history")
            header = _parse_header(name, number, fields)
            headed = True
            continue
        time = _int_field(name, number, fields, "time", number)
        if latest is not None and time < latest:
            if "index" not in fields:
                text = f"its time, {time}, is before that of the line above; sort by time"
                raise InvalidHistory(name, number, text)
            time = latest  # Jepsen numbers the events, because its clocks may differ a little
        latest = time
        if fields.get("type") == "note":
            notes.append((number, HistoryNote(time, str(fields.get("text", "")))))
        elif _is_nemesis_event(fields, clients):
            said = (fields.get(key) for key in ("process", "f", "value"))
            text = " ".join(str(part) for part in said if part is not None)
            notes.append((number, HistoryNote(time, text)))
        else:
            jepsen = jepsen or "index" in fields
            events.append((number, _parse_event(name, number, fields, time)))
            clients.add(events[-1][1].process)
    operations = pair_events(extract_keys(events), name)
    if jepsen:
        operations = map(_without_echo, operations)
    return History(tuple(operations), header, tuple(notes), name)


def _is_nemesis_event(fields: Mapping[str, Any], clients: Container[int | str]) -> bool:
    """Return whether an event comes from Jepsen's nemesis, or is an `info` of a non-client."""
    process = fields.get("process")
    if not isinstance(process, str) or process in clients:
        return False
    return process.lstrip(":").lower() == "nemesis" or fields.get("type") == "info"


def extract_keys(events: list[tuple[int, HistoryEvent]]) -> list[tuple[int, HistoryEvent]]:
    """If all events have [KEY, VALUE] pairs as values, move each KEY to the field `key`.

    Jepsen writes a history of several objects like this.  A read asks for no value, so its pair
    begins with the key and ends with null.
    """

    def is_pair(value: Any) -> bool:
        return isinstance(value, list) and len(value) == 2

    asked = [event.value for _, event in events if (event.type, event.f) == ("invoke", "read")]
    if not asked or not all(is_pair(event.value) and event.key is None for _, event in events):
        return events
    if any(value[1] is not None for value in asked):
        return events
    return [
        (line, replace(event, key=event.value[0], value=event.value[1])) for line, event in events
    ]


def _without_echo(operation: ClientOperation) -> ClientOperation:
    """Return an operation without its answer, if it is an update that only echoes its value."""
    return replace(operation, answer=None) if operation.is_echoed_update else operation


def _parse_header(name: str, line: int, fields: dict[str, Any]) -> HistoryHeader:
    version = fields.pop("version", VERSION)
    if version != VERSION:
        raise InvalidHistory(
            name, line, f"version {version} cannot be read, only version {VERSION}"
        )
    del fields["type"]
    model = fields.pop("model", "")
    initial = fields.pop("initial", None)
    return HistoryHeader("" if model is None else str(model), initial, fields)


def _int_field(
    name: str, line: int, fields: Mapping[str, Any], key: str, default: int | None
) -> int:
    value = fields.get(key, default)
    if type(value) is not int:
        raise InvalidHistory(
            name, line, f"`{key}` is missing" if value is None else f"`{key}` is not an integer"
        )
    return value


def _parse_event(name: str, line: int, fields: Mapping[str, Any], time: int) -> HistoryEvent:
    kind: Any = fields.get("type")
    f = fields.get("f")
    if kind not in TYPES:
        raise InvalidHistory(
            name, line, f"`type` is {kind!r}; it is one of {', '.join(TYPES)}, note, history"
        )
    if not isinstance(f, str):
        raise InvalidHistory(name, line, "`f`, the name of the operation, is missing")
    process = fields.get("process")
    if not isinstance(process, str):
        process = _int_field(name, line, fields, "process", None)
    node = str(fields.get("node", ""))
    return HistoryEvent(time, process, kind, f, fields.get("key"), fields.get("value"), node=node)


def pair_events(
    events: Iterable[tuple[int, HistoryEvent]], name: str = "history"
) -> Iterator[ClientOperation]:
    """Join each `invoke` with its end; return operations in the order of their invocations.

    `events` are the events with their lines.
    """
    open_operations: dict[int | str, int] = {}
    operations: list[tuple[int, HistoryEvent, tuple[int, HistoryEvent] | None]] = []
    ended: dict[int | str, int] = {}
    for line, event in events:
        process = event.process
        number = open_operations.get(process)
        if event.type == "invoke":
            if process in ended:
                raise InvalidHistory(
                    name,
                    line,
                    f"process {process} ended with the info of line {ended[process]}; "
                    "its client must go on under another process number",
                )
            if number is not None:
                raise InvalidHistory(
                    name,
                    line,
                    f"process {process} has not finished its operation of line "
                    f"{operations[number][0]}",
                )
            open_operations[process] = len(operations)
            operations.append((line, event, None))
            continue
        if number is None:
            raise InvalidHistory(
                name, line, f"{event.type}, but process {process} has not invoked an operation"
            )
        begin, invocation, _ = operations[number]
        if event.f != invocation.f:
            raise InvalidHistory(
                name,
                line,
                f"process {process} invoked {invocation.f} in line {begin}, not {event.f}",
            )
        if event.key is not None and event.key != invocation.key:
            raise InvalidHistory(
                name,
                line,
                f"the key is {json.dumps(invocation.key)} in line {begin}, "
                f"here {json.dumps(event.key)}",
            )
        del open_operations[process]
        if event.type == "info":
            ended[process] = line
        else:
            operations[number] = (begin, invocation, (line, event))
    return (_make_operation(*operation) for operation in operations)


def _make_operation(
    begin: int, invocation: HistoryEvent, completion: tuple[int, HistoryEvent] | None
) -> ClientOperation:
    unknown = ClientOperation(
        process=invocation.process,
        f=invocation.f,
        key=invocation.key,
        value=invocation.value,
        answer=None,
        outcome="open",
        begin=begin,
        end=None,
        began=invocation.time,
        node=invocation.node,
    )
    if completion is None:
        return unknown
    end, event = completion
    outcome: OperationOutcome = "ok" if event.type == "ok" else "fail"
    return replace(unknown, answer=event.value, outcome=outcome, end=end, ended=event.time)


# ----------------------------------------------------------------- writing


class HistoryFile:
    """Writes a history line by line, while it happens."""

    def __init__(self, file: TextIO, header: HistoryHeader | None = None) -> None:
        self._file = file
        if header is not None:
            self.write(header)

    @staticmethod
    def at(path: Path, header: HistoryHeader | None = None) -> HistoryFile:
        """Create a file, or replace the one that exists."""
        try:
            return HistoryFile(path.open("w", encoding="utf-8"), header)
        except OSError as fault:
            raise BloomishError(f"{path} cannot be written: {fault.strerror}") from None

    def write(self, line: HistoryEvent | HistoryNote | HistoryHeader) -> None:
        self._file.write(json.dumps(line.as_dict(), ensure_ascii=False) + "\n")

    def close(self) -> None:
        self._file.close()

    def __enter__(self) -> HistoryFile:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()
