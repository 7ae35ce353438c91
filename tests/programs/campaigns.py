"""Campaigns for protocols: all faults except lost disks, and then some ticks to recover."""

import random
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from bloomish.runtime.simulation.random.fault_rates import PRESETS, FaultRates, draw_faults
from bloomish.runtime.simulation.random.seeded_run import (
    FAULTY_TIME,
    SimulationResult,
    SimulationSettings,
    run_seed,
)
from bloomish.runtime.simulation.world.fault_schedule import NodeFault, ScheduledFault
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.workload import Insert

MOMENT = 8_000  # microseconds: about as long as a decision takes
WORLDS = Path(__file__).parent / "worlds"
# Promises and votes become lies when their disk is lost. No protocol here claims to survive that.
FAULTS = replace(
    PRESETS["all"], losedisk=0, loss=0.15, delay=0.1, restart=6, pause=2, partition=2, oneway=2
)


class Fall(int):
    """Return a moment at which a node goes down, pauses or comes back."""

    fault: NodeFault

    def __new__(cls, time: int, fault: NodeFault) -> Fall:
        made = super().__new__(cls, time)
        made.fault = fault
        return made


Load = Callable[[random.Random, Sequence[Fall]], Iterable[Insert]]
"""What clients do, given the moments at which nodes fail."""
Plot = Callable[[random.Random], Iterable[ScheduledFault]]
"""Faults that a protocol must survive in addition to the random ones."""


def no_plot(chance: random.Random) -> Iterable[ScheduledFault]:
    return ()


def world(name: str) -> SimulatedCluster:
    """`paxos`, or `paxos:cluster` if the module has several clusters."""
    module, _, cluster = name.partition(":")
    return load_cluster(f"{WORLDS / module}.py" + (f":{cluster}" if cluster else ""))


@dataclass(frozen=True)
class Campaign:
    """What clients do, new for every seed. `ticks` is the length of each phase of a run."""

    cluster: SimulatedCluster
    load: Load
    rates: FaultRates = FAULTS
    ticks: int = 2_500
    plot: Plot = no_plot

    def run(self, seed: int) -> SimulationResult:
        """Choose the faults and actions of a seed.

        The faults come first, and half of the clients' actions happen around them.
        """
        plotted = list(self.plot(random.Random(f"plot/{seed}")))
        falls = [
            Fall(time, fault)
            for fault in (*draw_faults(self.rates, self.cluster.nodes, FAULTY_TIME, seed), *plotted)
            if isinstance(fault, NodeFault)
            for time in (fault.start, fault.end)
            if 0 < time < FAULTY_TIME
        ]
        inserts = sorted(self.load(random.Random(f"load/{seed}"), falls), key=lambda one: one.time)
        settings = SimulationSettings(
            self.cluster, self.rates, self.ticks, inserts=inserts, faults=plotted
        )
        return run_seed(settings, seed)

    def holds(self, seeds: Iterable[int]) -> list[SimulationResult]:
        """Run every seed, and name the first one in which a property breaks."""
        outcomes = []
        for seed in seeds:
            outcome = self.run(seed)
            broken = [str(one) for one in outcome.violations]
            assert not broken, f"seed {seed}: {broken}"
            assert not outcome.rejected_rows, f"seed {seed}: {outcome.rejected_rows} rows rejected"
            outcomes.append(outcome)
        return outcomes

    def broken(self, seed: int) -> set[str]:
        """Return the properties that break in the run of a seed."""
        return {one.collection for one in self.run(seed).violations}


def moments(chance: random.Random, falls: Sequence[int], count: int) -> list[int]:
    """Return sorted moments, half of them close to a moment when a node goes down or comes back."""
    times = []
    for number in range(count):
        if falls and number % 2:
            times.append(max(0, chance.choice(falls) - MOMENT + chance.randrange(2 * MOMENT)))
        else:
            times.append(chance.randrange(FAULTY_TIME * 3 // 4))
    return sorted(times)


def at(time: int, node: str, collection: str, *rows: Sequence[object]) -> Insert:
    return Insert(time, node, collection, tuple(tuple(row) for row in rows))
