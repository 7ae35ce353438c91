"""A replica stalls in a join that hangs, as it does in a function."""

import pytest

from bloomish.programs.log.interface import GIVE_UP
from bloomish.runtime.evaluate import local_fault_classification
from bloomish.runtime.node.replica import stalled_commands
from tests.operations.machines import Software
from tests.operations.runs import Run
from tests.operations.workloads import HERE, Workload, Write, _version


@pytest.mark.slow
def test_the_operator_gives_up_a_join_that_hangs(monkeypatch) -> None:
    monkeypatch.setattr(stalled_commands, "FIRST_TRY", 0.1)
    monkeypatch.setattr(stalled_commands, "BEAT_SECONDS", 0.0001)  # no pause ends
    monkeypatch.setattr(local_fault_classification, "AGAIN", 0.0)  # a known join ends at once
    write = Write("take", lambda word: (word, word), "lengths", 0)
    workload = Workload(_version(f"{HERE}/endless.py", True), (write,))
    run = Run(workload, Software(workload.version), seed=1)
    run.faulty = run.writing = False
    run.world.happened["failing function"] += 1
    run.found()
    first = run._machines()[0]
    first.insert("take", ("1", "join"))
    run._wait("stall", lambda: "'join')" in " ".join(run._problems()))
    first.insert(run.software.log + GIVE_UP, (1,))
    run._judge()
    assert "join" not in run._words(first, write)
