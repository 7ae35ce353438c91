"""The aggregates, and all that checks, proofs, plans and the simulator know about each.

No other file asks for an aggregate's name to learn a property: it reads `Aggregate.kind`.  Only
the evaluators, which compute the built-in aggregates, and the readers of other notations use names.

Each default is the safe one.  An aggregate that states no property is a function of all matches of
its group that may fail, and nothing else is assumed of it.  It needs only `compute`.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from bloomish.ir.value_order import order_key


@dataclass(frozen=True)
class AggregateKind:
    """One aggregate function, with its properties."""

    name: str
    """Its name in a stored rule."""
    written: str = ""
    """The function that a program calls, if that has another name."""
    compute: Callable[[list[Any]], Any] | None = None
    """The result for a sorted list of values.  The evaluators have own code for those without."""
    result: Literal["any", "int", "value", "number", "float"] = "any"
    """The type of the result.  "value" is that of the values; so is "number", for numbers only."""
    can_fail: bool = True
    """It can fail a tick, as a sum that overflows does."""
    counts_duplicates: bool = True
    """A second match with the same value can change the result."""
    zero: object = None
    """The result that `or_zero` gives a group without a match; with None, `or_zero` is refused."""
    always_has_row: bool = False
    """Each group with a match has a result, also if all of its values are None."""

    counts: bool = False
    """The result is the number of matches, or the number of different values."""
    adds: bool = False
    """The result is the sum of the values, or their mean."""
    collects: bool = False
    """The result is the tuple of the different values."""
    ranks: bool = False
    """It keeps every row, and gives each the rank of its value."""
    picks: bool = False
    """The result is the value of one of the matches."""
    extreme: Literal["", "min", "max"] = ""
    """It picks the least match, or the greatest."""
    needs_by: bool = False
    """It compares the matches by a second expression."""
    is_random: bool = False
    """The result depends on the seed."""

    rises_in: Literal["", "Min", "Max"] = ""
    """The lattice in which the result only grows as more matches arrive."""
    has_summary: bool = False
    """The engine keeps a summary of a large group, from which one value follows."""
    is_running: bool = False
    """The engine can update the result from the old result and the changed matches."""

    @property
    def function_name(self) -> str:
        """The function that a program calls."""
        return self.written or self.name

    @property
    def is_sum(self) -> bool:
        """Whether the result is the sum of the values."""
        return self.adds and self.result == "number"

    @property
    def merges(self) -> bool:
        """Whether the result is what a `Min` or a `Max` would make of the values."""
        return bool(self.extreme) and not self.needs_by


def _picking(name: str, **properties: Any) -> AggregateKind:
    return AggregateKind(
        name, result="value", can_fail=False, counts_duplicates=False, picks=True, **properties
    )


_KINDS = (
    AggregateKind(
        "count", result="int", can_fail=False, zero=0, always_has_row=True, counts=True,
        rises_in="Max", has_summary=True, is_running=True,
    ),
    AggregateKind(
        "sum", "sum_", result="number", zero=0, always_has_row=True, adds=True, has_summary=True,
        is_running=True,
    ),
    _picking(
        "min", written="min_", extreme="min", rises_in="Min", has_summary=True, is_running=True
    ),
    _picking(
        "max", written="max_", extreme="max", rises_in="Max", has_summary=True, is_running=True
    ),
    AggregateKind("avg", result="float", adds=True, has_summary=True),
    _picking("argmax", extreme="max", needs_by=True, has_summary=True),
    _picking("argmin", extreme="min", needs_by=True, has_summary=True),
    AggregateKind(
        "collect", can_fail=False, counts_duplicates=False, zero=(), always_has_row=True,
        collects=True,
    ),
    _picking("choose", is_random=True),
    AggregateKind("index", result="int", can_fail=False, counts_duplicates=False, ranks=True),
)  # fmt: skip
AGGREGATES = {kind.name: kind for kind in _KINDS}


def computed_aggregate(name: str, values: Sequence[Any]) -> Any:
    """Return the result of an aggregate that has `compute`; raise ValueError if that fails.

    Like `sum_`, it skips None, and gives None if no value is left.  The values are sorted, so the
    result cannot depend on the order of the matches.
    """
    compute = AGGREGATES[name].compute
    assert compute is not None
    known = sorted((value for value in values if value is not None), key=order_key)
    try:
        return compute(known) if known else None
    except (ArithmeticError, TypeError) as error:
        raise ValueError(f"{name}: {error}") from None
