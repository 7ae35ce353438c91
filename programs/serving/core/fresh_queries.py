"""Lets a query see only rows that are at most ten seconds old, unless its author asks for less.

This uses the barriers of `stale_reads.py`. But a replica sends one only when it is asked, so an
idle log stays idle. A query after a pause waits for that barrier. While queries keep coming, the
replica sends the next barrier early, and none of them waits.
"""

from bloomish import Program, _, const, notin, now, scratch, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.queries import Queries
from bloomish.programs.serving.core.sessions import Sessions
from bloomish.programs.serving.core.stale_reads import MARGIN, StaleReads
from bloomish.programs.serving.records import FRESH_SECONDS, UNCONFIRMED

call, name, request, time = variables("call name request time")


class FreshQueries(Program):
    # --- accepts

    bounded_query = const(name=str)     # a query that has neither `offline` nor a stated bound


class FreshQueryRules(Clocks, FreshQueries, Queries, Sessions, StaleReads, LogPort):
    # --- send a barrier

    query_demand = scratch(yes=bool)    # a query arrives, or still waits at a beat
    recent_time = scratch(yes=bool)     # the last barrier is so recent that no other is needed yet

    query_demand(True) <= (
        Queries.new_query(_, call, _, _) & FreshQueries.bounded_query(call.operation)
    )
    query_demand(True) <= (
        LogPort.beat(_) & Sessions.waiting_request(_, call, _, _, _)
        & FreshQueries.bounded_query(call.operation)
    )
    recent_time(True) <= (
        query_demand(_) & StaleReads.current_time(_, time) & (now() - time < FRESH_SECONDS / 3)
    )
    StaleReads.wanted_barrier(True) <= (
        query_demand(_) & notin(recent_time(_)) & Clocks.majority_contact(_)
    )

    # --- let the query wait

    open_query = scratch(request=str)   # a bounded query that begins to wait, or waits
    fresh_base = scratch(yes=bool)      # a query is open, and the rows are within the bound

    open_query(request) <= (
        Sessions.entering_request(request, call, _, _, _)
        & FreshQueries.bounded_query(call.operation)
    )
    open_query(request) <= (
        Sessions.waiting_request(request, call, _, _, _)
        & FreshQueries.bounded_query(call.operation)
    )
    fresh_base(True) <= (
        open_query(_) & StaleReads.current_time(_, time) & notin(StaleReads.backward_step(_))
        & (now() - time < FRESH_SECONDS - MARGIN)
    )
    Sessions.blocked_request(request) <= open_query(request) & notin(fresh_base(_))
    Sessions.wait_reason(request, UNCONFIRMED) <= (
        Sessions.withdrawn_request(request) & open_query(request) & notin(fresh_base(_))
    )

    # --- a replica that is cut off gets no change that would wake a watch. So it wakes all watches,
    # --- whose queries then fail

    StaleReads.lapsed_operation(name) <+ (
        LogPort.beat(_) & notin(Clocks.majority_contact(_)) & StaleReads.current_time(_, time)
        & (now() - time >= FRESH_SECONDS) & FreshQueries.bounded_query(name)
    )
    StaleReads.lapsed_operation(name) <- (
        LogPort.beat(_) & Clocks.majority_contact(_) & StaleReads.lapsed_operation(name)
        & FreshQueries.bounded_query(name)
    )
