"""The failed attempts of tasks that have a number of attempts.

The log counts them, so that a new leader goes on where the last one has ended.
"""

from bloomish import Any, Key, _, as_record, either, notin, scratch, table, variables
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.records import FAILURE, RESET, Command, Failure

command, error, failure, key, kind, name, number, row = variables(
    "command error failure key kind name number row"
)

TABLES = ("failures",)
"""What snapshots carry of this part of the base."""


class Failures(Base):
    """A count ends with the command `RESET`, or when the call with its key is remembered."""

    failures = table(key=Key(str), task=str, row=Any, count=int, error=str, durable=True)
    reported_failure = scratch(kind=str, failure=Failure)
    new_failure = scratch(failure=Failure)
    counted_failure = scratch(failure=Failure, count=int)

    Base.order.touched(command, (failure.key,)) <= (
        Base.order.entering(_, command) & (kind == as_record(command, Command).kind)
        & either(kind == FAILURE, kind == RESET)
        & (failure == as_record(as_record(command, Command).body, Failure))
    )
    reported_failure(command.kind, as_record(command.body, Failure)) <= (
        Base.commands(command, _) & either(command.kind == FAILURE, command.kind == RESET)
    )
    new_failure(failure) <= (
        reported_failure(FAILURE, failure) & notin(Base.answers(failure.key, _, _, _, _))
        & notin(Base.recorded(failure.key, _, _, _))
    )
    counted_failure(failure, 1) <= new_failure(failure) & notin(failures(failure.key, _, _, _, _))
    counted_failure(failure, number + 1) <= (
        new_failure(failure) & failures(failure.key, _, _, number, _)
    )
    failures(failure.key, failure.task, failure.row, number, failure.error) <+- (
        counted_failure(failure, number)
    )
    failures(failure.key, name, row, number, error) <- (
        reported_failure(RESET, failure) & failures(failure.key, name, row, number, error)
    )
    failures(key, name, row, number, error) <- (
        Base.recorded(key, _, _, _) & failures(key, name, row, number, error)
    )
