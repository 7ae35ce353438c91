"""Atomic commit by `--with 2pc`, in programs for which an order would be enough."""
# fmt: off

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    const,
    coordinate,
    input,
    max_,
    notin,
    now,
    output,
    periodic,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.analysis.coordination.editing.program_editing import role_of
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.intent.fan_out import fan_outs, reaches_several_nodes
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.notation.program import compile
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import group_by_decided_log, outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.sample import settling

key, node, number, old, value = variables("key node number old value")


class Counting(Program):
    """The messages to counters."""

    add = channel(to=Address, key=str, number=int)
    reset = channel(to=Address, key=str)


class Counter(Counting):
    """Adds nothing if there is a reset."""

    count = table(key=Key(str), number=int)

    count(key, number + value) <+- (
        Counting.add(_, key, number) & count(key, value) & notin(Counting.reset(_, key))
    )
    count(key, number) <+- (
        Counting.add(_, key, number) & notin(count(key, _)) & notin(Counting.reset(_, key))
    )
    count(key, 0) <+- Counting.reset(_, key)


class User(Counting):
    """Sends to all counters."""

    counters = roster("counter")
    more = input(key=str, number=int)
    zero = input(key=str)

    Counting.add(node, key, number) <~ more(key, number) & counters(node)
    Counting.reset(node, key) <~ zero(key) & counters(node)


counters = Cluster(counter=Counter * 2, user=User * 2)


@pytest.mark.slow
def test_a_message_may_ask_that_there_be_none_of_another_kind() -> None:
    made = coordinate(counters, "2pc")
    assert not made.plan.refusals
    assert made.after.status == 0


@pytest.mark.slow
def test_what_a_node_has_committed_survives_its_crash() -> None:
    made = coordinate(Cluster(counter=Counter, user=User), "2pc", "contract")
    cluster = cluster_of_target(Target(TargetSpec("counters"), (), made.deployed), ())
    inserts = [Insert(0, "user-0", "more", (("x", 1),))]
    space = explore(cluster, inserts, ExplorationLimits(duplicates=0, crashes=1))
    assert not space.bounded
    counts = {outcome.rows("counter-0", "count") for outcome in outcomes(space)}
    assert counts == {(("x", 1),)}


class Checking(Counting):
    """As `Counter`, but a view is between the message and its effect."""

    count = table(key=Key(str), number=int)
    asked = scratch(key=Key(str), number=int)

    asked(key, number) <= Counting.add(_, key, number)
    count(key, number + value) <+- (
        asked(key, number) & count(key, value) & notin(Counting.reset(_, key))
    )
    count(key, number) <+- (
        asked(key, number) & notin(count(key, _)) & notin(Counting.reset(_, key))
    )
    count(key, 0) <+- Counting.reset(_, key)


@pytest.mark.slow
def test_transactions_whose_effects_are_behind_a_view_are_voted_on_together() -> None:
    made = coordinate(Cluster(counter=Checking * 2, user=User * 2), "2pc", "contract")
    assert made.after.status == 0
    cluster = cluster_of_target(Target(TargetSpec("counters"), (), made.deployed), ())
    inserts = [Insert(0, f"user-{n}", "more", (("x", n + 1),)) for n in range(2)]
    found = outcomes(explore(cluster, inserts, ExplorationLimits(states=500, duplicates=0)))
    counts = {outcome.rows(f"counter-{n}", "count") for outcome in found for n in range(2)}
    assert counts == {(("x", 1 + 2),)}


class Twice(Counting):
    """Sends two parts of one transaction to the same row."""

    both = input(node=Address, key=str)
    one = input(node=Address, key=str)

    Counting.add(node, key, 1) <~ both(node, key)
    Counting.add(node, key, 2) <~ both(node, key)
    Counting.add(node, key, 4) <~ one(node, key)


class Claiming(Counting):
    """Keeps the first number of each key, and notes what was asked."""

    count = table(key=Key(str), number=int)
    asked = table(key=str, number=int)

    count(key, number) <+ (Counting.add(_, key, number) & notin(count(key, _)))
    asked(key, number) <= Counting.add(_, key, number)


class Charging(Counting):
    """Reads another table as well."""

    count = table(key=Key(str), number=int)
    fee = table(number=int)

    count <= [("x", 1)]
    fee <= [(-1,)]
    count(key, old + number + value) <+- (
        Counting.add(_, key, number) & count(key, old) & fee(value)
    )


class ChargingMembers(Counting):
    """Reads the other table in a view of a view.  Members need no message to be allowed."""

    count = table(key=Key(str), number=int)
    fee = table(number=int)
    member = table(key=str)
    asked = scratch(key=str, number=int)
    charged = scratch(key=str, number=int)
    allowed = scratch(key=str)

    count <= [("x", 1)]
    fee <= [(-1,)]
    member <= [("x",)]
    asked(key, number) <= Counting.add(_, key, number)
    charged(key, number + value) <= asked(key, number) & fee(value)
    allowed(key) <= Counting.reset(_, key)
    allowed(key) <= member(key)
    count(key, old + number) <+- charged(key, number) & count(key, old) & allowed(key)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("counter", "counts"),
    [(Checking, {7}), (Claiming, {1, 4}), (Charging, {5}), (ChargingMembers, {5})],
)
def test_two_parts_for_one_row_take_turns(counter: type[Program], counts: set[int]) -> None:
    made = coordinate(Cluster(counter=counter, user=Twice), "2pc", "contract")
    cluster = cluster_of_target(Target(TargetSpec("counters"), (), made.deployed), ())
    inserts = [Insert(0, "user-0", name, (("counter-0", "x"),)) for name in ("both", "one")]
    found = outcomes(explore(cluster, inserts, ExplorationLimits(states=500, duplicates=0)))
    assert {outcome.rows("counter-0", "count") for outcome in found} == {
        (("x", count),) for count in counts
    }


@pytest.mark.slow
def test_two_parts_may_not_each_rely_on_what_the_other_one_changes() -> None:
    class OnDuty(Counting):
        """A doctor may leave if another one stays."""

        duty = table(key=Key(str), number=int)
        leaving = scratch(key=str)

        duty <= [("x", 1), ("y", 1)]
        leaving(key) <= Counting.reset(_, key) & duty(value, 1) & (key != value)
        duty(key, 0) <+- leaving(key)
        assume("decides", duty)

    class Both(Counting):
        leave = input(node=Address)

        Counting.reset(node, "x") <~ leave(node)
        Counting.reset(node, "y") <~ leave(node)

    made = coordinate(Cluster(ward=OnDuty, user=Both), "2pc", "contract")
    assert made.after.status == 0
    cluster = cluster_of_target(Target(TargetSpec("duty"), (), made.deployed), ())
    inserts = [Insert(0, "user-0", "leave", (("ward-0",),))]
    found = outcomes(explore(cluster, inserts, ExplorationLimits(duplicates=0)))
    assert {outcome.rows("ward-0", "duty") for outcome in found} == {(("x", 1), ("y", 1))}


class Single(Counting):
    """Takes part only once, whatever the key."""

    only = table(one=Key(int), key=str)

    only(0, key) <+ (Counting.add(_, key, _) & notin(only(_, _)))


class ToBoth(Counting):
    """Sends to two roles."""

    counters = roster("counter")
    singles = roster("single")
    more = input(key=str, number=int)

    Counting.add(node, key, number) <~ more(key, number) & counters(node)
    Counting.add(node, key, number) <~ more(key, number) & singles(node)


@pytest.mark.slow
@pytest.mark.parametrize(("single", "locked"), [(Claiming, ("key",)), (Single, ())])
def test_transactions_only_wait_for_those_with_their_key_if_all_roles_keep_to_it(
    single: type[Program], locked: tuple[str, ...]
) -> None:
    made = coordinate(Cluster(counter=Claiming, single=single, user=ToBoth), "2pc")
    assert made.after.status == 0
    assert [one.gate for one in made.plan.insertions] == [locked]
    world = World(cluster_of_target(Target(TargetSpec("counters"), (), made.deployed), ()))
    world.run(0)
    world.insert("user-0", "more", [("x", 1)])
    world.run(ticks=1)
    locks = {part[-1] for _tag, parts in world.rows("user-0", "commit.submit") for part in parts}
    assert locks == {"x" if locked else ""}


def test_a_node_cannot_vote_on_what_the_clock_decides() -> None:
    class Expiring(Counting):
        count = table(key=Key(str), number=int)

        count(key, number) <+- Counting.add(_, key, number) & (now() < 100.0)

    (refusal,) = coordinate(Cluster(counter=Expiring, user=User), "2pc").plan.refusals
    assert "count_1 reads the clock or chance" in refusal.why


class Listener(Counting):
    """Takes no part in transactions."""

    heard = table(key=str)

    heard(key) <= Counting.add(_, key, _)


@pytest.mark.slow
def test_who_takes_no_part_still_gets_the_messages() -> None:
    class Telling(User):
        listeners = roster("listener")

        Counting.add(node, key, number) <~ User.more(key, number) & listeners(node)

    for target, wanted in (
        (Cluster(counter=Counter * 2, user=User), set()),
        (Cluster(counter=Counter * 2, user=Telling, listener=Listener), {"add"}),
    ):
        made = coordinate(target, "2pc", "contract")
        program = role_of(made.deployed, "user").program
        own = [rule for rule in program.rules if not rule.origin]
        assert {rule.head for rule in own if rule.op == "<~"} == wanted


@pytest.mark.slow
def test_schedules_that_decide_alike_end_alike() -> None:
    """Exploration must not forget tickets, although participants do.

    Otherwise, two orders of the same transactions would look like the same decision.
    """
    made = coordinate(counters, "2pc", "contract")
    cluster = cluster_of_target(Target(TargetSpec("counters"), (), made.deployed), ())
    inserts = [
        Insert(0, "user-0", "more", (("x", 1),)),
        Insert(0, "user-0", "more", (("x", 3),)),
        Insert(0, "user-1", "more", (("x", 2),)),
        Insert(0, "user-1", "zero", (("x",),)),
    ]
    space = explore(cluster, inserts, ExplorationLimits(states=2_000))
    groups = group_by_decided_log(space, outcomes(space))
    assert len(groups) > 1
    assert all(len(group) == 1 for group in groups.values())


@pytest.mark.slow
def test_a_timer_is_nothing_to_be_voted_on() -> None:
    class Closing(Counting):
        timer = periodic(1.0)
        seen = table(key=str)
        first = table(place=Key(int), key=str)

        seen(key) <= Counting.add(_, key, _)
        first(0, max_(key)) <+ (timer(_) & seen(key) & notin(first(0, _)))

    made = coordinate(Cluster(counter=Closing * 2, user=User), "2pc")
    assert [one.mechanism for one in settling(made)] == ["delivery"]
    (refusal,) = made.plan.refusals
    assert "timer fires at each node" in refusal.why


@pytest.mark.slow
def test_to_delete_whatever_is_there_asks_for_nothing() -> None:
    """A travelling token is not a transaction, although its holder deletes its state."""

    class Ring(Program):
        nodes = roster("node")
        timer = periodic(1.0)
        token = channel(to=Address, turn=int)
        want = input(job=str)
        waiting = table(job=str)
        done = output(turn=int, job=str)

        token(node, number) <~ timer(number) & nodes(node)
        token(node, number + 1) <~ token(node, number) & nodes(node)
        waiting(key) <= want(key)
        waiting(key) <- token(_, _) & waiting(key)
        done(number, key) <= token(_, number) & waiting(key)
        assume("copies", waiting)

    made = coordinate(Cluster(node=Ring * 3))
    assert [one.mechanism for one in made.plan.insertions] == ["consensus"]
    assert made.after.status == 0


def test_a_deletion_that_needs_another_row_may_be_refused() -> None:
    class Booking(Program):
        cancel = channel(to=Address, key=str)
        refund = channel(to=Address, key=str)
        booked = table(key=str, value=int)
        paid = table(key=str, value=int)

        booked(key, value) <- cancel(_, key) & booked(key, value)
        booked(key, value) <- refund(_, key) & booked(key, value) & paid(key, number)
        paid(key, value) <- refund(_, key) & paid(key, value)

    program = compile(Booking).program
    effects = MessageEffects(program, frozenset({"cancel", "refund"}))
    assert [effects.is_guarded(rule) for rule in program.rules] == [False, True, False]


def test_only_what_may_change_can_make_a_node_refuse() -> None:
    class Selling(Counting):
        prices = const(key=str, value=int)
        known = table(key=str, value=int)
        stock = table(key=Key(str), value=int)
        free = scratch(key=str)
        offered = scratch(key=str)
        sold = table(key=str)

        stock(key, number) <+- Counting.add(_, key, number)
        offered(key) <= free(key)
        free(key) <= known(key, _) & notin(sold(key))
        sold(key) <+ Counting.reset(_, key) & prices(key, value) & (value > 0)
        sold(key) <+ Counting.add(_, key, number) & (number > 0) & notin(prices(key, _))
        sold(key) <+ Counting.reset(_, key) & known(key, value) & (old == value + 1)
        sold(key) <+ Counting.reset(_, key) & stock(key, value)
        sold(key) <+ Counting.reset(_, key) & known(key, value) & (value > 0)
        sold(key) <+ Counting.reset(_, key) & stock(key, 1)
        sold(key) <+ Counting.add(_, key, number) & stock(key, number)
        sold(key) <+ Counting.reset(_, key) & known(key, value) & (value % 2 == 0)
        sold(key) <+ Counting.reset(_, key) & offered(key)

    program = compile(Selling).program
    effects = MessageEffects(program, frozenset({"add", "reset"}))
    assert [effects.is_guarded(rule) for rule in program.rules[3:]] == [False] * 4 + [True] * 5


def test_without_a_message_there_is_nothing_to_vote_on() -> None:
    class Stamping(Counting):
        peers = roster("node")
        timer = periodic(1.0)

        Counting.add(node, "x", number) <~ timer(number) & peers(node)

    (refusal,) = coordinate(Cluster(node=Stamping, listener=Listener), "2pc").plan.refusals
    assert refusal.rule == "add_1" and "can be voted on" in refusal.why


def test_the_messages_of_a_transaction_are_those_that_one_event_prompts() -> None:
    """A rule may read its tables first."""

    class Teller(Program):
        debit = channel(to=Address, number=int)
        credit = channel(to=Address, number=int)
        move = input(giver=Address, taker=Address, number=int)
        fees = table(node=Address, number=int)

        debit(node, number) <~ move(node, _, number)
        credit(node, number - value) <~ fees(node, value) & move(_, node, number)

    program = compile(Teller).program
    (found,) = fan_outs(
        *AnalysisGraph(program).roles, program, [c.wire for c in program.collections]
    )
    assert (found.trigger, len(found.messages)) == ("move", 2)
    assert reaches_several_nodes(AnalysisGraph(program), found)


def test_an_address_may_have_another_name() -> None:
    class Forwarding(Counting):
        once = input(node=Address, other=Address)
        twice = input(node=Address, other=Address)

        Counting.reset(node, "x") <~ once(node, _)
        Counting.add(value, "x", 1) <~ once(node, old) & (value == node)
        Counting.reset(node, "x") <~ twice(node, _)
        Counting.add(value, "x", 1) <~ twice(node, old) & (value == old)

    program = compile(Forwarding).program
    found = fan_outs(*AnalysisGraph(program).roles, program, [c.wire for c in program.collections])
    several = {one.trigger: reaches_several_nodes(AnalysisGraph(program), one) for one in found}
    assert several == {"once": False, "twice": True}
