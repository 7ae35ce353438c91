"""Leader election by majority: no term has two leaders.

When its user nominates a node, the node runs for the term after the latest one that it knows. Each
node votes for the first candidate of a term, and writes that vote to disk before it sends it. A
candidate with the votes of a majority leads the term. If the votes are split, the term has no
leader.

This is proved for any number of nodes: `bloomish prove programs/election.py`. The proof assumes
that disks survive. It assumes nothing about inputs.

Source: Ongaro, Ousterhout, "In Search of an Understandable Consensus Algorithm" (ATC 2014), section
5.2, for terms and votes.
"""

from bloomish import (
    Address, Claims, Cluster, Key, Max, Program, _, across, channel, count, here, input, invariant,
    min_, notin, output, protocol, roster, scratch, size, table, variables,
)

candidate, n, node, other, term, voter = variables("candidate n node other term voter")


class Elector(Program):
    """Votes once in each term, and counts the votes that it gets."""

    protocol(by=("one vote per term", "majorities meet"))

    nodes = roster("node")
    nominate = input(number=int)
    leads = output(term=int)

    ask = channel(to=Address, term=int, candidate=Address)
    vote = channel(to=Address, term=int, voter=Address)

    latest = table(term=Max(int), durable=True)
    running = table(term=int)
    first = scratch(term=int, candidate=Address)
    voted = table(term=Key(int), candidate=Address, durable=True)
    received = table(term=int, voter=Address)
    tally = scratch(term=int, votes=int)

    latest <= [(0,)]
    running(term + 1) <+ nominate(_) & latest(term)
    latest(term) <= running(term)
    latest(term) <= ask(_, term, _)
    ask(node, term, here) <~ running(term) & latest(term) & nodes(node)

    first(term, min_(candidate)) <= ask(_, term, candidate) & notin(voted(term, _))
    voted(term, candidate) <+ first(term, candidate)
    vote(candidate, term, here) <~ voted(term, candidate) & latest(term)

    received(term, voter) <= vote(_, term, voter)
    tally(term, count(voter)) <= received(term, voter)
    leads(term) <= tally(term, n) & (n > size(nodes) / 2)


class OneLeader(Claims):
    """No two nodes have ever led the same term."""

    nodes = roster("node")
    leads = across(Elector.leads)
    vote = across(Elector.vote)
    voted = across(Elector.voted)
    received = across(Elector.received)

    two_leaders = invariant(term=int, one=Address, other=Address)

    two_leaders(term, node, other) <= leads(node, term) & leads(other, term) & (node < other)

    # Why it holds: a majority has voted for each leader, and each vote is still on its disk.
    support = scratch(candidate=Address, term=int, votes=int)
    elected = scratch(candidate=Address, term=int)
    vote_not_stored = invariant(voter=Address, term=int)
    unelected_leader = invariant(node=Address, term=int)

    support(candidate, term, count(voter)) <= voted(voter, term, candidate)
    elected(candidate, term) <= support(candidate, term, n) & (n > size(nodes) / 2)
    vote_not_stored(voter, term) <= (
        vote(candidate, term, voter) & notin(voted(voter, term, candidate))
    )
    vote_not_stored(voter, term) <= (
        received(candidate, term, voter) & notin(voted(voter, term, candidate))
    )
    unelected_leader(node, term) <= leads(node, term) & notin(elected(node, term))


cluster = Cluster(node=Elector * 3).claiming(OneLeader).as_written()
