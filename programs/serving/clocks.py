"""Keeps the wrong clock of one replica out of the log.

The agreed time is the greatest clock in the log, so one fast clock would end all holds and leases.
Therefore a replica makes commands only while it hears a majority. If its clock is far from their
lower median, it uses that median.
"""

from bloomish import (
    Address, Key, _, channel, count, either, here, index, max_, notin, now, scratch, table,
    variables,
)
from bloomish.programs.serving.base import Base

least, number, offset, other, replica, time = variables("least number offset other replica time")

TOLERANCE = 1.0
"""How many seconds a clock may be from the median."""
JITTER = 0.25
"""Smaller changes of an offset are put down to the network."""


class Clocks(Base):
    """The clock of this replica is `now()` plus `correction`."""

    clock_reading = channel(to=Address, replica=Address, time=float)

    offsets = table(replica=Key(Address), offset=float)     # its clock, less this one
    sampled = scratch(replica=Key(Address), offset=float)
    steady = scratch(replica=Address)
    heard = scratch(replica=Address, offset=float)
    sorted_offsets = scratch(rank=int, offset=float)
    heard_count = scratch(count=int)
    hears_majority = scratch(yes=bool)
    wrong_by = scratch(seconds=float)
    correction = scratch(seconds=float)

    clock_reading(replica, here, now()) <~ (
        Base.order.log.detector.beat(_) & Base.order.log.peers(replica) & (replica != here)
    )
    sampled(replica, max_(time - now())) <= clock_reading(_, replica, time)
    steady(replica) <= (
        sampled(replica, offset) & offsets(replica, other)
        & (offset - other < JITTER) & (other - offset < JITTER)
    )
    offsets(replica, offset) <+- sampled(replica, offset) & notin(steady(replica))

    heard(here, 0.0) <= Base.order.log.voting(_)
    heard(replica, offset) <= (
        offsets(replica, offset) & Base.order.log.peers(replica)
        & notin(Base.order.log.detector.suspect(replica))
    )
    sorted_offsets(index((offset, replica)), offset) <= heard(replica, offset)
    heard_count(count()) <= heard(_, _)
    hears_majority(True) <= (
        heard_count(number) & Base.order.log.quorum(_, least) & (number >= least)
    )
    wrong_by(offset) <= (
        hears_majority(_) & heard_count(number) & sorted_offsets((number - 1) // 2, offset)
        & either(offset > TOLERANCE, offset < -TOLERANCE)
    )
    correction(offset) <= wrong_by(offset)
    correction(0.0) <= notin(wrong_by(_))
