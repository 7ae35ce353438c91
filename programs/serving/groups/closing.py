"""Closes a group, so that its locks go away and no new ones come.

- Before an upgrade, a group turns away new commits. The version changes only after a command has
  found no lock. So the writes of a commit always meet the tables that they were made for.
- For a backup, a group turns away all calls for some seconds. If all groups do so at once, and none
  has a lock, then no commit is under way, and their stores show one moment.

Either ends with its epoch. Queries of one key go on.
"""

from bloomish import (
    Any, Key, Max, _, as_record, here, input, notin, now, protocol, scratch, table, variables,
    when,
)
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.clocks import Clocks
from bloomish.programs.serving.draining import Draining
from bloomish.programs.serving.groups.debts import Debts
from bloomish.programs.serving.groups.records import CLOSE, Closing
from bloomish.programs.serving.records import Command

closing, command, configuration, epoch, me, name, offset, replica = variables(
    "closing command configuration epoch me name offset replica"
)
seconds, time, until = variables("seconds time until")

UPGRADE, NEVER = "", 1e18
"""The name and the end of the closing for an upgrade."""


class Closings(Debts):
    """In a turn, `shut` has the names of the closings that are in force."""

    locks = table(key=Key(Any), id=str, durable=True)
    closings = table(name=Key(str), epoch=int, until=float, durable=True)
    emptied = table(epoch=Max(int), durable=True)   # it was closed for an upgrade, and had no lock

    this_epoch = scratch(epoch=int)
    closing_now = scratch(closing=Closing)
    shut = scratch(name=str)
    protocol(by="the log", ordered=this_epoch)

    this_epoch(configuration.epoch) <= Base.current(configuration)
    closing_now(closing) <= (
        Base.commands(command, _) & (command.kind == CLOSE)
        & (closing == as_record(command.body, Closing)) & this_epoch(closing.epoch)
    )
    closings(closing.name, closing.epoch, closing.until) <+- closing_now(closing)
    emptied(closing.epoch) <+ closing_now(closing) & (closing.name == UPGRADE) & notin(locks(_, _))
    shut(name) <= (
        Base.turn_time(time) & closings(name, epoch, until) & this_epoch(epoch) & (time < until)
    )
    closings(name, epoch, until) <- (
        closings(name, epoch, until) & Base.order.applying(_, _, _, _, _) & Base.after(_)
        & notin(shut(name))
    )

    wished = scratch(closing=Closing)

    Base.order.submit(Command(CLOSE, name, me, 0.0, closing)) <= (
        wished(closing) & Base.version(name) & Base.order.sender(me)
    )

    # --- an upgrade closes the group only when all members have the new version

    unwilling = scratch(yes=bool)

    unwilling(True) <= (
        Base.order.log.newest(_, name) & Base.order.log.members(replica)
        & notin(Base.order.log.consents(replica, name))
    )
    wished(Closing(UPGRADE, epoch, NEVER)) <= (
        Base.order.log.detector.beat(_) & Base.order.log.detector.leader(here)
        & Base.order.log.newest(_, name) & notin(Base.order.log.in_use(name)) & notin(unwilling(_))
        & this_epoch(epoch) & notin(emptied(epoch)) & Clocks.hears_majority(_)
    )
    Base.order.log.lacking(here) <= this_epoch(epoch) & notin(emptied(epoch))
    Draining.reopen(here, epoch) <~ (
        Base.order.log.detector.beat(_) & Base.order.log.detector.leader(here) & unwilling(_)
        & this_epoch(epoch) & closings(UPGRADE, epoch, _)
    )

    # --- a pause. The same name with 0 seconds ends it

    pause = input(request=str, name=str, seconds=float)

    wished(Closing(name, epoch, until)) <= (
        pause(_, name, seconds) & (name != UPGRADE) & Clocks.correction(offset) & this_epoch(epoch)
        & (until == when(seconds > 0.0, now() + offset + seconds, 0.0))
    )
