"""How often does `check` show a race, of the flagged collections that the oracle tells apart?

    python -m tests.analysis.proofs.shown_races --programs 1000

A program counts as shown only if each of these collections has a race.
"""

import argparse
import sys
from unittest.mock import patch

from bloomish.analysis import check
from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.coordinate import as_deployment
from bloomish.ir import limits
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.simulation.explore.check_with_counterexamples import add_races
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.proofs import generator, oracle
from tests.analysis.proofs.oracle import World, contradiction


def target(program, externals, size):
    """Return a generated program as a target, on the nodes that the oracle runs."""
    single = Target(TargetSpec(program.name), (Compiled(program, externals),), None)
    return target_for_cluster(single.spec, as_deployment(single, size))


def differs(world, name, seed):
    """Return whether the oracle finds two runs after which a collection differs."""
    name = world.wires.get(name, name)
    with patch.object(oracle, "TICKS", 60):  # in longer runs, the rows of some programs explode
        found = contradiction(world, {name: ("eventual", True)}, seed)
    return (found or "").startswith("ENDS")


def shown(seed):
    """Return whether `check` shows the races of a program, or None if the oracle knows of none."""
    program, externals, size = generator.near_miss(seed)
    runnable = target(program, externals, size)
    with patch.object(limits, "ROUNDS", 100):  # an endless recursion would take minutes to fail
        report = add_races(check(runnable), runnable)
    world = World(program, externals, size)
    for node in world.nodes.values():  # no real clock is as low as a constant of a program
        node.tick = lambda now, tick=node.tick: tick(now + 1e9)
    racy = [
        verdict
        for verdict in report.verdicts
        if verdict.word == "needs coordination"
        if differs(world, verdict.collection.removeprefix(f"{verdict.role}."), seed)
    ]
    return all(verdict.counterexample for verdict in racy) if racy else None


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--programs", type=int, default=200)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    asked = parser.parse_args()
    found = []
    for seed in range(asked.first, asked.first + asked.programs):
        if (is_shown := shown(seed)) is not None:
            found.append(is_shown)
            print(f"seed {seed}: {'shown' if is_shown else 'NOT SHOWN'}", flush=True)
    print(f"{asked.programs} programs, {len(found)} with a race, {sum(found)} shown")
    return 3 if not found else 0 if sum(found) >= 0.9 * len(found) else 1


if __name__ == "__main__":
    sys.exit(main())
