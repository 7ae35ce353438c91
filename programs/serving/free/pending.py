"""Keeps the free calls that this replica has answered, until the base has them.

After a start, the numbers of these calls continue from the time in microseconds. So a replica with
an older copy of its disk uses no number twice, and the log accepts its new calls.
"""

from bloomish import (
    Address, Any, Key, Max, Program, _, count, each, input, notin, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.free.generations import Generations
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import Pending

call, id_, last, me, name, number, saw, sender, size_, time, write, writes = variables(
    "call id_ last me name number saw sender size_ time write writes"
)


class PendingCalls(Program):
    # --- provides

    # A stored call that is not in the base yet, and is not lost.
    pending_call = scratch(number=int, id=str, saw=int, size=int, call=Pending)
    # A `Write` of a pending call. The view is the base with these writes, applied in their order.
    pending_write = known_as("unlogged", scratch(number=int, write=Any))
    pending_count = scratch(calls=int)      # how many calls are stored
    used_number = table(number=Max(int))    # the next call gets a number greater than this one
    expulsion = scratch(yes=bool)           # this replica is not a member of the epoch

    # --- accepts

    # A call that a sender has answered early. The sender had then applied the log up to `saw`. The
    # column `version` holds the call's generation.
    stored_call = known_as("pending", table(
        sender=Key(Address), number=Key(int), id=str, version=str, saw=int, size=int, call=Pending,
        durable=True,
    ))
    # The number of the last call that a sender has answered early.
    last_number = known_as("numbers", table(sender=Key(Address), last=Max(int), durable=True))
    # An operator has dealt with a lost call, so this replica may forget it.
    dismissed_call = known_as("forget_lost", input(id=str))


class PendingCallRules(Answers, Generations, PendingCalls, Progress, LogPort):
    Progress.last_free_call(number) <= LogPort.sender(me) & PendingCalls.last_number(me, number)
    PendingCalls.used_number(number) <= Progress.last_free_call(number)
    PendingCalls.used_number(number) <= LogPort.start_time(number, False)
    Progress.own_skipped_span(me, last, number) <+ (
        LogPort.start_time(number, False) & LogPort.sender(me) & Progress.last_free_call(last)
        & (last < number)
    )

    # --- a call is pending until the base has it, or has a copy that another replica answered. A
    # --- call is lost if it comes from another disk, from another generation, or from a removed
    # --- replica

    PendingCalls.expulsion(True) <= LogPort.configuration(_) & notin(LogPort.voting_epoch(_))
    PendingCalls.pending_call(number, id_, saw, size_, call) <= (
        PendingCalls.stored_call(me, number, id_, name, saw, size_, call) & LogPort.sender(me)
        & Generations.generation(name) & Progress.own_progress(_, last) & (number > last)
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

    # --- a replica may answer calls before it learns that it was removed by force. With an older
    # --- copy of its disk, it may also have missed that the generation has changed

    # A stored call that the base lacks, and that is of another generation or of a removed replica.
    stranded_call = scratch(generation=str, call=Pending)
    # A call that the log can never take. `bloomish status` reports it, until it is forgotten.
    lost_call = known_as("lost", table(sender=Address, id=str, writes=Any, durable=True))
    # The number of a lost call, and the `now()` that it saw.
    lost_time = known_as("lost_stamp", table(id=str, number=int, time=float, durable=True))
    # A lost call of an earlier generation.
    overtaken_call = known_as("overtaken", table(id=str, durable=True))

    stranded_call(name, call) <= (
        PendingCalls.stored_call(me, number, id_, name, _, _, call) & LogPort.sender(me)
        & notin(PendingCalls.pending_call(number, id_, _, _, _))
        & Progress.own_progress(_, last) & (number > last) & notin(Answers.stored_answer(id=id_))
    )
    lost_call(me, call.id, call.writes) <+ stranded_call(_, call) & LogPort.sender(me)
    lost_time(call.id, call.number, call.time) <+ stranded_call(_, call)
    overtaken_call(call.id) <+ stranded_call(name, call) & notin(Generations.generation(name))

    lost_call(sender, id_, writes) <- (
        PendingCalls.dismissed_call(id_) & lost_call(sender, id_, writes)
    )
    lost_time(id_, number, time) <- PendingCalls.dismissed_call(id_) & lost_time(id_, number, time)
    overtaken_call(id_) <- PendingCalls.dismissed_call(id_) & overtaken_call(id_)
