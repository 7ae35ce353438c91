"""Plans each component of a deployment alone, and joins the plans.

The joined plan takes the steps of one component after the other.  So it is saved like any plan.

Three things cannot be had twice: the log of a role, the input that ends seals, and the waits.
The components whose own plans need the same one are then planned together.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence, Set
from dataclasses import dataclass, field, replace
from functools import partial
from math import inf

import networkx as nx

from bloomish.analysis.components import Component, components
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanRequest
from bloomish.analysis.coordination.editing.program_editing import (
    avoiding_paths,
    module_paths,
    row_label,
    with_inserted_by,
)
from bloomish.analysis.coordination.editing.step_replay import take_steps
from bloomish.analysis.coordination.joined_result import joined_result
from bloomish.analysis.coordination.order.mechanism import Log, Order
from bloomish.analysis.coordination.plan.coordinated import Coordinated
from bloomish.analysis.coordination.plan.coordination_plan import Insertion
from bloomish.analysis.coordination.plan.mechanism_names import word_of
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.coordination.seal.mechanism import Seal
from bloomish.analysis.coordination.waits.mechanism import Quiescence
from bloomish.analysis.coordination.waits.stream_wait_editing import OtherWindows
from bloomish.analysis.dependency_graph import DependencyGraph
from bloomish.analysis.streams.window_analysis import CannotWait
from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.ir.memoization import release_finished_work
from bloomish.notation.cluster import CompiledCluster

Planner = Callable[[CompiledCluster, PlanRequest], Coordinated]


def plan_components(source: CompiledCluster) -> list[Component]:
    """Return the components that are planned alone."""
    graph = DependencyGraph(source.deployment)
    return components(graph, _inputs_that_end_together(graph))


def joined_plans(
    source: CompiledCluster, request: PlanRequest, planner: Planner
) -> Coordinated | None:
    """Return the joined plans, or None if the deployment must be planned as one.

    That is so if it has one component, or if a step of one component would change another.  Rounds
    and quiescence do that, because they wait for the end of all input.
    """
    groups = sorted(plan_components(source), key=partial(_stored_place, request.kept))
    groups = _united(groups, [_stored_orders(one, request.kept) for one in groups])
    if len(groups) == 1:
        return None
    plans = _ComponentPlans(source, request, planner)
    try:
        alone = parts = plans.of(groups)
        while len(fewer := _united(groups, _shared_needs(parts))) < len(groups):
            parts = plans.of(groups := fewer)
        if any(_has_step(part, "seals") for part in parts):  # no wait can follow a seal
            parts = sorted(parts, key=lambda part: not _has_step(part, "waits"))
        deployed = plans.deployment_after(parts)
    except OtherWindows, CannotWait:
        return None
    if _contents(deployed) != set().union(*(_contents(part.deployed) for part in parts)):
        return None  # the proofs are of other rules
    return joined_result(source, [_with_prices_of_sharing(one, alone) for one in parts], deployed)


def _inputs_that_end_together(graph: DependencyGraph) -> Iterator[list[str]]:
    """Yield the input of each `ends` line with those that it may end, since no rule links them.

    All watermarks stay together, because one step inserts their waits.
    """
    streams: list[str] = []
    for role in graph.roles.values():
        id_of = partial(graph.collection_id, role.name)
        for watermark in declared_watermarks(role.program):
            streams += map(id_of, (watermark.input, *watermark.covered))
        inputs = [one for one in role.program.collections if one.kind == "input"]
        for line in (line for line in role.program.assumptions if line.kind == "ends"):
            yield [
                id_of(one.name)
                for one in inputs
                if {column.name for column in one.columns}.issuperset(line.key)
            ]
    yield streams


def _stored_place(kept: StoredPlan, component: Component) -> float:
    return min((kept.places.get(id, inf) for id in component.own), default=inf)


def _stored_orders(component: Component, kept: StoredPlan) -> set[str]:
    """Return a key for each stored log or queue that has commands of a component."""
    own = _choices_of(component, kept)
    return {*own.logs.values(), *own.queues.values()}


def _choices_of(component: Component, kept: StoredPlan) -> StoredPlan:
    """Return the stored choices without the logs and queues of other components."""
    labels = {row_label(component.graph.nodes[id].collection) for id in component.own}
    kept = replace(kept, has_two_queues=False)  # they belong to two components
    if labels.isdisjoint(kept.commands):
        kept = replace(kept, logs={}, queues={}, deduplicated=frozenset())
    for place, path in kept.queue_paths.items():
        role, _, label = place.partition(" ")
        if label in labels:
            kept |= StoredPlan(queues={role: path}, commands=frozenset([label]))
    return kept


def _shared_needs(parts: Sequence[Coordinated]) -> list[set[str]]:
    """Return a key for each thing that a plan must share with the others that need it.

    A refused plan shares nothing, and so spares the others.
    """
    undeclared = {
        seal.role
        for part in parts
        for seal in part.plan.insertions
        if part.runs and isinstance(seal, Seal) and not all(end.is_meant for end in seal.ends)
    }

    def needs(part: Coordinated) -> Iterator[str]:
        if _has_step(part, "seals") or _has_quiescence(part):  # either may declare `seal.end`
            yield "ends"
        if _has_step(part, "waits"):
            yield "waits"
        for one in part.plan.insertions:
            if one.has_log:
                yield f"log of {one.role}"
            # A role with an order gets no seal without a line, because its input may never end.
            if isinstance(one, (Order, Seal)) and one.role in undeclared:
                yield f"order or seal at {one.role}"

    return [{*needs(part)} if part.runs else set() for part in parts]


def _has_step(part: Coordinated, name: str) -> bool:
    return any(step.do == name for step in part.steps)


def _has_quiescence(part: Coordinated) -> bool:
    return any(isinstance(one, Quiescence) for one in part.plan.insertions)


def _united(groups: Sequence[Component], keys: Sequence[Collection[str]]) -> list[Component]:
    """Unite the groups that have a key in common.  Each keeps the place of its first member."""
    sharing = nx.Graph()
    for group, own_keys in zip(groups, keys, strict=True):
        nx.add_star(sharing, [group, *own_keys])
    united = (
        [group for group in groups if group in members]
        for members in nx.connected_components(sharing)
    )
    return [
        Component(
            members[0].graph,
            frozenset().union(*(one.own for one in members)),
            frozenset().union(*(one.constants for one in members)),
        )
        for members in united
    ]


@dataclass(frozen=True, slots=True)
class _ComponentPlans:
    """Plans groups of components, and remembers each plan for as long as its paths stay free."""

    source: CompiledCluster
    request: PlanRequest
    planner: Planner
    known: dict[frozenset[str], tuple[Set[str], Coordinated]] = field(default_factory=dict)
    """For the collections of a group: the paths that it had to avoid, and its plan."""

    def of(self, groups: Iterable[Component]) -> list[Coordinated]:
        """Return the plan of each group.  None takes a path of an earlier one, or of the store."""
        kept = self.request.kept
        stored = {*kept.logs.values(), *kept.queues.values(), *kept.queue_paths.values()}
        used = module_paths(self.source)
        parts = []
        for group in groups:
            alone = replace(
                self.source, deployment=replace(self.source.deployment, roles=group.roles)
            )
            own = module_paths(alone)
            avoided = used - own | stored
            before, part = self.known.get(group.own, (avoided, None))
            changed = {*map(word_of, before ^ avoided)}
            if part is None or changed & {*map(word_of, module_paths(part.deployed) - own)}:
                request = replace(self.request, kept=_choices_of(group, kept))
                with avoiding_paths(avoided):
                    part = self.planner(alone, request)
                self.known[group.own] = avoided, part
                release_finished_work()
            parts.append(part)
            used = used | module_paths(part.deployed)
        return parts

    def deployment_after(self, parts: Iterable[Coordinated]) -> CompiledCluster:
        """Return the deployment after the steps of all plans, as a plan file would give it."""
        steps = (step for part in parts for step in part.steps)
        return with_inserted_by(self.source, take_steps(self.source, steps))


def _contents(deployed: CompiledCluster) -> set[object]:
    return {
        (role.name, one)
        for role in deployed.deployment.roles
        for program in (role.program,)
        for one in (*program.collections, *program.rules, *program.facts, *program.guards)
    }


def _with_prices_of_sharing(part: Coordinated, alone: Sequence[Coordinated]) -> Coordinated:
    """Let the shared logs of a plan warn of the rows that are cheaper in their components' plans.

    Each log names its own commands.  The first one also names the rows that pay elsewhere.
    """
    own = [one for plan in alone for one in plan.plan.insertions]
    owners = Counter(one.role for one in own if one.has_log)
    logs = [one for one in part.plan.insertions if one.has_log and owners[one.role] > 1]
    others = [one for one in part.plan.insertions if one not in logs]

    def noted(log: Insertion) -> Insertion:
        paying = [log, *others] if log is logs[0] else [log]
        if not (prices := [price for one in paying for price in _prices_of_sharing(one, own)]):
            return log
        text = (
            f"several components share this log, so some pay more than alone. {'. '.join(prices)}"
        )
        return replace(log, warning=". ".join(filter(None, (log.warning, text))))

    insertions = (noted(one) if one in logs else one for one in part.plan.insertions)
    return replace(part, plan=replace(part.plan, insertions=tuple(insertions)))


def _prices_of_sharing(shared: Insertion, alone: Iterable[Insertion]) -> Iterator[str]:
    """Yield the entries for which an insertion costs more than those of their components."""
    alike = [
        own
        for own in alone
        if (own.mechanism, own.role) == (shared.mechanism, shared.role)
        and not {*own.entries}.isdisjoint(shared.entries)
    ]
    for own in alike:
        if price := " and ".join(_further_costs(own, shared)):
            yield f"{', '.join(own.entries)}: {price}"
    had = {entry for own in alike for entry in own.entries}
    if new := [entry for entry in shared.entries if entry not in had]:
        yield f"{', '.join(new)}: {shared.title} at {shared.role} is added"


def _further_costs(own: Insertion, shared: Insertion) -> Iterator[str]:
    if not (isinstance(own, Order) and isinstance(shared, Order)):
        return
    if not {*own.together} <= {*shared.together}:
        yield "commands with different keys no longer share a tick"
    if shared.waits and not own.waits:
        yield f"the {'log' if shared.has_log else 'queue'} waits after each command"
    if isinstance(own, Log) and isinstance(shared, Log) and shared.shards < own.shards:
        yield "the log has no shards"
