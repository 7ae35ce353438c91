"""Paxos, and the four properties that make it a solution of consensus.

Source: Chandra, Toueg, "Unreliable Failure Detectors for Reliable Distributed Systems" (JACM 1996),
section 5, for the properties.
"""

from bloomish import (
    Address, Cluster, Program, _, channel, eventually, ghost, here, invariant, roster, scratch,
    table, variables,
)
from bloomish.programs.paxos import Node

name, node, one, other, value = variables("name node one other value")


class Audit(Program):
    auditors = roster("auditor")
    proposes = channel(to=Address, name=str, value=str)
    decides = channel(to=Address, node=Address, name=str, value=str)


class Member(Node, Audit):
    termination = eventually(value=str)     # each node decides
    integrity = invariant(one=str, other=str)   # ... and only once

    termination(value) <= Node.decided(_, value)
    integrity(one, other) <= Node.decided(name, one) & Node.decided(name, other) & (one < other)
    Audit.proposes(node, name, value) <~ Node.wish(name, value) & Audit.auditors(node)
    Audit.decides(node, here, name, value) <~ Node.decided(name, value) & Audit.auditors(node)

    # Termination holds for each name.
    pre = scratch(name=str)
    post = scratch(name=str)
    ghost(pre, post)

    pre(name) <= Node.wish(name, _)
    post(name) <= Node.decided(name, _)


class Auditor(Audit):
    proposals = table(name=str, value=str)
    decisions = table(node=Address, name=str, value=str)
    validity = eventually(value=str)            # the decision was proposed by somebody
    agreement = invariant(one=str, other=str)   # no two nodes decide differently

    proposals(name, value) <= Audit.proposes(_, name, value)
    decisions(node, name, value) <= Audit.decides(_, node, name, value)
    validity(value) <= decisions(_, name, value) & proposals(name, value)
    agreement(one, other) <= decisions(_, name, one) & decisions(_, name, other) & (one < other)

    # Validity holds for each decision.
    pre = scratch(name=str, value=str)
    post = scratch(name=str, value=str)
    ghost(pre, post)

    pre(name, value) <= decisions(_, name, value)
    post <= proposals


cluster = Cluster(node=Member * 3, auditor=Auditor).as_written()
