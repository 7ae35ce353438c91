"""Free calls that a replica has answered, on their way into the log.

A replica numbers such calls, and keeps them on its disk. It sends the oldest ones as one command, a
*bundle*. The log keeps no order among the commands of a sender, so only one bundle is under way.

After a start, the numbers go on from the time in microseconds. So a replica with an older copy of
its disk uses none twice, and the log takes its new calls.
"""

from typing import Any

from bloomish import (
    Address, Key, Max, _, collect, count, each, here, min_, notin, now, scratch, table,
    variables,
)
from bloomish.programs.log.interface import Member
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.clocks import Clocks
from bloomish.programs.serving.functions import fitting
from bloomish.programs.serving.records import BUNDLE, Bundle, Command, Pending

call, calls, command, covered, disk, floor, given, last, least, lifetime, me, member = variables(
    "call calls command covered disk floor given last least lifetime me member"
)
name, number, offset, pinned, position, replica, saw, sender, sequence, size_, sizes = variables(
    "name number offset pinned position replica saw sender sequence size_ sizes"
)
id_, time, until, write = variables("id_ time until write")



class Bundles(Clocks):
    """Compiled rules apply `unlogged` to the base, in order. The result is the *view*."""

    numbers = table(sender=Key(Address), last=Max(int), durable=True)
    pending = table(
        sender=Key(Address), number=Key(int), id=str, version=str, saw=int, size=int, call=Pending,
        durable=True,
    )
    bundle = table(sender=Key(Address), sequence=int, command=Command, durable=True)

    last_number = scratch(number=int)
    numbered_up_to = table(number=Max(int))         # the next call gets a greater number
    pending_count = scratch(calls=int)
    in_log = scratch(sequence=int, number=int)      # this sender's last bundle and call in the base
    ahead = scratch(yes=bool)                       # some calls are not in the base
    expelled = scratch(yes=bool)
    serves = scratch(epoch=int)                     # this replica is a member, and applies the log
    live = scratch(number=int, id=str, saw=int, size=int, call=Pending)
    unlogged = scratch(number=int, write=Any)

    last_number(number) <= Base.order.sender(me) & numbers(me, number)
    last_number(0) <= Base.order.sender(me) & notin(numbers(me, _))
    numbered_up_to(number) <= last_number(number)
    numbered_up_to(number) <= Base.order.log.disk_start(number, False)
    in_log(sequence, number) <= Base.order.sender(me) & Base.senders(me, sequence, number)
    in_log(0, 0) <= Base.order.sender(me) & notin(Base.senders(me, _, _))
    ahead(True) <= last_number(last) & in_log(_, number) & (last > number)
    expelled(True) <= Base.current(_) & notin(Base.order.log.voting(_))
    serves(number) <= Base.order.log.voting(number) & notin(Base.order.log.halted(_))

    # --- a call is pending until the base has it, or a copy that another replica has answered. The
    # --- calls of another disk, of another version or of a removed replica are lost

    live(number, id_, saw, size_, call) <= (
        pending(me, number, id_, name, saw, size_, call) & Base.order.sender(me)
        & Base.version(name) & in_log(_, last) & (number > last)
        & notin(Base.answers(id_, _, _, _, _)) & notin(expelled(_))
    )
    pending(sender, number, id_, name, saw, size_, call) <- (
        pending(sender, number, id_, name, saw, size_, call) & notin(live(number, id_, _, _, _))
    )
    unlogged(number, write) <= live(number, _, _, _, call) & each(write, call.writes)
    pending_count(count()) <= pending(_, _, _, _, _, _, _)

    # --- an older copy of a disk may answer calls before it learns of such a change

    lost = table(sender=Address, id=str, writes=Any, durable=True)
    doubtful = scratch(sender=Address, number=int, version=str, call=Pending)

    doubtful(me, number, name, call) <= (
        Base.order.log.abstains(_) & pending(me, number, id_, name, _, _, call)
        & Base.order.sender(me) & notin(Base.answers(id_, _, _, _, _))
    )
    lost(me, call.id, call.writes) <+ doubtful(me, _, name, call) & notin(Base.version(name))
    lost(me, call.id, call.writes) <+ (
        doubtful(me, number, _, call) & expelled(_) & in_log(_, last) & (number > last)
    )
    lost(sender, id_, write) <- lost(sender, id_, write) & Base.order.log.acting(_)

    # --- a bundle

    sweeping = scratch(yes=bool)                    # old ids wait for a command of this replica
    bundling = scratch(time=float)
    sized = scratch(number=int, size=int)
    all_sizes = scratch(sizes=Any)
    cut = scratch(covered=int)
    chosen = scratch(calls=Any)
    carried = scratch(calls=Any)
    bounds = scratch(position=int)
    reported = scratch(floor=int)
    wanted = scratch(yes=bool)

    wanted(True) <= ahead(_) & notin(bundle(_, _, _))
    wanted(True) <= sweeping(_) & notin(bundle(_, _, _))
    bundling(now() + offset) <= (
        wanted(_) & serves(_) & Clocks.confirmed(offset, until) & (now() <= until)
    )
    sized(0, 0) <= bundling(_)
    sized(number, size_) <= bundling(_) & live(number, _, _, size_, _)
    all_sizes(collect((number, size_))) <= sized(number, size_)
    cut(fitting(sizes, last)) <= all_sizes(sizes) & last_number(last)
    chosen(collect(call)) <= cut(covered) & live(number, _, _, _, call) & (number <= covered)
    carried(calls) <= chosen(calls)
    carried(()) <= cut(_) & notin(chosen(_))
    bounds(position) <= cut(_) & Base.order.log.applied(position)
    bounds(saw) <= cut(covered) & live(number, _, saw, _, _) & (number > covered)
    reported(min_(position)) <= bounds(position)
    bundle(me, sequence + 1, Command(BUNDLE, name, me, time, command)) <+ (
        bundling(time) & cut(covered) & carried(calls) & reported(floor) & Base.order.sender(me)
        & in_log(sequence, _) & Base.version(name) & Base.order.log.disk(disk)
        & (replica == here)
        & (command == Bundle(sequence + 1, Member(replica, disk), covered, floor, calls))
    )

    under_way = scratch(sender=Address, command=Command)

    under_way(me, command) <= (
        bundle(me, sequence, command) & Base.order.sender(me) & in_log(last, _) & (sequence > last)
        & notin(expelled(_))
    )
    Base.order.keep(command) <= under_way(_, command)
    bundle(me, sequence, command) <- bundle(me, sequence, command) & notin(under_way(me, _))

    # --- only a turn forgets ids, so an idle service needs empty bundles

    overdue = scratch(pinned=bool, position=int)
    reached = scratch(replica=Address, position=int)
    holds_back = scratch(replica=Address, position=int)

    overdue(pinned, position) <= (
        Base.order.log.detector.beat(_) & Base.spans(given, pinned, number, _)
        & Base.batches(given, pinned, number, time, position) & Base.lifetimes(given, lifetime)
        & Clocks.correction(offset) & (time + lifetime <= now() + offset)
    )
    reached(replica, position) <= (
        overdue(True, position) & Base.floors(replica, least) & (least >= position)
    )
    holds_back(member.replica, position) <= (
        overdue(True, position) & Base.members(member) & notin(reached(member.replica, position))
    )
    sweeping(True) <+ holds_back(here, _)
    sweeping(True) <+ overdue(False, _) & Base.order.log.detector.leader(here)
    sweeping(True) <+ (
        overdue(True, position) & Base.order.log.detector.leader(here)
        & notin(holds_back(_, position))
    )
