"""Drives `file_snapshots.py` on a real machine: gives, fetches and installs copies of stores."""

from __future__ import annotations

import asyncio
import shutil
import time
import traceback
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from tempfile import mkdtemp
from typing import TYPE_CHECKING, Any

from bloomish.ir.errors import byte_size_text
from bloomish.lattices.values import Values
from bloomish.programs.log.interface import (
    APPLIED,
    BEAT_SECONDS,
    OWN_TO_A_DISK,
    Configuration,
    Reached,
)
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.node.clients.incremental_reads import RequestError
from bloomish.runtime.node.clients.reply_packing import send_reply
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.replica.file_snapshots import FileSnapshots
from bloomish.runtime.node.replica.learners import KEEP
from bloomish.runtime.node.replica.peer_requests import (
    PeerUnreachable,
    ask_all_nodes,
    connect_to_peer,
)
from bloomish.runtime.node.replica.snapshot_sender import SnapshotProgress
from bloomish.runtime.node.status import store_loading_progress
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.invariant_assertions import require_invariant
from bloomish.runtime.store.online_copy import install_store, require_self_contained, sync_file
from bloomish.runtime.store.store import Store

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

# A state with fewer rows and fewer bytes than this travels as rows, because that needs no restart.
FEW_ROWS = 2_000
FEW_BYTES = 32 << 20
POLL = 0.005
"""Seconds before a busy store is asked again."""
RETRY = 1.0
"""Seconds before the next donor is tried."""
PROGRESS_SECONDS = 5.0
"""Seconds between two progress lines in the node's log."""
DIAL = 10.0
"""Seconds that a donor may take to accept a connection."""
START = 30.0
"""While the receiver restarts, the members keep their log for this many seconds."""
START_PER_CHECK = 20
"""They keep it longer by this many times as long as the check took."""


class _NoSnapshotFile(Exception):
    """The donor has no file for this snapshot."""


class SnapshotTransfers:
    """The snapshots of one replica that travel as files."""

    def __init__(self, node: Node, files: FileSnapshots, store: Store, values: Values) -> None:
        self._node = node
        self._files = files
        self._store = store
        self._values = values
        self._prefix = f".{store.path.stem}.snapshot-"
        self._given: str | None = None
        """The name of the copy that belongs to the snapshot which this replica offers."""
        self._is_opening = False
        self._taking: asyncio.Task[None] | None = None
        self.progress: SnapshotProgress | None = None
        self.arrived: Store | None = None
        """The received store that the node has stopped to install, if any."""
        self._remove_folders()

    @staticmethod
    def enable(node: Node, values: Values, has_installed: bool) -> SnapshotTransfers | None:
        """Enable snapshots by file for a node; return None if it cannot use them.

        The caller must `install_received_store` a store that arrives.
        """
        store = node.upkeep.store
        if store is None or (files := FileSnapshots.enable(node.evaluator)) is None:
            return None
        if has_installed:
            files.mark_installed()
        node.core.replica.snapshots.files = transfers = SnapshotTransfers(
            node, files, store, values
        )
        node.clients.verbs["open_snapshot"] = transfers._handle_open_snapshot
        return transfers

    def _remove_folders(self) -> None:
        for folder in self._store.path.parent.glob(f"{self._prefix}*"):
            shutil.rmtree(folder, ignore_errors=True)

    # -- the donor

    def uses_file_transfer(self, rows: int) -> bool:
        """Return whether a snapshot gets a file.

        Then `Snapshots.copy_tables` will be called soon.
        """
        if not self._is_opening and (rows > FEW_ROWS or self._store.size > FEW_BYTES):
            self._is_opening = True
            asyncio.get_running_loop().call_soon(self._open_file)
        elif not self._is_opening:
            self.close_outdated_copy()
        return self._is_opening

    def _open_file(self) -> None:
        node = self._node
        snapshots = self._node.core.replica.snapshots
        log = self._files.log
        if node.commits.commit_for_clients() and snapshots.waits_for_copy(log):
            self.close_outdated_copy()
            try:
                self._given = node.copies.open()
                if self._given is None:
                    asyncio.get_running_loop().call_later(POLL, self._open_file)
                    return
            except RequestError as fault:
                node.log.warning("a snapshot travels as rows: %s", fault)
            snapshots.copy_tables(log)
            node.loop.schedule_tick()
        self._is_opening = False

    def close_outdated_copy(self) -> None:
        """Close the copy, because its snapshot is outdated."""
        if self._given is not None:
            self._node.copies.close(self._given)
        self._given = None

    def _handle_open_snapshot(
        self, client: ClientConnection, request: int, recipient: str, position: int, slot: int
    ) -> None:
        """Reply with a copy of the store for the requested snapshot.

        The reply is None if the snapshot must be sent as rows, and False if it is outdated.
        """
        node = self._node
        given = self._given
        if node.core.replica.snapshots.offered_snapshot(self._files.log) != (position, slot):
            send_reply(client, request, False)
        elif given is None:
            send_reply(client, request, None)
        elif given in node.copies:
            node.log.info("%s takes a snapshot of slot %s", recipient, f"{slot:,}")
            send_reply(client, request, node.copies.describe_copy(given))
        else:
            self._files.invalidate_offer()
            node.loop.schedule_tick()
            send_reply(client, request, False)

    # -- the receiver

    def start_fetch_if_needed(self) -> None:
        """Begin to fetch a file, if the last tick waits for one."""
        if (
            self._taking is None
            and self._node.stopped is None
            and (wanted := self._files.awaited_file())
        ):
            self._taking = asyncio.get_running_loop().create_task(self._receive_snapshot(*wanted))

    async def _receive_snapshot(self, donor: str, reached: Reached) -> None:
        node = self._node
        by_rows = False
        try:
            if self._files.is_ahead(reached):
                await self._fetch_and_stop(donor, reached)
        except _NoSnapshotFile:
            by_rows = True
        except StoreError as fault:
            node.log.error("the store of %s is of no use, so its rows travel: %s", donor, fault)
            by_rows = True
        except (PeerUnreachable, OSError) as fault:
            node.log.warning("the snapshot of %s has failed, and begins anew: %s", donor, fault)
            await asyncio.sleep(RETRY)
        except Exception:
            node.stop(f"a snapshot ended in a bug of bloomish:\n{traceback.format_exc()}")
        finally:
            size = self.progress.total if self.progress else 0
            self.progress = self._taking = None
            if self.arrived is None:
                self._remove_folders()
        if node.stopped is None:
            self._files.abandon_file_transfer(by_rows)
            node.loop.tick_now()
            await store_loading_progress.announce_loading(
                node.transport.context, store_loading_progress.DONE, size
            )

    async def _fetch_and_stop(self, donor: str, reached: Reached) -> None:
        from bloomish.runtime.client import store_download  # the client takes long to import

        node = self._node
        context = self._node.transport.context
        async with connect_to_peer(context, donor, DIAL) as other:
            state = node.address, reached.position, reached.slot
            found = await store_download.request_if_supported(other, "open_snapshot", *state)
            if found is None:
                raise _NoSnapshotFile
            if not found:
                return
            copy = store_download.OpenCopy(*found)
            self.progress = progress = SnapshotProgress(donor, total=sum(copy.sizes))
            node.log.info("taking a snapshot from %s: %s", donor, byte_size_text(progress.total))
            path = Path(mkdtemp(prefix=self._prefix, dir=self._store.path.parent), "copy.sqlite")
            await store_download.fetch_copy(other, copy, path, self._progress_callback(progress))
        await store_loading_progress.announce_loading(
            context, store_loading_progress.SNAPSHOT, progress.total
        )
        began = time.monotonic()
        store = await self._open_and_verify(path, donor)
        try:
            if [*store.lazy_rows()[self._files.log + APPLIED]] != [(reached.position,)]:
                # the donor installed a snapshot itself while it made the copy
                raise _NoSnapshotFile
            await self._request_log_retention(
                reached, START + START_PER_CHECK * (time.monotonic() - began)
            )
            if node.stopped is None and self._files.is_ahead(reached):
                node.log.info("installing the snapshot of slot %s", f"{reached.slot:,}")
                self.arrived = store
                node.stop()
        finally:
            if self.arrived is None:
                store.close()

    def _progress_callback(self, progress: SnapshotProgress) -> Callable[[int], None]:
        told = time.monotonic()

        def count(size: int) -> None:
            nonlocal told
            progress.done += size
            if time.monotonic() - told > PROGRESS_SECONDS:
                told = time.monotonic()
                sizes = map(byte_size_text, (progress.done, progress.total))
                self._node.log.info("the snapshot has %s of %s", *sizes)

        return count

    async def _open_and_verify(self, path: Path, donor: str) -> Store:
        """Open a copy in another thread, which checks each row."""

        def open_store() -> Store:
            sync_file(path)
            return Store(path, donor, self._node.program, self._values, TABLES)

        def close(done: asyncio.Future[Store]) -> None:
            with suppress(Exception, asyncio.CancelledError):
                done.result().close()

        opening = asyncio.get_running_loop().run_in_executor(None, open_store)
        try:
            return await asyncio.shield(opening)
        except asyncio.CancelledError:
            opening.add_done_callback(close)
            raise

    async def _request_log_retention(self, reached: Reached, seconds: float) -> None:
        """Ask the members to keep the slots after the snapshot, while this replica starts again."""
        from bloomish.runtime.client.store_download import request_if_supported

        address = self._node.address
        row = address, reached.slot, round(seconds / BEAT_SECONDS)

        async def ask(other: RemoteNode) -> Any:
            return await request_if_supported(other, "learning", self._files.log + KEEP, [row])

        members = Configuration(*reached.configuration).members
        others = [member for member, _ in members if member != address]
        await ask_all_nodes(self._node.transport.context, others, ask)

    def cancel(self) -> None:
        """End the work of a node that has stopped."""
        if self._taking is not None:
            self._taking.cancel()

    def install_received_store(self) -> None:
        """Replace the store of the closed node by the one that has arrived, and close both."""
        arrived = self.arrived
        own = self._store
        assert arrived is not None
        try:
            with closing(arrived), closing(own):
                is_installed = not self._node.stopped and self._finish_install(arrived, own)
            if is_installed:
                require_self_contained(
                    own.path, own.path
                )  # SQLite would apply its log to the new file
                install_store(arrived.path, own.path)
        except (StoreError, OSError, TickFailed) as fault:
            self._node.log.error("cannot install the snapshot, so it begins anew: %s", fault)
        self._remove_folders()

    def _finish_install(self, arrived: Store, own: Store) -> bool:
        """Take a last tick to install the snapshot, and return whether it was installed.

        If so, write this node's own tables into the store that has `arrived`.
        """
        node = self._node
        files = self._files
        theirs = arrived.lazy_rows()
        own.empty_journals()
        writes = node.core.tick_while_stopped(node.loop.now(), partial(files.insert, theirs))
        if not files.is_installed:
            return False  # nothing of that tick has left the node
        self._check_snapshot(arrived, own)
        rows = {
            name: theirs[name] if name in files.replaced else iter(mine)
            for name, mine in own.lazy_rows().items()
        }
        notes = own.notes()
        arrived.reassign_to_node(
            node.address, node.program, self._values, TABLES, rows, notes, own.last_commit
        )
        for packed in writes:
            arrived.apply({name: packed[name] for name in packed.keys() - files.replaced})
        arrived.commit()
        return True

    def _check_snapshot(self, arrived: Store, own: Store) -> None:
        """Raise BrokenInvariant if this replica would forget something that it has told others."""
        log = self._files.log
        personal = {*(log + name for name in OWN_TO_A_DISK), *(table.name for table in TABLES)}
        invariant = "a replica keeps its own disk, promises and messages"
        require_invariant(personal.isdisjoint(self._files.replaced), invariant, own.path)
        mine, theirs = ([*store.lazy_rows()[log + APPLIED]] for store in (own, arrived))
        require_invariant(
            mine <= theirs, "a snapshot undoes no command that a replica has applied", own.path
        )
