"""A read waits for every decision that was made before it began.

A read *begins* in the tick in which a replica first gets its question. A *poll* asks the members
whether they have promised a higher ballot. Of the decisions before a read,

- those of the poll's ballot and of lower ones are below the free slot that the poll has noted,
- those of higher ballots of its epoch do not exist, or a majority would not have confirmed it,
- those of other epochs are below the slot of the answer, or come after a decision for that slot.
"""

from bloomish import Address, Any, _, each, lemma, notin, scratch, size, table, variables
from bloomish.programs.log.functions import Ballot
from bloomish.programs.log.proof.history import Seen, typed
from bloomish.programs.log.proof.positions import Positions

acceptor, ballot, earlier, epoch, first, higher, highest, last, members, node = variables(
    "acceptor ballot earlier epoch first higher highest last members node"
)
now, number, question, quorum, slot = variables("now number question quorum slot")


class Beginnings(Positions):
    """Remembers for each read which decisions came before it."""

    # `was_asked` and `was_decided` lag one step behind the cluster.
    was_asked = table(node=Address, question=Any)
    was_decided = table(ballot=Ballot, slot=int)
    precedes = table(node=Address, question=Any, ballot=Ballot, slot=int)

    was_asked(node, question) <+ Seen.has_asked(node, question)
    was_decided(ballot, slot) <+ Seen.has_decided(_, ballot, slot, _, _, _)
    precedes(node, question, ballot, slot) <= (
        Seen.has_asked(node, question) & notin(was_asked(node, question))
        & was_decided(ballot, slot)
    )

    # These tables record only events that have really happened.
    decision_invented = lemma(ballot=Ballot)
    decision_invented(ballot) <= (
        was_decided(ballot, slot) & notin(Seen.has_decided(_, ballot, slot, _, _, _))
    )
    decision_invented(ballot) <= (
        precedes(_, _, ballot, slot) & notin(Seen.has_decided(_, ballot, slot, _, _, _))
    )

    # A replica works only on reads that have begun. So no further decision will precede them.
    never_asked = lemma(node=Address)
    never_asked(node) <= Seen.asked(node, question) & notin(Seen.has_asked(node, question))
    never_asked(node) <= Seen.polled_for(node, question) & notin(Seen.has_asked(node, question))
    never_asked(node) <= Seen.cleared(node, question, _) & notin(Seen.has_asked(node, question))
    never_asked(node) <= (
        Seen.has_polled(node, question, _, _, _, _) & notin(Seen.has_asked(node, question))
    )
    never_asked(node) <= (
        Seen.has_read_in(node, question, _, _) & notin(Seen.has_asked(node, question))
    )

    chosen_before = scratch(node=Address, question=Any, epoch=int, slot=int)
    chosen_before(node, question, ballot.epoch, slot) <= precedes(node, question, ballot, slot)

    # An epoch decides nothing until all slots before it are decided.
    older_slot_open = lemma(slot=int).using(
        "decision_invented decided_badly slot_skipped astray bad_epoch",
        after="epochs_overlap bad_epoch",
    )
    older_slot_open(slot) <= (
        precedes(node, question, ballot, _) & Seen.in_epoch(slot, epoch, _) & (slot < ballot.epoch)
        & notin(chosen_before(node, question, epoch, slot))
    )


class Polls(Beginnings):
    """Lemmas that link the answers to a poll with the slot at which a read is answered."""

    # A leader polls in a ballot that it has won, and never twice with one number.
    poll_reused = lemma(node=Address).using("unelected win_forgotten")
    poll_reused(node) <= Seen.replicas(node) & notin(Seen.last_poll(node, _))
    poll_reused(node) <= Seen.poll(node, ballot, _, _) & notin(Seen.has_won(node, ballot, _, _))
    poll_reused(node) <= (
        Seen.confirm(_, ballot, _, node) & notin(Seen.has_won(node, ballot, _, _))
    )
    poll_reused(node) <= (
        Seen.confirmed(node, ballot, number, _) & notin(Seen.confirm(_, ballot, number, node))
    )
    poll_reused(node) <= (
        Seen.poll(node, _, number, _) & Seen.last_poll(node, last) & (number > last)
    )
    poll_reused(node) <= (
        Seen.backing(node, _, number, _) & Seen.last_poll(node, last) & (number > last)
    )
    poll_reused(node) <= (
        Seen.confirm(_, ballot, number, node) & Seen.free(node, ballot, _)
        & Seen.last_poll(node, last) & (number > last)
    )

    # When a leader polls, it has the state of its epoch.
    early_poll = lemma(node=Address).using("row_missing bad_campaign null_ballot")
    early_poll(node) <= Seen.poll(node, ballot, _, _) & (ballot.epoch <= 0)
    early_poll(node) <= Seen.confirm(_, ballot, _, node) & (ballot.epoch <= 0)
    early_poll(node) <= (
        Seen.poll(node, ballot, _, _) & Seen.current(node, slot, _) & (ballot.epoch > slot)
    )

    # A leader knows the decisions of lower ballots, and has itself proposed each decision of its
    # own ballot.
    decided_above_free = lemma(slot=int).implied_by(
        "quorums_apart free_too_low slot_reused never_proposed unelected won_badly"
    )
    decided_above_free(slot) <= (
        Seen.free(_, ballot, first) & Seen.has_decided(_, earlier, slot, _, _, _)
        & (earlier <= ballot) & (earlier.epoch == ballot.epoch) & (slot >= first)
    )

    noted = scratch(node=Address, question=Any, ballot=Ballot, slot=int)
    noted(node, question, ballot, slot) <= (
        Seen.polled_for(node, question) & Seen.poll(node, ballot, _, slot)
    )
    noted(node, question, ballot, slot) <= Seen.has_polled(node, question, ballot, slot, _, _)

    # A poll notes the free slot after its reads have begun.
    noted_too_low = lemma(slot=int).using("decided_above_free decision_invented never_asked")
    noted_too_low(slot) <= (
        noted(node, question, ballot, first) & Beginnings.precedes(node, question, earlier, slot)
        & (earlier <= ballot) & (earlier.epoch == ballot.epoch) & (slot >= first)
    )

    # An acceptor that confirms the poll for a read, even if its answer has not arrived yet.
    backs = scratch(node=Address, question=Any, ballot=Ballot, acceptor=Address)
    backs(node, question, ballot, node) <= (
        Seen.polled_for(node, question) & Seen.poll(node, ballot, _, _)
    )
    backs(node, question, ballot, acceptor) <= (
        Seen.polled_for(node, question) & Seen.poll(node, ballot, number, _)
        & Seen.confirmed(node, ballot, number, acceptor)
    )
    backs(node, question, ballot, acceptor) <= (
        Seen.polled_for(node, question) & Seen.poll(node, ballot, number, _)
        & Seen.backing(node, ballot, number, quorum) & each(acceptor, quorum)
    )
    backs(node, question, ballot, typed(acceptor, Address)) <= (
        Seen.has_polled(node, question, ballot, _, _, quorum) & each(acceptor, quorum)
    )

    # A decision comes from a ballot that its leader has won, and the leader does not win that
    # ballot again.
    decided_unelected = lemma(ballot=Ballot).implied_by(
        "decision_invented never_proposed unelected won_badly"
    )
    decided_unelected(ballot) <= (
        Beginnings.precedes(_, _, ballot, _) & notin(Seen.has_won(ballot.leader, ballot, _, _))
    )
    decided_unelected(ballot) <= (
        Seen.has_decided(_, ballot, _, _, _, _) & notin(Seen.has_won(ballot.leader, ballot, _, _))
    )

    # An acceptor confirms after the read has begun, and only the ballot that it has promised last.
    rival_hidden = lemma(acceptor=Address).using(
        "row_missing never_asked poll_reused early_poll decided_unelected win_forgotten "
        "bad_campaign null_ballot pledge_forgotten",
        after="lost_ballot",
    )
    rival_hidden(acceptor) <= (
        backs(node, question, ballot, acceptor) & Beginnings.precedes(node, question, higher, _)
        & (higher > ballot) & (higher.epoch == ballot.epoch)
        & Seen.has_won(_, higher, _, quorum) & each(acceptor, quorum)
    )

    # Only members hold the ballots of an epoch, so only they poll and confirm.
    stranger_confirms = lemma(acceptor=Address).using(
        "early_poll null_ballot", after="ballot_of_stranger"
    )
    stranger_confirms(node) <= (
        Seen.poll(node, ballot, _, _) & notin(Seen.member(ballot.epoch, node))
    )
    stranger_confirms(acceptor) <= (
        Seen.confirmed(_, ballot, _, acceptor) & notin(Seen.member(ballot.epoch, acceptor))
    )
    stranger_confirms(acceptor) <= (
        Seen.backing(_, ballot, _, quorum) & each(acceptor, quorum)
        & notin(Seen.member(ballot.epoch, acceptor))
    )
    stranger_confirms(acceptor) <= (
        Seen.has_polled(_, _, ballot, _, _, quorum) & each(acceptor, quorum)
        & notin(Seen.member(ballot.epoch, acceptor))
    )

    # A poll ends with a majority of the epoch of its ballot.
    polled_badly = lemma(ballot=Ballot).using("unknown_members")
    polled_badly(ballot) <= (
        Seen.has_polled(_, _, ballot, _, members, quorum) & (2 * size(quorum) <= size(members))
    )
    polled_badly(ballot) <= (
        Seen.has_polled(_, _, ballot, _, members, _)
        & notin(Seen.in_epoch(_, ballot.epoch, members))
    )

    # That majority overlaps with any majority that has elected a higher ballot. So no higher ballot
    # had decided anything before the read.
    poll_overtaken = lemma(ballot=Ballot).implied_by(
        "rival_hidden decided_unelected polled_badly won_badly stranger_confirms stranger_counts "
        "two_memberships bad_epoch"
    )
    poll_overtaken(ballot) <= (
        Seen.has_polled(node, question, ballot, _, _, _)
        & Beginnings.precedes(node, question, higher, _) & (higher > ballot)
        & (higher.epoch == ballot.epoch)
    )

    # A confirmed read waits for the noted slot, and only as long as the epoch of its poll lasts.
    cleared_early = lemma(node=Address).using(
        "row_missing never_asked early_poll", after="poll_overtaken noted_too_low"
    )
    cleared_early(node) <= Seen.cleared(node, _, _) & notin(Seen.configuration(node, _))
    cleared_early(node) <= (
        Seen.cleared(node, _, _) & Seen.configuration(node, now) & Seen.current(node, slot, _)
        & (now.epoch > slot)
    )
    cleared_early(node) <= (
        Seen.cleared(node, question, first) & Seen.configuration(node, now)
        & Beginnings.chosen_before(node, question, now.epoch, slot) & (slot >= first)
    )

    # So the slot of the answer belongs to that epoch, which had decided only lower slots.
    answered_early = lemma(node=Address).using(
        "never_asked early_poll cleared_early astray", after="poll_overtaken noted_too_low"
    )
    answered_early(node) <= (
        Seen.has_read(node, question, first) & notin(Seen.has_read_in(node, question, first, _))
    )
    answered_early(node) <= (
        Seen.has_read_in(node, _, first, epoch) & notin(Seen.in_epoch(first, epoch, _))
    )
    answered_early(node) <= (
        Seen.has_read_in(node, question, first, epoch)
        & Beginnings.chosen_before(node, question, epoch, slot) & (slot >= first)
    )
