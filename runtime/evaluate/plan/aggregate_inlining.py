"""Lets an aggregate over the state after a call read its matches where they come from.

The compiler of services states these matches as a scratch with several rules: see
`analysis/services/compiler/aggregate_deltas.py`.  The first rule has the stored matches that stay,
and the others have the new matches.  The engine never fills that scratch.  It runs the aggregate
over the body of each rule instead.

If the stored matches have totals, the engine does not even run the first body.  It takes the state
of a group, adds the new matches, and removes those that the call ends: see
`maintenance/maintained_totals.rs`.

An invariant on a balance needs the sum as it will be after the call's writes.  The engine takes the
maintained state of the aggregate group, adds the matches that the call brings, and removes those
that the call ends.  It reads the result, and then takes these changes back, because the call may
still be refused.  The sums in that state are exact, so floats and Decimals give the same results as
adding up the whole group.  If the result would fail, as by an overflow, the engine reads the group,
and reports that failure.
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import takewhile

from bloomish import ir
from bloomish.ir.service_structure import is_aggregate_match_collection
from bloomish.runtime.evaluate.plan.plan_types import RelationPlan, RelationRule


def inline_match_scratches(
    rules: Sequence[RelationRule], relations: Sequence[RelationPlan]
) -> list[RelationRule]:
    """Return the rules, with each scratch of matches merged into the aggregate that reads it."""
    feeding: dict[int, list[RelationRule]] = {}
    for rule in rules:
        if is_aggregate_match_collection(relations[rule.head].name):
            feeding.setdefault(rule.head, []).append(rule)

    def merged(rule: RelationRule) -> RelationRule:
        if rule.grouping is None or not rule.body or rule.body[0][1] not in feeding:
            return rule
        staying, *others = (_inline_body(rule, feeder) for feeder in feeding[rule.body[0][1]])
        return replace(staying, name=rule.name, more=tuple(others))

    return [merged(rule) for rule in rules if rule.head not in feeding]


def _inline_body(rule: RelationRule, other: RelationRule) -> RelationRule:
    assert rule.source is not None and other.source is not None
    source = replace(other.source, head=rule.source.head, args=rule.source.args)
    return replace(rule, name=other.name, body=other.body, types=other.types, source=source)


def before_the_call(rule: RelationRule) -> tuple[RelationRule, list[RelationRule]]:
    """Return the aggregate over all stored matches, and rules for those that the call ends.

    Each ended match belongs to one of these rules.
    """
    if rule.more is None or rule.source is None:
        return rule, []
    spared = [
        *takewhile(
            lambda literal: isinstance(literal, ir.Atom) and literal.negated, rule.source.body
        )
    ]
    tests = [
        (literal, read)
        for literal, read in rule.body
        if isinstance(literal, ir.Atom) and literal in spared
    ]
    inlined = replace(
        rule,
        body=tuple(body_entry for body_entry in rule.body if body_entry not in tests),
        more=None,
    )
    ended = [
        replace(inlined, body=((replace(atom, negated=False), read), *tests[:place], *inlined.body))
        for place, (atom, read) in enumerate(tests)
    ]
    return inlined, ended
