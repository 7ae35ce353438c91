"""Timers and tasks: at each beat, the leader looks for rows that are due in the base.

For the row of a timer, it makes a call. For the row of a task, it lists `work`. The runtime runs
the function, calls the task with the result, and inserts the key into `worked`. A row that stays
due is tried again, with growing pauses.

If the task has a number of attempts, the runtime inserts a failure into `attempt_failed` instead,
and the row waits until the log has counted it. When the attempts are used up, `work` names the
task's part `failed`, with the pair of the row and the last error. Both calls have the same id, so
only one of them takes effect.
"""

from typing import Any

from bloomish import (
    Key, _, const, count, here, index, input, min_, notin, now, output, scratch, table, variables,
)
from bloomish.programs.serving.attempts import Failures
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.clocks import Clocks
from bloomish.programs.serving.functions import key_of
from bloomish.programs.serving.pending import Bundles
from bloomish.programs.serving.records import (
    FAILURE, NOT_DUE, OK, RESET, Call, Command, Failure, Token,
)
from bloomish.programs.serving.requests import Requests

cluster, error, key, me, name, number, pause, rank, row, scan, until = variables(
    "cluster error key me name number pause rank row scan until"
)
failed, failure, limit, result, since, version = variables(
    "failed failure limit result since version"
)

AT_ONCE = 1000
"""How many rows of one timer or task are under way."""
FIRST_PAUSE, LONG_PAUSE = 0.2, 30.0
"""The pause doubles with each try, until it is long."""


class Scheduling(Requests, Failures):
    """For a call of `local` whose operation is a `scan`, compiled rules derive `due`."""

    scheduled = const(scan=Key(str), operation=str)
    attempt_limits = const(task=Key(str), attempts=int, failed=str)
    due = scratch(operation=str, row=Any)
    work = output(key=str, task=str, row=Any)
    worked = input(key=str)
    attempt_failed = input(key=str, error=str)
    raised = input(task=str, error=str)             # an attempt at the task has ended with it

    started = table(operation=Key(str), row=Key(Any), key=str)
    tries = table(operation=Key(str), row=Key(Any), count=int, pause=float, until=float)
    last_error = table(task=Key(str), error=str)    # of the last failed attempt, also of a timer
    used_up = scratch(key=str, failed=str, error=str)
    scanning = scratch(scan=str, operation=str)
    paused = scratch(operation=str, row=Any)
    eligible = scratch(rank=int, operation=str, row=Any)
    starting = scratch(operation=str, row=Any, key=str)
    fired = scratch(operation=str, row=Any, key=str)
    ended = scratch(operation=str, row=Any)
    scanned = scratch(operation=str)                # `due` has its rows

    scanning(scan, name) <+ (
        Base.order.log.detector.beat(_) & Base.order.log.detector.leader(here) & Bundles.serves(_)
        & Clocks.confirmed(_, until) & (now() <= until) & scheduled(scan, name)
    )
    Requests.trying(scan, scan, ()) <= scanning(scan, _)
    scanned(name) <= scanning(scan, name) & Requests.local.succeeded(scan)
    paused(name, row) <= (              # no pause gets longer because the clock was set back
        due(name, row) & tries(name, row, _, pause, until) & (until > now())
        & (until <= now() + pause)
    )
    eligible(index(row, per=name), name, row) <= due(name, row) & notin(paused(name, row))

    starting(name, row, key_of((me, now(), name, row))) <= (
        eligible(rank, name, row) & (rank < AT_ONCE) & notin(started(name, row, _))
        & Base.operations(name, "timer", _) & Base.order.sender(me)
    )
    fired(name, row, key) <+ starting(name, row, key) & Base.operations(name, "timer", _)
    Requests.asked(key, Call(key, name, row, False, False), Token("", 0, ())) <= (
        fired(name, row, key)
    )
    Requests.internal(key) <= Requests.replying(key, _, _, _) & started(_, _, key)
    ended(name, row) <= Requests.replying(key, _, _, _) & started(name, row, key)

    starting(name, row, key_of((cluster, name, row))) <= (
        eligible(rank, name, row) & (rank < AT_ONCE) & notin(started(name, row, _))
        & Base.operations(name, "task", _) & Base.order.log.salted_with(cluster)
    )
    work(key, name, row) <= (
        started(name, row, key) & Base.operations(name, "task", _) & notin(used_up(key, _, _))
        & notin(Base.answers(key, _, _, _, _))
    )
    ended(name, row) <= starting(name, row, key) & Base.answers(key, _, _, _, _)
    ended(name, row) <= started(name, row, key) & Base.answers(key, _, _, _, _)
    ended(name, row) <= worked(key) & started(name, row, key)

    started(name, row, key) <+ starting(name, row, key) & notin(ended(name, row))
    started(name, row, key) <- ended(name, row) & started(name, row, key)
    started(name, row, key) <- (        # the runner begins no work that has left `work`
        scanned(name) & Base.operations(name, "task", _) & started(name, row, key)
        & notin(due(name, row))
    )
    started(name, row, key) <- (
        started(name, row, key) & Base.operations(name, "task", _)
        & notin(Base.order.log.detector.leader(here))
    )
    last_error(name, min_(error)) <+- raised(name, error)
    last_error(name, min_(result.reason)) <+- (
        Requests.replying(key, result, _, _) & started(name, _, key) & (result.outcome != OK)
        & (result.reason != NOT_DUE)
    )

    # --- a number of attempts

    last_failure = scratch(failure=Failure)         # `failed` follows it without a pause
    resetting = scratch(key=str)

    Base.order.submit(Command(FAILURE, version, me, 0.0, Failure(key, name, row, error))) <= (
        attempt_failed(key, error) & started(name, row, key) & Base.version(version)
        & Base.order.sender(me)
    )
    last_failure(failure) <= (
        Failures.counted_failure(failure, limit) & attempt_limits(failure.task, limit, _)
    )
    ended(name, row) <= (
        Failures.reported_failure(_, failure) & started(name, row, failure.key)
        & notin(last_failure(failure))
    )
    ended(name, row) <= (               # a snapshot may swallow the command
        Base.order.installed(_, _) & attempt_limits(name, _, _) & started(name, row, _)
    )
    used_up(key, failed, error) <= (
        Failures.failures(key, name, _, number, error) & attempt_limits(name, limit, failed)
        & (number >= limit)
    )
    work(key, failed, (row, error)) <= started(_, row, key) & used_up(key, failed, error)

    resetting(key) <= (
        scanned(name) & Failures.failures(key, name, row, _, _) & notin(due(name, row))
    )
    resetting(key) <= (                 # an upgrade has removed the limit, or the task
        Base.order.log.detector.beat(_) & Base.order.log.ready(_) & Clocks.hears_majority(_)
        & Failures.failures(key, name, _, _, _) & notin(attempt_limits(name, _, _))
    )
    Base.order.submit(Command(RESET, version, me, 0.0, Failure(key, "", (), ""))) <= (
        resetting(key) & Base.version(version) & Base.order.sender(me)
    )

    # --- what `status` shows

    due_since = table(operation=Key(str), row=Key(Any), time=float)
    backlog = scratch(operation=Key(str), rows=int, oldest=(float, Any))

    due_since(name, row, now()) <+ due(name, row) & notin(due_since(name, row, _))
    due_since(name, row, since) <- (
        scanned(name) & due_since(name, row, since) & notin(due(name, row))
    )
    due_since(name, row, since) <- (
        due_since(name, row, since) & notin(Base.order.log.detector.leader(here))
    )
    backlog(name, count(), min_((since, row))) <= due_since(name, row, since)

    # --- pauses

    tries(name, row, 1, FIRST_PAUSE, now() + FIRST_PAUSE) <+- (
        ended(name, row) & notin(tries(name, row, _, _, _))
    )
    tries(name, row, number + 1, 2 * pause, now() + 2 * pause) <+- (
        ended(name, row) & tries(name, row, number, pause, _) & (pause < LONG_PAUSE)
    )
    tries(name, row, number + 1, pause, now() + pause) <+- (
        ended(name, row) & tries(name, row, number, pause, _) & (pause >= LONG_PAUSE)
    )
    tries(name, row, number, pause, until) <- (
        scanned(name) & tries(name, row, number, pause, until) & notin(due(name, row))
    )
    tries(name, row, number, pause, until) <- (
        tries(name, row, number, pause, until) & notin(Base.order.log.detector.leader(here))
    )
