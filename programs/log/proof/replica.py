"""A replica of the log that records its past. No rule of the log reads these records."""

from bloomish import (
    Address, Any, Key, SetUnion, _, as_record, each, either, not_, notin, output, scratch, size,
    table, variables,
)
from bloomish.programs.log.functions import Ballot, Batch, gaps
from bloomish.programs.log.paxos import ADOPTED, NO_OP, Log, Reads, Special
from bloomish.programs.log.proof.embedding import Embedding
from bloomish.programs.log.proof.embedding import is_inserted as is_inserted
from bloomish.programs.log.rounds import Arranged, Round

ballot, base, batch, cast, commands, end, first, now, number, quorum, slot, votes = variables(
    "ballot base batch cast commands end first now number quorum slot votes"
)
command, least, made, one, question, version = variables("command least made one question version")


def new_members(of: Any) -> Any:
    """Return the term for the members that a batch names, if it is a change."""
    return as_record(of.content, Special).subject


def is_ordinary(of: Any) -> Any:
    """Return the condition that a batch begins no epoch."""
    return either(of.size != 0, of.content == (), new_members(of) == ADOPTED)


class RecordingReplica(Embedding):
    """Records what happens inside the log, for the lemmas."""

    # --- the commands that a leader puts into a new batch

    unbatched = table(command=Any)      # submitted since this replica has last put it into a batch
    in_new_batch = scratch(command=Any)
    has_repeated = output(command=Any)

    in_new_batch(command) <= (
        Log.arranged(made) & each(one, as_record(made, Arranged).rounds)
        & each(command, as_record(one, Round).commands)
    )
    unbatched(command) <= Embedding.submit(command)
    unbatched(command) <- in_new_batch(command)
    has_repeated(command) <= in_new_batch(command) & notin(unbatched(command))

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

    # --- the batches of the rounds that it delivers, and each move of its cursor

    has_taken = output(position=int, slot=int, base=int, batch=Batch)
    has_moved = output(
        position=int, slot=int, base=int, next_position=int, next_slot=int, next_base=int
    )
    # A scratch, because an output cannot mix events with rules that read only state.
    move = scratch(
        position=int, slot=int, base=int, next_position=int, next_slot=int, next_base=int
    )

    has_moved <= move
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

    # --- commands that it applies with another version of the program than their epoch has

    has_misapplied = output(position=int)

    has_misapplied(number) <= (
        Log.apply(number, _) & Log.configuration(now) & Embedding.started_as(_, version)
        & (version != now.version)
    )
    has_misapplied(number) <= Log.apply(number, _) & Log.runs(_)

    # --- reads: the majority that has confirmed them, and the slot of their answer

    has_polled = output(
        question=Key(Any), ballot=Key(Ballot), slot=Key(int), members=Key(Any),
        quorum=SetUnion(Address),
    )
    has_read = output(question=Any, slot=int)
    has_read_in = output(question=Any, slot=int, epoch=int)
    has_read_at = output(question=Any, position=int, slot=int, base=int)

    has_polled(question, ballot, slot, now.members, quorum) <= (
        Reads.of_round(question) & Reads.round_(ballot, number, slot)
        & Reads.backing(ballot, number, quorum) & Log.configuration(now)
        & Log.quorum(ballot.epoch, least) & (size(quorum) >= least)
    )
    has_read(question, slot) <= Reads.granted(question) & Log.current(slot, _)
    has_read_in(question, slot, now.epoch) <= has_read(question, slot) & Log.configuration(now)
    has_read_at(question, number, slot, base) <= (
        Reads.granted(question) & Log.applied(number) & Log.current(slot, base)
    )
