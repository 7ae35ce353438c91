"""Single-decree Paxos: several values are proposed, and one is decided forever.

Every node is proposer, acceptor and learner. Each decision has a name, its *instance*, and
decisions with different names are independent.

- A ballot is a pair (round, node), so two nodes never use the same one. Ballots are ordered. An
  acceptor's promise is the `Max` of the ballots that it has promised.
- An acceptor's vote is the value with the highest ballot that it voted in: a `Lex` of both.
- Promises, votes, and the proposer's own ballots and proposals are durable. So a node that restarts
  behaves like a node that was slow.
- The failure detector decides who proposes. This matters for progress only. If two nodes believe
  that they lead, they overtake each other's ballots and decide nothing, until the detector settles.

It is safe if messages are lost, repeated, reordered or delayed, and if nodes crash and restart. It
makes progress while a majority is up and connected. It does not survive lost disks, because an
acceptor that forgets a promise may break it.

Safety is proved for any number of nodes: `bloomish prove programs/paxos.py`. The proof assumes
that disks survive. It assumes nothing about inputs.

Source: Lamport, "The Part-Time Parliament" (TOCS 1998) and "Paxos Made Simple" (2001). The comments
name its properties P1 and P2c.
"""

from bloomish import (
    Address, Claims, Cluster, Key, Lex, Max, Program, SetUnion, _, across, channel, each, function,
    here, input, invariant, min_, notin, output, protocol, roster, scratch, size, table, use,
    variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector

acceptor, acceptors, ballot, best, cast, higher, instance, leader = variables(
    "acceptor acceptors ballot best cast higher instance leader"
)
last, node, other, sender, value, voters = variables("last node other sender value voters")

NEVER = (0, "")
"""The ballot of a vote that nobody cast."""


@function
def above(ballot: tuple[int, Address], node: Address) -> tuple[int, Address]:
    """Return the smallest ballot of a node in a higher round."""
    return (ballot[0] + 1, node)


class Paxos(Program):
    """The messages between the nodes."""

    nodes = roster("node")

    prepare = channel(to=Address, instance=str, ballot=(int, Address), leader=Address)
    promise = channel(
        to=Address, instance=str, ballot=(int, Address), acceptor=Address,
        vote=Lex(Max((int, Address)), Max(str)),
    )
    accept = channel(to=Address, instance=str, ballot=(int, Address), leader=Address, value=str)
    voted = channel(
        to=Address, instance=str, ballot=(int, Address), value=str, acceptor=Address
    )
    overtaken = channel(to=Address, instance=str, ballot=(int, Address))
    forward = channel(to=Address, instance=str, value=str)
    inform = channel(to=Address, instance=str, value=str, sender=Address)
    informed = channel(to=Address, instance=str, node=Address)


class Acceptor(Paxos):
    """Promises and votes. Both are on disk before any other node hears of them."""

    protocol(by="ballot order")

    promised = table(instance=Key(str), ballot=Max((int, Address)), durable=True)
    vote = table(instance=Key(str), vote=Lex(Max((int, Address)), Max(str)), durable=True)

    # P1: vote only in the highest ballot that it has heard of.
    promised(instance, ballot) <= Paxos.prepare(_, instance, ballot, _)
    promised(instance, ballot) <= Paxos.accept(_, instance, ballot, _, _)
    vote(instance, (NEVER, "")) <= promised(instance, _)
    vote(instance, (ballot, value)) <= (
        Paxos.accept(_, instance, ballot, _, value) & promised(instance, ballot)
    )

    # A promise carries the acceptor's last vote, because the leader must propose that value again.
    Paxos.promise(leader, instance, ballot, here, cast) <~ (
        Paxos.prepare(_, instance, ballot, leader)
        & promised(instance, ballot) & vote(instance, cast)
    )
    Paxos.voted(leader, instance, ballot, value, here) <~ (
        Paxos.accept(_, instance, ballot, leader, value) & promised(instance, ballot)
    )
    Paxos.overtaken(leader, instance, higher) <~ (
        Paxos.prepare(_, instance, ballot, leader)
        & promised(instance, higher) & (higher > ballot)
    )
    Paxos.overtaken(leader, instance, higher) <~ (
        Paxos.accept(_, instance, ballot, leader, _)
        & promised(instance, higher) & (higher > ballot)
    )


class Learner(Paxos):
    """Learns the decision: the value that a majority has voted for in one ballot.

    `decided` has no key. So if the protocol ever decided two values, both would show.
    """

    protocol(by="majorities meet")

    tally = table(
        instance=Key(str), ballot=Key((int, Address)), value=Key(str), voters=SetUnion(Address)
    )
    decided = table(instance=str, value=str, durable=True)
    chosen = output(instance=str, value=str)

    tally(instance, ballot, value, {acceptor}) <= (
        Paxos.voted(_, instance, ballot, value, acceptor)
    )
    decided(instance, value) <= (
        tally(instance, _, value, voters) & (size(voters) > size(Paxos.nodes) / 2)
    )
    decided(instance, value) <= Paxos.inform(_, instance, value, _)
    chosen(instance, value) <= decided(instance, value)

    Paxos.informed(sender, instance, here) <~ Paxos.inform(_, instance, _, sender)


class Node(Acceptor, Learner):
    """Proposes values when it leads. Otherwise, it sends its value to the leader."""

    protocol(by=("ballot order", "majorities meet"))

    detector = use(FailureDetector)
    propose = input(instance=str, value=str)
    wish = table(instance=str, value=str, durable=True)
    own = scratch(instance=Key(str), value=str)
    contended = scratch(instance=str)  # the instances that this node, as the leader, wants decided

    attempt = table(instance=Key(str), ballot=Max((int, Address)), durable=True)
    promises = table(
        instance=Key(str), ballot=Key((int, Address)), acceptors=SetUnion(Address),
        best=Lex(Max((int, Address)), Max(str)),
    )
    free = scratch(instance=str, ballot=(int, Address))
    bound = scratch(instance=str, ballot=(int, Address), value=str)
    proposal = table(
        instance=Key(str), ballot=Key((int, Address)), value=str, durable=True
    )
    knows = table(node=Address, instance=str)

    detector.told(node) <= Paxos.nodes(node)
    detector.watched(node) <= Paxos.nodes(node)

    wish(instance, value) <= propose(instance, value)
    wish(instance, value) <= Paxos.forward(_, instance, value)
    own(instance, min_(value)) <= wish(instance, value)
    contended(instance) <= (
        wish(instance, _) & detector.leader(here) & notin(Learner.decided(instance, _))
    )
    Paxos.forward(leader, instance, value) <~ (
        wish(instance, value) & detector.leader(leader) & (leader != here)
        & notin(Learner.decided(instance, _))
    )

    # Take a new ballot if there is none, or after hearing of a higher one.
    Acceptor.promised(instance, NEVER) <= contended(instance)
    Acceptor.promised(instance, ballot) <= attempt(instance, ballot)
    attempt(instance, above(ballot, here)) <+ (
        contended(instance) & Acceptor.promised(instance, ballot) & notin(attempt(instance, ballot))
    )
    Paxos.prepare(node, instance, ballot, here) <~ (
        contended(instance) & attempt(instance, ballot) & Paxos.nodes(node)
        & notin(proposal(instance, ballot, _))
    )
    Acceptor.promised(instance, ballot) <= Paxos.overtaken(_, instance, ballot)

    # P2c: with the promises of a majority, propose the vote with the highest ballot. If nobody has
    # voted, propose an own value. Each ballot has one value, forever.
    promises(instance, ballot, {acceptor}, cast) <= (
        Paxos.promise(_, instance, ballot, acceptor, cast) & attempt(instance, ballot)
    )
    free(instance, ballot) <= (
        promises(instance, ballot, acceptors, best) & attempt(instance, ballot)
        & (size(acceptors) > size(Paxos.nodes) / 2) & (best.version() == NEVER)
    )
    bound(instance, ballot, best.value()) <= (
        promises(instance, ballot, acceptors, best) & attempt(instance, ballot)
        & (size(acceptors) > size(Paxos.nodes) / 2) & (best.version() != NEVER)
    )
    proposal(instance, ballot, value) <+ (
        free(instance, ballot) & own(instance, value) & notin(proposal(instance, ballot, _))
    )
    proposal(instance, ballot, value) <+ (
        bound(instance, ballot, value) & notin(proposal(instance, ballot, _))
    )
    Paxos.accept(node, instance, ballot, here, value) <~ (
        contended(instance) & attempt(instance, ballot) & proposal(instance, ballot, value)
        & Paxos.nodes(node)
    )

    # The leader repeats the decision to the others until they confirm it. If the leader was away
    # when the value was decided, the others tell the leader.
    Paxos.inform(node, instance, value, here) <~ (
        Learner.decided(instance, value) & detector.leader(here) & Paxos.nodes(node)
        & notin(knows(node, instance))
    )
    Paxos.inform(leader, instance, value, here) <~ (
        Learner.decided(instance, value) & detector.leader(leader) & notin(knows(leader, instance))
    )
    knows(node, instance) <= Paxos.informed(_, instance, node)
    knows(sender, instance) <= Paxos.inform(_, instance, _, sender)


Ballot = (int, Address)


class Agreement(Claims):
    """No two values are ever chosen for one instance, and a chosen one comes from a client."""

    nodes = roster("node")
    propose = across(Node.propose)
    wish = across(Node.wish)
    promised = across(Acceptor.promised)
    vote = across(Acceptor.vote)
    attempt = across(Node.attempt)
    promises = across(Node.promises)
    proposal = across(Node.proposal)
    tally = across(Learner.tally)
    decided = across(Learner.decided)
    chosen = across(Learner.chosen)
    forward = across(Paxos.forward)
    promise = across(Paxos.promise)
    accept = across(Paxos.accept)
    voted = across(Paxos.voted)
    inform = across(Paxos.inform)

    two_values = invariant(instance=str, one=str, other=str)
    two_values(instance, value, other) <= (
        chosen(_, instance, value) & chosen(_, instance, other) & (value < other)
    )

    in_play = scratch(instance=str, value=str)
    invented = invariant(instance=str, value=str)
    in_play(instance, value) <= wish(_, instance, value)
    in_play(instance, value) <= forward(_, instance, value)
    in_play(instance, value) <= proposal(_, instance, _, value)
    in_play(instance, value) <= chosen(_, instance, value)
    invented(instance, value) <= in_play(instance, value) & notin(propose(_, instance, value))

    # Why it holds, first: a ballot belongs to one node, which proposes one value in it.
    used = scratch(node=Address, instance=str, ballot=Ballot)
    carried = scratch(instance=str, ballot=Ballot, value=str)
    foreign_ballot = invariant(node=Address, instance=str, ballot=Ballot)
    never_proposed = invariant(instance=str, ballot=Ballot, value=str)

    used(node, instance, ballot) <= attempt(node, instance, ballot)
    used(node, instance, ballot) <= proposal(node, instance, ballot, _)
    foreign_ballot(node, instance, ballot) <= used(node, instance, ballot) & (ballot <= NEVER)
    foreign_ballot(node, instance, (last, other)) <= (
        used(node, instance, (last, other)) & (other != node)
    )
    carried(instance, ballot, value) <= accept(_, instance, ballot, _, value)
    carried(instance, ballot, value) <= voted(_, instance, ballot, value, _)
    carried(instance, cast.version(), cast.value()) <= (
        vote(_, instance, cast) & (cast.version() != NEVER)
    )
    carried(instance, ballot, value) <= (
        promise(_, instance, _, _, (ballot, value)) & (ballot != NEVER)
    )
    carried(instance, best.version(), best.value()) <= (
        promises(_, instance, _, _, best) & (best.version() != NEVER)
    )
    never_proposed(instance, ballot, value) <= (
        carried(instance, ballot, value) & notin(proposal(_, instance, ballot, value))
    )

    # Second: an acceptor keeps its votes and its promises. A promise says that it has cast no vote
    # between the ballot `last` and the promised one.
    pledge = scratch(acceptor=Address, instance=str, ballot=Ballot, last=Ballot)
    vote_forgotten = invariant(acceptor=Address, instance=str)
    promise_forgotten = invariant(acceptor=Address, instance=str)
    promise_broken = invariant(acceptor=Address, instance=str)

    pledge(acceptor, instance, ballot, last) <= promise(_, instance, ballot, acceptor, (last, _))
    pledge(acceptor, instance, ballot, best.version()) <= (
        promises(_, instance, ballot, acceptors, best) & each(acceptor, acceptors)
    )
    vote_forgotten(acceptor, instance) <= (
        voted(_, instance, _, _, acceptor) & notin(vote(acceptor, instance, _))
    )
    vote_forgotten(acceptor, instance) <= (
        voted(_, instance, ballot, _, acceptor) & vote(acceptor, instance, cast)
        & (cast.version() < ballot)
    )
    promise_forgotten(acceptor, instance) <= (
        pledge(acceptor, instance, _, _) & notin(promised(acceptor, instance, _))
    )
    promise_forgotten(acceptor, instance) <= (
        pledge(acceptor, instance, ballot, _) & promised(acceptor, instance, other)
        & (other < ballot)
    )
    promise_broken(acceptor, instance) <= (
        pledge(acceptor, instance, higher, last) & voted(_, instance, ballot, _, acceptor)
        & (last < ballot) & (ballot < higher)
    )

    # Third: every decided value has the votes of a majority in one ballot.
    backers = scratch(instance=Key(str), ballot=Key(Ballot), value=Key(str), who=SetUnion(Address))
    elected = scratch(instance=str, value=str)
    learned = scratch(instance=str, value=str)
    miscounted = invariant(instance=str, acceptor=Address)
    no_majority = invariant(instance=str, value=str)

    backers(instance, ballot, value, {acceptor}) <= voted(_, instance, ballot, value, acceptor)
    elected(instance, value) <= (
        backers(instance, _, value, voters) & (size(voters) > size(nodes) / 2)
    )
    learned(instance, value) <= decided(_, instance, value)
    learned(instance, value) <= chosen(_, instance, value)
    learned(instance, value) <= inform(_, instance, value, _)
    miscounted(instance, acceptor) <= (
        tally(_, instance, ballot, value, voters) & each(acceptor, voters)
        & notin(voted(_, instance, ballot, value, acceptor))
    )
    no_majority(instance, value) <= learned(instance, value) & notin(elected(instance, value))

    # Last, P2b: if a proposal has a majority, or may still get one, then no higher proposal has
    # another value. To cover a proposal that is made late, the proof also shows that a majority has
    # promised each proposed ballot, or a higher one.
    willing = scratch(instance=Key(str), ballot=Key(Ballot), value=Key(str), who=SetUnion(Address))
    lagging = scratch(instance=Key(str), ballot=Key(Ballot), who=SetUnion(Address))
    proposed_too_early = invariant(instance=str, ballot=Ballot)
    overruled = invariant(instance=str, ballot=Ballot)

    willing(instance, ballot, value, {node}) <= voted(_, instance, ballot, value, node)
    willing(instance, ballot, value, {node}) <= (
        proposal(_, instance, ballot, value) & nodes(node) & notin(promised(node, instance, _))
    )
    willing(instance, ballot, value, {node}) <= (
        proposal(_, instance, ballot, value) & promised(node, instance, last) & (last <= ballot)
    )
    lagging(instance, ballot, {node}) <= (
        proposal(_, instance, ballot, _) & nodes(node) & notin(promised(node, instance, _))
    )
    lagging(instance, ballot, {node}) <= (
        proposal(_, instance, ballot, _) & promised(node, instance, last) & (last < ballot)
    )
    proposed_too_early(instance, ballot) <= (
        lagging(instance, ballot, voters) & (size(voters) > size(nodes) / 2)
    )
    overruled(instance, ballot) <= (
        willing(instance, ballot, value, voters) & (size(voters) > size(nodes) / 2)
        & proposal(_, instance, higher, other) & (higher > ballot) & (other != value)
    )


cluster = Cluster(node=Node * 3).claiming(Agreement).as_written()
