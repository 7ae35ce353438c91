"""Answers `bloomish backup --follow`: sends log entries, and records the age of the backup."""

import json
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from math import inf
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
from bloomish.runtime.node.replica.log_history import LogHistory
from bloomish.runtime.node.safety_checks.group_generations import group_history
from bloomish.runtime.node.status.clock_status import clock_status
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.store.private_files import create_private_file

SAVE_EVERY = 10.0
"""After a restart, the backup may seem up to this many seconds older than it is."""
SAVED_FIELDS = 6
"""How many fields of a request the file keeps."""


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
    end: int = 0
    """The slot whose history the replica shall report; 0 for none."""
    break_kind: str = ""
    """Why the backup has last begun anew: see `BackupBreak`.  Empty if it has not."""
    break_time: float = 0.0
    """The last moment that the backup has from before that break."""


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
    asked: int = 0
    """The `end` of the request."""
    history: LogHistory | None = None
    """What the replica knows of its entries before `asked`.  None if its release cannot tell."""
    log_time: float = 0.0
    """The log's time before `slot`, or 0 if that is unknown."""
    uptime: float = inf
    """For how many seconds the replica has been running."""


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
    asked = wish.end if wish.cluster == cluster else 0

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
        asked,
        tail.history_before(asked) if asked <= log.slot else LogHistory(),
        tail.time_before(log.slot),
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
        self._broken: BackupRequest | None = None
        """The last request of that backup, if it tells of a break."""
        self._started = time.monotonic()

    @property
    def request_handlers(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {"follow_history": self._handle_follow_history}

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
        if (wish := self._broken or self._newest) is None:
            return None
        age = max(0.0, time.time() - (wish.moment or wish.break_time))
        status: BackupStatus = {"age_seconds": age, "late": age > wish.max_age}
        if wish.cluster == self._group_history:
            status["group"] = self._group
        if wish.break_kind:
            status["last_break"] = {
                "kind": wish.break_kind,
                "seconds_ago": max(0.0, time.time() - wish.break_time),
                "has_copy": bool(wish.moment),
            }
        return status

    def _handle_follow_history(
        self, client: ClientConnection, request: int, is_one_group: bool, *fields: Any
    ) -> None:
        send_reply(client, request, self._answer(_parse_request(fields), is_one_group))

    def _answer(self, wish: BackupRequest, is_one_group: bool) -> BackupReport | None:
        cluster, group = self._node.transport.context.origin.name or "", ""
        if is_one_group:
            cluster, group = self._group_history, self._group
        if wish.cluster == cluster:
            self._record_backup_progress(wish)
        report = make_backup_report(self._node.core, cluster, wish, time.time(), group)
        return report and report._replace(uptime=time.monotonic() - self._started)

    def _record_backup_progress(self, wish: BackupRequest) -> None:
        newest = self._newest
        if newest is not None and wish.reader != newest.reader and wish.moment <= newest.moment:
            return
        self._broken = wish if wish.break_kind else None
        if not wish.moment:
            return
        self._newest = wish
        if self._path and abs(wish.moment - self._saved) > SAVE_EVERY:
            self._saved = wish.moment
            with suppress(OSError):
                create_private_file(self._path)
                self._path.write_text(json.dumps(wish[:SAVED_FIELDS]))


def _parse_request(fields: Sequence[Any]) -> BackupRequest:
    types = [str, str, int, int, float, float, int, str, float]
    if [*map(type, fields)] not in (types, types[:SAVED_FIELDS]):
        raise TypeError(f"it takes {', '.join(BackupRequest._fields)}")
    return BackupRequest(*fields)
