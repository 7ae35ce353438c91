"""What is proved about the log."""

from bloomish import Address, Any, _, lemma, not_, notin, scratch, variables
from bloomish.programs.log.proof.history import Seen
from bloomish.programs.log.proof.reads import Polls
from bloomish.programs.log.proof.replica import is_inserted

ballot, batch, command, commands, first, higher, node, number, other, question, slot = variables(
    "ballot batch command commands first higher node number other question slot"
)


class LogClaims(Polls):
    """The records of `replica.py` are never erased, so each claim covers all times and crashes."""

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

    decided = scratch(node=Address, position=int, command=Any)
    decided(node, number, command) <= (
        Polls.in_round(node, number, command) & Seen.has_taken(node, number, slot, _, batch)
        & Seen.certain(slot, batch)
    )

    # `apply` gets a command only from a round of a batch that is decided. An inserted round is
    # empty, by `wrong_round`.
    undecided_command = lemma(position=int).implied_by("wrong_round wrong_command false_source")
    undecided_command(number) <= (
        Seen.has_handed(node, number, command) & not_(is_inserted(number))
        & notin(decided(node, number, command))
    )

    # A command is reported as decided when a replica applies its batch. That batch stays decided:
    # a majority of the slot's epoch has voted for it, no later leader of that epoch proposes
    # another one, and no replica applies, hands out or keeps another one as applied.
    decision_undone = lemma(slot=int).implied_by(
        "uncertain_entry uncertain_log synced_uncertain two_certain overruled"
    )
    decision_undone(slot) <= Seen.has_applied(_, slot, batch) & notin(Seen.certain(slot, batch))
    decision_undone(slot) <= (
        Seen.has_applied(_, slot, batch) & Seen.has_decided(_, ballot, slot, batch, _, _)
        & Seen.has_proposed(_, higher, slot, other) & (higher >= ballot)
        & (higher.epoch == ballot.epoch) & (other != batch)
    )
    decision_undone(slot) <= (
        Seen.has_applied(_, slot, batch) & Seen.has_applied(_, slot, other) & (other != batch)
    )
    decision_undone(slot) <= (
        Seen.has_applied(_, slot, batch) & Seen.entry(_, slot, other) & (other != batch)
    )
    decision_undone(slot) <= (
        Seen.has_applied(_, slot, batch) & Seen.log(node, slot, other)
        & Seen.current(node, first, _) & (slot <= first) & (other != batch)
    )
    decision_undone(slot) <= (
        Seen.has_applied(_, slot, batch) & Seen.synced_log(node, slot, other)
        & Seen.synced_current(node, first, _) & (slot <= first) & (other != batch)
    )

    # A read sees every command that was decided before it began: the replica that answers it has
    # applied each slot for which a majority of that slot's epoch had decided a batch by then.
    stale_read = lemma(question=Any).implied_by(
        "answered_early older_slot_open decision_invented decided_badly epochs_overlap bad_epoch"
    )
    stale_read(question) <= (
        Seen.has_read(node, question, first) & Polls.precedes(node, question, ballot, slot)
        & Seen.in_epoch(slot, ballot.epoch, _) & (slot >= first)
    )

    # A replica stores the name of its new disk. The assumption about disks relies on that.
    disk_ignored = lemma(node=Address)
    disk_ignored(node) <= Seen.has_ignored(node, _)
