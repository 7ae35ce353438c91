"""Limits the age of stale tables when a call reads them outside the log.

A replica sends a *barrier*, a command that does nothing, through the log. Once the replica has
applied that barrier, it has every change that was answered before the barrier was sent. So it is
*current* as of that moment. A heartbeat would not prove that. The replica sends three barriers
within the shortest bound, and at least one in a minute. If a stale table is older than its bound, a
call goes to the log, and a query is turned away.
"""

from bloomish import (
    Key, Program, _, const, input, max_, min_, notin, now, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.replies import Replies
from bloomish.programs.serving.core.requests import Requests
from bloomish.programs.serving.core.sessions import Sessions
from bloomish.programs.serving.functions import key_of
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import BARRIER, NO_TOKEN, OK, OUTDATED, RETRY, Call, Result

call, me, name, request, result, seconds, time = variables(
    "call me name request result seconds time"
)

MARGIN = 0.05
"""The seconds that are subtracted from each bound, because the runtime does not notice smaller
steps of the clock.
"""
PATIENCE = 1.0
"""If a barrier has no result after this many seconds, the replica sends another one."""
LONGEST_PAUSE = 60.0
"""The most seconds between two barriers. So a replica that is cut off has nearly all of a long
bound left.
"""
NOT_CURRENT = "this replica has not yet learnt whether its stale tables are current"


class StaleReads(Program):
    # --- provides

    # This replica has all changes from before this time.
    current_time = table(one=Key(int), time=float)
    shortest_bound = scratch(seconds=float)             # the shortest bound of all operations
    # An operation whose bound this tick must test.
    tested_operation = scratch(name=str, seconds=float)

    # --- accepts

    # The operations whose rows were older than their bound at the last beat. The table is
    # durable, so that watches notice when it changes.
    lapsed_operation = known_as("lapsed", table(name=str, durable=True))
    # The shortest bound of the stale tables that an operation reads.
    stale_bound = const(operation=Key(str), seconds=float)
    # The wall clock has been set back. The runtime notices that by comparing it with a monotonic
    # clock that keeps running during a suspend.
    backward_step = input(yes=bool)
    current_operation = scratch(name=str)  # a tested operation that is within its bound
    wanted_barrier = scratch(yes=bool)      # send a barrier, unless one has just been sent


class StaleReadRules(Replies, Requests, Sessions, StaleReads, LogPort):
    # --- send barriers

    # A barrier that has no result yet, and the time at which it was sent.
    open_barrier = table(request=str, time=float)
    recent_barrier = scratch(yes=bool)      # at a beat: the stale tables need no new barrier yet
    young_barrier = scratch(yes=bool)       # a barrier is wanted, but the last one may still end
    new_barrier = scratch(request=str)      # a barrier that this tick sends

    StaleReads.shortest_bound(min_(seconds)) <= StaleReads.stale_bound(_, seconds)
    recent_barrier(True) <= (
        LogPort.beat(_) & StaleReads.current_time(_, time) & StaleReads.shortest_bound(seconds)
        & (now() - time < seconds / 3) & (now() - time < LONGEST_PAUSE)
    )
    StaleReads.wanted_barrier(True) <= (
        LogPort.beat(_) & StaleReads.shortest_bound(_) & notin(recent_barrier(_))
    )
    young_barrier(True) <= (
        StaleReads.wanted_barrier(_) & open_barrier(_, time) & (now() - time < PATIENCE)
    )
    new_barrier(key_of((BARRIER, me, now()))) <= (
        StaleReads.wanted_barrier(_) & notin(young_barrier(_)) & LogPort.serving_epoch(_)
        & LogPort.sender(me)
    )
    Requests.new_request(request, Call(request, BARRIER, (), False, False), NO_TOKEN) <= (
        new_barrier(request)
    )
    open_barrier(request, now()) <+ (
        new_barrier(request) & notin(Replies.ending_request(request, _, _, _))
    )
    Replies.internal_request(request) <= new_barrier(request)
    Replies.internal_request(request) <= open_barrier(request, _)
    open_barrier(request, time) <- (
        open_barrier(request, time) & Replies.ending_request(request, _, _, _)
    )

    # --- the results of barriers. After the clock is set back, earlier barriers prove nothing

    void_barrier = table(request=str)       # an open barrier from before the clock was set back

    StaleReads.current_time(0, max_(time)) <+- (
        Replies.logged_result(request, result) & (result.outcome == OK)
        & open_barrier(request, time) & notin(void_barrier(request))
    )
    void_barrier(request) <= StaleReads.backward_step(_) & open_barrier(request, _)
    void_barrier(request) <- void_barrier(request) & Replies.ending_request(request, _, _, _)
    StaleReads.current_time(0, time) <- (
        StaleReads.backward_step(_) & StaleReads.current_time(0, time)
    )

    # --- turn calls away

    StaleReads.tested_operation(name, seconds) <= (
        LogPort.beat(_) & StaleReads.stale_bound(name, seconds)
    )
    StaleReads.tested_operation(call.operation, seconds) <= (
        Sessions.ready_request(_, call) & StaleReads.stale_bound(call.operation, seconds)
    )
    StaleReads.current_operation(name) <= (
        StaleReads.tested_operation(name, seconds) & StaleReads.current_time(_, time)
        & notin(StaleReads.backward_step(_)) & (now() - time < seconds - MARGIN)
    )
    Requests.outdated_operation(name) <= (
        StaleReads.tested_operation(name, _) & notin(StaleReads.current_operation(name))
    )
    Replies.local_result(request, Result(RETRY, OUTDATED, ())) <= (
        Requests.ready_query(request, call) & Requests.outdated_operation(call.operation)
        & StaleReads.current_time(_, _)
    )
    Replies.local_result(request, Result(RETRY, NOT_CURRENT, ())) <= (
        Requests.ready_query(request, call) & Requests.outdated_operation(call.operation)
        & notin(StaleReads.current_time(_, _))
    )
    StaleReads.lapsed_operation(name) <+ LogPort.beat(_) & Requests.outdated_operation(name)
    StaleReads.lapsed_operation(name) <- (
        StaleReads.current_operation(name) & StaleReads.lapsed_operation(name)
    )
