"""Runs the functions of a service's tasks, beside the node that asks for them.

The rules decide which rows are due, and when a row is tried again.  The runner is a client of its
own node: it watches that list, and returns each result as a call.
"""

from __future__ import annotations

import asyncio
import inspect
import logging
import threading
from collections import defaultdict
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from bloomish.ir.service import RUN, SERVING, part, result_input
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.collection import CollectionInfo
from bloomish.runtime.client.errors import NodeUnavailable, RequestFailed
from bloomish.runtime.client.local import local_connection
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.service.answers import Refused
from bloomish.runtime.service.caller import LONGEST
from bloomish.runtime.service.tokens import NEW
from bloomish.runtime.service.wire import Attempts, Signature

AT_ONCE = 16
"""How many functions of one task run at the same time."""
WORK, WORKED, RAISED = (f"{SERVING}.{name}" for name in ("work", "worked", "raised"))
SHOWN = 200
"""How many characters of an error `status` shows."""


class _Raised(Exception):
    """A task's function has raised something, perhaps `SystemExit` or `CancelledError`."""


async def run_tasks(
    transport: Transport, functions: Mapping[str, Callable[..., Any]], log: logging.Logger
) -> None:
    """Run the tasks of the node that has this transport, until this is cancelled."""
    node = RemoteNode(partial(local_connection, transport), LONGEST)
    runner = _Runner(node, functions, log)
    try:
        await node.open()
        async for change in node.changes(WORK):
            runner.follow(change.added, *change.row)  # type: ignore[arg-type]
    except NodeUnavailable:
        pass  # the node has stopped
    finally:
        for task in runner.tasks.values():
            task.cancel()
        await node.close()


class _Runner:
    """The rows of `WORK` that wait for their turn, or run."""

    def __init__(
        self, node: RemoteNode, functions: Mapping[str, Callable[..., Any]], log: logging.Logger
    ) -> None:
        self._node, self._functions, self._log = node, functions, log
        self._turns = defaultdict[str, asyncio.Semaphore](partial(asyncio.Semaphore, AT_ONCE))
        self._wanted: set[str] = set()
        self.tasks: dict[str, asyncio.Task[None]] = {}
        """By the key of the row."""

    def follow(self, is_wanted: bool, key: str, name: str, row: tuple[Any, ...]) -> None:
        """Note that a row has entered `WORK`, or has left it."""
        (self._wanted.add if is_wanted else self._wanted.discard)(key)
        if is_wanted and key not in self.tasks:
            self.tasks[key] = asyncio.create_task(self._work(key, name, row))

    async def _work(self, key: str, name: str, row: tuple[Any, ...]) -> None:
        error = ""
        try:
            await self._attempt(key, name, row)
        except Refused as refusal:
            error = f"its result was refused: {refusal.reason}"
        except Exception as fault:
            error = str(fault) if isinstance(fault, _Raised) else repr(fault)
        del self.tasks[key]
        with suppress(RequestFailed):  # the node has stopped
            if error:
                self._log.warning("the task %s has failed: %s", name, error)
                if RAISED in self._node.collections:  # the rules of release 0.5.0 lack it
                    await self._node.insert(RAISED, [(name, error[:SHOWN])])
            await self._node.insert(WORKED, [(key,)])

    async def _attempt(self, key: str, name: str, row: tuple[Any, ...]) -> None:
        signature = Signature(result_input(name), self._node.collections)
        (values,) = CollectionInfo("", signature.parameters[:-1]).received([row])
        async with self._turns[name]:
            if key not in self._wanted:
                return  # it is due no more
            result = await _result(self._functions[part(name, RUN)], key, *values)
        arguments = signature.arguments((*values, result), {})
        await self._node.calls.retry(Attempts(signature, arguments, NEW, key, True), LONGEST)


async def _result(function: Callable[..., Any], *arguments: object) -> object:
    """Return what a function returns, or raise _Raised."""
    if not inspect.iscoroutinefunction(function):
        return await _in_a_thread(partial(function, *arguments))
    try:
        return await function(*arguments)
    except BaseException as fault:
        if (task := asyncio.current_task()) is not None and task.cancelling():
            raise asyncio.CancelledError from None  # the node stops
        raise _Raised(repr(fault)) from None


async def _in_a_thread(function: Callable[[], object]) -> object:
    """Run a function in a thread that does not keep the process from ending."""
    loop, ended = asyncio.get_running_loop(), asyncio.Event()
    outcome: list[object] = []

    def run() -> None:
        try:
            outcome.append(function())
        except BaseException as fault:
            outcome.append(_Raised(repr(fault)))
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(ended.set)

    threading.Thread(target=run, name="bloomish task", daemon=True).start()
    await ended.wait()
    if isinstance(outcome[0], _Raised):
        raise outcome[0]
    return outcome[0]
