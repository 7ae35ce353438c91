"""Lets the nodes of a stored cluster go on deciding by their own timers, without a new log.

A new cluster guesses that such nodes hold copies, and gives them a log: see
`coordination/facts/uncoordinated_timers.py`.  Nodes that have run without that log may hold
different rows, and would begin to wait for each other.  So a stored cluster gets the log only by a
stated line.

Each node finds the answer in its own data, also a node that only talks to the deciders.  Of the
plans with and without the guess, it takes the one that is nearest to these data.
"""

import logging
from collections.abc import Iterator, Set
from dataclasses import dataclass
from itertools import combinations

from bloomish import ir
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import load_with_stored_plan, tables_logged_for_timers
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.inserted_mechanisms import dropped_coordination
from bloomish.runtime.node.replica.stored_plan import plan_like_stored
from bloomish.runtime.node.replica.stored_rules import StoredRules
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.targets.program_loading import Target
from bloomish.targets.roles_and_nodes import target_roles

log = logging.getLogger("bloomish.coordination")


@dataclass(frozen=True, slots=True)
class TimerPlan:
    """A coordinated target in which the roles `own_timers` get no log by a guess."""

    target: Target
    own_timers: frozenset[str] = frozenset()
    remark: str = ""
    """How a new cluster would differ."""


def plan_for_store(
    newest: Target, file: ClusterFile, rules: StoredRules, kept: StoredPlan
) -> TimerPlan:
    """Return the plan that gives a stored node no log which is only guessed from a timer.

    `kept` has the choices with which `newest` was planned.
    """
    name, _, stored = rules
    if stored is None or not (file.spec.coordinate and tables_logged_for_timers(newest)):
        return TimerPlan(newest)

    def distance(plan: TimerPlan) -> int:
        program = _program_of(plan.target, file, name)
        if dropped_coordination(stored, program):
            version = plan_like_stored(stored, program, file, name, plan.own_timers, early=kept)
            program = version.program if version else program
        return len(_plan_outline(stored) ^ _plan_outline(program))

    nearest = min(_candidate_plans(newest, file, kept), key=distance)
    if nearest.remark:
        log.warning("%s %s", name, nearest.remark)
    return nearest


def plan_for_export(
    newest: Target, file: ClusterFile, name: str, tables: Set[str], kept: StoredPlan
) -> TimerPlan:
    """Return the same for an export with these tables.  One without inserted tables starts anew."""
    if not (file.spec.coordinate and tables_logged_for_timers(newest)):
        return TimerPlan(newest)

    def tables_of(target: Target) -> set[str]:
        return {*durable_tables(_program_of(target, file, name))}

    plans = [*_candidate_plans(newest, file, kept)]
    planned = {table for plan in plans for table in tables_of(plan.target)}
    own = {
        collection.name for collection in _program_of(newest.as_written(), file, name).collections
    }
    if tables.isdisjoint(planned - own):
        return plans[0]
    return min(plans, key=lambda plan: len(tables ^ tables_of(plan.target)))


def _candidate_plans(newest: Target, file: ClusterFile, kept: StoredPlan) -> Iterator[TimerPlan]:
    """Yield the newest plan, and then one for each set of roles that could do without its guess."""
    yield TimerPlan(newest)
    rivals = tables_logged_for_timers(newest)
    for size in range(1, len(rivals) + 1):
        for own_timers in combinations(sorted(rivals), size):
            if target := load_with_stored_plan(
                file.spec, kept | StoredPlan(own_timers=frozenset(own_timers))
            ):
                remark = "; ".join(_remark(role, rivals[role]) for role in own_timers)
                yield TimerPlan(target, frozenset(own_timers), remark)


def _program_of(target: Target, file: ClusterFile, name: str) -> ir.Program:
    declared = target_roles(target, tuple(file.nodes))
    return declared.role_of_node(declared.node_of_process(name)).program


def _remark(role: str, tables: str) -> str:
    return (
        f"keeps a plan in which each node of {role} decides {tables} by its own timer, so these "
        f'may differ; a new cluster would give them one log. Write `assume("copies", {tables})` to '
        f'get that log in place, or `assume("varies", {tables})` if they may differ'
    )


def _plan_outline(program: ir.Program) -> set[object]:
    """Return what tells the programs of two plans apart."""
    return {
        (collection.name, collection.role, collection.durable, collection.fifo)
        for collection in program.collections
    }
