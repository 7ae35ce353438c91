"""Replicas spend their rights without the log, and never more than there is."""

import asyncio
from contextlib import AsyncExitStack
from functools import cache

import pytest
from click.testing import CliRunner

from benchmarks.embedded import free_ports
from bloomish import (
    NodeUnavailable,
    Refused,
    Service,
    _,
    compile,
    counter,
    invariant,
    join,
    operation,
    query,
    variables,
)
from bloomish.analysis.report.service_report import render_text
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.cli.main import run as command
from bloomish.cli.status import status
from bloomish.runtime.simulation.explain.service_report import explain_service
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun
from bloomish.runtime.simulation.services.service_simulation import ServiceWorld
from bloomish.runtime.simulation.world.fault_schedule import parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster

NODES = ("a", "b", "c")
item, m, n = variables("item m n")


def shop(escrow=True, bound=lambda stock: stock(item, n) & (n < 0)):
    class Shop(Service):
        stock = counter(item=str, escrow=escrow)
        sold_out = invariant(item=str)
        restock = operation(item=str, qty=int)
        buy = operation(item=str, qty=int)
        write_off = operation(item=str, qty=int, ordered=True)
        left = query(item=str).returns(qty=int)

        sold_out(item) <= bound(stock)
        restock.refuse("not positive") <= restock(_, n) & (n <= 0)
        stock.add(item, n) < +restock(item, n)
        stock.add(item, -n) < +buy(item, n)
        stock.add(item, -n) < +write_off(item, n)
        left.answer(n) <= left(item) & stock(item, n)

    return Shop


def explained(service):
    return {one.operation.name: one for one in explain_service(compile(service)).operations}


def test_the_plan_has_the_class_and_its_cost():
    report = render_text(explain_service(compile(shop())))
    assert "buy        escrow   answered at once while its replica has rights to stock" in report
    assert "if a replica dies" in report and "3 operations, 1 free, 1 escrow, 1 ordered" in report


def test_the_plan_proposes_escrow():
    found = explained(shop(escrow=False))
    assert found["buy"].word == "ordered"
    assert "declare stock with `escrow=True`" in found["buy"].fixes[-1]
    assert "if a replica dies" in found["buy"].fixes[-1]


@pytest.mark.slow
@pytest.mark.parametrize(
    "bound",
    [
        lambda stock: stock(item, n) & (n < 5),
        lambda stock: stock(item, n) & (n < 0) & (item != "air"),
    ],
)
def test_another_bound_gets_no_escrow(bound):
    buy = explained(shop(bound=bound))["buy"]
    assert buy.word == "ordered" and "`escrow=True` has no effect" in buy.notes[0]


@pytest.mark.slow
def test_an_operation_that_answers_the_value_stays_ordered_and_orders_the_others():
    base = shop()

    class Telling(base):
        take = operation(item=str).returns(left=int)
        base.stock.add(item, -1) < +take(item)
        take.answer(m) <= take(item) & base.stock(item, m)

    found = explained(Telling)
    assert found["take"].word == found["buy"].word == "ordered"
    assert found["buy"].reason == "it can change the outcome of take" and found["buy"].witness


# ------------------------------------------------------------------ three simulated replicas


@cache
def cluster():
    source = compile(shop())
    plan = plan_service(source)
    made = compile_service(source, plan.free, "replica", plan.escrow)
    members = tuple(ClusterMember(node, made.program, made.externals) for node in NODES)
    return SimulatedCluster("Shop", members, {"replica": NODES})


def stocked(faults=""):
    """Return a run in which each replica has sold one tea through the log, and 600 are left."""
    run = SimulatedRun(ServiceWorld(cluster(), planned=parse_schedule(faults, NODES)), 0)
    run.go(1.0)
    run.ask("a", "restock", "tea", 603)
    run.go(0.2)
    assert not any(is_early(run, node, 1) for node in NODES)
    run.go(2.0 - run.world.now / 1e6)
    return run


def rights(run, node="a"):
    return {member[0]: amount for _, member, _, amount in run.rows(node, "serving.valid_right")}


def is_early(run, node, qty):
    return bool(run.ask(node, "buy", "tea", qty, session=None).token.needs)


def sell_out(run, nodes):
    """Buy in parallel until each replica has said "sold out".  Return how many were sold."""
    sold, nodes = 0, list(nodes)
    while nodes:
        for node, call in [(one, run.call(one, "buy", "tea", 10)) for one in nodes * 4]:
            try:
                call.result()
                sold += 10
            except Refused:
                nodes = [one for one in nodes if one != node]
    return sold


@pytest.mark.slow
def test_a_replica_that_is_cut_off_sells_its_share_and_no_more():
    run = stocked("partition c|a,b 2.0-30.0")
    share = rights(run)["c"]
    assert 50 < share <= 100 and is_early(run, "c", share - 3)
    run.go(12.0)
    calls = [run.call("c", "buy", "tea", 1) for _ in range(5)]
    run.go(1.0)
    assert sum(call.outcome is not None for call in calls) == 3
    run.quiet()
    assert run.rows("a", "stock") == [("tea", 600 - share - 2)]


@pytest.mark.slow
def test_all_is_sold_before_anybody_is_told_sold_out():
    run = stocked()
    assert sell_out(run, NODES) == 600
    run.quiet()
    assert all(run.rows(node, "stock") == [("tea", 0)] for node in NODES)


@pytest.mark.slow
def test_an_ordered_call_gets_the_rights_back_and_grants_pause():
    run = stocked()
    assert run.ask("b", "write_off", "tea", 540).rows == []
    assert not rights(run) and not is_early(run, "a", 1) and not rights(run)
    run.go(11.0)
    assert [is_early(run, "a", 1) for _ in range(3)][-1]


@pytest.mark.slow
def test_idle_rights_return():
    run = stocked()
    for _second in range(13):
        assert is_early(run, "b", 1)
        run.go(1.0)
    assert set(rights(run)) == {"b"}


@pytest.mark.slow
def test_the_rights_of_a_dead_replica_wait_for_it():
    run = stocked("restart c 2.0-20.0")
    with pytest.raises(NodeUnavailable):
        run.ask("a", "buy", "tea", 600)
    with pytest.raises(Refused, match="sold_out"):
        run.ask("a", "buy", "tea", 601)
    run.go(8.0)
    assert run.ask("a", "buy", "tea", 600).rows == []


def test_the_rights_of_a_removed_replica_return():
    run = stocked("crash c 2.0")
    assert sell_out(run, "ab") == 600


# ------------------------------------------------------------------ three real replicas


@pytest.mark.slow
def test_a_dead_holder_is_named_and_cannot_return_after_its_removal(tmp_path, capsys):
    file = tmp_path / "cluster.toml"
    nodes = "".join(f'shop-{n} = "127.0.0.1:{port}"\n' for n, port in enumerate(free_ports(3)))
    file.write_text(f'program = "bloomish.programs.services.shop"\n[nodes]\n{nodes}')

    async def members(*arguments):
        return await asyncio.to_thread(command, ["members", *arguments, "--cluster", str(file)])

    async def started(stack, *numbers):
        opening = (join(file, name=f"shop-{n}", data=tmp_path) for n in numbers)
        return await asyncio.gather(*map(stack.enter_async_context, opening))

    async def main():
        async with AsyncExitStack() as stack:
            first, second, third = await started(stack, 0, 1, 2)
            await third.ask("restock", "tea", 601, timeout=60)
            await third.ask("buy", "ada", {"tea": 1}, timeout=60)
            await asyncio.gather(first.close(), second.close())
            await third.ask("buy", "di", {"tea": 100})  # only its disk has this call
        async with AsyncExitStack() as stack:
            first, second = await started(stack, 0, 1)
            await first.ask("buy", "bo", {"tea": 500}, timeout=60)
            with pytest.raises(NodeUnavailable):
                await second.ask("buy", "cy", {"tea": 1}, timeout=2)
            shown = await asyncio.to_thread(CliRunner().invoke, status, ["--cluster", str(file)])
            assert 'rights: shop-2 holds 100 of stock("tea")' in shown.output
            assert "nobody can spend 100 of stock until shop-2 is back" in shown.output
            assert await members("remove", "shop-2", "--force") == 0
            await second.ask("buy", "cy", {"tea": 100}, timeout=60)
            await started(stack, 2)
            assert await members("add", "shop-2") == 2
            assert "may spend escrow rights" in capsys.readouterr().err

    asyncio.run(main())
