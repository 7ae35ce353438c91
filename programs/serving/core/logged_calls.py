"""Runs the calls of a round, at every replica. Compiled rules apply their writes to the base.

A call runs unless its id is remembered. A command carries the log position at which its sender
found the id unknown. If ids that were stored after that position have been forgotten since, the
call might be a repetition, so it does not run.
"""

from bloomish import Address, Any, Program, _, as_record, either, notin, scratch, use, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.evaluation import Evaluation
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.functions import too_large_to_answer
from bloomish.programs.serving.records import (
    CALL, DECLINED, FAILED, OK, REFUSED, RETRY, Call, Command, Ordered, Result,
)

body, call, command, id_, kind, least, message, name, position, result, rows = variables(
    "body call command id_ kind least message name position result rows"
)
pinned, runs, same, seconds, time = variables("pinned runs same seconds time")

TOO_LARGE = "the answer has more than 16 MiB\n  help: let a call return fewer rows, as `first` does"


class LoggedCalls(Program):
    # --- provides

    logged = use(Evaluation)
    # A call of this round. `current` says that its command was made by the version that runs now.
    delivered_call = scratch(
        sender=Address, clock=float, call=Call, looked=int, current=bool, runs=bool
    )
    running_call = scratch(call=Call)       # a call whose operation runs in this tick

    # --- accepts

    # The leader is about to log this call. Compiled rules tell the log which keys it touches.
    entering_call = scratch(command=Any, id=str, operation=str, arguments=Any)
    excluded_call = scratch(id=str)         # a delivered call that must not run
    # The result that the sender gives to its client. If a call has several results, the one that
    # sorts first is used.
    call_result = scratch(id=str, result=Result)


class LoggedCallRules(Answers, Catalog, LoggedCalls, Rounds, LogPort):
    failed_call = scratch(id=str, message=str)      # the runtime says why the log skips this call

    LoggedCalls.entering_call(command, call.id, call.operation, call.arguments) <= (
        LogPort.entering_command(_, command) & (as_record(command, Command).kind == CALL)
        & Catalog.version(as_record(command, Command).version)
        & (call == as_record(as_record(command, Command).body, Ordered).call)
    )

    # --- run

    LoggedCalls.delivered_call(
        command.sender, command.clock, body.call, body.looked, same, runs
    ) <= (
        Rounds.round_command(command, runs) & (command.kind == CALL) & Catalog.version(name)
        & (same == (command.version == name)) & (body == as_record(command.body, Ordered))
    )
    LoggedCalls.excluded_call(call.id) <= LoggedCalls.delivered_call(_, _, call, _, False, _)
    LoggedCalls.excluded_call(call.id) <= (
        LoggedCalls.delivered_call(_, _, call, position, _, _) & Answers.horizon(least)
        & (position < least)
    )
    LoggedCalls.running_call(call) <= (
        LoggedCalls.delivered_call(_, _, call, _, _, True)
        & notin(LoggedCalls.excluded_call(call.id)) & notin(Answers.stored_answer(id=call.id))
    )
    LoggedCalls.logged.call(call.id, call.operation, call.arguments) <= (
        LoggedCalls.running_call(call)
    )
    LoggedCalls.logged.clock(time - seconds) <= Rounds.round_time(time) & Rounds.setback(seconds)
    LoggedCalls.logged.failure(id_, TOO_LARGE) <= (
        LoggedCalls.logged.answer_list(id_, rows) & too_large_to_answer(rows)
    )

    # --- remember the results. If the operation is free, another replica may have answered a copy
    # --- of the call early. So the id is pinned, and a refusal is not remembered, because the log
    # --- would then drop the copy that has succeeded

    Answers.new_answer(call.id, result, call.given, False) <= (
        LoggedCalls.running_call(call) & LoggedCalls.logged.result(call.id, result)
        & either(result.outcome == OK, result.outcome == REFUSED)
        & Catalog.operation(call.operation, kind, False)
        & either(kind == "operation", kind == "task")
    )
    Answers.new_answer(call.id, result, call.given, pinned) <= (
        LoggedCalls.running_call(call) & LoggedCalls.logged.result(call.id, result)
        & (result.outcome == OK) & Catalog.operation(call.operation, _, True)
        & (pinned == either(call.given == True, call.retry == True))
    )

    # --- tell the sender the result. Nothing in the base depends on these rules

    LoggedCalls.call_result(id_, result) <= Answers.new_answer(id_, result, _, _)
    LoggedCalls.call_result(id_, result) <= (
        LoggedCalls.logged.result(id_, result) & notin(Answers.new_answer(id=id_))
        & (result.outcome != REFUSED)
    )
    LoggedCalls.call_result(id_, Result(DECLINED, result.reason, result.rows)) <= (
        LoggedCalls.logged.result(id_, result) & notin(Answers.new_answer(id=id_))
        & (result.outcome == REFUSED)
    )
    LoggedCalls.call_result(id_, Result(RETRY, "the call has waited for too long", ())) <= (
        LoggedCalls.excluded_call(id_)
    )
    failed_call(as_record(as_record(command, Command).body, Ordered).call.id, message) <= (
        LogPort.skip_reason(command, message) & (as_record(command, Command).kind == CALL)
    )
    LoggedCalls.call_result(id_, Result(FAILED, message, ())) <= failed_call(id_, message)
    LoggedCalls.call_result(call.id, Result(FAILED, "a rule has failed", ())) <= (
        LoggedCalls.delivered_call(_, _, call, _, _, False) & notin(failed_call(call.id, _))
    )
