"""Plans one rule, without a change to the plan of its program.

The rule numbers its indexes, computed columns and Python functions from 0.  So its plan also fits
another program that has this rule: see `rule_linking.py`.
"""

from typing import NamedTuple

from bloomish import ir
from bloomish.ir.service_structure import CALL_ID, TIMED
from bloomish.ir.variable_binding import is_positive
from bloomish.runtime.evaluate.plan.head_values import head_values
from bloomish.runtime.evaluate.plan.join_planning import (
    delta_steps,
    full_steps,
    has_exact_deltas,
    has_single_derivation,
    head_lookup_plan,
    shown_columns,
    twin_plan,
)
from bloomish.runtime.evaluate.plan.plan_types import ComputedColumn, DeltaPlan, RulePlan
from bloomish.runtime.evaluate.plan.python_callbacks import CallbackRecipes
from bloomish.runtime.evaluate.plan.rule_planning_context import PlannedRule


class UnlinkedRule(NamedTuple):
    """The plan of a rule, and what a program must provide for that plan."""

    plan: RulePlan
    relations: list[int]
    """The relation of each literal, in the program for which the rule was planned."""
    indexes: list[tuple[int, list[int]]]
    computed: list[tuple[int, ComputedColumn]]
    recipes: CallbackRecipes
    has_callbacks_in_body: bool


def plan_rule(planned: PlannedRule, is_alone: bool, is_lenient: bool) -> UnlinkedRule:
    """Plan the joins of a rule.  `is_alone` says that its stratum has no other rule."""
    rule = planned.rule
    args = head_values(planned)
    recipes = planned.callbacks.recipes
    in_head = recipes.count()
    full = full_steps(planned)
    head = planned.relations[rule.head]
    is_only_source = is_alone and head.kind == "view" and not head.merges and rule.grouping is None
    deltas = []
    for literal, (atom, relation) in enumerate(rule.body):
        if not isinstance(atom, ir.Atom):
            continue
        same = relation in planned.stratum
        if same and not atom.negated or not rule.each_tick:
            steps = delta_steps(planned, literal)
            twins = None if same else twin_plan(planned, literal, steps)
            key = planned.relations[relation].key
            shown = shown_columns(planned, literal, key) if is_only_source else None
            deltas.append(DeltaPlan(literal, relation, atom.negated, same, steps, twins, shown))
    bound = None
    # If a row has only one derivation, the engine need not look for another one.
    if not (rule.each_tick or (is_only_source and has_single_derivation(planned))):
        bound = head_lookup_plan(planned, _key_width(planned))
    plan = RulePlan(
        name=rule.name,
        head=rule.head,
        each_tick=rule.each_tick,
        registers=planned.registers,
        names=planned.variables_by_register(),
        args=args,
        full=full,
        deltas=deltas,
        bound=bound,
        aggregate=None,
        reads=[relation for literal, relation in rule.body if is_positive(literal)],
        copies=rule.body[0][1] if rule.copy else None,
        calls=_call_literals(planned),
        lenient=is_lenient,
        counts_changes=bound is not None and not is_lenient and has_exact_deltas(planned),
    )
    relations = [relation for _, relation in rule.body]
    return UnlinkedRule(
        plan, relations, planned.indexes, planned.computed, recipes, recipes.count() > in_head
    )


def _key_width(planned: PlannedRule) -> int:
    """Return how many leading head columns identify a row or a group."""
    rule = planned.rule
    head = planned.relations[rule.head]
    if head.merges:
        return head.key
    return head.arity if rule.grouping is None else rule.grouping.group


def _call_literals(planned: PlannedRule) -> list[int]:
    """Return the literals that say which call a match belongs to, if the rule has a time limit."""
    return [
        place
        for place, literal in enumerate(planned.literals)
        if planned.rule.name.startswith(TIMED)
        if is_positive(literal) and literal.args[0] == ir.Var(CALL_ID)
    ]
