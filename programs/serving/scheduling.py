"""Timers and tasks: at each beat, the leader looks for rows that are due in the base.

For the row of a timer, it makes a call. For the row of a task, it lists `work`. The runtime runs
the function, calls the task with the result, and inserts the key into `worked`. A row that stays
due is tried again, with growing pauses.
"""

from typing import Any

from bloomish import (
    Key, _, const, here, index, input, min_, notin, now, output, scratch, table, variables,
)
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.clocks import Clocks
from bloomish.programs.serving.functions import key_of
from bloomish.programs.serving.pending import Bundles
from bloomish.programs.serving.records import Call, Token
from bloomish.programs.serving.requests import Requests

cluster, error, key, me, name, number, pause, rank, row, scan, until = variables(
    "cluster error key me name number pause rank row scan until"
)

AT_ONCE = 1000
"""How many rows of one timer or task are under way."""
FIRST_PAUSE, LONG_PAUSE = 0.2, 30.0
"""The pause doubles with each try, until it is long."""


class Scheduling(Requests):
    """For a call of `local` whose operation is a `scan`, compiled rules derive `due`."""

    scheduled = const(scan=Key(str), operation=str)
    due = scratch(operation=str, row=Any)
    work = output(key=str, task=str, row=Any)
    worked = input(key=str)
    raised = input(task=str, error=str)             # an attempt at the task has ended with it

    started = table(operation=Key(str), row=Key(Any), key=str)
    tries = table(operation=Key(str), row=Key(Any), count=int, pause=float, until=float)
    last_error = table(task=Key(str), error=str)    # the task's last failed attempt ended with it
    scanning = scratch(scan=str, operation=str)
    paused = scratch(operation=str, row=Any)
    eligible = scratch(rank=int, operation=str, row=Any)
    starting = scratch(operation=str, row=Any, key=str)
    fired = scratch(operation=str, row=Any, key=str)
    ended = scratch(operation=str, row=Any)

    scanning(scan, name) <+ (
        Base.order.log.detector.beat(_) & Base.order.log.detector.leader(here) & Bundles.serves(_)
        & Clocks.hears_majority(_) & scheduled(scan, name)
    )
    Requests.trying(scan, scan, ()) <= scanning(scan, _)
    paused(name, row) <= due(name, row) & tries(name, row, _, _, until) & (until > now())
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
        & Base.operations(name, "task", _) & Base.order.log.identity(cluster)
    )
    work(key, name, row) <= started(name, row, key) & Base.operations(name, "task", _)
    ended(name, row) <= starting(name, row, key) & Base.answers(key, _, _, _, _)
    ended(name, row) <= worked(key) & started(name, row, key)

    started(name, row, key) <+ starting(name, row, key) & notin(ended(name, row))
    started(name, row, key) <- ended(name, row) & started(name, row, key)
    started(name, row, key) <- (        # the runner begins no work that has left `work`
        scanning(scan, name) & Base.operations(name, "task", _) & Requests.local.succeeded(scan)
        & started(name, row, key) & notin(due(name, row))
    )
    started(name, row, key) <- (
        started(name, row, key) & Base.operations(name, "task", _)
        & notin(Base.order.log.detector.leader(here))
    )
    last_error(name, min_(error)) <+- raised(name, error)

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
        scanning(scan, name) & Requests.local.succeeded(scan)
        & tries(name, row, number, pause, until) & notin(due(name, row))
    )
    tries(name, row, number, pause, until) <- (
        tries(name, row, number, pause, until) & notin(Base.order.log.detector.leader(here))
    )
