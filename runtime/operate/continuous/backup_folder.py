"""The folder of a continuous backup.

- `000001.backup` is a *full copy*: a file as `bloomish backup` writes it.
- `000002.changes` is a *segment*: consecutive entries of the log, in pieces with a checksum each.
- `index.json` lists these files with their sizes.  It is replaced only after they are synced.  So
  a crash leaves bytes that the index does not list.

The index names each file before it is written, and until it is deleted.  No other file is ever
deleted, whatever its name.

The segments that continue a copy without a gap are its *chain*.

The `cluster` of a file names one history of a cluster's log.  If the follower cannot go on where it
has ended, it begins a *branch* with a new name.  So no chain has files of two histories.
"""

import errno
import fcntl
import json
import os
import re
import shutil
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path
from secrets import token_hex
from struct import Struct
from typing import Literal
from zlib import crc32

import msgpack

from bloomish.ir.errors import BloomishError
from bloomish.runtime.node.replica.backup_log_buffer import LogChunk
from bloomish.runtime.node.replica.log_history import LogHistory
from bloomish.runtime.store.online_copy import PIECE, sync_file
from bloomish.runtime.store.private_files import create_private_file, sync_folder

INDEX = "index.json"
FORMAT = 1
COPY = "backup"
SEGMENT = "changes"
_NUMBERED = re.compile(rf"0\d{{5}}\.({COPY}|{SEGMENT})")
RESTORED = "restored"
"""The id of a fork between two full copies that a restore of some groups explains."""
FULL_DISK = (errno.ENOSPC, errno.EDQUOT)
_HEADER = Struct("<II")
"""Each piece begins with its size and its checksum."""
_BRANCH = re.compile(r"^branch \d+ of ")


def cluster_of_branch(name: str) -> str:
    """Return the name that the replicas have for the `cluster` of a file or an event."""
    return _BRANCH.sub("", name)


class BackupDamaged(BloomishError):
    """A file of the folder is missing, or does not match the index."""

    def __init__(self, path: Path, what: str, fix: str = "", size: int = 0) -> None:
        self.problem = f"{path} {what}"
        self.is_incomplete = not path.is_file() or path.stat().st_size < size
        """Whether the file is missing, or is shorter than the `size` that the index lists."""
        super().__init__(
            f"{self.problem}\n  help: put back that file from another copy of the folder{fix}"
        )


@dataclass
class FullCopy:
    """A full copy, which has all rounds before the round `rank` of its `slot`."""

    file: str
    size: int
    checksum: int
    cluster: str
    time: float
    """When the copy was taken."""
    agreed: float
    """The agreed time in the copy."""
    version: str
    slot: int
    """The copy's slot, or 0 if no log entries can follow it, as for all groups of a service."""
    rank: int


@dataclass
class Segment:
    """The entries from the slot `first` up to `end`."""

    file: str
    cluster: str
    first: int
    end: int
    version: str
    """The version of the program at its end."""
    until: float = 0.0
    """All calls that were acknowledged before this time are in the slots before `end`."""
    size: int = 0
    since: float = 0.0
    """When the follower began this segment.  If the segment continues others, when it began the
    first of them.
    """

    @property
    def time(self) -> float:
        """A time at which the leader had not yet applied the slot `end`."""
        return max(self.since, self.until)


@dataclass
class BackupEvent:
    """An operator's action, or the end of a branch, at round number `rank` of `slot`.

    A fork after a full copy that no entries follow has the slot 0, and the time of that copy.
    """

    kind: Literal["edit", "upgrade", "reset-time", "gap", "fork"]
    slot: int
    rank: int
    time: float
    """A moment just before the event.  After a `reset-time`, this is the agreed time."""
    text: str
    id: str
    """The id of an edit's call, the version that an upgrade begins, or `RESTORED`."""
    cluster: str = ""
    number: int = 0


@dataclass
class BackupIndex:
    """The contents of a backup folder.  Each list is in the order of creation."""

    reader: str = field(default_factory=lambda: token_hex(8))
    """The name under which replicas keep entries for this folder."""
    salt: str | None = None
    """The cluster's salt, which a restore keeps."""
    files: int = 0
    numbered: int = 0
    """`files` and `numbered` count all files and all events that were ever added."""
    copies: list[FullCopy] = field(default_factory=list)
    segments: list[Segment] = field(default_factory=list)
    events: list[BackupEvent] = field(default_factory=list)

    def all_files(self) -> list[FullCopy | Segment]:
        """Return all files."""
        return [*self.copies, *self.segments]

    def unused_branch(self, cluster: str) -> str:
        """Return a name for a history of a cluster that no file has yet."""
        is_used = any(cluster_of_branch(entry.cluster) == cluster for entry in self.all_files())
        return f"branch {self.files + 1} of {cluster}" if is_used else cluster

    def last_break(self) -> BackupEvent | None:
        """Return the fork or the gap after which the last segment's branch has begun, if any."""
        if self.copies and not self.copies[-1].slot:
            forks = (event for event in reversed(self.events) if not event.slot)
            own = (event for event in forks if event.cluster == self.copies[-1].cluster)
            return next((event for event in own if event.id != RESTORED), None)
        branches = [*dict.fromkeys(segment.cluster for segment in self.segments)]
        if len(branches) < 2 or len({*map(cluster_of_branch, branches[-2:])}) > 1:
            return None
        breaks = (event for event in self.events if event.kind in ("fork", "gap"))
        return next((event for event in breaks if event.cluster == branches[-2]), None)

    def has_fork_of(self, branch: str) -> bool:
        """Return whether the folder has a fork of the cluster that a branch belongs to."""
        forked = (event.cluster for event in self.events if event.kind == "fork")
        return cluster_of_branch(branch) in map(cluster_of_branch, forked)

    def segment_chain(self, copy: FullCopy) -> list[Segment]:
        """Return the segments that continue a copy."""
        found = []
        slot = copy.slot
        for segment in self.segments:
            if segment.cluster == copy.cluster and segment.first <= slot <= segment.end:
                found.append(segment)
                slot = segment.end
        return found

    def latest_restorable_time(self, copy: FullCopy) -> float:
        """Return the latest moment that can be restored from a copy and its chain."""
        return max([copy.time, *(segment.until for segment in self.segment_chain(copy))])

    def can_restore_before(self, copy: FullCopy, event: BackupEvent) -> bool:
        """Return whether a copy and its chain can restore the state just before an event."""
        if not event.slot:
            return (copy.cluster, copy.time) == (event.cluster, event.time)
        return (
            copy.cluster == event.cluster
            and (copy.slot, copy.rank) <= (event.slot, event.rank)
            and any(
                (segment.end, 0) >= (event.slot, event.rank) for segment in self.segment_chain(copy)
            )
        )


class BackupFolder:
    """The files of a continuous backup.  The methods raise BloomishError or OSError."""

    def __init__(self, path: Path, index: BackupIndex, disposable: Iterable[str] = ()) -> None:
        self.path = path
        self.index = index
        self.history = LogHistory()
        """The history at the end of the last segment.  An index may have recorded none."""
        self._disposable = set(disposable)
        """The follower's files that no restore needs, because they are unfinished or pruned."""
        self._saved = ""
        self._unsynced: set[str] = set()

    # -- reading

    @staticmethod
    def read(path: Path) -> BackupFolder:
        """Return a folder as it is now.  A follower may go on writing to it."""
        alone = (
            f". Without it, each file *.{COPY} can still be restored alone: `bloomish restore "
            "BACKUP --data 'DIR/{node}'`. If `backup --follow` has never written to this folder, "
            "name another one"
        )
        try:
            whole = json.loads((path / INDEX).read_bytes())
            format_ = whole["format"]
            content = whole["content"]
            disposable = whole.get("disposable", _with_checksum([]))
            history = whole.get("history", _with_checksum([]))
            is_whole = all(
                part["checksum"] == _with_checksum(part["content"])["checksum"]
                for part in (whole, disposable, history)
            )
        except FileNotFoundError:
            raise BackupDamaged(path / INDEX, "is missing", alone) from None
        except ValueError, KeyError, TypeError:
            is_whole = False
        if not is_whole:
            raise BackupDamaged(path / INDEX, "is damaged", alone)
        if format_ != FORMAT:
            raise BloomishError(
                f"{path} was written by a later release of bloomish", fix="install that release"
            )
        for name, kind in (("copies", FullCopy), ("segments", Segment), ("events", BackupEvent)):
            content[name] = [kind(**fields) for fields in content[name]]
        folder = BackupFolder(path, BackupIndex(**content), disposable["content"])
        folder.history = LogHistory(*history["content"])
        return folder

    def require_file(self, entry: FullCopy | Segment, fix: str = "") -> Path:
        """Return the path of a file that is not missing, and is long enough."""
        path = self.path / entry.file
        if not path.is_file():
            raise BackupDamaged(path, "is missing", fix)
        if (size := path.stat().st_size) < entry.size:
            raise BackupDamaged(
                path, f"is damaged: it has {size:,} of {entry.size:,} bytes", fix, entry.size
            )
        return path

    def verified_path(self, copy: FullCopy) -> Path:
        """Return the path of a full copy, after checking that the file is unchanged."""
        fix = ""
        if earlier := [older for older in self.index.copies if older.file < copy.file]:
            fix = f", or begin at the copy before: name {self.path / earlier[-1].file} as BACKUP"
        if file_checksum(path := self.require_file(copy, fix)) != copy.checksum:
            raise BackupDamaged(path, "is damaged: it does not match its checksum", fix)
        return path

    def read_pieces(self, segment: Segment) -> Iterator[LogChunk]:
        """Yield the pieces of a segment, up to the first one that is damaged."""
        return (piece for piece, _ in self.pieces_with_ends(segment))

    def pieces_with_ends(self, segment: Segment) -> Iterator[tuple[LogChunk, int]]:
        """Yield each piece with the position in the file at which the piece ends."""
        path = self.path / segment.file
        slot = segment.first
        fix = ", or choose an earlier moment"
        if not segment.size:
            return
        if not path.is_file():
            raise BackupDamaged(path, "is missing", fix)
        with path.open("rb") as file:
            while (start := file.tell()) < segment.size:
                size, checksum = _HEADER.unpack(file.read(_HEADER.size).ljust(_HEADER.size))
                data = file.read(min(size, segment.size))
                is_whole = 0 < size == len(data) and crc32(data) == checksum
                piece = LogChunk(*msgpack.unpackb(data, use_list=False)) if is_whole else None
                if piece is None or piece.first != slot:
                    raise BackupDamaged(path, f"is damaged after byte {start:,}", fix, segment.size)
                slot = piece.end_slot
                yield piece, file.tell()
        if slot != segment.end:
            raise BackupDamaged(path, "is damaged: it has other entries than were written", fix)

    def unindexed_files(self) -> list[str]:
        """Return the files that are named like the follower's, and that the index does not know."""
        known = self._disposable.union(entry.file for entry in self.index.all_files())
        names = (path.name for path in self.path.iterdir() if path.name not in known)
        return sorted(filter(_NUMBERED.fullmatch, names))

    # -- writing

    @staticmethod
    @contextmanager
    def lock(path: Path) -> Iterator[BackupFolder]:
        """Lock a folder for this process.  A folder that has an index is not changed yet."""
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        lock = os.open(path, os.O_RDONLY)
        try:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise BloomishError(
                    f"another `bloomish backup --follow` writes to {path}",
                    fix="stop it, or name another folder",
                ) from None
            folder = BackupFolder(path, BackupIndex())
            if (path / INDEX).exists() or folder.unindexed_files():
                folder = BackupFolder.read(path)
            else:
                folder.save()
                sync_folder(path.absolute().parent)
            yield folder
        finally:
            os.close(lock)

    def reserve_file_name(self, kind: str) -> Path:
        """Return a name that no file has had, once the index on the disk has that name."""
        while True:
            self.index.files += 1
            if not os.path.lexists(path := self.path / f"{self.index.files:06}.{kind}"):
                break
        self._disposable.add(path.name)
        self.save()
        return path

    def add(self, entry: FullCopy | Segment) -> None:
        """Make a file from `reserve_file_name` a part of the backup."""
        self._disposable.discard(entry.file)
        if isinstance(entry, FullCopy):
            self.index.copies.append(entry)
        else:
            self.index.segments.append(entry)

    def begin_segment(self, cluster: str, slot: int, version: str, until: float) -> Segment:
        """Add an empty segment."""
        create_private_file(path := self.reserve_file_name(SEGMENT))
        self.add(Segment(path.name, cluster, slot, slot, version, until))
        self._unsynced.add(path.name)
        return self.index.segments[-1]

    def append(self, segment: Segment, piece: LogChunk) -> None:
        """Add the next entries to a segment.  The entries count only after `save`."""
        assert piece.first == segment.end
        data = msgpack.packb(tuple(piece))
        with (self.path / segment.file).open("r+b") as file:
            file.seek(segment.size)
            file.writelines((_HEADER.pack(len(data), crc32(data)), data))
        segment.end = piece.end_slot
        segment.size = segment.size + _HEADER.size + len(data)
        self._unsynced.add(segment.file)

    def save(self) -> None:
        """Sync the new entries, and then the index."""
        whole = {"format": FORMAT, **_with_checksum(asdict(self.index))}
        if self._disposable:  # beside the content, with a checksum of its own
            whole["disposable"] = _with_checksum(sorted(self._disposable))
        if self.history.is_known:
            whole["history"] = _with_checksum(self.history)
        content = json.dumps(whole)
        if content == self._saved:
            return
        while self._unsynced:
            sync_file(self.path / self._unsynced.pop())
        create_private_file(draft := self.path / f".{INDEX}")
        draft.write_text(f"{content}\n")
        sync_file(draft)
        draft.replace(self.path / INDEX)
        sync_folder(self.path)
        self._saved = content

    def prune_old_files(self, oldest: float) -> None:
        """Remove the files that no restore to `oldest` or later needs.  The newest copy stays."""
        index = self.index
        gone = list[FullCopy | Segment]()
        while len(index.copies) > 1 and index.copies[1].time <= oldest:
            gone.append(index.copies.pop(0))
        if not gone:
            return
        begin = index.copies[0]
        first = min([begin.file, *(segment.file for segment in index.segment_chain(begin))])
        while len(index.segments) > 1 and index.segments[0].file < first:
            gone.append(index.segments.pop(0))
        clusters = {segment.cluster for segment in index.segments}
        index.events = [
            event
            for event in index.events
            if (event.cluster in clusters if event.slot else event.time >= begin.time)
            and (event.cluster != begin.cluster or event.slot >= begin.slot)
        ]
        self._unsynced.difference_update(entry.file for entry in gone)
        self.discard_stray_files([entry.file for entry in gone])

    def discard_stray_files(self, names: Sequence[str]) -> None:
        """Delete files of the follower that are no part of the backup."""
        self._disposable.update(names)
        try:
            self.save()
        except OSError as fault:
            # On a full disk, the new index fits only after the files are gone.
            if fault.errno not in FULL_DISK:
                raise
        for name in names:
            (self.path / name).unlink(missing_ok=True)
            for draft in self.path.glob(f".{name}.*/"):  # `take_backup` works in such a folder
                shutil.rmtree(draft)
        sync_folder(self.path)
        self._disposable.difference_update(names)
        self.save()

    def discard_leftovers(self) -> None:
        """Delete the files that a crash has left unfinished or half pruned."""
        if self._disposable:
            self.discard_stray_files([*self._disposable])


def require_unreserved_file_name(path: Path) -> None:
    """Raise BloomishError if a follower may write or delete the file of this name."""
    if _NUMBERED.fullmatch(path.name) and path.with_name(INDEX).exists():
        raise BloomishError(
            f"{path} is a name that `bloomish backup --follow` uses in this folder",
            fix="choose another name",
        )


def _with_checksum(content: object) -> dict[str, object]:
    return {"checksum": crc32(json.dumps(content).encode()), "content": content}


def file_checksum(path: Path) -> int:
    """Return the checksum of a whole file."""
    checksum = 0
    with path.open("rb") as file:
        while data := file.read(PIECE):
            checksum = crc32(data, checksum)
    return checksum
