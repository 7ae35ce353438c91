"""Turns the records of a trace into what the page shows: arrows, marks, and changes of tables.

A *moment* is a time at which anything happens.  Everything on the page belongs to a moment.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from bloomish.ir.json_documents import MARK
from bloomish.ir.scalars import from_tagged
from bloomish.ir.text import value_text
from bloomish.runtime.trace.replica_divergence import diverged_collections
from bloomish.runtime.trace.trace import (
    EventRecord,
    Record,
    Replicas,
    Rows,
    RunRecord,
    TickRecord,
    plain_value,
)

_DOWN = ("crashed", "stopped", "stop", "died")
UP = ("restarted", "restart", "start", "started")


@dataclass
class Diagram:
    """The data of the page.  Nodes and moments are indexes into `nodes` and `moments`."""

    title: str = ""
    began: float = 0.0
    """The time that the page calls 0."""
    nodes: list[str] = field(default_factory=list)
    moments: list[float] = field(default_factory=list)
    ticks: list[list[Any]] = field(default_factory=list)
    """[node, moment, number, text], where the text has the inserted rows and the events"""
    arrows: list[list[Any]] = field(default_factory=list)
    """[from, sent, to, arrived, collections, text, resend, label], one for each arrival of a frame.
    `arrived` is -1 for a frame that was lost, and `to` is -1 for an unknown node."""
    marks: list[list[Any]] = field(default_factory=list)
    """[node, moment, what, text]"""
    downs: list[list[Any]] = field(default_factory=list)
    """[node, first moment, last moment, why] while a node is down.  The last moment is the number
    of moments if the node stays down."""
    cuts: list[list[Any]] = field(default_factory=list)
    """[first moment, last moment, text] of a partition"""
    collections: list[str] = field(default_factory=list)
    columns: dict[str, Mapping[str, Sequence[str]]] = field(default_factory=dict)
    """The names of the columns, by the names of node and collection."""
    inner: list[str] = field(default_factory=list)
    """The collections of protocols, which the page folds away."""
    rows: list[str] = field(default_factory=list)
    """The text of each row that a table or an output has held."""
    changes: list[list[Any]] = field(default_factory=list)
    """[moment, node, collection, added rows, removed rows], in the order of time.  Collections and
    rows are indexes.  A collection of -1 says that the node starts with empty tables."""
    unrecorded: list[list[int]] = field(default_factory=list)
    """[moment, node, collection] of a table that has grown too large for the trace"""
    replicas: list[list[Any]] = field(default_factory=list)
    """[collection, nodes] that should be equal at quiescence"""
    findings: list[list[Any]] = field(default_factory=list)
    """[moment, node, text, is a violation]: what is wrong, in the order of time"""
    opening: tuple[int, int] = (0, -1)
    """[moment, node] at which the page opens if nothing is wrong."""
    steps: list[list[Any]] = field(default_factory=list)
    """[text, node and tick, the steps below it] of all derivations"""
    explained: dict[str, int] = field(default_factory=dict)
    """Indexes into `steps`.

    The key "moment/node/row" leads to the derivation of a row, and "moment/node" to the derivation
    of a violated invariant.
    """
    unexplained: str = ""
    """Why the page has no derivations."""
    file: str = ""

    def script_data(self) -> dict[str, Any]:
        """Return the fields by name, for the page's script."""
        return {name: getattr(self, name) for name in self.__dataclass_fields__}


@dataclass
class _Frame:
    """A frame that was sent, and where and when it arrived."""

    sender: int
    time: float
    to: str
    rows: Rows
    resend: bool
    arrivals: list[tuple[int, float]] = field(default_factory=list)


def lay_out_diagram(records: Iterable[Record]) -> Diagram:
    """Return the diagram of a run."""
    ticks: list[TickRecord] = []
    events: list[EventRecord] = []
    same: list[Replicas] = []
    inputs: set[str] = set()
    diagram = Diagram()
    frames: dict[str, _Frame] = {}
    for record in records:
        if isinstance(record, RunRecord):
            diagram.title = record.cluster or record.target
            diagram.began = record.time
            diagram.nodes += [node for node in record.nodes if node not in diagram.nodes]
            diagram.columns |= record.columns
            diagram.inner += record.inner
            same += record.replicas
            inputs.update(record.inputs)
            continue
        if record.node and record.node not in diagram.nodes:
            diagram.nodes.append(record.node)
        if isinstance(record, EventRecord):
            events.append(record)
            continue
        ticks.append(record)
        sender = diagram.nodes.index(record.node)
        for send in record.sends:
            frame = _Frame(sender, record.time, send.to, send.rows, send.resend)
            frames.setdefault(send.id, frame)
    times = {tick.time for tick in ticks} | {event.time for event in events}
    diagram.moments = sorted(times)
    moments = {time: moment for moment, time in enumerate(diagram.moments)}
    nodes = {name: node for node, name in enumerate(diagram.nodes)}
    for tick in ticks:
        _add_tick(diagram, tick, nodes, moments, frames)
    for name, frame in frames.items():
        _add_arrows(diagram, name, frame, nodes, moments)
    _add_events(diagram, events, nodes, moments)
    _add_changes(diagram, [*events, *ticks], nodes, moments)
    _add_findings(diagram, events, same, nodes, moments)
    if first := _first_tick_with_input(ticks, inputs):
        diagram.opening = moments[first.time], nodes[first.node]
    return diagram


def _first_tick_with_input(ticks: Sequence[TickRecord], inputs: set[str]) -> TickRecord | None:
    """Return the first tick with a client's row.  Without one, the first that does anything.

    Before that tick, nodes only start and exchange heartbeats.
    """
    asked = [tick for tick in ticks if not inputs.isdisjoint(tick.inserts)]
    active = (tick for tick in ticks if tick.inserts or tick.events or tick.added or tick.removed)
    return min(asked or active, key=lambda tick: tick.time, default=None)


def _add_tick(
    diagram: Diagram,
    record: TickRecord,
    nodes: Mapping[str, int],
    moments: Mapping[float, int],
    frames: Mapping[str, _Frame],
) -> None:
    node = nodes[record.node]
    moment = moments[record.time]
    for receive in record.receives:
        if receive.id in frames:
            frames[receive.id].arrivals.append((node, record.time))
    lines = [f"inserted {text}" for text in _row_texts(record.inserts)]
    lines += [f"shows {text}" for text in _row_texts(record.events)]
    diagram.ticks.append([node, moment, record.tick, "\n".join(lines)])


def _add_arrows(
    diagram: Diagram,
    name: str,
    frame: _Frame,
    nodes: Mapping[str, int],
    moments: Mapping[float, int],
) -> None:
    collections = sorted(frame.rows)
    text = "\n".join([name + (" (again)" if frame.resend else ""), *_row_texts(frame.rows)])
    more = [frame.resend, _frame_label(frame)]
    sent = moments[frame.time]
    arrivals = [(node, moments[time]) for node, time in frame.arrivals]
    for node, arrived in arrivals or [(nodes.get(frame.to, -1), -1)]:
        diagram.arrows.append([frame.sender, sent, node, arrived, collections, text, *more])


def _frame_label(frame: _Frame) -> str:
    """Return the first row of a frame in short form, and how many others there are."""
    rows = [(name, row) for name, table_rows in frame.rows.items() for row in table_rows]
    if not rows:
        return ""
    name, row = rows[0]
    shown = row[1:] if row and row[0] == frame.to else row  # the arrow says where it goes
    others = f" +{len(rows) - 1}" if len(rows) > 1 else ""
    return f"{name.rpartition('.')[2]}({format_cells(shown)}){others}"


def _add_events(
    diagram: Diagram,
    events: Sequence[EventRecord],
    nodes: Mapping[str, int],
    moments: Mapping[float, int],
) -> None:
    end = max(0, len(diagram.moments) - 1)
    down: dict[int, tuple[int, str]] = {}
    cuts: dict[str, int] = {}
    for event in events:
        moment = moments[event.time]
        if event.what in ("lost", "unrecorded"):
            continue
        if event.what == "partition":
            cuts[event.text] = moment
        elif event.what == "heal":
            diagram.cuts.append([cuts.pop(event.text, 0), moment, event.text])
        if not event.node:
            continue
        node = nodes[event.node]
        if event.what in _DOWN:
            down.setdefault(node, (moment, event.what))
        elif event.what in UP and node in down:
            start, why = down.pop(node)
            diagram.downs.append([node, start, moment, why])
        diagram.marks.append([node, moment, event.what, event.text])
    stay = sorted(down.items())
    diagram.downs += [[node, start, len(diagram.moments), why] for node, (start, why) in stay]
    diagram.cuts += [[start, end, text] for text, start in sorted(cuts.items())]


def _add_changes(
    diagram: Diagram,
    records: Sequence[EventRecord | TickRecord],
    nodes: Mapping[str, int],
    moments: Mapping[float, int],
) -> None:
    """Add the changes of tables to the diagram.

    `records` must list events before ticks, so that at equal times a node starts before it ticks.
    """
    collections: dict[str, int] = {}
    rows: dict[str, int] = {}

    def numbers(some: Sequence[Sequence[object]]) -> list[int]:
        return [rows.setdefault(format_cells(row), len(rows)) for row in some]

    for record in sorted(records, key=lambda record: record.time):
        if not record.node:
            continue
        moment = moments[record.time]
        node = nodes[record.node]
        if isinstance(record, EventRecord):
            if record.what in UP:
                diagram.changes.append([moment, node, -1, [], []])
            elif record.what == "unrecorded":
                collection = collections.setdefault(record.text, len(collections))
                diagram.unrecorded.append([moment, node, collection])
            continue
        for name in sorted({*record.added, *record.removed}):
            added = numbers(record.added.get(name, ()))
            removed = numbers(record.removed.get(name, ()))
            collection = collections.setdefault(name, len(collections))
            diagram.changes.append([moment, node, collection, added, removed])
    diagram.collections = list(collections)
    diagram.rows = list(rows)


def _add_findings(
    diagram: Diagram,
    events: Sequence[EventRecord],
    same: Sequence[Replicas],
    nodes: Mapping[str, int],
    moments: Mapping[float, int],
) -> None:
    """Add what is wrong: violations, and replicas that differ to the end."""
    numbers = {name: number for number, name in enumerate(diagram.collections)}
    diagram.replicas = [
        [numbers[replicas.collection], [nodes[node] for node in replicas.nodes]]
        for replicas in same
        if replicas.collection in numbers
    ]
    for event in events:
        if event.what == "violated":
            node = nodes.get(event.node, -1)
            diagram.findings.append([moments[event.time], node, event.text, True])
    lost = {node for node, _, end, why in diagram.downs if end == len(moments) and why != "stop"}
    stated = {numbers.get(replicas.collection) for replicas in same if replicas.stated}
    lasting = diverged_collections(diagram.changes, diagram.replicas, lost)
    for collection, moment in sorted(lasting, key=lambda span: span[1]):
        # Replicas may differ for good reason, unless the program declares that they converge.
        if collection in stated or not diagram.findings:
            text = (
                f"from here on, replicas hold different rows in {diagram.collections[collection]}"
            )
            diagram.findings.append([moment, -1, text, collection in stated])
    diagram.findings.sort(key=lambda finding: finding[0])


def _row_texts(rows: Rows) -> list[str]:
    return [
        f"{collection}({format_cells(row)})"
        for collection, table_rows in rows.items()
        for row in table_rows
    ]


def format_cells(row: Sequence[object]) -> str:
    """Return the values of a row as the page shows them."""
    return ", ".join(map(_format_value, row))


def _format_value(value: object) -> str:
    """Return the text of a value.  The text is the same after a round trip through a trace file."""
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(_format_value, value))}]"
    if isinstance(value, dict) and (scalar := from_tagged(value)) is not None:
        return value_text(scalar)
    if isinstance(value, dict) and value.keys() == {"bytes"}:
        is_json = str(value["bytes"]).startswith(MARK.hex())
        return value_text(bytes.fromhex(value["bytes"])) if is_json else str(value)
    if (plain := plain_value(value)) is not value:
        return _format_value(plain)
    return json.dumps(value, ensure_ascii=False) if isinstance(value, str) else str(value)
