"""What the judge sees of a run, and what it says about it."""

from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from bloomish import ir
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Evaluator, Row

SHOWN = 3
"""How many rows an objection lists."""

Rows = Mapping[str, Sequence[Row]]
"""Rows by collection."""


class Deviation(NamedTuple):
    """A way in which the coordinated program has deviated from its original."""

    kind: str
    node: str
    collection: str
    row: Row | None
    text: str


class ObservedMessage(NamedTuple):
    """A row of a channel, without its address, or a row of an input or a timer."""

    receiver: str
    wire: str
    values: Row

    def __str__(self) -> str:
        return f"{row_text(self.wire, self.values)} for {self.receiver}"


@dataclass(slots=True)
class Observation:
    """One thing that has happened at a node.

    - "offered": `rows` came from a client, from a timer, or on a channel from outside the cluster.
    - "taken": the user's rules took `rows` in one tick.  There may be no rows.
    - "fetched": the node merged `rows` of a peer.  They have the names of `fetched_rows.py`.
    - "rejected": `rows` made a tick fail.
    - "restarted": the node started again, and `rows` were on its disk.
    """

    what: Literal["offered", "taken", "fetched", "rejected", "restarted"]
    number: int
    """Its place among the observations of all nodes."""
    rows: Rows
    time: float
    """What `now()` was for the rules."""
    clock: float
    """What the clock of the node showed.  It equals `time`, unless replicas agree on the time."""
    sent: Set[ObservedMessage] = frozenset()
    """What the tick has sent."""
    is_undone: bool = False
    """Whether a crash has undone it.  Other nodes may still have received what it sent."""


@dataclass
class ObservedNode:
    """One node of a run."""

    name: str
    role: str
    program: ir.Program
    """The original program."""
    replayable: ir.Program
    """The same, without the rules whose results a second evaluation cannot repeat."""
    hidden: Set[str]
    """The collections whose rows were not observed one by one."""
    make_evaluator: Callable[[ir.Program], Evaluator]
    contents: Callable[[str], Sequence[Row]]
    """Returns the rows that the real node holds now."""
    outputs: Callable[[str], Sequence[Row]]
    """Returns all rows that an output of the real node has shown."""
    observations: list[Observation] = field(default_factory=list)
    why_unobserved: str = ""
    """Why the observations are incomplete, if they are."""
    fetched_tables: Sequence[str] = ()
    """The tables into which the node may merge the rows of its peers."""


def wire_name(collection: ir.Collection) -> str:
    """Return the name that a collection has for all roles."""
    return collection.wire or collection.name


def has_lattice(collection: ir.Collection) -> bool:
    """Return whether rows of a collection may merge."""
    return any(isinstance(column.type, ir.Lattice) for column in collection.columns)


def make_message(receiver: object, wire: str, values: Sequence[object]) -> ObservedMessage:
    """Return a message.  Its sets become sorted tuples, as they do inside a protocol."""
    return ObservedMessage(str(receiver), wire, tuple(map(_without_sets, values)))


def arrived_message(node: str, collection: ir.Collection, row: Row) -> ObservedMessage:
    """Convert a row that arrived at `node`, on a channel or an input, to a message."""
    return make_message(node, wire_name(collection), row[collection.kind == "channel" :])


def _without_sets(value: object) -> object:
    if isinstance(value, frozenset):
        return tuple(sorted(map(_without_sets, value), key=order_key))
    return tuple(map(_without_sets, value)) if isinstance(value, tuple) else value


def format_rows(name: str, rows: Iterable[Row]) -> str:
    """Return the first few of some rows as text."""
    ordered = sorted(rows, key=order_key)
    more = f" and {len(ordered) - SHOWN} more" if len(ordered) > SHOWN else ""
    return ", ".join(row_text(name, row) for row in ordered[:SHOWN]) + more
