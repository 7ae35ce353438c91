"""Tests the words of verdicts on runs of the simulator.  It imports nothing of the analyzer."""

import random
from decimal import Decimal

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections
from bloomish.ir.value_order import order_key
from bloomish.runtime.input.end_of_input import EndOfInput
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World

ONE_END = ("monotone", "eventual")
ALIKE = (*ONE_END, "convergent", "ordered")
LARGE = 2**60
"""Ints near it become one float."""
PAUSES = ((0,), (0, 500, 500, 2_000), (500,), (30_000,))
"""The microseconds between two inserted rows, of which each run has one choice."""


class Reused:
    """A cluster whose evaluators begin again for each run.  Making them takes longer than a run."""

    def __init__(self, cluster):
        self._cluster, self._made = cluster, {}

    def __getattr__(self, name):
        return getattr(self._cluster, name)

    def make_evaluator(self, member, seed, kind, as_node):
        if member.node not in self._made:
            evaluator = self._cluster.make_evaluator(member, seed, kind, as_node)
            self._made[member.node] = evaluator, evaluator.snapshot()
        evaluator, start = self._made[member.node]
        evaluator.restore(start)
        return evaluator


def workload(cluster, rng):
    """Return rows for the inputs, as node, input and rows; then those that end them."""
    numbers = rng.choice(([0, 1], [0, 1, 2]))
    ends = EndOfInput({member.node: member.program for member in cluster.members})
    inserts = []
    for member in cluster.members:
        ending = {one.collection for one in member.program.assumptions if one.kind == "ends"}
        for c in member.program.collections:
            if c.kind != "input" or c.name in ending or c.name.endswith(_internal(member.program)):
                continue
            if c.name == "flood":
                rows = [(0, n) for n in range(80)] + [(1, 1)]
                inserts.append((member.node, c.name, rows))
                continue
            for _ in range(rng.randrange(1, 3) if len(c.columns) == 1 else rng.randrange(6)):
                row = tuple(_value(x.type, rng, numbers, cluster, _is_typed(c)) for x in c.columns)
                inserts.append((member.node, c.name, [row]))
    for insert in inserts:
        ends.record_inserted_rows(*insert)
    return inserts, ends.rows(cluster.nodes)


def _internal(program):
    """Return the inputs of logs, which only a runtime fills."""
    paths = tuple(f"{guard.scope}." for guard in program.guards if guard.ordered)
    return tuple(c.name for c in program.collections if c.name.startswith(paths))


def _is_typed(collection):
    return any(column.type != ir.Plain("int") for column in collection.columns)


def _value(type_, rng, numbers, cluster, extreme):
    def some(inner):
        return _value(inner, rng, numbers, cluster, extreme)

    if isinstance(type_, ir.TupleOf):
        return (LARGE + rng.choice(numbers), *map(some, type_.items[1:]))
    if type_.name == "Optional":
        return rng.choice((None, rng.choice(numbers)))
    if type_.name == "List":
        return (LARGE + rng.choice(numbers), some(type_.of))
    if type_.name == "Address":
        return rng.choice([node for node in cluster.nodes if node.startswith("client")])
    if type_.name == "Any":
        return rng.choice(((1,), (Decimal(1),), (1.0,), frozenset({1})))
    return rng.choice(numbers) + LARGE * (extreme and rng.random() < 0.5)


def run(cluster, inserts, ends, seed):
    """Insert the rows in a random order, and let the nodes come to rest."""
    rng = random.Random(seed)
    world = World(cluster, seed, FaultRates(reorder=rng.choice((0.0, 0.5))))
    elects = any(c.name.endswith("detector.leader") for c in cluster.members[0].program.collections)
    world.run(SECOND if elects else SECOND // 100)
    pauses = PAUSES[seed % len(PAUSES)]
    for node, name, rows in (*rng.sample(inserts, len(inserts)), *ends):
        world.insert(node, name, rows)
        if pause := rng.choice(pauses):
            world.run(world.now + pause)
    world.run(world.now + SECOND)
    return world


def contradiction(cluster, verdicts, seed, workloads, runs=4):
    """Return a promise that the runs break, or "".  Return None if no run could be used.

    `verdicts` has the role, the collection and the word of each, and whether it is `per node`.
    """
    rng, used, cluster = random.Random(seed), False, Reused(cluster)
    for _ in range(workloads):
        inserts, ends = workload(cluster, rng)
        first, start = {}, rng.randrange(10**6)
        for number in range(start, start + runs):
            world = run(cluster, inserts, ends, number)
            nodes = world.nodes.values()
            failures = [node.stopped for node in nodes if node.stopped]
            failures += (str(why) for node in nodes for why in node.ever_suspended.values())
            failures += (one.reason for node in nodes for one in node.rejected_rows.rows)
            if any("key conflict" not in why for why in failures):
                break  # no verdict covers a tick that fails by an exception
            used = True
            for verdict in verdicts:
                if broken := _broken(world, first, *verdict):
                    return f"{broken} of {verdict[1]} ({verdict[2]}), with {inserts}"
    return "" if used else None


def _broken(world, first, role, name, word, own):
    members = [one for one in world.cluster.members if one.node.startswith(f"{role}-")]
    nodes = [world.nodes[member.node] for member in members]
    if any(node.stopped or node.ever_suspended for node in nodes):
        return "ACCEPTS"
    is_event = name in ephemeral_collections(members[0].program)
    ends = []
    for node in (member.node for member in members):
        shown = {*map(order_key, world.outputs(node, name))}
        ends.append(shown if is_event else {*map(order_key, world.rows(node, name))})
        if word == "monotone" and not shown <= ends[-1]:
            return "KEEPS"
    if word in ALIKE and not own and any(end != ends[0] for end in ends):
        return "SAME"
    return "ENDS" if word in ONE_END and first.setdefault((role, name), ends) != ends else ""
