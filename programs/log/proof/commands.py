"""Each command in a batch was submitted, and a leader uses each submission once."""

from random import Random

from bloomish import (
    Address, Any, _, as_record, calls, contract, each, either, lemma, notin, scratch, variables,
)
from bloomish.programs.log.functions import Ballot
from bloomish.programs.log.packing import as_log_receives
from bloomish.programs.log.proof.history import Seen
from bloomish.programs.log.proof.members import REPROPOSED, Disks
from bloomish.programs.log.rounds import LARGEST, Arranged, Round, Waiting, batched_by_sender

ballot, batch, command, key, made, node, one, other, queue, rank, result, rounds = variables(
    "ballot batch command key made node one other queue rank result rounds"
)
arranged = as_record(made, Arranged)
round_, waiting = as_record(one, Round), as_record(one, Waiting)

_COMMANDS = (0, 1, "a", "b", (), (1, "a"), (2, frozenset("ab")))


def _some_queue(chance: Random) -> tuple[Any, int]:
    """Return some waiting commands, and a slot. Now and then, they do not fit into one batch."""
    commands = chance.sample(_COMMANDS, chance.randrange(4))
    if chance.random() < 0.05:
        commands += [letter * (LARGEST // 2) for letter in "xyz"]
    pairs = (
        Waiting(command, tuple(chance.sample("klm", chance.randrange(3))))
        for command in commands
        for _ in range(chance.choice((1, 1, 1, 2)))
    )
    return tuple(pairs), chance.randrange(9)


def _some_rounds(chance: Random) -> tuple[Any]:
    """Return the rounds of some batch."""
    sizes = [chance.randrange(1, 3) for _ in range(chance.randrange(3))]
    return (tuple(enumerate(tuple(chance.sample(_COMMANDS, size)) for size in sizes)),)


class Batching(Disks):
    """Contracts for the two functions that make a batch."""

    batched_calls = calls(batched_by_sender, examples=_some_queue)
    queued = scratch(queue=Any, command=Any)
    touches = scratch(queue=Any, command=Any, key=Any)
    placed = scratch(made=Any, rank=int, command=Any)
    left_over = scratch(made=Any, command=Any)

    queued(queue, waiting.command) <= batched_calls(queue, _, _) & each(one, queue)
    touches(queue, waiting.command, key) <= (
        batched_calls(queue, _, _) & each(one, queue) & each(key, waiting.keys)
    )
    placed(made, round_.rank, command) <= (
        batched_calls(_, _, made) & each(one, arranged.rounds) & each(command, round_.commands)
    )
    left_over(made, waiting.command) <= batched_calls(_, _, made) & each(one, arranged.rest)

    # Each command comes from the queue, and is either in one round or left over.
    wrong_batch = contract(command=Any)
    wrong_batch(command) <= (
        batched_calls(queue, _, made) & placed(made, _, command) & notin(queued(queue, command))
    )
    wrong_batch(command) <= (
        batched_calls(queue, _, made) & left_over(made, command) & notin(queued(queue, command))
    )
    wrong_batch(command) <= placed(made, _, command) & left_over(made, command)
    wrong_batch(command) <= (
        placed(made, rank, command) & placed(made, other, command) & (rank != other)
    )

    # The size of a batch covers all its rounds.
    wrong_size = contract(size=int)
    wrong_size(arranged.size) <= (
        batched_calls(_, _, made) & (arranged.size <= 0) & (arranged.rounds != ())
    )
    wrong_size(arranged.size) <= placed(made, rank, _) & either(rank < 0, rank >= arranged.size)

    # Commands share a round only if they have keys, and no key in common.
    crowded_round = contract(rank=int)
    sharing = scratch(queue=Any, rank=int, command=Any, other=Any)
    sharing(queue, rank, command, other) <= (
        batched_calls(queue, _, made) & placed(made, rank, command) & placed(made, rank, other)
        & (one == (command,)) & (one != (other,))
    )
    crowded_round(rank) <= sharing(queue, rank, command, _) & notin(touches(queue, command, _))
    crowded_round(rank) <= (
        sharing(queue, rank, command, other) & touches(queue, command, key)
        & touches(queue, other, key)
    )

    received_calls = calls(as_log_receives, examples=_some_rounds)
    converted = scratch(rounds=Any, rank=int, command=Any)
    converted(rounds, round_.rank, as_log_receives(command)) <= (
        received_calls(rounds, _) & each(one, rounds) & each(command, round_.commands)
    )

    # The conversion of rounds converts each command, and leaves it in its round.
    wrong_conversion = contract(value=Any)
    wrong_conversion(result) <= received_calls((), result) & (result != ())
    wrong_conversion(command) <= (
        received_calls(rounds, result) & each(one, result) & each(command, round_.commands)
        & notin(converted(rounds, round_.rank, command))
    )


class Commands(Batching):
    """Lemmas that follow a command from `propose` into a proposal."""

    # A submitted command as the replicas get it: a set in it has become a tuple.
    submitted = scratch(command=Any)
    submitted(as_log_receives(command)) <= Seen.submit(_, command)

    # A command leaves the queue when it enters a batch.
    queued_again = lemma(node=Address)
    queued_again(node) <= Seen.queue(node, command, _) & notin(Seen.unbatched(node, command))
    queued_again(node) <= Seen.unbatched(node, command) & notin(Seen.submit(node, command))

    # So a leader puts a command into a second batch only if it was submitted again.
    batched_twice = lemma(node=Address).using("queued_again")
    batched_twice(node) <= Seen.has_repeated(node, _)

    # A batch with rounds is made from the queue, or has been proposed before.
    foreign_command = lemma(ballot=Ballot).using(f"{REPROPOSED} never_proposed queued_again")
    foreign_command(ballot) <= (
        Seen.has_proposed(_, ballot, _, batch) & (batch.size > 0) & each(one, batch.content)
        & each(command, round_.commands) & notin(submitted(command))
    )
