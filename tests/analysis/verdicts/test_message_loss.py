"""Rules that send a row once, although a durable table needs it."""
# fmt: off

from dataclasses import replace

import pytest

from bloomish import (
    Address,
    Any,
    Cluster,
    Key,
    Max,
    Program,
    SetUnion,
    _,
    channel,
    check,
    const,
    coordinate,
    here,
    input,
    notin,
    periodic,
    roster,
    scratch,
    size,
    table,
    use,
    variables,
)  # fmt: skip
from bloomish.analysis.coordinate import as_deployment
from bloomish.notation.program import compile as compile_program
from bloomish.programs.log.ordering import Sequenced
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.targets.program_loading import Target, TargetSpec

k, n, node, player, score, sender, t, who = variables("k n node player score sender t who")


class Told:
    """Every node gets each row, from rules that send it once."""

    class Scores(Program):
        nodes = roster("node")
        result = input(player=str, score=int)
        scored = channel(to=Address, player=str, score=int)
        best = table(player=Key(str), score=Max(int), durable=True)
        best(player, score) <= result(player, score)
        scored(node, player, score) <~ result(player, score) & nodes(node)
        best(player, score) <= scored(_, player, score)

    class Relayed(Program):
        """The row comes from a message, by way of a view."""

        nodes = roster("node")
        put = channel(to=Address, k=int)
        new = scratch(k=int)
        copy = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        new(k) <= put(_, k)
        copy(node, k) <~ new(k) & nodes(node)
        have(k) <= copy(_, k)

    class KeptInMemory(Program):
        """The sender repeats the row, but forgets it when it dies."""

        nodes = roster("node")
        put = input(k=int)
        mine = table(k=int)
        copy = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        mine(k) <= put(k)
        copy(node, k) <~ mine(k) & nodes(node)
        have(k) <= copy(_, k)

    class Mirrored(Program):
        """Only one node gets the row, and the sender stores it too."""

        backup = const(one=Key(int), to=Address)
        put = input(k=int)
        copy = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        mirror = table(k=int, durable=True)
        backup <= [(0, "mirrored-1")]
        have(k) <= put(k)
        copy(node, k) <~ put(k) & backup(0, node)
        mirror(k) <= copy(_, k)


class Ticked:
    """The sender remembers that it has sent, and does not wait for an answer."""

    class Marked(Program):
        nodes = roster("node")
        put = input(t=int)
        tasks = table(t=int, durable=True)
        sent = table(t=int, durable=True)
        task = channel(to=Address, t=int)
        have = table(t=int, durable=True)
        tasks(t) <= put(t)
        task(node, t) <~ tasks(t) & nodes(node) & notin(sent(t))
        sent(t) <+ tasks(t)
        have(t) <= task(_, t)

    class MarkedByView(Program):
        nodes = roster("node")
        put = input(t=int)
        tasks = table(t=int, durable=True)
        sent = table(t=int, durable=True)
        new = scratch(t=int)
        task = channel(to=Address, t=int)
        have = table(t=int, durable=True)
        tasks(t) <= put(t)
        new(t) <= tasks(t) & notin(sent(t))
        task(node, t) <~ new(t) & nodes(node)
        sent(t) <+ new(t)
        have(t) <= task(_, t)


class TooEarly:
    """The sender forgets a row while some receivers still wait for it."""

    class AnyAnswer(Program):
        nodes = roster("node")
        put = input(k=int)
        outbox = table(k=int, durable=True)
        copy = channel(to=Address, sender=Address, k=int)
        ack = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        outbox(k) <= put(k)
        copy(node, here, k) <~ outbox(k) & nodes(node)
        have(k) <= copy(_, _, k)
        ack(sender, k) <~ copy(_, sender, k)
        outbox(k) <- outbox(k) & ack(_, k)

    class MostAnswers(Program):
        nodes = roster("node")
        put = input(k=int)
        outbox = table(k=int, durable=True)
        copy = channel(to=Address, sender=Address, k=int)
        ack = channel(to=Address, sender=Address, k=int)
        acks = table(k=Key(int), who=SetUnion(Address), durable=True)
        have = table(k=int, durable=True)
        outbox(k) <= put(k)
        copy(node, here, k) <~ outbox(k) & nodes(node)
        have(k) <= copy(_, _, k)
        ack(sender, here, k) <~ copy(_, sender, k)
        acks(k, {sender}) <= ack(_, sender, k)
        outbox(k) <- outbox(k) & acks(k, who) & (size(who) * 2 >= size(nodes))

    class Timer(Program):
        nodes = roster("node")
        put = input(k=int)
        late = periodic(1.0)
        outbox = table(k=int, durable=True)
        copy = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        outbox(k) <= put(k)
        copy(node, k) <~ outbox(k) & nodes(node)
        have(k) <= copy(_, k)
        outbox(k) <- outbox(k) & late(_)

    class Cursor(Program):
        """The cursor moves on as soon as it has sent."""

        nodes = roster("node")
        put = input(k=Key(int), n=int)
        log = table(k=Key(int), n=int, durable=True)
        at = table(one=Key(int), k=int, durable=True)
        copy = channel(to=Address, k=int, n=int)
        have = table(k=int, n=int, durable=True)
        at <= [(0, 1)]
        log(k, n) <= put(k, n)
        copy(node, k, n) <~ at(0, k) & log(k, n) & nodes(node)
        at(0, k + 1) <+- at(0, k) & log(k, _)
        have(k, n) <= copy(_, k, n)

    class SentWithACopy(Program):
        """The sender keeps the row, but no longer tells anybody."""

        nodes = roster("node")
        put = input(k=int)
        outbox = table(k=int, durable=True)
        copy = channel(to=Address, sender=Address, k=int)
        ack = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        outbox(k) <= put(k)
        have(k) <= put(k)
        copy(node, here, k) <~ outbox(k) & have(k) & nodes(node)
        have(k) <= copy(_, _, k)
        ack(sender, k) <~ copy(_, sender, k)
        outbox(k) <- outbox(k) & ack(_, k)

    class Archive(Program):
        """What is removed everywhere may still be missing in the archive."""

        nodes = roster("node")
        put = input(k=int)
        late = periodic(1.0)
        copy = channel(to=Address, k=int)
        live = table(k=int, durable=True)
        archive = table(k=int, durable=True)
        live(k) <= put(k)
        copy(node, k) <~ live(k) & nodes(node)
        live(k) <= copy(_, k)
        archive(k) <= live(k)
        live(k) <- live(k) & late(_)


class InMemory:
    """The receiver keeps a row in memory at first, and nobody sends it again."""

    class Saved(Program):
        nodes = roster("node")
        put = input(k=int)
        late = periodic(1.0)
        copy = channel(to=Address, k=int, durable=True)
        memory = table(k=int)
        have = table(k=int, durable=True)
        copy(node, k) <~ put(k) & nodes(node)
        memory(k) <= copy(_, k)
        have(k) <= memory(k) & late(_)

    class Acknowledged(Program):
        """The answer comes before the row is on disk."""

        nodes = roster("node")
        put = input(k=int)
        late = periodic(1.0)
        outbox = table(to=Address, k=int, durable=True)
        copy = channel(to=Address, sender=Address, k=int)
        ack = channel(to=Address, sender=Address, k=int)
        memory = table(k=int)
        have = table(k=int, durable=True)
        outbox(node, k) <= put(k) & nodes(node)
        copy(node, here, k) <~ outbox(node, k)
        memory(k) <= copy(_, _, k)
        have(k) <= memory(k) & late(_)
        ack(sender, here, k) <~ copy(_, sender, k)
        outbox(node, k) <- outbox(node, k) & ack(_, node, k)


    class Forwarded(Program):
        """The node in the middle answers, and may forget the row before all have it."""

        nodes = roster("node")
        hub = const(one=Key(int), to=Address)
        put = input(k=int)
        outbox = table(k=int, durable=True)
        up = channel(to=Address, sender=Address, k=int)
        ack = channel(to=Address, k=int)
        memory = table(k=int)
        copy = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        hub <= [(0, "forwarded-1")]
        outbox(k) <= put(k)
        up(node, here, k) <~ outbox(k) & hub(0, node)
        memory(k) <= up(_, _, k)
        ack(sender, k) <~ up(_, sender, k)
        outbox(k) <- outbox(k) & ack(_, k)
        copy(node, k) <~ memory(k) & nodes(node)
        have(k) <= copy(_, k)

    class Removed(Program):
        """The reason for a deletion is in memory, and the row comes later."""

        nodes = roster("node")
        put = input(k=int)
        copy = channel(to=Address, k=int, durable=True)
        remove = channel(to=Address, k=int, durable=True)
        memory = table(k=int)
        have = table(k=int, durable=True)
        copy(node, k) <~ put(k) & nodes(node)
        remove(node, k) <~ put(k) & nodes(node)
        have(k) <= copy(_, k)
        memory(k) <= remove(_, k)
        have(k) <- have(k) & memory(k)

    class Queued(Program):
        """A row is noted as handled, and waits in memory for the next tick."""

        nodes = roster("node")
        put = input(k=int)
        known = table(k=int, durable=True)
        copy = channel(to=Address, k=int)
        new = scratch(k=int)
        seen = table(k=int, durable=True)
        memory = table(k=int)
        have = table(k=int, durable=True)
        known(k) <= put(k)
        copy(node, k) <~ known(k) & nodes(node)
        new(k) <= copy(_, k) & notin(seen(k))
        seen(k) <+ new(k)
        memory(k) <+ new(k)
        have(k) <+ memory(k)
        memory(k) <- memory(k)


class OneTickLater:
    """A view has a row in memory for a tick, after the node has noted that it was handled."""

    class Handled(Program):
        nodes = roster("node")
        put = input(k=int)
        known = table(k=int, durable=True)
        copy = channel(to=Address, k=int)
        new = scratch(k=int)
        later = scratch(k=int)
        seen = table(k=int, durable=True)
        have = table(k=int, durable=True)
        known(k) <= put(k)
        copy(node, k) <~ known(k) & nodes(node)
        new(k) <= copy(_, k) & notin(seen(k))
        seen(k) <+ new(k)
        later(k) <+ new(k)
        have(k) <= later(k)

    class Acknowledged(Program):
        nodes = roster("node")
        put = input(k=int)
        known = table(k=int, durable=True)
        copy = channel(to=Address, k=int)
        ack = channel(to=Address, by=Address, k=int)
        told = table(to=Address, k=int, durable=True)
        later = scratch(k=int)
        have = table(k=int, durable=True)
        known(k) <= put(k)
        copy(node, k) <~ known(k) & nodes(node) & notin(told(node, k))
        ack(node, here, k) <~ copy(_, k) & nodes(node)
        told(node, k) <= ack(_, node, k)
        later(k) <+ copy(_, k)
        have(k) <= later(k)

    class Passed(Program):
        """The cursor moves on, and comes back to no row."""

        nodes = roster("node")
        put = input(k=int)
        known = table(k=int, durable=True)
        copy = channel(to=Address, k=int)
        rows = table(k=int, durable=True)
        cursor = table(one=Key(int), k=int, durable=True)
        later = scratch(k=int)
        have = table(k=int, durable=True)
        cursor <= [(0, 1)]
        known(k) <= put(k)
        copy(node, k) <~ known(k) & nodes(node)
        rows(k) <= copy(_, k)
        cursor(0, k + 1) <+- cursor(0, k) & rows(k)
        later(k) <+ cursor(0, k) & rows(k)
        have(k) <= later(k)


class OneReceiver:
    """If the row is lost, nobody has it: worth a note."""

    class Sharded(Program):
        owner = const(k=Key(int), to=Address)
        put = input(k=int)
        copy = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        owner <= [(1, "sharded-1")]
        copy(node, k) <~ put(k) & owner(k, node)
        have(k) <= copy(_, k)

    class Emptied(Program):
        put = input(to=Address, k=int)
        outbox = table(to=Address, k=int, durable=True)
        copy = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        outbox(node, k) <= put(node, k)
        copy(node, k) <~ outbox(node, k)
        outbox(node, k) <- outbox(node, k)
        have(k) <= copy(_, k)

    class PickedFromAll(Program):
        """The sender knows all nodes, and tells one of them."""

        nodes = roster("node")
        put = input(k=int)
        copy = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        copy(node, k) <~ put(k) & nodes(node) & (node == "pickedfromall-1")
        have(k) <= copy(_, k)


class Certain:
    """Nothing gets lost for good, or nothing was promised."""

    class NothingDurable(Program):
        nodes = roster("node")
        put = input(k=int)
        copy = channel(to=Address, k=int)
        have = table(k=int)
        copy(node, k) <~ put(k) & nodes(node)
        have(k) <= copy(_, k)

    class Durable(Program):
        nodes = roster("node")
        put = input(k=int)
        copy = channel(to=Address, k=int, durable=True)
        have = table(k=int, durable=True)
        copy(node, k) <~ put(k) & nodes(node)
        have(k) <= copy(_, k)

    class UntilAcknowledged(Program):
        nodes = roster("node")
        put = input(k=int)
        have = table(k=int, durable=True)
        copy = channel(to=Address, sender=Address, k=int)
        ack = channel(to=Address, sender=Address, k=int)
        copies = table(k=int, durable=True)
        acked = table(node=Address, k=int, durable=True)
        have(k) <= put(k)
        copy(node, here, k) <~ have(k) & nodes(node) & notin(acked(node, k))
        copies(k) <= copy(_, _, k)
        ack(sender, here, k) <~ copy(_, sender, k)
        acked(sender, k) <= ack(_, sender, k)

    class OutboxUntilAcknowledged(Program):
        put = input(to=Address, k=int)
        outbox = table(to=Address, k=int, durable=True)
        copy = channel(to=Address, sender=Address, k=int)
        ack = channel(to=Address, sender=Address, k=int)
        have = table(k=int, durable=True)
        outbox(node, k) <= put(node, k)
        copy(node, here, k) <~ outbox(node, k)
        have(k) <= copy(_, _, k)
        ack(sender, here, k) <~ copy(_, sender, k)
        outbox(sender, k) <- outbox(sender, k) & ack(_, sender, k)

    class OutboxUntilAllHaveIt(Program):
        nodes = roster("node")
        put = input(k=int)
        outbox = table(k=int, durable=True)
        copy = channel(to=Address, sender=Address, k=int)
        ack = channel(to=Address, sender=Address, k=int)
        acks = table(k=Key(int), who=SetUnion(Address), durable=True)
        have = table(k=int, durable=True)
        outbox(k) <= put(k)
        copy(node, here, k) <~ outbox(k) & nodes(node)
        have(k) <= copy(_, _, k)
        ack(sender, here, k) <~ copy(_, sender, k)
        acks(k, {sender}) <= ack(_, sender, k)
        outbox(k) <- outbox(k) & acks(k, who) & (size(who) == size(nodes))

    class SavedFromMemory(Program):
        """The sender repeats the row when its receiver has forgotten it."""

        nodes = roster("node")
        put = input(k=int)
        late = periodic(1.0)
        mine = table(k=int, durable=True)
        copy = channel(to=Address, k=int)
        memory = table(k=int)
        have = table(k=int, durable=True)
        mine(k) <= put(k)
        copy(node, k) <~ mine(k) & nodes(node)
        memory(k) <= copy(_, k)
        have(k) <= memory(k) & late(_)

    class Gossip(Program):
        nodes = roster("node")
        beat = periodic(1.0)
        put = input(k=int)
        have = table(k=int, durable=True)
        copy = channel(to=Address, k=int)
        have(k) <= put(k)
        have(k) <= copy(_, k)
        copy(node, k) <~ beat(_) & have(k) & nodes(node)

    class SentAtOnceAndRepaired(Program):
        nodes = roster("node")
        beat = periodic(1.0)
        put = input(k=int)
        have = table(k=int, durable=True)
        copy = channel(to=Address, k=int)
        have(k) <= put(k)
        have(k) <= copy(_, k)
        copy(node, k) <~ put(k) & nodes(node)
        copy(node, k) <~ beat(_) & have(k) & nodes(node)


def programs(*groups: type) -> list[type[Program]]:
    return [one for group in groups for one in vars(group).values() if isinstance(one, type)]


def sent_once(program: object) -> tuple[int, int]:
    """Return how many rules are flagged for sending once, and how many are only noted."""
    report = check(program)
    return sum(p.kind == "sent once" for p in report.points), len(report.notes)


@pytest.mark.slow
@pytest.mark.parametrize("program", programs(Told, Ticked, TooEarly))
def test_a_lost_row_that_some_nodes_have_needs_coordination(program: type[Program]) -> None:
    assert sent_once(program) == (1, 0)


@pytest.mark.slow
@pytest.mark.parametrize("program", programs(InMemory))
def test_a_row_that_its_receiver_forgets_needs_coordination(program: type[Program]) -> None:
    (point,) = check(program).points
    assert point.kind == "forgotten"
    assert "declare memory with `durable=True`" in [fix.text for fix in point.fixes]
    assert "forgotten" not in {point.kind for point in coordinate(program, nodes=3).after.points}


@pytest.mark.slow
@pytest.mark.parametrize("program", programs(OneTickLater))
def test_a_row_that_comes_a_tick_late_needs_coordination(program: type[Program]) -> None:
    (point,) = check(program).points
    assert point.kind == "forgotten"
    assert point.fixes[0].text == "fill later with `<=`, in the same tick as its source"


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("program", programs(OneReceiver))
def test_a_lost_row_that_nobody_has_is_noted(program: type[Program]) -> None:
    assert sent_once(program) == (0, 1)


@pytest.mark.slow
@pytest.mark.parametrize("program", programs(Certain))
def test_rows_that_come_again_are_not_named(program: type[Program]) -> None:
    assert sent_once(program) == (0, 0)


def test_a_roster_of_one_node_is_one_receiver() -> None:
    class Wire(Program):
        put = channel(to=Address, k=int)

    class Store(Wire):
        have = table(k=int, durable=True)
        have(k) <= Wire.put(_, k)

    class Client(Wire):
        stores = roster("store")
        want = input(k=int)
        Wire.put(node, k) <~ want(k) & stores(node)

    assert sent_once(Cluster(store=Store, client=Client * 2)) == (0, 1)
    assert sent_once(Cluster(store=Store * 2, client=Client)) == (1, 0)


def test_a_program_that_is_not_deployed_may_run_on_many_nodes() -> None:
    class node(Program):
        """Its name is that of the roster."""

        peers = roster("node")
        put = input(k=int)
        copy = channel(to=Address, k=int)
        have = table(k=int, durable=True)
        copy(who, k) <~ put(k) & peers(who)
        have(k) <= copy(_, k)

    assert sent_once(node) == (1, 0)


@pytest.mark.slow
def test_a_log_decides_what_only_some_replicas_are_told() -> None:
    class Told(Program):
        log = use(Sequenced)
        put = input(k=int)
        request = channel(to=Address, k=int)
        have = table(k=Any, durable=True)
        request(node, k) <~ put(k) & log.replicas(node)
        log.submission(node, here, k, 0, k) <~ request(_, k) & log.sequencer(node)
        have(k) <= log.deliver(_, k)

    assert check(Told).status == 0


def test_what_waits_for_an_answer_is_sent_until_a_table_has_the_answer() -> None:
    class Answered(Program):
        """The receiver answers again after a crash, although it keeps the question in memory."""

        nodes = roster("node")
        put = input(k=int)
        want = table(k=int, durable=True)
        told = table(node=Address, k=int, durable=True)
        copy = channel(to=Address, sender=Address, k=int)
        memory = table(sender=Address, k=int)
        ack = channel(to=Address, sender=Address, k=int)
        want(k) <= put(k)
        copy(node, here, k) <~ want(k) & nodes(node) & notin(told(node, k))
        memory(sender, k) <= copy(_, sender, k)
        ack(sender, here, k) <~ memory(sender, k)
        told(sender, k) <= ack(_, sender, k)

    assert [point.rule for point in check(Answered).points] == ["copy_1"]  # not ack_1


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("program", programs(Told, OneReceiver))
def test_a_durable_channel_settles_it(program: type[Program]) -> None:
    data = compile_program(program).program
    collections = tuple(
        replace(c, durable=True) if c.kind == "channel" else c for c in data.collections
    )
    assert sent_once(replace(data, collections=collections)) == (0, 0)


@pytest.mark.parametrize("program", programs(Told))
def test_coordination_starts_with_a_durable_channel(program: type[Program]) -> None:
    coordinated = coordinate(program, nodes=3)
    mechanisms = [one.mechanism for one in coordinated.plan.insertions]
    # The plan makes the sender's table durable, so that it goes on repeating the row.
    assert mechanisms == ([] if program is Told.KeptInMemory else ["delivery"])
    assert coordinated.after.status == 0


class Telling(Program):
    tell = channel(to=Address, k=int)


class Teller(Telling):
    hearers = roster("hearer")
    say = input(k=int)

    Telling.tell(node, k) <~ say(k) & hearers(node)


class Hearer(Telling):
    heard = table(k=int, durable=True)

    heard(k) <= Telling.tell(_, k)


@pytest.mark.parametrize("roles", [("teller", "hearer"), ("hearer", "teller")])
def test_whatever_gets_lost_a_channel_between_two_roles_delivers(roles: tuple[str, ...]) -> None:
    programs = {"teller": Teller, "hearer": Hearer * 2}
    made = coordinate(Cluster(**{role: programs[role] for role in roles}))
    assert [one.mechanism for one in made.plan.insertions] == ["delivery"]
    cluster = cluster_of_target(Target(TargetSpec("telling"), (), made.deployed))
    inserts = [Insert(0, "teller-0", "say", ((7,),))]
    limits = ExplorationLimits(losses=1, duplicates=0)
    (outcome,) = outcomes(explore(cluster, inserts, limits))
    assert all(outcome.rows(f"hearer-{number}", "heard") == ((7,),) for number in range(2))


def test_the_report_names_the_line_and_both_fixes() -> None:
    said = " ".join(check(Told.Scores).why().split())
    assert "test_message_loss.py:" in said
    assert "scored(node, player, score) <~ result(player, score) & nodes(node)" in said
    assert "read best instead of result, and declare `score=Max(int)` in scored" in said
    assert "2. delivery: declare scored with `durable=True`" in said


def test_sending_from_the_table_settles_it_too() -> None:
    class Scores(Program):
        nodes = roster("node")
        result = input(player=str, score=int)
        scored = channel(to=Address, player=str, score=Max(int))
        best = table(player=Key(str), score=Max(int), durable=True)
        best(player, score) <= result(player, score)
        scored(node, player, score) <~ best(player, score) & nodes(node)
        best(player, score) <= scored(_, player, score)

    report = check(Scores)
    assert (report.status, report.notes) == (0, ())


def ends_with_a_crash(program: type[Program]) -> set[object]:
    """Return what the durable tables may hold in the end if a node crashes once."""
    deployed = as_deployment(program, nodes=2)
    cluster = cluster_of_target(Target(TargetSpec("deliveries"), (), deployed), ())
    first, second = cluster.nodes
    data = deployed.deployment.roles[0].program
    event = next(c for c in data.collections if c.name in ("put", "result"))
    values = {"to": second, "player": "ada"}
    row = tuple(values.get(column.name, 1) for column in event.columns)
    limits = ExplorationLimits(duplicates=0, crashes=1, losses=1)
    space = explore(cluster, [Insert(0, first, event.name, (row,))], limits)
    assert not space.bounded
    tables = [c.name for c in data.collections if c.kind == "table" and c.durable]
    return {
        tuple(end.rows(node, table) for node in cluster.nodes for table in tables)
        for end in outcomes(space)
    }


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("program",
    programs(Told, Ticked, TooEarly, InMemory, OneTickLater, OneReceiver),
)
def test_a_crash_loses_what_is_named(program: type[Program]) -> None:
    assert len(ends_with_a_crash(program)) > 1


@pytest.mark.parametrize("program", programs(Certain)[1:])
def test_a_crash_loses_nothing_else(program: type[Program]) -> None:
    assert len(ends_with_a_crash(program)) == 1


@pytest.mark.slow
def test_only_the_nearest_loss_is_named() -> None:
    """Otherwise a large program would list every loss at every table."""

    class Chain(Told.Scores):
        first = table(player=str, durable=True)
        told = channel(to=Address, player=str)
        second = table(player=str, durable=True)
        first(player) <= Told.Scores.best(player, _)
        told(node, player) <~ Told.Scores.result(player, _) & Told.Scores.nodes(node)
        second(player) <= told(_, player) & first(player)

    report = check(Chain)
    rules = {verdict.collection: [p.rule for p in verdict.points] for verdict in report.verdicts}
    assert rules["best"] == rules["first"] == ["scored_1"]
    assert "told_1" in rules["second"] and "scored_1" not in rules["second"]
