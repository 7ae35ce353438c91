"""The protocol that files of `bloomish coordinate -o` embed, if an earlier release printed them."""

from typing import Any

from bloomish import _, each, field, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.assembly import modules
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.logged_calls import LoggedCalls
from bloomish.programs.serving.core.queries import Queries
from bloomish.programs.serving.core.requests import Requests
from bloomish.programs.serving.core.rounds import RoundRules
from bloomish.programs.serving.free.admissions import Admissions
from bloomish.programs.serving.free.escrow import Escrow
from bloomish.programs.serving.free.polls import Polls
from bloomish.programs.serving.free.rights import Rights
from bloomish.programs.serving.scheduled.scans import Scans

row, rows, value = variables("row rows value")


class FormerNames(Answers, RoundRules):
    """The names that the compiler of release 0.5.0 used."""

    asked, queried = Requests.new_request, Queries.new_query
    entering, lifetimes = LoggedCalls.entering_call, Answers.lifetime
    bundled, reads_free_writes = Admissions.admitted_write, Polls.polling_query
    spending, lowering = Rights.lowered_value, Escrow.wanted_amount
    scheduled = Scans.schedule

    # A file of that release has rules that put the base into snapshots, but none for these newer
    # tables.
    for newer, type_ in ((RoundRules.setback_sum, float), (Answers.task_result, str)):
        LogPort.snapshot_row((f"serving.{newer.name}", value)) <= (
            LogPort.snapshot_taker(_) & newer(value)
        )
        newer(value) <- LogPort.new_snapshot(_, _) & newer(value)
        newer(field(row, 1, type_)) <+ (
            LogPort.new_snapshot(_, rows) & each(row, rows)
            & (field(row, 0, str) == f"serving.{newer.name}")
        )


def former_bases(*more: str) -> tuple[Any, ...]:
    """Return the modules for all features of release 0.5.0, and for the features `more`."""
    all_modules = modules(("FreeCalls", "Escrow", "Timers", "Tasks", *more))
    return (FormerNames, *(one for one in all_modules if one is not RoundRules))


class Serving(*former_bases()):  # type: ignore[misc]
    """A replica of a service, without the rules of its operations."""
