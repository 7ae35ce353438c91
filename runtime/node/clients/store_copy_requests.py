"""Gives copies of the node's store to operators and to other replicas.

See `store/online_copy.py`.
"""

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass
from secrets import token_hex
from zlib import crc32

from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.node.clients.incremental_reads import RequestError
from bloomish.runtime.node.clients.reply_packing import send_reply
from bloomish.runtime.node.step.store_maintenance import StoreMaintenance
from bloomish.runtime.store.online_copy import StoreCopy, count_pieces
from bloomish.runtime.store.store import Store

IDLE = 60.0
"""A copy that nobody reads for this many seconds is closed."""
MOST = 8
"""How many copies may be open."""


@dataclass
class _ServedCopy:
    copy: StoreCopy
    used: float


class StoreCopyServer:
    """The open copies of one node, by their names."""

    def __init__(self, address: str, upkeep: StoreMaintenance) -> None:
        self._address = address
        self._upkeep = upkeep
        self._open: dict[str, _ServedCopy] = {}

    @property
    def request_handlers(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {
            "open_copy": self._handle_open_copy,
            "read_copy": self._handle_read_copy,
            "close_copy": self._handle_close_copy,
        }

    def open(self) -> str | None:
        """Open a copy with all commits, and return its name; None if the store is busy now."""
        if len(self._open) >= MOST:
            raise RequestError(
                f"{self._address} gives {MOST} copies of its store already",
                fix="try again when one of them has ended",
            )
        try:
            copy = self._store().open_copy()
        except OSError as fault:
            raise self._copy_error(fault) from fault
        if copy is None:
            return None
        name = token_hex(8)
        self._open[name] = _ServedCopy(copy, time.monotonic())
        self._close_if_idle(name)
        return name

    def describe_copy(self, name: str) -> list[object]:
        """Return the data that a client needs to read the copy with this `name`."""
        return [name, self._touch_copy(name).copy.sizes]

    def close(self, name: str) -> None:
        """Close a copy if it is still open."""
        if found := self._open.pop(name, None):
            found.copy.close()

    def __contains__(self, name: str) -> bool:
        return name in self._open

    def _store(self) -> Store:
        if self._upkeep.store is None:
            raise RequestError(f"{self._address} keeps nothing on disk")
        return self._upkeep.store

    def _copy_error(self, fault: OSError) -> RequestError:
        return RequestError(
            f"{self._address} cannot copy its store: {fault}",
            fix="look at its disk, or use another replica",
        )

    def _touch_copy(self, name: str) -> _ServedCopy:
        found = self._open.get(name)
        if found is None or not found.copy.is_open:
            raise RequestError(
                f"{self._address} has closed the copy of its store, because it has started again "
                f"or nobody has read for {IDLE:g} s",
                fix="try again",
            )
        found.used = time.monotonic()
        return found

    def _close_if_idle(self, name: str) -> None:
        if found := self._open.get(name):
            if (left := found.used + IDLE - time.monotonic()) > 0:
                asyncio.get_running_loop().call_later(left, self._close_if_idle, name)
            else:
                self.close(name)

    def _read_piece(self, name: str, number: int) -> bytes:
        try:
            return self._touch_copy(name).copy.read_piece(number)
        except OSError as fault:
            raise self._copy_error(fault) from fault

    # -- requests

    def _handle_open_copy(self, client: ClientConnection, request: int) -> None:
        name = self.open()
        send_reply(client, request, name and self.describe_copy(name))

    def _handle_read_copy(
        self, client: ClientConnection, request: int, name: str, number: int
    ) -> None:
        if number not in range(count_pieces(self._touch_copy(name).copy.sizes)):
            raise RequestError(f"the copy has no piece {number}")
        piece = self._read_piece(name, number)
        client.initial_bytes += len(piece)
        send_reply(client, request, [piece, crc32(piece)])

    def _handle_close_copy(self, client: ClientConnection, request: int, name: str) -> None:
        self.close(name)
        send_reply(client, request, None)
