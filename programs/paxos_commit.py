"""Paxos Commit: two-phase commit that does not block, because Paxos decides every vote.

The vote of each participant on a transaction is a decision of single-decree Paxos (`paxos.py`). Its
instance is called `transaction/participant`, and its value is `prepared` or `aborted`. A
transaction is committed when all its votes are decided as `prepared`. It is aborted when one is
decided as `aborted`. So every node that knows the decisions knows the outcome, and no single node's
log is needed.

Only the participant itself proposes `prepared`. The leader proposes `aborted` for a participant
that seems to be dead. If that participant has voted after all, Paxos decides between the two, once.
So no participant stays in doubt while a majority of the nodes is up.

Source: Gray, Lamport, "Consensus on Transaction Commit" (TODS 2006).
"""

from bloomish import (
    Address, Cluster, Key, _, channel, here, input, notin, output, protocol, roster,
    scratch, table, use, variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector
from bloomish.programs.paxos import Learner, Node, Paxos

commit, instance, leader, node, participant, tx, value = variables(
    "commit instance leader node participant tx value"
)

PREPARED = "prepared"
ABORTED = "aborted"


class Commit(Paxos):
    """The messages between nodes and participants, besides those of Paxos."""

    participants = roster("participant")
    health = use(FailureDetector)           # participants and nodes watch each other

    start = channel(to=Address, tx=str)
    prepare_tx = channel(to=Address, tx=str, node=Address)
    decision = channel(to=Address, tx=str, commit=bool, node=Address)
    ack = channel(to=Address, tx=str, participant=Address)


class Manager(Node, Commit):
    """A node that manages transactions.

    The leader asks for votes and reports outcomes, and all nodes know them.
    """

    protocol(by=("every vote is a decision of Paxos", "unanimous votes"))

    begin = input(tx=str)
    result = output(tx=str, commit=bool)

    transactions = table(tx=str, durable=True)
    votes = table(tx=str, participant=Address, value=str)
    lacking = scratch(tx=str)
    outcome = table(tx=Key(str), commit=bool, durable=True)
    acked = table(tx=str, participant=Address)

    Commit.health.told(participant) <= Commit.participants(participant)
    Commit.health.watched(participant) <= Commit.participants(participant)

    transactions(tx) <= begin(tx)
    transactions(tx) <= Commit.start(_, tx)
    Commit.start(leader, tx) <~ (
        transactions(tx) & Node.detector.leader(leader) & (leader != here)
        & notin(outcome(tx, _))
    )
    Commit.prepare_tx(participant, tx, here) <~ (
        transactions(tx) & Node.detector.leader(here) & Commit.participants(participant)
        & notin(votes(tx, participant, _)) & notin(outcome(tx, _))
    )

    votes(tx, participant, value) <= (
        transactions(tx) & Commit.participants(participant)
        & Learner.decided(instance, value) & (instance == tx + "/" + participant)
    )
    Node.wish(tx + "/" + participant, ABORTED) <+ (
        transactions(tx) & Node.detector.leader(here) & Commit.health.suspect(participant)
        & notin(votes(tx, participant, _)) & notin(outcome(tx, _))
    )

    lacking(tx) <= (
        transactions(tx) & Commit.participants(participant)
        & notin(votes(tx, participant, PREPARED))
    )
    outcome(tx, True) <+ transactions(tx) & notin(lacking(tx))
    outcome(tx, False) <+ votes(tx, _, ABORTED)
    result(tx, commit) <= outcome(tx, commit)

    Commit.decision(participant, tx, commit, here) <~ (
        outcome(tx, commit) & Node.detector.leader(here) & Commit.participants(participant)
        & notin(acked(tx, participant))
    )
    acked(tx, participant) <= Commit.ack(_, tx, participant)


class Participant(Commit):
    """Votes yes, unless its client has vetoed the transaction before the question arrives."""

    protocol(by=("one vote, logged before it is sent", "what Paxos has decided"))

    veto = input(tx=str)
    done = output(tx=str, commit=bool)

    vetoed = table(tx=str, durable=True)
    asked = scratch(tx=str)
    said = table(tx=Key(str), value=str, durable=True)
    outcome = table(tx=Key(str), commit=bool, durable=True)
    in_doubt = scratch(tx=str, value=str)

    Commit.health.told(node) <= Paxos.nodes(node)
    Commit.health.watched(node) <= Paxos.nodes(node)

    vetoed(tx) <= veto(tx)
    asked(tx) <= (
        Commit.prepare_tx(_, tx, _) & notin(said(tx, _)) & notin(outcome(tx, _))
    )
    said(tx, PREPARED) <+ asked(tx) & notin(vetoed(tx))
    said(tx, ABORTED) <+ asked(tx) & vetoed(tx)
    in_doubt(tx, value) <= said(tx, value) & notin(outcome(tx, _))

    # Send the vote to the current leader until the outcome arrives. A new leader thus learns of the
    # transaction.
    Paxos.forward(leader, tx + "/" + here, value) <~ (
        in_doubt(tx, value) & Commit.health.leader(leader)
    )
    Commit.start(leader, tx) <~ in_doubt(tx, _) & Commit.health.leader(leader)

    outcome(tx, commit) <+ Commit.decision(_, tx, commit, _) & notin(outcome(tx, _))
    Commit.ack(node, tx, here) <~ Commit.decision(_, tx, _, node)
    done(tx, commit) <= outcome(tx, commit)


cluster = Cluster(node=Manager * 3, participant=Participant * 3).as_written()
