"""The rows of all collections of one node at one moment.

What the source does not hold is computed from the rules, but only for the pattern that is asked.
Recursion keeps a table of the patterns that it has met (Tamaki and Sato, 1986).
"""

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.ephemeral_collections import SOURCES
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.why.backward_matching import RuleMatcher, SourceRules
from bloomish.runtime.inspect.why.row_patterns import (
    IndexedRows,
    LazyResults,
    Pattern,
    PatternSource,
    WorkBudget,
    matches_pattern,
    pattern_key,
    project_pattern,
)

Goal = tuple[str, Hashable]
Writer = tuple["DerivableState", RuleMatcher]
"""A rule, and the state in which it runs."""


class LostRow(NamedTuple):
    """A row that was deleted or never arrived, what happened to it, and the suspect rules."""

    row: Row
    what: str
    writers: Sequence[Writer] = ()


class DerivableState:
    """One moment without a past, as a running node or a store shows it.

    The states of a trace know their past, and override the methods at the end.
    """

    label = ""
    """The node and the time of this state, if there are several states."""
    has_past = False

    def __init__(
        self,
        rules: SourceRules,
        source: PatternSource,
        budget: WorkBudget,
        node: str = "",
        now: float = 0.0,
        tick: int = 0,
    ) -> None:
        self.rules = rules
        self.source = source
        self.budget = budget
        self.node = node
        self.now = now
        self.tick = tick
        self.failures: dict[str, str] = {}
        self._found: dict[Goal, Iterable[Row]] = {}
        self._recursions: dict[frozenset[str], _TabledEvaluation] = {}

    def rows(self, name: str, pattern: Pattern) -> Iterator[Row]:
        """Yield the rows of any collection that match a pattern."""
        self.budget.spend(1)
        held = self.source.has(name)
        rows = self.source.rows(name, pattern) if held else self._compute_rows(name, pattern)
        for row in rows:
            self.budget.spend(1)
            if held or matches_pattern(row, pattern):
                yield row

    def first_row(self, name: str, pattern: Pattern) -> Row | None:
        """Return a row that matches a pattern, if there is one."""
        return next(self.rows(name, pattern), None)

    def read(self, atom: ir.Atom, pattern: Pattern) -> Iterable[Row]:
        """Return the rows that an atom reads."""
        return self.state_read_by(atom).rows(atom.collection, pattern)

    def stated_facts(self, name: str) -> Iterator[tuple[Row, ir.Span]]:
        """Yield each fact of a collection with its source position.

        A table gets its facts only in its first state.
        """
        if self.previous_state(name) is None:
            for facts in self.rules.program.facts:
                if facts.collection == name and facts.at in (None, self.tick):
                    yield from (
                        (self.rules.schemas[name].row(row), facts.span) for row in facts.rows
                    )

    def _compute_rows(self, name: str, pattern: Pattern) -> Iterable[Row]:
        """Compute the rows that match `pattern`.  The result may have further rows."""
        schema = self.rules.schemas[name]
        wide = project_pattern(pattern, schema.key_places) if schema.merged else pattern
        goal = (name, pattern_key(wide))
        cycle = self.rules.cycles.get(name)
        if goal in self._found:
            return self._found[goal]
        if cycle in self._recursions:
            return self._recursions[cycle].rows(name, wide)
        if cycle is not None:
            recursion = self._recursions[cycle] = _TabledEvaluation(self)
            try:
                self._found |= recursion.solve_patterns(name, wide)
            finally:
                del self._recursions[cycle]
        elif schema.merged:
            self._found[goal] = list(
                self.rules.merge_rows(name, self.derived_rows(name, wide)).values()
            )
        else:
            self._found[goal] = LazyResults(lambda: self.derived_rows(name, wide))
        return self._found[goal]

    def derived_rows(self, name: str, pattern: Pattern) -> Iterator[Row]:
        """Yield the rows that facts and rules put into a collection, before lattices merge."""
        rows = (*(row for row, _ in self.stated_facts(name)), *self.rules.rosters.get(name, ()))
        yield from (
            row for row in (*rows, *self.staged_rows(name)) if matches_pattern(row, pattern)
        )
        for matcher in self.rules.writing_rules(name, "<="):
            derived = matcher.derive_rows(
                self, matcher.extend_matches(self, matcher.bind_head(pattern))
            )
            yield from (row for row, _ in derived if matches_pattern(row, pattern))

    # ---------------------------------------------------------------- overridden by recorded states

    def state_read_by(self, atom: ir.Atom) -> DerivableState:
        """Return the state that an atom reads.  In Dedalus it can name an earlier tick."""
        return self

    def staged_rows(self, name: str) -> Sequence[Row]:
        """Return the rows that `<+` rules of the tick before have put into a view."""
        return ()

    def state_when_added(self, name: str, row: Row) -> DerivableState:
        """Return the state in which a table got a row that it has now."""
        return self

    def fetch_note(self, name: str) -> str:
        """Return from which peer this tick has merged rows of a table, as text, or ""."""
        return ""

    def previous_state(self, name: str) -> DerivableState | None:
        """Return the earlier state from which a table has carried over its rows, if any."""
        return None

    def possible_writers(self, name: str, row: Row) -> Iterable[Writer]:
        """Return the rules that may have put a row here."""
        return [(self, matcher) for matcher in self.rules.writing_rules(name, "<=")]

    def describe_origin(self, name: str, row: Row) -> str:
        """Say where a row comes from, if no rule explains it."""
        kind = self.rules.kind(name)
        if kind == "roster":
            return "a node of the cluster"
        if kind in SOURCES:
            return "the call" if self.rules.operations else "arrived for the last tick"
        return "stored" if kind == "table" else "left by the tick before"

    def candidate_writers(
        self, name: str, states: Sequence[DerivableState]
    ) -> Iterable[tuple[RuleMatcher, Sequence[DerivableState]]]:
        """Return the rules that could put a row into a collection, and when each of them could.

        `states` are those in which the row is wanted.  This state is the last of them.
        """
        return [
            (matcher, states) for matcher in self.rules.writing_rules(name, "<=", "<+", "<+-", "<~")
        ]

    def submitted_commands(self, row: Row) -> Iterator[tuple[DerivableState, str, Row]]:
        """Yield the rows by which nodes submitted the command in `row` to a protocol."""
        return iter(())

    def lost_rows(self, name: str, pattern: Pattern) -> Iterable[LostRow]:
        """Return the matching rows that were deleted here, or were sent here but never arrived."""
        return ()


class _TabledEvaluation:
    """Evaluates recursive rules for a pattern, and for its subgoals, until nothing changes."""

    def __init__(self, state: DerivableState) -> None:
        self._state = state
        self._rows: dict[Goal, dict[Hashable, Row]] = {}
        self._readers: dict[Goal, dict[Goal, Pattern]] = {}
        self._work: dict[Goal, Pattern] = {}
        self._current: dict[Goal, Pattern] = {}

    def rows(self, name: str, pattern: Pattern) -> list[Row]:
        """Return the rows found so far.  The current goal is evaluated again if more are found."""
        goal = name, pattern_key(pattern)
        if goal not in self._rows:
            self._rows[goal] = {}
            self._readers[goal] = {}
            self._work[goal] = pattern
        self._readers[goal] |= self._current
        return list(self._rows[goal].values())

    def solve_patterns(self, name: str, pattern: Pattern) -> dict[Goal, list[Row]]:
        """Return the rows of all patterns that were met."""
        self.rows(name, pattern)
        while self._work:
            goal, pattern = self._work.popitem()
            self._current = {goal: pattern}
            old = self._rows[goal]
            rows = (*old.values(), *self._state.derived_rows(goal[0], pattern))
            if (new := self._state.rules.merge_rows(goal[0], rows)) != old:
                self._rows[goal] = new
                self._work |= self._readers[goal]
        return {goal: list(rows.values()) for goal, rows in self._rows.items()}


class InMemorySource:
    """Some collections in memory, such as the input of a call.

    They take precedence over the collections of a source.
    """

    def __init__(self, source: PatternSource | None, given: Mapping[str, Sequence[Row]]) -> None:
        self._source = source
        self._given = {name: IndexedRows(rows) for name, rows in given.items()}

    def has(self, name: str) -> bool:
        """Return whether a collection is given or held."""
        return name in self._given or (self._source is not None and self._source.has(name))

    def rows(self, name: str, pattern: Pattern) -> Iterable[Row]:
        """Return the rows that match a pattern."""
        if name in self._given or self._source is None:
            return self._given[name].matching_rows(pattern)
        return self._source.rows(name, pattern)
