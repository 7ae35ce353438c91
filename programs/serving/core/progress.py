"""Tracks how many free calls of each sender are in the log. A *sender* is a replica with one disk.

A sender numbers the calls that it answers early. Such a call is *final* once the base has counted
its number. A service without free calls needs this module, too, because a token may come from an
earlier version that had free calls.

At each start, a sender skips some numbers. If its disk is an older copy, it may already have given
these numbers to calls that are now lost. A token that names a skipped number is never satisfied.
"""

from bloomish import Address, Key, Max, Program, _, notin, scratch, table, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.names import known_as

last, me, number, sequence = variables("last me number sequence")


class Progress(Program):
    # --- provides

    own_progress = scratch(sequence=int, number=int)    # `sender_progress` of this sender, or zeros
    # This sender has answered free calls that are not final yet.
    own_backlog = known_as("ahead", scratch(yes=bool))

    # --- accepts

    # The base has the bundles of a sender up to `sequence`, and its calls up to `admitted`.
    sender_progress = known_as("senders", table(
        sender=Key(Address), sequence=Max(int), admitted=Max(int), durable=True
    ))
    last_free_call = scratch(number=Max(int))  # the number of this sender's last free call, or 0
    # At a start, a sender has skipped the numbers above `after`, up to `last`.
    own_skipped_span = table(sender=Key(Address), after=Key(int), last=Max(int), durable=True)
    # According to the log, this sender has skipped the numbers above `after`, up to `last`.
    skipped_span = table(sender=Key(Address), after=Key(int), last=Max(int), durable=True)


class ProgressRules(Progress, LogPort):
    BASE = (Progress.sender_progress, Progress.skipped_span)

    Progress.own_progress(sequence, number) <= (
        LogPort.sender(me) & Progress.sender_progress(me, sequence, number)
    )
    Progress.own_progress(0, 0) <= LogPort.sender(me) & notin(Progress.sender_progress(me, _, _))
    Progress.last_free_call(number) <= Progress.own_progress(_, number)
    Progress.own_backlog(True) <= (
        Progress.last_free_call(last) & Progress.own_progress(_, number) & (last > number)
    )
