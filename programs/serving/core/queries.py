"""Answers a query from a local run.

A query with `latest=True` sees all calls that were answered before it began. So it first sends a
command that does nothing, a *barrier*, through the log. `free/polls.py` adds the free calls.
"""

from bloomish import Program, _, notin, now, scratch, table, variables
from bloomish.programs.serving.core.local_runs import LocalRuns
from bloomish.programs.serving.core.replies import Replies
from bloomish.programs.serving.core.requests import Requests
from bloomish.programs.serving.core.sessions import Sessions
from bloomish.programs.serving.records import BARRIER, FAILED, OK, Call, Result, Token

call, message, request, result, token = variables("call message request result token")


class Queries(Program):
    # --- provides

    latest_query = table(request=str, call=Call)    # an unanswered query with `latest=True`
    passed_query = scratch(request=str, call=Call)  # a query whose barrier this tick applies

    # --- accepts

    # A query that has just arrived.
    new_query = scratch(request=str, call=Call, token=Token, latest=bool)


class QueryRules(LocalRuns, Queries, Replies, Requests, Sessions):
    Requests.new_request(request, call, token) <= Queries.new_query(request, call, token, False)
    LocalRuns.local_run(request, call.operation, call.arguments) <= (
        Requests.ready_query(request, call) & notin(Requests.outdated_operation(call.operation))
    )
    Replies.local_result(request, result) <= (
        Requests.ready_query(request, _) & LocalRuns.local.result(request, result)
    )
    Replies.local_result(request, Result(FAILED, message, ())) <= (
        Requests.ready_query(request, _) & LocalRuns.failed_run(request, message)
    )
    Replies.local_result(request, Result(FAILED, "a rule has failed", ())) <= (
        Requests.ready_query(request, _) & LocalRuns.unexplained_run(request)
    )

    # --- the barrier goes to the log in place of the query. After the barrier's round, the query is
    # --- submitted again, and runs

    Requests.new_request(request, Call(request, BARRIER, (), False, False), token) <= (
        Queries.new_query(request, _, token, True)
    )
    Queries.latest_query(request, call) <= Queries.new_query(request, call, _, True)
    Queries.passed_query(request, call) <= (
        Replies.logged_result(request, result) & (result.outcome == OK)
        & Queries.latest_query(request, call)
    )
    Replies.internal_request(request) <= Queries.passed_query(request, _)
    Sessions.entering_request(request, call, "", 0, now()) <+ Queries.passed_query(request, call)
    Queries.latest_query(request, call) <- (
        Replies.reply(request, _, _) & Queries.latest_query(request, call)
    )
