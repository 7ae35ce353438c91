"""Lets a replica with an empty disk wait until an operator founds its cluster, or restores it.

Replicas that all have empty disks cannot tell a new cluster from one that has lost its disks.  If a
supervisor provides the disks, as Kubernetes does, they would begin an empty cluster in silence.

A replica stops waiting as soon as another replica of its log has begun.  `log_bootstrap.py` then
says whether it is a founder.  So an operator's order takes effect at all replicas once it has
reached one of them.  In the same way, once one replica has started with a restored store, all
replicas do.

A member of a group takes the store of its node, as a seed.  A node without a log can take a store
for as long as it waits for its peers: see `safety_checks/disk_handshake.py`.
"""

from __future__ import annotations

import asyncio
import re
import shutil
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes
from bloomish.runtime.store.online_copy import ENDINGS, install_store, sync_file
from bloomish.runtime.store.private_files import create_private_file, sync_folder

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

LOOK = 1.0
"""Seconds between two polls of the other replicas."""
SENT = (ENDINGS[0], ENDINGS[-1])
"""The suffixes of the files that make up a closed store."""
FIX = (
    "for a new cluster, run `bloomish found` once. If the disks of a cluster are lost, run "
    "`bloomish restore BACKUP --send`"
)
ONE_LOG_FIX = ". If the other logs have kept their disks, see `bloomish status`"


class BootstrapWait:
    """One replica's wait for the founding.

    `path` is its store, and `neighbours` are the replicas of the other logs.  `version` is that of
    the program which it runs.
    """

    def __init__(
        self,
        context: ConnectionContext,
        others: Sequence[str],
        neighbours: Sequence[str],
        path: Path | None,
        is_on: bool,
        version: str,
    ) -> None:
        self._context = context
        self._others = others
        self._neighbours = neighbours
        self._path = path
        self.is_on = is_on
        self.version = version
        self._silent = list(others)
        self._is_ordered = False
        self.restored: Path | None = None
        """The store with which the node must start again."""

    def waiting_reason(self) -> str:
        """Return what the replica waits for."""
        if conflicts := self._context.plan_conflicts:  # such a peer has data, but no log
            return min(conflicts.values())
        if silent := ", ".join(self._silent):
            return (
                f"this replica has an empty disk, and has no answer from {silent}\n"
                "  help: start all replicas; they may have the data"
            )
        fix = FIX + ONE_LOG_FIX * bool(self._neighbours)
        return f"all replicas of this log have empty disks\n  help: {fix}"

    async def wait(self) -> None:
        """Return when the replica may go on, or has a `restored` store."""

        async def identity_of(node: RemoteNode) -> str | None:
            return node.origin.identity

        while self.is_on:
            known = await ask_all_nodes(
                self._context, [*self._others, *self._neighbours], identity_of
            )
            self._silent = [other for other in self._others if other not in known]
            self.adopt_restored_store(known.values())
            has_begun = any(known.get(other) is not None for other in self._others)
            if self.restored or self._is_ordered or has_begun:
                break
            await asyncio.sleep(LOOK)
        self.end()

    @property
    def is_receiving_store(self) -> bool:
        """Whether a restore has begun to send a store, which may replace the empty one."""
        return self.is_on and bool(self._restore_folders())

    def adopt_restored_store(self, identities: Collection[str | None]) -> None:
        """Take the store of a restore with which another node has started."""
        for folder in self._restore_folders():
            if folder.suffix[1:] in identities:
                self.restored = self._incoming_store_path(folder.suffix[1:])

    def end(self) -> None:
        """Take no further order, and drop the store of a restore that has not come to an end."""
        self.is_on = False
        if not self.restored:
            self._remove_restore_folders()

    def install_restored_store(self, node: str) -> None:
        """Make the restored store that of `node`: the closed node itself, or its group."""
        assert self.restored and self._path
        path = self._path.with_stem(node)
        for ending in ENDINGS[1:-1]:
            path.with_suffix(ending).unlink(missing_ok=True)
        install_store(self.restored, path)
        self._remove_restore_folders()

    # -- orders; each may raise BloomishError or OSError

    async def found_log(self) -> None:
        """Let the replica found its log with the others."""
        self._is_ordered = True

    async def receive_store_piece(
        self, identity: str, ending: str, offset: int, piece: bytes
    ) -> None:
        """Write a piece of the store for the restored cluster with this identity."""
        store = self._require_waiting(identity)
        if ending not in SENT:
            raise BloomishError(f"a store has no file with the ending {ending!r}")
        if not store.parent.exists():
            self._remove_restore_folders()  # an earlier restore has not come to an end
        create_private_file(store.with_suffix(ending))
        with store.with_suffix(ending).open("r+b") as file:
            file.seek(offset)
            file.write(piece)

    async def verify_and_sync_store(self, identity: str, sizes: Sequence[int]) -> None:
        """Check that a restored store has arrived in full, and sync it to disk."""
        store = self._require_waiting(identity)
        files = [store.with_suffix(ending) for ending in SENT]
        if [file.exists() and file.stat().st_size for file in files] != list(sizes):
            raise BloomishError("a part of the store is missing", fix="restore again")
        for file in files:
            await asyncio.to_thread(sync_file, file)
        sync_folder(store.parent)

    async def start(self, identity: str) -> None:
        """Start with the restored store.  By now, all replicas have synced theirs."""
        if self.is_on and self._require_waiting(identity).exists():
            self.restored = self._incoming_store_path(identity)

    def _require_waiting(self, identity: str) -> Path:
        if not self.is_on or self._is_ordered or self.restored:
            raise BloomishError("it no longer waits with an empty disk")
        return self._incoming_store_path(identity)

    def _incoming_store_path(self, identity: str) -> Path:
        if self._path is None:
            raise BloomishError("it has no data folder", fix="start it with `--data DIR`")
        if not re.fullmatch("[0-9a-f]{16}", identity):
            raise BloomishError(f"{identity!r} is not the identity of a cluster")
        return self._path.with_name(f".{self._path.stem}-restored.{identity}") / self._path.name

    def _restore_folders(self) -> list[Path]:
        if self._path is None:
            return []
        start = f".{self._path.stem}-restored."
        return [path for path in self._path.parent.iterdir() if path.name.startswith(start)]

    def _remove_restore_folders(self) -> None:
        for folder in self._restore_folders():
            shutil.rmtree(folder)
