"""Counts the failed attempts of tasks that have a limit on their attempts.

The log counts the failures, so that a new leader continues the count. A row is not tried again
until the log has counted its failure. When the attempts are used up, `work` lists the task's
`failed` operation instead, with the row and the last error. That call has the same id as the task's
own call, so only one of the two takes effect.
"""

from bloomish import (
    Any, Key, Program, _, as_record, const, either, input, notin, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.records import FAILURE, RESET, Command, Failure
from bloomish.programs.serving.scheduled.scans import Scans
from bloomish.programs.serving.scheduled.tasks import Tasks

command, error, failed, failure, key, kind, limit, me, name, number, row, version = variables(
    "command error failed failure key kind limit me name number row version"
)


class Attempts(Program):
    # --- accepts

    # When a row of `task` has failed `attempts` times, the operation `failed` is called for it.
    attempt_limit = const(task=Key(str), attempts=int, failed=str)
    # The runtime inserts this instead of `worked` if an attempt fails.
    failed_attempt = input(key=str, error=str)


class AttemptRules(Answers, Attempts, Catalog, Clocks, Rounds, Scans, Tasks, LogPort):
    # --- in the base. A count is deleted by a `RESET` command, or when its row has got a result

    # How many attempts at a row have failed, and the error of the last one.
    failure_count = table(key=Key(str), task=str, row=Any, count=int, error=str, durable=True)
    failure_command = scratch(kind=str, failure=Failure)    # a `FAILURE` or `RESET` of this round
    new_failure = scratch(failure=Failure)                  # a failure whose row has no result yet
    new_count = scratch(failure=Failure, count=int)         # the count with this new failure

    BASE = (failure_count,)

    LogPort.command_keys(command, (failure.key,)) <= (
        LogPort.entering_command(_, command) & (kind == as_record(command, Command).kind)
        & either(kind == FAILURE, kind == RESET)
        & (failure == as_record(as_record(command, Command).body, Failure))
    )
    failure_command(command.kind, as_record(command.body, Failure)) <= (
        Rounds.round_command(command, _) & either(command.kind == FAILURE, command.kind == RESET)
    )
    new_failure(failure) <= (
        failure_command(FAILURE, failure) & notin(Answers.stored_answer(id=failure.key))
        & notin(Answers.new_answer(id=failure.key))
    )
    new_count(failure, 1) <= new_failure(failure) & notin(failure_count(key=failure.key))
    new_count(failure, number + 1) <= (
        new_failure(failure) & failure_count(failure.key, _, _, number, _)
    )
    failure_count(failure.key, failure.task, failure.row, number, failure.error) <+- (
        new_count(failure, number)
    )
    failure_count(failure.key, name, row, number, error) <- (
        failure_command(RESET, failure) & failure_count(failure.key, name, row, number, error)
    )
    failure_count(key, name, row, number, error) <- (
        Answers.new_answer(id=key) & failure_count(key, name, row, number, error)
    )

    # --- at the leader

    # A failure that uses up the attempts, so `failed` is called at once.
    last_failure = scratch(failure=Failure)
    obsolete_key = scratch(key=str)             # the keys whose counts can be deleted

    LogPort.new_command(Command(FAILURE, version, me, 0.0, Failure(key, name, row, error))) <= (
        Attempts.failed_attempt(key, error) & Scans.open_attempt(name, row, key)
        & Catalog.version(version) & LogPort.sender(me)
    )
    last_failure(failure) <= (
        new_count(failure, limit) & Attempts.attempt_limit(failure.task, limit, _)
    )
    Scans.ended_attempt(name, row) <= (
        failure_command(_, failure) & Scans.open_attempt(name, row, failure.key)
        & notin(last_failure(failure))
    )
    # A replica that installs a snapshot may never see its `FAILURE` command.
    Scans.ended_attempt(name, row) <= (
        LogPort.new_snapshot(_, _) & Attempts.attempt_limit(name, _, _)
        & Scans.open_attempt(name, row, _)
    )
    Tasks.exhausted_key(key, failed, error) <= (
        failure_count(key, name, _, number, error) & Attempts.attempt_limit(name, limit, failed)
        & (number >= limit)
    )
    Tasks.work(key, failed, (row, error)) <= (
        Scans.open_attempt(_, row, key) & Tasks.exhausted_key(key, failed, error)
    )

    obsolete_key(key) <= (
        Scans.finished_scan(name) & failure_count(key, name, row, _, _)
        & notin(Scans.due_row(name, row))
    )
    obsolete_key(key) <= (                      # an upgrade has removed the limit, or the task
        LogPort.beat(_) & LogPort.leadership(_) & Clocks.majority_contact(_)
        & failure_count(key, name, _, _, _) & notin(Attempts.attempt_limit(name, _, _))
    )
    LogPort.new_command(Command(RESET, version, me, 0.0, Failure(key, "", (), ""))) <= (
        obsolete_key(key) & Catalog.version(version) & LogPort.sender(me)
    )
