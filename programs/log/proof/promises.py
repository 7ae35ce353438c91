"""A leader has heard of all earlier votes of its quorum, and proposes the latest vote again."""

from bloomish import Address, Any, _, as_record, each, lemma, notin, scratch, variables
from bloomish.programs.log.functions import Ballot, Batch
from bloomish.programs.log.proof.ballots import Ballots
from bloomish.programs.log.proof.history import Cast, Seen, typed

acceptor, ballot, batch, between, cast, earlier, end, epoch, first, highest, node = variables(
    "acceptor ballot batch between cast earlier end epoch first highest node"
)
quorum, slot, votes = variables("quorum slot votes")
sent = as_record(cast, Cast)

REAL_BALLOTS = "lost_ballot null_ballot"
"""The lemmas that say: a campaign's ballot has a real epoch, which its leader has not lost with a
disk.
"""
ELECTION = (
    "row_missing null_ballot pledge_forgotten vote_unreported vote_unheard pages_lost unelected "
    "win_forgotten won_badly bad_campaign"
)
"""The lemmas that describe a leader in the tick in which it wins."""


class Promises(Ballots):
    """The first phase of Paxos, in which votes may come in several pages."""

    pledged = scratch(acceptor=Address, ballot=Ballot)
    pledged(acceptor, ballot) <= Seen.promise(_, ballot, acceptor, _)
    pledged(acceptor, ballot) <= Seen.vote_page(_, ballot, acceptor, _, _)
    pledged(acceptor, ballot) <= Seen.pages_end(_, ballot, acceptor, _)
    pledged(acceptor, ballot) <= Seen.promises(_, ballot, quorum, _) & each(acceptor, quorum)
    pledged(typed(acceptor, Address), ballot) <= (
        Seen.has_won(_, ballot, _, quorum) & each(acceptor, quorum)
    )

    # An acceptor has its promise on disk before it answers.
    pledge_forgotten = lemma(acceptor=Address).using("row_missing ballot_ahead")
    pledge_forgotten(acceptor) <= (
        pledged(acceptor, ballot) & Seen.lost(acceptor, epoch) & (ballot.epoch > epoch)
        & Seen.promised(acceptor, highest) & (highest < ballot)
    )

    # Only members hold the ballots of an epoch, so only they promise and vote.
    stranger_counts = lemma(acceptor=Address).using("row_missing", after="ballot_of_stranger")
    stranger_counts(acceptor) <= (
        pledged(acceptor, ballot) & (ballot.epoch > 0) & notin(Seen.member(ballot.epoch, acceptor))
    )
    stranger_counts(acceptor) <= (
        Seen.has_voted(acceptor, ballot, _) & (ballot.epoch > 0)
        & notin(Seen.member(ballot.epoch, acceptor))
    )

    running = scratch(node=Address, ballot=Ballot)      # a node that campaigns, and has not won yet
    # The votes that a `running` node must hear of before it may count their acceptor's promise.
    owed = scratch(node=Address, ballot=Ballot, acceptor=Address, slot=int, voted=Ballot)
    # A vote whose page has arrived.
    paged = scratch(node=Address, ballot=Ballot, acceptor=Address, slot=int)
    next_page = scratch(node=Address, ballot=Ballot, acceptor=Address, first=int)
    sent_slot = scratch(votes=Any, slot=int)            # an answer has a vote for the slot
    heard_slot = scratch(node=Address, ballot=Ballot, slot=int)

    running(node, ballot) <= Seen.campaign(node, ballot) & notin(Seen.established(node, ballot))
    owed(node, ballot, acceptor, slot, earlier) <= (
        running(node, ballot) & Seen.has_voted(acceptor, earlier, slot) & (earlier < ballot)
        & (earlier.epoch == ballot.epoch) & Seen.current(node, first, _) & (slot >= first)
    )
    paged(node, ballot, acceptor, slot) <= (
        Seen.pages_end(node, ballot, acceptor, end) & Seen.has_voted(acceptor, _, slot)
        & (slot < end)
    )
    next_page(node, ballot, acceptor, first) <= (
        Seen.prepare(acceptor, ballot, node, first) & Seen.pages_end(node, ballot, acceptor, end)
        & (first <= end)
    )
    sent_slot(votes, typed(slot, int)) <= Seen.promise(_, _, _, votes) & each(slot, _, votes)
    sent_slot(votes, typed(slot, int)) <= Seen.vote_page(_, _, _, _, votes) & each(slot, _, votes)
    heard_slot(node, ballot, slot) <= Seen.promises(node, ballot, _, votes) & each(slot, _, votes)

    # A leader keeps the votes of a page as long as it counts that page.
    pages_lost = lemma(node=Address).using(
        "ballot_reused row_missing null_ballot", after=REAL_BALLOTS
    )
    pages_lost(node) <= (
        Seen.pages_end(node, ballot, _, _) & running(node, ballot)
        & notin(Seen.promises(node, ballot, _, _))
    )

    # A leader asks for votes from its own next slot on, or from the end of a page that it has.
    asked_too_far = lemma(node=Address).using(
        "ballot_reused row_missing pages_lost null_ballot", after=REAL_BALLOTS
    )
    asked_too_far(node) <= (
        Seen.prepare(acceptor, ballot, node, first) & running(node, ballot)
        & Seen.current(node, slot, _) & (first > slot)
        & notin(next_page(node, ballot, acceptor, first))
    )

    # An acceptor's answer has all its votes that earlier pages lack. After answering, it never
    # votes in a lower ballot.
    vote_unreported = lemma(acceptor=Address).using(
        "ballot_reused row_missing pages_lost asked_too_far pledge_forgotten vote_forgotten "
        "vote_ahead null_ballot",
        after=REAL_BALLOTS,
    )
    vote_unreported(acceptor) <= (
        Seen.promise(node, ballot, acceptor, votes) & owed(node, ballot, acceptor, slot, _)
        & notin(paged(node, ballot, acceptor, slot)) & notin(sent_slot(votes, slot))
    )
    vote_unreported(acceptor) <= (
        Seen.promise(node, ballot, acceptor, votes) & owed(node, ballot, acceptor, slot, earlier)
        & notin(paged(node, ballot, acceptor, slot))
        & each(slot, cast, votes) & (sent.ballot < earlier)
    )
    vote_unreported(acceptor) <= (
        Seen.vote_page(node, ballot, acceptor, end, votes) & owed(node, ballot, acceptor, slot, _)
        & (slot < end) & notin(paged(node, ballot, acceptor, slot)) & notin(sent_slot(votes, slot))
    )
    vote_unreported(acceptor) <= (
        Seen.vote_page(node, ballot, acceptor, end, votes)
        & owed(node, ballot, acceptor, slot, earlier)
        & (slot < end) & notin(paged(node, ballot, acceptor, slot))
        & each(slot, cast, votes) & (sent.ballot < earlier)
    )

    # The leader merges all answers, and counts an acceptor only with its last page.
    vote_unheard = lemma(node=Address).using(
        "ballot_reused row_missing pages_lost pledge_forgotten vote_unreported null_ballot",
        after=REAL_BALLOTS,
    )
    vote_unheard(node) <= (
        Seen.promises(node, ballot, _, _) & owed(node, ballot, acceptor, slot, _)
        & paged(node, ballot, acceptor, slot) & notin(heard_slot(node, ballot, slot))
    )
    vote_unheard(node) <= (
        Seen.promises(node, ballot, _, votes) & owed(node, ballot, acceptor, slot, earlier)
        & paged(node, ballot, acceptor, slot)
        & each(slot, cast, votes) & (cast.version() < earlier)
    )
    vote_unheard(node) <= (
        Seen.promises(node, ballot, quorum, _) & owed(node, ballot, acceptor, slot, _)
        & each(acceptor, quorum) & notin(heard_slot(node, ballot, slot))
    )
    vote_unheard(node) <= (
        Seen.promises(node, ballot, quorum, votes) & owed(node, ballot, acceptor, slot, earlier)
        & each(acceptor, quorum) & each(slot, cast, votes) & (cast.version() < earlier)
    )

    # A vote that a member of the ballot's quorum cast in a lower ballot.
    earlier_vote = scratch(ballot=Ballot, slot=int, voted=Ballot)
    # A batch proposed in the ballot of an `earlier_vote`, or between that ballot and `ballot`.
    inherited = scratch(ballot=Ballot, slot=int, batch=Batch, voted=Ballot)

    earlier_vote(ballot, slot, earlier) <= (
        Seen.has_won(_, ballot, _, quorum) & each(acceptor, quorum)
        & Seen.has_voted(acceptor, earlier, slot) & (earlier < ballot)
        & (earlier.epoch == ballot.epoch)
    )
    inherited(ballot, slot, batch, earlier) <= (
        earlier_vote(ballot, slot, earlier) & Seen.has_proposed(_, between, slot, batch)
        & (earlier <= between) & (between < ballot)
    )

    # New commands get slots above every slot in which the quorum has voted.
    free_too_low = lemma(ballot=Ballot).using(ELECTION, after=REAL_BALLOTS)
    free_too_low(ballot) <= (
        Seen.free(_, ballot, first) & earlier_vote(ballot, slot, _) & (slot >= first)
    )

    # In the other slots, the leader proposes the batch of the highest vote that it has heard of.
    vote_ignored = lemma(ballot=Ballot).using(
        f"{ELECTION} free_too_low never_proposed vote_invented bad_report bad_cursor bad_epoch",
        after=f"{REAL_BALLOTS} won_badly bad_epoch",
    )
    vote_ignored(ballot) <= (
        Seen.has_proposed(_, ballot, slot, batch) & earlier_vote(ballot, slot, earlier)
        & notin(inherited(ballot, slot, batch, earlier))
    )
