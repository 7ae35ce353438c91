"""Decides what a continuous backup asks the replicas, and what it does with their reports.

All replicas have the same entries, so the follower asks each replica for the entries that the
folder lacks.  The leader reports the last slot of the log, together with its current time.  Once
the folder has that slot, it has every call that was acknowledged before that time.

If no replica has the next entry any more, the follower begins a segment at a later slot, and takes
a full copy.  The moments in between cannot be restored.

A slot counts only together with its history: see `log_history.py`.  The follower takes entries only
from a replica that has the folder's history.  If the leader has another history, or a shorter log,
then the log has *forked*.  The follower keeps its files, and begins anew, as after a gap.

The follower changes nothing in the folder until a leader has shown the folder's salt.  A cluster
gets a random salt when it is founded, and keeps that salt through a restore.
"""

import time
from collections.abc import Callable
from dataclasses import replace

from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.node_status import GAP_AFTER_FORK
from bloomish.runtime.node.clients.continuous_backup_requests import BackupReport, BackupRequest
from bloomish.runtime.node.replica.backup_log_buffer import LogChunk, entry_checksum
from bloomish.runtime.node.replica.log_history import DEPTH, LogHistory
from bloomish.runtime.node.safety_checks.group_generations import is_earlier_history
from bloomish.runtime.operate.continuous.backup_folder import (
    BackupDamaged,
    BackupEvent,
    BackupFolder,
    FullCopy,
    Segment,
    cluster_of_branch,
)
from bloomish.runtime.operate.continuous.log_entry_parsing import find_log_events
from bloomish.runtime.operate.continuous.restore_points import time_text

MISSING_ENTRY_TIMEOUT = 2.0
"""For this many seconds the follower looks for an entry that the leader no longer has."""
LATE = 60.0
"""`status` warns if a backup is this many seconds older than it should be."""
REMEMBERED_ENDS = 64
"""For how many of the folder's last ends the follower keeps the history, for late reports."""
FORK = "after which the log went back: later copies lack some of the changes up to here"


class BackupFollower:
    """Writes a continuous backup to a folder.

    `every` is the number of seconds between full copies.  Moments stay restorable for `keep`
    seconds.
    """

    def __init__(
        self, folder: BackupFolder, every: float, keep: float, warn: Callable[[str], None]
    ) -> None:
        self.folder = folder
        self._index = folder.index
        self._every = every
        self._keep = keep
        self._warn = warn
        self.leader: BackupReport | None = None
        """The last report of a leader.  None until the cluster has proved to be the folder's."""
        self.segment = self._index.segments[-1] if self._index.segments else None
        """Where the next entries go."""
        self._goals: list[tuple[int, float]] = []
        """Pairs of a slot and a time: once the folder has that slot, it is complete up to that
        time."""
        self._histories = {self.segment.end: folder.history} if self.segment else {}
        """The history at some slots of the present branch, the oldest first."""
        self._lacking_since: float | None = None
        self._restarted = 0.0
        """When a leader has started whose entries cannot be followed."""
        self._moment = 0.0
        """The latest time that can be restored from the synced files."""
        self._unsaved = 0
        """The first slot that the disk lacks."""
        self._is_damaged = False
        self._mark_saved()

    def _resume_after_last_segment(self) -> None:
        """Clean up, and go on after the last segment, in a new file."""
        index = self._index
        try:
            for copy in index.copies[-1:]:
                self.folder.require_file(copy)
                for segment in index.segment_chain(copy):
                    self.folder.require_file(segment)
        except BackupDamaged as damage:
            self._warn(f"{damage.problem}, so a new full copy is taken now")
            self._is_damaged = True
        for name in self.folder.unindexed_files():
            self._warn(f"the index does not list {self.folder.path / name}, so it is never pruned")
        # Deleting comes before writing, so that a shorter `keep` fixes a full disk.
        self.folder.discard_leftovers()
        self.prune_old_files(time.time())
        if self.segment:
            self._begin_segment_after(self.segment)

    def roll_segment(self) -> None:
        """Begin a new file for the next entries, so that older ones can be pruned separately."""
        if self.segment and self.segment.size:
            self._begin_segment_after(self.segment)

    def _begin_segment_after(self, old: Segment) -> None:
        self.segment = self.folder.begin_segment(old.cluster, old.end, old.version, old.until)
        self.segment.since = old.since

    def next_request(self, wants_entries: bool) -> BackupRequest:
        """Return the request to send to a replica."""
        copies = self._index.copies
        segment = self.segment
        cluster = segment.cluster if segment else copies[-1].cluster if copies else ""
        moment = self._moment if copies and copies[-1].cluster == cluster else 0.0
        timeout = LATE if segment else LATE + 2.0 * self._every
        wanted = segment.end if segment and wants_entries else 0
        wish = BackupRequest(
            self._index.reader, cluster_of_branch(cluster), self._unsaved, wanted, moment, timeout
        )
        if event := self._index.last_break():
            may_hide_fork = event.kind == "gap" and self._index.has_fork_of(event.cluster)
            kind = GAP_AFTER_FORK if may_hide_fork else event.kind
            wish = wish._replace(break_kind=kind, break_time=event.time)
        return wish._replace(end=segment.end if segment else 0)

    @property
    def branch(self) -> str:
        """The `cluster` of a full copy that has the history which the follower follows now."""
        assert self.leader is not None
        return self.segment.cluster if self.segment else self.leader.cluster

    @property
    def lags_behind_leader(self) -> bool:
        """Whether the folder lacks entries that the leader has reported."""
        return bool(self._goals)

    def is_from_old_disk(self, report: BackupReport) -> bool:
        """Return whether the folder has followed a restore that has shut out a replica's disk."""
        clusters = {copy.cluster for copy in self._index.copies}
        clusters |= {segment.cluster for segment in self._index.segments}
        return any(is_earlier_history(report.cluster, cluster_of_branch(name)) for name in clusters)

    def has_all_entries_of(self, report: BackupReport) -> bool:
        """Return whether the replica of a processed report is on the present branch."""
        segment = self.segment
        return segment is None or (bool(self._fits(report)) and report.slot <= segment.end)

    def _fits(self, report: BackupReport) -> bool | None:
        """Return whether a replica has the history of the folder, or None if nothing shows it."""
        assert self.segment is not None
        asked = report.asked or self.segment.end
        mine = self._histories.get(asked)
        is_ours = report.cluster == cluster_of_branch(self.segment.cluster)
        if mine is None or not is_ours or report.slot < asked:
            return None
        if report.history is None or not mine.is_known:  # one side has recorded no history
            return True
        return mine.matches(report.history)

    def _record_history(self, slot: int, history: LogHistory) -> None:
        """Record the history at the folder's end."""
        self.folder.history = self._histories[slot] = history
        if len(self._histories) > REMEMBERED_ENDS:
            del self._histories[min(self._histories)]

    def process_report(self, report: BackupReport, now: float) -> list[BackupEvent]:
        """Process the report of a replica.  Return the new events."""
        if report.leads:
            self._process_leader_report(report, now)
        segment = self.segment
        events = []
        if self.leader is None or segment is None:
            return []
        if report.piece and report.asked in (0, segment.end) and self._fits(report):
            events = self._append_entries(report.piece, segment, report)
        reached = [clock for slot, clock in self._goals if slot <= segment.end]
        segment.until = max([segment.until, *reached])
        self._goals = [goal for goal in self._goals if goal[0] > segment.end]
        return events

    def _append_entries(
        self, piece: LogChunk, segment: Segment, report: BackupReport
    ) -> list[BackupEvent]:
        """Take the entries of a replica that has the history of the folder's end."""
        events = []
        history = self.folder.history.merged_with(report.history or LogHistory())
        self._record_history(segment.end, history)
        if piece.first == segment.end and piece.entries:
            events = self._record_events(piece, segment, report)
            self.folder.append(segment, piece)
            self._lacking_since = None
            newest = map(entry_checksum, reversed(piece.entries[-DEPTH:]))
            history = LogHistory([*newest, *history.checksums][:DEPTH])
        if report.slot == segment.end:
            history = history.merged_with(LogHistory((), report.log_time))
        self._record_history(segment.end, history)
        return events

    def _process_leader_report(self, report: BackupReport, now: float) -> None:
        if (salt := self._index.salt) is not None and salt != report.salt:
            cluster_salt, _, group = salt.partition("/")
            if cluster_salt == report.salt.partition("/")[0]:
                raise BloomishError(
                    f"{self.folder.path} has the backup of {group or 'all groups'}",
                    fix="name another folder",
                )
            raise BloomishError(
                f"{self.folder.path} has the backup of another cluster, and {report.cluster} was "
                "not restored from it, or only with --new-salt",
                fix="name another folder",
            )
        is_first = self.leader is None
        self._index.salt = report.salt
        self.leader = report
        if is_first:
            self._resume_after_last_segment()
        segment = self.segment
        if report.piece is None:
            self.segment = None
            self._goals = []
            self._restarted = max(self._restarted, time.time() - report.uptime)
            return
        if segment is None or cluster_of_branch(segment.cluster) != report.cluster:
            self._begin_new_chain(report)
        elif (fits := self._fits(report)) and report.first <= segment.end:
            self._lacking_since = None
        elif fits is False or self._has_waited(report, segment, now):
            is_fork = fits is False or max(report.goal, report.first) < segment.end
            (self._record_fork if is_fork else self._record_gap)(segment, report)
            self._begin_new_chain(report)
        elif report.goal <= segment.end:
            return  # nothing shows that the folder has the entries of this leader
        self._goals = [goal for goal in self._goals if goal[0] < report.goal]
        self._goals.append((report.goal, report.clock))

    def _has_waited(self, report: BackupReport, segment: Segment, now: float) -> bool:
        """Return whether the folder cannot follow a leader, and has got no entry for too long.

        A leader with a shorter log gets that time, too: it may not know yet that it is deposed.
        """
        if report.slot < segment.end <= max(report.goal, report.first):
            return False  # it is about to show its history
        self._lacking_since = now if self._lacking_since is None else self._lacking_since
        return now - self._lacking_since >= MISSING_ENTRY_TIMEOUT

    def _record_fork(self, segment: Segment, report: BackupReport) -> None:
        self._warn(
            f"the log has gone back, and lacks changes that the backup had by "
            f"{time_text(segment.time)}. The folder keeps them, and a new full copy is taken now"
        )
        self._add_event(BackupEvent("fork", segment.end, 0, segment.time, FORK, ""), segment)

    def _record_gap(self, segment: Segment, report: BackupReport) -> None:
        since = time_text(segment.time)
        self._warn(
            f"no replica has the changes after {since} any more, so the moments from then until "
            "the next full copy cannot be restored"
        )
        text = "without the changes up to the next full copy"
        if report.version != segment.version:
            text += f", among them an upgrade from version {segment.version} to {report.version}"
        self._add_event(BackupEvent("gap", segment.end, 0, segment.time, text, ""), segment)

    def _begin_new_chain(self, report: BackupReport) -> None:
        slot = max(report.slot, report.first)
        branch = self._index.unused_branch(report.cluster)
        self.segment = self.folder.begin_segment(branch, slot, report.version, 0.0)
        self.segment.since = report.clock
        self._histories = {}
        self._record_history(slot, LogHistory())
        self._goals = []
        self._lacking_since = None
        self.save()

    def _record_events(
        self, piece: LogChunk, segment: Segment, report: BackupReport
    ) -> list[BackupEvent]:
        index = self._index
        new = []
        for event in find_log_events(piece, segment, report.epoch, report.setback):
            if event.kind == "upgrade":
                segment.version = event.id
            elif any(
                (known_event.id, known_event.cluster) == (event.id, segment.cluster)
                for known_event in index.events
            ):
                continue  # the log may have a command twice
            new.append(self._add_event(event, segment))
        return new

    def _add_event(self, event: BackupEvent, file: Segment | FullCopy) -> BackupEvent:
        self._index.numbered += 1
        self._index.events.append(replace(event, cluster=file.cluster, number=self._index.numbered))
        return self._index.events[-1]

    def needs_full_copy(self, now: float) -> bool:
        """Return whether a full copy is due, or no copy leads to the newest entries.

        A new version also gets a full copy, because later versions may lack the functions of the
        old version.  A log without a chain gets one after a restart of its leader,
        because its disks may have been put back.
        """
        if self.leader is None:
            return False
        if not self._index.copies or self._is_damaged:
            return True
        copy = self._index.copies[-1]
        segment = self.segment
        if copy.cluster != self.branch or not 0 <= now - copy.time < self._every:
            return True
        if segment is None:
            return copy.time < self._restarted
        if copy.slot > segment.end:
            return False
        return segment not in self._index.segment_chain(copy) or copy.version != segment.version

    @property
    def copy_before_restart(self) -> FullCopy | None:
        """The last full copy, if no entries follow it, and a leader has started since."""
        copies = self._index.copies[-1:] if self.segment is None else ()
        return next((copy for copy in copies if copy.time < self._restarted), None)

    def record_discarded_copy(self, copy: FullCopy, cause: str) -> None:
        """Record that the log has gone back since the last full copy, which no entries follow."""
        self._warn(
            f"the log has gone back, and lacks changes that the backup had by "
            f"{time_text(copy.time)}. The folder keeps them"
        )
        self._add_event(BackupEvent("fork", 0, 0, copy.time, FORK, cause), copy)

    def add(self, copy: FullCopy) -> None:
        """Record a new full copy, whose file is already synced."""
        self.folder.add(copy)
        self._is_damaged = False
        self._restarted = 0.0
        self.save()

    def save(self) -> None:
        """Sync all received entries and copies to disk."""
        if self.leader is not None:
            self.folder.save()
            self._mark_saved()

    def _mark_saved(self) -> None:
        self._unsaved = self.segment.end if self.segment else 0
        if self._index.copies:
            self._moment = self._index.latest_restorable_time(self._index.copies[-1])

    def prune_old_files(self, now: float) -> None:
        """Remove the files that are needed only for moments more than `keep` seconds ago.

        While the newest copy is damaged, the older copies stay.
        """
        if self.leader is not None and not self._is_damaged:
            self.folder.prune_old_files(now - self._keep)
