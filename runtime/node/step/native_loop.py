"""Lets the engine take the ordinary steps of a node, without Python and without the GIL.

Whenever the event loop would wait, the engine waits in its place.  It reads rows and requests,
ticks, commits, answers and sends: see `engine/src/node/steps.rs`.  Such a *run* ends when Python
has work, or after a while.  No other Python code of the node runs meanwhile.

Python owns all state.  It hands some of it over before a run, and takes note of the run afterwards.
It also finishes a step that has turned out to be unusual, for example one whose tick has failed.
The engine syncs on the spot, so a step that must commit to a slow disk is unusual, too.

Python takes all steps of a node that writes a trace.

In the native loop, Rust code decides which messages may leave a node before its disk has synced.  A
simulation runs that same code.

The Python client uses the engine, too.  If a call of `ask` passes no options, the engine encodes
the request and decodes the answer.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Any, NamedTuple

from bloomish import _engine
from bloomish.runtime.evaluate.evaluator import Row, Series, TickFailed
from bloomish.runtime.evaluate.local_fault_classification import WATCH
from bloomish.runtime.evaluate.native_evaluator import NativeEvaluator
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.clients.request_handlers import ClientExpectations
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.status.traffic_counters import Counted
from bloomish.runtime.node.step import commit_schedule
from bloomish.runtime.node.step.connection_handoff import ConnectionHandoff, ConnectionUsage
from bloomish.runtime.node.step.core import FrameBuffer, UnsavedState
from bloomish.runtime.node.step.durable_delivery import Frames
from bloomish.runtime.node.step.event_loop import EventLoop, Events, Select
from bloomish.runtime.node.step.native_delivery import NativeDelivery
from bloomish.runtime.store.store import Commit

LINGER = 0.1
"""For how many seconds a run of the native loop goes on after its first read.  So Python may set a
timer up to this many seconds late.
"""
WORK = 0.03
"""A run ends when its ticks have taken this many seconds, so that Python gets its share of the work
in small parts."""
COMMIT_DELAY = 0.1
"""The last changes of a run are committed this many seconds after the run.  A timer that fires ends
the next run.
"""
LONGEST_BACKOFF = 255
"""After runs that finish no step, the event loop skips the native loop, at most this many times."""


class NativeTimings(NamedTuple):
    """See `TimeLimits` in `steps.rs`."""

    timeout: float
    look: float
    linger: float
    work: float
    commit: float
    now: float
    wants_tick: bool
    read_at: float | None


@dataclass(slots=True)
class NativeRunReport:
    """What the engine has done in one run."""

    number: int
    """The number of the last tick."""
    ticks: int
    rows_in: int
    rows_out: int
    seconds: list[float]
    """How long each series has taken."""
    has_news: bool
    wants_tick: bool
    has_standing_sends: bool
    unsaved: UnsavedState
    saved: int
    waiting: FrameBuffer
    """`unsaved`, `saved` and `waiting` are the arguments of `Core.resume_from_native`."""
    commits: list[Commit]
    fault: int | None
    """The error number (errno) with which the next commit has failed."""
    unfinished: tuple[Series | TickFailed, float] | None
    """The ticks of a step that Python must finish, and their time."""
    used: list[ConnectionUsage]
    inserts: list[tuple[int, int, bytes]]
    """The inserts that have no reply yet, each as its socket, its number and its request."""
    unsent: Frames
    untold: list[tuple[str, list[Row]]]
    waits: list[tuple[float, int]]
    """Pairs of a waiting time in seconds, and how many answered questions waited that long."""
    traffic: Counted

    @classmethod
    def from_engine(cls, fields: dict[str, Any]) -> NativeRunReport:
        """Return the engine's report, with named tuples in place of its plain tuples."""
        run = cls(**fields)
        run.unsaved = UnsavedState._make(run.unsaved)
        run.waiting = FrameBuffer(*fields["waiting"])
        run.used = [*map(ConnectionUsage._make, run.used)]
        return run


@contextmanager
def native_steps(node: Node) -> Iterator[None]:
    """Let the engine take the steps of a node that has begun, if this event loop allows it."""
    loop = asyncio.get_running_loop()
    if (
        isinstance(loop, EventLoop)
        and loop.selector.waiter is None
        and hasattr(_engine, "NativeLoop")
        and node.observer.recorder is None
    ):
        loop.selector.waiter = NativeLoop(node).wait
        node.loop.is_lent = True
        try:
            yield
        finally:
            loop.selector.waiter = None
            node.loop.is_lent = False
            node.loop.tick_soon()
    else:
        yield


class NativeLoop:
    """The runs of one node."""

    def __init__(self, node: Node) -> None:
        assert isinstance(node.evaluator, NativeEvaluator) and isinstance(node.transport, Transport)
        assert isinstance(node.core.delivery, NativeDelivery)
        self._node = node
        self._questions = node.clients.questions
        self._handoff = ConnectionHandoff(node.transport, node.clients, node.core, node.loop.busy)
        self._backoff = self._next_backoff = 0
        self._paced: frozenset[str] | None = None
        self._asked = asked = _engine.Asked()
        self._questions.asked_natively = lambda: self._handoff.attach_sessions(asked.copy())
        answering = [
            output for output in self._questions.outputs if output not in node.clients.observed
        ]
        self._inputs = {one.name for one in node.program.collections if one.kind == "input"}
        self._engine = _engine.NativeLoop(
            node.evaluator.engine,
            node.core.delivery,
            asked,
            node.core.policy,
            answering,
        )

    def wait(self, poller: int, timeout: float | None, select: Select) -> Events:
        """Let the engine run until Python has work, if it may.  Return the events for Python."""
        loop = self._node.loop
        if (timeout != 0 or loop.tick_wanted) and (plan := self._plan_run(timeout)):
            leaves_sockets = loop.run_or_stop(partial(self._run, poller, *plan))
            return [] if leaves_sockets is False else select(0)
        if loop.tick_wanted and self._node.stopped is None:
            loop.tick_soon()
            return select(0)
        return select(timeout)

    def _plan_run(self, timeout: float | None) -> tuple[NativeTimings, ClientExpectations] | None:
        """Return the time limits and the clients' needs for the next run of the native loop.

        Return None if Python must take the steps.
        """
        if self._backoff:
            self._backoff -= 1
            return None
        node = self._node
        core = node.core
        store = node.upkeep.store
        if node.stopped is not None or not core.can_run_natively:
            return None
        if node.gate.is_paused or node.loop.on_changes is not None:
            return None
        if (awaited := node.clients.native_expectations()) is None or not (
            store is None or store.can_lend_to_native_loop
        ):
            return None
        now, read_at = node.loop.time_of_tick()
        if (look := core.replica.seconds_until_log_check(now)) <= 0:
            return None
        timeout = inf if timeout is None else timeout
        commit = commit_schedule.COMMIT_DELAY
        wants_tick = node.loop.take_tick_request()
        return NativeTimings(timeout, look, LINGER, WORK, commit, now, wants_tick, read_at), awaited

    def _run(self, poller: int, times: NativeTimings, awaited: ClientExpectations) -> bool:
        """Let the engine run.  Return whether it has left some sockets to Python."""
        core = self._node.core
        store = self._node.upkeep.store
        journal = None if store is None or store.is_slow else store.lend()
        if self._paced is not (paced := self._node.clients.calls.paced):
            self._paced = paced
            self._engine.take_rows_of([*self._questions.direct_inputs], [*self._inputs - paced])
        self._handoff.begin()
        watching = WATCH.set(core.recovery.watch)
        try:
            with self._node.loop.busy:
                leaves_sockets, done = self._engine.run(
                    self._handoff, (poller, times), core.unsaved(), journal, awaited
                )
        finally:
            WATCH.reset(watching)
        if done is not None:
            run = NativeRunReport.from_engine(done)
            has_worked = bool(run.seconds or run.commits)
            self._backoff = 0 if has_worked else self._next_backoff
            self._next_backoff = 0 if has_worked else min(2 * self._backoff + 1, LONGEST_BACKOFF)
            self._apply_run_report(run)
        return leaves_sockets

    def _apply_run_report(self, run: NativeRunReport) -> None:
        node = self._node
        self._questions.asked |= self._handoff.attach_sessions(self._asked.take())
        node.core.resume_from_native(run.number, run.unsaved, run.saved, run.waiting)
        # Do this first.  Otherwise the error message after a failed commit could land in the middle
        # of a frame that is partly written.
        for use in run.used:
            self._handoff.take_back_connection(use)
        self._update_counters(run)
        node.clients.traffic.add(run.traffic)
        if node.upkeep.store is not None and (run.commits or run.fault is not None):
            node.upkeep.store.record_native_commits(run.commits, run.fault)
            node.upkeep.schedule_after_commit()
        if node.core.delivery.must_sync:
            node.commits.commit_soon()
        elif run.unsaved.unsynced or node.core.delivery.unfinished:
            node.commits.commit_soon(COMMIT_DELAY)
        self._handoff.take_inserts(run.inserts)
        for packed in run.unsaved.writes:
            node.clients.on_tables_changed(packed)
        for output, rows in run.untold:
            self._questions.send_answers(output, rows)
        sent = [("", body) for use in run.used for body in use.sent]
        node.loop.after_native_steps(run.has_news, sent, run.unsent, run.has_standing_sends)
        if run.unfinished is not None:
            node.loop.step(*run.unfinished)
        if run.wants_tick:
            node.loop.schedule_tick()
        elif run.ticks and run.unfinished is None:
            node.loop.settled += 1
        if node.stopped is None:
            self._handoff.deliver_unhandled_bytes(run.used)
            if node.core.delivery.sends:
                node.loop.after_acknowledgements()

    def _update_counters(self, run: NativeRunReport) -> None:
        counters = self._node.counters
        latencies = self._node.latencies
        counters.ticks += run.ticks
        counters.native_ticks += run.ticks
        counters.rows_in += run.rows_in
        counters.rows_out += run.rows_out
        counters.commits += len(run.commits)
        for seconds in run.seconds:
            latencies.tick.add(seconds)
        for _, _, seconds in run.commits:
            latencies.commit.add(seconds)
        for seconds, questions in run.waits:
            latencies.answer.add(seconds, questions)
