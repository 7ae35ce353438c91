"""At each beat, the leader looks for the rows of timers and tasks that are due in the base.

Other modules start an attempt at such a row, and end it. A row that stays due is tried again, with
growing pauses.
"""

from bloomish import (
    Any, Key, Program, _, const, count, here, index, min_, notin, now, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.local_runs import LocalRuns
from bloomish.programs.serving.names import known_as

key, name, number, pause, rank, row, scan, since, until = variables(
    "key name number pause rank row scan since until"
)

AT_ONCE = 1000
"""At most this many rows of one timer or task may have an attempt under way."""
FIRST_PAUSE, LONG_PAUSE = 0.2, 30.0
"""The pause between two attempts begins at `FIRST_PAUSE` seconds, and doubles until it has reached
`LONG_PAUSE`.
"""


class Scans(Program):
    # --- provides

    finished_scan = scratch(operation=str)  # an operation whose due rows are all in `due_row` now
    startable_row = scratch(operation=str, row=Any)  # a due row that is neither running nor paused

    # --- accepts

    # The local run that finds the due rows of an operation.
    schedule = const(scan=Key(str), operation=str)
    # A row that a scan of this tick finds.
    due_row = known_as("due", scratch(operation=str, row=Any))
    # An attempt that begins; `key` is the id of its call.
    new_attempt = scratch(operation=str, row=Any, key=str)
    open_attempt = table(operation=Key(str), row=Key(Any), key=str)  # an attempt that is under way
    # An attempt that ends in this tick; its row then pauses.
    ended_attempt = scratch(operation=str, row=Any)
    last_error = table(task=Key(str), error=str)    # the error of a task's last failed attempt


class ScanRules(Clocks, LocalRuns, Scans, LogPort):
    running_scan = scratch(scan=str, operation=str)     # a scan that runs in this tick
    # A row that is still due after `count` attempts. The next attempt may begin at `until`.
    row_pause = table(operation=Key(str), row=Key(Any), count=int, pause=float, until=float)
    paused_row = scratch(operation=str, row=Any)        # a due row whose pause has not ended
    eligible_row = scratch(rank=int, operation=str, row=Any)    # a due row that is not paused

    running_scan(scan, name) <+ (
        LogPort.beat(_) & LogPort.leader(here) & LogPort.serving_epoch(_)
        & Clocks.trusted_clock(_, until) & (now() <= until) & Scans.schedule(scan, name)
    )
    LocalRuns.local_run(scan, scan, ()) <= running_scan(scan, _)
    Scans.finished_scan(name) <= running_scan(scan, name) & LocalRuns.local.success(scan)

    paused_row(name, row) <= (  # the last condition ends the pause if the clock was set back
        Scans.due_row(name, row) & row_pause(name, row, _, pause, until) & (until > now())
        & (until <= now() + pause)
    )
    eligible_row(index(row, per=name), name, row) <= (
        Scans.due_row(name, row) & notin(paused_row(name, row))
    )
    Scans.startable_row(name, row) <= (
        eligible_row(rank, name, row) & (rank < AT_ONCE) & notin(Scans.open_attempt(name, row, _))
    )
    Scans.open_attempt(name, row, key) <+ (
        Scans.new_attempt(name, row, key) & notin(Scans.ended_attempt(name, row))
    )
    Scans.open_attempt(name, row, key) <- (
        Scans.ended_attempt(name, row) & Scans.open_attempt(name, row, key)
    )

    # --- pauses

    row_pause(name, row, 1, FIRST_PAUSE, now() + FIRST_PAUSE) <+- (
        Scans.ended_attempt(name, row) & notin(row_pause(name, row, _, _, _))
    )
    row_pause(name, row, number + 1, 2 * pause, now() + 2 * pause) <+- (
        Scans.ended_attempt(name, row) & row_pause(name, row, number, pause, _)
        & (pause < LONG_PAUSE)
    )
    row_pause(name, row, number + 1, pause, now() + pause) <+- (
        Scans.ended_attempt(name, row) & row_pause(name, row, number, pause, _)
        & (pause >= LONG_PAUSE)
    )
    row_pause(name, row, number, pause, until) <- (
        Scans.finished_scan(name) & row_pause(name, row, number, pause, until)
        & notin(Scans.due_row(name, row))
    )
    row_pause(name, row, number, pause, until) <- (
        row_pause(name, row, number, pause, until) & notin(LogPort.leader(here))
    )

    # --- what `status` shows

    # A row whose first attempt has ended, perhaps with success. Only the next scan can tell.
    unchecked_row = table(operation=str, row=Any)
    due_time = table(operation=Key(str), row=Key(Any), time=float)  # since when a row is due
    # How many rows of a timer or task are due, and the oldest one with its time.
    due_backlog = scratch(operation=Key(str), rows=int, oldest=(float, Any))

    unchecked_row(name, row) <+ (
        Scans.ended_attempt(name, row) & notin(row_pause(name, row, _, _, _))
    )
    unchecked_row(name, row) <- Scans.finished_scan(name) & unchecked_row(name, row)
    due_time(name, row, now()) <+ Scans.due_row(name, row) & notin(due_time(name, row, _))
    due_time(name, row, since) <- (
        Scans.finished_scan(name) & due_time(name, row, since) & notin(Scans.due_row(name, row))
    )
    due_time(name, row, since) <- due_time(name, row, since) & notin(LogPort.leader(here))
    due_backlog(name, count(), min_((since, row))) <= due_time(name, row, since)
