"""A ballot is won once, by its leader, and has one proposal for each slot.

A replica that has lost its disk has forgotten its old epochs. So a lemma about what a replica
remembers covers only ballots whose epoch is above the replica's epoch in `Seen.lost`.
"""

from bloomish import Address, _, as_record, each, either, lemma, notin, scratch, size, variables
from bloomish.programs.log.functions import Ballot, Batch
from bloomish.programs.log.proof.history import Assumed, Cast, Seen, typed

ballot, batch, cast, earlier, epoch, first, highest, members, node, now, other = variables(
    "ballot batch cast earlier epoch first highest members node now other"
)
one, quorum, slot, votes = variables("one quorum slot votes")
sent = as_record(cast, Cast)


class Replicas(Assumed):
    """Lemmas about the state of a single replica."""

    # These tables begin with a row, and no rule deletes it.
    row_missing = lemma(node=Address).using("synced_row_missing")
    row_missing(node) <= Seen.replicas(node) & notin(Seen.promised(node, _))
    row_missing(node) <= Seen.replicas(node) & notin(Seen.current(node, _, _))
    row_missing(node) <= Seen.replicas(node) & notin(Seen.truncated(node, _))
    row_missing(node) <= Seen.replicas(node) & notin(Seen.applied(node, _))

    # A sync copies these rows to the disk, so the disk has them, too.
    synced_row_missing = lemma(node=Address).using(after="row_missing")
    synced_row_missing(node) <= Seen.replicas(node) & notin(Seen.synced_current(node, _, _))
    synced_row_missing(node) <= Seen.replicas(node) & notin(Seen.synced_truncated(node, _))
    synced_row_missing(node) <= Seen.replicas(node) & notin(Seen.synced_applied(node, _))

    # A replica applies nothing without a configuration, and takes one snapshot at a time.
    bad_cursor = lemma(node=Address).using("row_missing synced_astray")
    bad_cursor(node) <= Seen.current(node, slot, _) & (slot < 1)
    bad_cursor(node) <= (
        Seen.current(node, slot, _) & (slot > 1) & notin(Seen.configuration(node, _))
    )
    bad_cursor(node) <= Seen.taking(node, one, _, _, _) & (one != 0)

    # The number of an epoch is its first slot.
    bad_epoch = lemma(slot=int).using("astray bad_cursor")
    bad_epoch(slot) <= Seen.in_epoch(slot, epoch, _) & either(epoch < 1, epoch > slot)

    held = scratch(node=Address, ballot=Ballot)
    held(node, ballot) <= Seen.promised(node, ballot)
    held(node, ballot) <= Seen.campaign(node, ballot)

    # A replica promises a ballot, or campaigns with it, only after reaching that ballot's epoch.
    ballot_ahead = lemma(node=Address).using("row_missing unknown_members bad_epoch false_snapshot")
    ballot_ahead(node) <= (
        held(node, ballot) & Seen.configuration(node, now) & (ballot.epoch > now.epoch)
    )
    ballot_ahead(node) <= (
        held(node, ballot) & (ballot.epoch > 0) & notin(Seen.configuration(node, _))
    )

    # A replica promises a ballot, or campaigns with it, only as a member of that ballot's epoch.
    ballot_of_stranger = lemma(node=Address).using("unknown_members")
    ballot_of_stranger(node) <= (
        held(node, ballot) & (ballot.epoch > 0) & notin(Seen.member(ballot.epoch, node))
    )

    # A new disk has no vote in the epochs that the lost disk had reached.
    lost_ballot = lemma(node=Address).using("row_missing disk_votes_again")
    lost_ballot(node) <= (
        held(node, ballot) & Seen.lost(node, epoch) & (ballot.epoch > 0) & (ballot.epoch <= epoch)
    )

    # Only a member leads, and a member has promised a ballot whose epoch is at least 1.
    null_ballot = lemma(ballot=Ballot).using("row_missing unknown_members bad_epoch")
    null_ballot(ballot) <= Seen.campaign(_, ballot) & (ballot.epoch <= 0)
    null_ballot(ballot) <= Seen.established(_, ballot) & (ballot.epoch <= 0)
    null_ballot(ballot) <= Seen.prepare(_, ballot, _, _) & (ballot.epoch <= 0)
    null_ballot(ballot) <= Seen.accept(_, ballot, _, _, _) & (ballot.epoch <= 0)
    null_ballot(ballot) <= Seen.wanted(_, _, ballot, _, _) & (ballot.epoch <= 0)

    # A replica campaigns in its own name, and only if it has the state of the epoch.
    bad_campaign = lemma(node=Address).using("row_missing ballot_ahead")
    bad_campaign(node) <= Seen.campaign(node, ballot) & (ballot.leader != node)
    bad_campaign(node) <= (
        Seen.campaign(node, ballot) & Seen.current(node, slot, _) & (ballot.epoch > slot)
    )
    bad_campaign(node) <= (
        Seen.established(node, ballot) & Seen.current(node, slot, _) & (ballot.epoch > slot)
    )

    # An acceptor votes in the ballot that it has promised, and its promise only rises.
    voted_ahead = lemma(node=Address).using("row_missing ballot_ahead")
    voted_ahead(node) <= (
        Seen.has_voted(node, ballot, _) & Seen.lost(node, epoch) & (ballot.epoch > epoch)
        & Seen.promised(node, highest) & (highest < ballot)
    )

    # No vote that an acceptor keeps has a higher ballot than its promise.
    vote_ahead = lemma(node=Address).using("row_missing")
    vote_ahead(node) <= (
        Seen.vote(node, _, cast) & Seen.promised(node, highest) & (cast.version() > highest)
    )

    # Above the truncation point, an acceptor keeps each vote until a later vote replaces it.
    vote_forgotten = lemma(node=Address).using(
        "row_missing voted_ahead ballot_ahead synced_vote_forgotten"
    )
    vote_forgotten(node) <= (
        Seen.has_voted(node, ballot, slot) & Seen.lost(node, epoch) & (ballot.epoch > epoch)
        & Seen.truncated(node, first) & (slot >= first) & notin(Seen.vote(node, slot, _))
    )
    vote_forgotten(node) <= (
        Seen.has_voted(node, ballot, slot) & Seen.lost(node, epoch) & (ballot.epoch > epoch)
        & Seen.truncated(node, first) & (slot >= first) & Seen.vote(node, slot, cast)
        & (cast.version() < ballot)
    )

    # A tick that deletes votes also syncs, so the truncation point on disk is above the deleted
    # votes.
    synced_vote_forgotten = lemma(node=Address).using(after="vote_forgotten")
    synced_vote_forgotten(node) <= (
        Seen.has_voted(node, ballot, slot) & Seen.lost(node, epoch) & (ballot.epoch > epoch)
        & Seen.synced_truncated(node, first) & (slot >= first) & notin(Seen.vote(node, slot, _))
    )
    synced_vote_forgotten(node) <= (
        Seen.has_voted(node, ballot, slot) & Seen.lost(node, epoch) & (ballot.epoch > epoch)
        & Seen.synced_truncated(node, first) & (slot >= first) & Seen.vote(node, slot, cast)
        & (cast.version() < ballot)
    )


class Ballots(Replicas):
    """Lemmas about leaders and their proposals."""

    used = scratch(node=Address, ballot=Ballot)
    used(node, ballot) <= Seen.has_won(node, ballot, _, _)
    used(node, ballot) <= Seen.prepare(_, ballot, node, _)
    used(node, ballot) <= Seen.promise(node, ballot, _, _)
    used(node, ballot) <= Seen.vote_page(node, ballot, _, _, _)
    used(node, ballot) <= Seen.promises(node, ballot, _, _)
    used(node, ballot) <= Seen.pages_end(node, ballot, _, _)

    # A leader promises its own ballot, on disk, before it uses it. Its next ballot is higher.
    ballot_reused = lemma(node=Address).using("row_missing ballot_ahead")
    ballot_reused(node) <= (
        used(node, ballot) & Seen.lost(node, epoch) & (ballot.epoch > epoch)
        & Seen.promised(node, highest) & (highest < ballot)
    )

    # A leader remembers that it has won, as long as it uses the ballot.
    win_forgotten = lemma(node=Address).using(
        "row_missing ballot_reused null_ballot", after="lost_ballot null_ballot"
    )
    win_forgotten(node) <= (
        Seen.has_won(node, ballot, _, _) & Seen.campaign(node, ballot)
        & notin(Seen.established(node, ballot))
    )

    # A ballot is won by its leader, with a majority of its epoch.
    won_badly = lemma(ballot=Ballot).using("bad_campaign ballot_ahead unknown_members")
    won_badly(ballot) <= Seen.has_won(node, ballot, _, _) & (ballot.leader != node)
    won_badly(ballot) <= (
        Seen.has_won(_, ballot, members, quorum) & (2 * size(quorum) <= size(members))
    )
    won_badly(ballot) <= (
        Seen.has_won(_, ballot, members, _) & notin(Seen.in_epoch(_, ballot.epoch, members))
    )

    reported = scratch(ballot=Ballot, slot=int, voted=Ballot, batch=Batch)
    reported(ballot, typed(slot, int), sent.ballot, sent.batch) <= (
        Seen.promise(_, ballot, _, votes) & each(slot, cast, votes)
    )
    reported(ballot, typed(slot, int), sent.ballot, sent.batch) <= (
        Seen.vote_page(_, ballot, _, _, votes) & each(slot, cast, votes)
    )
    reported(ballot, slot, cast.version(), cast.value()) <= (
        Seen.promises(_, ballot, _, votes) & each(slot, cast, votes)
    )

    # An acceptor reports only earlier votes of the same epoch, and the empty vote of slot 0.
    bad_report = lemma(ballot=Ballot).using("vote_ahead row_missing")
    bad_report(ballot) <= (
        reported(ballot, slot, earlier, _) & (slot != 0) & (earlier.epoch != ballot.epoch)
    )
    bad_report(ballot) <= reported(ballot, _, earlier, _) & (earlier > ballot)

    # Each request for a vote, each vote and each decision comes from a proposal.
    never_proposed = lemma(ballot=Ballot)
    never_proposed(ballot) <= (
        Seen.proposal(node, ballot, slot, batch)
        & notin(Seen.has_proposed(node, ballot, slot, batch))
    )
    never_proposed(ballot) <= (
        Seen.wanted(_, _, ballot, slot, batch) & notin(Seen.has_proposed(_, ballot, slot, batch))
    )
    never_proposed(ballot) <= (
        Seen.accept(_, ballot, _, slot, batch) & notin(Seen.has_proposed(_, ballot, slot, batch))
    )
    never_proposed(ballot) <= (
        Seen.has_voted(_, ballot, slot) & notin(Seen.has_proposed(_, ballot, slot, _))
    )
    never_proposed(ballot) <= (
        Seen.has_decided(_, ballot, slot, batch, _, _)
        & notin(Seen.has_proposed(_, ballot, slot, batch))
    )

    # Each vote that is kept or reported comes from a proposal, too.
    vote_invented = lemma(slot=int).using("never_proposed")
    vote_invented(slot) <= (
        Seen.vote(_, slot, cast) & (cast.version().epoch > 0)
        & notin(Seen.has_proposed(_, cast.version(), slot, cast.value()))
    )
    vote_invented(slot) <= (
        reported(_, slot, ballot, batch) & (ballot.epoch > 0)
        & notin(Seen.has_proposed(_, ballot, slot, batch))
    )

    # A leader proposes only after it has won.
    unelected = lemma(node=Address).using("never_proposed")
    unelected(node) <= (
        Seen.has_proposed(node, ballot, _, _) & notin(Seen.has_won(node, ballot, _, _))
    )
    unelected(node) <= Seen.free(node, ballot, _) & notin(Seen.has_won(node, ballot, _, _))

    # Before a leader proposes, it has applied all slots of earlier epochs.
    before_epoch = lemma(ballot=Ballot).using("bad_campaign never_proposed")
    before_epoch(ballot) <= Seen.has_proposed(_, ballot, slot, _) & (slot < ballot.epoch)
    before_epoch(ballot) <= Seen.free(_, ballot, slot) & (slot < ballot.epoch)

    # Each proposal advances the leader's next free slot.
    slot_reused = lemma(ballot=Ballot).using("unelected win_forgotten never_proposed")
    slot_reused(ballot) <= (
        Seen.free(node, ballot, first) & Seen.has_proposed(node, ballot, slot, _) & (slot >= first)
    )

    # It follows that the leader of a ballot proposes only one batch for each slot.
    two_proposals = lemma(ballot=Ballot).using(
        "unelected win_forgotten won_badly bad_campaign slot_reused never_proposed"
    )
    two_proposals(ballot) <= (
        Seen.has_proposed(_, ballot, slot, batch) & Seen.has_proposed(_, ballot, slot, other)
        & (batch != other)
    )
