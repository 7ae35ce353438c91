"""Takes the requests of clients. A *request* is one attempt at a call, and gets exactly one reply.

A request first waits until this replica has the state that its token names: see `sessions.py`. If
its id is then remembered, it gets the stored result. Otherwise it is a query, or it is *fresh*, and
other modules run it.

The calls of one connection take effect in the order of their *turns*.
"""

from bloomish import (
    Any, Key, Program, _, as_record, const, count, each, either, input, min_, notin, now, scratch,
    size, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.core.replies import Replies
from bloomish.programs.serving.core.sessions import Sessions
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import (
    DECIDED, FULL, PATIENCE, RETRY, Call, Need, Result, Token,
)

after, last = variables("after last")
call, entry, free, id_, kind, limit, me, name, number, request, result, sender = variables(
    "call entry free id_ kind limit me name number request result sender"
)
time, token = variables("time token")

DROWSY = 2.0
"""After its process was paused, a replica turns requests away for this many seconds."""


def turn_of(request: Any) -> Any:
    """Return a value that rises with each request of a connection.

    The name of a request is that of its connection and a rising number, so a longer name is later.
    """
    return (size(request), request)


class Requests(Program):
    # --- provides

    recent_stall = table(one=Key(int), time=float)  # this process was paused until this time
    # A new request that is not turned away.
    timely_request = scratch(request=str, call=Call, token=Token)
    # A query that may run, because this replica has the state that its token names.
    ready_query = scratch(request=str, call=Call)
    ready_call = scratch(request=str, call=Call)    # the same for any other request
    fresh_request = scratch(request=str, call=Call)     # a ready call whose id is not remembered

    # --- accepts

    capacity = const(ids=int)                       # how many given ids the service may remember
    # A request that arrives in this tick.
    new_request = scratch(request=str, call=Call, token=Token)
    # A new request that gets this result without running.
    stopped_request = scratch(request=str, result=Result)
    renamed_request = scratch(request=str, call=Call)  # a new request that continues as this call
    # A client waits until the free calls of its session are final.
    decision_request = known_as("decide", input(request=str, session=Token, latest=bool))
    # An operation whose stale tables are older than their bound, so it may not run outside the log.
    outdated_operation = scratch(name=str)
    known_result = scratch(request=str, result=Result)      # an earlier call had the same id


class RequestRules(Answers, Catalog, Clocks, Progress, Replies, Requests, Sessions, LogPort):
    Requests.new_request(request, Call(request, DECIDED, (), False, False), token) <= (
        Requests.decision_request(request, token, _)
    )

    # --- a request may have waited unread while this process was paused. Meanwhile its client may
    # --- have retried it elsewhere, and the log may have forgotten the id

    stall = scratch(yes=bool)       # the requests of this tick may have waited during a pause

    Requests.recent_stall(0, now()) <+- (
        LogPort.beat(_) & Clocks.last_beat(_, time) & (now() - time > PATIENCE)
    )
    Requests.recent_stall(0, time) <- (
        LogPort.beat(_) & Requests.recent_stall(0, time)
        & either(now() > time + DROWSY, now() < time)
    )
    stall(True) <= (
        Requests.new_request(_, _, _) & Clocks.last_beat(_, time) & (now() - time > PATIENCE)
    )
    stall(True) <= Requests.new_request(_, _, _) & Requests.recent_stall(_, _)
    Requests.stopped_request(request, Result(RETRY, "this replica has stood still", ())) <= (
        stall(_) & Requests.new_request(request, _, _)
    )
    Replies.local_result(request, min_(result)) <= Requests.stopped_request(request, result)
    Requests.timely_request(request, call, token) <= (
        Requests.new_request(request, call, token) & notin(Requests.stopped_request(request, _))
        & notin(Requests.renamed_request(request, _))
    )
    Requests.timely_request(request, call, token) <= (
        Requests.renamed_request(request, call) & Requests.new_request(request, _, token)
        & notin(Requests.stopped_request(request, _))
    )

    # --- wait for the token. A local run must not share a tick with its input: see `local_runs.py`

    local_operation = scratch(name=str)     # an operation whose calls may run outside the log
    # A new call may run outside the log. The other calls wait with it, so that none overtakes it.
    deferral = scratch(yes=bool)
    deferred_operation = scratch(name=str)  # an operation whose new calls wait for the next tick

    local_operation(name) <= (
        Catalog.operation(name, kind, free) & either(free == True, kind == "query")
    )
    local_operation(name) <= Catalog.slow_operation(name)
    deferral(True) <= (
        Requests.timely_request(_, call, _) & local_operation(call.operation)
        & Catalog.operation(call.operation, "operation", _)
    )
    deferred_operation(name) <= deferral(_) & Catalog.operation(name, "operation", _)
    Sessions.entering_request(request, call, token.cluster, token.position, now()) <= (
        Requests.timely_request(request, call, token) & notin(local_operation(call.operation))
        & notin(deferred_operation(call.operation))
    )
    Sessions.entering_request(request, call, token.cluster, token.position, now()) <+ (
        deferred_operation(name) & Requests.timely_request(request, call, token)
        & (name == call.operation) & notin(local_operation(name))
    )
    Sessions.entering_request(request, call, token.cluster, token.position, now()) <+ (
        Requests.timely_request(request, call, token) & local_operation(call.operation)
    )
    # A request need not wait for this replica's own free calls, because the view already has them.
    # The exception is `DECIDED`, which asks for calls that are final.
    Sessions.request_need(request, sender, as_record(entry, Need).number) <= (
        Requests.timely_request(request, call, token) & each(entry, token.needs)
        & LogPort.sender(me) & (sender == as_record(entry, Need).sender)
        & either(sender != me, call.operation == DECIDED)
    )
    # But the request must wait if this replica has skipped the call's number, because it runs on an
    # older copy of its disk.
    Sessions.request_need(request, me, number) <= (
        Requests.timely_request(request, _, token) & each(entry, token.needs) & LogPort.sender(me)
        & (me == as_record(entry, Need).sender) & (number == as_record(entry, Need).number)
        & Progress.own_skipped_span(me, after, last) & (after < number) & (number <= last)
    )

    # --- the id may be known

    given_count = scratch(ids=int)          # how many given ids are remembered
    excess_request = scratch(request=str)   # a request whose given id would exceed the capacity

    Requests.ready_query(request, call) <= (
        Sessions.ready_request(request, call) & Catalog.operation(call.operation, "query", _)
    )
    Requests.ready_call(request, call) <= (
        Sessions.ready_request(request, call) & notin(Requests.ready_query(request, _))
    )
    Requests.known_result(request, result) <= (
        Requests.ready_call(request, call) & Answers.stored_answer(call.id, result, _, _, _)
    )
    Replies.local_result <= Requests.known_result

    given_count(count()) <= (
        Answers.stored_answer(id_, _, True, _, _) & notin(Answers.task_result(id_))
    )
    excess_request(request) <= (
        Requests.ready_call(request, call) & (call.given == True)
        & notin(Requests.known_result(request, _))
        & Catalog.operation(call.operation, "operation", _) & given_count(number)
        & Requests.capacity(limit) & (number >= limit)
    )
    Replies.local_result(request, Result(FULL, "", ())) <= excess_request(request)
    Requests.fresh_request(request, call) <= (
        Requests.ready_call(request, call) & notin(Requests.known_result(request, _))
        & notin(excess_request(request))
    )
