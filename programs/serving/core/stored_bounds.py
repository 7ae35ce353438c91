"""Lets the bound of a stale table survive a restart, if the service asks for that.

The replica stores the time as of which it is current, and so trusts the wall clock while it is
down. That time reaches the disk no earlier than the rows for which it vouches. It is void if the
clock has gone back, or if the store is a copy or a restored backup.
"""

from bloomish import (
    Address, Key, Program, _, const, input, notin, now, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.stale_reads import MARGIN, StaleReads

me, name, origin, seconds, time = variables("me name origin seconds time")

NOTE_SECONDS = 10.0
"""The replica stores its clock this often, or ten times within the shortest bound."""


class StoredBounds(Program):
    # --- accepts

    # An operation whose stale tables all have a bound that survives a restart.
    surviving_operation = const(name=str)
    # At each start: a text that differs between a data folder and any copy of it.
    folder_origin = input(origin=str)


class StoredBoundRules(StaleReads, StoredBounds, LogPort):
    own_origin = table(origin=str)      # the `folder_origin` of this start, from the second tick on
    # The last `current_time`, and the sender and the folder for which it holds.
    stored_time = table(one=Key(int), sender=Address, origin=str, time=float, durable=True)

    own_origin(origin) <+ StoredBounds.folder_origin(origin)
    stored_time(0, me, origin, time) <+- (
        StaleReads.current_time(_, time) & LogPort.sender(me) & own_origin(origin)
        & notin(stored_time(0, me, origin, time)) & notin(StaleReads.backward_step(_))
    )
    StaleReads.current_operation(name) <= (
        StaleReads.tested_operation(name, seconds) & StoredBounds.surviving_operation(name)
        & stored_time(_, me, origin, time) & LogPort.sender(me) & own_origin(origin)
        & notin(StaleReads.backward_step(_)) & (now() - time < seconds - MARGIN)
    )

    # --- the clock goes back. While the process runs, the runtime notices that. At a start, the
    # --- replica compares the clock with the last times that it has stored

    stored_clock = table(one=Key(int), time=float, durable=True)    # a recent reading of the clock
    recent_clock = scratch(yes=bool)        # at a beat: `stored_clock` needs no new reading yet
    clock_setback = scratch(yes=bool)       # the clock has gone back, so `stored_time` is void

    recent_clock(True) <= (
        LogPort.beat(_) & stored_clock(_, time) & StaleReads.shortest_bound(seconds)
        & (time <= now()) & (now() - time < NOTE_SECONDS) & (now() - time < seconds / 10)
    )
    stored_clock(0, now()) <+- LogPort.beat(_) & stored_time(_, _, _, _) & notin(recent_clock(_))

    clock_setback(True) <= StaleReads.backward_step(_)
    clock_setback(True) <= StoredBounds.folder_origin(_) & stored_clock(_, time) & (now() < time)
    clock_setback(True) <= StoredBounds.folder_origin(_) & stored_time(time=time) & (now() < time)
    stored_time(0, me, origin, time) <- clock_setback(_) & stored_time(0, me, origin, time)
