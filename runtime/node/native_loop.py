"""Lets the engine take the ordinary steps of a node, without Python and without its lock.

Whenever the event loop would wait, the engine waits in its place.  It reads rows and requests,
ticks, commits, answers and sends: see `engine/src/node/steps.rs`.  Such a *run* ends when Python
has work, and after `LINGER` seconds.  No other Python code of the node runs meanwhile.

Python owns all state.  It hands some of it over before a run, and takes note of the run afterwards.
It also finishes a step that has turned out to be unusual, for example one whose tick has failed.

Python takes all steps of a node that writes a trace, has a slow disk, or is shown in a console.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import NamedTuple

from bloomish import _engine
from bloomish.runtime.evaluator import Row, Series, TickFailed
from bloomish.runtime.machine_faults import WATCH
from bloomish.runtime.native import NativeEvaluator
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.clients import Awaited
from bloomish.runtime.node.core import Writes
from bloomish.runtime.node.durable_delivery import Frames
from bloomish.runtime.node.event_loop import EventLoop
from bloomish.runtime.node.lender import Lender, Use
from bloomish.runtime.node.node import Node

LINGER = 0.025
"""For how many seconds a run goes on after its first read.  Timers may be set so much later."""
LONGEST_REST = 255
"""After runs that have finished no step, the event loop skips at most so many runs."""


class Times(NamedTuple):
    """See `Times` in `steps.rs`."""

    timeout: float
    look: float
    linger: float
    now: float
    clock_runs: bool = True


@dataclass(slots=True)
class Run:
    """What the engine has done in one run."""

    number: int
    """That of the last tick."""
    counts: tuple[int, int, int]
    """How many ticks, rows in, and rows out."""
    seconds: list[float]
    """How long each series has taken."""
    has_news: bool
    wants_tick: bool
    writes: Writes
    saved: int
    """How many writes the commits hold, with those from before the run."""
    commits: list[tuple[bytes, bytes, float]]
    fault: int | None
    """The number of the error with which the next commit has failed."""
    flags: tuple[bool, bool, bool]
    waiting: tuple[Frames, Frames, int]
    """See `Core.go_on_after` for both."""
    unfinished: tuple[Series | TickFailed, float] | None
    """The ticks of a step that Python must finish, and their time."""
    used: list[tuple[int, tuple[int, int], int, int | None, list[bytes], bytes, bytes]]
    inserts: list[tuple[int, int, bytes]]
    """Those without a reply: the socket, the number and the request of each."""
    unsent: Frames
    untold: list[tuple[str, list[Row]]]
    waits: list[tuple[float, int]]
    """For how many seconds answered questions have waited, and how many."""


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
        try:
            yield
        finally:
            loop.selector.waiter = None
    else:
        yield


class NativeLoop:
    """The runs of one node."""

    def __init__(self, node: Node) -> None:
        assert isinstance(node.evaluator, NativeEvaluator) and isinstance(node.transport, Transport)
        self._node, self._questions = node, node.clients.questions
        self._lender = Lender(node.transport, node.clients, node.core)
        self._rest = self._next_rest = 0
        self._asked = asked = _engine.Asked()
        self._questions.asked_natively = lambda: self._lender.with_sessions(asked.copy())
        answering = [one for one in self._questions.outputs if one not in node.observer.outputs]
        inputs = [one.name for one in node.program.collections if one.kind == "input"]
        self._engine = _engine.NativeLoop(
            node.evaluator.engine,
            asked,
            node.core.policy(),
            ([*self._questions.inputs], inputs),
            answering,
        )

    def wait(self, poller: int, timeout: float | None) -> bool:
        """Let the engine run until Python has work.  Return False if Python must take the steps."""
        if self._rest:
            self._rest -= 1
            return False
        node = self._node
        core, store = node.core, node.upkeep.store
        if node.stopped is not None or node.loop.tick_wanted or not core.is_ordinary:
            return False
        if (awaited := node.clients.awaited()) is None or not (store is None or store.can_lend):
            return False
        now = node.loop.time_of_tick()
        if (look := core.seconds_until_look(now)) <= 0:
            return False
        times = Times(inf if timeout is None else timeout, look, LINGER, now)
        self._lender.begin()
        node.loop.or_stop(partial(self._run, poller, times, awaited))
        return True

    def _run(self, poller: int, times: Times, awaited: Awaited) -> None:
        core, store = self._node.core, self._node.upkeep.store
        journal = None if store is None else store.lend()
        watching = WATCH.set(core.watch)
        try:
            done = self._engine.run(self._lender, (poller, times), core.unsaved(), journal, awaited)
        finally:
            WATCH.reset(watching)
        if done is not None:
            run = Run(**done)
            self._rest = 0 if run.seconds else self._next_rest
            self._next_rest = 0 if run.seconds else min(2 * self._rest + 1, LONGEST_REST)
            self._take_note(run)

    def _take_note(self, run: Run) -> None:
        node, used = self._node, [*map(Use._make, run.used)]
        self._questions.asked |= self._lender.with_sessions(self._asked.take())
        node.core.go_on_after(run.number, run.writes, run.saved, run.flags, run.waiting)
        for use in used:  # first, or the last word after a failed commit could cut into a frame
            self._lender.take_back(use)
        node.commits.made_natively(run.commits, run.fault, has_more=run.flags[1])
        self._lender.take_inserts(run.inserts)
        self._count(run)
        for packed in run.writes:
            node.clients.tables_changed(packed)
        for output, rows in run.untold:
            self._questions.answer(output, rows)
        sent = [("", body) for use in used for body in use.sent]
        node.loop.stepped_natively(run.has_news, sent, run.unsent)
        if run.unfinished is not None:
            node.loop.step(*run.unfinished)
        if run.wants_tick:
            node.loop.wake()
        if node.stopped is None:
            self._lender.pass_on(used)

    def _count(self, run: Run) -> None:
        counters, latencies = self._node.counters, self._node.latencies
        counters.ticks += run.counts[0]
        counters.native_ticks += run.counts[0]
        counters.rows_in += run.counts[1]
        counters.rows_out += run.counts[2]
        for seconds in run.seconds:
            latencies.tick.add(seconds)
        for seconds, questions in run.waits:
            latencies.answer.add(seconds, questions)
