"""Makes the refusal of a repeated free call final, if it depends only on the call's arguments.

The log forgets other refusals of free calls, because another replica may have answered an earlier
attempt. But a rule that reads only the arguments refuses every attempt under this version. And an
upgrade waits until the log has all answered calls, so a success under an earlier version is
remembered, and the call does not run. The log remembers the refusal, so that an attempt that is
still on its way cannot succeed under a later version.
"""

from bloomish import Program, scratch, variables
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.logged_calls import LoggedCalls
from bloomish.programs.serving.records import REFUSED

call, result = variables("call result")


class Refusals(Program):
    # --- accepts

    hopeless_call = scratch(id=str)     # a rule that reads only the arguments refuses this call


class RefusalRules(Answers, LoggedCalls, Refusals):
    Answers.new_answer(call.id, result, call.given, False) <= (
        LoggedCalls.running_call(call) & (call.retry == True) & Refusals.hopeless_call(call.id)
        & LoggedCalls.logged.result(call.id, result) & (result.outcome == REFUSED)
    )
