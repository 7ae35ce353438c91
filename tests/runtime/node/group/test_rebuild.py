"""A group is rebuilt from one member, while its peers keep their data."""

import asyncio
import json
import random
import shutil
from types import SimpleNamespace

import pytest

from benchmarks.programs import sharded
from bloomish import Address, Program, channel, connect, simulate
from bloomish.ir.json import serialize_program
from bloomish.notation.program import compile
from bloomish.runtime.network.connection_context import ConnectionContext, Primary
from bloomish.runtime.network.framing import MessageKind, pack, rows_in_frame
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.node.group.rebuilt_peers import JUMP, message_gaps, progress_with
from bloomish.runtime.node.group.row_encoding import GONE, HostedState
from bloomish.runtime.node.group.unapplied_commits import cells_with_log_tail
from bloomish.runtime.node.safety_checks.disk_handshake import (
    NOTE,
    DiskHandshake,
    SafetyRequirements,
)
from bloomish.runtime.node.step.durable_delivery import DurableDelivery
from bloomish.runtime.operate.group_rebuild import rebuilt_state
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun
from bloomish.runtime.store.sqlite_database import PROGRAM
from tests.runtime.node.replica.test_log_bootstrap import Pods
from tests.waiting import until


def rebuilt(program, tables, note=None, now=10**9):
    notes = {PROGRAM: serialize_program(program), NOTE: json.dumps(note or {"disk": "old"})}
    return rebuilt_state(HostedState(tables, notes), ["peer"], now)


# -- the survivor's log


def test_the_survivor_applies_whole_commits_of_its_term_until_one_is_missing():
    def batch(*command):
        return 1, ((0, (("session", 0, 0, command),)),)

    votes = [
        (0, ()),
        batch("commit", 2, 8, ((b"gone", GONE, b""), (b"long", 0, b"new")), True),
        batch("commit", 1, 9, ((b"deposed", 0, b"x"),), True),
        batch("commit", 2, 9, ((b"half", 0, b"x"),), False),
        batch("commit", 2, 11, ((b"after a hole", 0, b"x"),), True),
        batch("retraction", 2, "member"),
    ]
    head, cells = cells_with_log_tail(
        {
            "head": [(0, 2, "member", "life", 6)],
            "stored": [(b"gone", 0, b"x"), (b"long", 0, b"a"), (b"long", 1, b"b"), (b"k", 0, b"x")],
            "staged": [(b"staged", 0, b"s")],
            "order.log.log": [(4, batch("commit", 2, 7, ((b"decided", 0, b"d"),), True))],
            "order.log.vote": [(slot, ((1, 1, "a"), vote)) for slot, vote in enumerate(votes)],
        }
    )
    assert {key: content for key, _, content in cells} == {
        b"k": b"x",
        b"staged": b"s",
        b"decided": b"d",
        b"long": b"new",
    }
    assert len(cells) == 4 and head.number == 8


# -- durable channels


class Post(Program):
    letter = channel(to=Address, number=int, durable=True)


class End:
    """One end of a durable channel, with the tables of its store."""

    def __init__(self, name, other, tables=None, now=0):
        self.name, self.other, self.got = name, other, []
        self.tables = {table: set(rows) for table, rows in (tables or {}).items()}
        self.delivery = DurableDelivery(compile(Post).program, name, {other}, f"{name} {now}")
        self.delivery.load(self.tables, now)

    def commit(self):
        for table, (removed, added) in self.delivery.changes().items():
            self.tables[table] = self.tables.get(table, set()) - {*removed} | {*added}

    def send(self, number):
        (wire,) = self.delivery._channels
        frame = pack([MessageKind.ROWS, self.name, {wire: [(self.other, number)]}])
        self.delivery.keep([(self.other, frame)])
        self.commit()

    def deliver_to(self, other, acknowledges=True):
        self.delivery.repeat([self.other])
        for _, frame in self.delivery.due():
            other.delivery.receive(self.name, frame)
        for _, frame in other.delivery.take():
            other.got += [row[1] for rows in rows_in_frame(frame).values() for row in rows]
        other.commit()
        for _, frame in other.delivery.acknowledgements():
            if acknowledges:
                self.delivery.receive(self.other, frame)
        self.commit()


@pytest.mark.parametrize("seed", range(40))
def test_a_peer_takes_no_message_twice_and_counts_the_gaps(seed):
    chance = random.Random(seed)
    group, peer = End("group", "peer"), End("peer", "group")
    sent = {group: [], peer: []}
    moments = []
    for number in range(20):
        sender, receiver = chance.sample([group, peer], 2)
        sender.send(number)
        sent[sender].append(number)
        if chance.random() < 0.6:
            sender.deliver_to(receiver, acknowledges=chance.random() < 0.7)
        moments.append((dict(group.tables), [*group.got], [*sent[group]]))
    tables, had_taken, had_sent = chance.choice([*moments, *[moments[-1]] * 5])

    state, _ = rebuilt(compile(Post).program, tables)
    gaps = message_gaps(progress_with("group", peer.tables), progress_with("peer", state.tables))
    forgotten = {*peer.got} - {*had_sent}
    new = End("group", "peer", state.tables, now=1)
    new.send(99)
    new.deliver_to(peer)
    peer.deliver_to(new)

    assert sorted(peer.got) == sorted({*had_sent, *forgotten, 99})
    assert len(had_taken + new.got) == len({*had_taken, *new.got})
    assert gaps == (len({*sent[peer]} - {*had_taken, *new.got}), len(forgotten))
    assert max(gaps) < JUMP


# -- atomic commits


@pytest.mark.slow
@pytest.mark.sample("shard-0")
@pytest.mark.parametrize("lost", ["shard-0", "shard-1", "teller-0"])
def test_transactions_go_on_whatever_the_survivor_has_missed(lost, monkeypatch):
    """`shard-0` is the coordinator.  The survivor stops at each step of the first transfer."""
    moments = iter(range(8))
    gave_up = []
    monkeypatch.setattr(SimulatedRun, "check", lambda run: None)  # it would object to the loss

    @simulate(sharded.single, coordinate=True, seeds=8, faults="none")
    def story(run):
        node = run.world.nodes[lost]
        program = node.member.program

        def transfer(request, amount):
            run.insert("teller-0", "transfer", (request, 0, 1, amount))

        def balances():
            return dict(run.rows("shard-0", "balances") + run.rows("shard-1", "balances"))

        run.insert("teller-0", "pay_in", ("in", 0, 10_000))
        run.go(1)
        transfer("open", 1)
        states = []
        for _ in range(200):
            run.go(0.0005)
            if (rows := node._disk.stored_rows(program)) not in states:
                states.append(rows)
        for request in range(3):
            transfer(str(request), 10)
            run.go(0.2)
        state, given_up = rebuilt(program, states[next(moments) % len(states)])
        gave_up.extend(given_up)
        node._disk.stored_rows = lambda _: {name: [*rows] for name, rows in state.tables.items()}
        node._disk._tables = {name: dict.fromkeys(rows) for name, rows in state.tables.items()}
        run.world._crash_node(node, False)
        run.world._restart(node, False)
        run.go(3)
        before = balances()
        for request in range(3):
            transfer(f"later {request}", 100)
            run.go(0.5)
        assert balances() == {0: before[0] - 300, 1: before.get(1, 0) + 300}
        assert before[0] >= 10_000 - 31 and before.get(1, 0) <= 31  # nothing has run twice
        for name in run.nodes:
            for table in run.world.nodes[name].member.program.collections:
                if table.name.endswith(("commit.waiting", "commit.queue", "commit.in_doubt")):
                    assert not run.rows(name, table.name), (name, table.name)

    story()
    assert bool(gave_up) == (lost != "shard-1")


# -- handshakes


def handshaker(name, note):
    notes = {NOTE: json.dumps(note)}
    store = SimpleNamespace(notes=notes.copy, set_note=notes.__setitem__, is_new=False)
    context = ConnectionContext(name, Directory())
    made = DiskHandshake(context, store, SafetyRequirements(False, {}), False, False, "")
    made.name, made.stops, made.context = name, [], context
    made.on_retired = made.stops.append
    made.restarted = lambda: handshaker(name, json.loads(notes[NOTE]))
    return made


def shake(caller, called):
    refusal = called.on_handshake(caller.name, caller.handshake_fields(called.name))
    return caller.on_handshake(called.name, called.handshake_fields(caller.name)) or refusal


@pytest.mark.parametrize("peer_calls", [False, True])
def test_a_peer_follows_the_latest_rebuild_and_stops_all_other_primaries(peer_calls):
    def group(now, disk="old"):
        state, _ = rebuilt(compile(Post).program, {}, {"disk": disk}, now)
        return handshaker("group", json.loads(state.notes[NOTE]))

    def meet(primary):
        refusal = shake(peer, primary) if peer_calls else shake(primary, peer)
        return shake(peer, primary) if peer_calls else refusal

    peer = handshaker("peer", {"disk": "own"})
    old = handshaker("group", {"disk": "old"})
    assert not meet(old)
    peer.context.primaries["group"] = Primary(7, "group-0")
    first, unseen, last = group(1), group(2), group(3)
    for primary in (first, last):
        assert not meet(primary) and not primary.status()["witnesses"]
    assert not peer.context.primaries
    peer = peer.restarted()
    for primary in (old, first, unseen):
        assert "has been rebuilt" in meet(primary) and primary.stops
    assert not meet(last) and peer.status()["rebuilt_peers"] == {"group": [0, 0]}
    last.rebuilds.accept_gaps()
    assert not meet(last) and not peer.status()["rebuilt_peers"]
    meet(foreign := group(4, "of another cluster"))
    assert foreign.status()["witnesses"] == ["peer"] and not meet(last)


# -- real processes

DOORS = """
from bloomish import *

n, node, times = variables("n node times")

class Wire(Program):
    letter = channel(to=Address, n=int, durable=True)
    send = input(to=Address, n=int)
    got = table(n=Key(int), times=int, durable=True)
    letter(node, n) <~ send(node, n)
    got(n, 1) <+ letter(_, n) & notin(got(n, _))
    got(n, times + 1) <+- letter(_, n) & got(n, times)

cluster = Cluster(door=replicated(Wire, 3), hall=replicated(Wire, 1), desk=Wire)
"""
MEMBERS = [f"door-0-{number}" for number in range(3)]
PEERS = ["hall-0", "desk-0"]


@pytest.mark.slow
def test_a_member_that_lagged_rebuilds_its_group(tmp_path, capsys, monkeypatch):
    async def send(sender, receiver, number):
        async with connect(sender, cluster=tmp_path / "cluster.toml", timeout=120) as node:
            await node.insert("send", [(receiver, number)])

    async def got(name, *numbers):
        async with connect(name, cluster=tmp_path / "cluster.toml", timeout=120) as node:

            async def has_them():
                return {*numbers} <= dict(await node.contents("got")).keys()

            await until(has_them)
            return await node.contents("got")

    async def exchange(number):
        for offset, peer in enumerate(PEERS):
            await send("door-0", peer, number)
            await send(peer, "door-0", number + offset)
            await got(peer, number)
        await got("door-0", number, number + 1)

    async def slot_of(member):
        async with connect(member, cluster=tmp_path / "cluster.toml", timeout=120) as node:
            return (await node.status())["logs"][0]["slot"]

    async def catch_up(member):
        """Wait until a member has all commits.  Each of them has needed only a majority."""
        furthest = max([await slot_of(name) for name in MEMBERS])

        async def has_caught_up():
            return await slot_of(member) >= furthest

        await until(has_caught_up)

    def kill(*names, to=""):
        for name in names:
            pods.running[name].kill()
            pods.running[name].wait()
            if to:
                shutil.move(tmp_path / name, tmp_path / to / name)

    with Pods(tmp_path, capsys, monkeypatch, DOORS, (*MEMBERS, "hall-0-0", "desk-0")) as pods:
        pods.start(*MEMBERS, "hall-0-0", "desk-0")
        assert pods.run("found")[0] == 0
        asyncio.run(exchange(10))
        said = pods.says("door-0: the primary is")
        survivor = next(name for name in MEMBERS[::-1] if f"primary is {name}" not in said)
        others = [name for name in MEMBERS if name != survivor]
        asyncio.run(catch_up(survivor))
        kill(survivor, to="old")
        store = tmp_path / "old" / survivor / f"{survivor}.sqlite"
        restore = ("restore", store, "--data", tmp_path / "{node}")
        assert "members of door-0 still run" in pods.run(*restore, "--accept-loss")[1]
        asyncio.run(exchange(20))
        kill(*others, to="old")
        asyncio.run(send("desk-0", "door-0", 30))

        assert "`bloomish restore STORE --data" in pods.run("backup", tmp_path / "none")[1]
        assert '{"n": 11, "times": 1}' in pods.run("data", "export", store)[1]
        assert "21" in pods.run("query", "--store", store, "SELECT sum(n) FROM got")[1]
        lone = shutil.copy(store, tmp_path)
        assert f"beside it: {survivor}.sqlite-wal" in pods.run("restore", lone, *restore[2:])[1]
        status, said = pods.run(*restore)
        assert status == 2 and "may have acknowledged later" in said and "--accept-loss" in said
        assert pods.run(*restore, "--dry-run")[0] == 2
        assert "would rebuild the group" in pods.run(*restore, "--accept-loss", "--dry-run")[1]
        assert not (tmp_path / survivor).exists()
        status, said = pods.run(*restore, "--accept-loss")
        assert status == 0 and "rebuilt the group door-0" in said, said
        assert "overwrites nothing" in pods.run(*restore, "--accept-loss")[1]

        shutil.move(tmp_path / survivor, tmp_path / "unused")
        shutil.copytree(store.parent, tmp_path / survivor)
        pods.start(survivor, others[0])  # the survivor starts with its old folder, by mistake
        assert pods.running[others[0]].wait() and "with its old disk" in pods.log(others[0])
        kill(survivor, to="mistaken")
        shutil.move(tmp_path / "unused", tmp_path / survivor)

        pods.start(*MEMBERS)
        asyncio.run(exchange(40))
        # The peers' connections may still hold 20 and 21.
        assert {times for _, times in asyncio.run(got("door-0", 10, 11, 30))} == {1}
        status, said = pods.run("status")
        for peer in PEERS:
            assert asyncio.run(got(peer)) == [(10, 1), (20, 1), (40, 1)]
            assert f"{peer}: its peer door-0 was rebuilt" in said
        assert said.count("it may lack up to 1 message") == 2, said
        assert status == 1 and said.count("it has forgotten up to 1 message") == 2, said
        assert pods.run("members", "replace", "door-0", "--empty")[0] == 0
        assert "rebuilt" not in pods.says("\nhealthy")

        kill(*MEMBERS, to="new")  # a majority of the old members returns
        for name in others:
            shutil.move(tmp_path / "old" / name, tmp_path)
        pods.start(*others)
        until(lambda: any(pods.running[name].poll() is not None for name in others))
        assert "the group door-0 has been rebuilt" in "".join(map(pods.log, others))

        kill(*others, to="old")  # a second rebuild, over the network
        pods.start(*MEMBERS)
        empty = tmp_path / survivor / store.name
        pods.says(f"{survivor}: all replicas of this log have empty disks")
        assert "stop the node first" in pods.run("restore", empty, "--send")[1]
        kill(survivor)
        assert "has no rows of door-0" in pods.run("restore", empty, "--send")[1]
        pods.start(survivor)
        assert pods.run("restore", store, "--send", "--accept-loss", "--dry-run")[0] == 0
        status, said = pods.run("restore", store, "--send", "--accept-loss")
        assert status == 0, said
        asyncio.run(exchange(50))
        assert {times for _, times in asyncio.run(got("door-0", 10, 11))} == {1}
