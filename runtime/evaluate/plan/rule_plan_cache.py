"""Plans a rule only once in a process, although many programs have it.

Of the 1,200 rules of a service, about 1,000 belong to protocols.  So two services, two versions or
two groups differ in few rules.  A *key* has everything that the plan of a rule depends on.
"""

from collections.abc import Hashable, Mapping, Sequence
from functools import lru_cache

from bloomish import ir
from bloomish.ir.json import stored_text
from bloomish.ir.memoization import RULES, once_per_rule
from bloomish.ir.walk import walk_expressions
from bloomish.runtime.evaluate.plan.expression_encoding import qualified_name
from bloomish.runtime.evaluate.plan.plan_types import (
    NO_RELATION,
    RelationPlan,
    RelationRule,
    RulePlan,
)
from bloomish.runtime.evaluate.plan.python_callbacks import CallbackTable
from bloomish.runtime.evaluate.plan.rule_linking import link_rule
from bloomish.runtime.evaluate.plan.rule_planning import UnlinkedRule, plan_rule
from bloomish.runtime.evaluate.plan.rule_planning_context import PlannedRule


class RulePlans:
    """Returns the plans of the rules of one program, once all its relations are declared."""

    def __init__(
        self, program: ir.Program, relations: Sequence[RelationPlan], callbacks: CallbackTable
    ) -> None:
        self._relations = relations
        self._callbacks = callbacks
        # A plan holds the bottom values of the user's lattices, and no key covers them.
        self._is_shared = not program.lattices
        self._collections = {one.name: stored_text(one) for one in program.collections}
        self._shapes = {
            number: (one.arity, one.key, one.kind, one.ephemeral, bool(one.merges))
            + (number in callbacks.untyped,)
            for number, one in enumerate(relations)
        }
        functions = callbacks.expressions.externals.functions
        self._meanings: Mapping[Hashable, Hashable] = {
            **{
                (ir.Call, one.name): (stored_text(one), qualified_name(functions[one.name]))
                for one in program.functions
                if one.name in functions
            },
            **{(ir.Size, name): n for name, n in callbacks.expressions.moment.rosters.items()},
        }

    def plan(
        self, rule: RelationRule, stratum: set[int], is_alone: bool, is_lenient: bool
    ) -> RulePlan:
        """Plan a rule.  For the arguments, see `PlannedRule` and `plan_rule`."""
        key = (self._key(rule, stratum), is_alone, is_lenient)
        known = known_plans(key) if self._is_shared else []
        if not known:
            callbacks = self._callbacks.without_recipes()
            planned = PlannedRule(rule, self._relations, stratum, callbacks)
            known.append(plan_rule(planned, is_alone, is_lenient))
        return link_rule(known[0], rule, self._relations, self._callbacks.recipes)

    def _key(self, rule: RelationRule, stratum: set[int]) -> Hashable:
        source = rule.source
        written = _as_rule(rule)
        numbers = [relation for _, relation in rule.body]
        reads = [
            (
                self._collections.get(literal.collection),
                self._shapes[relation],
                relation in stratum,
                numbers.index(relation),
            )
            for literal, relation in rule.body
            if relation != NO_RELATION and isinstance(literal, ir.Atom)
        ]
        return (
            stored_text(written),
            source and (stored_text(source), self._collections.get(source.head)),
            (rule.each_tick, rule.raw, rule.copy, rule.grouping, self._shapes[rule.head]),
            (*rule.types.items(), *rule.head_types),
            (*reads, *map(self._meanings.get, _names_used(written))),
        )


@lru_cache(RULES)
def known_plans(key: Hashable) -> list[UnlinkedRule]:
    """Return the list that holds the plan for a key, once this process has that plan."""
    return []


def _as_rule(rule: RelationRule) -> ir.Rule:
    """Return a rule with this name, head values and body: if possible its source.

    Parts are compared by identity, because `Const(1) == Const(1.0)`.
    """
    source = rule.source
    literals = tuple(literal for literal, _ in rule.body)
    if source and source.name == rule.name and source.args is rule.args:
        if [*map(id, literals)] == [*map(id, source.body)]:
            return source
    return ir.Rule(rule.name, "", rule.args, "<=", literals)


@once_per_rule
def _names_used(rule: ir.Rule) -> list[Hashable]:
    """Return the functions that a rule calls, and the rosters whose sizes it reads."""
    found: list[Hashable] = []
    for part in walk_expressions(rule):
        if isinstance(part, ir.Call):
            found.append((ir.Call, part.function))
        elif isinstance(part, ir.Size) and isinstance(part.of, str):
            found.append((ir.Size, part.of))
    return found
