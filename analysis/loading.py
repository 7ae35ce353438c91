"""Loads what `check` is given.  This file imports no analysis, so a cached report comes quickly."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.ir.externals import Externals
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.program import compile as compile_program
from bloomish.targets.load import Target, load

Checkable = Any
"""A Program class, a Cluster, an `ir.Program`, an `ir.Deployment`, a TARGET as text or loaded."""


@dataclass(frozen=True, slots=True)
class Loaded:
    """A program or deployment to analyse, and the warnings from reading it.

    `programs` pairs each program with its Python functions. These are None if only data is known;
    then the laws of the program's lattices cannot be tested.
    """

    data: ir.Program | ir.Deployment
    programs: tuple[tuple[ir.Program, Externals | None], ...]
    warnings: tuple[str, ...] = ()


def loaded(target: Checkable) -> Loaded:
    """Load a target of any kind: data, a class, a cluster, or its name."""
    if isinstance(target, ir.Program):
        return Loaded(target, ((target, None),))
    if isinstance(target, ir.Deployment):
        return Loaded(target, tuple((role.program, None) for role in target.roles))
    if isinstance(target, (str, Path)):
        target = load(str(target))
    if isinstance(target, Target):
        if target.cluster is not None:
            return _roles(target.cluster, target.warnings)
        programs = tuple((program.program, program.externals) for program in target.programs)
        return Loaded(target.programs[0].program, programs, target.warnings)
    if isinstance(target, type):
        compiled = compile_program(target)
        return Loaded(compiled.program, ((compiled.program, compiled.externals),))
    return _roles(target.compile())


def _roles(cluster: CompiledCluster, warnings: tuple[str, ...] = ()) -> Loaded:
    roles = cluster.deployment.roles
    pairs = tuple((role.program, cluster.externals[role.name]) for role in roles)
    return Loaded(cluster.deployment, pairs, (*warnings, *filter(None, map(_forgets, roles))))


def _forgets(role: ir.Role) -> str:
    """Return a warning if a replicated role has tables of the user that a failover empties."""
    program = role.program
    derived = {rule.head for rule in program.rules}
    tables = (one for one in program.collections if one.kind == "table" and one.name in derived)
    lost = ", ".join(one.name for one in tables if not (one.durable or one.inserted_by))
    return (
        f"the role {role.name} is replicated, but a failover empties its tables that are not "
        f"durable: {lost}\n  help: declare them with `durable=True`, unless the rules can do "
        "without their rows after a restart"
    ) * bool(role.members and lost)
