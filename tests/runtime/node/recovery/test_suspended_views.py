"""A view that fails a tick after its row was accepted is suspended, and the node goes on."""

import asyncio
from functools import reduce
from typing import Any

import pytest

from bloomish import (
    Key,
    Program,
    _,
    each,
    field,
    input,
    notin,
    output,
    protocol,
    scratch,
    size,
    sum_,
    table,
    use,
    variables,
)
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.programs.log.ordering import Replicated, SequencedPeer
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.recovery.node_recovery import add_recovery_rules
from bloomish.runtime.node.step.core import Core, CoreConfig
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules
from tests.runtime.node.clients.test_requests import Caller
from tests.runtime.node.support import in_virtual_time

pytestmark = pytest.mark.usefixtures("quiet_log")
amount, name, request = variables("amount name request")
HUGE = 1 << 62


class Sums(Program):
    put = input(name=str, amount=int)
    read = input(request=str)
    amounts = table(name=Key(str), amount=int)
    total = scratch(amount=int)
    value = output(request=str, amount=int)
    shown = output(amount=int)
    names = output(name=str)
    empty = table(yes=bool)

    amounts(name, amount) < +-put(name, amount)
    total(sum_(amount)) <= amounts(_, amount)
    shown(amount) <= total(amount)
    value(request, amount) <= read(request) & total(amount)
    names(name) <= amounts(name, _)
    empty(True) <= amounts(_, _) & notin(total(_))


@pytest.mark.parametrize("which", ["engine", "reference"])
@in_virtual_time
async def test_only_the_view_and_its_readers_fail_until_the_rows_fit_again(which: str) -> None:
    program = compile(Sums).program
    rules, recovery_rules = add_recovery_rules(program)
    node = Node(
        program,
        make_evaluator(rules, node="x-0", which=which),
        Transport(ConnectionContext("x-0", Directory("c", {"x-0": ("", 1)}))),
        values=Values(),
        recovery_rules=recovery_rules,
    )
    node.begin()
    caller, watcher = Caller(node), Caller(node)
    watcher.ask(1, "watch", "shown")
    for number, row in enumerate([("a", HUGE), ("b", HUGE), ("c", 1)]):
        caller.ask(number, "insert", "put", (row,))
        assert await caller.answers() == [(number, None, (0, ()))]
    assert node.stopped is None and node.administration.status()["suspended"] == ["total"]
    assert node.evaluator.contents("names") == [("a",), ("b",), ("c",)]
    assert node.evaluator.contents("empty") == []
    caller.ask(3, "ask", "read", ("",), False)
    caller.ask(4, "contents", "shown")
    errors = [error for _, error, _ in await caller.answers()]
    assert [error.split(",")[0] for error in errors] == ["value is suspended", "shown is suspended"]
    assert "shown is suspended" in watcher.got[-1][2]

    caller.ask(5, "insert", "put", (("b", 2),))
    await asyncio.sleep(3)
    assert node.administration.status()["suspended"] == []
    assert node.evaluator.contents("shown") == [(HUGE + 3,)]
    await node.close()


class Stepped:
    """The core of one node, which runs until it is at rest after each row."""

    def __init__(self, program: type, which: str) -> None:
        made = compile(program)
        rules, recovery_rules = add_recovery_rules(made.program)
        rosters = {"replica": ("x-0",)}
        self.node = make_evaluator(rules, made.externals, node="x-0", rosters=rosters, which=which)
        config = CoreConfig(
            ("x-0",), "", has_disk=False, send_early=id, recovery_rules=recovery_rules
        )
        self.core = Core(made.program, self.node, config)
        self.suspended = self.core.recovery.suspended
        self.failures: list[str] = []
        self.rest()

    def gets(self, collection: str, *rows: tuple[object, ...]) -> None:
        for row in rows:
            self.node.insert(collection, [row])
            self.rest()

    def rest(self) -> None:
        for _tick in range(100):
            ready = self.core.tick(0.0, bool)
            if ready.recovery is not None:
                failures = filter(None, (*ready.recovery.failures, ready.recovery.skipped))
                self.failures += [failure.message for failure in failures]
            frames = self.core.frames(ready)
            for _to, body in frames:
                self.node.receive(body)
            if not (ready.again or frames):
                return
        raise AssertionError("the node does not come to rest")

    def try_again(self) -> None:
        self.suspended.resume_working_views(0.0)
        self.rest()


NEEDS_TOTAL = "it needs total, which is suspended because it fails on the stored rows"
both = pytest.mark.parametrize("which", ["engine", "reference"])


class Anything(Program):
    put = input(name=str, amount=Any)
    kept = table(name=Key(str), amount=Any)
    items = scratch(amount=Any)
    sizes = scratch(amount=int)
    lists = scratch(amount=list[int])
    wrapped = scratch(amount=Any)

    kept(name, amount) < +-put(name, amount)
    items(request) <= kept("items", amount) & each(request, amount)
    sizes(size(amount)) <= kept("sizes", amount)
    lists(amount) <= kept("lists", amount)
    wrapped((amount,)) <= kept("wrapped", amount)


@both
@pytest.mark.parametrize("view", ["items", "sizes", "lists", "wrapped"])
def test_a_view_that_cannot_take_a_stored_any_is_suspended(which: str, view: str) -> None:
    deepest = reduce(lambda inner, _: (inner,), range(64), 1)
    node = Stepped(Anything, which)
    node.gets("put", (view, deepest if view == "wrapped" else 5))
    assert [*node.suspended.views] == [view]
    node.gets("put", (view, (5,)))
    node.try_again()
    assert not node.suspended.views and len(node.node.contents(view)) == 1


class Squares(Program):
    put = input(name=str, amount=int)
    amounts = table(name=Key(str), amount=int)
    squares = table(amount=int)
    later = scratch(amount=int)
    doubles = table(amount=int)

    amounts(name, amount) < +-put(name, amount)
    squares(amount * amount) < +amounts(_, amount)
    later(amount) < +put(_, amount)
    doubles(amount * 2) <= later(amount)


@both
def test_the_rules_of_a_table_are_suspended_and_those_for_an_event_only_for_its_tick(which) -> None:
    node = Stepped(Squares, which)
    node.gets("put", ("a", HUGE), ("b", 3))
    assert (node.node.contents("squares"), node.node.contents("doubles")) == ([], [(6,)])
    node.gets("put", ("a", 2))
    node.try_again()
    assert node.node.contents("squares") == [(4,), (9,)] and not node.suspended.views


class Replica(Program):
    log = use(SequencedPeer)
    put = input(name=str, amount=int)
    amounts = table(name=Key(str), amount=int)
    total = scratch(amount=int)
    noted = scratch(name=str)
    notes = table(name=str)
    totals = table(name=str, amount=int)
    told = table(amount=int)

    log.submit((name, amount)) <= put(name, amount)
    noted(field(request, 0, str)) <= log.deliver(_, request) & (field(request, 1, int) == 0)
    amounts(field(request, 0, str), field(request, 1, int)) < +-(
        log.deliver(_, request) & (field(request, 1, int) > 0)
    )
    total(sum_(amount)) <= amounts(_, amount)
    notes(name) < +noted(name)
    totals(name, amount) < +(noted(name) & total(amount))
    log.keep(("sum", 0 - amount)) <= total(amount) & (amount == HUGE)
    told(field(request, 1, int)) < +(log.deliver(_, request) & (field(request, 1, int) < 0))


@both
def test_a_replica_skips_the_whole_command_that_needs_a_failing_view_and_no_other(which) -> None:
    """No clock resumes the view, so all replicas resume it at the same command."""
    node = Stepped(Replica, which)
    node.gets("put", ("a", HUGE), ("b", HUGE), ("early", 0), ("b", 1), ("late", 0))
    assert node.failures == [NEEDS_TOTAL]
    assert node.node.contents("notes") == [("late",)]
    assert node.node.contents("totals") == [("late", HUGE + 1)]
    assert node.node.contents("told") == [(-HUGE,)]


def test_no_view_is_suspended_that_a_snapshot_needs() -> None:
    class Saving(Program):
        log = use(Replicated)
        amounts = table(amount=int)
        total = scratch(amount=int)
        shown = output(amount=int)

        total(sum_(amount)) <= amounts(amount)
        shown(sum_(amount)) <= amounts(amount)
        log.part(("total", amount)) <= log.copying(_) & total(amount)

    assert set(add_runtime_rules(compile(Saving).program)[1].views.readers) == {"shown"}


class Vote(Program):
    unable = scratch(name=str)
    asked = table(name=str)
    yes = table(name=str)
    protocol(by="a test")

    yes(name) < +(asked(name) & notin(unable(name)))


class Voter(Program):
    vote = use(Vote)
    put = input(name=str, amount=int)
    ask = input(name=str)
    amounts = table(name=Key(str), amount=int)
    total = scratch(amount=int)

    amounts(name, amount) < +-put(name, amount)
    total(sum_(amount)) <= amounts(_, amount)
    vote.asked(name) <= ask(name)
    vote.unable(name) <= vote.asked(name) & total(amount) & (amount > 10)


@both
def test_a_protocol_pauses_instead_of_taking_a_failing_view_for_empty(which: str) -> None:
    node = Stepped(Voter, which)
    node.gets("put", ("a", HUGE))
    node.gets("ask", ("early",))
    node.gets("put", ("b", HUGE))
    node.gets("ask", ("refused",))
    assert node.failures == [NEEDS_TOTAL] and node.node.contents("vote.yes") == []
    node.gets("put", ("a", 1), ("b", 1))
    node.try_again()
    assert node.node.contents("vote.yes") == [("early",)]
