"""Turns derivations, and the attempts that fail, into steps."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice

from bloomish import ir
from bloomish.ir.service import ANSWER, DUE, ID, part_name
from bloomish.ir.variable_binding import is_positive
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.why.attempts import SHOWN, Attempt, best_attempts, nearest
from bloomish.runtime.inspect.why.calls import Call
from bloomish.runtime.inspect.why.matching import Match, Matcher, Rules, Stop
from bloomish.runtime.inspect.why.patterns import OPEN, Pattern, fits, key_of, only
from bloomish.runtime.inspect.why.state import Loss, State
from bloomish.runtime.inspect.why.steps import Step
from bloomish.runtime.inspect.why.ways import Fact, Way, Ways, deciding, earlier, fact_of
from bloomish.runtime.inspect.why.wording import with_values, written_rule

ROWS = 10
"""How many rows of a pattern, parts of a lattice value, or writes of a rule are explained."""
_NOBODY = {"channel": "it has not arrived", "periodic": "the timer has not fired"}


class Explainer:
    """Builds the steps of explanations.  Each row has one step, so it is explained only once."""

    def __init__(self) -> None:
        self._ways = Ways()
        self._steps: dict[Hashable, Step] = {}

    # ---------------------------------------------------------------- why

    def row(self, state: State, name: str, row: Row) -> Step:
        """Return why a row is there."""
        fact = fact_of(state, name, row)
        if fact.key not in self._steps:
            step = self._steps[fact.key] = Step(state.rules.text(name, row), at=fact.state.label)
            if self._ways.of(fact) or earlier(fact):
                step.more = partial(self._derivation, fact)
            else:
                key = only(row, state.rules.key_places(name))
                stated = [
                    span for stated_row, span in fact.state.stated(name) if fits(stated_row, key)
                ]
                step.note = "a fact" if stated else fact.state.origin(name, row)
                declared = state.rules.schemas[name].collection
                step.span = stated[0] if stated else declared.span
        return self._steps[fact.key]

    def rows(self, state: State, name: str, rows: Iterator[Row]) -> Iterator[Step]:
        """Yield an explanation for each of the first `ROWS` rows."""
        yield from (self.row(state, name, row) for row in islice(rows, ROWS))
        if next(rows, None) is not None:
            yield Step("...", "more rows")

    def _derivation(self, fact: Fact) -> Iterator[Step]:
        ways = self._ways.of(fact)
        old = earlier(fact)
        counts = fact.name in fact.state.rules.counters
        for way in ways[:ROWS]:
            note = f"merges {_head_text(way)}" if way.row != fact.row else ""
            yield self._way(way, f"adds {way.row[-1]}" if counts else note)
        if len(ways) > ROWS:
            yield Step("...", "more parts")
        if old is not None and (counts or all(way.row != fact.row for way in ways)):
            yield Step("the value before", more=lambda: [self.row(*old)])

    def _way(self, way: Way, note: str = "") -> Step:
        if way.matcher.aggregates:
            count = len(way.matches)
            over = f"over {'' if way.whole else 'more than '}{count} match{'es' * (count != 1)}"
            note = f"{note}; {over}" if note else over
        return _rule(way.state, way.matcher, note, partial(self._matches, way))

    def _matches(self, way: Way) -> Iterator[Step]:
        state, matcher, _, matches, whole = way
        everything = range(len(matcher.rule.body))
        if len(matches) == 1:
            yield from self._literals(state, matcher, everything, matches[0])
            return
        winner = deciding(way)
        shown = matches[:SHOWN] if winner is None else [winner]
        for number, match in enumerate(shown, start=1):
            title = f"match {number}" if winner is None else "the match that decides"
            yield Step(title, more=partial(self._literals, state, matcher, everything, match))
        if winner is None and len(matches) > SHOWN:
            yield Step("...", f"{len(matches) - SHOWN} more matches" if whole else "more matches")

    def _literals(
        self, state: State, matcher: Matcher, places: Sequence[int], match: Match, deep: bool = True
    ) -> Iterator[Step]:
        """Yield a step for each literal at `places`.  With `deep`, the steps explain their rows."""
        for place in sorted(places):
            literal = matcher.rule.body[place]
            if not isinstance(literal, ir.Atom):
                yield Step(with_values(state, matcher, literal, match))
                continue
            name = literal.collection
            there = state.read_by(literal)
            if name in state.rules.operations and not literal.args:
                continue  # the user has not written this literal
            if literal.negated:
                pattern = matcher.pattern(state, name, literal.args, match)
                step = Step(f"notin({state.rules.text(name, pattern)})")
                if deep and state.rules.kind(name) == "scratch" and not matcher.crosses(literal):
                    step.more = partial(self._reasons, [there], name, pattern, near=False)
                yield step
            elif deep and (protocol := matcher.crosses(literal)):
                row = matcher.row_at(place, match)
                handed = partial(self._handed, there, row)
                yield Step(state.rules.text(name, row), f"from the protocol {protocol}", handed)
            elif deep:
                yield self.row(there, name, matcher.row_at(place, match))
            else:
                yield Step(state.rules.text(name, matcher.row_at(place, match)))

    def _handed(self, state: State, row: Row) -> Iterator[Step]:
        yield from (self.row(*found) for found in islice(state.commands(row), 1))

    # ---------------------------------------------------------------- why not

    def missing(self, states: Sequence[State], name: str, pattern: Pattern) -> Step:
        """Return why no row matches a pattern, in any of some states of one node."""
        key = "missing", *states, name, key_of(pattern)
        if key not in self._steps:
            state = states[-1]
            self._steps[key] = Step(
                state.rules.text(name, pattern),
                "FAILS: no such row",
                partial(self._reasons, states, name, pattern),
                state.rules.schemas[name].collection.span,
                state.label,
            )
        return self._steps[key]

    def _reasons(
        self, states: Sequence[State], name: str, pattern: Pattern, near: bool = True
    ) -> Iterator[Step]:
        state = states[-1]
        kind = states[-1].rules.kind(name)
        if kind == "channel" and state.has_past and pattern[0] is OPEN:
            pattern = (state.node, *pattern[1:])
        if near:
            for row in nearest(states, name, pattern):
                yield Step(f"nearest: {state.rules.text(name, row)}")
        losses = list(islice(state.losses(name, pattern), SHOWN))
        yield from (self._loss(state.rules, name, loss) for loss in losses)
        if losses:
            return
        chances = list(state.chances(name, states))
        for matcher, when in chances:
            yield self.attempt(matcher, when, pattern)
        if kind == "input" and not state.rules.operations:
            yield Step("no client has inserted it")
        elif not chances and kind != "input":
            yield Step(_NOBODY.get(kind, f"no rule derives rows of {name}"))

    def _loss(self, rules: Rules, name: str, loss: Loss) -> Step:
        def culprits() -> Iterator[Step]:
            for state, matcher in loss.writers:
                key = (
                    state.rules.key_places(name)
                    if matcher.rule.op == "<+-"
                    else range(len(loss.row))
                )
                wanted = tuple(
                    value if place in key else OPEN for place, value in enumerate(loss.row)
                )
                derived = matcher.derive(state, matcher.matches(state, matcher.start(wanted)))
                for found in islice(
                    (derivation for derivation in derived if fits(derivation.row, wanted)), 1
                ):
                    yield self._way(Way(state, matcher, *found))

        return Step(rules.text(name, loss.row), loss.what, culprits if loss.writers else tuple)

    def attempt(
        self, matcher: Matcher, states: Sequence[State], pattern: Pattern, is_cause: bool = False
    ) -> Step:
        """Return a step that shows how far a rule gets towards `pattern`, in its best state.

        `is_cause` says that this step explains a failed call.  It then does not repeat that call.
        """
        attempts = best_attempts(matcher, states, pattern)
        if not attempts:
            return _rule(states[-1], matcher, "its head does not match", tuple)
        best = attempts[0]
        note = "" if best.whole else "only its first matches were tried"
        more = partial(self._attempt, matcher, attempts, pattern, is_cause)
        return _rule(best.state, matcher, note, more)

    def _attempt(
        self, matcher: Matcher, attempts: Sequence[Attempt], pattern: Pattern, is_cause: bool
    ) -> Iterator[Step]:
        best = attempts[0]
        state = best.state
        if best.assumed and best.match is not None:
            yield from self._needs(state, matcher, best.assumed, best.match, "needs this")
            return
        for derived in best.derived:
            way = Way(state, matcher, *derived)
            note = "derives this" if fits(way.row, pattern) else "FAILS: derives this row instead"
            yield Step(_head_text(way), note, partial(self._matches, way))
            is_wanted = fits(way.row, pattern) and not is_cause
            if is_wanted and isinstance(state, Call) and state.verdict is not None:
                yield self.call(state)
        if best.derived and not (matcher.aggregates or matcher.head.merged):
            return
        if best.whole and not (best.derived or best.stops):
            yield Step("the head", f"FAILS: {state.failures.get(matcher.rule.name, 'no value')}")
        for number, stop in enumerate(best.stops, start=1):
            steps = partial(self._stop, matcher, attempts, stop)
            if best.derived or len(best.stops) > 1:
                yield Step("left out" if best.derived else f"attempt {number}", more=steps)
            else:
                yield from steps()
        if best.more_stops:
            yield Step("...", "more attempts fail at the same literal")

    def _needs(
        self, state: State, matcher: Matcher, places: Sequence[int], match: Match, note: str
    ) -> Iterator[Step]:
        """Yield the calls and messages that a rule waits for."""
        for atom in filter(is_positive, (matcher.rule.body[place] for place in places)):
            name = atom.collection
            pattern = matcher.pattern(state, name, atom.args, match)
            if name in state.rules.operations and note != "assumed" and OPEN not in pattern:
                step = self.call(Call(state, name, pattern))
                yield replace(step, note=f"{note} call; {step.note}")
            elif name.removesuffix(f".{ID}") not in state.rules.operations.keys() - {name}:
                what = "call" if name in state.rules.operations else "row to arrive"
                yield Step(state.rules.text(name, pattern), note + f" {what}" * (note != "assumed"))

    def _stop(self, matcher: Matcher, attempts: Sequence[Attempt], stop: Stop) -> Iterator[Step]:
        """Yield the literals that hold, and then the one that fails."""
        state = attempts[0].state
        held, place, match = stop
        literal = None if place is None else matcher.rule.body[place]
        yield from self._needs(state, matcher, attempts[0].assumed, match, "assumed")
        yield from self._literals(state, matcher, held, match, not isinstance(literal, ir.Atom))
        if literal is None:
            yield Step("a value", f"FAILS: {match[0]}")
        elif not isinstance(literal, ir.Atom):
            yield Step(with_values(state, matcher, literal, match), "FAILS")
        else:
            name = literal.collection
            there = state.read_by(literal)
            pattern = matcher.pattern(state, name, literal.args, match)
            if literal.negated:
                rows = partial(self.rows, there, name, islice(there.rows(name, pattern), SHOWN))
                yield Step(
                    f"notin({state.rules.text(name, pattern)})", "FAILS: there is a row", rows
                )
                return
            if protocol := matcher.crosses(literal):
                yield Step(
                    state.rules.text(name, pattern), f"FAILS: not from the protocol {protocol}"
                )
                return
            alike = (
                attempt.state.read_by(literal)
                for attempt in reversed(attempts)
                if attempt.state.node == state.node
                and any(
                    matcher.pattern(attempt.state, name, literal.args, other.match) == pattern
                    for other in attempt.stops
                )
            )
            yield self.missing(list(alike), name, pattern)

    # ---------------------------------------------------------------- calls

    def call(self, call: Call) -> Step:
        """Return what refuses a call, or else what it answers and writes."""
        verdict = call.verdict
        note = "succeeds" if verdict is None else verdict.text
        more = partial(self._effects if verdict is None else self._refusal, call)
        text = call.rules.text(call.name, call.args)
        return Step(text, note if call.has_past else f"now: {note}", more, at=call.label)

    def _refusal(self, call: Call) -> Iterator[Step]:
        assert call.verdict is not None
        if not call.is_due:
            yield self.missing([call], part_name(call.name, DUE), call.args)
        yield from (self._way(way, _write_text(way)) for way in call.verdict.writes[:ROWS])
        yield from (self.row(*fact) for fact in call.verdict.facts)
        for matcher in call.own:
            if matcher.rule.name in call.failures:
                yield self.attempt(
                    matcher, [call], call.rules.anything(matcher.rule.head), is_cause=True
                )

    def _effects(self, call: Call) -> Iterator[Step]:
        if (answer := part_name(call.name, ANSWER)) in call.rules.schemas:
            steps = list(self.rows(call, answer, iter(call.answers())))
            yield from steps or [self.missing([call], answer, call.rules.anything(answer))]
        for matcher in call.own:
            if matcher.rule.op == "<=":
                continue
            ways = [way for way in call.writes if way.matcher is matcher]
            yield from (self._way(way, _write_text(way)) for way in ways[:ROWS])
            if len(ways) > ROWS:
                yield Step("...", f"{len(ways) - ROWS} more writes")
            if not ways:
                step = self.attempt(matcher, [call], call.rules.anything(matcher.rule.head))
                yield replace(step, note="writes nothing")


def _rule(state: State, matcher: Matcher, note: str, more: Callable[[], Iterable[Step]]) -> Step:
    rule = matcher.rule
    return Step(written_rule(matcher), note, more, rule.span, state.label, rule.name)


def _head_text(way: Way) -> str:
    return way.state.rules.text(way.matcher.rule.head, way.row)


def _write_text(way: Way) -> str:
    return f"{'deletes' if way.matcher.rule.op == '<-' else 'writes'} {_head_text(way)}"
