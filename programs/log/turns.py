"""A local order: one node takes the commands that arrive there in turn. It sends no message.

Suppose that two purchases of the last item reach a shard in one tick. Both would see the item in
stock. So the shard puts them into a queue, and its rules read one after the other. Commands that
touch different keys share a tick: see `rounds.py`.

- The queue is durable. A command enters it in the tick in which its message arrives, and leaves it
  in the tick in which it takes effect. So a crash loses no command, and repeats none.
- A `volatile` command, such as a read, keeps its place, but waits in memory. A tick that submits
  only such commands writes nothing to the disk.
- Commands of an earlier tick come first. Commands of the same tick are sorted. So two nodes that
  get the same commands in the same ticks deliver them in the same order. If a header must come
  before its body, `coordinate` passes the sorted commands through `in_order_of`.
"""

from bloomish import (
    Any, Key, Max, _, as_record, collect, each, function, notin, protocol, scratch, size, table,
    variables,
)
from bloomish.programs.log.interface import LOCAL_ORDER
from bloomish.programs.log.rounds import Arranged, InRounds, Round, Waiting, batched

command, commands, keys, made, number, old, one, place, slot = variables(
    "command commands keys made number old one place slot"
)

SHOWN = 16
"""How many delivered rounds stay in memory. Exploration compares two runs only if these rounds are
the same in both.
"""


@function
def in_order_of(queue: Any, labels: Any) -> Any:
    """Sort `Waiting` pairs by the labels of their commands. Those with other labels come last."""
    places = {label: place for place, label in enumerate(labels)}
    return tuple(sorted(queue, key=lambda waiting: places.get(waiting[0][0], len(places))))


class Turns(InRounds):
    """Delivers each row of `submit` once. The next command waits while `busy` holds."""

    submit = scratch(command=Any)
    volatile = scratch(command=Any)     # the submitted commands that a crash may lose
    busy = scratch(yes=bool)
    protocol(by=LOCAL_ORDER)

    # --- the commands of a tick become rounds

    gathered = scratch(commands=Any)
    arranged = scratch(made=Arranged)
    new_round = scratch(place=int, commands=Any)
    needs_disk = scratch(yes=bool)

    InRounds.entering(command, command) <= submit(command)
    gathered(collect(Waiting(command, keys))) <= InRounds.keyed(command, keys)
    arranged(as_record(batched(commands, 0), Arranged)) <= gathered(commands)
    new_round(as_record(one, Round).rank, as_record(one, Round).commands) <= (
        arranged(made) & each(one, made.rounds)
    )
    # A batch has a limited size. Each command that does not fit gets a round of its own.
    new_round(made.size + place, (as_record(one, Waiting).command,)) <= (
        arranged(made) & each(one, made.rest, position=place)
    )
    needs_disk(True) <= submit(command) & notin(volatile(command))

    # --- the rounds join the end of the queue, on the disk or in memory

    queue = table(slot=Key(int), commands=Any, durable=True)
    free = table(slot=Max(int), durable=True)
    # A round in memory comes before the round `slot` of the disk.
    memory_queue = table(number=Key(int), slot=int, commands=Any)
    memory_free = table(number=Max(int))

    free <= [(1,)]
    memory_free <= [(0,)]

    queue(slot + place, commands) <+ new_round(place, commands) & free(slot) & needs_disk(_)
    free(slot + made.size + size(made.rest)) <+ arranged(made) & free(slot) & needs_disk(_)
    memory_queue(number + place, slot, commands) <+ (
        new_round(place, commands) & memory_free(number) & free(slot) & notin(needs_disk(_))
    )
    memory_free(number + made.size + size(made.rest)) <+ (
        arranged(made) & memory_free(number) & notin(needs_disk(_))
    )

    # --- one round per tick

    applied = table(slot=Max(int), durable=True)            # the next round of the disk
    memory_applied = table(number=Max(int))                 # the next round in memory
    from_disk = scratch(slot=int, commands=Any)
    from_memory = scratch(number=int, slot=int, commands=Any)
    applying = scratch(slot=int, commands=Any)              # `slot` counts both kinds of rounds
    delivered = table(slot=Key(int), commands=Any)

    applied <= [(1,)]
    memory_applied <= [(0,)]

    from_memory(number, slot, commands) <= (
        memory_applied(number) & memory_queue(number, slot, commands) & applied(slot)
        & notin(busy(_))
    )
    memory_applied(number + 1) <+ from_memory(number, _, _)
    memory_queue(number, slot, commands) <- from_memory(number, slot, commands)

    from_disk(slot, commands) <= (
        applied(slot) & queue(slot, commands) & notin(busy(_)) & notin(from_memory(_, _, _))
    )
    applied(slot + 1) <+ from_disk(slot, _)
    queue(slot, commands) <- from_disk(slot, commands)

    applying(slot + number, commands) <= from_memory(number, slot, commands)
    applying(slot + number, commands) <= from_disk(slot, commands) & memory_applied(number)
    InRounds.due(slot, command) <= applying(slot, commands) & each(command, commands)
    delivered(slot, commands) <+ applying(slot, commands)
    delivered(old, commands) <- applying(slot, _) & delivered(old, commands) & (old == slot - SHOWN)
