"""Calls whose arguments are lattices do not merge, and do not conflict."""

import pytest

from bloomish import simulate
from bloomish.programs.services.shop import Shop


@pytest.mark.slow
@simulate(Shop, seeds=1, faults="none")
def test_two_such_calls_arrive_in_one_tick(run):
    run.ask("shop-0", "restock", "tea", 3)
    for call in [run.call("shop-0", "buy", user, {"tea": n}) for user, n in (("a", 1), ("b", 2))]:
        call.result()
    assert not run.world.rejected_rows
    assert run.ask("shop-0", "in_stock", "tea", latest=True).rows == [(0,)]
