"""Keeps the wrong clock of one replica out of the log.

The agreed time is the greatest clock in the log, so one fast clock would end all holds and leases.
Therefore a replica makes commands only while it hears a majority. If its clock is far from their
lower median, it uses that median. After a leap of its clock, it first compares the clocks anew.

A majority may be wrong, too. When the clocks are right again, the agreed time is ahead, and would
stand still. So the leader moves it on at half speed, until the clocks have caught up or an operator
sets it back.
"""

from bloomish import (
    Address, Key, Program, _, channel, count, either, here, index, input, max_, notin, now, scratch,
    table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.names import known_as, sent_as
from bloomish.programs.serving.records import SET_BACK, TIME, Command, Setback

agreed, least, me, member, name, number, offset, other, replica, seconds, time, until = variables(
    "agreed least me member name number offset other replica seconds time until"
)

TOLERANCE = 1.0
"""How many seconds a clock may be from the median."""
JITTER = 0.25
"""Smaller changes of an offset are put down to the network."""
AWAKE, LEAP = 1.0, 5.0
"""Every how many seconds a replica notes its clock; by how many it may move on from that note."""
PACE = 0.05
"""By how many seconds a beat moves an agreed time that is ahead. A beat takes twice as long."""


class Clocks(Program):
    # --- provides

    majority_contact = scratch(yes=bool)        # this replica hears a majority of the members
    clock_correction = scratch(seconds=float)   # `now()` plus this is on the scale of the log
    # Until that time, this replica may date its commands with `now()` plus this correction.
    trusted_clock = scratch(correction=float, until=float)
    last_beat = table(one=Key(int), time=float)     # about when this process last had a beat

    # --- accepts

    # An operator gives the new sum of all setbacks.
    setback_request = known_as("set_time_back", input(seconds=float))


class ClockRules(Catalog, Clocks, Rounds, LogPort):
    # At each beat, a member tells the others its clock.
    clock_reading = sent_as("Clocks.clock_reading", channel(
        to=Address, replica=Address, time=float
    ))

    clock_offset = table(replica=Key(Address), offset=float)    # its clock, less this one
    new_offset = scratch(replica=Key(Address), offset=float)    # by a reading of this tick
    steady_replica = scratch(replica=Address)               # its new offset is about the old one
    live_offset = scratch(replica=Address, offset=float)    # that of a member that seems to be up
    ranked_offset = scratch(rank=int, offset=float)         # the live offsets in their order
    offset_count = scratch(count=int)                       # how many live offsets there are
    large_median = scratch(seconds=float)       # the lower median, if it is beyond the tolerance
    clock_error = scratch(seconds=float)        # by so much this clock is taken to be behind

    clock_reading(member.replica, here, now()) <~ (
        LogPort.beat(_) & LogPort.voting_epoch(_) & LogPort.member(member)
        & (member.replica != here)
    )
    new_offset(replica, max_(time - now())) <= clock_reading(_, replica, time)
    steady_replica(replica) <= (
        new_offset(replica, offset) & clock_offset(replica, other)
        & (offset - other < JITTER) & (other - offset < JITTER)
    )
    clock_offset(replica, offset) <+- new_offset(replica, offset) & notin(steady_replica(replica))

    live_offset(here, 0.0) <= LogPort.voting_epoch(_)
    live_offset(member.replica, offset) <= (
        LogPort.voting_epoch(_) & LogPort.member(member) & clock_offset(member.replica, offset)
        & notin(LogPort.suspect(member.replica))
    )
    ranked_offset(index((offset, replica)), offset) <= live_offset(replica, offset)
    offset_count(count()) <= live_offset(_, _)
    Clocks.majority_contact(True) <= (
        offset_count(number) & LogPort.quorum(_, least) & (number >= least)
    )
    large_median(offset) <= (
        Clocks.majority_contact(_) & offset_count(number) & ranked_offset((number - 1) // 2, offset)
        & either(offset > TOLERANCE, offset < -TOLERANCE)
    )
    clock_error(offset) <= large_median(offset)
    clock_error(0.0) <= notin(large_median(_))
    Clocks.clock_correction(offset + seconds) <= clock_error(offset) & Rounds.setback(seconds)

    # --- a leap of this clock makes all offsets wrong. A stall looks the same

    clock_step = scratch(seconds=float)         # at a beat: how far the clock is from `last_beat`

    clock_step(abs(now() - time)) <= LogPort.beat(_) & Clocks.last_beat(_, time)
    Clocks.last_beat(0, now()) <+- LogPort.beat(_) & notin(Clocks.last_beat(_, _))
    Clocks.last_beat(0, now()) <+- clock_step(seconds) & (seconds > AWAKE)
    clock_offset(replica, offset) <- (
        clock_step(seconds) & (seconds > LEAP) & clock_offset(replica, offset)
    )
    Clocks.trusted_clock(offset, time + LEAP) <= (
        Clocks.majority_contact(_) & Clocks.clock_correction(offset) & Clocks.last_beat(_, time)
    )

    # --- the agreed time is ahead. The leader counts its own beats: if it built on the agreed time,
    # --- groups that exchange commits would add up their steps

    future_time = scratch(time=float)           # at a beat of the leader: the log's time, if ahead
    last_pace = table(one=Key(int), time=float)     # the time that this leader has sent last
    current_pace = scratch(time=float)          # the last pace, unless the log's time has left it
    new_pace = scratch(time=float)              # the time that this leader sends now

    future_time(agreed) <= (
        LogPort.beat(_) & LogPort.leadership(_) & Rounds.log_time(agreed)
        & Clocks.trusted_clock(offset, _) & (agreed > now() + offset + 2 * TOLERANCE)
    )
    current_pace(time) <= future_time(agreed) & last_pace(_, time) & (agreed <= time + TOLERANCE)
    new_pace(time + PACE) <= current_pace(time)
    new_pace(agreed + PACE) <= future_time(agreed) & notin(current_pace(_))
    last_pace(0, time) <+- new_pace(time)
    last_pace(0, time) <- LogPort.beat(_) & last_pace(0, time) & notin(future_time(_))
    LogPort.new_command(Command(TIME, name, me, time, ())) <= (
        new_pace(time) & Catalog.version(name) & LogPort.sender(me)
    )
    LogPort.new_command(Command(SET_BACK, name, me, time, Setback(seconds))) <= (
        Clocks.setback_request(seconds) & Clocks.trusted_clock(_, until) & (now() <= until)
        & clock_error(offset) & (time == now() + offset + seconds) & Catalog.version(name)
        & LogPort.sender(me)
    )
