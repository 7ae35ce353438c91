"""Each epoch is a Paxos of its own, and the chosen batches say where the next epoch begins."""

from bloomish import Address, _, each, lemma, min_, not_, notin, scratch, size, variables
from bloomish.programs.log.functions import Ballot, Batch
from bloomish.programs.log.proof.history import Seen
from bloomish.programs.log.proof.promises import Promises
from bloomish.programs.log.proof.replica import is_ordinary, new_members

acceptor, ballot, batch, epoch, first, higher, later, later_epoch, members, node = variables(
    "acceptor ballot batch epoch first higher later later_epoch members node"
)
now, one, other, others, quorum, reached, slot = variables(
    "now one other others quorum reached slot"
)


class Decisions(Promises):
    """The second phase of Paxos: an epoch chooses at most one batch for a slot."""

    # A leader counts only votes that were cast.
    miscounted = lemma(ballot=Ballot)
    miscounted(ballot) <= (
        Seen.voted(_, ballot, slot, acceptor) & notin(Seen.has_voted(acceptor, ballot, slot))
    )
    miscounted(ballot) <= (
        Seen.tally(_, ballot, slot, quorum) & each(acceptor, quorum)
        & notin(Seen.has_voted(acceptor, ballot, slot))
    )
    miscounted(ballot) <= (
        Seen.has_decided(_, ballot, slot, _, _, quorum) & each(acceptor, quorum)
        & notin(Seen.has_voted(acceptor, ballot, slot))
    )

    # A leader decides with a majority of its ballot's epoch, and announces only such decisions.
    decided_badly = lemma(ballot=Ballot).using("unknown_members")
    decided_badly(ballot) <= (
        Seen.has_decided(_, ballot, _, _, members, quorum) & (2 * size(quorum) <= size(members))
    )
    decided_badly(ballot) <= (
        Seen.has_decided(_, ballot, _, _, members, _)
        & notin(Seen.in_epoch(_, ballot.epoch, members))
    )
    decided_badly(ballot) <= (
        Seen.decide(_, ballot, slot) & notin(Seen.has_decided(_, ballot, slot, _, _, _))
    )

    # Two majorities of the same members share an acceptor.
    quorums_apart = lemma(ballot=Ballot).implied_by(
        "won_badly decided_badly miscounted stranger_counts two_memberships bad_epoch"
    )
    quorums_apart(ballot) <= (
        Seen.has_decided(_, ballot, slot, _, _, _) & Seen.has_won(_, higher, _, _)
        & (higher > ballot) & (higher.epoch == ballot.epoch)
        & notin(Promises.earlier_vote(higher, slot, ballot))
    )

    rival = scratch(ballot=Ballot, slot=int, batch=Batch, least=Ballot)
    rival(ballot, slot, batch, min_(higher)) <= (
        Seen.has_decided(_, ballot, slot, batch, _, _) & Seen.has_proposed(_, higher, slot, other)
        & (higher > ballot) & (higher.epoch == ballot.epoch) & (other != batch)
    )

    # Suppose that, after a decision, some higher ballots propose a different batch. The lowest of
    # them must have taken its batch from an even lower one of them, which is a contradiction.
    first_rival = lemma(ballot=Ballot).implied_by(
        "quorums_apart vote_ignored two_proposals never_proposed unelected"
    )
    first_rival(ballot) <= rival(ballot, _, _, _)

    # So all later proposals of the epoch repeat the decision.
    overruled = lemma(ballot=Ballot).implied_by("first_rival two_proposals never_proposed")
    overruled(ballot) <= (
        Seen.has_decided(_, ballot, slot, batch, _, _) & Seen.has_proposed(_, higher, slot, other)
        & (higher >= ballot) & (higher.epoch == ballot.epoch) & (other != batch)
    )

    # If a slot is decided twice, the later decision comes from a later proposal. So both decisions
    # have the same batch.
    two_chosen = lemma(slot=int).implied_by("overruled never_proposed")
    two_chosen(slot) <= (
        Seen.chosen(epoch, slot, batch) & Seen.chosen(epoch, slot, other) & (batch != other)
    )

    # Nothing is proposed below the first slot of an epoch.
    chosen_before_epoch = lemma(slot=int).implied_by("before_epoch never_proposed")
    chosen_before_epoch(slot) <= Seen.chosen(epoch, slot, _) & (slot < epoch)

    # A follower takes the batch from a vote that is no older than the decision.
    settled_wrongly = lemma(node=Address).using(
        "decided_badly overruled never_proposed vote_invented vote_ahead ballot_ahead "
        "unknown_members bad_epoch row_missing"
    )
    settled_wrongly(node) <= (
        Seen.has_settled(node, epoch, slot, batch) & notin(Seen.chosen(epoch, slot, batch))
    )


class Epochs(Decisions):
    """Each slot belongs to one epoch, and replicas apply what that epoch has chosen."""

    passed = scratch(slot=int)  # a slot whose chosen batch determines the epoch of the next slot
    passed(slot) <= (
        Seen.in_epoch(slot, epoch, members) & Seen.chosen(epoch, slot, batch) & is_ordinary(batch)
        & Seen.in_epoch(later, epoch, members) & (later - slot == 1)
    )
    passed(slot) <= (
        Seen.in_epoch(slot, epoch, _) & Seen.chosen(epoch, slot, batch) & not_(is_ordinary(batch))
        & Seen.in_epoch(later, later, new_members(batch)) & (later - slot == 1)
    )

    # The first replica that reaches a slot has applied the slot before it.
    slot_skipped = lemma(slot=int).using(
        "astray uncertain_log epochs_overlap bad_epoch two_chosen"
    )
    slot_skipped(slot) <= (
        Seen.in_epoch(slot, _, _) & Seen.in_epoch(later, _, _) & (slot < later)
        & notin(passed(slot))
    )

    # All replicas apply the same changes, so they agree where an epoch begins. Members are compared
    # inside tuples, where 1 and 1.0 differ.
    epochs_overlap = lemma(slot=int).using("astray uncertain_log slot_skipped bad_epoch two_chosen")
    epochs_overlap(slot) <= (
        Seen.in_epoch(slot, epoch, members) & Seen.in_epoch(later, later_epoch, others)
        & (slot <= later) & (later_epoch <= slot)
        & (one == (epoch, members)) & (one != (later_epoch, others))
    )

    # So an epoch has the same members in all of its slots.
    two_memberships = lemma(epoch=int).implied_by("epochs_overlap bad_epoch")
    two_memberships(epoch) <= (
        Seen.in_epoch(_, epoch, members) & Seen.in_epoch(_, epoch, others)
        & (one == (members,)) & (one != (others,))
    )

    # A slot belongs to one epoch, and that epoch chooses one batch.
    two_certain = lemma(slot=int).implied_by("two_chosen epochs_overlap bad_epoch")
    two_certain(slot) <= Seen.certain(slot, batch) & Seen.certain(slot, other) & (batch != other)

    # A snapshot has the slot and the configuration of the replica that made it.
    false_snapshot = lemma(node=Address).using("astray")
    false_snapshot(node) <= (
        Seen.giving(node, _, reached, _) & (now == reached.configuration)
        & notin(Seen.in_epoch(reached.slot, now.epoch, now.members))
    )
    false_snapshot(node) <= (
        Seen.offer(_, node, reached, _) & (now == reached.configuration)
        & notin(Seen.in_epoch(reached.slot, now.epoch, now.members))
    )
    false_snapshot(node) <= (
        Seen.taking(node, _, _, reached, _) & (now == reached.configuration)
        & notin(Seen.in_epoch(reached.slot, now.epoch, now.members))
    )

    # A configuration comes from the roster, from an applied change, or from a snapshot.
    unknown_members = lemma(node=Address).using("false_snapshot")
    unknown_members(node) <= (
        Seen.configuration(node, now) & notin(Seen.in_epoch(_, now.epoch, now.members))
    )

    # A replica that has the state is in the epoch of its next slot.
    astray = lemma(node=Address).using(
        "row_missing bad_cursor false_snapshot unknown_members synced_astray",
        after="epochs_overlap bad_epoch",
    )
    astray(node) <= (
        Seen.current(node, slot, _) & Seen.configuration(node, now) & (now.epoch <= slot)
        & notin(Seen.in_epoch(slot, now.epoch, now.members))
    )

    # A tick that changes the configuration also syncs, so the slot on disk fits the configuration,
    # too.
    synced_astray = lemma(node=Address).using(after="bad_cursor astray")
    synced_astray(node) <= Seen.synced_current(node, slot, _) & (slot < 1)
    synced_astray(node) <= (
        Seen.synced_current(node, slot, _) & (slot > 1) & notin(Seen.configuration(node, _))
    )
    synced_astray(node) <= (
        Seen.synced_current(node, slot, _) & Seen.configuration(node, now) & (now.epoch <= slot)
        & notin(Seen.in_epoch(slot, now.epoch, now.members))
    )

    # A replica applies and hands out only entries up to its next slot.
    uncertain_entry = lemma(slot=int).using("uncertain_log")
    uncertain_entry(slot) <= Seen.entry(_, slot, batch) & notin(Seen.certain(slot, batch))
    uncertain_entry(slot) <= Seen.has_applied(_, slot, batch) & notin(Seen.certain(slot, batch))

    # A replica's entries beyond its next slot were chosen by its own epoch, and it deletes them
    # when that epoch ends.
    uncertain_log = lemma(node=Address).using(
        "row_missing bad_cursor uncertain_entry astray false_snapshot bad_epoch synced_uncertain",
        after="astray settled_wrongly chosen_before_epoch",
    )
    uncertain_log(node) <= (
        Seen.log(node, slot, batch) & Seen.current(node, first, _) & (slot <= first)
        & notin(Seen.certain(slot, batch))
    )
    uncertain_log(node) <= (
        Seen.log(node, slot, batch) & notin(Seen.configuration(node, _))
        & notin(Seen.certain(slot, batch))
    )
    uncertain_log(node) <= (
        Seen.log(node, slot, batch) & Seen.current(node, first, _) & Seen.configuration(node, now)
        & (now.epoch <= first) & notin(Seen.certain(slot, batch))
        & notin(Seen.chosen(now.epoch, slot, batch))
    )

    # The log and the next slot are synced together, and with each new configuration.
    synced_uncertain = lemma(node=Address).using(after="uncertain_log")
    synced_uncertain(node) <= (
        Seen.synced_log(node, slot, batch) & Seen.synced_current(node, first, _) & (slot <= first)
        & notin(Seen.certain(slot, batch))
    )
    synced_uncertain(node) <= (
        Seen.synced_log(node, slot, batch) & notin(Seen.configuration(node, _))
        & notin(Seen.certain(slot, batch))
    )
    synced_uncertain(node) <= (
        Seen.synced_log(node, slot, batch) & Seen.synced_current(node, first, _)
        & Seen.configuration(node, now) & (now.epoch <= first) & notin(Seen.certain(slot, batch))
        & notin(Seen.chosen(now.epoch, slot, batch))
    )
