"""Keeps the wrong clock of one replica out of the log.

The agreed time is the greatest clock in the log, so one fast clock would end all holds and leases.
Therefore a replica makes commands only while it hears a majority. If its clock is far from their
lower median, it uses that median. After a leap of its clock, it first compares the clocks anew.

A majority may be wrong, too. When the clocks are right again, the agreed time is ahead, and would
stand still. So the leader moves it on at half speed, until the clocks have caught up or an operator
sets it back.
"""

from bloomish import (
    Address, Key, _, channel, count, either, here, index, input, max_, notin, now, scratch, table,
    variables,
)
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.records import SET_BACK, TIME, Command

least, number, offset, other, replica, time = variables("least number offset other replica time")
agreed, me, seconds, version = variables("agreed me seconds version")

TOLERANCE = 1.0
"""How many seconds a clock may be from the median."""
JITTER = 0.25
"""Smaller changes of an offset are put down to the network."""
AWAKE, LEAP = 1.0, 5.0
"""Every how many seconds a replica notes its clock; by how many it may move on from that note."""
PACE = 0.05
"""By how many seconds a beat moves an agreed time that is ahead. A beat takes twice as long."""


class Clocks(Base):
    """On the scale of the log's time, the clock of this replica is `now()` plus `correction`."""

    clock_reading = channel(to=Address, replica=Address, time=float)

    offsets = table(replica=Key(Address), offset=float)     # its clock, less this one
    sampled = scratch(replica=Key(Address), offset=float)
    steady = scratch(replica=Address)
    heard = scratch(replica=Address, offset=float)
    sorted_offsets = scratch(rank=int, offset=float)
    heard_count = scratch(count=int)
    hears_majority = scratch(yes=bool)
    wrong_by = scratch(seconds=float)
    own_error = scratch(seconds=float)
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
    own_error(offset) <= wrong_by(offset)
    own_error(0.0) <= notin(wrong_by(_))
    correction(offset + seconds) <= own_error(offset) & Base.set_back(seconds)

    # --- a leap of this clock makes all offsets wrong. A stall looks the same

    awake = table(one=Key(int), time=float)         # about when the last beat was
    moved = scratch(seconds=float)
    confirmed = scratch(correction=float, until=float)      # it may date commands until then

    moved(abs(now() - time)) <= Base.order.log.detector.beat(_) & awake(_, time)
    awake(0, now()) <+- Base.order.log.detector.beat(_) & notin(awake(_, _))
    awake(0, now()) <+- moved(seconds) & (seconds > AWAKE)
    offsets(replica, offset) <- moved(seconds) & (seconds > LEAP) & offsets(replica, offset)
    confirmed(offset, time + LEAP) <= hears_majority(_) & correction(offset) & awake(_, time)

    # --- the agreed time is ahead. The leader counts its own beats: if it built on the agreed time,
    # --- groups that exchange commits would add up their steps

    set_time_back = input(seconds=float)            # the new sum of all setbacks
    paced = table(one=Key(int), time=float)
    too_far = scratch(time=float)
    in_step = scratch(time=float)
    pacing = scratch(time=float)

    too_far(agreed) <= (
        Base.order.log.detector.beat(_) & Base.order.log.ready(_) & Base.agreed(agreed)
        & confirmed(offset, _) & (agreed > now() + offset + 2 * TOLERANCE)
    )
    in_step(time) <= too_far(agreed) & paced(_, time) & (agreed <= time + TOLERANCE)
    pacing(time + PACE) <= in_step(time)
    pacing(agreed + PACE) <= too_far(agreed) & notin(in_step(_))
    paced(0, time) <+- pacing(time)
    paced(0, time) <- Base.order.log.detector.beat(_) & paced(0, time) & notin(too_far(_))
    Base.order.submit(Command(TIME, version, me, time, ())) <= (
        pacing(time) & Base.version(version) & Base.order.sender(me)
    )
    Base.order.submit(Command(SET_BACK, version, me, now() + offset + seconds, (seconds,))) <= (
        set_time_back(seconds) & confirmed(_, time) & (now() <= time) & own_error(offset)
        & Base.version(version) & Base.order.sender(me)
    )
