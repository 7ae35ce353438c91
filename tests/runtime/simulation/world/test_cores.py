"""With the engine, the core of the native loop decides in a simulation what may leave a node."""

from collections import Counter
from dataclasses import replace

import pytest

from bloomish import (
    Address,
    Cluster,
    Program,
    _,
    channel,
    input,
    roster,
    simulate,
    table,
    variables,
)
from bloomish.runtime.node.step.native_core import NativeCore
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.runtime.simulation.world.test_durable_channels import COUNTING, FAULTS, counts, load

pytestmark = needs_engine
node, value = variables("node value")


def totals(evaluator):
    """Return the counts of some runs with faults, and fail if a message did not count once."""
    found = []

    @simulate(COUNTING, coordinate=False, seeds=2, faults=FAULTS, evaluator=evaluator)
    def each_event_counts_once(run):
        load(run)
        assert counts(run, "received") == [sum(counts(run, "sent"))] * 3
        found.append((counts(run, "sent"), run.world.ticks, run.world.messages))

    each_event_counts_once()
    return found


@pytest.mark.slow
def test_the_engine_takes_most_steps_and_the_run_is_that_of_python(monkeypatch):
    step, is_native = NativeCore._run_native_step, Counter()

    def counted(core, now):
        done = step(core, now)
        is_native[done is not None and done.is_urgent is not None] += 1
        return done

    monkeypatch.setattr(NativeCore, "_run_native_step", counted)
    assert totals("engine") == totals("reference")
    assert is_native[True] > 5 * is_native[False] > 0


class Telling(Program):
    nodes = roster("node")
    put = input(value=int)
    saved = table(value=int, durable=True)
    told = channel(to=Address, value=int)
    heard = table(value=int)

    saved(value) <= put(value)
    told(node, value) < ~(saved(value) & nodes(node))
    heard(value) <= told(_, value)


@pytest.mark.parametrize("forgets_the_sync", [False, True])
def test_a_simulated_disk_syncs_when_the_engine_says_so(monkeypatch, forgets_the_sync):
    """With the mistake, only the engine believes that peers can give the table back."""

    from bloomish import _engine

    def mistaken(engine, delivery, policy):
        return right(engine, delivery, replace(policy, recoverable={"saved"}))

    right = _engine.NativeCore
    if forgets_the_sync:
        monkeypatch.setattr(_engine, "NativeCore", mistaken)

    @simulate(Cluster(node=Telling * 2), coordinate=False, seeds=1, faults="none")
    def tell(run):
        run.go(0.05)
        run.insert("node-0", "put", (7,))
        run.go(0.1)
        assert run.rows("node-1", "heard") == [(7,)]
        assert bool(run.world.nodes["node-0"].disk.get("saved")) != forgets_the_sync

    tell()
