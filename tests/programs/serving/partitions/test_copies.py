"""A group reads its copies of shared tables at home, within their bound."""

import pytest

from bloomish import Refused
from bloomish.programs.serving.partitions.copies import TOO_OLD
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from tests.programs.serving.partitions.chain import Chain
from tests.programs.serving.partitions.simulated import Run
from tests.services.simulated import fire_without_violations, groups_of

OSLO, ROME = "1/oslo", "2/rome"
AT_OSLO = {"at": "s1-0"}


def stocked(faults=""):
    run = Run(Chain, 1, faults)
    run.ask("set_price", "tea", 300, at="s0-0")
    run.ask("receive", OSLO, "tea", 5, **AT_OSLO)
    run.go(2.5 - run.world.now / SECOND)
    return run


def reasons(run, node):
    return {row[1][1] for row in run.world.outputs(node, "serving.reply")}


def sell_once(run):
    """Return the outcome of one attempt at Oslo, or None if the call must be tried again."""
    call = run.call("sell", OSLO, "tea", **AT_OSLO)
    run.go(0.09, lambda: call.outcome is not None)
    run.open.clear()
    return call.outcome


@pytest.mark.slow
def test_a_group_that_is_cut_off_sells_through_a_restart_until_its_bound():
    run = stocked("partition s1-0|s0-0,s2-0 3.0-16.0; restart s1-0 4.0-4.2")
    run.go(3)
    run.ask("set_price", "tea", 400, at="s0-0")
    assert sell_once(run).rows[0].cents == 300
    assert run.ask("price_of", OSLO, "tea", **AT_OSLO) == [(300,)]

    run.go(6.5)
    assert sell_once(run) is None
    query = run.call("price_of", OSLO, "tea", **AT_OSLO)
    run.go(0.09)
    run.open.clear()
    assert query.outcome is None
    assert TOO_OLD in reasons(run, "s1-0")
    assert run.ask("takings", OSLO, **AT_OSLO) == [(300,)]
    assert run.ask("offered", OSLO, **AT_OSLO) == []  # that table has a longer bound
    assert run.rows("serving.locks") == run.rows("serving.debts") == []

    run.go(7)
    assert sell_once(run).rows[0].cents == 400


@pytest.mark.slow
@pytest.mark.parametrize(("writer", "reader"), [("s0-0", "s1-0"), ("s2-0", "s2-0")])
def test_a_session_sees_its_own_writes_also_through_a_node_that_forwards(writer, reader):
    run = stocked()
    for price in (1, 2, 3):
        (done,) = run.finish(run.call("set_price", "tea", price, at=writer))
        assert run.ask("price_of", OSLO, "tea", at=reader, session=done.token) == [(price,)]
    (done,) = run.finish(run.call("set_price", "jam", 9, at=writer))
    run.ask("give", OSLO, "jam", at=reader, session=done.token)
    with pytest.raises(Refused, match="of_item"):
        run.ask("give", OSLO, "oil", at=reader, session=done.token)


@pytest.mark.slow
def test_commits_place_their_writes_by_a_column_in_any_place():
    run = stocked()
    first, second = (run.ask("sell", OSLO, "tea")[0][0] for _ in range(2))
    run.ask("introduce", ROME, "tea", 450)
    run.go(1.5)
    run.ask("exchange", OSLO, first, ROME)
    run.ask("void", OSLO, second, "0/office")
    run.go(0.5)
    assert run.world.rows("s1-0", "sales") == [(first, OSLO, "tea", 450)]
    assert [row[1:] for row in run.world.rows("s2-0", "sales")] == [(ROME, "tea", 0)]
    stock = [run.world.rows(node, "stock") for node in run.nodes]
    assert stock == [[("tea", "0/office", 1)], [("tea", OSLO, 3)], [("tea", ROME, 1)]]
    for key in ("oslo", "3/oslo", "01/oslo", "1"):
        with pytest.raises(Refused, match="no such group"):
            run.ask("receive", key, "tea", 1)


@pytest.mark.slow
def test_many_changes_arrive_in_stages_and_take_effect_at_once():
    run = Run(Chain, 1, "partition s1-0|s0-0,s2-0 0.8-2.0")
    run.go(0.9)
    run.finish(*(run.call("announce", f"i{n}", "x" * 200_000, at="s0-0") for n in range(12)))
    sizes = set()
    stages = set()

    def is_copied():
        sizes.add(len(run.world.rows("s1-0", "offers")))
        stages.add(len(run.world.rows("s1-0", "serving.staged_bucket")))
        return 12 in sizes

    run.go(8, is_copied)
    assert sizes == {0, 12}
    assert len(stages) > 2
    run.ask("withdraw", "i3")
    run.go(1.5)
    assert run.world.rows("s1-0", "offers") == run.world.rows("s0-0", "offers")
    assert len(run.world.rows("s1-0", "offers")) == 11


@pytest.mark.slow
def test_invented_calls_keep_the_promises_under_all_faults():
    fire_without_violations(groups_of(Chain), "removed_row_1 copy_need_1", 2)


@pytest.mark.slow
@pytest.mark.parametrize("entry", ["s0-0", "s1-0"])
def test_a_session_sees_its_own_writes_in_the_group_that_decides_its_commit(entry):
    run = stocked("partition s2-0|s0-0 3.0-4.5")
    ((sale, _),) = run.ask("sell", OSLO, "tea", **AT_OSLO)
    run.go(0.6)
    (done,) = run.finish(run.call("set_price", "tea", 400, at="s0-0"))
    run.ask("exchange", OSLO, sale, ROME, session=done.token, at=entry)
    assert run.ask("takings", OSLO, **AT_OSLO) == [(400,)]
    assert run.rows("serving.foreign_need") == []
