"""How far a rule gets towards a row that is missing, and which rows come nearest to it."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from difflib import SequenceMatcher
from itertools import islice
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral_collections import SOURCES
from bloomish.ir.value_order import order_key
from bloomish.ir.variable_binding import is_positive
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.why.backward_matching import (
    DerivedRow,
    FailedMatch,
    Match,
    RuleMatcher,
)
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.row_patterns import (
    OPEN,
    SMALL,
    Pattern,
    bound_columns,
    cell_text,
    is_same_value,
    pattern_key,
    project_pattern,
)

SHOWN = 3
"""How many matches, attempts or near rows are shown."""
EFFORT = 20_000
"""The budget of work for one attempt, or for the search for the nearest rows."""
STATES = 5_000
"""A rule is tried at no more than this many ticks, the last ones."""


@dataclass
class DerivationAttempt:
    """What a rule does in one state, given the row that it should derive."""

    state: DerivableState
    assumed: Sequence[int]
    """The literals that are assumed to hold, because they read a call or a message that this state
    cannot have.
    """
    match: Match | None = None
    """A match of all other literals."""
    derived: list[DerivedRow] = field(default_factory=list)
    stops: list[FailedMatch] = field(default_factory=list)
    """The first few of the partial matches that got furthest before they failed."""
    more_stops: bool = False
    is_complete: bool = False
    """Whether all matches were tried."""
    agreement: int = -1
    """The number of columns in which the closest derived row agrees with the wanted row."""

    @property
    def closeness_key(self) -> tuple[int, int]:
        """A sort key: it is greater for an attempt that comes closer to the wanted row."""
        return self.agreement, len(self.stops[0].held) if self.stops else -1

    def record_failed_match(self, stop: FailedMatch) -> None:
        """Note a match that has failed."""
        furthest = len(self.stops[0].held) if self.stops else -1
        if len(stop.held) > furthest:
            self.stops = [stop]
            self.more_stops = False
        elif len(stop.held) == furthest and len(self.stops) < SHOWN:
            self.stops.append(stop)
        elif len(stop.held) == furthest:
            self.more_stops = True


def furthest_derivation_attempts(
    matcher: RuleMatcher, states: Sequence[DerivableState], pattern: Pattern
) -> list[DerivationAttempt]:
    """Return the attempts that get furthest, the latest first; none if the head cannot match."""
    if (table := matcher.rules.target_collection(matcher.rule)) != matcher.rule.head:
        pattern = project_pattern(pattern, matcher.rules.key_column_positions(table))
    start = matcher.bind_head(pattern)
    here = [
        value for arg, value in zip(matcher.rule.args, pattern, strict=True) if arg == ir.Here()
    ]
    states = [state for state in states if all(value in (OPEN, state.node) for value in here)]
    if start is None or not states:
        return []
    attempts = [
        _attempt_derivation(matcher, state, start, pattern) for state in reversed(states[-STATES:])
    ]
    best = max(attempt.closeness_key for attempt in attempts)
    return [attempt for attempt in attempts if attempt.closeness_key == best]


def _attempt_derivation(
    matcher: RuleMatcher, state: DerivableState, start: Match, pattern: Pattern
) -> DerivationAttempt:
    rules = matcher.rules
    sees_arrivals = state.has_past or bool(rules.operations)
    assumed = [
        place
        for place, literal in enumerate(matcher.rule.body)
        if is_positive(literal)
        and rules.kind(literal.collection) in SOURCES
        and not (sees_arrivals and state.source.has(literal.collection))
    ]
    attempt = DerivationAttempt(state, assumed)
    places = bound_columns(pattern)
    with state.budget.limited_to(EFFORT):
        matches = matcher.extend_matches(
            state, start, attempt.record_failed_match, frozenset(assumed)
        )
        if assumed:
            attempt.match = next(matches, None)
        if not assumed:
            for derived in matcher.derive_rows(state, matches):
                agreement = sum(
                    is_same_value(derived.row[place], pattern[place]) for place in places
                )
                if agreement > attempt.agreement:
                    attempt.derived = [derived]
                    attempt.agreement = agreement
                elif agreement == attempt.agreement and len(attempt.derived) < SHOWN:
                    attempt.derived.append(derived)
                if agreement == len(places):
                    break
        attempt.is_complete = True
    return attempt


def nearest_rows(states: Sequence[DerivableState], name: str, pattern: Pattern) -> list[Row]:
    """Return the rows that differ least from a pattern.

    For a table, only its present rows count.  For other collections, the rows of all `states`
    count.
    """
    state = states[-1]
    places = bound_columns(pattern)
    states = [state] if state.rules.schemas[name].persists else states[::-1]
    found: dict[object, Row] = {}
    all_but_one = [[other for other in places if other != place] for place in places]
    with state.budget.limited_to(EFFORT):
        for choices in (all_but_one, [[place] for place in places], [list[int]()]):
            if found:
                continue
            for choice in choices:
                rows = (
                    row
                    for other_state in states
                    for row in other_state.rows(name, project_pattern(pattern, choice))
                )
                for row in islice(rows, SMALL // 4):
                    found[pattern_key(row)] = row

    def distance(row: Row) -> tuple[object, ...]:
        differing = [
            (row[place], pattern[place])
            for place in places
            if not is_same_value(row[place], pattern[place])
        ]
        return len(differing), sum(_value_distance(*pair) for pair in differing), order_key(row)

    return sorted(found.values(), key=distance)[:SHOWN]


def _value_distance(first: Any, second: Any) -> float:
    """Return how much two values differ, from 0 to 1."""
    if type(first) is type(second) and isinstance(first, int | float):
        return 1 - 1 / (1 + float(abs(first - second)))
    return 1 - SequenceMatcher(None, cell_text(first).lower(), cell_text(second).lower()).ratio()
