"""Modules that close the windows and the rounds of a stream, wait for rest, and sort by time.

`coordinate` embeds them, and adds the rules that connect them to a program.

- A *watermark* says that an input gets no more rows with a smaller time.
- A *mark* says the same of a channel. It travels behind the rows, on a FIFO channel.
- The *frontier* of a channel is the least mark of all its producers.
- A window is *closed* when no row can change it any more. Its result is then emitted, once.

Each of these bounds takes effect one tick after it is known. So a row that arrived together with
the bound is already in its table, even if a rule stores that row with `<+`. The exception is a
producer that stores no rows: it sends its mark in the tick of the watermark.

Sources: Akidau et al., "The Dataflow Model" (VLDB 2015); Murray et al., "Naiad: A Timely Dataflow
System" (SOSP 2013); Malewicz et al., "Pregel" (SIGMOD 2010).
"""

from bloomish import (
    Address, Any, Key, Program, _, channel, const, field, here, max_, min_, notin, scratch, table,
    variables,
)
from bloomish.programs.log.rounds import InRounds

command, key, name, node, old, rows, stamp, step, time, window = variables(
    "command key name node old rows stamp step time window"
)

FIRST, LAST, NEVER = -(1 << 60), 1 << 60, 1 << 61
"""The stamps of all rounds lie between `FIRST` and `LAST`. A node without work reports `NEVER`."""


class Rising(Program):
    """Remembers the greatest time that `given` has had before this tick."""

    given = scratch(time=Any)
    greatest = scratch(time=Any)
    passed = table(one=Key(int), time=Any, durable=True)

    greatest(max_(time)) <= given(time)
    passed(0, time) <+ greatest(time) & notin(passed(_, _))
    passed(0, time) <+- greatest(time) & passed(_, old) & (time > old)


class Late(Program):
    """Counts for each input the late rows: those whose time was already below the watermark."""

    rows_in_tick = scratch(input=Key(str), rows=int)
    rows_in_all = table(input=Key(str), rows=int, durable=True)

    rows_in_all(name, rows) <+ rows_in_tick(name, rows) & notin(rows_in_all(name, _))
    rows_in_all(name, old + rows) <+- rows_in_tick(name, rows) & rows_in_all(name, old)


class Marks(Program):
    """The messages from the producers of a channel to its consumers."""

    mark = channel(to=Address, producer=Address, time=Any, fifo=True)


class Marking(Marks):
    """Tells the `consumers` each new value of `least`, the least time that this node may send."""

    consumers = scratch(node=Address)
    least = scratch(time=Any)

    Marks.mark(node, here, time) <~ least(time) & consumers(node)


class Frontier(Marks):
    """Derives the least mark of all `producers`, once each has sent one."""

    producers = scratch(node=Address)
    newest = scratch(producer=Key(Address), time=Any)
    marks = table(producer=Key(Address), time=Any, durable=True)
    silent = scratch(producer=Address)
    frontier = scratch(time=Any)
    holders = scratch(producer=Address)     # the producers whose next marks the frontier waits for

    newest(node, max_(time)) <= Marks.mark(_, node, time)
    marks(node, time) <+ newest(node, time) & notin(marks(node, _))
    marks(node, time) <+- newest(node, time) & marks(node, old) & (time > old)
    silent(node) <= producers(node) & notin(marks(node, _))
    frontier(min_(time)) <= marks(node, time) & producers(node) & notin(silent(_))
    holders(node) <= silent(node)
    holders(node) <= marks(node, time) & frontier(time)


class Spans(Program):
    """Derives the `span` of the windows that close, in each tick in which `given` rises.

    The span reaches from the `old` bound up to the `new` one. The first span has no lower end.
    """

    given = scratch(time=Any)
    greatest = scratch(time=Any)
    passed = table(one=Key(int), time=Any, durable=True)
    span = scratch(is_first=bool, old=Any, new=Any)
    # The tables that the rule reads, and the windows of their rows. A store compares these.
    reads = const(table=str, window=str, is_endless=bool)

    # `failing` has no rows, but it depends on the rule's results. So while the rule is suspended,
    # `passed` stands still, and no window is skipped.
    never = const(yes=bool)
    failing = scratch(yes=bool)

    greatest(max_(time)) <= given(time)
    span(True, time, time) <= greatest(time) & notin(passed(_, _))
    span(False, old, time) <= greatest(time) & passed(_, old) & (time > old)
    passed(0, time) <+- span(_, _, time) & notin(failing(_))


class Rounds(Program):
    """All `peers` close the same stamps, in rising order. A *stamp* is a round of one rule.

    In the tick in which it closes a stamp, a node sends that stamp's rows. After these rows, it
    reports the least stamp for which it has work, or may have given work to others. The channel is
    FIFO, so a node that has all reports also has all these rows. It then closes the least stamp
    that was reported.
    """

    peers = scratch(node=Address)
    may_begin = scratch(yes=bool)
    pending = scratch(stamp=int)  # a stamp for which this node has work, or has caused some
    always = const(stamp=int)               # a stamp that is closed even if nobody has work for it
    closing = scratch(stamp=int)
    failing = scratch(yes=bool)     # has no rows; while it is suspended, the stamp stays open

    report = channel(to=Address, peer=Address, step=int, stamp=int, fifo=True)
    reports = table(step=Key(int), peer=Key(Address), stamp=int, durable=True)
    # The stamp that was closed last.
    current = table(one=Key(int), step=int, stamp=int, durable=True)
    holders = scratch(peer=Address)         # the peers whose reports are missing
    agreed = scratch(stamp=int)
    following = scratch(step=int)
    later = scratch(stamp=int)
    earliest = scratch(stamp=int)

    reports(step, node, stamp) <+ report(_, node, step, stamp)
    holders(node) <= peers(node) & current(_, step, _) & notin(reports(step, node, _))
    agreed(min_(stamp)) <= current(_, step, _) & reports(step, _, stamp) & notin(holders(_))
    closing(FIRST) <= may_begin(_) & notin(current(_, _, _))
    closing(stamp) <= agreed(stamp) & (stamp != NEVER)

    following(0) <= notin(current(_, _, _)) & notin(failing(_))
    following(step + 1) <= current(_, step, _)
    pending(stamp) <= always(stamp)
    later(stamp) <= pending(stamp) & closing(old) & (stamp > old)
    later(NEVER) <= closing(_)
    earliest(min_(stamp)) <= later(stamp)
    report(node, here, step, stamp) <~ earliest(stamp) & following(step) & peers(node)
    current(0, step, stamp) <+- closing(stamp) & following(step)
    reports(step, node, stamp) <- (
        closing(_) & following(_) & current(_, step, _) & reports(step, node, stamp)
    )


class Resting(Rounds):
    """Closes a stamp again and again, until a whole wave of reports says that nothing has stirred.

    Whatever a node has sent before one report arrives before the next wave ends. So after a wave
    without a stir, each node is idle, and each channel is empty.
    """

    stirred = scratch(yes=bool)     # a row arrives in this tick, or a stamp's rules fire
    unreported = table(yes=bool, durable=True)

    stirred(True) <= Rounds.closing(stamp) & notin(Rounds.current(_, _, stamp))
    # A stir in the tick of a report counts for the next report, too: it may have staged a row.
    unreported(True) <+ stirred(_)
    unreported(True) <- Rounds.closing(_) & Rounds.following(_)
    Rounds.later(stamp) <= Rounds.closing(stamp) & stirred(_)
    Rounds.later(stamp) <= Rounds.closing(stamp) & unreported(_)


class InTimeOrder(InRounds):
    """Delivers commands in their order, once the `frontier` has passed their times.

    A command is a tuple that begins with its time. Each tick delivers the least command of each
    key. As in any log, a command whose tick fails is skipped.

    The queue works towards one frontier, its `goal`, and takes the next one when no command below
    the goal is left. A timer is a command that a delivered command submits.
    """

    frontier = scratch(time=Any)
    submit = scratch(key=Any, command=Any)
    passed = scratch(time=Any)      # all commands before this time have been delivered
    never = const(yes=bool)         # keeps the channel of a timer from being open to clients

    held = table(key=Any, command=Any, durable=True)
    goal = table(one=Key(int), time=Any, durable=True)
    least = scratch(key=Key(Any), command=Any)
    ripe = scratch(key=Any, command=Any)

    held <+ submit
    least(key, min_(command)) <= held(key, command)
    ripe(key, command) <= least(key, command) & goal(_, time) & (field(command, 0, Any) < time)
    InRounds.due(0, command) <= ripe(_, command)
    held <- ripe

    passed(time) <= goal(_, time) & notin(ripe(_, _))
    goal(0, time) <+ frontier(time) & notin(goal(_, _))
    goal(0, time) <+- frontier(time) & passed(old) & (time > old)
