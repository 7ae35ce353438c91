"""Submits a fresh call to the log, and answers it when this replica applies its command.

The call first waits until the log has all free calls that this replica had answered before it.
An id has at most one command under way. Further requests with that id wait for the same command.

The log keeps the order of a sender's commands, and numbers those of one tick by value. So the calls
of one tick get clocks that rise with their turns.
"""

from bloomish import Any, Key, Program, _, index, max_, min_, notin, now, scratch, table, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.logged_calls import LoggedCalls
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.core.replies import Replies
from bloomish.programs.serving.core.requests import Requests, turn_of
from bloomish.programs.serving.core.sessions import Sessions
from bloomish.programs.serving.records import (
    CALL, PATIENCE, RETRY, UNKNOWN, WITHDRAWN, Call, Command, Ordered, Result,
)

call, clock, id_, last, looked, me, name, number, offset, request, result = variables(
    "call clock id_ last looked me name number offset request result"
)
first, other, rank, since, turn, until = variables("first other rank since turn until")

CLOCK_STEP = 2.0**-20
"""The seconds between the clocks of two calls of one tick. A float can still tell these apart."""


class Submissions(Program):
    # --- provides

    # A call that waits for a majority, or until the log has this replica's free calls up to the
    # number `behind`. At the log position `looked`, its id was not remembered.
    queued_call = table(id=Key(str), call=Call, looked=int, behind=int, since=float, turn=Any)
    # A call whose command is under way, and that command's clock.
    submitted_call = table(id=Key(str), clock=float)

    # --- accepts

    local_outcome = scratch(id=str, result=Result)  # a fresh call ends here, without a command
    # A request that waits for a command gets this result instead, unless the log has one by now.
    late_outcome = scratch(request=str, result=Result)
    returned_call = scratch(id=str)         # a submitted call has its result in this round
    # A call whose command is in this round, but which has no result yet.
    unfinished_call = scratch(id=str)
    # The first turn among the free calls that this tick answers, and the number of the last one.
    early_turn = scratch(turn=Any, number=int)


class SubmissionRules(
    Answers, Catalog, Clocks, LoggedCalls, Progress, Replies, Requests, Sessions, Submissions,
    LogPort,
):
    Replies.local_result(request, result) <= (
        Requests.fresh_request(request, call) & Submissions.local_outcome(call.id, result)
    )

    # --- into the log

    # A new call that must go to the log, and for which no command is under way yet.
    arriving_call = scratch(id=Key(str), call=Call, turn=Any)
    later_call = scratch(id=str, behind=int)    # an arriving call after a free call of this tick
    # A call that is arriving or queued.
    unsent_call = scratch(id=str, call=Call, looked=int, behind=int, since=float, turn=Any)
    # A call that becomes a command in this tick.
    outgoing_call = scratch(id=str, call=Call, looked=int, clock=float, rank=int)
    leaving_call = scratch(id=str)                      # a call that leaves the queue in this tick

    arriving_call(call.id, max_(call), min_(turn_of(request))) <= (
        Requests.fresh_request(request, call) & notin(Submissions.local_outcome(call.id, _))
        & notin(Submissions.queued_call(id=call.id)) & notin(Submissions.submitted_call(call.id, _))
    )
    later_call(id_, last) <= (
        Submissions.early_turn(first, last) & arriving_call(id_, _, turn) & (turn > first)
    )
    unsent_call(id_, call, looked, last, now(), turn) <= (
        arriving_call(id_, call, turn) & LogPort.position(looked) & Progress.last_free_call(last)
        & notin(later_call(id_, _))
    )
    unsent_call(id_, call, looked, last, now(), turn) <= (
        later_call(id_, last) & arriving_call(id_, call, turn) & LogPort.position(looked)
    )
    unsent_call <= Submissions.queued_call
    outgoing_call(id_, call, looked, now() + offset, index(turn)) <= (
        unsent_call(id_, call, looked, last, since, turn) & Progress.own_progress(_, number)
        & (number >= last) & notin(Answers.stored_answer(id=id_)) & (now() - since <= PATIENCE)
        & Clocks.trusted_clock(offset, until) & (now() <= until)
    )
    LogPort.new_command(
        Command(CALL, name, me, clock + rank * CLOCK_STEP, Ordered(call, looked))
    ) <= outgoing_call(_, call, looked, clock, rank) & Catalog.version(name) & LogPort.sender(me)
    Submissions.submitted_call(id_, clock + rank * CLOCK_STEP) <+ (
        outgoing_call(id_, _, _, clock, rank)
    )

    leaving_call(id_) <= outgoing_call(id=id_)
    leaving_call(id_) <= Submissions.queued_call(id=id_) & Answers.stored_answer(id=id_)
    leaving_call(id_) <= (
        LogPort.beat(_) & Submissions.queued_call(id=id_, since=since) & (now() - since > PATIENCE)
    )
    Submissions.queued_call(id_, call, looked, last, since, turn) <+ (
        arriving_call(id=id_) & unsent_call(id_, call, looked, last, since, turn)
        & notin(leaving_call(id_))
    )
    Submissions.queued_call(id_, call, looked, last, since, turn) <- (
        leaving_call(id_) & Submissions.queued_call(id_, call, looked, last, since, turn)
    )

    # --- out of the log. A replica that installs a snapshot may never see its own command, whose
    # --- result is then unknown

    Submissions.returned_call(call.id) <= (
        LoggedCalls.delivered_call(me, clock, call, _, _, _) & LogPort.sender(me)
        & Submissions.submitted_call(call.id, clock) & notin(Submissions.unfinished_call(call.id))
    )
    Submissions.submitted_call(id_, clock) <- (
        Submissions.returned_call(id_) & Submissions.submitted_call(id_, clock)
    )
    Submissions.submitted_call(id_, clock) <- (
        LogPort.new_snapshot(_, _) & Submissions.submitted_call(id_, clock)
    )

    # --- the requests that wait for a command

    new_waiter = scratch(request=str, id=str)  # a request that begins to wait for the call `id`
    waiter = table(request=str, id=str, since=float)    # a request that waits since an earlier tick
    returned_waiter = scratch(request=str, id=str)      # a request whose call returns in this round
    # The stored result for a request whose call was already run by another command.
    stored_result = scratch(request=str, result=Result)
    abandoned_waiter = scratch(request=str)  # a request that can expect no result any more
    # A row of `late_outcome` whose request has no other reply.
    lone_result = scratch(request=str, result=Result)
    finished_waiter = scratch(request=str)              # a request that gets its reply in this tick

    new_waiter(request, call.id) <= (
        Requests.fresh_request(request, call) & notin(Submissions.local_outcome(call.id, _))
    )
    returned_waiter(request, id_) <= Submissions.returned_call(id_) & waiter(request, id_, _)
    returned_waiter(request, id_) <= Submissions.returned_call(id_) & new_waiter(request, id_)
    Replies.logged_result(request, min_(result)) <= (
        returned_waiter(request, id_) & LoggedCalls.call_result(id_, result)
        & notin(Answers.stored_answer(id=id_))
    )
    stored_result(request, result) <= (
        waiter(request, id_, _) & Answers.stored_answer(id_, result, _, _, _)
    )
    Replies.local_result <= stored_result

    abandoned_waiter(request) <= (
        LogPort.beat(_) & waiter(request, id_, _) & notin(stored_result(request, _))
        & notin(Submissions.submitted_call(id_, _)) & notin(Submissions.queued_call(id=id_))
        & notin(arriving_call(id=id_))
    )
    abandoned_waiter(request) <= (
        LogPort.beat(_) & waiter(request, _, since) & (now() - since > PATIENCE)
        & notin(stored_result(request, _)) & notin(Replies.logged_result(request, _))
    )
    Replies.local_result(request, Result(UNKNOWN, "the result of the command is unknown", ())) <= (
        abandoned_waiter(request)
    )

    lone_result(request, result) <= (
        Submissions.late_outcome(request, result) & waiter(request, _, _)
        & notin(stored_result(request, _)) & notin(Replies.logged_result(request, _))
        & notin(abandoned_waiter(request))
    )
    Replies.local_result <= lone_result

    # --- a withdrawn request takes its call out of the queue, if no other request waits for it

    shared_call = scratch(id=str)               # a withdrawn request shares this call with another
    withdrawn_waiter = scratch(request=str, id=str)     # a request whose call will never be sent

    shared_call(id_) <= (
        Sessions.withdrawn_request(request) & waiter(request, id_, _) & waiter(other, id_, _)
        & (other != request)
    )
    shared_call(id_) <= (
        Sessions.withdrawn_request(request) & waiter(request, id_, _) & new_waiter(_, id_)
    )
    # Only the request that has queued the call is sure that it has waited for no earlier command.
    withdrawn_waiter(request, id_) <= (
        Sessions.withdrawn_request(request) & waiter(request, id_, since)
        & Submissions.queued_call(id=id_, since=since) & notin(outgoing_call(id=id_))
        & notin(shared_call(id_)) & notin(stored_result(request, _))
        & notin(abandoned_waiter(request)) & notin(Submissions.late_outcome(request, _))
    )
    leaving_call(id_) <= withdrawn_waiter(_, id_)
    lone_result(request, Result(RETRY, WITHDRAWN, ())) <= withdrawn_waiter(request, _)

    finished_waiter(request) <= lone_result(request, _)
    finished_waiter(request) <= stored_result(request, _)
    finished_waiter(request) <= Replies.logged_result(request, _)
    finished_waiter(request) <= abandoned_waiter(request)
    waiter(request, id_, now()) <+ new_waiter(request, id_) & notin(finished_waiter(request))
    waiter(request, id_, since) <- finished_waiter(request) & waiter(request, id_, since)
