"""A replica of the log that records its past. No rule of the log reads these records."""

from bloomish import (
    Address, Any, Key, SetUnion, _, as_record, each, either, function, input, not_, notin,
    output, scratch, size, variables,
)
from bloomish.programs.log.functions import Ballot, Batch, gaps
from bloomish.programs.log.paxos import ADOPTED, NO_OP, Log, Reads, Special
from bloomish.programs.log.stalls import Stalls

ballot, base, batch, cast, commands, end, first, now, number, quorum, slot, votes = variables(
    "ballot base batch cast commands end first now number quorum slot votes"
)
command, least, name, question, stored = variables("command least name question stored")


@function
def is_inserted(position: int) -> bool:
    """Stand for any program that inserts the same rounds at all replicas.

    The proof does not look inside. Only simulations use this body.
    """
    return position % 7 == 0


def new_members(of: Any) -> Any:
    """Return the term for the members that a batch names, if it is a change."""
    return as_record(of.content, Special).subject


def is_ordinary(of: Any) -> Any:
    """Return the condition that a batch begins no epoch."""
    return either(of.size != 0, of.content == (), new_members(of) == ADOPTED)


class RecordingReplica(Stalls, Reads):
    """All rules that a service or an inserted log runs to decide, apply and read."""

    submit = input(command=Any)
    read = input(question=Any)

    Log.propose(commands, ()) <= submit(commands)
    Reads.ask(question) <= read(question)
    Log.inserted_round(True) <= Log.applied(number) & is_inserted(number)

    # --- the name of a new disk, if the replica has not stored it

    has_ignored = output(disk=str)

    has_ignored(name) <= (
        Log.new_disk(name) & notin(Log.configuration(_)) & Log.disk(stored) & (stored < name)
    )

    # --- Paxos. The proposals of a new leader are recorded in the tick in which it wins

    has_proposed = output(ballot=Ballot, slot=int, batch=Batch)
    has_voted = output(ballot=Ballot, slot=int)
    has_won = output(ballot=Key(Ballot), members=Key(Any), quorum=SetUnion(Address))
    has_decided = output(
        ballot=Key(Ballot), slot=Key(int), batch=Key(Batch), members=Key(Any),
        quorum=SetUnion(Address),
    )
    has_settled = output(epoch=int, slot=int, batch=Batch)

    has_proposed(ballot, slot, batch) <= Log.proposal(ballot, slot, batch)
    has_proposed(ballot, slot, cast.value()) <= (
        Log.won(ballot, votes) & Log.current(first, _) & each(slot, cast, votes) & (slot >= first)
    )
    has_proposed(ballot, slot, NO_OP) <= (
        Log.won(ballot, votes) & Log.current(first, _) & each(slot, gaps(votes, first))
    )
    has_voted(ballot, slot) <= Log.accepted(_, ballot, slot, _)
    has_won(ballot, now.members, quorum) <= (
        Log.won(ballot, _) & Log.promises(ballot, quorum, _) & Log.configuration(now)
    )
    has_decided(ballot, slot, batch, now.members, quorum) <= (
        Log.decided(ballot, slot, batch) & Log.tally(ballot, slot, quorum) & Log.configuration(now)
    )
    has_settled(now.epoch, slot, batch) <= Log.settled(slot, batch) & Log.configuration(now)

    # --- the batches that it applies, and the epoch of the slot after each

    has_applied = output(slot=int, batch=Batch)
    has_reached = output(slot=int, epoch=int, members=Any)

    has_applied(slot, batch) <= Log.due(slot, _, _) & Log.log(slot, batch)
    has_reached(slot + 1, now.epoch, now.members) <= (
        has_applied(slot, batch) & is_ordinary(batch) & Log.configuration(now)
    )
    has_reached(slot + 1, slot + 1, new_members(batch)) <= (
        has_applied(slot, batch) & not_(is_ordinary(batch))
    )

    # --- the rounds that it delivers, their batches, and each move of its cursor

    has_delivered = output(position=int, commands=Any)
    has_handed = output(position=int, command=Any)
    has_taken = output(position=int, slot=int, base=int, batch=Batch)
    has_moved = output(
        position=int, slot=int, base=int, next_position=int, next_slot=int, next_base=int
    )
    # A scratch, because an output cannot mix events with rules that read only state.
    move = scratch(
        position=int, slot=int, base=int, next_position=int, next_slot=int, next_base=int
    )

    has_moved <= move
    has_delivered(number, commands) <= Log.current_round(number, commands)
    has_handed(number, command) <= Log.apply(number, command)
    has_taken(number, slot, base, batch) <= (
        Log.current_round(number, _) & Log.due(slot, base, _) & Log.log(slot, batch)
    )
    move(number, slot, base, number + 1, slot, base + 1) <= (
        Log.current_round(number, _) & Log.inserted_round(_) & Log.current(slot, base)
    )
    move(number, slot, base, number + 1, slot, base) <= (
        Log.current_round(number, _) & Log.due(slot, base, end) & (number + 1 != end)
    )
    move(number, slot, base, number + 1, slot + 1, end) <= (
        Log.current_round(number, _) & Log.due(slot, base, end) & (number + 1 == end)
    )
    move(number, slot, end, number, slot + 1, end) <= (
        Log.applied(number) & Log.due(slot, end, end)
    )

    # --- reads: their beginning, the majority that has confirmed them, and the slot of their answer

    has_asked = output(question=Any)
    has_polled = output(
        question=Key(Any), ballot=Key(Ballot), slot=Key(int), members=Key(Any),
        quorum=SetUnion(Address),
    )
    has_read = output(question=Any, slot=int)
    has_read_in = output(question=Any, slot=int, epoch=int)

    has_asked(question) <= Reads.ask(question)
    has_polled(question, ballot, slot, now.members, quorum) <= (
        Reads.of_round(question) & Reads.round_(ballot, number, slot)
        & Reads.backing(ballot, number, quorum) & Log.configuration(now)
        & Log.quorum(ballot.epoch, least) & (size(quorum) >= least)
    )
    has_read(question, slot) <= Reads.granted(question) & Log.current(slot, _)
    has_read_in(question, slot, now.epoch) <= has_read(question, slot) & Log.configuration(now)
