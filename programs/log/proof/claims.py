"""What is proved about the log, and what is left open. `sessions.py` has three more claims."""

from bloomish import Address, Any, _, lemma, notin, scratch, variables
from bloomish.programs.log.proof.delivery import Answers
from bloomish.programs.log.proof.history import Seen
from bloomish.programs.log.proof.sessions import SessionClaims

ballot, batch, command, commands, first, higher, node, number, other = variables(
    "ballot batch command commands first higher node number other"
)
question, row, slot = variables("question row slot")

LEFT_OPEN = (
    "that a sender never gives two commands one number",
    "that a session which has expired stays expired",
    "that a snapshot arrives with all its rows, and how a real node copies it",
    "that all replicas give up the same stalled commands",
    "the queries of services, which take no slot",
    "older copies of disks, and restored backups",
)


class LogClaims(Answers, SessionClaims):
    """The records are never erased, so each claim covers all times and crashes."""

    # --- what a program that embeds the log sees. These claims read only `embedding.py`

    # No two replicas deliver different commands at one position. A replica that has delivered the
    # round at a position has given `apply` every command that any replica has given it there.
    two_commands = lemma(position=int).implied_by("wrong_round wrong_command two_sources")
    two_commands(number) <= (
        Seen.has_handed(_, number, command) & Seen.has_delivered(node, number, _)
        & notin(Seen.has_handed(node, number, command))
    )
    two_commands(number) <= (
        Seen.has_delivered(_, number, commands) & Seen.has_delivered(node, number, _)
        & notin(Seen.has_delivered(node, number, commands))
    )

    # Once `apply` has had a command, each later round at that position has it, too. That includes
    # the replica which has applied it, after a crash or with a new disk.
    decision_undone = lemma(position=int).implied_by(
        "round_cut_short two_commands wrong_round wrong_command"
    )
    decision_undone(number) <= (
        Seen.has_handed(_, number, command) & Seen.just_delivered(node, number)
        & notin(Seen.just_handed(node, number, command))
    )

    # A read is granted only if it was asked, and only when the program's state has every command
    # that `apply` had got at any replica before the read began.
    stale_read = lemma(question=Any).implied_by(
        "decision_missed decided_late answered_elsewhere false_source cursors_cross cursor_between "
        "never_asked answered_early"
    )
    stale_read(question) <= (
        Seen.has_answered(node, question, first) & Answers.handed_before(node, question, number)
        & (number >= first)
    )
    stale_read(question) <= (
        Seen.has_answered(node, question, _) & notin(Seen.has_asked(node, question))
    )

    # `apply` gets only commands that a program has proposed.
    invented_command = lemma(position=int).implied_by(
        "undecided_command false_source wrong_round wrong_command never_proposed foreign_command"
    )
    invented_command(number) <= (
        Seen.has_handed(_, number, command) & notin(Answers.submitted(command))
    )

    # Each round is the next one that the program's state lacks: none is repeated or skipped. No
    # round comes while the program is busy, holds rounds back, or copies or installs a snapshot.
    out_of_turn = lemma(position=int).using("out_of_step")
    out_of_turn(number) <= Seen.has_jumped(_, number)
    out_of_turn(number) <= Seen.has_intruded(_, number)

    # A snapshot is installed at a position at which a program has copied its state. It never takes
    # the program back.
    wrong_snapshot = lemma(position=int).using(
        "row_missing mislabelled out_of_step false_position off_the_path cursors_cross"
    )
    wrong_snapshot(number) <= Seen.has_installed(_, number, _) & notin(Seen.has_copied(_, number))
    wrong_snapshot(number) <= Seen.has_installed(_, number, first) & (number < first)

    # Each row of an installed snapshot was a `part` of some program's state at that position.
    invented_part = lemma(position=int).using("foreign_row_taken foreign_row_kept bad_cursor")
    invented_part(number) <= Seen.has_got(_, number, row) & notin(Seen.has_given(_, number, row))

    # --- what stands behind `apply`

    decided = scratch(node=Address, position=int, command=Any)
    decided(node, number, command) <= (
        Answers.in_round(node, number, command) & Seen.has_taken(node, number, slot, _, batch)
        & Seen.certain(slot, batch)
    )

    # `apply` gets a command only from a round of a batch that is decided.
    undecided_command = lemma(position=int).implied_by("wrong_round wrong_command false_source")
    undecided_command(number) <= (
        Seen.has_handed(node, number, command) & notin(decided(node, number, command))
    )

    # `apply` gets a command only while the replica runs the version that its configuration names.
    wrong_version = lemma(position=int).using("version_ignored")
    wrong_version(number) <= Seen.has_misapplied(_, number)

    # An applied batch stays decided: a majority of the slot's epoch has voted for it, no later
    # leader of that epoch proposes another one, and no replica applies, hands out or keeps another
    # one as applied.
    batch_replaced = lemma(slot=int).implied_by(
        "uncertain_entry uncertain_log synced_uncertain two_certain overruled"
    )
    batch_replaced(slot) <= Seen.has_applied(_, slot, batch) & notin(Seen.certain(slot, batch))
    batch_replaced(slot) <= (
        Seen.has_applied(_, slot, batch) & Seen.has_decided(_, ballot, slot, batch, _, _)
        & Seen.has_proposed(_, higher, slot, other) & (higher >= ballot)
        & (higher.epoch == ballot.epoch) & (other != batch)
    )
    batch_replaced(slot) <= (
        Seen.has_applied(_, slot, batch) & Seen.has_applied(_, slot, other) & (other != batch)
    )
    batch_replaced(slot) <= (
        Seen.has_applied(_, slot, batch) & Seen.entry(_, slot, other) & (other != batch)
    )
    batch_replaced(slot) <= (
        Seen.has_applied(_, slot, batch) & Seen.log(node, slot, other)
        & Seen.current(node, first, _) & (slot <= first) & (other != batch)
    )
    batch_replaced(slot) <= (
        Seen.has_applied(_, slot, batch) & Seen.synced_log(node, slot, other)
        & Seen.synced_current(node, first, _) & (slot <= first) & (other != batch)
    )
