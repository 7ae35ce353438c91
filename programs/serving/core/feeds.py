"""Keeps the changes of some tables for a while, so that clients can follow them at any replica.

Compiled rules derive how a round changes each key. These changes get consecutive numbers, and are
part of the base. A cursor holds such a number, and the *origin* of the feed: the round in which the
feed began. The feed begins anew when its tables or their columns change, because such an upgrade
changes rows outside any round.
"""

from bloomish import (
    Any, Key, Max, Program, _, const, count, index, notin, now, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import BLOCK

block, clock, cluster, end, first, last, name, new, number, offset, old, origin, rank = variables(
    "block clock cluster end first last name new number offset old origin rank"
)
seconds, shape, stage, start, time, whole = variables("seconds shape stage start time whole")

SLACK = 1.0
"""An expired change may stay this many seconds longer, so that not every round has to delete
changes.
"""


class Feeds(Program):
    # --- provides

    # A change: the row `new` has replaced `old`, and either may be None. `last` marks the last
    # change of its round.
    stored_change = known_as("changes", table(
        block=Key(int), number=Key(int), time=float, table=str, old=Any, new=Any, last=bool,
        durable=True,
    ))
    # The feed holds the changes numbered from `first` up to `end`. It began with the number
    # `start`, and `whole` says that its tables were empty then.
    feed_span = known_as("feed", scratch(
        cluster=str, origin=int, start=int, whole=bool, first=int, end=int
    ))
    new_origin = scratch(position=int)      # the feed begins with this round

    # --- accepts

    # A hash of the feed's tables and their columns, and for how many seconds a change is kept.
    feed_shape = const(shape=str, seconds=float)
    # A change that this round makes. Changes of a lower `stage` come first, so that foreign keys
    # hold.
    new_change = scratch(stage=int, table=str, old=Any, new=Any)
    filled_table = scratch(table=str)       # the feed begins, and this table has rows already


class FeedRules(Answers, Clocks, Feeds, Rounds, LogPort):
    # The feed of this shape has begun in the round before `position`.
    feed_origin = table(one=Key(int), shape=str, position=int, start=int, whole=bool, durable=True)
    # The number of the oldest stored change, and the number of the next change. The table has no
    # row before the first change.
    change_span = table(first=Max(int), end=Max(int), durable=True)
    current_span = scratch(first=int, end=int)      # `change_span`, or (0, 0) if that is empty
    # `feed_origin`, if its shape is that of this version.
    current_origin = scratch(position=int, start=int, whole=bool)

    BASE = (Feeds.stored_change, feed_origin, change_span)

    current_span(first, end) <= change_span(first, end)
    current_span(0, 0) <= notin(change_span(_, _))
    current_origin(origin, start, whole) <= (
        feed_origin(_, shape, origin, start, whole) & Feeds.feed_shape(shape, _)
    )
    Feeds.new_origin(origin) <= Rounds.round_end(origin) & notin(current_origin(_, _, _))
    feed_origin(0, shape, origin, start, True) <+- (
        Feeds.new_origin(origin) & Feeds.feed_shape(shape, _) & current_span(_, start)
        & notin(Feeds.filled_table(_))
    )
    feed_origin(0, shape, origin, start, False) <+- (
        Feeds.new_origin(origin) & Feeds.feed_shape(shape, _) & current_span(_, start)
        & Feeds.filled_table(_)
    )
    Feeds.feed_span(cluster, origin, start, whole, first, end) <= (
        LogPort.identity(cluster) & current_origin(origin, start, whole) & current_span(first, end)
    )

    # --- number the changes of a round

    # Each change of this round, with its rank.
    ranked_change = scratch(rank=int, table=str, old=Any, new=Any)
    change_count = scratch(changes=int)  # how many changes the round has

    ranked_change(index((stage, name, old, new)), name, old, new) <= (
        Feeds.new_change(stage, name, old, new)
    )
    change_count(count()) <= Feeds.new_change(_, _, _, _)
    Feeds.stored_change(number // BLOCK, number, time, name, old, new, last) <+ (
        ranked_change(rank, name, old, new) & current_span(_, start) & (number == start + rank)
        & change_count(end) & (last == (rank + 1 == end)) & Rounds.round_time(time)
    )
    change_span(0, start + end) <+ current_span(_, start) & change_count(end)

    # --- a round deletes the expired changes of one block. An idle service must ask for such a
    # --- round

    # The block of the oldest change, and when that change must go.
    first_change = scratch(block=int, until=float)
    expired_block = scratch(block=int, time=float)  # this block's changes up to `time` are deleted
    expired_change = scratch(block=int, number=int)     # a change that this round deletes

    first_change(block, time + seconds + SLACK) <= (
        current_span(first, _) & (block == first // BLOCK) & Feeds.feed_shape(_, seconds)
        & Feeds.stored_change(block, first, time=time)
    )
    expired_block(block, clock - seconds) <= (
        Rounds.round_time(clock) & first_change(block, time) & (time <= clock)
        & Feeds.feed_shape(_, seconds)
    )
    expired_change(block, number) <= (
        expired_block(block, clock) & Feeds.stored_change(block, number, time=time)
        & (time <= clock)
    )
    Feeds.stored_change(block, number, time, name, old, new, last) <- (
        expired_change(block, number)
        & Feeds.stored_change(block, number, time, name, old, new, last)
    )
    change_span(number + 1, 0) <+ expired_change(_, number)
    Answers.sweep_wish(True) <= (
        LogPort.beat(_) & first_change(_, time) & Clocks.clock_correction(offset)
        & (time <= now() + offset)
    )
