"""Insertion preserves meaning: every coordinated run is a run of the original program."""

from __future__ import annotations

import pytest

from bloomish import Cluster, Program, _, coordinate, table
from bloomish.analysis.coordinate import deployed_of
from bloomish.runtime.simulation.world.workload import random_inserts
from tests.analysis.coordination.replay import Differs, replay, simulated
from tests.analysis.coordination.sample import sampled
from tests.analysis.coordination.test_helps import check_plan
from tests.analysis.coordination.test_meeting import Customer, Orders, Shop, item, user
from tests.programs.decisions import golden, target

TOGETHER, IN_STAGES = 3_000, 2_000_000
"""How long the inserts of a run take, in microseconds: all at once, or one after the other."""


def check_runs(target: type[Program] | Cluster, nodes: int, seeds: int) -> None:
    """Replay some runs of a target, if a log or atomic commit is inserted into it.

    A seal holds rows back until all have come, which the tests of seals look at.  An agreed time
    is not the clock of any tick: see `test_agreed.py`.
    """
    made = coordinate(target, nodes=nodes, log="contract")
    check_plan(made)
    mechanisms = {one.mechanism for one in made.plan.insertions}
    if not mechanisms or "seal" in mechanisms or any(one.agreed for one in made.plan.insertions):
        return
    before = deployed_of(target, nodes)
    for seed in range(seeds):
        time = IN_STAGES if seed % 2 else TOGETHER
        replay(before, made.deployed, random_inserts(simulated(before), seed, 3, time), seed)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", sampled((n for n, lines in golden().items() if lines[1:]), 32))
def test_every_program_does_what_it_could_have_done(name: str) -> None:
    check_runs(target(name), nodes=2, seeds=2)


class Hoarding(Orders):
    """What an insertion must not do: a cancellation stays, and meets all later orders."""

    cancels = table(user=str)
    orders = table(user=str, item=int, durable=True)
    cancelled = table(item=int, durable=True)

    orders(user, item) <= Orders.order(_, user, item)
    cancelled(item) <= cancels(user) & orders(user, item)
    cancels(user) <= Orders.cancel(_, user)


def test_a_message_that_is_kept_is_found() -> None:
    before = deployed_of(Cluster(shop=Shop, customer=Customer))
    after = deployed_of(Cluster(shop=Hoarding, customer=Customer))
    inserts = random_inserts(simulated(before), 1, 3, IN_STAGES)
    with pytest.raises(Differs, match="which nobody had sent"):
        replay(before, after, inserts, 1)
