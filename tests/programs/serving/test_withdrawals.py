"""A call that can never take effect says so, and one that says so never takes effect."""

import random

import pytest

from bloomish import NodeUnavailable, OutcomeUnknown, connect
from bloomish.programs.serving.partitions.forwarding import ABSENT
from bloomish.programs.serving.records import RETRY, SESSION_AHEAD, WITHDRAWN
from bloomish.runtime.simulation.random.seeded_run import run_seed
from bloomish.runtime.simulation.services.clients import SimulatedClients
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from tests.programs.serving.test_transcripts import ledger, stock
from tests.runtime.client.service.test_task_limits import run_of
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.services.simulated import under_all_faults
from tests.waiting import until

pytestmark = pytest.mark.slow
CUT = "partition c|a,b 1-4"


def begin(run, node, name, *arguments, **options):
    """Send one attempt of a call.  Its client makes no other attempt."""
    call = run.call(node, name, *arguments, **options)
    call.deadline = run.world.now
    return call


def withdraw(run, call):
    """Return the outcome and the reason with which a request ends when it is withdrawn."""
    node, request = call.exchange.node, call.request
    run.insert(node, "serving.withdrawal", (request,))
    run.go(0.05)
    replies = run.outputs(node, "serving.reply")
    return next((result[:2] for name, result, _ in replies if name == request), None)


def stock_after_the_cut(run):
    run.quiet()
    rows = run.rows("a", "stock")
    run.check()  # this repeats the calls that have timed out
    return rows


@pytest.mark.parametrize(("second", "is_sent"), [(1.1, True), (2, False)])
def test_a_call_without_a_majority_can_be_withdrawn_until_it_is_sent(second, is_sent):
    run = run_of(stock(), CUT)
    run.ask("a", "restock", 1, 10)
    run.go(second)
    call = begin(run, "c", "write_off", 1, 3)
    run.go(0.1)
    assert withdraw(run, call) == (None if is_sent else (RETRY, WITHDRAWN))
    assert stock_after_the_cut(run) == [(1, 7 if is_sent else 10)]


def test_a_call_stays_while_another_request_waits_for_it():
    run = run_of(stock(), CUT)
    run.ask("a", "restock", 1, 10)
    run.go(2)
    first, _ = (begin(run, "c", "write_off", 1, 3, idempotency_key="k") for _ in range(2))
    run.go(0.1)
    assert withdraw(run, first) is None
    assert stock_after_the_cut(run) == [(1, 7)]


@pytest.mark.parametrize(("writer", "reader"), ["ca", "ac"])
def test_a_call_that_waits_for_its_session_says_so(writer, reader):
    run = run_of(stock(), CUT)
    run.go(2)
    run.ask(writer, "restock", 1, 10)
    call = begin(run, reader, "restock", 1, 5, session="test")
    run.go(0.1)
    assert withdraw(run, call) == (RETRY, SESSION_AHEAD)
    assert stock_after_the_cut(run) == [(1, 10)]


def test_requests_for_a_silent_group_are_not_sent_until_it_answers_again():
    cluster = ledger()
    near, far = cluster.nodes[:3], cluster.nodes[3:]
    run = run_of(cluster, f"partition {','.join(near)}|{','.join(far)} 1-8")
    run.go(1)
    for _ in far:
        begin(run, near[0], "transfer", 0, 1, 1)
        run.go(1.8)
    call = begin(run, near[0], "transfer", 0, 1, 50)
    run.go(0.01)
    assert (call.attempts.problem, call.attempts.unanswered) == (ABSENT, False)
    run.go(2)
    run.ask(near[0], "transfer", 0, 1, 10)
    run.quiet()
    assert (0, 90) in run.rows(far[0], "balance")
    run.check()


@pytest.mark.parametrize("cluster", [stock, ledger])
def test_withdrawals_at_any_moment_keep_all_promises(cluster, monkeypatch):
    attempt, take_reply = SimulatedClients._attempt_call, SimulatedClients._on_reply
    chance, reasons = random.Random(0), set()

    def attempt_and_withdraw(clients, call, node):
        attempt(clients, call, node)
        world = call.world
        if not world.network.healed:
            time = world.now + chance.randrange(SECOND // chance.choice((2, 20, 500)))
            world.at(time, world.insert, node, "serving.withdrawal", [(call.request,)])

    def give_up_after_a_withdrawal(clients, call, reply, early):
        if reply[1][0] == RETRY and call.exchange.call.operation in clients.names:
            reasons.add(reply[1][1])
            if not call.world.network.healed:  # so the judge knows that the call has no effect
                call.deadline = call.world.now
        take_reply(clients, call, reply, early)

    monkeypatch.setattr(SimulatedClients, "_attempt_call", attempt_and_withdraw)
    monkeypatch.setattr(SimulatedClients, "_on_reply", give_up_after_a_withdrawal)
    for seed in range(6):
        result = run_seed(under_all_faults(cluster()), seed)
        assert not result.violations and result.services[0].decided, seed
    assert reasons >= ({WITHDRAWN, SESSION_AHEAD} if cluster is stock else {ABSENT})


SHOPS = """
from bloomish import *

cents, item, one, other = variables("cents item one other")

class Shops(Service, offline=True):
    partition(by="shop", groups=3, place="prefix")
    prices = table(item=Key(str), cents=int).copied(seconds=86_400)
    takings = counter(shop=str)
    set_price = operation(item=str, cents=int)
    sell = operation(shop=str, item=str)
    move = operation(source=str, target=str)

    prices(item, cents) <+- set_price(item, cents)
    takings.add(one, cents) <+ sell(one, item) & prices(item, cents)
    takings.add(one, -1) <+ move(one, _)
    takings.add(other, 1) <+ move(_, other)

cluster = Cluster(shop=Shops)
"""


def error_of(node, *call, **options):
    with pytest.raises(NodeUnavailable) as caught:
        node.ask(*call, **options)
    assert not isinstance(caught.value, OutcomeUnknown)
    return str(caught.value)


def test_real_clients_learn_why_a_call_has_no_effect(tmp_path):
    (path := shared_path(tmp_path, "withdrawn_shops.py")).write_text(SHOPS)
    with site_of(tmp_path, path, "shop0-0", "shop1-0", "shop2-0") as site:
        site.nodes["shop0-0"].ask("set_price", "tea", 3, timeout=60)
        until(lambda: site.rows("prices", "shop1-0"))
        site.stop("shop2-0")
        for name in ("shop1-0", "shop0-0"):  # the second node forwards the call
            assert ABSENT in error_of(site.nodes[name], "move", "1/oslo", "2/rome", timeout=1.4)
        site.stop("shop1-0")
        token = site.nodes["shop0-0"].ask("set_price", "tea", 4, timeout=60).token
        site.stop("shop0-0")
        site.found("shop1-0")
        with connect("shop1-0", cluster=site.file) as shop:
            shop.ask("sell", "1/oslo", "tea", timeout=60)
            error = error_of(shop, "sell", "1/oslo", "tea", session=token, timeout=2)
            assert SESSION_AHEAD in error and "`session=None`" in error
        site.found("shop0-0", "shop2-0")
        site.nodes["shop1-0"].ask("sell", "1/oslo", "tea", session=token, timeout=60)
        assert (site.rows("takings", "shop1-0"), site.rows("takings", "shop2-0")) == (
            [("1/oslo", 7)],
            [],
        )
