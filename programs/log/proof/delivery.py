"""The program around the log gets its rounds, snapshots and reads at the log's cursor."""

from random import Random

from bloomish import (
    Address, Any, _, calls, contract, each, lemma, not_, notin, scratch, table, variables,
)
from bloomish.programs.log.packing import MARK, with_set_marks, without_set_marks
from bloomish.programs.log.proof.commands import Commands
from bloomish.programs.log.proof.embedding import is_inserted
from bloomish.programs.log.proof.history import Seen

ballot, base, command, commands, first, node, number, other, question, reached, slot = variables(
    "ballot base command commands first node number other question reached slot"
)
marked, one, row, version = variables("marked one row version")


def _some_row(chance: Random, depth: int = 2) -> Any:
    """Return a value with sets and tuples in it, some of which look like marks."""
    if not depth or chance.random() < 0.3:
        return chance.choice((MARK, True, False, 2, "a", None))
    items = [_some_row(chance, depth - 1) for _ in range(chance.randrange(4))]
    return chance.choice((tuple, frozenset))(items)


class Delivery(Commands):
    """Lemmas about the rounds and the snapshots that the program gets."""

    # The log moves its cursor with each round and each snapshot, and at no other time.
    out_of_step = lemma(node=Address).using(
        "row_missing synced_out_of_step false_position off_the_path"
    )
    out_of_step(node) <= Seen.replicas(node) & notin(Seen.next_position(node, _))
    out_of_step(node) <= (
        Seen.next_position(node, number) & Seen.applied(node, other) & (number != other)
    )

    # The cursor and the program's state are synced together.
    synced_out_of_step = lemma(node=Address).using(after="out_of_step")
    synced_out_of_step(node) <= Seen.replicas(node) & notin(Seen.synced_next_position(node, _))
    synced_out_of_step(node) <= (
        Seen.synced_next_position(node, number) & Seen.synced_applied(node, other)
        & (number != other)
    )

    # The log stores each version that `runs` gets.
    version_ignored = lemma(node=Address)
    version_ignored(node) <= (
        Seen.started_as(node, number, version) & notin(Seen.running_version(node, number, version))
    )

    # Each delivery has all commands of its round, even if the replica has delivered it before.
    round_cut_short = lemma(node=Address).using(after="two_sources")
    round_cut_short(node) <= (
        Seen.just_delivered(node, number) & notin(Seen.has_delivered(node, number, _))
    )
    round_cut_short(node) <= (
        Seen.just_delivered(node, number) & Commands.in_batch(node, number, commands)
        & not_(is_inserted(number)) & each(command, commands)
        & notin(Seen.just_handed(node, number, command))
    )

    # A snapshot names the position of the state from which it was copied.
    mislabelled = lemma(node=Address).using("out_of_step")
    mislabelled(node) <= (
        Seen.giving(node, _, reached, _) & notin(Seen.has_copied(_, reached.position))
    )
    mislabelled(node) <= (
        Seen.offer(_, node, reached, _) & notin(Seen.has_copied(_, reached.position))
    )
    mislabelled(node) <= (
        Seen.taking(node, _, _, reached, _) & notin(Seen.has_copied(_, reached.position))
    )

    marking_calls = calls(with_set_marks, examples=lambda chance: (_some_row(chance),))
    unmarking_calls = calls(without_set_marks)

    # A row of a snapshot is the same after its journey.
    wrong_marks = contract(row=Any)
    wrong_marks(row) <= (
        marking_calls(row, marked) & (one == (row,)) & (one != (without_set_marks(marked),))
    )

    # The rows of a snapshot come and go together with its position.
    foreign_row_kept = lemma(node=Address).using("row_missing out_of_step")
    foreign_row_kept(node) <= Seen.kept(node, _, _, _) & notin(Seen.giving(node, _, _, _))
    foreign_row_kept(node) <= (
        Seen.kept(node, _, _, row) & Seen.giving(node, _, reached, _)
        & notin(Seen.has_given(_, reached.position, row))
    )

    # Each row travels with the position of its snapshot, and a taker ignores other positions.
    foreign_row_taken = lemma(node=Address).using("foreign_row_kept bad_cursor")
    foreign_row_taken(node) <= (
        Seen.piece(node, reached, _, _, marked, _) & (row == without_set_marks(marked))
        & notin(Seen.has_given(_, reached.position, row))
    )
    foreign_row_taken(node) <= Seen.taken(node, _, _, _) & notin(Seen.taking(node, _, _, _, _))
    foreign_row_taken(node) <= (
        Seen.taken(node, _, _, marked) & Seen.taking(node, _, _, reached, _)
        & (row == without_set_marks(marked)) & notin(Seen.has_given(_, reached.position, row))
    )


class Answers(Delivery):
    """Remembers for each read which positions had been given to `apply` before it."""

    was_handed = table(position=int)    # lags one step behind the cluster, like `was_asked`
    handed_before = table(node=Address, question=Any, position=int)

    was_handed(number) <+ Seen.has_handed(_, number, _)
    handed_before(node, question, number) <= (
        Seen.has_asked(node, question) & notin(Delivery.was_asked(node, question))
        & was_handed(number)
    )

    # A position whose slot was decided in the last step or earlier, or before a read began.
    was_certain = scratch(position=int)
    certain_before = scratch(node=Address, question=Any, position=int)

    was_certain(number) <= (
        Seen.has_taken(_, number, slot, _, _) & Delivery.was_decided(ballot, slot)
        & Seen.in_epoch(slot, ballot.epoch, _)
    )
    certain_before(node, question, number) <= (
        Seen.has_taken(_, number, slot, _, _) & Delivery.precedes(node, question, ballot, slot)
        & Seen.in_epoch(slot, ballot.epoch, _)
    )

    # A command is decided before `apply` gets it.
    handed_undecided = lemma(position=int).using("undecided_command")
    handed_undecided(number) <= was_handed(number) & notin(was_certain(number))

    # So a read that begins after the command begins after the decision, too.
    decided_late = lemma(position=int).using(after="handed_undecided")
    decided_late(number) <= (
        handed_before(node, question, number) & notin(certain_before(node, question, number))
    )

    # The program answers a read from the state at the log's cursor.
    answered_elsewhere = lemma(node=Address).using("row_missing out_of_step off_the_path")
    answered_elsewhere(node) <= (
        Seen.has_answered(node, question, number)
        & notin(Seen.has_read_at(node, question, number, _, _))
    )
    answered_elsewhere(node) <= (
        Seen.has_read_at(node, question, _, slot, _) & notin(Seen.has_read(node, question, slot))
    )
    answered_elsewhere(node) <= (
        Seen.has_read_at(node, _, number, slot, base) & notin(Delivery.cursor(number, slot, base))
    )

    # The replica that answers a read has applied each slot for which a majority of that slot's
    # epoch had decided a batch when the read began.
    decision_missed = lemma(question=Any).implied_by(
        "answered_early older_slot_open decision_invented decided_badly epochs_overlap bad_epoch"
    )
    decision_missed(question) <= (
        Seen.has_read(node, question, first) & Delivery.precedes(node, question, ballot, slot)
        & Seen.in_epoch(slot, ballot.epoch, _) & (slot >= first)
    )
