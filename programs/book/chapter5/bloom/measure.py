"""Does the order of the statements change what a program computes, in Bloom or in Dedalus?"""

import re
from collections.abc import Iterator
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import networkx as nx

from bloomish.analysis.load_with_coordination import load_target
from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.target_spec import TargetSpec

TRACKS = (("a", "b"), ("b", "c"), ("b", "d"))
"""Each station builds one of these tracks.  `routes.ded` lists the same tracks as facts."""
ORDERS = 10
PROGRAMS = {"Bloom": ("system.py", ()), "Dedalus": ("routes.ded", ("s0", "s1", "s2"))}
_RULE = re.compile(r"\) <[=+~-] | :- ")


def measure() -> Measured:
    """Shuffle the rules of both programs, and compare the routes with those of networkx."""
    right = frozenset(nx.transitive_closure(nx.DiGraph(TRACKS)).edges)
    found = {name: set(_outcomes(*program)) for name, program in PROGRAMS.items()}
    return Measured(
        ("language", "orders of the rules", "outcomes"),
        [(name, ORDERS, len(outcomes)) for name, outcomes in found.items()],
        {"each order gives the right routes": all(one == {right} for one in found.values())},
    )


def _outcomes(name: str, nodes: tuple[str, ...]) -> Iterator[frozenset[tuple[object, ...]]]:
    """Yield the routes of each station, for each order of the rules."""
    text = Path(__file__).with_name(name).read_text(encoding="utf-8")
    with TemporaryDirectory() as folder:
        for seed in range(ORDERS):
            file = Path(folder, f"order_{seed}_{name}")
            file.write_text(_shuffled(text, Random(seed)), encoding="utf-8")
            world = World(cluster_of_target(load_target(TargetSpec(str(file))), nodes), seed)
            if not nodes:
                for node, track in zip(world.cluster.nodes, TRACKS, strict=True):
                    world.insert(node, "build", [track])
            world.run(10 * SECOND, 100)
            for node in world.cluster.nodes:
                yield frozenset(row[-2:] for row in world.rows(node, "routes"))


def _shuffled(text: str, chance: Random) -> str:
    """Shuffle the rules of the program.  The rules of the claim, at the end, stay in place."""
    program, comment, claim = text.partition("# The claim")
    lines = program.split("\n")
    rules = [line for line in lines if _RULE.search(line)]
    chance.shuffle(rules)
    lines = [rules.pop() if _RULE.search(line) else line for line in lines]
    return "\n".join(lines) + comment + claim
