"""Let a log wait until a command has taken full effect, if that takes several ticks.

Without it, a replica that applies the next command at once would see another state than one that
pauses in between: see `properties/pace.py`.  Programs whose commands are complete in the next tick
do not need it, and do not pay for it.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.splice import role_of, with_role
from bloomish.analysis.coordination.template import filled, insert
from bloomish.analysis.coordination.templates import log as templates
from bloomish.analysis.graph import Unit
from bloomish.analysis.inference import Inference
from bloomish.analysis.logic.clauses import PICKING
from bloomish.notation.cluster import CompiledCluster


def settled(
    deployed: CompiledCluster,
    after: Inference,
    role: str,
    paths: Sequence[str],
    origin: str,
    flagged: bool = False,
    proved: bool = False,
) -> CompiledCluster:
    """Return the deployment with logs that wait for the rules of a role, if they have to.

    With `flagged`, rules of the role are still flagged, which the wait may settle.  Nothing
    changes if some rule may go on for ever.  Then its log would never deliver again.

    A log that is inserted for a missing proof, which `proved` says, waits in more cases.
    """
    pace, system = after.known.pace, after.system
    rules = pace.goes_on(role)
    late = flagged and (proved or bool(rules))
    late |= any(system.units[id].role == role for id in pace.late)
    if not late or any(_may_not_end(after, unit, PICKING if proved else ()) for unit in rules):
        return deployed
    for path in paths:
        deployed = _waiting(deployed, rules, role, path, origin)
    return deployed


def _may_not_end(after: Inference, unit: Unit, picking: Container[str]) -> bool:
    """Return whether a rule may change the state again and again without any message.

    A cycle that only moves rows comes to rest, but one that computes new values may not.  The
    aggregates in `picking` only move a value.
    """
    system = after.system
    if not system.nodes[unit.head].persisted:
        return not after.known.pace.is_prompted(unit)
    args = (
        a.value if isinstance(a, ir.Aggregate) and a.name in picking else a for a in unit.rule.args
    )
    computes = any(not isinstance(arg, (ir.Var, ir.Const)) for arg in args)
    return computes and any(system.recursive(unit, use) for use in unit.positives)


def _waiting(
    deployed: CompiledCluster, rules: Sequence[Unit], role: str, path: str, origin: str
) -> CompiledCluster:
    """Let one log wait for these rules."""
    program = role_of(deployed, role).program
    declared = {c.name: c for c in program.collections}
    parts = [filled(templates.Settled, path, {})]
    if f"{path}.installed" in declared:
        parts.append(filled(templates.SettledImage, path, {}))
    own: list[ir.Rule] = []
    for number, unit in enumerate(rules, 1):
        head = declared[unit.rule.head]
        if head.kind != "table":
            parts.append(
                filled(templates.Passing, path, {"passing": head.name}, {"row": head.columns})
            )
            continue
        template = templates.Removing if unit.op == "<-" else templates.Adding
        following = f"{path}.next_{number}"
        names = {"next": following, "state": head.name}
        parts.append(filled(template, path, names, {"row": head.columns}))
        own.append(replace(unit.rule, head=following, op="<="))
        if unit.op == "<+" and any(isinstance(c.type, ir.Lattice) for c in head.columns):
            row = tuple(ir.Var(column.name) for column in head.columns)
            own.append(
                replace(
                    unit.rule, head=following, op="<=", args=row, body=(ir.Atom(head.name, row),)
                )
            )
    deployed = insert(
        deployed,
        role,
        [collection for part in parts for collection in part.collections],
        [*(rule for part in parts for rule in part.rules), *own],
        origin,
    )
    program = role_of(deployed, role).program
    first = ir.Facts(f"{path}.phase", ((0, 2),))
    return with_role(
        deployed,
        role,
        replace(program, facts=(*program.facts, first)),
        deployed.externals[role],
    )
