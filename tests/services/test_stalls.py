"""A replica that has stood still does not run a request that may have lain unread."""

import pytest

from bloomish.programs.services.bank import Bank
from bloomish.runtime.evaluate.evaluators import make_evaluator
from tests.services.simulated import cluster_of


class LoneBank(Bank, offline=True):
    pass


@pytest.mark.slow
def test_requests_are_turned_away_for_a_moment_after_a_stall():
    member = cluster_of(LoneBank, free=frozenset()).members[0]
    replica = make_evaluator(member.program, member.externals, node="a", rosters={"replica": ["a"]})
    beats = iter(range(1, 1000))

    def outcomes(now, request=""):
        replica.insert("serving.order.log.detector.beat", [(next(beats),)])
        if request:
            replica.insert("total", [(request, ("", 0, ()), False)])
        ticks = [replica.tick(now) for _ in range(8)]
        return [row[1][0] for tick in ticks for row in tick.events.get("serving.reply", ())]

    outcomes(0.0)
    assert outcomes(50.0, "after a short pause") == ["ok"]
    assert outcomes(200.0, "after a stall") == ["retry"]
    assert outcomes(201.0, "still in the buffer") == ["retry"]
    outcomes(203.0)
    assert outcomes(203.1, "new") == ["ok"]
