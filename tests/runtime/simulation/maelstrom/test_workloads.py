"""Every workload of Maelstrom, while the network is whole, while it is cut, and afterwards."""

import random
import statistics
from dataclasses import dataclass, replace

import pytest

from bloomish.analysis.check_pipeline import check
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.simulation.maelstrom.program_loading import load_program
from bloomish.runtime.simulation.maelstrom.report import (
    broadcast_latencies,
    find_problems,
    phase_reports,
)
from bloomish.runtime.simulation.maelstrom.workload_run import RunSettings, run_workload
from bloomish.runtime.simulation.maelstrom.workloads import WORKLOADS
from bloomish.targets.target_spec import TargetSpec


@dataclass(frozen=True)
class Solution:
    """A program for a workload."""

    name: str
    coordinate: bool = False

    @property
    def target(self) -> str:
        return f"bloomish.programs.maelstrom.{self.name}"

    @property
    def compiled(self) -> Compiled:
        return load_program(TargetSpec(self.target, coordinate=self.coordinate))


SOLUTIONS = {
    "echo": Solution("echo"),
    "unique-ids": Solution("unique_ids"),
    "broadcast": Solution("broadcast"),
    "g-set": Solution("g_set"),
    "g-counter": Solution("g_counter"),
    "pn-counter": Solution("pn_counter"),
    "kafka": Solution("kafka", coordinate=True),
    "lin-kv": Solution("lin_kv", coordinate=True),
    "txn-list-append": Solution("transactions", coordinate=True),
    "txn-rw-register": Solution("transactions", coordinate=True),
}


def wrong(compiled: Compiled, name: str) -> list[str]:
    """Return what is wrong with the answers of a program."""
    workload = WORKLOADS[name]
    return find_problems(run_workload(compiled, workload.clients, RunSettings()), workload)


def test_every_workload_has_a_solution() -> None:
    assert SOLUTIONS.keys() == WORKLOADS.keys()


@pytest.mark.slow
@pytest.mark.sample("pn-counter")
@pytest.mark.parametrize("name", WORKLOADS)
def test_workload(name: str) -> None:
    workload, solution = WORKLOADS[name], SOLUTIONS[name]
    done = run_workload(solution.compiled, workload.clients, RunSettings(varying=True))
    assert find_problems(done, workload) == []
    # Without coordination, both sides of a cut go on.  With a log, the majority does.
    answering = [phase.answering for phase in phase_reports(done)]
    assert answering == [5, 3 if solution.coordinate else 5, 5]


@pytest.mark.campaign
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("name", WORKLOADS)
def test_workload_during_many_cuts(name: str, seed: int) -> None:
    workload = WORKLOADS[name]
    cuts = random.Random(seed).choices(("one", "minority", "ring"), k=6)
    for latency in (0.001, 0.05):
        settings = RunSettings(
            latency=latency, varying=True, rate=30, seconds=5, cuts=cuts, seed=seed
        )
        done = run_workload(SOLUTIONS[name].compiled, workload.clients, settings)
        assert find_problems(done, workload) == []


@pytest.mark.slow
@pytest.mark.parametrize("name", WORKLOADS)
def test_the_analyzer_knows_which_programs_need_coordination(name: str) -> None:
    solution = SOLUTIONS[name]
    verdicts = check(solution.target).verdicts
    flagged = {one.collection for one in verdicts if one.word == "needs coordination"}
    if name == "pn-counter":
        # An answer may be too high or too low.  Maelstrom checks only the last ones.
        assert flagged == {"read_ok"}
    else:
        assert bool(flagged) == solution.coordinate


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name, one in SOLUTIONS.items() if one.coordinate])
def test_without_their_coordination_these_programs_answer_wrongly(name: str) -> None:
    assert wrong(replace(SOLUTIONS[name], coordinate=False).compiled, name) != []


@pytest.mark.slow
@pytest.mark.parametrize("name", ["broadcast", "g-set", "pn-counter"])
def test_without_durable_channels_messages_get_lost(name: str) -> None:
    compiled = SOLUTIONS[name].compiled
    forgetful = tuple(replace(c, durable=False) for c in compiled.program.collections)
    program = replace(compiled.program, collections=forgetful)
    assert wrong(Compiled(program, compiled.externals), name) != []


def test_a_program_for_another_workload_is_wrong() -> None:
    assert wrong(SOLUTIONS["echo"].compiled, "unique-ids") == [
        "no `generate` has succeeded: no input 'generate'; there are: echo"
    ]


@pytest.mark.slow
def test_a_program_that_does_not_answer_is_wrong() -> None:
    # With a seal, a read waits until all clients have finished, and they never say so.
    sealed = TargetSpec(SOLUTIONS["pn-counter"].target, coordinate=True, mechanism="seal")
    found = wrong(load_program(sealed), "pn-counter")
    assert "n0 does not answer the last request" in found
    assert "no `read` has succeeded: there is no answer" in found


# ------------------------------------------------ the broadcast challenge, with its targets


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("program", "most_messages", "median", "longest"),
    [("broadcast", 30, 0.4, 0.6), ("broadcast_batched", 20, 1.0, 2.0)],
)
def test_broadcast_to_25_nodes(
    program: str, most_messages: float, median: float, longest: float
) -> None:
    workload = WORKLOADS["broadcast"]
    done = run_workload(
        Solution(program).compiled, workload.clients, RunSettings(25, latency=0.1, rate=100)
    )
    assert find_problems(done, workload) == []
    latencies = broadcast_latencies(done)
    assert statistics.median(latencies) < median
    assert max(latencies) < longest
    whole = done.phases[0]
    requests = [one for one in done.operations if one.began < whole.end]
    assert whole.messages / len(requests) < most_messages
    if program == "broadcast":
        # One message to each other node, and its acknowledgement: nothing is sent twice.
        broadcasts = [one for one in requests if one.f == "broadcast"]
        assert whole.messages <= 2 * 24 * len(broadcasts)
