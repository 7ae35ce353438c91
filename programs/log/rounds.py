"""Rounds: commands of a log that touch different keys are applied in one tick.

A log gives all replicas the same commands in the same order. One tick for each command is the
simplest way to apply them, and the slowest. Most commands touch different keys, so their order
makes no difference. So the leader arranges the commands of a batch in rounds. A replica applies
one round per tick.

The *keys* of a command are values that stand for everything that it reads and writes. A command
without keys may touch anything, so it has a round of its own.
"""

from itertools import accumulate, groupby
from operator import itemgetter
from typing import Any, NamedTuple

from bloomish import Program, _, function, index, input, notin, protocol, scratch, variables

command, end, entry, keys, rank, slot, start = variables("command end entry keys rank slot start")

LARGEST = 1 << 20
"""About how many bytes a batch may have, unless it is a single command."""


class Round(NamedTuple):
    """Commands that share a tick, and their place in the batch."""

    rank: int
    commands: Any


class Arranged(NamedTuple):
    """What `batched` returns: the number of rounds, the `Round`s, and the `Waiting`s left over."""

    size: int
    rounds: Any
    rest: Any


class Waiting(NamedTuple):
    """A command with the keys that it touches."""

    command: Any
    keys: Any


@function
def batched(queue: Any, slot: int) -> Any:
    """Return a batch as `Arranged`.

    `queue` has `Waiting` pairs, sorted. If a command has several pairs, all their keys count.
    Commands with a common key keep their order. If not all commands fit into the batch, another
    slot begins with other ones, so that none waits for ever.

    The engine has a faster version of this function, in `log_rounds.rs`.
    """
    commands = [
        (command, tuple(key for _, keys in pairs for key in keys))
        for command, pairs in groupby(queue, itemgetter(0))
    ]
    sizes = [size_of(command) for command, _ in commands]
    if sum(sizes) > LARGEST:
        first = slot * len(commands) // 3 % len(commands)
        commands = commands[first:] + commands[:first]
        sizes = sizes[first:] + sizes[:first]
    fitting = sum(size <= LARGEST for size in accumulate(sizes)) or 1
    turns: list[list[Any]] = []
    free: dict[Any, int] = {}       # the first round after the last command with this key
    free_for_all = 0                # the first round after the last command without keys
    for command, keys in commands[:fitting]:
        number = max(free_for_all, *(free.get(key, 0) for key in keys)) if keys else len(turns)
        if number == len(turns):
            turns.append([])
        turns[number].append(command)
        free.update(dict.fromkeys(keys, number + 1))
        if not keys:
            free_for_all = number + 1
    numbered = tuple((number, tuple(turn)) for number, turn in enumerate(turns))
    return (len(turns), numbered, tuple(commands[fitting:]))


@function
def batched_by_sender(queue: Any, slot: int) -> Any:
    """Return a batch like `batched`, in which a sender's later command has no earlier round.

    A command that begins with a text names its sender by that text. If not all commands fit into
    the batch, each slot begins with the first command of another sender.

    Stores identify `batched` by its code, so the two functions cannot share any.
    """
    commands = [
        (command, tuple(key for _, keys in pairs for key in keys))
        for command, pairs in groupby(queue, itemgetter(0))
    ]
    runs = [[*run] for _, run in groupby(commands, lambda pair: sender_of(pair[0]) or object())]
    if sum(size_of(command) for command, _ in commands) > LARGEST:
        runs = runs[slot % len(runs) :] + runs[: slot % len(runs)]
    lined_up = [(place, *pair) for run in runs for place, pair in enumerate(run)]
    sizes = accumulate(size_of(command) for _, command, _ in lined_up)
    fitting = sum(size <= LARGEST for size in sizes) or 1
    turns: list[list[Any]] = []
    free: dict[Any, int] = {}       # the first round after the last command with this key
    free_for_all = number = 0
    for place, command, keys in lined_up[:fitting]:
        least = max(free_for_all, number if place else 0)
        number = max(least, *(free.get(key, 0) for key in keys)) if keys else len(turns)
        if number == len(turns):
            turns.append([])
        turns[number].append(command)
        free.update(dict.fromkeys(keys, number + 1))
        if not keys:
            free_for_all = number + 1
    numbered = tuple((number, tuple(turn)) for number, turn in enumerate(turns))
    return (len(turns), numbered, tuple((command, keys) for _, command, keys in lined_up[fitting:]))


def sender_of(command: Any) -> tuple[str, ...]:
    """Return the text with which a command begins, in a tuple. Without one, the tuple is empty."""
    is_named = isinstance(command, tuple) and command and isinstance(command[0], str)
    return command[:1] if is_named else ()


def size_of(value: Any) -> int:
    """Estimate how many bytes a value takes in a message. The estimate errs on the high side."""
    if isinstance(value, (tuple, frozenset)):
        return 5 + sum(map(size_of, value))
    if isinstance(value, str):
        return 5 + len(value.encode())
    return 5 + len(value) if isinstance(value, bytes) else 9


class InRounds(Program):
    """Finds the keys of commands, and delivers all commands that are `due` in this tick.

    A program that reads `deliver` may derive `touched` from `entering`: the keys of a command, as a
    tuple.

    If delivering the commands fails, the runtime finds out which commands are to blame, and inserts
    their ranks into `skip`. The others are delivered. This happens at every replica, because all
    replicas have delivered the same commands before. A command in `abandoned_rank` is left out in
    the same way: see `stalls.py`.
    """

    entering = scratch(entry=Any, command=Any)      # an entry of the log, and its command
    touched = scratch(command=Any, keys=Any)
    keyed = scratch(entry=Any, keys=Any)

    deliver = scratch(slot=int, command=Any)
    due = scratch(slot=int, command=Any)
    skip = input(start=int, end=int)            # ranks from `start` up to `end` are skipped
    abandoned_rank = scratch(rank=int, reason=str)   # a command that all replicas have given up
    protocol(by="one slot per tick", ordered=deliver)

    partial_round = scratch(yes=bool)           # some commands of this tick are left out
    candidate = scratch(rank=int, slot=int, command=Any)
    skipped = scratch(rank=int)

    keyed(entry, keys) <= entering(entry, command) & touched(command, keys)
    keyed(entry, ()) <= entering(entry, command) & notin(touched(command, _))

    partial_round(True) <= skip(_, _)
    partial_round(True) <= abandoned_rank(_, _)
    deliver(slot, command) <= due(slot, command) & notin(partial_round(_))
    candidate(index(command), slot, command) <= due(slot, command) & partial_round(_)
    skipped(rank) <= abandoned_rank(rank, _)
    skipped(rank) <= candidate(rank, _, _) & skip(start, end) & (start <= rank) & (rank < end)
    deliver(slot, command) <= candidate(rank, slot, command) & notin(skipped(rank))
