"""A queue of jobs.  Every job is done, even if a worker dies."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import partial
from secrets import token_hex
from typing import Any, NamedTuple

from bloomish.runtime.client.errors import LeaseLost, NodeUnavailable
from bloomish.runtime.client.state.lease import GOODBYE, Leased, hold_lease
from bloomish.runtime.client.state.node_interface import (
    QueryableNode,
    require_input,
    validate_count,
    validate_duration,
    validate_object_name,
)
from bloomish.runtime.client.state.value_validation import decode_value, validate_value

NO_JOB = 0
DEAD = "/dead letters"
"""The suffix that turns the name of a queue into the name of its dead letters, as in the rules."""


class _Job(NamedTuple):
    number: int
    value: Any


class Job(_Job, Leased):
    """A job that was taken from a queue: its `number`, its `value`, and whether it is `lost`."""

    attempts = 1
    """How often a worker has got the job, including this time."""


class Counts(NamedTuple):
    """How many jobs a queue has."""

    waiting: int
    running: int
    delayed: int


class Queue:
    """Gives each job to one worker at a time."""

    def __init__(self, node: QueryableNode, name: str) -> None:
        self._node = node
        self.name = validate_object_name(name)

    async def put(self, job: Any, *, delay: float = 0.0) -> None:
        """Add a job, which can be any value that a map can hold.

        It joins the queue after `delay` seconds.
        """
        if delay := validate_duration("delay", delay):
            question = require_input(self._node, "queue.put_later", "a delay")
            await self._node.ask(question, self.name, validate_value(job), delay)
        else:
            await self._node.ask("queue.put", self.name, validate_value(job))

    async def len(self) -> int:
        """Return how many jobs wait for a worker.  Running and delayed jobs are not counted."""
        return (await self.counts()).waiting

    async def counts(self) -> Counts:
        """Return how many jobs are waiting, running and delayed."""
        question = require_input(self._node, "queue.measure", "the length of a queue")
        answer = await self._node.ask(question, self.name, read_only=True)
        return Counts(answer.waiting, answer.running, answer.delayed)

    def dead_letters(self) -> Queue:
        """Return the queue of the jobs whose last attempt has failed."""
        return Queue(self._node, self.name + DEAD)

    @asynccontextmanager
    async def take(
        self, *, ttl: float = 30.0, timeout: float | None = None, max_attempts: int | None = None
    ) -> AsyncIterator[Job]:
        """Wait for a job, which is done at the end of the block.

        If the block fails or the worker dies, another worker gets the job after `ttl` seconds.  If
        the worker loses the job while the block still runs, the block is cancelled, and `LeaseLost`
        is raised.  A job that has had `max_attempts` goes to the dead letters instead.

        After `timeout` seconds without a job, `TimedOut` is raised.  With 0, `take` does not wait.
        """
        most = 0 if max_attempts is None else validate_count("max_attempts", max_attempts)
        if most or timeout is not None:
            require_input(self._node, "queue.fetch", "`max_attempts`" if most else "a timeout")
        worker = token_hex(8)
        job = None
        is_known = False

        async def ask(timeout: float, wait: bool = True) -> Job | None:
            nonlocal is_known
            is_known = True
            question: tuple[Any, ...] = ("queue.take", self.name, worker, ttl)
            if "queue.fetch" in self._node.collections:
                question = ("queue.fetch", *question[1:], most, wait and job is None)
            answer = await self._node.ask(*question, timeout=timeout, repeatable=True)
            if answer.collection.endswith("empty"):
                is_known = False
                return None
            found = Job(answer.number, decode_value(answer.job))
            found.attempts = getattr(answer, "attempt", 1)
            return found

        try:
            what = f"a job of {self.name}"
            async with hold_lease(ask, ttl, what, timeout, partial(ask, wait=False)) as job:
                yield job
            if not await self._mark_done(worker, job.number):
                raise LeaseLost(f"{what}: somebody else has it by now")
        finally:
            if job is None and is_known:  # a job may be on its way to us
                with suppress(NodeUnavailable):  # then the lease ends by itself
                    await self._mark_done(worker, NO_JOB, GOODBYE)

    async def _mark_done(self, worker: str, number: int, timeout: float = 10.0) -> bool:
        answer = await self._node.ask("queue.done", self.name, worker, number, timeout=timeout)
        return bool(answer.collection == "queue.finished")
