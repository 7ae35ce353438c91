"""The native core and that of Python get the same events, and must decide the same.

Each replica exists twice.  Python takes all steps of one twin.  The native loop takes those of the
other whenever it may.  Both must send the same bytes after the same commits, and write the same.
"""

import gc
import select
import socket
import weakref
from collections import Counter
from copy import copy
from functools import cache
from itertools import product
from random import Random

import pytest

from bloomish import _engine
from bloomish.runtime.evaluate.changes import LongValues, unpack_changes
from bloomish.runtime.evaluate.local_fault_classification import WATCH
from bloomish.runtime.network.framing import (
    LENGTH,
    START_OF_DURABLE,
    START_OF_ROWS,
    MessageKind,
    add_length_prefix,
    pack,
    unpack_message,
)
from bloomish.runtime.node.clients.client_session import ClientSession
from bloomish.runtime.node.clients.pending_questions import PendingQuestions
from bloomish.runtime.node.clients.reply_packing import packed_rows, update_message
from bloomish.runtime.node.replica.sender_sessions import insert_start_rows
from bloomish.runtime.node.status.latency_histograms import Latencies
from bloomish.runtime.node.status.traffic_counters import TrafficCounters
from bloomish.runtime.node.step.connection_handoff import LentConnection
from bloomish.runtime.node.step.core import Core, CoreConfig, SyncPolicy
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.node.step.native_core import NativeCore
from bloomish.runtime.node.step.native_loop import NativeRunReport, NativeTimings
from bloomish.runtime.store.journal import read_journal
from bloomish.runtime.store.last_commit_file import CommitId, read_marker
from bloomish.runtime.store.store import Store
from tests.operations import troubles
from tests.operations.machines import Software
from tests.operations.workloads import WORKLOADS

CLIENT = "the client"
WATCH_REQUEST = 1
SOCKET_BUFFER = 100_000
"""A socket takes so many bytes before somebody reads it."""
FOR_PYTHON = "counter.total"
"""An output that is shown, and that the native loop cannot send."""


class Twin:
    """A replica whose steps Python takes.  It is also the connection of its client."""

    reads_batches = True
    is_lent = False

    def __init__(self, software, name, folder, watches):
        self.name, self.evaluator, program = name, software.evaluator(name), software.program
        self.store, self.left = None, []
        """What has left: where to, the bytes, and after how many commits."""
        if folder is not None:
            folder.mkdir(exist_ok=True)
            values = software.version.values
            self.store = Store(folder / f"{name}.sqlite", name, program, values, TABLES)
            self.first_commit = CommitId(*self.store.lend()[0][-2:])
        config = CoreConfig(
            software.founders,
            "stream",
            has_disk=folder is not None,
            send_early=self.send,
            recovery_rules=software.recovery_rules,
            is_lent=self.is_lent,
        )
        self.core = Core(program, self.evaluator, config)
        latencies = Latencies()
        self.questions = PendingQuestions(
            program, (), latencies.answer, TrafficCounters(program, latencies)
        )
        outputs = {one.name for one in program.collections if one.kind == "output"}
        others = [one.name for one in program.collections if one.name in outputs - {FOR_PYTHON}]
        others = [one for one in others if one not in self.questions.outputs]
        self.watched, self.inserts = others if watches else [], []
        self.evaluator.hide({*others} - {*self.watched})
        self.session, self.open, self.holds = ClientSession(self), True, set()
        self.session.prefix = "session"
        insert_start_rows(program, self.evaluator, 1.0, "disk")
        for which in ("runs", "offers"):
            self.evaluator.insert(software.log + which, [("1",)])

    def leaves(self, to, data):
        marked = self.store and read_marker(self.store.marker_path).number
        self.left.append((to, data, marked))

    def send_all(self, bodies):
        for body in bodies:
            self.leaves(CLIENT, add_length_prefix(body))

    def send(self, frames):
        for to, body in frames:
            if to == self.name:
                self.arrives(self.name, body)
            else:
                self.leaves(to, add_length_prefix(body))

    def arrives(self, sender, body):
        if body.startswith(START_OF_DURABLE):
            self.send(self.core.receive_durable(sender, body))
        else:
            assert not self.evaluator.receive(body).refused

    def step(self, now, frames=(), requests=()):
        for frame in frames:
            self.arrives(*frame)
        for body in requests:
            _, number, verb, arguments = unpack_message(body)
            if verb == "insert":
                self.evaluator.insert(*arguments)
                self.inserts.append(number)
            else:
                data = bytearray(add_length_prefix(body))
                assert self.questions.take_questions(
                    self.evaluator, self.session, data, (0, len(data))
                )[0]
        return self.finish(now, None)

    def is_seen(self, done):
        return bool(self.inserts or (done.shown and (self.watched or self.questions)))

    def tell(self, ticks):
        for tick, output in product(ticks, self.watched):
            added = [*tick.events.get(output, ()), *tick.added.get(output, ())]
            parts = packed_rows(added, tick.removed.get(output, ()), False)
            self.send_all([update_message(WATCH_REQUEST, tick.number, rest) for rest in parts])
        while self.inserts:
            self.send_all([pack([MessageKind.REPLY, self.inserts.pop(0), None, [0, []]])])
        self.questions.find_answers(ticks)

    def finish(self, now, done):
        ready = self.core.tick(now, self.is_seen, done)
        if ready.sync is SyncPolicy.NOW:
            self.commit()
        frames = self.core.frames(ready)
        self.tell(ready.done.shown)
        self.send(frames)
        if self.core.delivery.unfinished:
            self.commit()

    def commit(self):
        for packed in self.core.writes(syncing=True):
            self.store.apply(packed)
        if self.store is not None:
            self.store.commit()
        self.send(self.core.mark_synced())

    def commits(self):
        """Return the changes of each commit, as a start would read them.  A table has no order."""
        long, path = LongValues(), self.store.path.with_suffix(".1.journal")
        found = [*read_journal(path, self.first_commit)]
        assert found[-1][0] == read_marker(self.store.marker_path)
        return [
            [
                (name, rows if name.startswith("-") else [sorted(one, key=repr) for one in rows])
                for name, rows in unpack_changes(
                    long.consume_definitions(data), long.find_by_serial
                )
            ]
            for _, data in found
        ]


class NativeTwin(Twin):
    """A replica that lends sockets to the native loop.  It sees each write as if it used TLS."""

    is_lent = True

    def __init__(self, software, name, folder, watches, seen):
        super().__init__(software, name, folder, watches)
        self.seen, self.poller, self.asked = seen, select.epoll(), _engine.Asked()
        self.pairs = {one: socket.socketpair() for one in (CLIENT, *software.founders)}
        self.names = {ours.fileno(): one for one, (ours, _) in self.pairs.items()}
        for ours, _ in self.pairs.values():
            self.poller.register(ours, select.EPOLLIN)
        insertable = [one.name for one in software.program.collections if one.kind == "input"]
        self.sharing = [(first, second, None) for first in insertable for second in insertable]
        self.has_called = self.core.has_called
        self.native = _engine.NativeLoop(
            self.evaluator.engine,
            self.core.delivery,
            self.asked,
            self.core.policy,
            [*self.questions.outputs],
        )
        self.native.take_rows_of([*self.questions.inputs], insertable)

    def lend(self, number):
        name = self.names[number]
        return LentConnection(
            True,
            None if name == CLIENT else (name, START_OF_ROWS),
            "session" if name == CLIENT else None,
            True,
        )

    def socket_to(self, peer):
        return self.pairs[peer][0].fileno()

    def decrypt(self, number, data):
        return data, False

    def encrypt(self, number, data):
        while data:
            end = 4 + LENGTH.unpack_from(data)[0]
            self.leaves(self.names[number], data[:end])
            data = data[end:]
        return b"."

    def watchers(self, output):
        self.seen["native update"] += 1
        return [(self.socket_to(CLIENT), WATCH_REQUEST)]

    def take_older(self, names):
        found = (self.questions.asked.pop(name, None) for name in names)
        return [one and (self.socket_to(CLIENT), *one[1:]) for one in found]

    def step(self, now, frames=(), requests=()):
        core, store = self.core, self.store
        is_short = sum(len(body) for _, body in frames) < SOCKET_BUFFER
        if not (
            is_short and core.can_run_natively and core.replica.seconds_until_log_check(now) > 0
        ):
            return super().step(now, frames, requests)
        self.poller.poll(0)  # after this, sockets are read in the order in which they get bytes
        for name, body in (*frames, *((CLIENT, one) for one in requests)):
            self.pairs[name][1].sendall(add_length_prefix(body))
        durable = sum(body.startswith(START_OF_DURABLE) for _, body in frames)
        wants_tick = durable == len(frames) and not requests
        limits = NativeTimings(0.0, 60.0, 0.0, 1.0, 0.0, now, wants_tick, read_at=None)
        times = self.poller.fileno(), limits
        awaited = (
            len(self.questions.asked),
            self.watched,
            False,
            False,
            (False, False),
            self.sharing,
        )
        watching = WATCH.set(core.recovery.watch)
        has_slow_disk = int(now * 1000) % 4 == 0
        journal = None if store is None or has_slow_disk else store.lend()
        _, done = self.native.run(self, times, core.unsaved(), journal, awaited)
        WATCH.reset(watching)
        run = NativeRunReport.from_engine(done)
        self.inserts = [number for _, number, _ in run.inserts]
        for name, (_, number, since) in self.asked.take().items():
            self.questions.asked[name] = self.session, number, since
        core.resume_from_native(run.number, run.unsaved, run.saved, run.waiting)
        if run.commits or run.fault is not None:
            store.record_native_commits(run.commits, run.fault)
        for use in run.used:
            assert not use.bytes_out or self.pairs[self.names[use.socket]][1].recv(1000)
        assert not (run.unsent or run.untold)
        self.seen["native commit"] += len(run.commits)
        self.seen["native answer"] += len(run.waits)
        self.seen[type(run.unfinished[0]).__name__ if run.unfinished else "native step"] += 1
        if has_slow_disk:
            self.seen["slow disk", bool(run.unfinished)] += 1
        if run.unfinished:
            self.finish(now, run.unfinished[0])
        elif has_slow_disk and core.delivery.unfinished:
            self.commit()
        else:
            self.seen["native message"] += durable

    def close(self):
        for one in (self.poller, *(end for pair in self.pairs.values() for end in pair)):
            one.close()


@cache
def both_softwares(workload):
    one = Software(WORKLOADS[workload]().version)
    other = copy(one)
    other._evaluators = {}
    return one, other


def run_twins(workload, seed, folder, steps=500):
    """Let three pairs of twins work under random delays and losses.  Return what has happened."""
    chance, seen, (one, other) = Random(seed), Counter(), both_softwares(workload)
    work, flying, now = WORKLOADS[workload](), [], 1.0
    pairs = {
        name: (
            Twin(one, name, folder and folder / "python", name == one.founders[0]),
            NativeTwin(other, name, folder and folder / "native", name == one.founders[0], seen),
        )
        for name in one.founders
    }

    def request(number):
        word = f"word {number}" + "!" * chance.choice([0, 0, 0, 5000])  # a journal refers to it
        write = chance.choice(work.writes)
        name, row = write.input, write.row(word)
        if work.hostile and chance.random() < 0.2:
            name, row = work.hostile(chance, word)
        if name not in pairs[one.founders[0]][0].questions.inputs or chance.random() < 0.2:
            seen["insert"] += 1
            return pack([MessageKind.REQUEST, number, "insert", [name, [row]]])
        return pack([MessageKind.REQUEST, number, "ask", [name, row, False]])

    def fails_at_times(word):
        if word.startswith("word") and word.rstrip("!").endswith("7"):
            raise ValueError(word)

    troubles.CALLS[:] = [fails_at_times]
    for number in range(steps):
        name = one.founders[number] if number < 3 else chance.choice(one.founders)
        now += chance.random() * 0.01
        mine = [frame for frame in flying if frame[0] == name and chance.random() < 0.8]
        flying = [frame for frame in flying if frame not in mine]
        frames = [(sender, body) for _, sender, body in mine if chance.random() < 0.97]
        frames.sort(key=lambda frame: frame[0])
        count = chance.choice([0, 0, 0, 1, 4]) if number > 30 else 0
        requests = [request(10 * number + nth) for nth in range(count)]
        beats, commits, repeats = (chance.random() < share for share in (0.15, 0.05, 0.05))
        for twin in pairs[name]:
            for periodic in one.periodics if beats else ():
                twin.evaluator.insert(periodic.name, [(number,)])
            twin.step(now, frames, requests)
            if commits or repeats:
                twin.commit()
            if repeats:
                twin.core.delivery.repeat(one.founders)
                twin.send(twin.core.delivery.due())
            if repeats and twin.evaluator.resend():
                twin.send(twin.evaluator.frames())
        python, native = pairs[name]
        for twin in (python, native):  # one write takes all frames of a moment to its receiver
            twin.left.sort(key=lambda left: left[0])
        assert native.left == python.left, f"step {number}"
        assert native.core.unsaved()[:3] == python.core.unsaved()[:3], f"step {number}"
        flying += [(to, name, data[4:]) for to, data, _ in python.left if to != CLIENT]
        python.left, native.left = [], []
    troubles.CALLS.clear()
    for python, native in pairs.values():
        assert native.questions.asked.keys() == python.questions.asked.keys()
        native.close()
        if folder is not None:
            assert native.commits() == python.commits()
            for twin in (python, native):
                twin.store.close()
    return seen


@pytest.fixture(autouse=True)
def quick_disk(monkeypatch):
    monkeypatch.setattr("bloomish.runtime.store.store.SLOW_SYNC", 1e6)


@pytest.mark.slow
@pytest.mark.sample("shared_state", "service_with_function")
@pytest.mark.parametrize("workload", WORKLOADS)
def test_both_cores_decide_the_same(workload, tmp_path):
    seen = run_twins(workload, 1, tmp_path)
    assert min(seen["native step"], seen["native commit"], seen["native answer"]) > 10, seen
    assert seen["slow disk", True] and seen["slow disk", False], seen
    assert seen["insert"], seen
    if workload == "shared_state":
        assert seen["native update"] and seen["native message"] > 10, seen


@pytest.mark.slow
def test_both_cores_decide_the_same_without_a_disk():
    assert run_twins("service", 1, None)["native answer"] > 10


@pytest.mark.campaign
@pytest.mark.parametrize("workload", WORKLOADS)
def test_both_cores_decide_the_same_with_many_seeds(workload, many_seeds, tmp_path_factory):
    for seed in many_seeds[:20]:
        assert run_twins(workload, seed, tmp_path_factory.mktemp("twins"))["native step"]


@pytest.mark.slow
def test_an_engine_is_freed_although_its_stopwatch_and_its_cluster_refer_to_it():
    class Names(list):
        pass

    software, names = copy(both_softwares("coordinated")[0]), Names()
    software._evaluators = {}
    evaluator = software.evaluator(software.founders[0])
    config = CoreConfig(names, "stream", has_disk=False, send_early=print)
    names.core = NativeCore(software.program, evaluator, config)
    evaluator.stopwatch.owners = names, evaluator.snapshot()
    gone = weakref.ref(evaluator)
    del software, names, evaluator, config
    gc.collect()
    assert gone() is None
