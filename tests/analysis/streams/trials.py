"""Coordinates a generated stream program, and lets the judge compare some runs with a batch.

`python -m tests.analysis.streams.trials FIRST LAST` tries a range of seeds, and
`python -m tests.analysis.streams.trials SEED` also prints the program.
"""

import gc
import sys
import traceback
from collections import Counter
from dataclasses import dataclass

from bloomish.analysis.coordinate import coordinate
from bloomish.analysis.coordination.plan.ledger import LOSSY, QUEUE, subjects_with
from bloomish.runtime.simulation.coordinated.load_with_original import attach_original, verdicts_of
from bloomish.runtime.simulation.random.fault_rates import FaultRates, parse_rates
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.streams.generator import generated
from tests.runtime.simulation.coordinated.trials import cluster_in

RATES = parse_rates("loss=0.1,duplicate=0.1,reorder=0.3,split=0.1,restart=4,pause=1")
RUNS = 4


@dataclass(frozen=True)
class Outcome:
    """What became of a program: refused, no wait, idle, passed or objected."""

    kind: str
    why: str = ""


def outcome(seed, spoil=lambda deployed: deployed):
    """Judge the program of a seed.  `spoil` plants a mistake in its coordinated deployment."""
    original = cluster_in(generated(seed).text)
    made = coordinate(original)
    if not made.runs:
        return Outcome("refused", "; ".join(one.why for one in made.plan.refusals))
    cluster = attach_original(
        original, spoil(made.deployed), verdicts_of(made), TargetSpec("generated")
    )
    if cluster.batch is None:
        return Outcome("no wait")
    # A standing rule sends on a lossy channel for ever, and a queue gives each copy a new number.
    must_rest = not subjects_with(made.plan.ledger, LOSSY) & subjects_with(made.plan.ledger, QUEUE)
    was_compared = False
    for run in range(RUNS):
        settings = SimulationSettings(cluster, RATES if run else FaultRates(), ticks=10_000)
        result = run_seed(settings, seed * RUNS + run)
        if result.violations or (must_rest and not result.quiet):
            return Outcome("objected", str(next(iter(result.violations), "it never rests")))
        was_compared |= result.was_compared
    return Outcome("passed" if was_compared else "idle")


def main(first, last=None):
    gc.set_threshold(200_000, 20, 100)
    if last is None:
        print(generated(first).text)
    kinds = Counter()
    for seed in range(first, (last or first) + 1):
        try:
            found = outcome(seed)
        except Exception:  # a bug in `coordinate`, the simulator or the generator
            found = Outcome("crashed", traceback.format_exc(limit=-3))
        kinds[found.kind] += 1
        missing = " (a near miss)" * ("near miss" in generated(seed).features)
        print(f"{seed}{missing}: {found.kind} {found.why}", flush=True)
    print(dict(kinds))
    return int(bool(kinds["objected"] or kinds["crashed"] or not kinds["passed"]))


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
