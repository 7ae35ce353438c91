"""A program that embeds the log, and records what it gives to the log and gets from it.

The claims and the assumption are about these records. No record reads a table or a message of the
log, so a mistake in the log cannot change what they mean.
"""

from bloomish import (
    Any, Key, Max, _, each, function, input, notin, output, scratch, table, variables,
)
from bloomish.programs.log.paxos import Log, Reads
from bloomish.programs.log.stalls import Stalls

command, commands, keys, name, now, number, parts, position, question, row = variables(
    "command commands keys name now number parts position question row"
)


@function
def is_inserted(position: int) -> bool:
    """Stand for any program that inserts the same rounds at all replicas.

    The proof does not look inside. Only simulations use this body.
    """
    return position % 7 == 0


class Embedding(Stalls, Reads):
    """All rules that a service or an inserted log runs to decide, apply and read."""

    submit = input(command=Any)
    read = input(question=Any)
    # The proof lets these three have any rows.
    command_keys = scratch(command=Any, keys=Any)
    state = scratch(row=Any)
    next_version = scratch(version=str)     # a new epoch with the same members: see `port.py`

    command_keys(command, ()) <= submit(command)
    Log.propose(command, keys) <= submit(command) & command_keys(command, keys)
    Reads.ask(question) <= read(question)
    Log.inserted_round(True) <= Log.applied(number) & is_inserted(number)
    Log.part(row) <= Log.copying(_) & state(row)
    Log.proposed(now.members, name) <= next_version(name) & Log.configuration(now)

    # --- the names that this disk was given; "" if it took its first tick without a name

    disk_names = table(name=str, durable=True)

    disk_names(name) <+ Log.new_disk(name)
    disk_names("") <+ Log.replicas(_) & notin(disk_names(_)) & notin(Log.new_disk(_))

    # --- the version with which the runtime has last started this replica

    started_as = table(one=Key(int), version=str, durable=True)

    started_as <= [(0, "")]
    started_as(0, name) <+- Log.runs(name)

    # --- the program's state has all rounds below `next_position`. A crash treats this table like
    # --- any other table that a program derives from the log

    next_position = table(position=Max(int), durable=True)

    next_position <= [(1,)]
    next_position(number + 1) <+ Log.current_round(number, _)
    next_position(number) <+ Log.installed(number, _)
    state(("position", position)) <= next_position(position)

    # --- rounds

    has_delivered = output(position=int, commands=Any)
    has_handed = output(position=int, command=Any)
    # The same for the last tick alone, because a replica may deliver a round again after a crash.
    just_delivered = scratch(position=int)
    just_handed = scratch(position=int, command=Any)
    has_jumped = output(position=int)       # a round or a command is not at the next position
    has_intruded = output(position=int)     # a round or a command comes at a forbidden time
    arriving = scratch(position=int)

    has_delivered(number, commands) <= Log.current_round(number, commands)
    has_handed(number, command) <= Log.apply(number, command)
    just_delivered(number) <+ Log.current_round(number, _)
    just_handed(number, command) <+ Log.apply(number, command)

    arriving(number) <= Log.current_round(number, _)
    arriving(number) <= Log.apply(number, _)
    has_jumped(number) <= arriving(number) & notin(next_position(number))
    has_jumped(number) <= Log.apply(number, _) & notin(Log.current_round(number, _))
    has_intruded(number) <= arriving(number) & Log.busy(_)
    has_intruded(number) <= arriving(number) & Log.round_hold(_)
    has_intruded(number) <= arriving(number) & Log.copying(_)
    has_intruded(number) <= arriving(number) & Log.installed(_, _)

    # --- snapshots and reads, each with the position that the program's state has at that time

    has_copied = output(position=int)
    has_installed = output(snapshot=int, position=int)
    has_given = output(position=int, row=Any)
    has_got = output(position=int, row=Any)
    has_asked = output(question=Any)
    has_answered = output(question=Any, position=int)

    has_copied(position) <= Log.copying(_) & next_position(position)
    has_installed(number, position) <= Log.installed(number, _) & next_position(position)
    has_given(position, row) <= Log.copying(_) & Log.part(row) & next_position(position)
    has_got(number, row) <= Log.installed(number, parts) & each(row, parts)
    has_asked(question) <= read(question)
    has_answered(question, position) <= Reads.granted(question) & next_position(position)
