"""Rules between a user's program and a log.

A command of the log is a tuple: the name of the collection whose row it is, then the row.  If it is
for only some replicas, `@` follows the name, and a tuple of these replicas follows the row.  If
rules behind the log read `now()` or `random()`, a stamp follows: the sender's clock, and a seed.

In these templates, `row` stands for the columns of the user's collection, `to` for the address
that a channel has before them, and "entry" for its name.  Where several logs share the work, every
rule that submits, saves or removes a row has one more condition: `shard_of(key, logs) == number`.
"""

from bloomish import (
    Address,
    Any,
    Key,
    Max,
    Program,
    _,
    collect,
    each,
    field,
    here,
    notin,
    now,
    random,
    scratch,
    table,
    variables,
)
from bloomish.analysis.coordination.templates.tuple_fields import (
    label_of, receivers_of, row_of, seed_of, time_of,
)

at, command, node, nodes, number, parts, row, saved = variables(
    "at command node nodes number parts row saved"
)


class Log(Program):
    """What the log's module offers: see `programs/log/ordering.py`."""

    submit = scratch(command=Any)
    deliver = scratch(slot=int, command=Any)
    busy = scratch(yes=bool)
    imaged = scratch(slot=int)
    part = scratch(part=Any)
    installed = scratch(slot=int, parts=Any)


# ------------------------------------------------------------------ from the senders to the log


class Submitted(Log):
    """A row that was sent to every replica becomes one command.  `sent` has these rows."""

    sent = scratch(row=Any)

    Log.submit(("entry", row)) <= sent(row)


class SubmittedForSome(Log):
    """A row that was sent to some replicas becomes one command, which names these replicas."""

    sent = scratch(node=Address, row=Any)
    sent_to = scratch(nodes=Any, row=Any)

    sent_to(collect(node), row) <= sent(node, row)
    Log.submit(("entry@", row, nodes)) <= sent_to(nodes, row)


class Arrived(Log):
    """A node that gets a row from outside the cluster submits it as a command for all replicas."""

    entry = scratch(to=Address, row=Any)

    Log.submit(("entry", row)) <= entry(_, row)


class ArrivedForOne(Log):
    """A row of an input becomes a command only for the node that got the row."""

    entry = scratch(row=Any)

    Log.submit(("entry@", row, (here,))) <= entry(row)


class Volatile(Log):
    """A queue keeps the commands of an entry in memory: see `programs/log/turns.py`."""

    volatile = scratch(command=Any)

    volatile(command) <= Log.submit(command) & (label_of(command) == "entry")


class StampedOnce(Program):
    """A command that is derived in every tick keeps its first stamp, and so stays one command."""

    standing = scratch(command=Any)
    stamps = table(command=Key(Any), time=float, seed=float, durable=True)

    stamps(command, now(), random()) < +standing(command) & notin(stamps(command, _, _))
    stamps(command, at, number) < -stamps(command, at, number) & notin(standing(command))


# ------------------------------------------------------------------ from the log to the rules


class Delivered(Log):
    """The user's rules read `ordered` instead of the entry: the same rows, one in a tick."""

    ordered = scratch(to=Address, row=Any)  # rows of `entry` in the order of the log

    ordered(here, row_of(command)) <= Log.deliver(_, command) & (label_of(command) == "entry")


class DeliveredToSome(Log):
    """A command that names some nodes takes effect only at those nodes."""

    ordered = scratch(to=Address, row=Any)  # rows of `entry` in the order of the log

    ordered(here, row_of(command)) <= (
        Log.deliver(_, command)
        & (label_of(command) == "entry@")
        & each(node, receivers_of(command))
        & (node == here)
    )


class SeenByAll(Log):
    """Lets a replica see the commands for other replicas, if it must act on them as well."""

    seen = scratch(origin=Address, to=Address, row=Any)  # rows of `entry` and the node they are for

    seen(field((node,), 0, Address), field((node,), 0, Address), row_of(command)) <= (
        Log.deliver(_, command)
        & (label_of(command) == "entry@")
        & each(node, receivers_of(command))
    )


class Stamp(Log):
    """Reads the stamp of a command.  The caller says how many items to skip before it."""

    stamp = scratch(time=float, seed=float)

    stamp(time_of(command), seed_of(command)) <= (
        Log.deliver(_, command) & (label_of(command) == "entry")
    )


class AgreedTime(Program):
    """The user's rules read `time` instead of `now()`.  It never goes back."""

    stamp = scratch(time=float, seed=float)
    clock = table(time=Max(float))  # the greatest clock that the log has delivered
    time = scratch(time=float)

    clock(at) <= stamp(at, _)
    time(at) <= clock(at)


class AgreedSeed(Program):
    """The user's rules draw random numbers from `seed`, the seed of the last command."""

    stamp = scratch(time=float, seed=float)
    last = table(one=Key(int), seed=float)
    seed = scratch(seed=float)

    last(0, number) < +-stamp(_, number)
    seed(number) <= stamp(_, number)
    seed(number) <= last(0, number) & notin(stamp(_, _))


# ------------------------------------------------------------------------- the state of a replica


class Settled(Log):
    """The next command waits until no rule changes the state any more.

    `phase` changes in each tick of the wait, because a node whose tables stay equal stops ticking.
    """

    changing = scratch(yes=bool)
    phase = table(one=Key(int), phase=int)  # 2 in the first tick, then 0 and 1 in turn

    Log.busy(True) <= phase(_, 2)
    Log.busy(True) < +Log.deliver(_, _)
    Log.busy(True) < +changing(_)
    phase(0, (number + 1) % 2) < +-phase(0, number) & Log.busy(_)


class SettledImage(Log):
    """The first command after a snapshot waits in the same way."""

    Log.busy(True) < +Log.installed(_, _)


class Passing(Log):
    """A one-tick row counts as a change, because it is gone in the next tick."""

    changing = scratch(yes=bool)
    passing = scratch(row=Any)

    changing(True) <= passing(row)


class Copying(Log):
    """A `<+` rule fills a view.  `next` has its rows, and `last` those of the tick before."""

    changing = scratch(yes=bool)
    next = scratch(row=Any)
    last = scratch(row=Any)

    last(row) < +next(row)
    changing(True) <= next(row) & notin(last(row))
    changing(True) <= last(row) & notin(next(row))


class Adding(Log):
    """The log waits while a rule is about to add a new row, from `next`, to the table `state`."""

    changing = scratch(yes=bool)
    next = scratch(row=Any)
    state = table(row=Any)

    changing(True) <= next(row) & notin(state(row))


class Removing(Log):
    """The log waits while a rule is about to remove a row, in `next`, from the table `state`."""

    changing = scratch(yes=bool)
    next = scratch(row=Any)
    state = table(row=Any)

    changing(True) <= next(row) & state(row)


class Saved(Log):
    """The log's snapshots save a table of delivered rows, and replace it when installed."""

    state = table(row=Any)

    Log.part(("entry", row)) <= Log.imaged(_) & state(row)
    state(row) < -Log.installed(_, _) & state(row)
    state(row_of(saved)) < +(
        Log.installed(_, parts) & each(saved, parts) & (label_of(saved) == "entry")
    )
