"""Deadlines: the replicas agree through the log on when a deadline has passed.

A command carries its deadline, which the replica that took the request has computed. Each replica
compares the deadlines with its own clock, and logs which deadlines have passed. So all replicas
stay equal, whatever their clocks say. A wrong clock only makes things happen early or late.
"""

from typing import Any as Expression

from bloomish import (
    Any, Program, _, min_, notin, now, periodic, protocol, scratch, table, variables,
)

name, present, time = variables("name present time")

PERIOD = 0.2
GRAIN = 0.125
"""Deadlines are rounded up to a multiple of this many seconds, so that many of them coincide."""


def rounded_up(time: Expression) -> Expression:
    """Return the time rounded up to a multiple of `GRAIN`."""
    return (time // GRAIN + 1) * GRAIN


class Clock(Program):
    """Finds out when deadlines have passed.

    A program that embeds it derives `deadlines`, and sends each row of `due` through the log. When
    that row is delivered, the program ends everything that is due by that time.

    The program may read `now()` only for collections that it declares inside this module, such as
    `clock.dated` in `limiter.py`.
    """

    protocol(by="the place in the log at which a deadline has passed")

    deadlines = scratch(time=float)
    due = scratch(time=float)

    beat = periodic(PERIOD)
    next = scratch(time=float)

    next(min_(time)) <= deadlines(time)
    due(now()) <= beat(_) & next(time) & (time <= now())


class Alarms(Clock):
    """A clock for single alarms. Derive `set`, and send each row of `rung` through the log."""

    set = scratch(time=float, name=Any)
    rung = table(time=float, name=Any)

    Clock.deadlines(time) <= set(time, _)
    rung(time, name) <+ (
        Clock.due(present) & Clock.deadlines(time) & (time <= present) & set(time, name)
    )
    rung(time, name) <- rung(time, name) & notin(set(time, name))
