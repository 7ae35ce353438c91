"""A log delivers a command only when the one before has taken full effect."""
# fmt: off

from dataclasses import replace

import pytest

from bloomish import (
    Address,
    Any,
    Cluster,
    Key,
    Program,
    SetUnion,
    _,
    channel,
    check,
    coordinate,
    input,
    min_,
    notin,
    output,
    roster,
    scratch,
    size,
    table,
    use,
    variables,
)
from bloomish.analysis.coordinate import Coordinated
from bloomish.analysis.coordination.editing.program_editing import role_of, with_role
from bloomish.programs.log.contract import AgreedPeer
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import group_by_decided_log, outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.sample import as_copies

at, k, n, other, s, to, x = variables("at k n other s to x")


class Wire(Program):
    cmd = channel(to=Address, k=int, n=int)


class Door(Wire):
    """Whoever comes before the door is open is refused."""

    opening = table(k=int)
    open_ = table(k=int)
    refused = output(k=int, n=int)

    opening(k) <+ Wire.cmd(_, k, _)
    open_(k) <+ opening(k)
    refused(k, n) <= Wire.cmd(_, k, n) & notin(open_(k))


class Passing(Wire):
    """As `Door`, but the first step leaves no trace."""

    opening = scratch(k=int)
    open_ = table(k=int)
    refused = output(k=int, n=int)

    opening(k) <+ Wire.cmd(_, k, _)
    open_(k) <+ opening(k)
    refused(k, n) <= Wire.cmd(_, k, n) & notin(open_(k))


class Closing(Wire):
    """The door closes again two ticks later."""

    open_ = table(k=int)
    used = table(k=int)
    inside = table(k=int, n=int)

    open_(k) <+ Wire.cmd(_, k, _)
    used(k) <+ open_(k)
    open_(k) <- open_(k) & used(k)
    used(k) <- used(k) & notin(open_(k))
    inside(k, n) <= Wire.cmd(_, k, n) & open_(k)


class Moving(Wire):
    """A counter follows another one, a tick behind."""

    first = table(one=Key(int), n=int)
    second = table(one=Key(int), n=int)
    seen = table(n=int)

    first(0, n) <+- Wire.cmd(_, _, n)
    second(0, n) <+- first(0, n)
    seen(n) <= Wire.cmd(_, _, _) & second(0, n)


class Merging(Wire):
    """A set follows another one, a tick behind."""

    first = table(k=Key(int), s=SetUnion(int))
    second = table(k=Key(int), s=SetUnion(int))
    seen = table(n=int)

    first(k, {n}) <+ Wire.cmd(_, k, n)
    second(k, s) <+ first(k, s)
    seen(size(s)) <= Wire.cmd(_, k, _) & second(k, s)


class Client(Wire):
    replicas = roster("replica")
    say = input(k=int, n=int)

    Wire.cmd(to, k, n) <~ say(k, n) & replicas(to)


class Queueing(Program):
    ask = channel(to=Address, who=int)
    release = channel(to=Address, who=int)


class Queue(Queueing):
    """A waiting client is let in one tick later, when another one may have overtaken it."""

    owner = table(one=Key(int), who=int, durable=True)
    waiting = table(who=int, durable=True)
    following = scratch(one=Key(int), who=int)

    waiting(x) <+ Queueing.ask(_, x)
    following(1, min_(x)) <= waiting(x) & notin(owner(1, _))
    owner(1, x) <+ following(_, x)
    waiting(x) <- following(_, x)
    owner(1, x) <- (Queueing.release(_, x) & owner(1, x))


class Waiter(Queueing):
    queues = roster("queue")
    come = input(who=int)
    go = input(who=int)

    Queueing.ask(at, x) <~ come(x) & queues(at)
    Queueing.release(at, x) <~ go(x) & queues(at)


PROGRAMS = (Door, Passing, Closing, Moving, Merging)


def differences(made: Coordinated, rows: tuple[tuple[int, int], ...]) -> int:
    """Return how many decided logs end in more than one way."""
    cluster = cluster_of_target(Target(TargetSpec("settling"), (), made.deployed), ())
    inserts = [Insert(0, "client-0", "say", (row,)) for row in rows]
    space = explore(cluster, inserts, ExplorationLimits(states=20_000, duplicates=0))
    assert not space.bounded
    return sum(len(group) > 1 for group in group_by_decided_log(space, outcomes(space)).values())


def hasty(made: Coordinated) -> Coordinated:
    """Return the same deployment with a log that does not wait."""
    program = role_of(made.deployed, "replica").program
    rules = tuple(rule for rule in program.rules if rule.head != "order.busy")
    assert len(rules) < len(program.rules)
    externals = made.deployed.externals["replica"]
    changed = with_role(made.deployed, "replica", replace(program, rules=rules), externals)
    return replace(made, deployed=changed)


@pytest.mark.slow
@pytest.mark.parametrize("program", PROGRAMS)
def test_replicas_with_equal_logs_are_equal(program: type[Program]) -> None:
    made = coordinate(as_copies(Cluster(replica=program * 2, client=Client)), log="contract")
    assert made.after.status == 0
    rows = ((1, 1), (1, 2))
    assert not differences(made, rows)
    assert differences(hasty(made), rows)


@pytest.mark.slow
def test_no_commit_has_half_of_a_command() -> None:
    """Apply 300 commands, which take several series of ticks."""
    made = coordinate(as_copies(Cluster(replica=Passing * 2, client=Client)), log="contract")
    run = World(cluster_of_target(Target(TargetSpec("settling"), (), made.deployed), ()), 1)
    run.insert("client-0", "say", [(key, 0) for key in range(300)])
    sizes = set()
    for _round in range(50):
        run.run(run.now + SECOND, ticks=1)  # a FIFO channel keeps the world from ever ending
        disk = run.nodes["replica-1"].disk
        opened = len(disk.get("open_", ()))
        assert list(disk.get("order.applied", [(1,)])) == [(opened + 1,)]
        sizes.add(opened)
    assert sizes > {0, 300}


@pytest.mark.slow
def test_each_of_several_logs_waits() -> None:
    closing = as_copies(Cluster(replica=Closing * 2, client=Client))
    made = coordinate(closing, log="contract", shards=2)
    assert made.plan.insertions[0].shards == 2
    assert not differences(made, ((2, 1), (2, 2)))


def test_a_command_that_is_complete_in_the_next_tick_is_not_waited_for() -> None:
    class Register(Wire):
        value = table(k=Key(int), n=int)
        before = table(k=int, n=int)

        value(k, n) <+- Wire.cmd(_, k, n)
        before(k, other) <= Wire.cmd(_, k, _) & value(k, other)

    made = coordinate(as_copies(Cluster(replica=Register * 2, client=Client)), log="contract")
    heads = {rule.head for rule in role_of(made.deployed, "replica").program.rules}
    assert "order.deliver" in heads and "order.busy" not in heads


@pytest.mark.slow
def test_a_lock_with_a_queue_gets_a_log() -> None:
    made = coordinate(Cluster(queue=Queue * 2, waiter=Waiter))
    assert made.after.status == 0
    assert not made.plan.refusals


@pytest.mark.slow
def test_what_may_never_end_is_not_waited_for() -> None:
    class Counting(Wire):
        count = table(one=Key(int), n=int)
        seen = table(n=int)

        count(0, n) <+- Wire.cmd(_, _, n)
        count(0, n + 1) <+- count(0, n) & notin(Wire.cmd(_, _, _))
        seen(n) <= Wire.cmd(_, _, _) & count(0, n)

    made = coordinate(as_copies(Cluster(replica=Counting * 2, client=Client)), log="contract")
    assert made.after.status == 1
    assert any("goes on by itself" in refusal.why for refusal in made.plan.refusals)


@pytest.mark.slow
def test_a_log_of_ones_own_has_to_wait_too() -> None:
    class Own(Program):
        log = use(AgreedPeer, replica="own")
        put = input(k=Any)
        opening = table(k=Any)
        open_ = table(k=Any)
        late = table(k=Any)

        log.submit(k) <= put(k)
        opening(k) <+ log.deliver(_, k)
        open_(k) <+ opening(k)
        late(k) <= log.deliver(_, k) & open_(k)

    (point,) = check(Cluster(own=Own * 2)).verdict("late").points
    assert point.kind == "late effect"
    assert "log.busy" in point.fixes[0].text
