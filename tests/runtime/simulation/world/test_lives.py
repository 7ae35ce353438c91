"""When a simulated node ticks and sends, and what it has after a restart."""
# fmt: off

import pytest

from bloomish import (
    Address,
    Key,
    Program,
    _,
    channel,
    count,
    input,
    invariant,
    output,
    periodic,
    protocol,
    scratch,
    table,
    use,
    variables,
)
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM
from bloomish.runtime.node.recovery.view_rules import ViewRules
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.world import TICK_DELAY, World
from tests.runtime.simulation.small import nodes

m, n, text = variables("m n text")
LATER = SECOND // 100


def started(program: type[Program], faults: str = "") -> World:
    """Return a world with the nodes a and b, which has run for a short time."""
    world = World(nodes(program, "a", "b"), planned=parse_schedule(faults, "ab"))
    world.run(LATER)
    return world


class Keeping(Program):
    put = input(n=int)
    kept = table(n=int, durable=True)
    given = table(n=int)
    large = invariant(n=int)

    given <= [(0,)]
    kept(n) <= put(n)
    large(n) <= kept(n) & (n > 9)


def test_rows_that_arrive_together_cause_one_tick_and_then_the_run_ends() -> None:
    world = started(Keeping)
    for number in (1, 2, 3):
        world.insert("a", "put", [(number,)])
    world.run()
    assert world.ticks == 2 + 1 and world.now < LATER + TICK_DELAY


def test_an_invariant_about_tables_is_watched() -> None:
    world = started(Keeping)
    world.insert("a", "put", [(10,)])
    world.run()
    assert [one.what for one in world.violations] == ["invariant violated: large(10)"]


def test_a_restarted_node_has_its_disk_and_the_facts_of_its_other_tables() -> None:
    world = started(Keeping, "restart a 0.5-0.6")
    world.insert("a", "put", [(1,)])
    world.run()
    assert (world.rows("a", "kept"), world.rows("a", "given")) == ([(1,)], [(0,)])


def test_a_node_that_crashes_before_its_tick_does_not_take_it() -> None:
    world = started(Keeping, "crash a 0.010001")
    world.insert("a", "put", [(1,)])
    world.run()
    assert world.ticks == 2 and world.now > LATER + 1


def test_a_later_crash_does_not_end_an_earlier_one() -> None:
    world = started(Keeping, "restart a 0-1; crash a 2")
    assert not world.nodes["a"].up


class Calling(Program):
    """Calls b for ever.  It cannot go on after a 0."""

    beat = periodic(0.1)
    put = input(n=int)
    call = channel(to=Address, n=int)
    kept = table(n=int)
    share = scratch(n=int)

    kept <= [(2,)]
    kept(n) <+ put(n)
    call("b", n) <~ kept(n) & (n < 2)
    share(1 // n) <= kept(n)


def test_nothing_is_left_to_happen_when_all_nodes_have_crashed() -> None:
    world = started(Calling, "crash a 0.05; crash b 0.05")
    world.run()
    assert world.now == SECOND // 10  # when their timers were due
    assert not world.all_rows()


def test_a_node_that_has_stopped_repeats_nothing_and_stays_stopped() -> None:
    world = started(Calling, "restart a 2-3")
    world.nodes["a"].core.recovery.suspended.rules = ViewRules()  # or it would only suspend
    for second, number in ((0.5, 1), (1, 0)):
        world.insert("a", "put", [(number,)])
        world.run(round(second * SECOND))
        world.messages = 0
    world.run(2 * SECOND - 1)
    assert world.messages == 0
    world.run(4 * SECOND)
    assert not world.rows("a", "kept") and len(world.violations) == 1


def test_a_node_that_had_nothing_to_repeat_repeats_soon() -> None:
    world = started(Calling)
    world.run(6 * SECOND + LATER)
    world.insert("a", "put", [(1,)])
    world.run(6 * SECOND + SECOND // 10)
    assert world.messages == 2


class Ordering(Program):
    """Counts the orders that it gets."""

    put = input(n=int)
    order = channel(to=Address, n=int, durable=True)
    arrived = scratch(n=int)
    total = table(one=Key(int), n=int, durable=True)
    seen = output(n=int)

    total <= [(0, 0)]
    order("b", n) <~ put(n)
    seen(n) <= order(_, n)
    arrived(count()) <= order(_, _)
    total(0, m + n) <+- arrived(m) & total(0, n)


@pytest.mark.parametrize(
    "faults", ["pause b 0.001-0.5", "drop a>b#1; drop a>b#2", "split a>b#1; split a>b#2"]
)
def test_equal_messages_of_a_durable_channel_count_once_each(faults: str) -> None:
    world = started(Ordering, faults)
    for moment in (2, 3, 4):
        world.insert("a", "put", [(1,), (2,)])
        world.run(moment * LATER)
    world.run(SECOND)
    assert world.rows("b", "total") == [(0, 6)]


class Noting(Program):
    put = input(n=int)
    order = channel(to=Address, n=int, durable=True)
    seen = output(n=int)

    order("b", n) <~ put(n)
    seen(n) <= order(_, n)


def test_each_of_several_equal_messages_gets_a_tick_and_an_acknowledgement_gets_none() -> None:
    world = started(Noting, "pause b 0.001-0.5")
    for moment in (2, 3, 4):
        world.insert("a", "put", [(1,)])
        world.run(moment * LATER)
    world.run(SECOND // 2 + LATER)
    assert world.outputs("b", "seen") == [(1,)] * 3
    assert world.ticks == 2 + 3 + 3


class TwoSteps(Program):
    put = input(n=int)
    waiting = table(n=int)
    done = table(n=int, durable=True)

    waiting(n) <+ put(n)
    done(n) <= waiting(n)


class TwoStepsInOneCommit(TwoSteps):
    sure = channel(to=Address, n=int, durable=True)


@pytest.mark.parametrize(("program", "done"), [(TwoSteps, []), (TwoStepsInOneCommit, [(1,)])])
def test_a_crash_can_come_between_two_ticks_unless_a_channel_is_durable(
    program: type[Program], done: list[tuple[int]]
) -> None:
    world = started(program)
    world.insert("a", "put", [(1,)])
    world.run(ticks=1)
    assert world.rows("a", "done") == done


class Log(Program):
    """Votes on some commands.  The others it can get again."""

    propose = input(n=int)
    learn = input(n=int)
    vote = table(n=int, durable=True)
    deliver = scratch(n=int)
    changing = scratch(n=int)
    protocol(by="votes", ordered=deliver)

    vote(n) <= propose(n)
    deliver(n) <= propose(n)
    deliver(n) <= learn(n)


class Applying(Program):
    log = use(Log)
    step = scratch(n=int)
    applied = table(n=int, durable=True)

    applied <= [(0,)]
    step(n) <+ log.deliver(n)
    applied(n) <= step(n)


def test_a_disk_has_the_first_tick_and_never_half_of_a_command() -> None:
    world = started(Applying)
    for name, number, written in (("learn", 1, [0]), ("propose", 2, [0, 1, 2])):
        world.insert("a", f"log.{name}", [(number,)])
        world.run()
        assert [value for (value,) in world.nodes["a"].disk["applied"]] == written


class Telling(Program):
    say = input(text=str)
    told = channel(to=Address, text=str)
    heard = output(n=int)

    told("b", text) <~ say(text)
    heard(1) <= told(_, _)


def test_a_row_that_is_too_large_for_a_frame_is_not_sent() -> None:
    world = started(Telling)
    world.insert("a", "say", [("x" * FRAME_MAXIMUM,)])
    world.run()
    assert world.messages == 0


def test_a_lost_message_is_counted_and_its_fault_is_named_once() -> None:
    world = started(Telling, "drop a>b#1")
    world.insert("a", "say", [("x",)])
    world.run()
    assert world.lost == 1 and list(map(str, world.schedule())) == ["drop a>b#1"]
