"""Did a run end well?  Lets a run become quiescent, and checks what should hold there.

That is `eventually`, `pre` and `post`, and `converged`.
"""

from dataclasses import replace
from typing import NamedTuple

from bloomish.runtime.simulation.coordinated.liveness_checks import SPINNING, user_state
from bloomish.runtime.simulation.random.pre_post_conditions import PromisedRows
from bloomish.runtime.simulation.world.convergence_check import (
    ConvergedCollection,
    Disagreement,
    converged_collections,
    find_disagreement,
)
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.property_collections import POST
from bloomish.runtime.simulation.world.world import Violation, World

REST = 3 * SECOND
"""How long nothing must change before a run is quiescent."""
STILL_PAUSES = 3
"""For how many pauses only inserted rules may work before a run counts as quiescent."""
EXTRA_QUIESCENCE_CHECKS = 30
"""Replicas that differ get this many further periods of REST to agree."""


class ComparedReplicas(NamedTuple):
    """The result of comparing the replicas at the end of a run."""

    violations: list[Violation]
    tested: frozenset[str]
    """The collections that several nodes held at quiescence."""


def run_until_quiet(world: World, ticks: int) -> bool:
    """Run a healed world until nothing changes any more; return whether that happened.

    Give up after `ticks` ticks.  The world is quiescent if the state of all nodes is the same
    before and after a pause that is longer than every timer and every repeated send.

    Inserted coordination may never stop, as when a timer goes through a queue.  So its ticks do not
    count while the user's tables and outputs stay the same, and after a while that is enough.
    """
    original = world.cluster.original
    if original is not None and not original.is_changed:
        original = None
    pause = _quiet_period(world)
    last_tick = world.ticks + ticks
    before: object = None
    still_pauses = 0
    while world.ticks < last_tick:
        if original is None:
            world.run(world.now + pause, last_tick - world.ticks)
        else:
            start = world.ticks
            state = user_state(world, original)
            most = SPINNING * len(world.nodes) * pause // SECOND
            world.run(world.now + pause, most)
            is_still = world.ticks - start < most and user_state(world, original) == state
            still_pauses = still_pauses + 1 if is_still else 0
            last_tick += (world.ticks - start) * is_still
        now = (world.fingerprint(), len(world.violations))
        if now == before or still_pauses == STILL_PAUSES:
            return True
        # Vary the pause.  Otherwise each pause might end just when a repeated row arrives.
        if before is not None:
            pause += SECOND // 7
        before = now
    return False


def _quiet_period(world: World) -> int:
    periods = [round(timer.period * SECOND) for _, timer in world.cluster.collections("periodic")]
    return max([REST, *(2 * period for period in periods)])


def final_violations(world: World, promised: PromisedRows) -> list[Violation]:
    """Return a violation for each property that must hold at the end of a run, but does not."""
    broken = [
        Violation("broken promise:", node, POST, row, world.now)
        for node, row in promised.violating_rows
    ]
    return [*_eventually_violations(world), *broken]


def compare_replicas(world: World, ticks: int) -> ComparedReplicas:
    """Test whether replicas agree on the collections that must converge.

    A node that gossips with random peers is never quite quiescent, and may need time.  So replicas
    that differ get more time.  They differ for good if their rows no longer change.
    """
    running = {name for name, node in world.nodes.items() if node.up and not node.stopped}
    running_only = (
        replace(table, nodes=tuple(node for node in table.nodes if node in running))
        for table in converged_collections(world.cluster)
    )
    compared = [
        table
        for table in running_only
        if len(table.nodes) > 1 and any(world.rows(node, table.collection) for node in table.nodes)
    ]
    last_tick = world.ticks + ticks
    apart: dict[ConvergedCollection, Disagreement] = {}
    for _ in range(EXTRA_QUIESCENCE_CHECKS):
        before = apart
        apart = {table: found for table in compared if (found := _find_disagreement(world, table))}
        if not apart:
            break
        world.run(world.now + _quiet_period(world), last_tick - world.ticks)
    unchanged = {table: found for table, found in apart.items() if before.get(table) == found}
    violations = [
        Violation(
            "replicas differ:",
            difference.first,
            difference.collection,
            None,
            world.now,
            str(difference),
        )
        for difference in unchanged.values()
    ]
    tested = frozenset(
        table.collection for table in compared if table in unchanged or table not in apart
    )
    return ComparedReplicas(violations, tested)


def _find_disagreement(world: World, table: ConvergedCollection) -> Disagreement | None:
    return find_disagreement(
        table, {node: world.rows(node, table.collection) for node in table.nodes}
    )


def _eventually_violations(world: World) -> list[Violation]:
    """Return a violation for each `eventually` collection that is empty on a running node."""
    violations = []
    for member, collection in world.cluster.collections("eventually"):
        node = world.nodes[member.node]
        if node.up and not node.stopped and not world.rows(member.node, collection.name):
            violations.append(
                Violation("never came:", member.node, collection.name, None, world.now)
            )
    return violations
