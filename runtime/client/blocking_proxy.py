"""Lets programs without an event loop use a node: scripts, Flask, Django.

    with connect("127.0.0.1:4711") as node:
        node.insert("want", [(1, "key", "value")])
        for row in node.watch("done"):
            ...

An event loop runs in a thread of its own.  A `BlockingProxy` object has the methods of the object
behind it.  They run in that thread, and the caller waits for the result.
"""

import asyncio
import inspect
import os
import threading
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager, suppress
from functools import lru_cache
from types import TracebackType
from typing import Any

from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.network.fork_safety import keep_alive_on_fork


class _BlockAborted(Exception):
    """Replaces an exception, such as Ctrl-C, that ends a `with` block.

    The original exception would stop the event loop, too.
    """


class BlockingProxy:
    """A proxy whose methods block until their results are there.  Any thread can call them."""

    def __init__(self, thing: Any, background: BackgroundLoop) -> None:
        self._thing = thing
        self._background = background
        self._blocks: dict[int, BlockingContext] = {}
        """For each thread that is inside a `with` block: that block."""

    def __repr__(self) -> str:
        return f"Blocking({self._thing!r})"

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._thing, name)
        if not callable(value):
            return value

        def call(*arguments: Any, **named: Any) -> Any:
            async def call_blocking() -> Any:
                result = value(*arguments, **named)
                return await result if isinstance(result, Awaitable) else result

            return self._wait(call_blocking())

        return call

    def _wait(self, coroutine: Any) -> Any:
        running = self._background.start(coroutine)
        try:
            result = running.result()
        finally:
            running.cancel()  # if Ctrl-C has interrupted the caller
        return BlockingProxy(result, self._background) if _needs_event_loop(result) else result

    def __len__(self) -> int:
        if not hasattr(self._thing, "len"):
            raise TypeError(f"{type(self._thing).__name__} has no len()")
        return int(self.len())

    def __bool__(self) -> bool:
        return True  # otherwise Python would call `__len__`

    # -- `for`

    def __iter__(self) -> Iterator[Any]:
        iterator: AsyncIterator[Any] = self._thing.__aiter__()
        task: asyncio.Task[Any] | None = None

        async def next_item() -> Any:
            nonlocal task
            task = asyncio.current_task()
            return await anext(iterator)

        async def closed() -> None:
            if task is not None and not task.done():  # Ctrl-C has interrupted the caller
                await asyncio.wait({task})
            if isinstance(iterator, AsyncGenerator):
                await iterator.aclose()

        try:
            while True:
                yield self._wait(next_item())
        except StopAsyncIteration:
            return
        finally:  # also if the caller has left its loop
            with suppress(NodeUnavailable):  # a closed connection has ended its watches
                self._wait(closed())

    # -- `with`

    def __enter__(self) -> Any:
        block = BlockingContext(self._thing, self._background)
        value = block.enter()
        self._blocks[threading.get_ident()] = block
        return value

    def __exit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> bool:
        return self._blocks.pop(threading.get_ident()).leave(fault)


class BlockingContext:
    """A `with` block.  Its object is entered and left in one task of the event loop."""

    def __init__(self, thing: AbstractAsyncContextManager[Any], background: BackgroundLoop) -> None:
        self._thing = thing
        self._background = background
        self._process = os.getpid()
        self._task: Future[None]
        self._left: asyncio.Future[BaseException | None]
        """A future that is set when the block ends.

        Its result is the block's exception, or None.
        """

    def enter(self) -> Any:
        """Enter the context manager, and return its value."""
        entered: Future[Any] = Future()
        self._task = self._background.start(self._hold_context(entered))
        # If the block cannot be entered, its task ends with the reason.
        self._task.add_done_callback(lambda done: _resolve_future(entered))
        try:
            value = entered.result()
        except BaseException:  # Ctrl-C, because `entered` has no exception
            self._task.cancel()
            raise
        if self._task.done():
            self._task.result()
        return BlockingProxy(value, self._background) if _needs_event_loop(value) else value

    async def _hold_context(self, entered: Future[Any]) -> None:
        self._left = asyncio.get_running_loop().create_future()
        async with self._thing as value:
            entered.set_result(value)
            fault = await self._left
            if fault is not None:
                raise fault if isinstance(fault, Exception) else _BlockAborted

    def leave(self, fault: BaseException | None) -> bool:
        """Exit the context manager.  Return whether it has handled the block's exception."""
        if self._process != os.getpid():
            return False  # only the process that entered the block leaves it
        self._background.loop.call_soon_threadsafe(_set_result_once, self._left, fault)
        try:
            self._task.result()
        except _BlockAborted:
            return False
        except BaseException as other:
            if other is not fault:
                raise
            return False
        return isinstance(fault, Exception)


def _resolve_future(future: Future[Any]) -> None:
    if not future.done():
        future.set_result(None)


def _set_result_once(future: asyncio.Future[Any], value: Any) -> None:
    if not future.done():
        future.set_result(value)


def _needs_event_loop(thing: Any) -> bool:
    """Return whether an object has coroutine methods.  Plain data has none."""
    return _has_coroutines(type(thing))  # type: ignore[arg-type]


@lru_cache(256)
def _has_coroutines(kind: type) -> bool:
    return hasattr(kind, "__aiter__") or any(
        inspect.iscoroutinefunction(getattr(kind, name, None)) for name in dir(kind)
    )


class BackgroundLoop:
    """An event loop that runs in a thread.

    A forked process lacks that thread, so it starts its own.
    """

    def __init__(
        self, make_loop: Callable[[], asyncio.AbstractEventLoop] = asyncio.new_event_loop
    ) -> None:
        self._make_loop = make_loop
        self._inherited: list[object] = []
        """The loops of parent processes, kept alive: garbage collecting one would disturb the
        parent's sockets."""
        self._unfinished: set[Future[Any]] = set()
        """Keeps the tasks alive in a forked process, where they must not run their clean-up."""
        self._forking = threading.Lock()
        self._start_thread()
        keep_alive_on_fork(self)

    def _start_thread(self) -> None:
        self.loop = self._make_loop()
        self._thread = threading.Thread(target=self._run, name="bloomish", daemon=True)
        self._thread.start()
        self.process = os.getpid()

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self.loop) as runner:
            runner.get_loop().run_forever()

    def start[Result](self, coroutine: Coroutine[Any, Any, Result]) -> Future[Result]:
        """Let a coroutine run in the loop."""
        if self.loop.is_closed():
            coroutine.close()
            raise NodeUnavailable("the connection to the node is closed")
        if self.process != os.getpid():
            with self._forking:
                if self.process != os.getpid():
                    self._inherited.append(self.loop)
                    self._start_thread()
        running = asyncio.run_coroutine_threadsafe(coroutine, self.loop)
        self._unfinished.add(running)
        running.add_done_callback(self._unfinished.discard)
        return running

    def stop(self) -> None:
        """End the loop and its thread."""
        if self.process != os.getpid():
            return
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join()
