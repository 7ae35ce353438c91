"""Applies edits: declarations and rules that are new, or replace those of the same name."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import Edit


def apply_edits(
    target: ir.Program | ir.Deployment, edits: Sequence[Edit]
) -> ir.Program | ir.Deployment:
    """Return the program or deployment with the edits.  A single program is its own role."""
    if isinstance(target, ir.Program):
        return _apply_to_program(target, edits)
    roles = (
        replace(
            role,
            program=_apply_to_program(
                role.program, (edit for edit in edits if edit.role == role.name)
            ),
        )
        for role in target.roles
    )
    return replace(target, roles=tuple(roles))


def _apply_to_program(program: ir.Program, edits: Iterable[Edit]) -> ir.Program:
    collections = {collection.name: collection for collection in program.collections}
    rules = {rule.name: rule for rule in program.rules}
    assumptions = [*program.assumptions]
    for edit in edits:
        match edit.part:
            case ir.Collection():
                collections[edit.name] = edit.part
            case ir.Rule():
                rules[edit.name] = edit.part
            case ir.Assume():
                assumptions.append(edit.part)
    return replace(
        program,
        collections=tuple(collections.values()),
        rules=tuple(rules.values()),
        assumptions=tuple(assumptions),
    )
