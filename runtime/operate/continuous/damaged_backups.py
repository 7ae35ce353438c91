"""Finds what a folder can restore, although some of its files are missing, short or damaged.

A tool such as rsync copies a folder file by file, while the follower goes on.  The index of such a
copy may be newer than the other files: then files are short or missing.  Or the index is older:
then pruned files are missing, and the last segment has more entries than the index says.

A file with wrong bytes is another matter.  A restore that needs those bytes is refused.
"""

from collections.abc import Callable
from dataclasses import replace

from bloomish.ir.errors import BloomishError
from bloomish.runtime.node.replica.backup_log_buffer import LogChunk, batch_of_entry
from bloomish.runtime.operate.continuous.backup_folder import (
    COPY,
    BackupDamaged,
    BackupFolder,
    BackupIndex,
    Segment,
)
from bloomish.runtime.operate.continuous.log_entry_parsing import INSTANT, batch_rounds
from bloomish.runtime.operate.continuous.restore_points import RestorePoint, time_text

Tell = Callable[[str], None]


def intact_index(folder: BackupFolder, progress: Tell) -> tuple[BackupIndex, list[BackupDamaged]]:
    """Read all files.  Return an index of the parts that are whole, and the damage."""
    copies = []
    damages = []
    for copy in folder.index.copies:
        progress(f"checking {copy.file}")
        try:
            folder.verified_path(copy)
            copies.append(copy)
        except BackupDamaged as damage:
            damages.append(damage)
    segments, more = _intact_segments(folder, folder.index.segments, progress)
    return replace(folder.index, copies=copies, segments=segments), damages + more


def intact_restore_point(
    folder: BackupFolder, until: float | None, before: int | None, file: str, warn: Tell
) -> RestorePoint:
    """Return a moment as `RestorePoint.choose` does, from a full copy that is whole.

    The newest moment is that of the last complete change.  `warn` is told what is left out.
    """
    moment, damages = _from_intact_copy(folder, until, before, file)
    if until is None and before is None:
        index = moment.folder.index
        segments, more = _intact_segments(
            folder, index.segment_chain(moment.copy), lambda text: None
        )
        index = replace(index, segments=segments)
        moment = RestorePoint(BackupFolder(folder.path, index), moment.copy)
        damages = damages + more
        if (
            last := index.latest_restorable_time(moment.copy)
        ) < folder.index.latest_restorable_time(folder.index.copies[-1]):
            for damage in damages:
                if not damage.is_incomplete:
                    raise BloomishError(
                        damage.problem,
                        fix="put back that file from another copy of the "
                        f"folder, or add `--until {time_text(last, up=last == moment.copy.time)}`",
                    )
        event = folder.index.last_break()
        if (
            event
            and event.kind == "fork"
            and event.slot
            and moment.copy.cluster != folder.index.segments[-1].cluster
        ):
            warn(
                f"the log went back after {time_text(event.time)}, and the folder has no full copy "
                "since then. So the restore has the discarded changes, and lacks the later ones"
            )
    for damage in damages:
        warn(f"{damage.problem}, so the restore does without it")
    return moment


def _from_intact_copy(
    folder: BackupFolder, until: float | None, before: int | None, file: str
) -> tuple[RestorePoint, list[BackupDamaged]]:
    """Return the moment from the latest whole copy that fits, and the damage of later copies."""
    damages: list[BackupDamaged] = []
    while True:
        try:
            moment = RestorePoint.choose(folder, until, before, file)
        except BloomishError:
            if not damages:
                raise
            if unlisted := [name for name in folder.unindexed_files() if name.endswith(COPY)]:
                fix = f", or name {folder.path / unlisted[-1]} as BACKUP: the index lacks it"
                raise BloomishError(f"{damages[0]}{fix}") from None
            raise damages[0] from None
        try:
            folder.verified_path(moment.copy)
            return moment, damages
        except BackupDamaged as damage:
            damages.append(damage)
        copies = [copy for copy in folder.index.copies if copy is not moment.copy]
        folder = BackupFolder(folder.path, replace(folder.index, copies=copies))


def _intact_segments(
    folder: BackupFolder, segments: list[Segment], progress: Tell
) -> tuple[list[Segment], list[BackupDamaged]]:
    """Return each segment up to its last whole piece, and the damage."""
    found = []
    damages = []
    for segment in segments:
        progress(f"checking {segment.file}")
        intact, damage = _intact_segment(folder, segment)
        if damage:
            damages.append(damage)
        elif segment is folder.index.segments[-1] and (path := folder.path / segment.file).exists():
            longer, _ = _intact_segment(folder, replace(segment, size=path.stat().st_size))
            intact = replace(longer, until=segment.until)
        found.append(intact)
    return found, damages


def _intact_segment(folder: BackupFolder, segment: Segment) -> tuple[Segment, BackupDamaged | None]:
    intact = replace(segment, end=segment.first, size=0, until=0.0)
    last = None
    try:
        for last, size in folder.pieces_with_ends(segment):
            intact.end = last.end_slot
            intact.size = size
    except BackupDamaged as damage:
        # A call is stamped before it enters the log, so all calls that were acknowledged before
        # that stamp are in earlier slots.
        intact.until = min(_last_timestamp(last) - INSTANT, segment.until) if last else 0.0
        return intact, damage
    return segment, None


def _last_timestamp(piece: LogChunk) -> float:
    rounds = (
        commands for entry in piece.entries for _, commands in batch_rounds(batch_of_entry(entry))
    )
    return max((command.clock for commands in rounds for command in commands), default=0.0)
