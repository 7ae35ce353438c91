"""Loads what `check` is given.  This file imports no analysis, so a cached report comes quickly."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import chain
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic, is_ignored
from bloomish.ir.python_references import Externals
from bloomish.notation.cluster import Cluster, CompiledCluster
from bloomish.notation.lint import warnings_by_program
from bloomish.notation.program import compile as compile_program
from bloomish.targets.program_loading import Target, load

Checkable = Any
"""A Program class, a Cluster, an `ir.Program`, an `ir.Deployment`, a TARGET as text or loaded."""


@dataclass(frozen=True, slots=True)
class LoadedTarget:
    """A program or deployment to analyse, and the warnings from reading it.

    `programs` pairs each program with its Python functions. These are None if only data is known;
    then the laws of the program's lattices cannot be tested. `diagnostics` has the warnings about
    Python classes, by the name of their program.
    """

    data: ir.Program | ir.Deployment
    programs: tuple[tuple[ir.Program, Externals | None], ...]
    warnings: tuple[str, ...] = ()
    diagnostics: Mapping[str, tuple[Diagnostic, ...]] = field(default_factory=dict, compare=False)

    @property
    def all_diagnostics(self) -> tuple[Diagnostic, ...]:
        """The warnings about all classes.  Those about a shared base class are there once."""
        return tuple(dict.fromkeys(chain(*self.diagnostics.values())))


def load_for_analysis(target: Checkable) -> LoadedTarget:
    """Load a target of any kind: data, a class, a cluster, or its name."""
    if isinstance(target, ir.Program):
        return LoadedTarget(target, ((target, None),))
    if isinstance(target, ir.Deployment):
        return LoadedTarget(target, tuple((role.program, None) for role in target.roles))
    if isinstance(target, (str, Path)):
        target = load(str(target))
    if isinstance(target, Target):
        if target.cluster is not None:
            return replace(
                _load_cluster_roles(target.cluster, target.warnings), diagnostics=target.diagnostics
            )
        programs = tuple((program.program, program.externals) for program in target.programs)
        return LoadedTarget(
            target.programs[0].program, programs, target.warnings, target.diagnostics
        )
    if isinstance(target, type):
        compiled = compile_program(target)
        pair = (compiled.program, compiled.externals)
        return LoadedTarget(compiled.program, (pair,), diagnostics=warnings_by_program([target]))
    roles = target.roles.values() if isinstance(target, Cluster) else ()
    diagnostics = warnings_by_program(role.program for role in roles)
    return replace(_load_cluster_roles(target.compile()), diagnostics=diagnostics)


def _load_cluster_roles(cluster: CompiledCluster, warnings: tuple[str, ...] = ()) -> LoadedTarget:
    roles = cluster.deployment.roles
    pairs = tuple((role.program, cluster.externals[role.name]) for role in roles)
    return LoadedTarget(
        cluster.deployment, pairs, (*warnings, *filter(None, map(_failover_loss_warning, roles)))
    )


def _failover_loss_warning(role: ir.Role) -> str:
    """Return a warning if a replicated role has tables of the user that a failover empties."""
    program = role.program
    derived = {rule.head for rule in program.rules}
    tables = (
        collection
        for collection in program.collections
        if collection.kind == "table" and collection.name in derived
    )
    lost = [
        table
        for table in tables
        if role.members and not (table.durable or table.inserted_by)
        if not is_ignored("lost-at-failover", table.span)
    ]
    # The user can put no comment into a module of the library, so the class may have it.
    if not lost or is_ignored("lost-at-failover", program.span):
        return ""
    span = lost[0].span if lost[0].span.file == program.span.file else program.span
    return Diagnostic(
        "lost-at-failover",
        span,
        f"the role {role.name} is replicated, but a failover empties its tables that are not "
        f"durable: {', '.join(table.name for table in lost)}",
        "declare them with `durable=True`, unless the rules can do without their rows after a "
        "restart",
    )
