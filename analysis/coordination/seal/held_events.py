"""Lets an event that has waited for a seal fire once.

The seal keeps a checkout in a table.  So once its cart is complete, the checkout's rule derives its
rows in every tick, also after a restart.  That does no harm if the rows only merge into tables, or
are only shown.  Otherwise the rule is split, and each result passes in one tick:

    due(checkout, cart, result) <= <the rule's body>
    fires(row) <= due(row) & notin(fired(row))
    fired(row) <+ due(row)
    <the rule's head>(result) <= fires(_, _, result)

`fired` is durable, so its row and the result's effects are in one commit.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.attempt.plan_in_progress import (
    LOSSES,
    AnalysedDeployment,
    PlanAttempt,
    analyse_deployment,
)
from bloomish.analysis.coordination.editing.program_editing import (
    replace_rules,
    role_of,
    unused_module_path,
)
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.editing.template_instantiation import (
    insert_rules,
    instantiate_template,
    unused_variables,
)
from bloomish.analysis.coordination.seal.mechanism import Seal
from bloomish.analysis.coordination.seal.seal_rewriting import ORIGIN
from bloomish.analysis.coordination.templates.seal import Once
from bloomish.analysis.dependency_graph_queries import RuleNode
from bloomish.ir.variable_binding import is_positive
from bloomish.notation.cluster import CompiledCluster


def rules_that_would_fire_again(attempt: PlanAttempt) -> list[tuple[Seal, RuleNode]]:
    """Return the rules to split.  `fired` cannot hold a lattice value, so its rule is left out."""
    return [
        (seal, unit)
        for seal in attempt.insertions_of(Seal)
        for unit in seal.repeating_rules(attempt)
        if not attempt.result.inference.system.nodes[unit.head].lattices
    ]


def with_single_firings(attempt: PlanAttempt) -> PlanAttempt:
    """Split these rules.  If a split loses a proof at its role, the rule stays, and the plan warns.

    No order could win that proof back, because it cannot take the rows of a seal.
    """
    contracts = attempt.result.inference.known.contracts
    for seal, unit in rules_that_would_fire_again(attempt):
        names = (
            use.atom.collection
            for use in unit.positives
            if use.node in contracts.by_complete or use.atom.collection in seal.held
        )
        causes = tuple(dict.fromkeys(names))
        before = attempt.result
        split = _fire_once(before.deployed, role=unit.role, rule=unit.rule.name, causes=causes)
        after = analyse_deployment(split)
        if _flagged_rules(after, unit.role) <= _flagged_rules(before, unit.role):
            attempt.result = after
    return attempt


def _flagged_rules(result: AnalysedDeployment, role: str) -> set[str]:
    points = result.report.unguarded
    return {point.rule for point in points if point.role == role and point.kind not in LOSSES}


@plan_step("fire once")
def _fire_once(
    deployed: CompiledCluster, *, role: str, rule: str, causes: tuple[str, ...]
) -> CompiledCluster:
    """Split a rule.  The rows of `causes` tell apart two firings that have equal results."""
    program = role_of(deployed, role).program
    declared = {collection.name: collection for collection in program.collections}
    old = next(one for one in program.rules if one.name == rule)
    unused = unused_variables(old, "cause")
    body: list[ir.Literal] = []
    cause: list[ir.Expr] = []
    types: list[ir.Type] = []
    for literal in old.body:
        if is_positive(literal) and literal.collection in causes:
            args = tuple(next(unused) if arg == ir.Wild() else arg for arg in literal.args)
            literal = replace(literal, args=args)
            for arg, column in zip(args, declared[literal.collection].columns, strict=True):
                if not (arg in cause or isinstance(column.type, ir.Lattice)):
                    cause.append(arg)
                    types.append(column.type)
        body.append(literal)
    types += (column.type for column in declared[old.head].columns)
    columns = tuple(ir.Column(f"c{at}", type_) for at, type_ in enumerate(types))
    path = unused_module_path(deployed, f"once_{rule.replace('.', '_')}")
    once = instantiate_template(Once, path, {}, {"row": columns})
    due = replace(old, head=f"{path}.due", op="<=", args=(*cause, *old.args), body=tuple(body))
    result = tuple(ir.Var(column.name) for column in columns[len(cause) :])
    fires = ir.Atom(f"{path}.fires", (*[ir.Wild()] * len(cause), *result))
    deployed = replace_rules(deployed, role, {rule: [replace(old, args=result, body=(fires,))]})
    return insert_rules(deployed, role, once.collections, [due, *once.rules], ORIGIN)
