"""Makes the refusal of a free call final, if it depends only on the call's arguments.

The log forgets other refusals of free calls, because another replica may have answered an earlier
attempt. But a rule that reads only the arguments refuses every attempt under this version. And an
upgrade waits until the log has all answered calls, so a success under an earlier version is
remembered, and the call does not run. The log remembers the refusal, so that an attempt that is
still on its way cannot succeed under a later version.

For the same reason, a replica without a majority may refuse such a call by itself. It *validates*
each call that waits for the log: a local run tries only the rules that read nothing but arguments.
With a majority it waits for the log, because an earlier rule may give another reason.
"""

from bloomish import Address, Key, Program, _, const, count, notin, scratch, table, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.draining import Draining
from bloomish.programs.serving.core.local_runs import LocalRuns
from bloomish.programs.serving.core.logged_calls import LoggedCalls
from bloomish.programs.serving.core.replies import Replies
from bloomish.programs.serving.core.requests import Requests
from bloomish.programs.serving.core.submissions import Submissions
from bloomish.programs.serving.records import REFUSED, Call

call, least, member, name, number, request, result = variables(
    "call least member name number request result"
)


class Refusals(Program):
    # --- accepts

    hopeless_call = scratch(id=str)     # a rule that reads only the arguments refuses this call
    # A free operation that has such rules, and the name of the local run that tries only these.
    validated_operation = const(name=Key(str), run=str)


class RefusalRules(
    Answers, Draining, LocalRuns, LoggedCalls, Refusals, Replies, Requests, Submissions, LogPort
):
    Answers.new_answer(call.id, result, call.given, False) <= (
        LoggedCalls.running_call(call) & (call.retry == True) & Refusals.hopeless_call(call.id)
        & LoggedCalls.logged.result(call.id, result) & (result.outcome == REFUSED)
    )

    # --- refuse without a majority

    unvalidated_request = table(request=str, call=Call)     # a request that waits for the log
    live_member = scratch(replica=Address)                  # a member that seems to be up
    live_count = scratch(members=int)                       # how many members seem to be up
    lost_quorum = scratch(yes=bool)                         # no majority seems to be up
    due_request = scratch(request=str, call=Call)           # the next tick validates this request
    running_request = scratch(request=str, call=Call)       # this tick validates this request

    unvalidated_request(request, call) <+ (
        Requests.fresh_request(request, call) & Refusals.validated_operation(call.operation, _)
        & notin(Replies.ending_request(request, _, _, _))
    )
    unvalidated_request(request, call) <- (
        Replies.ending_request(request, _, _, _) & unvalidated_request(request, call)
    )

    live_member(member.replica) <= LogPort.member(member) & notin(LogPort.suspect(member.replica))
    live_count(count()) <= live_member(_)
    lost_quorum(True) <= LogPort.quorum(_, least) & live_count(number) & (number < least)
    lost_quorum(True) <= LogPort.quorum(_, _) & notin(live_member(_))

    # Once this replica has drained, the others may run a later version, which may have accepted
    # another attempt. So it then refuses only a call that can have no other attempt.
    due_request(request, call) <= (
        lost_quorum(_) & unvalidated_request(request, call) & Draining.open_epoch(_)
    )
    due_request(request, call) <= (
        lost_quorum(_) & unvalidated_request(request, call)
        & (call.given == False) & (call.retry == False)
    )
    unvalidated_request <- due_request
    running_request <+ due_request

    LocalRuns.local_run(call.id, name, call.arguments) <= (
        running_request(_, call) & Refusals.validated_operation(call.operation, name)
        & notin(LocalRuns.early_call(call.id, _))
    )
    Submissions.late_outcome(request, result) <= (
        running_request(request, call) & LocalRuns.local.result(call.id, result)
        & (result.outcome == REFUSED) & notin(LocalRuns.early_call(call.id, _))
    )
