"""What a symbolic row does at one node: which tables it touches, and what it sends and shows."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Literal as OneOf

from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import PathCondition, RowTerm
from bloomish.analysis.dependency_graph_queries import RuleNode, reachable_from

AccessKind = OneOf["merge", "fill", "replace", "delete", "decide", "answer", "signed answer"]
"""What a row does with a table.

- "merge": it adds a row that conflicts with no other.
- "fill": it adds a row, and another row may have the same key.
- "replace", "delete": `<+-` and `<-`.
- "decide": it reads the table, and the result decides a write.
- "answer": it reads the table, and the result is sent or shown.
- "signed answer": the same, in a message that carries `here`.  Its node speaks only for itself.
"""
WRITES = ("merge", "fill", "replace", "delete")


@dataclass(frozen=True, slots=True)
class TableAccess:
    """A read or write of a table by the rule `unit`, if the row has passed `tests`."""

    table: str
    how: AccessKind
    columns: tuple[tuple[int, RowTerm], ...]
    unit: RuleNode = field(compare=False)
    tests: frozenset[PathCondition] = frozenset()

    @property
    def known_key_columns(self) -> Mapping[int, RowTerm]:
        """The key columns whose terms are known."""
        return dict(self.columns)

    @property
    def writes(self) -> bool:
        return self.how in WRITES

    @property
    def is_blind(self) -> bool:
        """Whether the touch overwrites a row without reading it, so that the last write wins."""
        return self.how == "replace" and all(
            body_atom.node != self.table for body_atom in self.unit.uses
        )

    def conflicts_with(self, other: TableAccess) -> bool:
        """Return whether the order of two touches decides what a table holds."""
        access_kinds = {self.how, other.how}
        return (
            self.table == other.table
            and (self.writes or other.writes)
            and access_kinds not in ({"merge"}, {"delete"})
            and access_kinds.isdisjoint(("answer", "signed answer"))
        )


@dataclass(eq=False, slots=True)
class Visit:
    """The arrival of a row at the node `at`, on the channel, input or timer `arrival`."""

    role: str
    arrival: str
    at: RowTerm
    row: tuple[RowTerm, ...]
    sender: RuleNode | None = None
    """The rule that has sent the row.  The first visit of a way has none."""
    causes: list[Visit] = field(default_factory=list)
    """The visits in which that rule sends the row."""
    tests: frozenset[PathCondition] = frozenset()
    table: str = ""
    """The table from which a standing rule sends the row, or "" if the row is an event."""
    is_repeated: bool = False
    """Whether a timer or a standing rule sends the row again and again, or asks for it again."""
    is_signed: bool = False
    """Whether the message carries the address of its sender."""
    is_for_all: bool = False
    """Whether the rule sends the row to a whole roster, which may have one node."""
    is_for_some: bool = False
    """Whether the row is for one node, or for nodes that depend on its values."""
    touches: list[TableAccess] = field(default_factory=list)
    rules: set[str] = field(default_factory=set)
    """The names of the rules that the row reaches."""
    shown: set[str] = field(default_factory=set)
    """The outputs that show an event for the row."""
    effects: list[Visit] = field(default_factory=list)
    """The visits of the rows that this one sends."""

    @property
    def path_from_input(self) -> list[Visit]:
        """The visits from the input row to this one, by the first cause of each."""
        return [*(self.causes[0].path_from_input if self.causes else ()), self]

    @property
    def is_reply(self) -> bool:
        """Whether the row comes back to a node that it has passed on its way."""
        return any(
            (visit.role, visit.at) == (self.role, self.at) for visit in self.path_from_input[:-2]
        )

    def predecessors(self) -> list[Visit]:
        """Return all visits that lead to this one."""
        return reachable_from(self.causes, lambda visit: visit.causes)

    def accessing_node(self, touch: TableAccess) -> RowTerm:
        """Return the node that makes a touch.  A test on `here` may single it out among several."""
        tests = (form for test in touch.tests for form in (test, test.with_swapped_sides()))
        named = (test.right for test in tests if test.left == self.at and test.outcomes == {"="})
        single = (term for term in named if self.at.is_multi_valued and not term.is_multi_valued)
        return min(single, key=repr, default=self.at)

    def writes(self) -> Iterator[TableAccess]:
        return (touch for touch in self.touches if touch.writes)
