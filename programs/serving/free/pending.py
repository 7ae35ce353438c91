"""Keeps the free calls that this replica has answered, until the base has them.

After a start, their numbers go on from the time in microseconds. So a replica with an older copy of
its disk uses no number twice, and the log takes its new calls.
"""

from bloomish import (
    Address, Any, Key, Max, Program, _, count, each, notin, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import Pending

call, id_, last, me, name, number, saw, sender, size_, write, writes = variables(
    "call id_ last me name number saw sender size_ write writes"
)


class PendingCalls(Program):
    # --- provides

    # A stored call that the base lacks, and can still get.
    pending_call = scratch(number=int, id=str, saw=int, size=int, call=Pending)
    # A `Write` of a pending call. The view is the base with these, applied in their order.
    pending_write = known_as("unlogged", scratch(number=int, write=Any))
    pending_count = scratch(calls=int)      # how many calls are stored
    used_number = table(number=Max(int))    # the next call gets a greater number
    expulsion = scratch(yes=bool)           # the epoch has other members than this replica

    # --- accepts

    # A call that a sender has answered early, when it had applied the log up to `saw`.
    stored_call = known_as("pending", table(
        sender=Key(Address), number=Key(int), id=str, version=str, saw=int, size=int, call=Pending,
        durable=True,
    ))
    # The number of the last call that a sender has answered early.
    last_number = known_as("numbers", table(sender=Key(Address), last=Max(int), durable=True))


class PendingCallRules(Answers, Catalog, PendingCalls, Progress, LogPort):
    Progress.last_free_call(number) <= LogPort.sender(me) & PendingCalls.last_number(me, number)
    PendingCalls.used_number(number) <= Progress.last_free_call(number)
    PendingCalls.used_number(number) <= LogPort.start_time(number, False)

    # --- a call is pending until the base has it, or a copy that another replica has answered. The
    # --- calls of another disk, of another version or of a removed replica are lost

    PendingCalls.expulsion(True) <= LogPort.configuration(_) & notin(LogPort.voting_epoch(_))
    PendingCalls.pending_call(number, id_, saw, size_, call) <= (
        PendingCalls.stored_call(me, number, id_, name, saw, size_, call) & LogPort.sender(me)
        & Catalog.version(name) & Progress.own_progress(_, last) & (number > last)
        & notin(Answers.stored_answer(id=id_)) & notin(PendingCalls.expulsion(_))
    )
    PendingCalls.stored_call(sender, number, id_, name, saw, size_, call) <- (
        PendingCalls.stored_call(sender, number, id_, name, saw, size_, call)
        & notin(PendingCalls.pending_call(number, id_, _, _, _))
    )
    PendingCalls.pending_write(number, write) <= (
        PendingCalls.pending_call(number, _, _, _, call) & each(write, call.writes)
    )
    PendingCalls.pending_count(count()) <= PendingCalls.stored_call(_, _, _, _, _, _, _)

    # --- an older copy of a disk may answer calls before it learns of such a change

    # A stored call that the base lacks, on a disk that the members have not confirmed.
    doubtful_call = scratch(sender=Address, number=int, version=str, call=Pending)
    # The log can never take this doubtful call. `status` names it.
    lost_call = known_as("lost", table(sender=Address, id=str, writes=Any, durable=True))

    doubtful_call(me, number, name, call) <= (
        LogPort.abstention(_) & PendingCalls.stored_call(me, number, id_, name, _, _, call)
        & LogPort.sender(me) & notin(Answers.stored_answer(id=id_))
    )
    lost_call(me, call.id, call.writes) <+ (
        doubtful_call(me, _, name, call) & notin(Catalog.version(name))
    )
    lost_call(me, call.id, call.writes) <+ (
        doubtful_call(me, number, _, call) & PendingCalls.expulsion(_)
        & Progress.own_progress(_, last) & (number > last)
    )
    lost_call(sender, id_, writes) <- (
        lost_call(sender, id_, writes) & LogPort.voting_epoch(_) & notin(LogPort.abstention(_))
    )
