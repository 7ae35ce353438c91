"""A replica with large tables catches up from the log after a short absence."""

import pytest

from bloomish.runtime.node.replica import log_retention
from tests.operations.runs import Run, play, software
from tests.operations.workloads import service


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("limits", "seconds", "needs_snapshot"),
    [
        ({}, 2, True),
        ({"ROWS_PER_SECOND": 1}, 2, False),
        ({"ROWS_PER_SECOND": 1, "LONGEST": 1.0}, 5, True),
        ({"ROWS_PER_SECOND": 1, "LARGEST": 1000}, 5, True),
    ],
)
def test_the_others_keep_their_entries_within_limits(monkeypatch, limits, seconds, needs_snapshot):
    for name, value in limits.items():
        monkeypatch.setattr(log_retention, name, value)
    workload = service()
    run = Run(workload, software("service"), seed=1)
    run.faulty = run.writing = False
    run.found()
    first, _, last = run._machines()

    def write_for(seconds):
        for _ in range(5 * seconds):
            run._write(first, workload.writes[1])
            run.world.run(0.2)

    write_for(2)
    last.crash()
    write_for(seconds)
    last.start()
    write_for(2)
    run._judge()
    assert (last.snapshot_at > 0) == needs_snapshot
    run._wait("an empty log", lambda: not first.rows("log"))


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize("seed", range(20))
def test_the_operator_does_everything_while_replicas_await_each_other(monkeypatch, seed):
    monkeypatch.setattr(log_retention, "ROWS_PER_SECOND", 10)
    assert play("service", seed)
