"""Runs the functions of a service's tasks, beside the node that asks for them.

The rules decide which rows are due, and when a row is tried again.  The runner is a client of its
own node: it watches that list, and returns each result as a call.
"""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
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
"""How many functions run at the same time."""
WORK, WORKED = f"{SERVING}.work", f"{SERVING}.worked"


async def run_tasks(
    transport: Transport, functions: Mapping[str, Callable[..., Any]], log: logging.Logger
) -> None:
    """Run the tasks of the node that has this transport, until this is cancelled."""
    node = RemoteNode(partial(local_connection, transport), LONGEST)
    threads = ThreadPoolExecutor(AT_ONCE, "bloomish task")
    turns, running = asyncio.Semaphore(AT_ONCE), set()

    async def result(name: str, *arguments: object) -> object:
        function = functions[part(name, RUN)]
        async with turns:
            if inspect.iscoroutinefunction(function):
                return await function(*arguments)
            return await asyncio.get_running_loop().run_in_executor(threads, function, *arguments)

    async def work(key: str, name: str, row: tuple[Any, ...]) -> None:
        try:
            signature = Signature(result_input(name), node.collections)
            (values,) = CollectionInfo("", signature.parameters[:-1]).received([row])
            arguments = signature.arguments((*values, await result(name, key, *values)), {})
            await node.calls.retry(Attempts(signature, arguments, NEW, key, True), LONGEST)
        except Refused as refusal:
            log.warning("the result of the task %s was refused: %s", name, refusal.reason)
        except Exception as fault:
            log.warning("the task %s has failed, and is tried again: %r", name, fault)
        try:
            await node.insert(WORKED, [(key,)])
        except RequestFailed:
            pass  # the node has stopped

    try:
        await node.open()
        async for key, name, row in node.watch(WORK):
            task = asyncio.create_task(work(key, name, row))  # type: ignore[arg-type]
            running.add(task)
            task.add_done_callback(running.discard)
    except NodeUnavailable:
        pass  # the node has stopped
    finally:
        for task in running:
            task.cancel()
        threads.shutdown(wait=False, cancel_futures=True)
        await node.close()
