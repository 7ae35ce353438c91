"""The base class of `connect` and `join`, which work with `async with`, `with` and `await`."""

from __future__ import annotations

import atexit
import os
from collections.abc import Generator
from types import TracebackType
from typing import TYPE_CHECKING, Any, Protocol

from bloomish.runtime.client.blocking_proxy import BackgroundLoop, BlockingContext


class _Closable(Protocol):
    async def close(self) -> None:
        """Close it."""


class Opening[Opened: _Closable]:
    """Opens something, and closes it at the end of a block.

    async with connect(...) as node:
        await node.status()

    with connect(...) as node:      # for programs without an event loop
        node.status()

    node = await connect(...)
    await node.close()

    node = connect(...).open()      # without an event loop, until the program ends
    """

    def __init__(self) -> None:
        self._opened: Opened | None = None
        self._block: BlockingContext | None = None
        self._background: BackgroundLoop | None = None

    async def _open(self) -> Opened:
        raise NotImplementedError

    def open(self) -> Any:
        """Open the connection for a program without an event loop.

        It is closed when the program ends.
        """
        opened = self.__enter__()
        atexit.register(self._close_at_exit, os.getpid())
        return opened

    def _close_at_exit(self, process: int) -> None:
        if process == os.getpid():
            self.__exit__(None, None, None)

    if not TYPE_CHECKING:  # or type checkers would accept every method

        def __getattr__(self, name: str) -> Any:
            kind = type(self).__name__
            raise AttributeError(
                f"{name!r}: `{kind}(...)` is not open yet\n"
                f"  help: write `with {kind}(...) as node:`, or `async with` in a coroutine"
            )

    def __await__(self) -> Generator[Any, None, Opened]:
        return self._open().__await__()

    async def __aenter__(self) -> Opened:
        self._opened = await self._open()
        return self._opened

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self._opened is not None:
            await self._opened.close()

    def __enter__(self) -> Any:
        self._background = BackgroundLoop()
        self._block = BlockingContext(self, self._background)
        try:
            return self._block.enter()
        except BaseException:
            self._background.stop()
            raise

    def __exit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        assert self._block is not None and self._background is not None
        try:
            self._block.leave(fault)
        finally:
            self._background.stop()
