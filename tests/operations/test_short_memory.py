"""Simulated replicas lack memory: they never differ by it, and lose nothing that was answered."""

from collections import Counter

import pytest

from bloomish.ir.service_structure import SERVING
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.node.replica.admission_control import NO_MEMORY, SHORTAGE
from tests.operations import test_groups
from tests.operations.machines import Machine, Software
from tests.operations.runs import Run, software
from tests.operations.workloads import service, service_with_large_calls

pytestmark = pytest.mark.slow


class Cramped(Run):
    """Among the usual faults, some replicas or all of them lack the memory for a large call."""

    def actions(self):
        return [self.large_call]

    def large_call(self) -> None:
        world, word = self.world, f"large {next(self.world.names)}"
        cramped = self.chance.sample(sorted(world.all), self.chance.randint(1, 3))
        world.happened["failing function"] += 1  # lets a tick fail

        def spare_memory(machine: Machine) -> int | None:
            world.happened["lacks memory"] += machine.name in cramped
            return 0 if machine.name in cramped else None

        world.spare_memory, caller = spare_memory, self.chance.choice(self._machines())
        self._wait("caller", lambda: caller.up and self._ready(caller))
        self._write(caller, self.workload.writes[1], word)
        world.run(2)
        self._wait("end of the stall", self._is_healthy)
        counts = word in self._words(self._machines()[0], self.workload.writes[1])
        world.happened["counts" if counts else "has no effect"] += 1


@pytest.mark.skipif(not is_engine_built(), reason="only the engine estimates what a call needs")
def test_a_call_that_some_replicas_lack_the_memory_for_counts_everywhere_or_nowhere() -> None:
    workload, happened = service_with_large_calls(), Counter[str]()
    installed = Software(workload.version)
    wanted = {"lacks memory", "counts", "has no effect", "failed"}
    for seed in range(20):
        run = Cramped(workload, installed, seed)
        happened += run.run(steps=3)
        happened += Counter(failed=len(run.failed))
        if seed and wanted <= happened.keys():
            break
    assert wanted <= happened.keys()


def turn_away(run: Run, word: str = "word 0") -> None:
    """Let all replicas of a run be short of memory, and check that they turn a new call away."""
    for machine in run._machines():
        machine.insert(f"{SERVING}.{SHORTAGE}", ("full",))
    run.world.run(0.5)
    outcomes = []
    run.world.on_output = lambda machine, output, row: outcomes.append(row[1][0])
    write = run.workload.writes[0]
    run._machines()[0].insert(write.input, write.row(word))
    run._wait("refusal", lambda: NO_MEMORY in outcomes)
    run.world.on_output = run._output


def test_a_free_call_that_was_answered_reaches_replicas_that_are_short() -> None:
    run = Run(service(), software("service"), 0)
    run.faulty = run.writing = False
    run.found()
    run._wait("health", run._is_healthy)
    alone, *others = run._machines()
    run.world.cut |= {(alone.name, other.name) for other in others}
    run._write(alone, run.workload.writes[0])
    run._wait("answer", lambda: run.acknowledged)
    turn_away(run)
    assert all(run._missing(other, run.acknowledged) for other in others)
    run.world.cut.clear()
    run._wait("spreading", lambda: not any(run._missing(one, run.acknowledged) for one in others))


def test_a_commit_writes_to_a_group_that_is_short() -> None:
    operator = test_groups.Operator(0)
    caller, short = operator.runs
    caller.faulty = caller.writing = False
    operator.found()
    caller._wait("health", lambda: caller._is_healthy() and short._is_healthy())
    words = (f"word {number}" for number in range(100, 200))
    turn_away(short, next(one for one in words if len({*test_groups.accounts(1, one)}) == 1))
    for _ in range(10):
        caller._write(caller._machines()[0], caller.workload.writes[0])
    caller._wait("answers", lambda: len(caller.acknowledged) == 10)
    caller._wait("rows", lambda: all(one.evaluator.count("got") for one in short._machines()))
