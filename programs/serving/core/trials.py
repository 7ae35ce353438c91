"""Tries a call that may take long, before it enters the log. This module has no interface.

A replica may not abandon a command of the log by itself, because the replicas would then differ. So
the call first runs at this replica alone, under its time limit and without any effect. If it
exceeds a limit, it fails, and no other replica ever sees it.
"""

from bloomish import _, min_, notin, scratch, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.local_runs import LocalRuns
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.core.requests import Requests
from bloomish.programs.serving.core.sessions import Sessions
from bloomish.programs.serving.core.submissions import Submissions
from bloomish.programs.serving.functions import exceeds_a_limit
from bloomish.programs.serving.records import FAILED, Call, Result

call, id_, kind, me, message, number, request = variables("call id_ kind me message number request")


class TrialRules(Catalog, LocalRuns, Progress, Requests, Sessions, Submissions, LogPort):
    trial = scratch(request=str, call=Call)  # a call that runs only to see whether it finishes
    failed_trial = scratch(id=str, message=str)     # a trial of this call has exceeded a limit

    # The trial of an ordered call reads the base. So it waits until the base has this replica's
    # pending calls.
    Sessions.request_need(request, me, number) <= (
        Requests.timely_request(request, call, _) & Catalog.slow_operation(call.operation)
        & Progress.own_backlog(_) & Catalog.operation(call.operation, kind, False)
        & (kind != "query") & LogPort.sender(me) & Progress.last_free_call(number)
    )
    trial(request, call) <= (
        Requests.fresh_request(request, call) & Catalog.slow_operation(call.operation)
        & notin(LocalRuns.early_call(call.id, _)) & notin(Submissions.queued_call(id=call.id))
        & notin(Submissions.submitted_call(call.id, _))
    )
    LocalRuns.local_run(request, call.operation, call.arguments) <= trial(request, call)

    failed_trial(call.id, message) <= (
        trial(request, call) & LocalRuns.failed_run(request, message) & exceeds_a_limit(message)
    )
    failed_trial(call.id, "a rule has failed") <= (
        trial(request, call) & LocalRuns.unexplained_run(request)
    )
    Submissions.local_outcome(id_, min_(Result(FAILED, message, ()))) <= failed_trial(id_, message)
