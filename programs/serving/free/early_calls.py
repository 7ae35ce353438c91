"""Runs a fresh call of a free operation on the view, and answers it at once if it succeeds.

The answered call is then *pending* until the log has it. With any other outcome the call goes to
the log, because the view may lack rows that allow it: `refusals.py` has the exception. But a call
that exceeds a limit fails here, so that it cannot stop the other replicas.
"""

from bloomish import (
    Any, Key, Program, _, collect, either, index, max_, min_, notin, scratch, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.draining import Draining
from bloomish.programs.serving.core.local_runs import LocalRuns
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.core.replies import Replies
from bloomish.programs.serving.core.requests import Requests, turn_of
from bloomish.programs.serving.core.submissions import Submissions
from bloomish.programs.serving.free.audits import Audits
from bloomish.programs.serving.free.generations import Generations
from bloomish.programs.serving.free.pending import PendingCalls
from bloomish.programs.serving.functions import LARGEST, exceeds_a_limit, weight
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import FAILED, OK, SKIP, Pending, Result, Skip

call, entry, epoch, id_, last, me, message, name, number, rank, request = variables(
    "call entry epoch id_ last me message name number rank request"
)
result, rows, saw, size_, time, write, writes = variables("result rows saw size_ time write writes")
turn = variables("turn")

MOST_PENDING = 100_000
"""While this many calls are pending, no further call is answered early."""


class EarlyCalls(Program):
    # --- provides

    early_permit = known_as("early_allowed", scratch(yes=bool))     # this replica may answer early
    # An early call that has succeeded, and that fits into a bundle. This tick answers it.
    accepted_call = scratch(id=str, size=int, rows=Any, writes=Any)


class EarlyCallRules(
    Audits, Catalog, Draining, EarlyCalls, Generations, LocalRuns, PendingCalls, Progress, Replies,
    Requests, Submissions, LogPort,
):
    # --- which calls run early. A retry with an id that the client library generated must go to the
    # --- log: another replica may have answered the first attempt, and such an id is not remembered
    # --- for long

    full_backlog = scratch(yes=bool)        # too many calls are pending

    EarlyCalls.early_permit(True) <= (
        Draining.open_epoch(epoch) & Audits.legal_epoch(epoch) & notin(LogPort.stale_witness(_))
    )
    full_backlog(True) <= PendingCalls.pending_count(number) & (number >= MOST_PENDING)
    Requests.known_result(request, Result(OK, "", entry.rows)) <= (
        Requests.ready_call(request, call) & PendingCalls.pending_call(_, call.id, _, _, entry)
    )
    LocalRuns.early_call(call.id, max_(call)) <= (
        Requests.fresh_request(_, call) & Catalog.operation(call.operation, _, True)
        & EarlyCalls.early_permit(_) & either(call.given == True, call.retry == False)
        & notin(Submissions.queued_call(id=call.id)) & notin(Submissions.submitted_call(call.id, _))
        & notin(full_backlog(_)) & notin(Requests.outdated_operation(call.operation))
    )
    LocalRuns.local_run(id_, call.operation, call.arguments) <= LocalRuns.early_call(id_, call)

    LocalRuns.local.write(id_, Skip(SKIP, last, number)) <= (
        LocalRuns.early_call(id_, _) & PendingCalls.used_number(number)
        & Progress.last_free_call(last) & (last < number)
    )

    # --- which early calls are answered

    write_list = scratch(id=Key(str), writes=Any)           # all writes of an early call
    early_effect = scratch(id=str, rows=Any, writes=Any)    # the answer and the writes of a success

    write_list(id_, collect(write)) <= LocalRuns.local.write(id_, write)
    early_effect(id_, result.rows, writes) <= (
        LocalRuns.early_call(id_, _) & LocalRuns.local.success(id_)
        & LocalRuns.local.result(id_, result) & write_list(id_, writes)
    )
    early_effect(id_, result.rows, ()) <= (
        LocalRuns.early_call(id_, _) & LocalRuns.local.success(id_)
        & LocalRuns.local.result(id_, result) & notin(write_list(id_, _))
    )
    EarlyCalls.accepted_call(id_, size_, rows, writes) <= (
        early_effect(id_, rows, writes) & (size_ == weight((rows, writes))) & (size_ <= LARGEST)
    )
    Submissions.local_outcome(id_, Result(OK, "", rows)) <= (
        EarlyCalls.accepted_call(id_, _, rows, _)
    )
    Submissions.local_outcome(id_, min_(Result(FAILED, message, ()))) <= (
        LocalRuns.failed_run(id_, message) & LocalRuns.early_call(id_, _) & exceeds_a_limit(message)
    )

    # --- number and store the accepted calls. A reply leaves the node only when its call is on disk

    call_turn = scratch(id=Key(str), turn=Any)  # the turn of an accepted call
    ranked_call = scratch(rank=int, id=str)     # the place of an accepted call in this tick

    call_turn(call.id, min_(turn_of(request))) <= (
        Requests.fresh_request(request, call) & EarlyCalls.accepted_call(call.id, _, _, _)
    )
    ranked_call(index(turn), id_) <= call_turn(id_, turn)
    Submissions.early_turn(turn, number) <= (
        ranked_call(0, id_) & call_turn(id_, turn) & Replies.newest_free_call(number)
    )
    PendingCalls.stored_call(
        me, number, id_, name, saw, size_, Pending(number, id_, call.given, time, rows, writes)
    ) <+ (
        ranked_call(rank, id_) & EarlyCalls.accepted_call(id_, size_, rows, writes)
        & LocalRuns.early_call(id_, call) & PendingCalls.used_number(last)
        & (number == last + rank + 1) & LogPort.sender(me) & Generations.generation(name)
        & LogPort.position(saw) & LocalRuns.local.now(time)
    )
    Replies.newest_free_call(max_(last + rank + 1)) <= (
        ranked_call(rank, _) & PendingCalls.used_number(last)
    )
    PendingCalls.last_number(me, number) <+ Replies.newest_free_call(number) & LogPort.sender(me)
