"""Decides whether a call may have its keys in this group: now, later, or not at all.

A call that meets a lock, or a waiting call, joins the queues of all its keys here at once. The
queues are in the base, and the log goes on. When a call is the first in all its queues, and its
keys are unlocked, the replica delivers its command again. That takes a tick between two turns, and
no message. A commit takes its groups in ascending order, so no calls wait for each other in a
circle. Locks never time out.
"""

from bloomish import (
    Address, Any, Key, _, as_record, const, count, max_, min_, notin, scratch, table, use,
    variables,
)
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.groups.closing import UPGRADE, Closings
from bloomish.programs.serving.groups.contacts import Contacts
from bloomish.programs.serving.groups.keys import Keys, group_of_key
from bloomish.programs.serving.groups.records import VISIT, Commit
from bloomish.programs.serving.reads import LatestReads
from bloomish.programs.serving.records import BARRIER, CALL, RETRY, Call, Command, Ordered, Result
from bloomish.programs.serving.requests import Requests

call, clock, command, commit, first, id_, key, least, name, number, other, position = variables(
    "call clock command commit first id_ key least name number other position"
)
looked, reason, request, runs, sender, slot = variables("looked reason request runs sender slot")

LONGEST_QUEUE = 1000
"""If so many calls wait for a key, no further one begins in its group."""


class Locks(Closings):
    """The calls in `going` have their keys. Those that are `commits` do not run in `Base`."""

    spread = const(operation=str)                   # its keys may be in other groups
    claimed = use(Keys)

    queue = table(key=Any, position=int, id=str, durable=True)
    parked = table(position=Key(int), id=Key(str), keys=int, command=Command, durable=True)

    # --- the calls of this tick, and their keys. While nothing is in the way, a call of one key is
    # --- left to `Base`

    contended = scratch(yes=bool)
    noticed = scratch(sender=Address, clock=float, call=Call, looked=int)
    callers = scratch(id=str, command=Command, call=Call)
    visitors = scratch(id=str, command=Command, commit=Commit, runs=bool)
    claiming = scratch(id=str, command=Command, call=Call)
    placed = scratch(id=str, key=Any, group=int)
    own_keys = scratch(id=str, key=Any)
    stops = scratch(id=str, first=int, last=int)
    commits = scratch(id=str)
    astray = scratch(id=str, first=int)             # a timer is called where its row is due

    contended(True) <= Closings.locks(_, _)
    contended(True) <= parked(_, _, _, _)
    contended(True) <= Closings.closings(_, _, _)
    noticed(sender, clock, call, looked) <= (
        contended(_) & Base.delivered(sender, clock, call, looked, True, True)
        & (call.operation != BARRIER)
    )
    noticed(sender, clock, call, looked) <= (
        Base.delivered(sender, clock, call, looked, True, True) & spread(call.operation)
    )
    callers(call.id, Command(CALL, name, sender, clock, Ordered(call, looked)), call) <= (
        noticed(sender, clock, call, looked) & Base.version(name) & Base.horizon(least)
        & (looked >= least) & notin(Base.answers(call.id, _, _, _, _))
    )
    visitors(commit.call.id, command, commit, runs) <= (
        Base.commands(command, runs) & (command.kind == VISIT)
        & (commit == as_record(command.body, Commit))
    )
    claiming <= callers
    claiming(id_, command, commit.call) <= (
        visitors(id_, command, commit, _) & Base.version(command.version)
    )
    claimed.call(id_, id_, call.operation, call.arguments) <= claiming(id_, _, call)
    placed(id_, key, group_of_key(key, number)) <= (
        claimed.call(id_, _, name, _) & spread(name) & claimed.key(id_, key)
        & Contacts.group_count(number)
    )
    own_keys(id_, key) <= claimed.key(id_, key) & notin(placed(id_, key, _))
    own_keys(id_, key) <= placed(id_, key, other) & Contacts.group(other)
    stops(id_, min_(other), max_(other)) <= commits(id_) & placed(id_, _, other)
    commits(id_) <= placed(id_, _, other) & notin(Contacts.group(other))
    commits(id_) <= visitors(id_, _, _, _)
    astray(id_, first) <= stops(id_, first, _) & notin(Contacts.group(first)) & callers(id_, _, _)

    # --- a call whose time has come. The log waits for it

    front = scratch(key=Any, position=int)
    clear = scratch(position=int, id=str, keys=int)
    next_up = scratch(position=int, id=str, command=Command)
    resumed = scratch(position=int, id=str)

    front(key, min_(position)) <= queue(key, position, _)
    clear(position, id_, count()) <= (
        front(key, position) & queue(key, position, id_) & notin(Closings.locks(key, _))
    )
    next_up(position, id_, command) <= (
        clear(position, id_, number) & parked(position, id_, number, command)
    )
    Base.order.busy(True) <= next_up(_, _, _)
    Base.order.due(slot, command) <= (
        next_up(_, _, command) & Base.order.log.applied(slot) & notin(Base.order.installed(_, _))
    )
    resumed(position, id_) <= Base.after(_) & next_up(position, id_, _)
    queue(key, position, id_) <- resumed(position, id_) & queue(key, position, id_)
    parked(position, id_, number, command) <- (
        resumed(position, id_) & parked(position, id_, number, command)
    )

    # --- a new call. Of two reasons for a retry, its client gets the first in the alphabet

    lengths = scratch(key=Any, calls=int)
    turned = scratch(id=str, reason=str)
    blocked = scratch(id=str)
    queuing = scratch(id=str, keys=int)
    going = scratch(id=str)

    lengths(key, count()) <= queue(key, _, _)
    turned(id_, "a backup is being made") <= (
        Closings.shut(name) & (name != UPGRADE) & claiming(id_, _, _) & notin(resumed(_, id_))
    )
    turned(id_, "a group of its keys is about to be upgraded") <= (
        Closings.shut(UPGRADE) & commits(id_) & notin(resumed(_, id_))
    )
    turned(id_, "the groups of its keys run different versions") <= (
        visitors(id_, _, _, _) & notin(claiming(id_, _, _))
    )
    turned(id_, f"{LONGEST_QUEUE:,} calls wait for one of its keys") <= (
        own_keys(id_, key) & lengths(key, number) & (number >= LONGEST_QUEUE)
        & callers(id_, _, _) & notin(resumed(_, id_))
    )
    blocked(id_) <= (
        own_keys(id_, key) & Closings.locks(key, _) & notin(astray(id_, _)) & notin(turned(id_, _))
    )
    blocked(id_) <= (
        own_keys(id_, key) & front(key, _) & notin(astray(id_, _)) & notin(turned(id_, _))
        & notin(resumed(_, id_))
    )
    queuing(id_, count()) <= blocked(id_) & own_keys(id_, _)
    queue(key, position, id_) <+ blocked(id_) & own_keys(id_, key) & Base.after(position)
    parked(position, id_, number, command) <+ (
        queuing(id_, number) & claiming(id_, command, _) & Base.after(position)
    )
    going(id_) <= commits(id_) & notin(turned(id_, _)) & notin(blocked(id_))

    Base.stale(id_) <= turned(id_, _)
    Base.stale(id_) <= blocked(id_)
    Base.stale(id_) <= commits(id_)
    Base.decided(id_, Result(RETRY, reason, ())) <= turned(id_, reason)

    Base.entering(command, call.id, call.operation, call.arguments) <= (
        Base.order.entering(_, command) & (as_record(command, Command).kind == VISIT)
        & Base.version(as_record(command, Command).version)
        & (call == as_record(as_record(command, Command).body, Commit).call)
    )

    # --- a query of one key has passed a barrier. The holder of its lock may have been answered

    read = use(Keys)
    obstacles = table(request=str, key=Any, id=str)

    read.call(request, request, call.operation, call.arguments) <= LatestReads.passed(request, call)
    obstacles(request, key, id_) <+ read.key(request, key) & Closings.locks(key, id_)
    obstacles(request, key, id_) <- obstacles(request, key, id_) & notin(Closings.locks(key, id_))
    Requests.behind(request) <= obstacles(request, key, id_) & Closings.locks(key, id_)
