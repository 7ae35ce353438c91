"""Coordinates a generated program, and lets the judge look at some runs of it."""

import logging
import random
from dataclasses import dataclass, field

from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordinate import coordinate
from bloomish.runtime.simulation.coordinated.liveness_checks import needless_waits
from bloomish.runtime.simulation.coordinated.load_with_original import (
    attach_original,
    verdicts_of,
)
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.random.fault_rates import FaultRates, draw_faults, parse_rates
from bloomish.runtime.simulation.rehearsal.rehearse import rehearse
from bloomish.runtime.simulation.rehearsal.report import rehearsal_lines
from bloomish.runtime.simulation.world.fault_schedule import SECOND, LinkFault, NodeFault
from bloomish.runtime.simulation.world.workload import Insert, end_of_input_inserts
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.simulation.coordinated.programs import generated

RATES = parse_rates("loss=0.05,duplicate=0.05,reorder=0.2,split=0.1,restart=2,pause=1")
TIME = 4 * SECOND
"""How long clients insert rows, and how long faults last."""
ROWS, RUNS = 14, 3


@dataclass
class Outcome:
    """What became of a program.

    Its plan is "refused", or "warned" with status 1, or else green.  With a green plan, its runs
    are "passed" or "objected".  They are "idle" if no row has passed the coordination, and
    "unchanged" if there is none.
    """

    kind: str
    mechanisms: tuple[str, ...] = ()
    violations: list = field(default_factory=list)
    unjudged: list = field(default_factory=list)


def cluster_in(text):
    names = {"__name__": "generated"}
    exec(compile(text, "generated.py", "exec"), names)
    return names["cluster"]


def with_answers(program, seed, prefer=()):
    """Answer each question at random, or by a kind in `prefer`.  Return text, cluster and plan."""
    text = program.text
    of_commits, of_others = random.Random(f"answers/{seed}"), random.Random(f"others/{seed}")
    while True:
        original = cluster_in(text)
        made = coordinate(original, program.mechanism, shards=program.shards)
        question = next((one for one in made.plan.questions if one.answers), None)
        if question is None:
            return text, original, made
        roles = made.deployed.deployment.roles
        name = next(role.program.name for role in roles if role.name == question.role)
        end = text.index("\n\n\n", text.index(f"class {name}("))
        assert question.lines[0] not in text[text.index(f"class {name}(") : end], question
        # The plan has followed the first answer, so it shows whether that one would be refused.
        lines = question.lines if made.runs else question.lines[-1:]
        preferred = [line for line in question.lines if line.split('"')[1] in prefer]
        chance = of_commits if question.kind in ("transaction", "vote") else of_others
        line = chance.choice(preferred or lines)
        text = f"{text[:end]}\n    {line}{text[end:]}"


def outcome(seed, spoil=None, lies=False, basic=False, answered=False, prefer=()):
    """Judge the program of a seed.

    `spoil` plants a fault in its coordinated deployment.  With `lies`, no verdict says `per node`.
    With `answered`, the judge takes the lines that the plan's questions propose.
    """
    program = generated(seed, basic)
    _, original, made = with_answers(program, seed, prefer)
    mechanisms = tuple(sorted({one.mechanism for one in made.plan.insertions}))
    if not made.runs:
        return Outcome("refused")
    lines = [line for one in made.plan.questions for line in one.lines[:1] if answered]
    if made.status and not (spoil or lines):
        return Outcome("warned", mechanisms)
    deployed = spoil(made.deployed) if spoil else made.deployed
    verdicts = [(*one[:3], one[3] and not lies) for one in verdicts_of(made)]
    spec = TargetSpec(
        "generated", coordinate=True, mechanism=program.mechanism, shards=program.shards
    )
    roles = deployed.deployment.roles
    unwritten = [
        *made.plan.unwritten_lines,
        *((role.name, line) for role in roles for line in lines),
    ]
    cluster = attach_original(original, deployed, verdicts, spec, unwritten=unwritten)
    was_compared = False
    unjudged = {}
    for run in range(RUNS):
        world = played(cluster, program.keys, seed * 100 + run, has_faults=run > 0)
        if objections := [one for one in world.violations if not is_announced(one, cluster)]:
            return Outcome("objected", mechanisms, objections)
        was_compared |= world.was_compared
        unjudged |= dict.fromkeys(world.unjudged)
    if not (program.mechanism or program.shards > 1):  # these options ask for waits
        if waits := [wait for wait, lines in needless_waits(cluster) if not lines]:
            return Outcome("objected", mechanisms, waits)
    rehearsal = rehearse(as_deployment(original), deployed, unwritten, program.mechanism)
    if rehearsal and rehearsal.has_failed:
        return Outcome("objected", mechanisms, ["\n".join(rehearsal_lines(rehearsal))])
    kind = "passed" if was_compared else "idle" if mechanisms else "unchanged"
    return Outcome(kind, mechanisms, unjudged=[*unjudged])


def is_announced(violation, cluster):
    """Return whether replicas differ in a table of the user that the plan calls `per node`.

    A generated program may well let them differ, as its original does.
    """
    if violation.kind != "checksums differ:":
        return False
    promises = cluster.original.roles[violation.node.rpartition("-")[0]].promises
    return violation.collection in promises and promises[violation.collection].per_node


def played(cluster, keys, seed, has_faults):
    """Return a world after its run, judged at rest."""
    chance = random.Random(seed)
    planned = faults(cluster, chance, seed) if has_faults else []
    world = JudgedWorld(cluster, seed, RATES if has_faults else FaultRates(), planned)
    for one in workload(cluster, keys, chance, TIME if has_faults else TIME // 4):
        world.at(one.time, world.insert, one.node, one.collection, one.rows)
    logging.disable(logging.CRITICAL)
    try:
        world.run(TIME if has_faults else TIME // 4)
        world.heal()
        world.run(world.now + SECOND // 4)
        world.judge_when_quiescent()
    finally:
        logging.disable(logging.NOTSET)
    return world


def faults(cluster, chance, seed):
    """Return random faults, and an outage of one node that is long enough for a snapshot."""
    node = chance.choice(cluster.nodes)
    others = tuple(one for one in cluster.nodes if one != node)
    start = chance.randrange(SECOND)
    planned = [LinkFault("partition", (node,), others, start, TIME)]
    if chance.random() < 0.4:
        down = chance.randrange(start, TIME)
        planned.append(NodeFault("restart", node, down, down + SECOND // 5))
    return [*planned, *draw_faults(RATES, cluster.nodes, TIME, seed)]


def workload(cluster, keys, chance, time):
    """Return requests in bursts.  A few use an id again.  Then the clients end their input."""
    inputs = [
        (member.node, one.name)
        for member, one in cluster.collections("input")
        if one.name.rpartition(".")[2].startswith("ask")
    ]
    moments = [chance.randrange(time * 9 // 10) for _ in range(ROWS // 2)]
    inserts = []
    for number in range(ROWS):
        id = chance.randrange(ROWS) if chance.random() < 0.15 else number
        row = (id, chance.choice(keys), chance.randint(1, 5))
        inserts.append(Insert(chance.choice(moments), *chance.choice(inputs), (row,)))
    return [*inserts, *end_of_input_inserts(cluster, inserts, time * 19 // 20)]


def repeating(seed, basic=False):
    """Return the command that prints and judges the program of a seed."""
    return (
        f".venv/bin/python -m tests.runtime.simulation.coordinated --show {seed}"
        + " --basic" * basic
    )
