"""Leaves out the collections that a program keeps only to test its properties: `ghost(...)`.

A ghost may read everything, but nothing except other ghosts may read it.  So the other collections
have the same rows with and without the ghosts, and their verdicts hold for the whole program.

A key conflict in a ghost would reject an arriving row for all collections.  So if a ghost can have
a conflict, all ghosts stay.
"""

from dataclasses import replace
from operator import or_
from typing import overload

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.walk import walk_expressions


@overload
def without_ghosts(target: ir.Program) -> ir.Program: ...
@overload
def without_ghosts(target: ir.Deployment) -> ir.Deployment: ...
def without_ghosts(target: ir.Program | ir.Deployment) -> ir.Program | ir.Deployment:
    """Return a target without its ghosts; raise BloomishError if anything else depends on one."""
    programs = (
        [target] if isinstance(target, ir.Program) else [role.program for role in target.roles]
    )
    if not any(map(ghost_names, programs)):
        return target
    wires = {
        collection.wire or collection.name
        for program in programs
        for collection in program.collections
        if collection.kind == "channel" and collection.name in ghost_names(program)
    }
    bare = [_program_without_ghosts(program, wires) for program in programs]
    if any(
        _can_have_key_conflict(collection)
        for program, rest in zip(programs, bare, strict=True)
        for collection in {*program.collections}.difference(rest.collections)
    ):
        return target
    if isinstance(target, ir.Program):
        return bare[0]
    roles = (
        replace(role, program=program) for role, program in zip(target.roles, bare, strict=True)
    )
    return replace(target, roles=tuple(roles))


def ghost_names(program: ir.Program) -> set[str]:
    """Return the collections that a program names in `ghost(...)`."""
    return {
        assumption.collection for assumption in program.assumptions if assumption.kind == "ghost"
    }


def _can_have_key_conflict(collection: ir.Collection) -> bool:
    """Return whether two rows can have one key, and differ in a column that does not merge."""
    merging = [isinstance(column.type, ir.Lattice) for column in collection.columns]
    keys = [column.key for column in collection.columns]
    return any(keys + merging) and not all(map(or_, keys, merging))


def _program_without_ghosts(program: ir.Program, wires: set[str]) -> ir.Program:
    """Return a program without its ghosts.

    A channel that is a ghost at any role is a ghost at all roles.
    """
    hidden = ghost_names(program) | {
        collection.name
        for collection in program.collections
        if collection.kind == "channel" and (collection.wire or collection.name) in wires
    }
    rules = tuple(rule for rule in program.rules if rule.head not in hidden)
    for rule in rules:
        if read := sorted(_collections_read_by(rule) & hidden):
            raise BloomishError(
                f"{rule.span.file}:{rule.span.line}: `{rule.head}` reads the ghost `{read[0]}`",
                fix=f"name `{rule.head}` in `ghost(...)`, too, or take `{read[0]}` out of it",
            )
    for collection in program.collections:
        if collection.name in hidden and collection.kind == "output":
            raise BloomishError(
                f"{program.name}: clients read the output `{collection.name}`, so it cannot be a "
                "ghost",
                fix=f"take `{collection.name}` out of `ghost(...)`, or declare it as a `scratch`",
            )
    return replace(
        program,
        collections=tuple(
            collection for collection in program.collections if collection.name not in hidden
        ),
        rules=rules,
        facts=tuple(facts for facts in program.facts if facts.collection not in hidden),
        assumptions=tuple(
            assumption for assumption in program.assumptions if assumption.collection not in hidden
        ),
    )


def _collections_read_by(rule: ir.Rule) -> set[str]:
    sizes = (part.of for part in walk_expressions(rule) if isinstance(part, ir.Size))
    atoms = (part.collection for part in rule.body if isinstance(part, ir.Atom))
    return {*atoms, *(name for name in sizes if isinstance(name, str))}
