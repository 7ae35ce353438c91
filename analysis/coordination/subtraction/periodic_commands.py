"""Keeps the commands that inserted timers submit from piling up before a log without a majority.

A replica submits its clock, and proposes the next firing of a timer.  A receiver of deduplicated
output acknowledges it.  Each of these commands may be lost, because the next one makes up for it.
So a node submits no further one until the log takes a command again, as with the user's retries.
"""

import re
from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import replace_rules, unused_module_path
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.editing.template_instantiation import insert_rules
from bloomish.analysis.coordination.order.replicated_timers import PROPOSAL
from bloomish.analysis.coordination.subtraction.retry_suppression import with_holding_module
from bloomish.ir import rule_origins
from bloomish.ir.expression_rewriting import tuple_of
from bloomish.ir.walk import atoms_of
from bloomish.notation.cluster import CompiledCluster
from bloomish.programs.log.interface import OUTSTANDING

HOLD = "hold"
ACKNOWLEDGEMENT = ".Speech.heard"
"""Ends the label of an acknowledgement of deduplicated output."""


@plan_step("hold periodic commands")
def with_bounded_periodic_commands(
    deployed: CompiledCluster, source: CompiledCluster
) -> CompiledCluster:
    """Hold back each periodic command while its log has not taken the last one."""
    for role, written in zip(deployed.deployment.roles, source.deployment.roles, strict=True):
        paths: dict[str, str] = {}
        for rule, key in _periodic_submissions(role.program, written.program):
            log = rule.head.removesuffix(".submit")
            if log not in paths:
                paths[log] = unused_module_path(deployed, HOLD)
                deployed = with_holding_module(deployed, role.name, paths[log], [log])
            path = paths[log]
            args = (ir.Here(), tuple_of(key))
            due = replace(rule, head=f"{path}.due", args=args)
            deployed = insert_rules(deployed, role.name, (), [due], rule_origins.DELIVERY)
            not_held = ir.Atom(f"{path}.held", args, negated=True)
            holding = replace(rule, body=(*rule.body, not_held))
            deployed = replace_rules(deployed, role.name, {rule.name: [holding]})
    return deployed


def _periodic_submissions(
    program: ir.Program, written: ir.Program
) -> Iterator[tuple[ir.Rule, tuple[ir.Expr, ...]]]:
    """Yield each rule that submits such a command, with what all copies of the command share."""
    declared = {collection.name for collection in program.collections}
    timers = {
        collection.name for collection in program.collections if collection.kind == "periodic"
    }
    clocks = timers - {collection.name for collection in written.collections}
    own = {rule.name for rule in written.rules}
    for rule in program.rules:
        log, _, box = rule.head.rpartition(".")
        is_inserted = rule.origin == rule_origins.ORDER and rule.name not in own
        if not (is_inserted and box == "submit" and f"{log}.{OUTSTANDING}" in declared):
            continue
        if any(re.fullmatch(rf"{HOLD}\d*\.held", atom.collection) for atom in atoms_of(rule)):
            continue  # the plan of another component has held it
        match rule.args:
            case (ir.TupleExpr((ir.Const(str(label)) as first, second, *_)),):
                if label.endswith(PROPOSAL):
                    yield rule, (first, second)
                elif label in clocks or label.endswith(ACKNOWLEDGEMENT):
                    yield rule, (first,)
