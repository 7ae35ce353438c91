"""Answers `bloomish backup --follow`: sends log entries, and records the age of the backup."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from bloomish.programs.log.interface import CONFIGURATION, Configuration
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import BackupStatus
from bloomish.runtime.node.clients.reply_packing import send_reply
from bloomish.runtime.node.clients.request_handlers import RequestHost
from bloomish.runtime.node.replica.backup_log_buffer import LogChunk, is_partitioned
from bloomish.runtime.node.replica.log_discovery import log_collections_named
from bloomish.runtime.node.safety_checks.group_generations import group_history
from bloomish.runtime.node.status.clock_status import clock_status
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.store.private_files import create_private_file

SAVE_EVERY = 10.0
"""After a restart, the backup may seem up to this many seconds older than it is."""


class BackupRequest(NamedTuple):
    """The request that `bloomish backup --follow` sends to a replica.

    The slot numbers and `moment` are valid only for the cluster that `cluster` names.
    """

    reader: str
    cluster: str
    unsaved: int
    """The first entry that the follower would need after a crash; 0 if it has none."""
    wanted: int
    """The first entry to send; 0 for none."""
    moment: float
    """The backup has all changes up to this time; 0 if it has no full copy yet."""
    max_age: float
    """A backup that is older than this many seconds is late."""


class BackupReport(NamedTuple):
    """A replica's answer to a `BackupRequest`."""

    cluster: str
    salt: str
    clock: float
    leads: bool
    """Whether the replica leads and hears a majority.  If so, no acknowledged command is in a slot
    beyond `goal`.
    """
    goal: int
    slot: int
    """The slot that the replica applies next."""
    epoch: int
    version: str
    """The version of the program in the current epoch."""
    setback: float
    first: int
    """The first entry that the replica still has."""
    piece: LogChunk | None
    """None if the entries of this log cannot be followed."""


def make_backup_report(
    core: Core, cluster: str, wish: BackupRequest, clock: float, group: str = ""
) -> BackupReport | None:
    """Return a replica's answer to a backup request, or None if it lacks its log's state.

    A backup of one `group` gets that group's entries, and a salt that no other group has.  A backup
    of all groups gets no entries, because their logs have no common order.
    """
    evaluator = core.evaluator
    tail = core.replica.tail
    log = next(core.replica.logs.log_states(), None)
    if log is None or not log.members or log.slot < log.epoch:
        return None

    program = evaluator.program
    piece = None

    def first_value(collection: str, default: Any) -> Any:
        names = log_collections_named(program, collection)
        return next((row[0] for name in names for row in evaluator.contents(name)), default)

    if tail.log is not None and core.policy.has_disk and (group or not is_partitioned(program)):
        slots = (wish.unsaved, wish.wanted) if wish.cluster == cluster else (0, 0)
        piece = tail.read(evaluator, wish.reader, *slots)
    configuration = first_value(CONFIGURATION, (0, (), log.version))
    return BackupReport(
        cluster,
        first_value("salted_with", "") + (group and f"/{group}"),
        clock,
        log.leads and log.quorum,
        max(log.slot, log.proposed),
        log.slot,
        log.epoch,
        Configuration(*configuration).version,
        clock_status(program, evaluator, clock)["set_back"],
        tail.first,
        piece,
    )


class BackupFollowers:
    """The continuous backups of one node.

    A file beside the `store` holds the last backup request (`BackupRequest`).  So after a restart
    the replica keeps log entries from its first tick on, and still knows how old the backup is.
    """

    def __init__(self, node: RequestHost, store: Path | None) -> None:
        self._node = node
        self._path = store and store.with_suffix(".followed")
        self._newest: BackupRequest | None = None
        """The backup request with the latest `moment`."""
        self._saved = 0.0
        """The `moment` of the request that was last saved to the file."""

    @property
    def request_handlers(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {"follow_log": self._handle_follow_log, "follow_group": self._handle_follow_group}

    @property
    def _group(self) -> str:
        return role_name(self._node.transport.context.address)

    @property
    def _group_history(self) -> str:
        context = self._node.transport.context
        return group_history(context.identity or "", self._group, context.generation)

    def resume_log_retention(self) -> None:
        """Keep log entries for the backup that followed this node before its restart.

        Call this after the first tick.
        """
        with suppress(OSError, ValueError, TypeError):
            self._newest = (
                _parse_request(json.loads(self._path.read_text())) if self._path else None
            )
        core = self._node.core
        if self._newest is None or core.replica.tail.log is None or self._node.stopped:
            return
        follows_group = self._newest.cluster == self._group_history
        if follows_group or not is_partitioned(core.evaluator.program):
            core.replica.tail.read(core.evaluator, self._newest.reader, self._newest.unsaved, 0)

    def status(self) -> BackupStatus | None:
        """Return the age of the newest backup, or None if no follower has reported one."""
        if self._newest is None:
            return None
        age = max(0.0, time.time() - self._newest.moment)
        status: BackupStatus = {"age_seconds": age, "late": age > self._newest.max_age}
        if self._newest.cluster == self._group_history:
            status["group"] = self._group
        return status

    def _handle_follow_log(self, client: ClientConnection, request: int, *fields: Any) -> None:
        cluster = self._node.transport.context.origin.name or ""
        send_reply(client, request, self._answer(_parse_request(fields), cluster))

    def _handle_follow_group(self, client: ClientConnection, request: int, *fields: Any) -> None:
        wish = _parse_request(fields)
        send_reply(client, request, self._answer(wish, self._group_history, self._group))

    def _answer(self, wish: BackupRequest, cluster: str, group: str = "") -> BackupReport | None:
        if wish.cluster == cluster and wish.moment:
            self._record_backup_progress(wish)
        return make_backup_report(self._node.core, cluster, wish, time.time(), group)

    def _record_backup_progress(self, wish: BackupRequest) -> None:
        newest = self._newest
        if newest is None or wish.reader == newest.reader or wish.moment > newest.moment:
            self._newest = wish
            if self._path and abs(wish.moment - self._saved) > SAVE_EVERY:
                self._saved = wish.moment
                with suppress(OSError):
                    create_private_file(self._path)
                    self._path.write_text(json.dumps(wish))


def _parse_request(fields: Sequence[Any]) -> BackupRequest:
    if [*map(type, fields)] != [str, str, int, int, float, float]:
        raise TypeError(f"it takes {', '.join(BackupRequest._fields)}")
    return BackupRequest(*fields)
