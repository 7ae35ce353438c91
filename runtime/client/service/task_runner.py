"""Runs the functions of a service's tasks, beside the node that asks for them.

The rules decide which rows are due, when a row is tried again, and when its attempts are used up.
The runner is a client of its own node: it watches that list, and returns each result as a call.

A thread beyond its time limit still counts towards `concurrency`.  Without that limit, up to 256
threads of the task may run.

Special cases:

- If the last three attempts with some value in a column, such as the name of a dead site, have all
  failed: rows with that value wait behind the others, until one of them succeeds.  If more than 500
  rows wait, such rows pause as after an attempt, but use up none of their `attempts`.
- If a row stops being due while its function is queued: the function is not started, if the
  leader's latest search has noticed this.
- If a row stops being due after failed attempts: its count of attempts is reset.
- If a node stops: it does not wait for a function.
- If `SystemExit` is raised in an `asyncio.Task` that the function has started: the node ends.
  Every other exception only fails the attempt.
"""

import asyncio
import inspect
import logging
import threading
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.control_characters import as_one_line
from bloomish.ir.service_structure import RUN, SERVING, part_name, result_input
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.errors import NodeUnavailable, RequestFailed
from bloomish.runtime.client.service.attempt_queue import AttemptQueue
from bloomish.runtime.client.service.call_encoding import CallAttempts, Signature
from bloomish.runtime.client.service.call_results import Refused
from bloomish.runtime.client.service.service_caller import LONGEST
from bloomish.runtime.client.service.session_tokens import NEW
from bloomish.runtime.client.session import Dial

AT_ONCE = 16
"""How many attempts of one task run at the same time, unless it states its concurrency."""
MOST_FUNCTIONS = 256
"""For a task that declares no concurrency: how many of its functions may run at once.  Functions
that have exceeded their time limit count, too.
"""
WORK, WORKED, TASK_ERROR, FAILED_ATTEMPT = (
    f"{SERVING}.{name}" for name in ("work", "worked", "task_error", "failed_attempt")
)
SHOWN = 200
"""An error is cut to this many characters before the service and `status` get it."""


class _AttemptFailed(Exception):
    """A task's function has raised something, perhaps `SystemExit`, or has taken too long."""

    def __init__(self, outcome: _TaskOutcome) -> None:
        super().__init__(outcome.error)
        self.kind = outcome.kind or outcome.error


class _TaskOutcome(NamedTuple):
    """How a function has ended."""

    result: object = None
    error: str = ""
    kind: str = ""
    """The class of the exception, if the function has raised one."""


async def run_tasks(
    dial: Dial,
    service: ir.Service,
    functions: Mapping[str, Callable[..., Any]],
    running: Counter[str],
    log: logging.Logger,
    log_rows: bool = False,
) -> None:
    """Run the tasks of the node that `dial` connects to, until this is cancelled.

    `running` counts the functions of each task that have begun, and have not ended.  Without
    `log_rows`, the log gets only the class of an exception, because its text may quote a row.
    """
    node = RemoteNode(dial, LONGEST)
    tasks = (operation for operation in service.operations if operation.kind == "task")
    runner = _TaskRunner(
        node, {task.name: _Task(task, functions, running) for task in tasks}, log, log_rows
    )
    try:
        await node.open()
        async for change in node.changes(WORK):
            runner.on_work_changed(change.added, *change.row)  # type: ignore[arg-type]
    except NodeUnavailable:
        pass  # the node has stopped
    finally:
        for task in runner.under_way.values():
            task.cancel()
        await node.close()


class _Task:
    """Calls the function of one task, within its limits."""

    def __init__(
        self,
        declared: ir.Operation,
        functions: Mapping[str, Callable[..., Any]],
        running: Counter[str],
    ) -> None:
        self.declared = declared
        self._functions = functions
        self._running = running
        self._attempts = AttemptQueue(declared.concurrency or AT_ONCE)
        self._places = asyncio.Semaphore(declared.concurrency or MOST_FUNCTIONS)
        """One place for each function that may run.  A function keeps its place until it ends, even
        after its time limit, because nothing can stop a thread.
        """

    async def call_within_limit(
        self, is_due: Callable[[], bool], key: str, row: Sequence[object]
    ) -> _TaskOutcome | None:
        """Wait until the concurrency limit allows a call, and then call the function.

        Return None if the row is postponed, or no longer due by then.
        """
        if (function := self._functions.get(part_name(self.declared.name, RUN))) is None:
            raise NodeUnavailable("the version that this replica waits for lacks its function")
        values = [(column, hash(repr(value))) for column, value in enumerate(row)]
        if not await self._attempts.enter(values):
            return None
        try:
            await self._places.acquire()
            if not is_due():
                self._places.release()
                return None
            outcome = await self._call(function, key, *row)
            self._attempts.record(values, bool(outcome.error))
            return outcome
        finally:
            self._attempts.leave()

    async def _call(self, function: Callable[..., Any], *arguments: object) -> _TaskOutcome:
        """Call the function within the time limit.  The caller has taken a place for it."""
        seconds = self.declared.seconds
        is_async = inspect.iscoroutinefunction(function)
        work = (_run_in_loop if is_async else _run_in_daemon_thread)(partial(function, *arguments))
        call = asyncio.ensure_future(work)
        self._running[self.declared.name] += 1
        call.add_done_callback(self._release_slot)
        try:
            done, _ = await asyncio.wait({call}, timeout=seconds or None)
        finally:
            if is_async:
                call.cancel()
        if not done:
            return _TaskOutcome(error=f"it has exceeded its time limit of {seconds:g} s")
        return _TaskOutcome(error="CancelledError()") if call.cancelled() else call.result()

    def _release_slot(self, _: object) -> None:
        self._running[self.declared.name] -= 1
        self._places.release()


class _TaskRunner:
    """The rows of `WORK` that wait for their turn, or run."""

    def __init__(
        self, node: RemoteNode, tasks: Mapping[str, _Task], log: logging.Logger, log_rows: bool
    ) -> None:
        self._node = node
        self._tasks = tasks
        self._log = log
        self._log_rows = log_rows
        self._wanted: set[tuple[str, str]] = set()
        self.under_way: dict[str, asyncio.Task[None]] = {}
        """The attempts that wait or run, by the key of their row."""

    def on_work_changed(self, is_wanted: bool, key: str, name: str, row: tuple[Any, ...]) -> None:
        """Note that a row has entered `WORK`, or has left it."""
        (self._wanted.add if is_wanted else self._wanted.discard)((key, name))
        if is_wanted and key not in self.under_way:
            self.under_way[key] = asyncio.create_task(self._process_row(key, name, row))

    async def _process_row(self, key: str, name: str, row: tuple[Any, ...]) -> None:
        error = ""
        kind = ""
        counts = self._tasks[name].declared.attempts > 0
        try:
            await self._attempt_task(key, name, row)
        except Refused as refusal:
            kind = "its result was refused"
            error = f"{kind}: {refusal.reason}"
        except NodeUnavailable as fault:  # the function is not to blame
            error = repr(fault)
            kind = type(fault).__name__
            counts = False
        except _AttemptFailed as fault:
            error = str(fault)
            kind = fault.kind
        except Exception as fault:
            error = _exception_text(fault)
            kind = type(fault).__name__
        del self.under_way[key]
        with suppress(RequestFailed):  # the node has stopped
            if error:
                hidden = f"{kind} (`bloomish status` shows the error)"
                told = as_one_line(error) if self._log_rows else hidden
                limit = ", unless its attempts are used up" * counts
                self._log.warning(
                    "the task %s has failed: %s; its row is tried again%s", name, told, limit
                )
                # Stored rules may lack this input.
                if TASK_ERROR in self._node.collections:
                    await self._node.insert(TASK_ERROR, [(name, error[:SHOWN])])
            if error and counts:
                await self._node.insert(FAILED_ATTEMPT, [(key, error[:SHOWN])])
            else:
                await self._node.insert(WORKED, [(key,)])

    async def _attempt_task(self, key: str, name: str, row: tuple[Any, ...]) -> None:
        signature = Signature(result_input(name), self._node.collections)
        task = self._tasks[name]
        columns = CollectionInfo("", signature.parameters[:-1])
        if task.declared.function:
            (values,) = columns.convert_received_rows([row])
            outcome = await task.call_within_limit(lambda: (key, name) in self._wanted, key, values)
            if outcome is None:
                return
            if outcome.error:
                raise _AttemptFailed(outcome)
            last = outcome.result
        else:  # the attempts are used up, and the row comes with the last error
            (values,) = columns.convert_received_rows([row[0]])
            last = row[1]
        arguments = signature.canonical_arguments((*values, last), {})
        await self._node.calls.retry(CallAttempts(signature, arguments, NEW, key, True), LONGEST)


def _exception_text(fault: BaseException) -> str:
    """Return an exception as a text that a row can hold."""
    try:
        return repr(fault).encode(errors="backslashreplace").decode() or type(fault).__name__
    except BaseException:
        return type(fault).__name__


async def _run_in_loop(function: Callable[[], Awaitable[object]]) -> _TaskOutcome:
    try:
        return _TaskOutcome(await function())
    except BaseException as fault:
        return _TaskOutcome(error=_exception_text(fault), kind=type(fault).__name__)


async def _run_in_daemon_thread(function: Callable[[], object]) -> _TaskOutcome:
    """Run a function in a thread that does not keep the process from ending."""
    loop = asyncio.get_running_loop()
    ended = asyncio.Event()
    outcome: list[_TaskOutcome] = []

    def run() -> None:
        try:
            outcome.append(_TaskOutcome(function()))
        except BaseException as fault:
            outcome.append(_TaskOutcome(error=_exception_text(fault), kind=type(fault).__name__))
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(ended.set)

    threading.Thread(target=run, name="bloomish task", daemon=True).start()
    await ended.wait()
    return outcome[0]
