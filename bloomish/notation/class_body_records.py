"""What a class body says, recorded as data until the body ends.

`elaborate` then makes one `ir.Program` of it.
"""

from dataclasses import dataclass, field
from typing import Any

from bloomish import ir


class Reference:
    """Something that a rule refers to by name: a collection, a function or a lattice."""

    __slots__ = ()


class DeclaredCollection(Reference):
    """What rules need to know about a declared collection."""

    __slots__ = ()

    @property
    def name(self) -> str:
        """The name in the program's data: the `use` path and the attribute's name."""
        raise NotImplementedError

    @property
    def kind(self) -> ir.Kind:
        raise NotImplementedError

    @property
    def columns(self) -> tuple[ir.Column, ...]:
        raise NotImplementedError

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Return a literal or a head."""
        raise NotImplementedError

    def _column_default(self, column: ir.Column) -> ir.Expr:
        """Return the default of a column as a head would give it."""
        raise NotImplementedError


def signature_text(collection: DeclaredCollection) -> str:
    """Return the collection as a rule would write it: `link(src, dst)`."""
    return f"{collection.name}({', '.join(column.name for column in collection.columns)})"


@dataclass(slots=True)
class StatedRule:
    """A rule, with everything that it refers to.  A `_` in the head stands for the stored value."""

    head: DeclaredCollection
    args: tuple[ir.HeadArg, ...]
    op: ir.Operator
    body: tuple[ir.Literal, ...]
    uses: frozenset[Reference]
    span: ir.Span
    rule: ir.Rule | None = None
    """The rule as data, without its name.  Subclasses use it again."""
    sets: tuple[str, ...] = ()
    status: int = 0
    omitted: tuple[str, ...] = ()
    """The columns that the head leaves out."""
    if_missing: tuple[str, int] | None = None


@dataclass(slots=True)
class StatedExemption:
    """An operation or a query that an `every_call` leaves out.  `guard` is its part `refuse`."""

    guard: DeclaredCollection
    call: DeclaredCollection
    span: ir.Span


@dataclass(slots=True)
class StatedFacts:
    """Facts: rows that a collection has from the start, or at one tick."""

    collection: DeclaredCollection
    rows: tuple[object, ...]
    at: int | None
    span: ir.Span


@dataclass(slots=True)
class StatedAnnotation:
    """A `protocol(...)`, `assume(...)` or `converged(...)`, with the collections that it names."""

    value: ir.Guard | ir.Assume | ir.Intent
    uses: frozenset[Reference]
    span: ir.Span


@dataclass(slots=True)
class Statements:
    """Everything that a class body declares and states, in order."""

    declared: list[Any] = field(default_factory=list)  # collections and embedded programs
    rules: list[StatedRule] = field(default_factory=list)
    facts: list[StatedFacts] = field(default_factory=list)
    boundaries: list[StatedAnnotation] = field(default_factory=list)
    exemptions: list[StatedExemption] = field(default_factory=list)
    hints: list[Any] = field(default_factory=list)  # of claims: see `prover_hints.py`
    constraints: list[Any] = field(default_factory=list)  # of `unique`; each must get a name
    # Literals that no rule has taken yet, by identity, and where each was written.
    loose: dict[int, tuple[object, ir.Span]] = field(default_factory=dict)
