"""Records of a run, as JSON lines: what every node received, sent and output, tick by tick.

A distributed run is hard to understand from the logs of its nodes.  A trace shows which
message caused which tick.  The simulator and running nodes write the same records, so
`bloomish trace` can draw both as a space-time diagram (Lamport 1978): a line per node, a
point per tick, and an arrow for each message.  An arrow leads from the tick that lists a
frame in `sends` to the tick that lists the same id in `receives`.

Each record is one line and is written at once, so all nodes of a cluster can append to one
file.  docs/reference/trace.md describes the format.
"""

import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from json import JSONDecodeError
from pathlib import Path
from typing import Any, Literal

from bloomish.ir.scalars import to_tagged
from bloomish.ir.value_order import order_key
from bloomish.output_files import PRIVATE, is_pipe_or_device
from bloomish.runtime.trace.secret_key_redaction import redact_keys

VERSION = 1

Rows = Mapping[str, Sequence[Sequence[object]]]
"""Rows by collection."""


@dataclass(frozen=True, slots=True)
class Send:
    """A frame that was sent.

    Its id is unique in the run: `from.incarnation>to#number`.
    """

    id: str
    to: str
    rows: Rows
    resend: bool = False


@dataclass(frozen=True, slots=True)
class Receive:
    """A frame that arrived for a tick."""

    id: str
    sender: str
    rows: Rows


@dataclass(frozen=True, slots=True)
class TickRecord:
    """One tick of one node.

    `inserts` holds the rows of clients and the firings of timers.  `events` holds what the tick
    output.  `added` and `removed` hold the changes of tables, and of views among the outputs.
    """

    node: str
    tick: int
    time: float
    inserts: Rows = field(default_factory=dict)
    receives: Sequence[Receive] = ()
    sends: Sequence[Send] = ()
    events: Rows = field(default_factory=dict)
    added: Rows = field(default_factory=dict)
    removed: Rows = field(default_factory=dict)
    taken: Rows = field(default_factory=dict)
    """The rows of durable channels that this tick took.

    They may differ from the frames that it received: a frame may repeat a row, or bring a row that
    a later tick takes.
    """
    clock: float = 0.0
    """What `now()` returned, if that is not `time`."""


@dataclass(frozen=True, slots=True)
class Replicas:
    """A table that should hold the same rows at these nodes, once all is quiet."""

    collection: str
    nodes: Sequence[str]
    stated: bool = False
    """Whether the program itself says so, with `converged(collection)`."""


Columns = Mapping[str, Mapping[str, Sequence[str]]]
"""The names of the columns, by node and collection."""


@dataclass(frozen=True, slots=True)
class RunRecord:
    """The first record of a trace: which program ran on which nodes."""

    target: str
    nodes: Sequence[str]
    source: Literal["processes", "simulator"]
    time: float = 0.0
    seed: int = 0
    cluster: str = ""
    replicas: Sequence[Replicas] = ()
    columns: Columns = field(default_factory=dict)
    inputs: Sequence[str] = ()
    """The collections that clients insert into.  Other inserts come from timers and the runtime."""
    inner: Sequence[str] = ()
    """The collections that were inserted, or that are inside a protocol of bloomish."""


@dataclass(frozen=True, slots=True)
class EventRecord:
    """Anything else that happened, for example `start`, `stop`, `rejected`, `lost` or `crash`.

    The event `violated` reports a property that does not hold.  `ids` are the frames that were
    lost.
    """

    what: str
    node: str
    time: float
    text: str = ""
    ids: Sequence[str] = ()
    tick: int | None = None


Record = RunRecord | TickRecord | EventRecord

# ------------------------------------------------------------------- as JSON


def plain_value(value: object) -> object:
    """Return a value as JSON can hold it."""
    if isinstance(value, tuple | list):
        return [plain_value(item) for item in value]
    if isinstance(value, frozenset | set):
        return [plain_value(item) for item in sorted(value, key=order_key)]
    if isinstance(value, bytes):
        return {"bytes": value.hex()}
    if isinstance(value, dict):
        return [
            [plain_value(key), plain_value(item)]
            for key, item in sorted(value.items(), key=lambda pair: order_key(pair[0]))
        ]
    return to_tagged(value) or value


def _plain_rows(rows: Rows) -> dict[str, list[Any]]:
    return {
        name: [plain_value(row) for row in table_rows]
        for name, table_rows in rows.items()
        if table_rows
    }


def to_line(record: Record) -> str:
    """Return a record as one line of JSON, without empty fields and without the newline."""
    out: dict[str, object]
    if isinstance(record, RunRecord):
        out = {"kind": "run", "version": VERSION, "target": record.target}
        out |= {"nodes": list(record.nodes), "source": record.source, "time": record.time}
        out |= {"seed": record.seed, "cluster": record.cluster}
        if record.replicas:
            out["replicas"] = [
                {
                    "collection": replicas.collection,
                    "nodes": list(replicas.nodes),
                    "stated": replicas.stated,
                }
                for replicas in record.replicas
            ]
        if record.columns:
            out["columns"] = record.columns
        if record.inputs:
            out["inputs"] = list(record.inputs)
        if record.inner:
            out["inner"] = list(record.inner)
    elif isinstance(record, TickRecord):
        out = {"kind": "tick", "node": record.node, "tick": record.tick, "time": record.time}
        parts: dict[str, object] = {
            "inserts": _plain_rows(record.inserts),
            "receives": [
                {"id": frame.id, "from": frame.sender, "rows": _plain_rows(frame.rows)}
                for frame in record.receives
            ],
            "sends": [
                {"id": frame.id, "to": frame.to, "rows": _plain_rows(frame.rows)}
                | ({"resend": True} if frame.resend else {})
                for frame in record.sends
            ],
            "events": _plain_rows(record.events),
            "added": _plain_rows(record.added),
            "removed": _plain_rows(record.removed),
            "taken": _plain_rows(record.taken),
            "clock": record.clock,
        }
        out |= {name: part for name, part in parts.items() if part}
    else:
        out = {"kind": record.what, "node": record.node, "time": record.time}
        more: dict[str, object] = {"text": record.text, "ids": list(record.ids)}
        out |= {name: part for name, part in more.items() if part}
        if record.tick is not None:
            out["tick"] = record.tick
    return json.dumps(out, ensure_ascii=False, separators=(",", ":"))


def from_line(line: str | bytes) -> Record:
    """Return the record of one line, or raise ValueError."""
    try:
        data = json.loads(line)
        kind = data["kind"]
        if kind == "run":
            if data["version"] != VERSION:
                raise ValueError(f"version {data['version']} of the trace format is unknown")
            return RunRecord(
                data["target"],
                tuple(data["nodes"]),
                data["source"],
                data["time"],
                data["seed"],
                data["cluster"],
                tuple(
                    Replicas(entry["collection"], tuple(entry["nodes"]), entry["stated"])
                    for entry in data.get("replicas", ())
                ),
                data.get("columns", {}),
                tuple(data.get("inputs", ())),
                tuple(data.get("inner", ())),
            )
        if kind == "tick":
            return TickRecord(
                data["node"],
                data["tick"],
                data["time"],
                data.get("inserts", {}),
                tuple(
                    Receive(frame["id"], frame["from"], frame["rows"])
                    for frame in data.get("receives", ())
                ),
                tuple(
                    Send(frame["id"], frame["to"], frame["rows"], frame.get("resend", False))
                    for frame in data.get("sends", ())
                ),
                data.get("events", {}),
                data.get("added", {}),
                data.get("removed", {}),
                data.get("taken", {}),
                data.get("clock", 0.0),
            )
        return EventRecord(
            kind,
            data["node"],
            data["time"],
            data.get("text", ""),
            tuple(data.get("ids", ())),
            data.get("tick"),
        )
    except (KeyError, TypeError, AttributeError) as fault:
        raise ValueError(f"not a record of a trace: {fault!r}") from fault


# ----------------------------------------------------------------- reading

_START_OF_RECORD = b'{"kind":"'


def read(lines: Iterable[bytes | str]) -> Iterator[Record]:
    """Yield the records of a trace, in the order in which they were written.

    If a disk was full or a process was killed, a record may be incomplete.  It is skipped if
    it ends the trace, or if another node's record follows in the same line.  For any other
    invalid line, raise ValueError with its number.

    Pass the lines of a file as bytes, because a record may end within a character.
    """
    numbered = enumerate(lines, start=1)
    for number, text in numbered:
        line = text.encode("utf-8", "surrogatepass") if isinstance(text, str) else text
        if not line.strip():
            continue
        *earlier, last = _split_records(line)
        try:
            yield from filter(None, map(_parse_unless_incomplete, earlier))
            yield from_line(last)
        except ValueError as fault:
            if not line.endswith(b"\n") and next(numbered, None) is None:
                return
            raise ValueError(f"line {number}: {fault}") from fault


def _split_records(line: bytes) -> list[bytes]:
    """Split a line before each start of a record.

    A record contains no such start: quotes in strings are escaped, and no object inside a
    record has the key `kind`.
    """
    first, *others = line.split(_START_OF_RECORD)
    if not _START_OF_RECORD.startswith(first):
        return [line]
    return ([first] if first else []) + [_START_OF_RECORD + other for other in others]


def _parse_unless_incomplete(piece: bytes) -> Record | None:
    try:
        return from_line(piece)
    except JSONDecodeError, UnicodeDecodeError:
        return None


# ----------------------------------------------------------------- writing


class TraceFile:
    """Appends records to a file.

    A full disk must not stop a node.  So a record that cannot be written is lost: `lost`
    counts these records, and `report` is called for the first one.
    """

    def __init__(self, path: str, report: Callable[[str], None]) -> None:
        self.path = path
        self.lost = 0
        self._report = report
        self._file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, PRIVATE)
        if not is_pipe_or_device(Path(path)):
            os.fchmod(self._file, PRIVATE)  # the file may be older

    def write(self, record: Record) -> None:
        """Append a record with a single write."""
        line = redact_keys(to_line(record).encode("utf-8", "surrogatepass")) + b"\n"
        try:
            written = os.write(self._file, line)
            if written < len(line):
                raise OSError("only a part of the record could be written")
        except OSError as fault:
            self.lost += 1
            if self.lost == 1:
                self._report(
                    f"cannot write the trace {self.path} ({fault}); the run goes on without "
                    "the records that are lost"
                )

    def close(self) -> None:
        """Close the file.  Closing it twice is allowed."""
        if self._file >= 0:
            os.close(self._file)
            self._file = -1
