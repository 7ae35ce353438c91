"""All replicas count rounds alike, because their cursors lie on one path.

A *cursor* is the position of the next round, its slot, and the position at which that slot begins.
"""

from bloomish import (
    Address, Any, _, as_record, each, either, lemma, not_, notin, scratch, variables, when,
)
from bloomish.programs.log.proof.decisions import Epochs
from bloomish.programs.log.proof.embedding import is_inserted
from bloomish.programs.log.proof.history import Seen
from bloomish.programs.log.rounds import Round

base, batch, command, commands, node, number, one, other, reached, slot = variables(
    "base batch command commands node number one other reached slot"
)
next_base, next_number, next_slot, other_base, other_number, other_slot = variables(
    "next_base next_number next_slot other_base other_number other_slot"
)


class Positions(Epochs):
    """Lemmas that link the batch of each slot with the commands of each round."""

    cursor = scratch(position=int, slot=int, base=int)
    cursor(1, 1, 1) <= Seen.founders(_)
    cursor(number, slot, base) <= Seen.has_moved(_, _, _, _, number, slot, base)

    # The cursor moves past an inserted round, or else past a round of its slot's `certain` batch.
    bad_move = lemma(node=Address).using("uncertain_log", after="two_certain")
    bad_move(node) <= (
        Seen.has_moved(node, number, slot, base, next_number, next_slot, next_base)
        & is_inserted(number)
        & either(next_number != number + 1, next_slot != slot, next_base != base + 1)
    )
    bad_move(node) <= (
        Seen.has_moved(node, number, slot, _, _, _, _) & not_(is_inserted(number))
        & notin(Seen.certain(slot, _))
    )
    bad_move(node) <= (
        Seen.has_moved(node, number, slot, base, next_number, next_slot, next_base)
        & not_(is_inserted(number)) & Seen.certain(slot, batch)
        & either(
            next_number != number + when(batch.size == 0, 0, 1),
            next_slot
            != slot + when(either(batch.size == 0, number + 1 == base + batch.size), 1, 0),
            next_base != base + when(number + 1 == base + batch.size, batch.size + 0, 0),
        )
    )

    # So a cursor has one successor.
    two_moves = lemma(position=int).implied_by("bad_move")
    two_moves(number) <= (
        Seen.has_moved(_, number, slot, base, next_number, next_slot, next_base)
        & Seen.has_moved(_, number, slot, base, other_number, other_slot, other_base)
        & either(next_number != other_number, next_slot != other_slot, next_base != other_base)
    )

    # A new cursor is the successor of the last one, and none of its three numbers is lower.
    cursors_cross = lemma(position=int).using("off_the_path cursor_skipped", after="two_moves")
    cursors_cross(number) <= (
        cursor(number, slot, base) & cursor(other_number, other_slot, other_base)
        & (number < other_number) & either(slot > other_slot, base > other_base)
    )
    cursors_cross(number) <= (
        cursor(number, slot, base) & cursor(number, other_slot, other_base) & (slot <= other_slot)
        & (base > other_base)
    )

    # Each cursor but the last one has a successor.
    cursor_skipped = lemma(position=int).using("off_the_path cursors_cross", after="two_moves")
    cursor_skipped(number) <= (
        cursor(number, slot, base) & cursor(other_number, other_slot, _)
        & either(number < other_number, slot < other_slot)
        & notin(Seen.has_moved(_, number, slot, base, _, _, _))
    )

    # After a round of a batch, the position is higher. After the batch's last round, the slot is
    # higher, too.
    cursor_between = lemma(position=int).using(
        "off_the_path cursors_cross cursor_skipped bad_move uncertain_log",
        after="two_moves two_certain",
    )
    cursor_between(number) <= (
        cursor(number, slot, base) & cursor(other_number, other_slot, _)
        & either(number < other_number, slot < other_slot)
        & either(other_number == number, other_slot == slot)
        & not_(is_inserted(number)) & Seen.certain(slot, batch) & (batch.size > 0)
        & either(other_number == number, number + 1 - base == batch.size)
    )

    # A snapshot has the cursor of the replica that made it.
    false_position = lemma(node=Address).using("off_the_path")
    false_position(node) <= (
        Seen.giving(node, _, reached, _)
        & notin(cursor(reached.position, reached.slot, reached.first_of_slot))
    )
    false_position(node) <= (
        Seen.offer(_, node, reached, _)
        & notin(cursor(reached.position, reached.slot, reached.first_of_slot))
    )
    false_position(node) <= (
        Seen.taking(node, _, _, reached, _)
        & notin(cursor(reached.position, reached.slot, reached.first_of_slot))
    )

    # A replica either moves its cursor, or takes the cursor of a snapshot that is ahead in all
    # three numbers.
    off_the_path = lemma(node=Address).using(
        "row_missing bad_cursor false_position synced_off_the_path", after="cursors_cross"
    )
    off_the_path(node) <= (
        Seen.applied(node, number) & Seen.current(node, slot, base)
        & notin(cursor(number, slot, base))
    )

    # The parts of a cursor are synced together.
    synced_off_the_path = lemma(node=Address).using(after="off_the_path")
    synced_off_the_path(node) <= (
        Seen.synced_applied(node, number) & Seen.synced_current(node, slot, base)
        & notin(cursor(number, slot, base))
    )

    # A round that is not inserted comes from the certain batch at the cursor.
    false_source = lemma(node=Address).using("off_the_path uncertain_log")
    false_source(node) <= (
        Seen.has_taken(node, number, slot, base, _) & notin(cursor(number, slot, base))
    )
    false_source(node) <= (
        Seen.has_taken(node, _, slot, _, batch) & notin(Seen.certain(slot, batch))
    )
    false_source(node) <= (
        Seen.has_taken(node, number, _, _, batch) & either(is_inserted(number), batch.size <= 0)
    )

    # If several cursors have the same position, only one of them is at a batch that has rounds.
    two_sources = lemma(position=int).implied_by(
        "false_source cursors_cross cursor_between two_certain"
    )
    two_sources(number) <= (
        Seen.has_taken(_, number, slot, base, batch)
        & Seen.has_taken(_, number, other_slot, other_base, other)
        & either(slot != other_slot, base != other_base, batch != other)
    )

    in_batch = scratch(node=Address, position=int, commands=Any)
    in_batch(node, number, as_record(one, Round).commands) <= (
        Seen.has_taken(node, number, _, base, batch) & each(one, batch.content)
        & (number - base == as_record(one, Round).rank)
    )

    # A replica delivers the commands of the batch's round at its cursor, and no commands in an
    # inserted round.
    wrong_round = lemma(node=Address)
    wrong_round(node) <= (
        Seen.has_delivered(node, number, commands) & not_(is_inserted(number))
        & notin(in_batch(node, number, commands))
    )
    wrong_round(node) <= (
        in_batch(node, number, commands) & notin(Seen.has_delivered(node, number, commands))
    )
    wrong_round(node) <= (
        Seen.has_delivered(node, number, commands) & is_inserted(number) & (commands != ())
    )

    in_round = scratch(node=Address, position=int, command=Any)
    in_round(node, number, command) <= (
        Seen.has_delivered(node, number, commands) & each(command, commands)
    )

    # `apply` has the commands of the round, and no others.
    wrong_command = lemma(node=Address)
    wrong_command(node) <= (
        Seen.has_handed(node, number, command) & notin(in_round(node, number, command))
    )
    wrong_command(node) <= (
        in_round(node, number, command) & notin(Seen.has_handed(node, number, command))
    )
