"""A replica takes calls only as fast as it runs them.  The clock jumps, and ticks are made up."""

import asyncio
from collections import Counter
from functools import cache
from unittest.mock import Mock

import pytest

from bloomish import (
    Key,
    Program,
    Service,
    compile,
    function,
    input,
    operation,
    output,
    table,
    variables,
)
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.runtime.node.clients.call_queue import OVERLOADED, STEP, CallQueue
from bloomish.runtime.node.clients.client_session import ClientSession
from bloomish.runtime.node.status.latency_histograms import Histogram
from tests.runtime.node.clients.test_requests import Caller, started
from tests.runtime.node.support import in_virtual_time, now

key, request = variables("key request")


@function
def price(key: int) -> int:
    return key


class Shop(Service):
    rows = table(key=Key(int), price=int)
    put = operation(key=int, ordered=True)
    touch = operation(key=int, ordered=True)

    rows(key, price(key)) <+ put(key)  # fmt: skip
    rows(key, 0) <+ touch(key)  # fmt: skip


@cache
def compiled_shop():
    return compile_service(compile(Shop), set()).program


class Replica:
    """Stands for a node's rules and clients.  A tick takes `overhead`, and `cost` for each call."""

    def __init__(self, cost, overhead=0.0, is_follower=False):
        self._is_follower = is_follower
        self.cost, self.overhead = cost, overhead
        self.inputs = self.direct_inputs = frozenset({"put", "touch", "serving.finish.task"})
        self.open, self.ran, self.refused, self.steps = set(), {}, {}, []
        self._taken, self._ticking, self._histogram = [], None, Histogram()
        self._core = Mock(tick_number=0)
        self._core.evaluator.name = "engine"
        self._core.replica.checksums.is_outvoted = False
        self._core.replica.logs.has_undecided_commands.return_value = is_follower
        self._core.replica.logs.log_states.return_value = ()
        self.queue = CallQueue(
            compiled_shop(), self._core, self, self._histogram, self._take, Mock()
        )

    def __contains__(self, name):
        return name in self.open

    def send_answers(self, output, rows):
        for name, (outcome, _, _), _ in rows:
            assert outcome == OVERLOADED
            self.open.remove(name)
            self.refused[name] = now()

    def call(self, session, name, timeout=10.0, input="put", client=""):
        self.open.add(name)
        if self.queue.must_wait(session, input):
            self.queue.add(session, client, name, input, (), timeout)
        else:
            self.queue.book(session, name, input)
            self._take(name, None)

    def _take(self, name, call):
        self._taken.append(name)
        self._ticking = self._ticking or asyncio.create_task(self._tick())

    async def _tick(self):
        while self._taken:
            names, self._taken = self._taken, []
            if self._is_follower:  # the leader runs the calls first, and this node is idle
                self._core.tick_number += 1
                await asyncio.sleep(2 * self.cost * len(names))
            self.steps.append(self.overhead + self.cost * len(names))
            self.queue.close()  # a real tick blocks the event loop
            await asyncio.sleep(self.steps[-1])
            self._histogram.add(self.steps[-1])
            self._core.tick_number += 1
            self.open.difference_update(names)
            self.ran |= dict.fromkeys(names, now())
            self.queue.notice_long_ticks()
            self.queue._release()
        self._ticking = None

    async def finish(self):
        while self.open:
            await asyncio.sleep(0.01)


def client():
    session = ClientSession(Mock())
    session.quota.size = 2048
    return session


@in_virtual_time
async def test_a_burst_gets_what_fits_into_its_timeout_and_the_rest_is_refused_at_once():
    replica, greedy, other = Replica(0.01), client(), client()
    for number in range(8000):
        replica.call(greedy, number, timeout=5)
    await asyncio.sleep(2)
    replica.call(other, "other")
    await replica.finish()
    assert replica.ran.pop("other") < 2 + 3 * STEP
    assert [*replica.ran] == [*range(len(replica.ran))] and len(replica.ran) > 400
    assert max(replica.ran.values()) < 5 and max(replica.steps) < 1.5 * STEP
    assert Counter(time < 1 for time in replica.refused.values())[True] > 7500


@in_virtual_time
async def test_the_clients_of_one_connection_take_turns():
    replica, web = Replica(0.01), client()
    asked = {}
    for number in range(5_000):
        replica.call(web, number, client="greedy")
        if number % 500 == 499:
            asked[f"other {number}"] = now()
            replica.call(web, f"other {number}", client="other")
        if number % 20 == 0:
            await asyncio.sleep(0.02)
    await replica.finish()
    assert all(replica.ran[name] < time + 3 * STEP for name, time in asked.items())
    assert len(replica.refused) > 4_000


@in_virtual_time
async def test_many_clients_with_one_call_each_are_refused_at_once():
    replica, web = Replica(0.01), client()
    for number in range(2_000):
        replica.call(web, number, timeout=5, client=str(number))
    await replica.finish()
    assert len(replica.ran) > 400 and max(replica.ran.values()) < 5
    assert Counter(time < 1 for time in replica.refused.values())[True] > 1_500


@in_virtual_time
async def test_a_follower_sends_its_leader_no_more_than_a_portion():
    replica, greedy = Replica(0.05, is_follower=True), client()
    for number in range(1_000):
        replica.call(greedy, number)
    await replica.finish()
    assert len(replica.ran) > 50 and max(replica.steps) <= 2.5 * STEP


@in_virtual_time
async def test_the_calls_of_other_replicas_do_not_leave_portions_large():
    replica, greedy = Replica(0.05, overhead=2.0), client()
    for number in range(1_000):
        replica.call(greedy, number)
    await asyncio.sleep(1)
    replica.overhead = 0.0
    await replica.finish()
    assert max(replica.steps[1:]) <= 3 * STEP


@in_virtual_time
async def test_a_lasting_overload_uses_the_capacity_and_leaves_a_short_queue():
    replica, greedy = Replica(0.01), client()
    for number in range(15_000):
        replica.call(greedy, number)
        if number % 20 == 0:
            await asyncio.sleep(0.02)
    await replica.finish()
    assert len(replica.ran) > 0.9 * 1500 and now() < 16


@in_virtual_time
async def test_ticks_that_are_long_without_any_call_do_not_make_portions_small():
    replica, session = Replica(0.0001, overhead=0.2), client()
    for number in range(2000):
        replica.call(session, number)
    await replica.finish()
    assert not replica.refused


@in_virtual_time
async def test_a_call_never_runs_after_its_time_or_its_withdrawal():
    replica, session = Replica(2.0), client()
    for name, timeout in (("first", 10), ("late", 1), ("withdrawn", 10), ("last", 10)):
        replica.call(session, name, timeout)
    replica.call(session, "result", input="serving.finish.task")
    replica.queue.withdraw(session, "withdrawn")
    replica.queue.withdraw(session, "first")
    await replica.finish()
    assert ([*replica.ran], [*replica.refused]) == (
        ["first", "result", "last"],
        ["withdrawn", "late"],
    )


@in_virtual_time
async def test_cheap_calls_skip_the_queue_until_a_tick_is_long_but_overtake_no_call():
    replica, session = Replica(0.00001), client()
    assert "touch" in replica.direct_inputs and "put" not in replica.direct_inputs
    for number, name in enumerate(("put", "put", "touch")):
        replica.call(session, number, input=name)
    assert session.current_question_quota == 0
    await replica.finish()
    assert [*replica.ran] == [0, 1, 2] and session.current_question_quota
    for number in range(3, 400):
        replica.call(session, number)
        await replica.finish()
    assert replica.direct_inputs == replica.inputs
    replica.overhead = 1.0
    replica.call(session, "slow", input="touch")
    await replica.finish()
    assert replica.direct_inputs == {"serving.finish.task"}


RUNNING = {}


@function
def dear(key: int) -> int:
    """Note the tick of a row, and make that tick seem 10 ms longer."""
    if key not in RUNNING["ticks"]:
        RUNNING["ticks"][key] = RUNNING["node"].core.tick_number
        RUNNING["node"].latencies.tick.add(0.01)
    return key


class Mill(Program):
    put = input(key=int)
    get = input(request=str, key=int)
    note = input(key=int)
    got = output(request=str, key=int)
    rows = table(key=int)

    rows(dear(key)) <= put(key)
    got(request, dear(key)) <= get(request, key)
    rows <= note


@pytest.mark.parametrize("verb", ["insert", "ask"])
@in_virtual_time
async def test_a_program_takes_a_burst_in_portions_and_its_clients_take_turns(verb):
    pytest.importorskip("bloomish._engine")

    async def send(caller, keys):
        for key in keys:
            while caller.holds:
                await asyncio.sleep(0.001)
            given = ("put", ((key,),)) if verb == "insert" else ("get", ("", key), False)
            caller.ask(key, verb, *given)

    node, ticks = started(Mill), {}
    RUNNING.update(node=node, ticks=ticks)
    assert node.clients.calls.paced == {"put", "get"}
    greedy = asyncio.create_task(send(Caller(node), range(300)))
    while len(ticks) < 50:
        await asyncio.sleep(0.001)
    await send(Caller(node), [1_000])
    await greedy
    while len(ticks) < 301:
        await asyncio.sleep(0.001)
    assert ticks.pop(1_000) <= ticks[90]
    assert [ticks[key] for key in range(300)] == sorted(ticks.values())
    assert 5 <= max(Counter(ticks.values()).values()) <= 12
