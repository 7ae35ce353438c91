"""A node becomes leader if a majority votes for it.  Each node votes once per term.

Source: Ongaro, Ousterhout, "In Search of an Understandable Consensus Algorithm" (ATC 2014), section
5.2, for terms and votes.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, SetUnion, _, channel, eventually, ghost, here, invariant,
    min_, notin, output, protocol, roster, scratch, size, table, use, variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector

candidate, leader, n, node, other, voter, voters = variables(
    "candidate leader n node other voter voters"
)


class Node(Program):
    protocol(by="one vote per term, and majorities meet")

    nodes = roster("node")
    detector = use(FailureDetector)
    term = table(number=Max(int), durable=True)         # the latest term that it knows
    leads = table(term=int, leader=Address)
    reigns = output(term=int, leader=Address)
    two_leaders = invariant(term=int, one=Address, other=Address)

    term <= [(0,)]
    detector.told(node) <= nodes(node)
    detector.watched(node) <= nodes(node)

    # If the detector names this node, and it does not lead, it asks for votes in a new term.
    runs = scratch(term=int)
    ask = channel(to=Address, term=int, candidate=Address)
    runs(n + 1) <= detector.beat(_) & detector.leader(here) & term(n) & notin(leads(n, here))
    ask(node, n, here) <~ runs(n) & nodes(node)
    term(n) <+ ask(_, n, _)

    # The first candidate of a term gets the vote.  It is on disk before anybody hears of it.
    first = scratch(term=int, candidate=Address)
    voted = table(term=Key(int), candidate=Address, durable=True)
    vote = channel(to=Address, term=int, voter=Address)
    votes = table(term=Key(int), voters=SetUnion(Address))
    first(n, min_(candidate)) <= ask(_, n, candidate) & notin(voted(n, _))
    voted(n, candidate) <+ first(n, candidate)
    vote(candidate, n, here) <~ first(n, candidate)
    votes(n, {voter}) <= vote(_, n, voter)
    leads(n, here) <= votes(n, voters) & (size(voters) > size(nodes) / 2)

    # The leader tells everybody.
    told = channel(to=Address, term=int, leader=Address)
    told(node, n, leader) <~ leads(n, leader) & nodes(node)
    leads(n, leader) <= told(_, n, leader)
    term(n) <+ told(_, n, _)
    reigns <= leads
    two_leaders(n, leader, other) <= leads(n, leader) & leads(n, other) & (leader < other)

    # The claim has a second half: each node hears of a leader in the end.
    elected = eventually(leader=Address)
    ghost(elected)

    elected(leader) <= reigns(_, leader)


cluster = Cluster(node=Node * 3).as_written()
