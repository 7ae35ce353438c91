"""Which faults the explorer tries at a node, and what it calls the rows that a tick rejects."""
# fmt: off

from collections import Counter

import pytest

from bloomish import (
    Address,
    Key,
    Program,
    _,
    assume,
    channel,
    here,
    input,
    periodic,
    table,
    tick_number,
    variables,
)
from bloomish.runtime.node.recovery.bisection import MOST_SEARCHES
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import (
    compare_endings,
    compare_replicas,
    outcomes,
)
from bloomish.runtime.simulation.explore.node_states import explored_nodes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.convergence_check import ConvergedCollection
from bloomish.runtime.simulation.world.workload import Insert
from tests.runtime.simulation.small import ends_of, explored, nodes, roles

j, k, x, y = variables("j k x y")


class TwoSteps(Program):
    put = input(x=int)
    plain = channel(to=Address, x=int)
    waiting = table(x=int)
    done = table(x=int, durable=True)

    waiting(x) <+ put(x)
    done(x) <= waiting(x)


class TwoStepsInOneCommit(TwoSteps):
    sure = channel(to=Address, x=int, durable=True)


@pytest.mark.parametrize(
    ("program", "done"), [(TwoSteps, {(), (1,)}), (TwoStepsInOneCommit, {(1,)})]
)
def test_a_node_may_crash_between_any_two_commits(
    program: type[Program], done: set[tuple[int, ...]]
) -> None:
    space = explored(nodes(program, "a"), ("a", "put", 1), crashes=1)
    assert ends_of(space, "a", "done") == done and ends_of(space, "a", "waiting") == {(), (1,)}


class Counting(Program):
    """Notes the number of each tick on disk."""

    given = table(x=int)
    ticks = table(x=int, durable=True)

    given <= [(0,)]
    ticks(tick_number()) <= given(_)


def test_ticks_without_a_reason_need_not_happen_and_a_crash_is_none() -> None:
    space = explored(nodes(Counting, "a"), idle=1, crashes=1)
    assert ends_of(space, "a", "ticks") == {(1,), (1, 2)}
    assert {(one.crashes, one.idle) for one in space.states} == {(1, 1), (1, 0), (0, 1), (0, 0)}
    assert len(explored(nodes(Counting, "a"), step="action").states) == 1


class Beating(Program):
    beat = periodic(1.0)
    call = channel(to=Address, x=int)

    call("deaf-0", 1) <~ beat(_)


class Deaf(Program):
    put = input(x=int)


def test_a_node_gets_only_its_own_timers_and_the_channels_that_it_has() -> None:
    (end,) = outcomes(explored(roles(beating=Beating, deaf=Deaf)))
    assert end.content == (("beating-0", "Beating.call to deaf-0", (("deaf-0", 1),)),)


class Closing(Program):
    put = input(x=int)
    done = input(x=int)
    assume("ends", done)
    echo = channel(to=Address, x=int)
    over = table(x=int)
    late = table(x=int)

    over(x) <+ done(x)
    echo(here, x) <~ put(x)
    late(x) <= echo(_, x) & over(_)


def test_the_end_of_the_input_does_not_wait_for_messages_of_nodes() -> None:
    space = explored(nodes(Closing, "a"), ("a", "put", 1), ("a", "done", 0))
    assert ends_of(space, "a", "late") == {(), (1,)}


@pytest.mark.parametrize(("holders", "tested"), [("ab", True), ("a", False), ("cd", False)])
def test_replicas_are_put_to_the_test_if_there_are_two_and_one_has_rows(
    holders: str, tested: bool
) -> None:
    space = explored(nodes(TwoSteps, *"abcd"), ("a", "put", 1))
    compared = compare_replicas(
        space, compare_endings(space), [ConvergedCollection("done", tuple(holders))]
    )
    assert bool(compared.tested) == bool(compared.apart) == tested


class Pairs(Program):
    left = input(k=Key(int), x=int)
    right = input(k=Key(int), x=int)
    one = table(k=Key(int), x=int)
    share = table(x=int)

    one(k, x) <= left(k, x) & (k == 7)
    one(k, x) <= right(k, x) & (k == 7)
    share(1 // (x + y - 3)) <= left(k, x) & right(k, y)
    share(1 // (x * y - 25)) <= left(k, x) & left(j, y)
    share(1 // (x * y - 42)) <= left(k, x) & left(j, y)


@pytest.mark.parametrize(
    ("rows", "name"),
    [
        ([("left", (7, 1)), ("right", (7, 3))], "rejected right"),
        ([("left", (0, 1)), ("right", (0, 2))], "failing right"),
        ([("left", (0, 5))], "failing left"),
        ([("left", (0, 6)), ("left", (1, 7))], "failing left"),
    ],
    ids=["one key", "two collections", "one row twice", "two keys"],
)
def test_only_two_rows_of_one_collection_with_one_key_are_a_key_conflict(
    rows: list[tuple[str, tuple[int, int]]], name: str
) -> None:
    (node,), _registry = explored_nodes(nodes(Pairs, "a"))
    _tick, rejected = node.tick(list(rows), 0.0)
    assert [name for name, _row in rejected] == [name]


class Dividing(Program):
    put = input(k=int, x=int)
    one = table(k=Key(int), x=int)

    one(0, k // x) <= put(k, x)


def test_the_rest_of_a_batch_is_rejected_for_the_reason_that_was_found_last() -> None:
    """The first row makes the rule fail, and the others but one have a key conflict."""
    (node,), _registry = explored_nodes(nodes(Dividing, "a"))
    rows = [("put", (number, min(number, 1))) for number in range(MOST_SEARCHES + 5)]
    _tick, rejected = node.tick(list(rows), 0.0)
    names = Counter(name for name, _row in rejected)
    assert names == {"failing put": 1, "rejected put": MOST_SEARCHES + 4}


def test_explorations_share_the_nodes_that_they_are_given() -> None:
    cluster = nodes(TwoSteps, "a")
    known = explored_nodes(cluster)
    explore(cluster, [Insert(0, "a", "put", ((1,),))], ExplorationLimits(), known=known)
    assert known[0][0].states
