"""Tries each law on a few scripts, and shortens the first script that breaks one."""

from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial

import networkx as nx

from bloomish import ir
from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.function_fingerprints import fingerprint_functions
from bloomish.analysis.ghost_collections import without_ghosts
from bloomish.analysis.moved_lines import with_ranks
from bloomish.analysis.result_cache import cached_json
from bloomish.ir.json import to_json
from bloomish.ir.limits import affordable_values, tick_limit, tick_values
from bloomish.ir.memoization import release_finished_work
from bloomish.notation.cluster import CompiledCluster
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.simulation.random.delta_debugging import shrink_failing_input
from bloomish.runtime.simulation.rehearsal.declarations import Declarations, UnwrittenLines
from bloomish.runtime.simulation.rehearsal.laws import Difference, Laws
from bloomish.runtime.simulation.rehearsal.original_world import OriginalWorld, with_plain_channels
from bloomish.runtime.simulation.rehearsal.scripts import (
    Insert,
    Step,
    make_script,
    texts_for_functions,
)
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.runtime.simulation.world.work_limit import TooMuchWork, limited_work
from bloomish.targets.target_spec import TargetSpec

SEEDS = range(3)
SHRINKING_RUNS = 40

Law = Callable[[Sequence[Step]], Difference | None]


@dataclass(frozen=True, slots=True)
class Rehearsal:
    """What a rehearsal has found.  If it has compared no step, `why_not` gives the reason."""

    compared_steps: int = 0
    difference: Difference | None = None
    why_not: str = ""
    gave_up: bool = False
    """Whether a made-up row has caused too much work.  `why_not` names the row."""

    @property
    def has_failed(self) -> bool:
        return self.gave_up or self.difference is not None


@limited_work()
def rehearse(
    before: CompiledCluster,
    after: CompiledCluster,
    unwritten: UnwrittenLines = (),
    forced: str = "",
    seeds: Iterable[int] = SEEDS,
) -> Rehearsal | None:
    """Compare a coordinated deployment with its original.  Return None if they are the same.

    Roles that cannot reach each other are rehearsed apart.  Each role runs with all its rules.
    """
    before, after = (
        replace(cluster, deployment=without_ghosts(cluster.deployment))
        for cluster in (before, after)
    )
    if before.deployment.roles == after.deployment.roles:
        return None
    unwritten, seeds, compared = [*unwritten], [*seeds], 0
    groups = [*_connected_roles(before.deployment, after.deployment)]
    for roles in groups:
        original, coordinated = _with_roles(before, roles), _with_roles(after, roles)
        if original.deployment.roles == coordinated.deployment.roles:
            continue
        own = [(role, line) for role, line in unwritten if role in roles]
        try:
            with tick_limit(affordable_values()):
                found = _rehearse_together(original, coordinated, own, forced, seeds)
        except TooMuchWork as why:
            return Rehearsal(compared, why_not=str(why), gave_up=True)
        if len(groups) > 1:
            release_finished_work()
        compared += found.compared_steps
        if found.difference:
            return Rehearsal(compared, found.difference)
    if not compared:
        return Rehearsal(why_not="made-up rows gave no result on which runs of the original agree")
    return Rehearsal(compared)


def cached_rehearsal(
    before: CompiledCluster, after: CompiledCluster, unwritten: UnwrittenLines, forced: str
) -> Rehearsal | None:
    """Like `rehearse`, but rehearse only once if the plan passes."""
    unwritten = [*unwritten]
    run = cache(partial(rehearse, before, after, unwritten, forced))
    programs = [(role.program, before.externals[role.name]) for role in before.deployment.roles]
    python = fingerprint_functions(programs, with_lines=False)
    if python is None:
        return run()

    def passed() -> tuple[int, str] | bool:
        found = run()
        return found is not None and not found.has_failed and (found.compared_steps, found.why_not)

    rules = (with_ranks(to_json(cluster.deployment)) for cluster in (before, after))
    question = ("rehearsal", python, tick_values(), [*map(tuple, unwritten)], forced, *rules)
    if known := cached_json(repr(question), passed):
        return Rehearsal(known[0], why_not=known[1])
    return run()


def _connected_roles(*deployments: ir.Deployment) -> Iterator[set[str]]:
    """Yield the sets of roles that a channel or a roster connects in any of the deployments."""
    links = nx.Graph()
    for role in (role for deployment in deployments for role in deployment.roles):
        declared = role.program.collections
        wires = (("wire", one.wire) for one in declared if one.wire)
        listed = (("role", one.role) for one in declared if one.role)
        nx.add_star(links, [("role", role.name), *wires, *listed])
    for connected in nx.connected_components(links):
        yield {name for kind, name in connected if kind == "role"}


def _with_roles(compiled: CompiledCluster, names: Container[str]) -> CompiledCluster:
    roles = tuple(role for role in compiled.deployment.roles if role.name in names)
    return replace(compiled, deployment=replace(compiled.deployment, roles=roles))


def _rehearse_together(
    before: CompiledCluster,
    after: CompiledCluster,
    unwritten: UnwrittenLines,
    forced: str,
    seeds: Sequence[int],
) -> Rehearsal:
    declared = Declarations(before.deployment, after.deployment, unwritten, forced)
    roles = [
        replace(role, program=with_plain_channels(role.program)) for role in before.deployment.roles
    ]
    original = _nodes_of(before, roles)
    single = [replace(role, size=1) if role.name in declared.replicas else role for role in roles]
    as_one_node = _nodes_of(before, single) if declared.replicas else None
    laws = Laws(original, as_one_node, _nodes_of(after, after.deployment.roles), declared)
    tried: set[tuple[str, str]] = set()

    def scripts() -> Iterator[list[Step]]:
        yield from (make_script(original, declared, seed) for seed in seeds)
        # A function may have turned away all rows, such as one that tests an e-mail address.
        if not laws.compared_steps and (texts := texts_for_functions(original)):
            yield from (make_script(original, declared, seed, texts) for seed in seeds)

    for made in scripts():
        script, effective = _runnable(original, declared, made)
        for law, steps in _trials(laws, declared, script, effective, tried):
            if difference := law(steps):
                compared = laws.compared_steps
                return Rehearsal(compared, _shortest(law, steps, difference))
    return Rehearsal(laws.compared_steps)


def _nodes_of(compiled: CompiledCluster, roles: Iterable[ir.Role]) -> SimulatedCluster:
    """Return the nodes of a deployment that has these roles.  No node is a group of processes."""
    processes = tuple(replace(role, members=0) for role in roles)
    plain = replace(compiled, deployment=replace(compiled.deployment, roles=processes))
    return cluster_of_target(target_for_cluster(TargetSpec("rehearsal"), plain))


def _runnable(
    original: SimulatedCluster, declared: Declarations, steps: list[Step]
) -> tuple[list[Step], list[int]]:
    """Return the steps on which the original does not fail, and which of them have an effect."""
    while True:
        world = OriginalWorld(original, declared)
        sights = world.play(steps)
        if not (world.failed_steps and steps):
            return steps, [
                at for at, sight in enumerate(sights) if not at or sight != sights[at - 1]
            ]
        del steps[min(world.failed_steps)]


def _trials(
    laws: Laws,
    declared: Declarations,
    script: Sequence[Step],
    effective: Sequence[int],
    tried: set[tuple[str, str]],
) -> Iterator[tuple[Law, Sequence[Step]]]:
    """Yield each law that applies to a plan, with the steps to try it on.

    The dearer laws are tried once for each input and timer, which `tried` records.
    """
    if not script:
        return
    yield laws.ended if declared.waits_for_ends else laws.calm, script
    if declared.replicas or declared.parts:
        return  # these wait for other nodes, and a lost message may abort a transaction
    if not declared.waits_for_ends and not tried:
        yield laws.cut_off, script
    for at in () if declared.may_lose_rows else effective:
        step = script[at]
        kind = (
            (role_name(step.node), step.collection) if isinstance(step, Insert) else (str(step), "")
        )
        if kind not in tried:
            tried.add(kind)
            yield laws.lost_once, script[: at + 1]


def _shortest(law: Law, steps: Sequence[Step], difference: Difference) -> Difference:
    """Return a difference of the same law, after as few of the steps as can show one."""
    shortest = difference

    def still_differs(fewer: Sequence[Step]) -> bool:
        nonlocal shortest
        found = law(fewer) if fewer else None
        if found is None or found.law != difference.law:
            return False
        shortest = found
        return True

    shrink_failing_input(steps[: len(difference.script)], still_differs, SHRINKING_RUNS)
    return shortest
