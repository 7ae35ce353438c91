"""Patterns are rows with open columns.  A source finds the rows that match one."""

from collections.abc import Callable, Container, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Protocol

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.text import value_text
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row

OPEN: Any = type("Open", (), {"__repr__": lambda self: "_"})()
"""Stands in a pattern for any value."""
Pattern = tuple[Any, ...]
Select = Callable[[str, Mapping[int, object], int], Sequence[Row]]
"""A function that returns, up to a limit, the rows of a collection that have given values in given
columns."""

WORK = 3_000_000
"""How many rows one question may look at."""
REQUEST = 300
"""Asking a node once counts as much as looking at this many rows."""
SMALL = 1_000
"""A collection with at most this many rows is fetched whole."""
LONGEST_VALUE = 200


def pattern_key(pattern: Pattern) -> Hashable:
    """Return a hashable key that is equal only for equal patterns or rows."""
    return tuple(None if value is OPEN else order_key(value) for value in pattern)


def is_same_value(first: object, second: object) -> bool:
    """Return whether two values are the same in a column."""
    return order_key(first) == order_key(second)


def matches_pattern(row: Row, pattern: Pattern) -> bool:
    """Return whether a row matches a pattern."""
    return all(
        wanted is OPEN or is_same_value(wanted, value)
        for wanted, value in zip(pattern, row, strict=True)
    )


def project_pattern(pattern: Pattern, places: Container[int]) -> Pattern:
    """Return a copy of `pattern` in which all columns outside `places` are `OPEN`."""
    return tuple(value if place in places else OPEN for place, value in enumerate(pattern))


def bound_columns(pattern: Pattern) -> tuple[int, ...]:
    """Return the columns that are not open."""
    return tuple(place for place, value in enumerate(pattern) if value is not OPEN)


def cell_text(value: Any, type_: ir.Type | None = None) -> str:
    """Return a value as text, cut short if it is very long."""
    text = "_" if value is OPEN else value_text(value)
    if isinstance(type_, ir.Lattice) and type_.name == "MapUnion" and isinstance(value, tuple):
        pairs = (f"{value_text(key)}: {cell_text(item, type_.args[1])}" for key, item in value)
        text = "{" + ", ".join(pairs) + "}"
    return text if len(text) <= LONGEST_VALUE else text[: LONGEST_VALUE - 3] + "..."


class TooMuchWork(BloomishError):
    """A question needs more rows than it may look at."""

    def __init__(self) -> None:
        super().__init__(
            "the answer needs too many rows\n  help: ask about one row, with fewer `_` in it"
        )


class WorkBudget:
    """The work that a question may still do."""

    def __init__(self) -> None:
        self.left = WORK

    def spend(self, work: int) -> None:
        """Count some work; raise TooMuchWork."""
        self.left -= work
        if self.left < 0:
            raise TooMuchWork

    @contextmanager
    def limited_to(self, work: int) -> Iterator[None]:
        """Limit the block to `work` units.  If it needs more, it is abandoned without an error."""
        remaining = max(0, self.left - work)
        self.left -= remaining
        try:
            yield
        except TooMuchWork:
            if not remaining:
                raise
        finally:
            self.left += remaining


class PatternSource(Protocol):
    """The rows that a node, a store or a trace holds."""

    def has(self, name: str) -> bool:
        """Return whether the source stores a collection.

        Other collections are computed from their rules.
        """

    def rows(self, name: str, pattern: Pattern) -> Iterable[Row]:
        """Return the rows that match a pattern."""


class IndexedRows:
    """Rows in memory, with an index for each kind of pattern that was asked."""

    def __init__(self, rows: Iterable[Row] = ()) -> None:
        self.all = tuple(rows)
        self._indexes: dict[tuple[int, ...], dict[Hashable, list[Row]]] = {}

    def matching_rows(self, pattern: Pattern) -> Sequence[Row]:
        """Return the rows that match a pattern."""
        places = bound_columns(pattern)
        if not (places and self.all):
            return self.all
        if places not in self._indexes:
            index = self._indexes[places] = {}
            for row in self.all:
                index.setdefault(pattern_key(project_pattern(row, places)), []).append(row)
        return self._indexes[places].get(pattern_key(pattern), ())


class LazyResults:
    """The distinct rows of a lazy search, which runs only as far as somebody reads."""

    def __init__(self, search: Callable[[], Iterator[Row]]) -> None:
        self._search = search
        self._rest: Iterator[Row] | None = None
        self._rows: list[Row] = []
        self._seen: set[Hashable] = set()

    def __iter__(self) -> Iterator[Row]:
        place = 0
        while place < len(self._rows) or self._find_one():
            yield self._rows[place]
            place += 1

    def _find_one(self) -> bool:
        # A search that raises has ended for good, so the next reader must begin it anew.
        rest = self._rest or self._search()
        self._rest = None
        row = next((row for row in rest if pattern_key(row) not in self._seen), None)
        self._rest = rest
        if row is not None:
            self._seen.add(pattern_key(row))
            self._rows.append(row)
        return row is not None


class FetchingSource:
    """A source that asks a node or a store, for as few rows as will do."""

    def __init__(self, select: Select, names: Container[str], budget: WorkBudget) -> None:
        self._select = select
        self._names = names
        self._budget = budget
        self._small: dict[str, IndexedRows | None] = {}
        self._found: dict[tuple[str, Hashable], LazyResults] = {}

    def has(self, name: str) -> bool:
        """Return whether the node or the store holds a collection."""
        return name in self._names

    def rows(self, name: str, pattern: Pattern) -> Iterable[Row]:
        """Return the rows that match a pattern."""
        if name not in self._small:
            rows = self._select(name, {}, SMALL + 1)
            self._small[name] = IndexedRows(rows) if len(rows) <= SMALL else None
        if (small := self._small[name]) is not None:
            return small.matching_rows(pattern)
        found = LazyResults(lambda: self._fetch_pages(name, pattern))
        return self._found.setdefault((name, pattern_key(pattern)), found)

    def _fetch_pages(self, name: str, pattern: Pattern) -> Iterator[Row]:
        where = {place: pattern[place] for place in bound_columns(pattern)}
        limit = 256
        while True:
            self._budget.spend(REQUEST)
            rows = self._select(name, where, limit)
            self._budget.spend(len(rows))
            yield from (row for row in rows if matches_pattern(row, pattern))
            if len(rows) < limit:
                return
            limit = min(16 * limit, limit + self._budget.left)
