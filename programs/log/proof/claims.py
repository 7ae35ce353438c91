"""What is proved about the log. That reads are linearizable is not proved."""

from bloomish import _, lemma, notin, variables
from bloomish.programs.log.proof.history import Seen
from bloomish.programs.log.proof.positions import Positions

ballot, batch, commands, first, higher, node, number, other, slot = variables(
    "ballot batch commands first higher node number other slot"
)


class LogClaims(Positions):
    """The records are never erased, so both claims are about all times, across crashes."""

    # No two replicas deliver different commands at one position: a replica that has passed a
    # position in a round has got all that any replica has got there.
    two_commands = lemma(position=int).implied_by("wrong_round two_sources")
    two_commands(number) <= (
        Seen.has_delivered(_, number, commands) & Seen.has_delivered(node, number, _)
        & notin(Seen.has_delivered(node, number, commands))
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
