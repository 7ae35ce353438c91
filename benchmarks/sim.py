"""The simulator: ticks and states per second, speed compared with real time, and LDFI.

Everything runs in one thread, so the figures are the processor time of that thread.
"""

import time
from collections.abc import Iterator
from pathlib import Path

from benchmarks.row import Row, at_least, at_most, beside

HERE = Path(__file__).parent
DESKS = HERE / "programs" / "desks.py"
DEDALUS = HERE.parent / "programs" / "dedalus"


def run(quick: bool) -> Iterator[Row]:
    """Yield all figures."""
    yield from _world(60 if quick else 600)
    yield _coordinated_seed(10 if quick else 100)
    yield from _states(quick)
    yield from _ldfi()


def _world(seconds: int) -> Iterator[Row]:
    """Run five nodes that send to each other, with a timer of half a second each."""
    from bloomish.runtime.simulation.world.fault_schedule import SECOND
    from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
    from bloomish.runtime.simulation.world.world import World

    cluster = load_cluster(str(HERE / "programs" / "heartbeat.py"))
    world = World(cluster, 1)
    for number, node in enumerate(cluster.nodes):
        world.insert(node, "write", [(number, number)])
    started = time.process_time()
    world.run(seconds * SECOND)
    spent = time.process_time() - started
    evaluator = world.nodes[cluster.nodes[0]].evaluator.name
    note = f"{world.ticks:,} ticks, {world.messages:,} messages, {evaluator}"
    yield at_least(
        "heartbeat and replication, 5 nodes", "ticks/s", world.ticks / spent, 50_000, note=note
    )
    note = f"{seconds} virtual s in {spent:.2f} s"
    yield at_least("  virtual over real time", "x", seconds / spent, 500, note=note)


def _coordinated_seed(seeds: int) -> Row:
    """Book one seat at three desks under faults of the network, and wait for quiescence."""
    plain, coordinated = (_milliseconds_per_seed(seeds, with_log) for with_log in (False, True))
    name = "a seed of a simulated test, with a log"
    return beside(name, "ms", coordinated, "as written", plain, at_most=15)


def _milliseconds_per_seed(seeds: int, coordinate: bool) -> float:
    """Leave out the first seed, which plans the joins."""
    from bloomish import simulate
    from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun

    starts = []

    @simulate(str(DESKS), coordinate=coordinate, seeds=seeds + 2, faults="network")
    def book(run: SimulatedRun) -> None:
        starts.append(time.process_time())
        run.insert("desk-1", "book", ("a1", "ada"))
        run.quiet()

    book()
    return 1000 * (starts[-1] - starts[1]) / seeds


def _states(quick: bool) -> Iterator[Row]:
    from bloomish.runtime.simulation.explore.explorer import explore
    from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
    from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
    from bloomish.runtime.simulation.world.workload import overlapping_inserts

    cluster = load_cluster(str(DEDALUS / "broadcast_acknowledged.ded"), ("a", "b", "c"))
    limits = ExplorationLimits(states=20_000 if quick else 200_000, duplicates=0, reduce=False)
    started = time.process_time()
    space = explore(cluster, overlapping_inserts(cluster, 1), limits)
    spent = time.process_time() - started
    note = f"{len(space.states):,} states, {space.steps:,} steps"
    yield at_least("exploration, 3 nodes", "states/s", len(space.states) / spent, 20_000, note=note)


def _ldfi() -> Iterator[Row]:
    from bloomish.readers.dedalus import read_dedalus
    from bloomish.runtime.simulation.ldfi.fault_model import FaultBounds
    from bloomish.runtime.simulation.ldfi.fault_search import FaultSearch

    program = read_dedalus([DEDALUS / "bully_election.ded"]).program
    bounds = FaultBounds(("a", "b", "c"), 10, 9, 1)
    started = time.process_time()
    verdict = FaultSearch(program, bounds).search()
    spent = time.process_time() - started
    note = "certified" if verdict.counterexample is None else "counterexample"
    yield at_most("ldfi: bully election, 3 nodes, EOT 10", "s", spent, 10, note=note)
