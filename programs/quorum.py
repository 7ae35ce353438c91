"""Quorum vote: a ballot is elected once a majority of a fixed electorate has voted for it.

The set of voters of a ballot only grows, and the electorate never changes. So passing the threshold
is final, and needs no coordination. Each voter votes once, and two majorities always share a voter.
So at most one of several competing ballots is elected. Of n voters, where n is odd, (n - 1) / 2 may
be down.

Sources: Gifford, "Weighted Voting for Replicated Data" (SOSP 1979); Conway et al., "Logic and
Lattices for Distributed Programming" (SoCC 2012), section 3, for the monotone threshold.
"""

from bloomish import (
    Address, Cluster, Key, Program, SetUnion, _, channel, here, input, output, roster, size,
    table, variables,
)

ballot, teller, voter, voters = variables("ballot teller voter voters")


class Poll(Program):
    """The messages from voters to tellers."""

    vote = channel(to=Address, ballot=int, voter=Address)


class Vote(Poll):
    """Announces a ballot once a majority of the electorate has voted for it."""

    electorate = roster("voter")
    tally = table(ballot=Key(int), voters=SetUnion(Address))
    elected = output(ballot=int)

    tally(ballot, {voter}) <= Poll.vote(_, ballot, voter)
    elected(ballot) <= tally(ballot, voters) & (size(voters) > size(electorate) / 2)


class Voter(Poll):
    """Casts its user's vote, and repeats it, because a message may be lost."""

    tellers = roster("teller")
    cast = input(ballot=int)
    mine = table(ballot=int)

    mine(ballot) <= cast(ballot)
    Poll.vote(teller, ballot, here) <~ mine(ballot) & tellers(teller)


cluster = Cluster(teller=Vote, voter=Voter * 5).as_written()
