"""The plan of a service: the class of each operation, and the reason for it.

A plan comes from the service's lock file if there is one, and else from the prover.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from bloomish.analysis.check_progress import iterate_with_progress
from bloomish.analysis.logic.solver import solver_version
from bloomish.analysis.result_cache import cached_json
from bloomish.analysis.services.escrow_bounds import escrow_counters
from bloomish.analysis.services.plan_lock_file import (
    Decision,
    lock_file_entry,
    lock_file_path,
    lock_file_text,
    read_locked_decisions,
    service_digest,
)
from bloomish.analysis.services.stale_reads import stale_reads, stale_writes, survives_restart
from bloomish.ir.service_structure import Written, is_uncompiled_service
from bloomish.notation.elaborate import Compiled

if TYPE_CHECKING:
    from bloomish.analysis.services.coordination_freedom_prover import Obstacle, Prover

BREAKS = {
    "stable": "a call of {other} can change its outcome",
    "harmless": "it can change the outcome of {other}",
    "commuting": "it and {other} can write one key in different ways",
    "independent": "a late call of {other} can enable it",
}
"""For each condition, the words with which a report says that it does not hold."""


@dataclass(frozen=True, slots=True)
class ServicePlan:
    """The decision for each operation, timer and task.  `file` is the lock file that has them."""

    decisions: dict[str, Decision]
    file: str = ""

    @property
    def free(self) -> frozenset[str]:
        return frozenset(
            name
            for name, operation_decision in self.decisions.items()
            if operation_decision.word == "free"
        )

    @property
    def escrow(self) -> frozenset[str]:
        return frozenset(
            name
            for name, operation_decision in self.decisions.items()
            if operation_decision.word == "escrow"
        )


def free_operations(service: Compiled) -> frozenset[str]:
    """Return the operations that a replica may answer at once; see `plan_service`."""
    return plan_service(service).free


def plan_service(service: Compiled, prover: Prover | None = None) -> ServicePlan:
    """Return the plan of a service.  Raise BloomishError if its lock file is outdated."""
    if not _is_partitioned(service) and (found := read_locked_decisions(service)) is not None:
        return ServicePlan(*found)
    return proved_plan(service, prover)


def proved_plan(service: Compiled, prover: Prover | None = None) -> ServicePlan:
    """Return the plan that the prover makes, whatever a lock file says."""
    if _is_partitioned(service):
        from bloomish.analysis.services.partitioned_plan import classify_operations

        return ServicePlan(classify_operations(Written(service.program)))

    def compute_decisions() -> dict[str, Decision]:
        # Imported late: most starts need no prover.
        from bloomish.analysis.services.coordination_freedom_prover import Prover

        proving = prover or Prover(Written(service.program), remembers=True)
        return {
            name: classify_operation(proving, name)
            for name in iterate_with_progress("classing", proving.calls)
        }

    known = cached_json(f"plan {service_digest(service)} {solver_version()}", compute_decisions)
    return ServicePlan({name: Decision(*stored) for name, stored in known.items()})


def _is_partitioned(service: Compiled) -> bool:
    """Return whether the classes follow from the keys alone, so that no lock file matters."""
    return Written(service.program).service.partition is not None


def lock_files_of_services(programs: Iterable[Compiled]) -> dict[Path, str]:
    """Return the lock files of the services among some programs, including unsaved ones."""
    entries: dict[Path, dict[str, Any]] = {}
    for service in programs:
        if is_uncompiled_service(service.program) and (file := lock_file_path(service.program)):
            entry = lock_file_entry(service, plan_service(service).decisions)
            entries.setdefault(file, {})[service.program.name] = entry
    return {file: lock_file_text(services) for file, services in entries.items()}


def classify_operation(prover: Prover, name: str) -> Decision:
    """Return the class that the prover gives to an operation, a timer or a task."""
    operation = prover.written.operations[name]
    if operation.kind != "operation":
        return Decision("ordered", f"a {operation.kind} is always ordered")
    if operation.ordered:
        return Decision("ordered", "it is declared with `ordered=True`")
    for table in stale_writes(prover.written, name):
        return Decision("ordered", f"it writes {table}, which is stale")
    for _, why, _ in prover.stamps.faults(name):
        return Decision("ordered", why)
    if prover.never_succeeds(name):
        return Decision("ordered", "no call of it can succeed; look at its `refuse` rules")
    if lowered := ", ".join(prover.lowered_counters(name, escrow_counters(prover.written))):
        for obstacle in prover.with_escrow().obstacles(name):
            return Decision("ordered", obstacle_text(obstacle))
        return Decision("escrow", f"answered at once while its replica has rights to {lowered}")
    for obstacle in prover.obstacles(name):
        return Decision("ordered", obstacle_text(obstacle))
    stale = stale_reads(prover.written, name)
    parts = ["answered at once", *["it may take effect after its answer"] * operation.late]
    parts += (f"{table} may be {seconds:.9g} s old" for table, seconds in stale.items())
    if survives_restart(prover.written, name):
        parts.append("also after a restart")
    return Decision("free", "; ".join(parts))


def obstacle_text(obstacle: Obstacle) -> str:
    """Return the sentence that explains an obstacle when no example has been replayed."""
    condition, _, other = obstacle.question
    why = "" if obstacle.result in ("sat", "unknown") else f" ({obstacle.result})"
    return f"not proved: perhaps {BREAKS[condition].format(other=other)}{why}"
