"""Closes a group to new calls, so that its locks are released and no new ones are taken.

- Before an upgrade, a group turns away new commits. The version changes only after a command has
  found no lock. So a commit's writes are always applied by the version that computed them.
- For a backup, a group turns away all calls for some seconds. If all groups do so at once, and none
  has a lock, then no commit is under way, and their stores show one moment.

Both kinds of closing end with their epoch, at the latest. Queries of a single key are still
answered.
"""

from bloomish import (
    Key, Max, Program, _, as_record, here, input, notin, now, scratch, table, variables,
    when,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.draining import Draining
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.partitions.contacts import Contacts
from bloomish.programs.serving.partitions.locks import Locks
from bloomish.programs.serving.partitions.records import CLOSE, Closing
from bloomish.programs.serving.records import Command

closing, command, epoch, id_, last, me, name, offset, seconds, time, until = variables(
    "closing command epoch id_ last me name offset seconds time until"
)

UPGRADE, NEVER = "", 1e18
"""The name and the end time of the closing for an upgrade."""


class Closings(Program):
    # --- accepts

    # An operator closes the group for some seconds. A request with the same name and 0 seconds
    # reopens it.
    pause_request = known_as("pause", input(request=str, name=str, seconds=float))
    # Set at a beat of the leader if the closing must wait for other groups.
    postponed_closing = scratch(yes=bool)


class ClosingRules(Catalog, Clocks, Closings, Contacts, Draining, Locks, Rounds, LogPort):
    # --- in the base

    # The group is closed under this name, until this time of the log or the end of this epoch.
    stored_closing = known_as("closings", table(
        name=Key(str), epoch=int, until=float, durable=True
    ))
    # In this epoch, the group was closed for an upgrade and had no lock.
    emptied_epoch = known_as("emptied", table(epoch=Max(int), durable=True))
    new_closing = scratch(closing=Closing)  # a closing that a command of this round orders
    valid_closing = scratch(name=str)       # the closings that are in force in this round

    BASE = (stored_closing, emptied_epoch)

    new_closing(closing) <= (
        Rounds.round_command(command, _) & (command.kind == CLOSE)
        & (closing == as_record(command.body, Closing)) & Rounds.round_epoch(closing.epoch)
    )
    stored_closing(closing.name, closing.epoch, closing.until) <+- new_closing(closing)
    emptied_epoch(closing.epoch) <+ (
        new_closing(closing) & (closing.name == UPGRADE) & notin(Locks.key_lock(_, _))
    )
    valid_closing(name) <= (
        Rounds.round_time(time) & stored_closing(name, epoch, until) & Rounds.round_epoch(epoch)
        & (time < until)
    )
    stored_closing(name, epoch, until) <- (
        stored_closing(name, epoch, until) & LogPort.round_entry(_, _, _, _, _)
        & Rounds.round_end(_) & notin(valid_closing(name))
    )

    Locks.contention(True) <= stored_closing(_, _, _)
    Locks.rejected_call(id_, "a backup is being made") <= (
        valid_closing(name) & (name != UPGRADE) & Locks.claiming_call(id=id_)
        & notin(Locks.resumed_call(_, id_))
    )
    # A commit from the queues would only be turned away by its next group. Meanwhile it would hold
    # its locks, so each waiting commit would lengthen the pause by a round trip.
    Locks.rejected_call(id_, "a backup is being made") <= (
        valid_closing(name) & (name != UPGRADE) & Locks.group_span(id_, _, last)
        & notin(Contacts.own_group(last))
    )
    Locks.rejected_call(id_, "a group of its keys is about to be upgraded") <= (
        valid_closing(UPGRADE) & Locks.commit_call(id_) & notin(Locks.resumed_call(_, id_))
    )

    # --- into the log

    wanted_closing = scratch(closing=Closing)       # a closing that this replica submits to the log

    LogPort.new_command(Command(CLOSE, name, me, 0.0, closing)) <= (
        wanted_closing(closing) & Catalog.version(name) & LogPort.sender(me)
    )
    wanted_closing(Closing(name, epoch, until)) <= (
        Closings.pause_request(_, name, seconds) & (name != UPGRADE)
        & Clocks.clock_correction(offset) & Rounds.round_epoch(epoch)
        & (until == when(seconds > 0.0, now() + offset + seconds, 0.0))
    )

    # --- an upgrade closes the group only when all members want the new version

    wanted_closing(Closing(UPGRADE, epoch, NEVER)) <= (
        LogPort.beat(_) & LogPort.leader(here) & Draining.wanted_version(_)
        & notin(LogPort.dissenter(_)) & Rounds.round_epoch(epoch) & notin(emptied_epoch(epoch))
        & Clocks.majority_contact(_) & notin(Draining.undrained_member(_))
        & notin(Closings.postponed_closing(_))
    )
    Draining.unready_member(here) <= Rounds.round_epoch(epoch) & notin(emptied_epoch(epoch))
    Draining.reopen_request(here, epoch) <~ (
        LogPort.beat(_) & LogPort.leader(here) & LogPort.dissenter(_) & Rounds.round_epoch(epoch)
        & stored_closing(UPGRADE, epoch, _)
    )
    Draining.reopen_request(here, epoch) <~ (
        Closings.postponed_closing(_) & Rounds.round_epoch(epoch)
        & stored_closing(UPGRADE, epoch, _)
    )
