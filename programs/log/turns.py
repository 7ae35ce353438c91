"""A local order: one node takes the commands that arrive there in turn. It sends no message.

Suppose that two purchases of the last item reach a shard in one tick. Both would see the item in
stock. So the shard puts them into a queue, and its rules read one after the other. Commands that
touch different keys share a tick: see `rounds.py`.

- The queue is durable. A command enters it in the tick in which its message arrives, and leaves it
  in the tick in which it takes effect. So a crash loses no command, and repeats none.
- Commands of an earlier tick come first. Commands of the same tick are sorted. So two nodes that
  get the same commands in the same ticks deliver them in the same order.
"""

from bloomish import (
    Any, Key, Max, _, as_record, collect, each, notin, protocol, scratch, size, table, variables,
)
from bloomish.programs.log.interface import LOCAL_ORDER
from bloomish.programs.log.rounds import Arranged, InRounds, Round, Waiting, batched

command, commands, keys, made, old, one, place, slot = variables(
    "command commands keys made old one place slot"
)

SHOWN = 16
"""How many delivered rounds stay in memory. Exploration compares two runs only if these rounds are
the same in both.
"""


class Turns(InRounds):
    """Delivers each row of `submit` once. The next command waits while `busy` holds."""

    submit = scratch(command=Any)
    busy = scratch(yes=bool)
    protocol(by=LOCAL_ORDER)

    # --- the commands of a tick become rounds at the end of the queue

    queue = table(slot=Key(int), commands=Any, durable=True)
    free = table(slot=Max(int), durable=True)
    gathered = scratch(commands=Any)
    arranged = scratch(made=Arranged)

    free <= [(1,)]

    InRounds.entering(command, command) <= submit(command)
    gathered(collect(Waiting(command, keys))) <= InRounds.keyed(command, keys)
    arranged(as_record(batched(commands, 0), Arranged)) <= gathered(commands)
    queue(slot + as_record(one, Round).rank, as_record(one, Round).commands) <+ (
        arranged(made) & each(one, made.rounds) & free(slot)
    )
    # A batch has a limited size. Each command that does not fit gets a round of its own.
    queue(slot + made.size + place, (as_record(one, Waiting).command,)) <+ (
        arranged(made) & each(one, made.rest, position=place) & free(slot)
    )
    free(slot + made.size + size(made.rest)) <+ arranged(made) & free(slot)

    # --- one round per tick

    applied = table(slot=Max(int), durable=True)            # the round to deliver next
    applying = scratch(slot=int, commands=Any)
    delivered = table(slot=Key(int), commands=Any)

    applied <= [(1,)]

    applying(slot, commands) <= applied(slot) & queue(slot, commands) & notin(busy(_))
    InRounds.due(slot, command) <= applying(slot, commands) & each(command, commands)
    applied(slot + 1) <+ applying(slot, _)
    queue(slot, commands) <- applying(slot, commands)
    delivered(slot, commands) <+ applying(slot, commands)
    delivered(old, commands) <- applying(slot, _) & delivered(old, commands) & (old == slot - SHOWN)
