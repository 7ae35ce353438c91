"""Loads what `check` is given.  This file imports no analysis, so a cached report comes quickly."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import chain
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.analysis.shipped_programs import is_library_file
from bloomish.checks.address_flow import AddressFlow
from bloomish.checks.chance_meetings import chance_meeting_warnings, passing_total_warnings
from bloomish.checks.early_reads import early_read_warnings
from bloomish.checks.empty_outputs import empty_output_warnings
from bloomish.checks.late_replies import late_reply_warnings
from bloomish.checks.undeliverable_messages import missing_shard_warnings, undeliverable_warnings
from bloomish.ir.diagnostics import Diagnostic, filter_ignored_warnings, is_ignored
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
    at_failover = filter(None, map(_failover_loss_warning, roles))
    of_messages = filter_ignored_warnings(_message_warnings(cluster.deployment))
    return LoadedTarget(cluster.deployment, pairs, (*warnings, *at_failover, *of_messages))


def _message_warnings(deployment: ir.Deployment) -> Iterator[Diagnostic]:
    """Yield the warnings about the user's rules whose messages cannot arrive, meet or show."""
    written = [
        (role, rule)
        for role in deployment.roles
        if role.program.service is None
        for rule in role.program.rules
        if not (rule.origin or is_library_file(rule.span.file))
    ]
    if not written:
        return
    flow = AddressFlow(deployment)
    # Roles may share a rule through a base class.  The rule is in vain only if it is so at each.
    found: dict[ir.Span, list[list[Diagnostic]]] = {}
    for role, rule in written:
        warnings = [
            *undeliverable_warnings(deployment, flow, role.name, rule),
            *missing_shard_warnings(deployment, role, rule),
            *chance_meeting_warnings(deployment, flow, role, rule),
            *passing_total_warnings(flow, role, rule),
            *late_reply_warnings(deployment, flow, role, rule),
            *early_read_warnings(role.program, [rule]),
        ]
        found.setdefault(rule.span, []).append(warnings)
    for by_role in filter(all, found.values()):
        yield from by_role[0]
    if not any(map(all, found.values())) and not any(
        role.program.service for role in deployment.roles
    ):
        empty = empty_output_warnings(deployment, flow)
        yield from (warning for warning in empty if not is_library_file(warning.span.file))


def _failover_loss_warning(role: ir.Role) -> str:
    """Return a warning if a replicated role has tables of the user that a failover empties."""
    program = role.program
    derived = {rule.head for rule in program.rules}
    derived -= {
        name for line in program.intents if line.kind == "forgets" for name in line.collections
    }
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
        f"the role {role.name} is replicated. If it runs as written, a failover empties its tables "
        f"that are not durable: {', '.join(table.name for table in lost)}",
        "declare them with `durable=True`, as a plan does. If the rules can do without their rows "
        'after a restart, write `assume("forgets", ...)`',
    )
