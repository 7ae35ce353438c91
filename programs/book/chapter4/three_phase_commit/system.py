"""Commit with one more round, after which participants can finish without the coordinator.

Source: Skeen, "Nonblocking Commit Protocols" (SIGMOD 1981).
"""

from bloomish import (
    Address, Cluster, Key, Program, SetUnion, _, channel, converged, ghost, here, input, notin,
    output, protocol, roster, scratch, size, table, use, variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector

node, nodes, other, tx, verdict = variables("node nodes other tx verdict")


class Messages(Program):
    protocol(by="a message in time, or a crash: the network must never be cut")

    coordinators = roster("coordinator")
    participants = roster("participant")
    detector = use(FailureDetector)
    detector.told(node) <= coordinators(node)
    detector.told(node) <= participants(node)
    detector.watched(node) <= detector.told(node)

    ask = channel(to=Address, tx=str, coordinator=Address)
    yes = channel(to=Address, tx=str, node=Address)
    prepare = channel(to=Address, tx=str, coordinator=Address)
    ready = channel(to=Address, tx=str, node=Address)
    commit = channel(to=Address, tx=str, coordinator=Address)
    committed = channel(to=Address, tx=str, node=Address)
    abort = channel(to=Address, tx=str)


class Coordinator(Messages):
    begin = input(tx=str)
    begun = table(tx=str)
    voters = table(tx=Key(str), nodes=SetUnion(Address))
    unanimous = scratch(tx=str)
    aborted = table(tx=str)
    prepared = table(tx=str, node=Address)
    awaited = scratch(tx=str)
    finished = table(tx=str, node=Address)  # the coordinator need not tell these nodes any more

    begun <= begin
    Messages.ask(node, tx, here) <~ begin(tx) & Messages.participants(node)
    voters(tx, {node}) <= Messages.yes(_, tx, node) & notin(aborted(tx))
    unanimous(tx) <= voters(tx, nodes) & (size(nodes) == size(Messages.participants))

    # If a participant dies before all have voted, abort.  If it dies later, go on without it.
    aborted(tx) <+ begun(tx) & Messages.detector.suspect(_) & notin(unanimous(tx))
    Messages.abort(node, tx) <~ aborted(tx) & Messages.participants(node)
    Messages.prepare(node, tx, here) <~ unanimous(tx) & Messages.participants(node)
    prepared(tx, node) <= Messages.ready(_, tx, node)
    awaited(tx) <= (
        unanimous(tx) & Messages.participants(node)
        & notin(prepared(tx, node)) & notin(Messages.detector.suspect(node))
    )
    Messages.commit(node, tx, here) <~ (
        prepared(tx, node) & notin(awaited(tx)) & notin(finished(tx, node))
    )
    finished(tx, node) <= Messages.committed(_, tx, node)


class Participant(Messages):
    voted = table(tx=str, coordinator=Address)
    knows = table(tx=str)                   # all participants are known to have voted yes
    done = table(tx=Key(str), commit=bool)
    outcome = output(tx=str, commit=bool)

    voted(tx, node) <= Messages.ask(_, tx, node)
    Messages.yes(node, tx, here) <~ Messages.ask(_, tx, node)
    knows(tx) <= Messages.prepare(_, tx, _) & notin(done(tx, False))
    Messages.ready(node, tx, here) <~ Messages.prepare(_, tx, node) & notin(done(tx, False))
    done(tx, True) <+ Messages.commit(_, tx, _) & notin(done(tx, _))
    done(tx, False) <+ Messages.abort(_, tx) & notin(done(tx, _))
    Messages.committed(node, tx, here) <~ Messages.commit(_, tx, node)

    # If the coordinator is dead, the participants tell each other whether they know that all have
    # voted yes.  They finish when all that live say the same.
    says = scratch(tx=str, coordinator=Address, knows=bool)
    tell = channel(to=Address, tx=str, coordinator=Address, node=Address, knows=bool)
    said = table(tx=str, node=Address, knows=bool)
    awaited = scratch(tx=str)

    says(tx, node, True) <= voted(tx, node) & Messages.detector.suspect(node) & knows(tx)
    says(tx, node, False) <= voted(tx, node) & Messages.detector.suspect(node) & notin(knows(tx))
    tell(other, tx, node, here, verdict) <~ says(tx, node, verdict) & Messages.participants(other)
    voted(tx, node) <= tell(_, tx, node, _, _)
    said(tx, node, verdict) <= tell(_, tx, _, node, verdict)
    knows(tx) <= said(tx, _, True) & notin(done(tx, False))
    awaited(tx) <= (
        says(tx, _, verdict) & Messages.participants(node)
        & notin(said(tx, node, verdict)) & notin(Messages.detector.suspect(node))
    )
    done(tx, verdict) <+ says(tx, _, verdict) & notin(awaited(tx)) & notin(done(tx, _))
    outcome <= done

    # The claim: all participants reach the same outcome, and none waits for ever.
    pre = scratch(tx=str)
    post = scratch(tx=str)
    ghost(pre, post)
    converged(outcome)

    pre(tx) <= voted(tx, _)
    post(tx) <= done(tx, _)


cluster = Cluster(coordinator=Coordinator, participant=Participant * 2).as_written()
