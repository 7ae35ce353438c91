"""Keeps the inserts of one connection in the order of sending.

An insert joins the next tick unless its order with an earlier insert of that tick could show: see
`insert_conflicts.py`.  Otherwise the node first takes that tick.  Such ticks share one commit.

The native loop decides alike, in `engine/src/node/request_decoding/insert_turns.rs`.
"""

from collections.abc import Container, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from bloomish import ir
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.clients.client_session import ClientSession
from bloomish.runtime.node.clients.insert_conflicts import InsertConflicts, Sharing


@dataclass(slots=True)
class _Inserted:
    """The rows of one client for one input.  Their keys are computed only when they are needed."""

    rows: list[Row] = field(default_factory=list)
    keys: set[Row] = field(default_factory=set)


class InsertTurns:
    """The inserts of the next tick.  Event times give the order of the inputs `timed`."""

    def __init__(self, program: ir.Program, values: Values, timed: Container[str]) -> None:
        self._program = program
        self._values = values
        self._timed = timed
        self._inputs = {
            collection.name: collection
            for collection in program.collections
            if collection.kind == "input"
        }
        self._known: dict[tuple[str, str], Sharing] = {}
        self._inserted: dict[ClientSession, dict[str, _Inserted]] = {}

    @cached_property
    def _conflicts(self) -> InsertConflicts:
        return InsertConflicts(self._program, self._timed)

    def known_pairs(self) -> list[tuple[str, str, Sharing]]:
        """Return the pairs of inputs that have met so far, and when they may share a tick."""
        return [(*pair, sharing) for pair, sharing in self._known.items()]

    def note(self, session: ClientSession, input: str, rows: Sequence[Row]) -> None:
        """Note an insert whose rows are in the next tick."""
        if input in self._inputs:
            self._inserted.setdefault(session, {}).setdefault(input, _Inserted()).rows += rows

    def clear(self) -> None:
        """Forget the inserts, because a tick has taken them."""
        self._inserted.clear()

    def must_wait(self, session: ClientSession, input: str, rows: Sequence[Row]) -> bool:
        """Return whether an insert needs a later tick than the earlier ones of its client."""
        if input not in self._inputs:
            return False
        for earlier, inserted in self._inserted.get(session, {}).items():
            if (earlier, input) not in self._known:
                self._known[earlier, input] = self._conflicts.sharing(earlier, input)
            columns = self._known[earlier, input]
            if columns == () or (columns and self._has_same_key(inserted, input, rows, columns)):
                return True
        return False

    def _has_same_key(
        self, inserted: _Inserted, input: str, rows: Sequence[Row], columns: Sequence[int]
    ) -> bool:
        declared = self._inputs[input].columns
        forms = [(column, self._values.conform(declared[column].type)) for column in columns]

        def keys_of(some: Sequence[Row]) -> set[Row]:
            return {*zip(*([form(row[at]) for row in some] for at, form in forms), strict=True)}

        try:
            inserted.keys |= keys_of(inserted.rows)
            inserted.rows = []
            return not inserted.keys.isdisjoint(keys_of(rows))
        except ValueTypeError, TypeError, LookupError:
            return True  # the insert itself will say what is wrong with its rows
