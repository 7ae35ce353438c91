"""Finds the rounds, and the actions of operators, in the entries of a service's log."""

from collections.abc import Iterator
from typing import Any

from bloomish.programs.serving.records import (
    CALL,
    EDIT,
    SET_BACK,
    WRITE,
    Call,
    Command,
    DatedEdit,
    Edit,
    Note,
    Ordered,
    Setback,
)
from bloomish.runtime.node.replica.backup_log_buffer import LogChunk, batch_of_entry
from bloomish.runtime.operate.continuous.backup_folder import BackupEvent, Segment

_SIGNS = (EDIT.encode(), SET_BACK.encode())
"""An entry that contains neither of these byte strings has no command of an operator."""
INSTANT = 0.001
"""The time of an edit's event is this many seconds before the timestamp of its command."""


def batch_rounds(batch: Any) -> Iterator[tuple[int, list[Command]]]:
    """Yield the rank of each round of a batch, with its commands."""
    size, rounds = batch
    if size:
        for rank, entries in rounds:
            yield rank, [Command._make(command) for *_, command in entries]


def new_epoch_version(batch: Any) -> str | None:
    """If a log entry starts a new epoch, return the program version of that epoch."""
    size, content = batch
    begins = not size and content and not isinstance(content[0], str)
    return str(content[1]) if begins else None


def find_log_events(
    piece: LogChunk, segment: Segment, epoch: int, setback: float
) -> Iterator[BackupEvent]:
    """Yield the edits, upgrades and other events in `piece`, the next entries of `segment`.

    No epoch begins after the slot `epoch`, so most entries need not be unpacked.
    """
    version = segment.version
    time = segment.time
    for slot, entry in enumerate(piece.entries, piece.first):
        if slot >= epoch and not any(sign in entry for sign in _SIGNS):
            continue
        batch = batch_of_entry(entry)
        if (new := new_epoch_version(batch) or version) != version:
            yield BackupEvent("upgrade", slot, 0, time, f"from version {version} to {new}", new)
            version = new
        for rank, commands in batch_rounds(batch):
            for command in commands:
                time = max(time, command.clock - setback)
                yield from _command_event(command, slot, rank, setback)


def _command_event(command: Command, slot: int, rank: int, setback: float) -> Iterator[BackupEvent]:
    if command.kind == SET_BACK:
        seconds = Setback(*command.body).seconds
        text = "the agreed time goes back to this moment"
        yield BackupEvent("reset-time", slot, rank, command.clock - seconds, text, repr(seconds))
    elif command.kind == CALL and (call := Call(*Ordered(*command.body).call)).operation == EDIT:
        edit = Edit(*DatedEdit(*call.arguments).edit)
        if edit.kind == WRITE:
            user, host, summary, text = Note(*edit.note)
            text = f"{user}@{host}: {summary}" + f": {text}" * bool(text)
            yield BackupEvent("edit", slot, rank, command.clock - setback - INSTANT, text, call.id)
