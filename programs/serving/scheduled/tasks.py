"""Derives a row of `work` for each due row of a task.

The runtime runs the function, calls the task with the result, and reports that it is done. The id
of that call depends only on the cluster and the row. So only one result counts, even if the leader
changes.
"""

from bloomish import Any, Program, _, here, input, min_, notin, output, scratch, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.logged_calls import LoggedCalls
from bloomish.programs.serving.functions import key_of
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.scheduled.scans import Scans

call, error, key, name, row, salt = variables("call error key name row salt")


class Tasks(Program):
    # --- accepts

    work = output(key=str, task=str, row=Any)       # the runtime shall run the task on this row
    finished_work = known_as("worked", input(key=str))      # the runtime has ended this attempt
    task_error = input(task=str, error=str)  # an attempt at this task has ended with this error
    # The key of a row that gets no further attempt.
    exhausted_key = scratch(key=str, failed=str, error=str)


class TaskRules(Answers, Catalog, LoggedCalls, Scans, Tasks, LogPort):
    task_attempt = scratch(task=str, row=Any, key=str)  # an open attempt of a task, not of a timer

    Scans.new_attempt(name, row, key_of((salt, name, row))) <= (
        Scans.startable_row(name, row) & Catalog.operation(name, "task", _) & LogPort.salt(salt)
    )
    task_attempt(name, row, key) <= (
        Scans.open_attempt(name, row, key) & Catalog.operation(name, "task", _)
    )
    Tasks.work(key, name, row) <= (
        task_attempt(name, row, key) & notin(Tasks.exhausted_key(key, _, _))
        & notin(Answers.stored_answer(id=key))
    )
    Answers.task_result(call.id) <+ (
        LoggedCalls.running_call(call) & Catalog.operation(call.operation, "task", _)
        & Answers.new_answer(id=call.id)
    )

    Scans.ended_attempt(name, row) <= (
        Scans.new_attempt(name, row, key) & Answers.stored_answer(id=key)
    )
    Scans.ended_attempt(name, row) <= task_attempt(name, row, key) & Answers.stored_answer(id=key)
    Scans.ended_attempt(name, row) <= Tasks.finished_work(key) & task_attempt(name, row, key)
    Scans.last_error(name, min_(error)) <+- Tasks.task_error(name, error)

    # Close an attempt whose row is no longer due, or whose replica no longer leads. Its row then
    # leaves `work`, so the runtime does not begin it.
    Scans.open_attempt(name, row, key) <- (
        Scans.finished_scan(name) & task_attempt(name, row, key) & notin(Scans.due_row(name, row))
    )
    Scans.open_attempt(name, row, key) <- task_attempt(name, row, key) & notin(LogPort.leader(here))
