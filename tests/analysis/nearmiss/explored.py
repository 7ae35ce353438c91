"""What became of one near miss: its verdicts, compared with all schedules of a few rows."""

import random
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum

import networkx as nx

from bloomish import ir
from bloomish.analysis.check_pipeline import analyse
from bloomish.analysis.check_result import Report, Verdict
from bloomish.analysis.properties.seal_contracts import is_in_module
from bloomish.checks.check_passes import check
from bloomish.ir.errors import ProgramError
from bloomish.ir.text import row_text
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.elaborate import Compiled
from bloomish.notation.printer import program_text
from bloomish.runtime.simulation.explore.assumption_checks import is_covered_by_verdicts
from bloomish.runtime.simulation.explore.counterexamples import schedule_of
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import (
    ExploredOutcome,
    group_by_decided_log,
    outcomes,
)
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits, StateSpace
from bloomish.runtime.simulation.world.program_slicing import NodeCollection
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.mutants import mutated
from tests.analysis.nearmiss.rows import inserts
from tests.analysis.nearmiss.shape import Shape, compiled

ONE_OUTCOME = ("monotone", "eventual", "ordered")
"""Verdicts that promise the same content at the end of every schedule."""
NODES = ("node-0", "node-1")
WORKLOADS = ((4, 0, 1), (3, 1, 1), (2, 0, 2))
"""Sets of rows to try: their number, how many messages come twice, and the number of nodes.

Programs that send nothing always run on one node.
"""
SAMPLES = 8
"""How many unfinished schedules to follow to their end, where there are too many states."""
MOST_DRAWS = 20
"""Not all fillings fit together: how often to draw until a program is valid."""


class Fate(Enum):
    """What exploring a program showed."""

    SAFE = "a verdict promised one outcome, and all schedules had it"
    CONTRADICTION = "a verdict promised one outcome, and schedules ended differently"
    FLAGGED = "needs coordination, and schedules end differently"
    ALARM = "needs coordination, but all explored schedules ended alike"
    PROMISES_NOTHING = "no verdict promises one outcome, and none needs coordination"
    VACUOUS = "the collections that have a verdict stayed empty"
    RESTLESS = "it never became quiescent within the limits"
    INVALID = "not a valid program"


@dataclass(frozen=True)
class NearMiss:
    """A program, its fate, the inference rules that judged it, its verdicts, and two schedules."""

    text: str
    fate: Fate
    applied: frozenset[str] = frozenset()
    words: Mapping[str, str] = field(default_factory=dict)
    evidence: str = ""

    def __str__(self) -> str:
        verdicts = ", ".join(f"{name}: {word}" for name, word in self.words.items())
        return f"{self.fate.name}: {self.fate.value}\n{self.text}\n{verdicts}\n{self.evidence}"


def near_miss(shapes: Sequence[Shape], seed: int, states: int) -> NearMiss:
    """Make a program from one of the shapes, and explore it."""
    chance = random.Random(seed)
    for _ in range(MOST_DRAWS):
        text = chance.choice(shapes).text(chance)
        try:
            made = _changed(compiled(text), chance)
            _, report = analyse(_data(made), explain=True)
        except ProgramError, TypeError:
            continue
        if isinstance(made, Compiled):
            text = program_text(made.program)
        applied = frozenset(step.rule for one in report.derivations for step in one.steps)
        words = {verdict.collection: verdict.word for verdict in report.verdicts}
        fate, evidence = explored(made, report, chance, states)
        return NearMiss(text, fate, applied, words, evidence)
    return NearMiss("", Fate.INVALID)


def _changed(made: Compiled | CompiledCluster, chance: random.Random) -> Compiled | CompiledCluster:
    """Give some programs a random change that the slots do not offer."""
    if isinstance(made, Compiled) and chance.random() < 0.3:
        program = mutated(made.program, chance, 1)
        if _protocols(program) == _protocols(made.program):
            made = replace(made, program=program)
            check(made.program)
    return made


def _protocols(program: ir.Program) -> list[ir.Rule]:
    """Return the rules of embedded protocols.  Verdicts rest on what these promise."""
    scopes = [guard.scope for guard in program.guards if guard.scope]
    return [
        rule for rule in program.rules if any(is_in_module(rule.head, scope) for scope in scopes)
    ]


def _data(made: Compiled | CompiledCluster) -> ir.Program | ir.Deployment:
    return made.program if isinstance(made, Compiled) else made.deployment


def explored(
    made: Compiled | CompiledCluster, report: Report, chance: random.Random, states: int
) -> tuple[Fate, str]:
    """Explore a program on one node, and on two if it sends; compare with its verdicts."""
    promised = [verdict for verdict in report.verdicts if verdict.word in ONE_OUTCOME]
    flagged = [verdict for verdict in report.verdicts if verdict.word == "needs coordination"]
    if not promised and not flagged:
        return Fate.PROMISES_NOTHING, ""
    filled = rested = differs = False
    for space in spaces(made, chance, states):
        safe, unsafe = _places(promised, space.cluster), _places(flagged, space.cluster)
        ends = outcomes(space)
        rested = rested or bool(ends)
        filled = filled or any(
            rows and (node, name) in safe | unsafe
            for end in ends
            for node, name, rows in end.content
        )
        pair = different(space, [end for end in ends if is_covered_by_verdicts(space, end)], safe)
        if pair is not None:
            return Fate.CONTRADICTION, _evidence(space, *pair)
        differs = differs or different(space, ends, unsafe) is not None
        if differs and not promised:
            return Fate.FLAGGED, ""
    if not rested:
        return Fate.RESTLESS, ""
    if not filled:
        return Fate.VACUOUS, ""
    if flagged:
        return (Fate.FLAGGED if differs else Fate.ALARM), ""
    return Fate.SAFE, ""


def _places(verdicts: Sequence[Verdict], cluster: SimulatedCluster) -> set[NodeCollection]:
    """Return the collections that verdicts are about, at each node of their roles."""
    alone = cluster.declared is None
    return {
        (member.node, verdict.collection.removeprefix(f"{verdict.role}."))
        for verdict in verdicts
        for member in cluster.members
        if alone or member.node.startswith(f"{verdict.role}-")
    }


def spaces(
    made: Compiled | CompiledCluster, chance: random.Random, states: int
) -> Iterator[StateSpace]:
    """Yield the explored schedules of several sets of rows, without any reduction."""
    for count, duplicates, size in WORKLOADS:
        if isinstance(made, Compiled):
            sends = any(rule.op == "<~" for rule in made.program.rules)
            target = Target(TargetSpec("near"), (made,))
            cluster = cluster_of_target(target, NODES[: size if sends else 1])
        else:
            cluster = cluster_of_target(Target(TargetSpec("near"), (), made))
        rows = inserts(cluster, count, chance)
        limits = ExplorationLimits(states, duplicates, reduce=False, samples=SAMPLES)
        yield explore(cluster, rows, limits)


def different(
    space: StateSpace, ends: Sequence[ExploredOutcome], places: set[NodeCollection]
) -> tuple[ExploredOutcome, ExploredOutcome] | None:
    """Return two ends that differ in one of the collections, or None.

    Two states of a program that goes round in a circle for ever are no two ends.
    """
    if not places or len(ends) < 2:
        return None
    graph: nx.DiGraph | None = None
    for group in group_by_decided_log(space, ends).values():
        found: dict[object, ExploredOutcome] = {}
        for end in group:
            found.setdefault(tuple(part for part in end.content if part[:2] in places), end)
        first, *others = found.values()
        for other in others:
            if graph is None:
                edges = ((a, b) for a, after in enumerate(space.edges) for b in after)
                graph = nx.DiGraph(edges)
            nodes = (first.state, other.state)
            if not all(node in graph for node in nodes) or not nx.has_path(graph, *nodes):
                return first, other
    return None


def _evidence(space: StateSpace, first: ExploredOutcome, second: ExploredOutcome) -> str:
    lines = []
    for end in (first, second):
        schedule = schedule_of(space, space.moves_to_state(end.state), end.content)
        lines += [f"  {number}. {tick}" for number, tick in enumerate(schedule.ticks, 1)]
        lines += [
            f"  => {node}: {', '.join(row_text(name, row) for row in rows)}"
            for node, name, rows in end.content
        ]
        lines.append("")
    return "\n".join(lines)
