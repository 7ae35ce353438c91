"""Chooses for each row the rules and matches that explain it.

In a recursion, a true row may also follow from itself.  So the search goes back breadth first, and
accepts a derivation only when all of its premises have one.  The tree is then well-founded.
"""

from collections import deque
from collections.abc import Hashable, Iterable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from bloomish.ir.value_order import order_key
from bloomish.ir.variable_binding import is_positive
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.why.backward_matching import Match, RuleMatcher
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.row_patterns import (
    is_same_value,
    matches_pattern,
    pattern_key,
    project_pattern,
)

MATCHES = 200
"""The limit on counting the matches of an aggregate, or the parts of a lattice value."""


class NodeFact(NamedTuple):
    """A row of a collection in a state."""

    state: DerivableState
    name: str
    row: Row

    @property
    def key(self) -> Hashable:
        """A hashable key that is equal only for the same fact."""
        return self.state, self.name, pattern_key(self.row)


class RowDerivation(NamedTuple):
    """One derivation of a row: a rule, its matches, and the state in which it ran.

    If `is_complete` is false, there are more matches than those listed.
    """

    state: DerivableState
    matcher: RuleMatcher
    row: Row
    matches: Sequence[Match]
    is_complete: bool = True


def row_as_fact(state: DerivableState, name: str, row: Row) -> NodeFact:
    """Return a row as a `NodeFact` of the state in which the row first appeared."""
    return NodeFact(state.state_when_added(name, row), name, row)


def previous_value(fact: NodeFact) -> NodeFact | None:
    """Return the old row that a lattice merge or a counter's add turned into `fact`, if any."""
    state, name, row = fact
    before = state.previous_state(name)
    if before is None or not (state.rules.schemas[name].merged or name in state.rules.counters):
        return None
    old = before.first_row(name, project_pattern(row, state.rules.key_column_positions(name)))
    return None if old is None else row_as_fact(before, name, old)


def deciding_match(way: RowDerivation) -> Match | None:
    """Return the match that gives an aggregate its value, if a single match does."""
    state, matcher, row, matches, is_complete = way
    if len(matcher.aggregates) != 1:
        return None
    ((place, arg),) = matcher.aggregates.items()
    if not arg.kind.picks or arg.value is None:
        return None
    if not is_complete:
        matches = list(
            islice(matcher.extend_matches(state, matcher.bind_head(row, exactly=True)), MATCHES)
        )
    winners = [
        match
        for match in matches
        if is_same_value(matcher.value(state, arg.value, match), row[place])
    ]
    by = arg.by or arg.value
    best = min if arg.kind.extreme == "min" else max
    return best(winners, key=lambda match: order_key(matcher.value(state, by, match)), default=None)


class DerivationSearch:
    """The derivations that were chosen so far."""

    def __init__(self) -> None:
        self._chosen: dict[Hashable, list[RowDerivation]] = {}

    def explain_fact(self, fact: NodeFact) -> list[RowDerivation]:
        """Return the ways that explain a fact: one, or several whose values merge or add up."""
        if fact.key not in self._chosen:
            if fact.name in fact.state.rules.cycles:
                self._search_goal(fact)
            else:
                self._chosen[fact.key] = _minimal_derivations(fact, _all_derivations(fact))[0]
        return self._chosen[fact.key]

    def _search_goal(self, goal: NodeFact) -> None:
        queue = deque([goal])
        found: dict[Hashable, list[RowDerivation]] = {goal.key: []}
        founded: dict[Hashable, list[RowDerivation]] = {}
        waiting: dict[Hashable, list[tuple[NodeFact, RowDerivation, set[Hashable]]]] = {}

        def accept_derivations(
            fact: NodeFact, ways: list[RowDerivation], stored: bool = False
        ) -> None:
            """Accept derivations whose premises are explained, then any that waited for them."""
            work = deque([(fact, ways)])
            while work:
                fact, ways = work.popleft()
                if fact.key in self._chosen:
                    continue
                founded[fact.key], enough = _minimal_derivations(
                    fact, [*founded.get(fact.key, ()), *ways]
                )
                if enough or stored:
                    self._chosen[fact.key] = founded[fact.key]
                    stored = False
                    for reader, way, missing in waiting.pop(fact.key, ()):
                        missing.discard(fact.key)
                        work += [] if missing else [(reader, [way])]

        while queue and goal.key not in self._chosen:
            fact = queue.popleft()
            accept_derivations(fact, [])
            for way in _all_derivations(fact):
                if fact.key in self._chosen:
                    break
                found[fact.key].append(way)
                missing = {
                    premise.key: premise
                    for premise in _recursive_premises(fact, way)
                    if premise.key not in self._chosen
                }
                keys = set(missing)
                for key, premise in missing.items():
                    waiting.setdefault(key, []).append((fact, way, keys))
                    if key not in found:
                        found[key] = []
                        queue.append(premise)
                if not missing:
                    accept_derivations(fact, [way])
            if not found[fact.key]:
                accept_derivations(fact, [], stored=True)
        if goal.key not in self._chosen:
            # No derivation was found that avoids the goal itself. Two lattice values may have grown
            # from earlier values of each other, which are gone. And a table may keep a row whose
            # premises are gone.
            merges = goal.state.rules.schemas[goal.name].merged
            ways = [*founded[goal.key], *found[goal.key]] if merges else []
            self._chosen[goal.key] = _minimal_derivations(goal, ways)[0]


def _recursive_premises(fact: NodeFact, way: RowDerivation) -> Iterator[NodeFact]:
    """Yield the premises of a derivation that are in the same recursion as `fact`."""
    cycle = fact.state.rules.cycles[fact.name]
    for place, literal in enumerate(way.matcher.rule.body):
        if way.state is fact.state and is_positive(literal) and literal.collection in cycle:
            for match in way.matches:
                state = way.state.state_read_by(literal)
                row = way.matcher.matched_row(place, match)
                if (premise := row_as_fact(state, literal.collection, row)).state is fact.state:
                    yield premise


def _all_derivations(fact: NodeFact) -> Iterator[RowDerivation]:
    """Yield each derivation of a row, or of a contribution to its lattice or counter value."""
    state, name, row = fact
    rules = state.rules
    merges = bool(state.rules.schemas[name].merged)
    wanted = (
        project_pattern(row, rules.key_column_positions(name))
        if merges or name in rules.counters
        else row
    )
    # A view with a single rule gets all its rows from that rule, so its aggregates need not be
    # recomputed.
    sure = rules.kind(name) != "table" and len(rules.writing_rules(name, "<=", "<+", "<~")) == 1
    chains = any(
        getattr(type_, "name", "") in ("Max", "Min") for type_ in rules.schemas[name].types
    )
    exactness_choices = (True, False) if chains else (False,)
    for exactly in exactness_choices:
        for there, matcher in state.possible_writers(name, row):
            kinds = [arg.kind for arg in matcher.aggregates.values()]
            start = matcher.bind_head(row, exactly=True) if exactly else matcher.bind_head(wanted)
            if exactly and kinds:
                continue
            matches = matcher.extend_matches(there, start)
            if sure and kinds and not kinds[0].ranks and matcher.names_its_group:
                if some := list(islice(matches, MATCHES + 1)):
                    yield RowDerivation(there, matcher, row, some[:MATCHES], len(some) <= MATCHES)
                continue
            for derived in matcher.derive_rows(there, matches):
                if matches_pattern(derived.row, wanted):
                    yield RowDerivation(there, matcher, *derived)


def _minimal_derivations(
    fact: NodeFact, ways: Iterable[RowDerivation]
) -> tuple[list[RowDerivation], bool]:
    """Return the fewest ways that explain a row, and whether they explain the whole row."""
    state, name, row = fact
    if name in state.rules.counters:
        return list(ways), True
    key = project_pattern(row, state.rules.key_column_positions(name))
    given = [stated for stated, _ in state.stated_facts(name) if matches_pattern(stated, key)]
    if not state.rules.schemas[name].merged:
        is_stated = any(matches_pattern(stated, row) for stated in given)
        first = [] if is_stated else list(islice(ways, 1))
        return first, is_stated or bool(first)

    def total(rows: Iterable[Row]) -> Hashable:
        return tuple(map(pattern_key, state.rules.merge_rows(name, (*given, *rows)).values()))

    old = previous_value(fact)
    goal = (pattern_key(row),)
    if old is not None and total([old.row, row]) == goal:  # otherwise the old row was replaced
        given.append(old.row)
    taken: list[RowDerivation] = []
    reached = list(state.rules.merge_rows(name, given).values())
    rest = iter(ways)
    while total(reached) != goal and len(taken) < MATCHES and (way := next(rest, None)):
        more = list(state.rules.merge_rows(name, (*reached, way.row)).values())
        if total(more) != total(reached) and total([*more, row]) == goal:
            taken = [*taken, way]
            reached = more
    for way in list(taken):
        others = [other for other in taken if other is not way]
        if total(other.row for other in others) == total(reached):
            taken = others
    return taken, total(reached) == goal
