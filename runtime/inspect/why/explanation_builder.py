"""Turns derivations, and the attempts that fail, into steps."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice

from bloomish import ir
from bloomish.ir.service_structure import ANSWER, DUE, ID, part_name
from bloomish.ir.variable_binding import is_positive
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.why.backward_matching import (
    FailedMatch,
    Match,
    RuleMatcher,
    SourceRules,
)
from bloomish.runtime.inspect.why.call_dry_run import CallState
from bloomish.runtime.inspect.why.derivations import (
    DerivationSearch,
    NodeFact,
    RowDerivation,
    deciding_match,
    previous_value,
    row_as_fact,
)
from bloomish.runtime.inspect.why.explanation_tree import ExplanationNode
from bloomish.runtime.inspect.why.node_state import DerivableState, LostRow
from bloomish.runtime.inspect.why.row_patterns import (
    OPEN,
    Pattern,
    matches_pattern,
    pattern_key,
    project_pattern,
)
from bloomish.runtime.inspect.why.rule_formatting import format_rule, format_with_values
from bloomish.runtime.inspect.why.why_not_analysis import (
    SHOWN,
    DerivationAttempt,
    furthest_derivation_attempts,
    nearest_rows,
)

ROWS = 10
"""How many rows of a pattern, parts of a lattice value, or writes of a rule are explained."""
_NOBODY = {"channel": "it has not arrived", "periodic": "the timer has not fired"}


class RowExplainer:
    """Builds the steps of explanations.  Each row has one step, so it is explained only once."""

    def __init__(self) -> None:
        self._ways = DerivationSearch()
        self._steps: dict[Hashable, ExplanationNode] = {}

    # ---------------------------------------------------------------- why

    def explain_row(self, state: DerivableState, name: str, row: Row) -> ExplanationNode:
        """Return why a row is there."""
        fact = row_as_fact(state, name, row)
        if fact.key not in self._steps:
            step = self._steps[fact.key] = ExplanationNode(
                state.rules.format_row(name, row), at=fact.state.label
            )
            if self._ways.explain_fact(fact) or previous_value(fact):
                step.more = partial(self._explain_fact, fact)
            else:
                key = project_pattern(row, state.rules.key_column_positions(name))
                wanted = key if state.rules.schemas[name].merged else row
                stated = [
                    span
                    for stated_row, span in fact.state.stated_facts(name)
                    if matches_pattern(stated_row, wanted)
                ]
                step.note = "a fact" if stated else fact.state.describe_origin(name, row)
                declared = state.rules.schemas[name].collection
                step.span = stated[0] if stated else declared.span
        return self._steps[fact.key]

    def explain_rows(
        self, state: DerivableState, name: str, rows: Iterator[Row]
    ) -> Iterator[ExplanationNode]:
        """Yield an explanation for each of the first `ROWS` rows."""
        yield from (self.explain_row(state, name, row) for row in islice(rows, ROWS))
        if next(rows, None) is not None:
            yield ExplanationNode("...", "more rows")

    def _explain_fact(self, fact: NodeFact) -> Iterator[ExplanationNode]:
        ways = self._ways.explain_fact(fact)
        old = previous_value(fact)
        counts = fact.name in fact.state.rules.counters
        for way in ways[:ROWS]:
            note = f"merges {_head_text(way)}" if way.row != fact.row else ""
            yield self._explain_derivation(way, f"adds {way.row[-1]}" if counts else note)
        if len(ways) > ROWS:
            yield ExplanationNode("...", "more parts")
        if old is not None and not ways and (fetched := fact.state.fetch_note(fact.name)):
            yield ExplanationNode("its other parts", fetched)
        if old is not None and (counts or all(way.row != fact.row for way in ways)):
            yield ExplanationNode("the value before", more=lambda: [self.explain_row(*old)])

    def _explain_derivation(self, way: RowDerivation, note: str = "") -> ExplanationNode:
        if way.matcher.aggregates:
            count = len(way.matches)
            over = (
                f"over {'' if way.is_complete else 'more than '}{count} match{'es' * (count != 1)}"
            )
            note = f"{note}; {over}" if note else over
        return _rule_step(way.state, way.matcher, note, partial(self._explain_matches, way))

    def _explain_matches(self, way: RowDerivation) -> Iterator[ExplanationNode]:
        state, matcher, _, matches, is_complete = way
        everything = range(len(matcher.rule.body))
        if len(matches) == 1:
            yield from self._explain_literals(state, matcher, everything, matches[0])
            return
        winner = deciding_match(way)
        shown = matches[:SHOWN] if winner is None else [winner]
        for number, match in enumerate(shown, start=1):
            title = f"match {number}" if winner is None else "the match that decides"
            yield ExplanationNode(
                title, more=partial(self._explain_literals, state, matcher, everything, match)
            )
        if winner is None and len(matches) > SHOWN:
            yield ExplanationNode(
                "...", f"{len(matches) - SHOWN} more matches" if is_complete else "more matches"
            )

    def _explain_literals(
        self,
        state: DerivableState,
        matcher: RuleMatcher,
        places: Sequence[int],
        match: Match,
        deep: bool = True,
    ) -> Iterator[ExplanationNode]:
        """Yield a step for each literal at `places`.  With `deep`, the steps explain their rows."""
        for place in sorted(places):
            literal = matcher.rule.body[place]
            if not isinstance(literal, ir.Atom):
                yield ExplanationNode(format_with_values(state, matcher, literal, match))
                continue
            name = literal.collection
            there = state.state_read_by(literal)
            if name in state.rules.operations and not literal.args:
                continue  # the user has not written this literal
            if literal.negated:
                pattern = matcher.row_pattern(state, name, literal.args, match)
                step = ExplanationNode(f"notin({state.rules.format_row(name, pattern)})")
                if (
                    deep
                    and state.rules.kind(name) == "scratch"
                    and not matcher.foreign_protocol_of_atom(literal)
                ):
                    step.more = partial(
                        self._explain_missing_row, [there], name, pattern, near=False
                    )
                yield step
            elif deep and (protocol := matcher.foreign_protocol_of_atom(literal)):
                row = matcher.matched_row(place, match)
                handed = partial(self._explain_submitted_command, there, row)
                yield ExplanationNode(
                    state.rules.format_row(name, row), f"from the protocol {protocol}", handed
                )
            elif deep:
                yield self.explain_row(there, name, matcher.matched_row(place, match))
            else:
                yield ExplanationNode(
                    state.rules.format_row(name, matcher.matched_row(place, match))
                )

    def _explain_submitted_command(
        self, state: DerivableState, row: Row
    ) -> Iterator[ExplanationNode]:
        yield from (self.explain_row(*found) for found in islice(state.submitted_commands(row), 1))

    # ---------------------------------------------------------------- why not

    def explain_missing(
        self, states: Sequence[DerivableState], name: str, pattern: Pattern
    ) -> ExplanationNode:
        """Return why no row matches a pattern, in any of some states of one node."""
        key = "missing", *states, name, pattern_key(pattern)
        if key not in self._steps:
            state = states[-1]
            self._steps[key] = ExplanationNode(
                state.rules.format_row(name, pattern),
                "FAILS: no such row",
                partial(self._explain_missing_row, states, name, pattern),
                state.rules.schemas[name].collection.span,
                state.label,
            )
        return self._steps[key]

    def _explain_missing_row(
        self, states: Sequence[DerivableState], name: str, pattern: Pattern, near: bool = True
    ) -> Iterator[ExplanationNode]:
        state = states[-1]
        kind = states[-1].rules.kind(name)
        if kind == "channel" and state.has_past and pattern[0] is OPEN:
            pattern = (state.node, *pattern[1:])
        if near:
            for row in nearest_rows(states, name, pattern):
                yield ExplanationNode(f"nearest: {state.rules.format_row(name, row)}")
        losses = list(islice(state.lost_rows(name, pattern), SHOWN))
        yield from (self._explain_loss(state.rules, name, loss) for loss in losses)
        if losses:
            return
        chances = list(state.candidate_writers(name, states))
        for matcher, when in chances:
            yield self.explain_attempt(matcher, when, pattern)
        if kind == "input" and not state.rules.operations:
            yield ExplanationNode("no client has inserted it")
        elif not chances and kind != "input":
            yield ExplanationNode(_NOBODY.get(kind, f"no rule derives rows of {name}"))

    def _explain_loss(self, rules: SourceRules, name: str, loss: LostRow) -> ExplanationNode:
        def culprits() -> Iterator[ExplanationNode]:
            for state, matcher in loss.writers:
                key = (
                    state.rules.key_column_positions(name)
                    if matcher.rule.op == "<+-"
                    else range(len(loss.row))
                )
                wanted = tuple(
                    value if place in key else OPEN for place, value in enumerate(loss.row)
                )
                derived = matcher.derive_rows(
                    state, matcher.extend_matches(state, matcher.bind_head(wanted))
                )
                for found in islice(
                    (
                        derivation
                        for derivation in derived
                        if matches_pattern(derivation.row, wanted)
                    ),
                    1,
                ):
                    yield self._explain_derivation(RowDerivation(state, matcher, *found))

        return ExplanationNode(
            rules.format_row(name, loss.row), loss.what, culprits if loss.writers else tuple
        )

    def explain_attempt(
        self,
        matcher: RuleMatcher,
        states: Sequence[DerivableState],
        pattern: Pattern,
        is_cause: bool = False,
    ) -> ExplanationNode:
        """Return a step that shows how far a rule gets towards `pattern`, in its best state.

        `is_cause` says that this step explains a failed call.  It then does not repeat that call.
        """
        attempts = furthest_derivation_attempts(matcher, states, pattern)
        if not attempts:
            return _rule_step(states[-1], matcher, "its head does not match", tuple)
        best = attempts[0]
        note = "" if best.is_complete else "only its first matches were tried"
        more = partial(self._attempt_steps, matcher, attempts, pattern, is_cause)
        return _rule_step(best.state, matcher, note, more)

    def _attempt_steps(
        self,
        matcher: RuleMatcher,
        attempts: Sequence[DerivationAttempt],
        pattern: Pattern,
        is_cause: bool,
    ) -> Iterator[ExplanationNode]:
        best = attempts[0]
        state = best.state
        if best.assumed and best.match is not None:
            yield from self._awaited_events(state, matcher, best.assumed, best.match, "needs this")
            return
        for derived in best.derived:
            way = RowDerivation(state, matcher, *derived)
            note = (
                "derives this"
                if matches_pattern(way.row, pattern)
                else "FAILS: derives this row instead"
            )
            yield ExplanationNode(_head_text(way), note, partial(self._explain_matches, way))
            is_wanted = matches_pattern(way.row, pattern) and not is_cause
            if is_wanted and isinstance(state, CallState) and state.failure_reason is not None:
                yield self.explain_call(state)
        if best.derived and not (matcher.aggregates or matcher.head.merged):
            return
        if best.is_complete and not (best.derived or best.stops):
            yield ExplanationNode(
                "the head", f"FAILS: {state.failures.get(matcher.rule.name, 'no value')}"
            )
        for number, stop in enumerate(best.stops, start=1):
            steps = partial(self._explain_failed_literal, matcher, attempts, stop)
            if best.derived or len(best.stops) > 1:
                yield ExplanationNode(
                    "left out" if best.derived else f"attempt {number}", more=steps
                )
            else:
                yield from steps()
        if best.more_stops:
            yield ExplanationNode("...", "more attempts fail at the same literal")

    def _awaited_events(
        self,
        state: DerivableState,
        matcher: RuleMatcher,
        places: Sequence[int],
        match: Match,
        note: str,
    ) -> Iterator[ExplanationNode]:
        """Yield the calls and messages that a rule waits for."""
        for atom in filter(is_positive, (matcher.rule.body[place] for place in places)):
            name = atom.collection
            pattern = matcher.row_pattern(state, name, atom.args, match)
            if name in state.rules.operations and note != "assumed" and OPEN not in pattern:
                step = self.explain_call(CallState(state, name, pattern))
                yield replace(step, note=f"{note} call; {step.note}")
            elif name.removesuffix(f".{ID}") not in state.rules.operations.keys() - {name}:
                what = "call" if name in state.rules.operations else "row to arrive"
                yield ExplanationNode(
                    state.rules.format_row(name, pattern), note + f" {what}" * (note != "assumed")
                )

    def _explain_failed_literal(
        self, matcher: RuleMatcher, attempts: Sequence[DerivationAttempt], stop: FailedMatch
    ) -> Iterator[ExplanationNode]:
        """Yield the literals that hold, and then the one that fails."""
        state = attempts[0].state
        held, place, match = stop
        literal = None if place is None else matcher.rule.body[place]
        yield from self._awaited_events(state, matcher, attempts[0].assumed, match, "assumed")
        yield from self._explain_literals(
            state, matcher, held, match, not isinstance(literal, ir.Atom)
        )
        if literal is None:
            yield ExplanationNode("a value", f"FAILS: {match[0]}")
        elif not isinstance(literal, ir.Atom):
            yield ExplanationNode(format_with_values(state, matcher, literal, match), "FAILS")
        else:
            name = literal.collection
            there = state.state_read_by(literal)
            pattern = matcher.row_pattern(state, name, literal.args, match)
            if literal.negated:
                rows = partial(
                    self.explain_rows, there, name, islice(there.rows(name, pattern), SHOWN)
                )
                yield ExplanationNode(
                    f"notin({state.rules.format_row(name, pattern)})", "FAILS: there is a row", rows
                )
                return
            if protocol := matcher.foreign_protocol_of_atom(literal):
                yield ExplanationNode(
                    state.rules.format_row(name, pattern),
                    f"FAILS: not from the protocol {protocol}",
                )
                return
            alike = (
                attempt.state.state_read_by(literal)
                for attempt in reversed(attempts)
                if attempt.state.node == state.node
                and any(
                    matcher.row_pattern(attempt.state, name, literal.args, other.match) == pattern
                    for other in attempt.stops
                )
            )
            yield self.explain_missing(list(alike), name, pattern)

    # ---------------------------------------------------------------- calls

    def explain_call(self, call: CallState) -> ExplanationNode:
        """Return what refuses a call, or else what it answers and writes."""
        verdict = call.failure_reason
        note = "succeeds" if verdict is None else verdict.text
        more = partial(self._explain_effects if verdict is None else self._explain_refusal, call)
        text = call.rules.format_row(call.name, call.args)
        return ExplanationNode(text, note if call.has_past else f"now: {note}", more, at=call.label)

    def _explain_refusal(self, call: CallState) -> Iterator[ExplanationNode]:
        assert call.failure_reason is not None
        if not call.is_due:
            yield self.explain_missing([call], part_name(call.name, DUE), call.args)
        yield from (
            self._explain_derivation(way, _write_text(way))
            for way in call.failure_reason.writes[:ROWS]
        )
        yield from (self.explain_row(*fact) for fact in call.failure_reason.facts)
        for matcher in call.own:
            if matcher.rule.name in call.failures:
                yield self.explain_attempt(
                    matcher, [call], call.rules.wildcard_pattern(matcher.rule.head), is_cause=True
                )

    def _explain_effects(self, call: CallState) -> Iterator[ExplanationNode]:
        if (answer := part_name(call.name, ANSWER)) in call.rules.schemas:
            steps = list(self.explain_rows(call, answer, iter(call.answer_rows())))
            yield from steps or [
                self.explain_missing([call], answer, call.rules.wildcard_pattern(answer))
            ]
        for matcher in call.own:
            if matcher.rule.op == "<=":
                continue
            ways = [way for way in call.writes if way.matcher is matcher]
            yield from (self._explain_derivation(way, _write_text(way)) for way in ways[:ROWS])
            if len(ways) > ROWS:
                yield ExplanationNode("...", f"{len(ways) - ROWS} more writes")
            if not ways:
                step = self.explain_attempt(
                    matcher, [call], call.rules.wildcard_pattern(matcher.rule.head)
                )
                yield replace(step, note="writes nothing")


def _rule_step(
    state: DerivableState,
    matcher: RuleMatcher,
    note: str,
    more: Callable[[], Iterable[ExplanationNode]],
) -> ExplanationNode:
    rule = matcher.rule
    return ExplanationNode(format_rule(matcher), note, more, rule.span, state.label, rule.name)


def _head_text(way: RowDerivation) -> str:
    return way.state.rules.format_row(way.matcher.rule.head, way.row)


def _write_text(way: RowDerivation) -> str:
    return f"{'deletes' if way.matcher.rule.op == '<-' else 'writes'} {_head_text(way)}"
