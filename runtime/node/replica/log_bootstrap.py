"""Finds out whether a replica bootstraps a log with the others, or joins one that exists.

Suppose that a machine loses its disk and starts again with an empty one.  If its replica took part
as before, it would have forgotten its votes, and might vote twice.  So a replica with an empty disk
must find out whether it has ever been part of the log:

- Each disk gets a name that no other disk has.
- Before its first tick, a replica tells its name and its disk's name to all others.  It begins only
  when all have answered.  So each replica that has begun knows the disks of all founders.
- If a replica that has begun knows another disk for the starting replica, or no disk, then the
  starting replica is not a founder.  It must be added to the log: see `programs/log/membership.py`.
- Founders that run different versions of the program would apply commands differently.  So they do
  not begin, either.

So a new log begins when all its replicas have been started.  After that, a majority is enough.
A replica may first wait for an operator: see `bootstrap_wait.py`.

A cluster has one identity, however many logs it has.  A replica takes the identity from any other
replica that has it.  If no replica has it, the founders of the first log derive it from the name of
the first disk, and the founders of other logs wait for them.  A log that has begun without an
identity adopts one in the same way, but as an entry.  So does a log that an edit has added.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from contextlib import suppress
from hashlib import blake2b
from secrets import token_hex
from typing import TYPE_CHECKING

from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_identity import Origin
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.bootstrap_wait import BootstrapWait
from bloomish.runtime.node.replica.peer_requests import (
    REACH,
    PeerUnreachable,
    ask_all_nodes,
    connect_to_peer,
)
from bloomish.runtime.store.store import Store

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

DISKS = "disks"
"""The name under which a store keeps the names of the founders' disks."""
IDENTITY = "identity"
"""The name under which a store keeps the identity with which the cluster was founded."""
RETRY = 0.2
"""Seconds until a replica that did not answer is asked again."""
INTRODUCTION = 10.0
"""Seconds that a replica may take to answer an introduction.  It may be starting."""
EXPLAIN = 5.0
"""Seconds between two lines in the node's log that say which replicas are missing."""
NEW_LOG = "a new log begins when all its replicas have been started"
SAME_FILES = (
    "\n  help: give all replicas the same program; for a service, also ship the file that "
    "`bloomish coordinate TARGET --save-plan` writes"
)


def _derive_name(purpose: str, name: str) -> str:
    return blake2b(f"{purpose} {name}".encode(), digest_size=8).hexdigest()


class LogBootstrap:
    """What a replica knows about the disks of all founders.

    `logs` has the replicas of each role that keeps a log.  With `waits`, only an operator's order
    begins a log.
    """

    def __init__(
        self,
        context: ConnectionContext,
        replicas: tuple[str, ...],
        store: Store | None,
        version: str,
        logs: Sequence[tuple[str, ...]] = (),
        waits: bool = False,
    ) -> None:
        self._first_log = min((replicas, *logs), key=min)
        self._is_first = self._first_log == replicas
        self._neighbours = [member for log in logs if log != replicas for member in log]
        """The replicas of the other logs."""
        self._ignored_roles: Sequence[str] = ()
        self.may_adopt = replicas in logs
        """Whether this replica may help to give the cluster an identity later.  False if only its
        stored program has a log, because then nobody knows which other roles have logs.
        """
        self._context = context
        self._others = [replica for replica in replicas if replica != context.address]
        self._store = store
        self.version = version
        """The version of the program that this replica runs."""
        self._missing = dict.fromkeys(self._others, "")
        """The replicas that have not joined this one yet, each with its version if that differs
        from this replica's."""
        self._has_called = {other: asyncio.Event() for other in self._others}
        """For each other founder, an event that is set when that founder introduces itself.  This
        replica then contacts it at once, and so begins together with the others.  A replica that
        began later would wait for ever if a founder failed in between.
        """
        notes = store.notes() if store is not None else {}
        self.disks: dict[str, str] = json.loads(notes.get(DISKS, "{}"))
        """The names of the disks by replica, this one's included."""
        self.begun = store is not None and store.last_commit > 0
        if self.begun:
            context.identity = notes.get(IDENTITY, "")
        if not self.begun and context.address not in self.disks:
            self._remember_disk(context.address, token_hex(8))
        path = store.path if store is not None else None
        waits = waits and not self.begun
        self.waiting = BootstrapWait(context, self._others, self._neighbours, path, waits, version)
        self.founds_log = False
        """Whether this replica has found out that it begins a new log with the others."""
        self.is_member = False
        """Whether the log already has a member with this replica's name, but with another disk."""
        self.retired_identity: str | None = None
        """In a rebuilt group: the identity of its old log, which no new member may join."""

    @property
    def disk(self) -> str:
        """The name of this replica's own disk."""
        return self.disks.get(self._context.address, "")

    @property
    def salt(self) -> str:
        """The salt of a log that is founded now."""
        return _derive_name("salt", self._context.identity or "")

    def ignore_identity_of(self, roles: Sequence[str]) -> None:
        """Found the log without asking these roles, which would only know an earlier log."""
        self._ignored_roles = roles

    def _remember_disk(self, replica: str, disk: str) -> None:
        self.disks[replica] = disk
        if self._store is not None:
            self._store.set_note(DISKS, json.dumps(self.disks))

    def record_peer_disk(self, replica: str, disk: str) -> tuple[str, bool, str]:
        """Take note of another replica's disk.

        Return the name of this replica's disk, whether the other replica may be a founder, and the
        version of the program that this replica runs.
        """
        if self.begun:
            return self.disk, self.disks.get(replica) == disk, self.version
        if self.disks.get(replica) != disk:
            self._remember_disk(replica, disk)
        if replica in self._has_called:
            self._has_called[replica].set()
        return self.disk, True, self.version

    async def is_founder(self) -> bool:
        """Ask all other replicas whether this replica founds the log together with them."""
        asking = [asyncio.ensure_future(self._exchange_disk_names(other)) for other in self._others]
        try:
            for answer in asyncio.as_completed(asking):
                fits, identity = await answer
                if not fits:  # one refusal is enough: the others may not have begun yet
                    if identity == self.retired_identity:
                        raise BloomishError(
                            "this member is to found a rebuilt group, but another one runs with "
                            "its old disk",
                            fix="start all members with the folders that the rebuild has written",
                        )
                    self._save_identity(identity)
                    return False
            # A founder that has begun meanwhile may have derived the identity from an earlier disk
            # of the first replica, which this replica has never seen.
            known = await self._known_identity()
            if known is None:
                known = _derive_name("identity", self.disks[min(self._first_log)])
            self._save_identity(known)
            self.founds_log = True
            return True
        finally:
            for task in asking:
                task.cancel()

    async def identity_to_adopt(self) -> str:
        """Return the identity of another log of the cluster, or a new one if no log has any."""
        roles = {*map(role_name, self._neighbours)}
        while True:
            origins = await self._origins_of(self._neighbours)
            if known := next(filter(None, (origin.name for origin in origins.values())), None):
                return known
            if self._is_first and roles == {*map(role_name, origins)}:
                return token_hex(8)
            await asyncio.sleep(REACH)

    async def _known_identity(self) -> str | None:
        """Return the identity that another replica has.

        If nobody has one, a replica of the cluster's first log returns None.  Replicas of other
        logs keep asking.
        """
        asked = [*self._others, *(self._neighbours if self._is_first else self._first_log)]
        asked = [node for node in asked if role_name(node) not in self._ignored_roles]
        while True:
            if origins := await self._origins_of(asked):
                return next(iter(origins.values())).identity
            if self._is_first:
                return None
            await asyncio.sleep(RETRY)

    async def _origins_of(self, replicas: Sequence[str]) -> dict[str, Origin]:
        """Return the origins of those replicas that answer, and have one."""

        async def question(node: RemoteNode) -> Origin:
            return node.origin

        answers = await ask_all_nodes(self._context, replicas, question)
        return {name: origin for name, origin in answers.items() if origin.identity is not None}

    def _save_identity(self, identity: str) -> None:
        self._context.identity = identity
        if self._store is not None:
            self._store.set_note(IDENTITY, identity)

    async def log_waiting_reason(self) -> None:
        """Write into the node's log, again and again, what the replica waits for."""
        while True:
            await asyncio.sleep(EXPLAIN)
            self._context.warn("founding", self.waiting_reason())

    def waiting_reason(self) -> str:
        """Return a text that says what a new log is waiting for."""
        if self.waiting.is_on:
            return self.waiting.waiting_reason()
        if not self._missing and not self._is_first:
            first = ", ".join(self._first_log)
            return f"a new log takes the identity of its cluster from {first}; start all of them"
        missing = ", ".join(
            f"{member} (it runs version {version} of the program, not {self.version})"
            if version
            else member
            for member, version in self._missing.items()
        )
        text = f"{NEW_LOG}; missing: {missing}"
        return text + SAME_FILES * any(self._missing.values())

    async def _exchange_disk_names(self, other: str) -> tuple[bool, str]:
        """Exchange the names of disks with the replica `other`, retrying until that succeeds.

        Return whether this replica may be a founder, and the cluster identity that `other` has.
        """
        context = self._context
        has_called = self._has_called[other]
        while True:
            has_called.clear()
            try:
                async with connect_to_peer(context, other, INTRODUCTION) as node:
                    disk, fits, version = await node.introduce(context.address, self.disk)
                    if not fits:
                        logs = (await node.status())["logs"]
                        self.is_member = any(context.address in log["members"] for log in logs)
            except PeerUnreachable:
                with suppress(TimeoutError):
                    async with asyncio.timeout(RETRY):
                        await has_called.wait()
                continue
            self._remember_disk(other, disk)
            if not fits or version == self.version:
                del self._missing[other]
                return fits, node.identity or ""
            self._missing[other] = version
            await asyncio.sleep(RETRY)
