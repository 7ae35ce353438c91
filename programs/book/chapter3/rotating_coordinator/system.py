"""Consensus with a failure detector that may be wrong: the nodes take turns as coordinator.

Source: Chandra, Toueg, "Unreliable Failure Detectors for Reliable Distributed Systems" (JACM 1996),
section 6.2.
"""

from bloomish import (
    Address, Cluster, Key, Lex, Max, Program, SetUnion, _, channel, ghost, here, index, input,
    invariant, notin, protocol, roster, scratch, size, table, use, variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector

best, last, leader, n, node, nodes, other, own, value = variables(
    "best last leader n node nodes other own value"
)


class Node(Program):
    protocol(by="one proposal for each round, and majorities meet")

    members = roster("node")
    detector = use(FailureDetector)
    ring = scratch(place=int, node=Address)
    propose = input(value=str)
    vote = table(of=Lex(Max(int), Max(str)), durable=True)  # the last accepted proposal
    round = table(number=Max(int), durable=True)
    turn = scratch(round=int, leader=Address)       # the current round, and its coordinator
    decided = table(value=str, durable=True)

    detector.told(node) <= members(node)
    detector.watched(node) <= members(node)
    ring(index(node), node) <= members(node)
    vote((0, value)) <= propose(value)
    round <= [(1,)]
    turn(n, leader) <= round(n) & ring(n % size(members), leader) & notin(decided(_))

    # 1. Each node announces its round and its last vote.  A node in an earlier round catches up.
    tell = channel(to=Address, round=int, node=Address, vote=Lex(Max(int), Max(str)))
    heard = table(round=Key(int), nodes=SetUnion(Address), best=Lex(Max(int), Max(str)))
    tell(node, n, here, last) <~ turn(n, _) & vote(last) & members(node)
    heard(n, {node}, last) <= tell(_, n, node, last)
    round(n) <+ tell(_, n, _, _)
    vote((0, last.value())) <+ tell(_, _, _, last) & notin(vote(_))     # adopt a first value

    # 2. With a majority, the coordinator of the round proposes the latest of these values.
    proposal = table(round=Key(int), value=str, durable=True)
    offer = channel(to=Address, round=int, value=str)
    proposal(n, best.value()) <+ (
        turn(n, here) & heard(n, nodes, best) & (size(nodes) > size(members) / 2)
        & notin(proposal(n, _))
    )
    offer(node, n, value) <~ proposal(n, value) & members(node) & notin(decided(_))

    # 3. Accept the proposal, or give up on a coordinator that seems dead.  Then go on.
    accept = scratch(round=int, value=str)
    accepted = channel(to=Address, round=int, node=Address)
    accept(n, value) <= offer(_, n, value) & turn(own, _) & (n >= own)
    vote((n, value)) <+ accept(n, value)
    accepted(leader, n, here) <~ accept(n, _) & ring(n % size(members), leader)
    round(n + 1) <+ accept(n, _)
    round(n + 1) <+ turn(n, leader) & detector.suspect(leader)

    # 4. What a majority has accepted is decided.
    voters = table(round=Key(int), nodes=SetUnion(Address))
    tell_decision = channel(to=Address, value=str)
    two_decisions = invariant(one=str, other=str)
    voters(n, {node}) <= accepted(_, n, node)
    decided(value) <= voters(n, nodes) & proposal(n, value) & (size(nodes) > size(members) / 2)
    decided(value) <= tell_decision(_, value)
    tell_decision(node, value) <~ decided(value) & members(node)
    two_decisions(value, other) <= decided(value) & decided(other) & (value < other)

    # The claim has a second half: a node that knows a value decides in the end.
    pre = scratch(node=Address)
    post = scratch(node=Address)
    ghost(pre, post)

    pre(here) <= vote(_)
    post(here) <= decided(_)


cluster = Cluster(node=Node * 3).as_written()
