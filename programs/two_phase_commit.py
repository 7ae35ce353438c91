"""Two-phase commit: all participants commit a transaction, or none does.

- A participant writes its vote to disk before it sends it. After a yes, it is in doubt: it may no
  longer refuse. It repeats its vote until the outcome arrives from the coordinator that asked.
- The coordinator writes its decision to disk before it tells anybody. It writes nothing earlier, so
  a crash loses open transactions. It aborts such a transaction when a participant asks about it.
- The coordinator repeats a commit until all participants have acknowledged it. An abort needs no
  acknowledgement.
- Both sides remember outcomes. So a late message never opens a transaction again, and a client may
  repeat `begin` at the same coordinator: it gets the same answer.

A name stands for one transaction. The protocol can block: if the coordinator is silent, a
participant in doubt can only wait, and reports this in `blocked`. The failure detector serves this
report, and tells the coordinator when to give up. It can never make outcomes differ.

Atomicity is proved for any number of nodes: `bloomish prove programs/two_phase_commit.py`. The
proof assumes that disks survive, and that all `begin` rows of a name go to one coordinator.

Sources: Gray, "Notes on Data Base Operating Systems" (1978), for the protocol; Mohan, Lindsay,
Obermarck, "Transaction Management in the R* Distributed Database Management System" (TODS 1986),
for aborts without acknowledgements.
"""

from bloomish import (
    Address, Claims, Cluster, Key, Program, SetUnion, _, across, assumption, channel, each, here,
    input, invariant, notin, output, protocol, roster, scratch, size, table, use, variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector

commit, coordinator, other, participant, tx, voters = variables(
    "commit coordinator other participant tx voters"
)


class Commit(Program):
    """The messages between a coordinator and its participants."""

    coordinators = roster("coordinator")
    participants = roster("participant")

    prepare = channel(to=Address, tx=str, coordinator=Address)
    vote = channel(to=Address, tx=str, participant=Address, yes=bool)
    decision = channel(to=Address, tx=str, commit=bool, coordinator=Address)
    ack = channel(to=Address, tx=str, participant=Address)

    detector = use(FailureDetector)
    detector.told(participant) <= participants(participant)
    detector.told(coordinator) <= coordinators(coordinator)


class Coordinator(Commit):
    """Asks for votes, decides, and reports the outcome."""

    protocol(by=("unanimous votes", "a decision that is stored before it is sent"))

    begin = input(tx=str)
    give_up = input(tx=str)                 # the client does not want to wait any longer
    result = output(tx=str, commit=bool)

    open = table(tx=str)                    # undecided transactions; a crash loses them
    yes = table(tx=Key(str), voters=SetUnion(Address))
    unanimous = scratch(tx=str)
    rejected = scratch(tx=str)
    past_decision = table(tx=Key(str), commit=bool, durable=True)
    committed = table(tx=str, durable=True)  # commits that some participant may not know yet
    acked = table(tx=str, participant=Address)
    awaited = scratch(tx=str, participant=Address)

    Commit.detector.watched(participant) <= Commit.participants(participant)

    open(tx) <= begin(tx) & notin(past_decision(tx, _))
    Commit.prepare(participant, tx, here) <~ (
        open(tx) & Commit.participants(participant)
    )

    # Commit if all have said yes. Abort if one says no or is silent, or if the client gives up.
    yes(tx, {participant}) <= Commit.vote(_, tx, participant, True) & open(tx)
    unanimous(tx) <= open(tx) & yes(tx, voters) & (size(voters) >= size(Commit.participants))
    rejected(tx) <= open(tx) & Commit.vote(_, tx, _, False) & notin(unanimous(tx))
    rejected(tx) <= open(tx) & give_up(tx) & notin(unanimous(tx))
    rejected(tx) <= open(tx) & Commit.detector.suspect(_) & notin(unanimous(tx))
    open(tx) <- unanimous(tx)
    open(tx) <- rejected(tx)
    yes(tx, voters) <- yes(tx, voters) & notin(open(tx))

    # A decision is kept forever. Otherwise a second `begin` of the same name could count the votes
    # for the first.
    past_decision(tx, True) <+ unanimous(tx)
    past_decision(tx, True) <= committed(tx)  # a store may have only `committed`
    past_decision(tx, False) <+ rejected(tx)
    past_decision(tx, False) <+ (
        Commit.vote(_, tx, _, True) & notin(open(tx)) & notin(past_decision(tx, _))
    )

    # Report a commit until all have acknowledged it.
    committed(tx) <+ unanimous(tx)
    acked(tx, participant) <= Commit.ack(_, tx, participant) & committed(tx)
    awaited(tx, participant) <= (
        committed(tx) & Commit.participants(participant) & notin(acked(tx, participant))
    )
    Commit.decision(participant, tx, True, here) <~ awaited(tx, participant)
    committed(tx) <- committed(tx) & notin(awaited(tx, _))
    acked(tx, participant) <- acked(tx, participant) & notin(committed(tx))

    # Report an abort at once, and to every node that asks about an aborted or lost transaction.
    Commit.decision(participant, tx, False, here) <~ (
        rejected(tx) & Commit.participants(participant)
    )
    Commit.decision(participant, tx, False, here) <~ (
        Commit.vote(_, tx, participant, True) & notin(open(tx)) & notin(past_decision(tx, True))
    )

    # The client gets the commit in the tick of the last vote. A client that asks again gets the
    # same answer.
    result(tx, True) <= Commit.vote(_, tx, _, True) & unanimous(tx)
    result(tx, commit) <= begin(tx) & past_decision(tx, commit)
    result(tx, False) <= rejected(tx)


class Participant(Commit):
    """Votes yes, unless its client has vetoed the transaction before the question arrives."""

    protocol(by=("one vote, logged before it is sent", "the coordinator's decision"))

    veto = input(tx=str)
    done = output(tx=str, commit=bool)
    blocked = output(tx=str, coordinator=Address)

    vetoed = table(tx=str, durable=True)
    asked = scratch(tx=str, coordinator=Address)
    voted = table(tx=Key(str), coordinator=Address, yes=bool, durable=True)
    outcome = table(tx=Key(str), commit=bool, durable=True)
    in_doubt = scratch(tx=str, coordinator=Address)

    Commit.detector.watched(coordinator) <= Commit.coordinators(coordinator)

    vetoed(tx) <= veto(tx)
    asked(tx, coordinator) <= Commit.prepare(_, tx, coordinator) & notin(voted(tx, _, _))
    voted(tx, coordinator, True) <+ asked(tx, coordinator) & notin(vetoed(tx))
    voted(tx, coordinator, False) <+ asked(tx, coordinator) & vetoed(tx)

    # A participant that votes no knows that the transaction aborts. One that votes yes must ask for
    # the outcome.
    outcome(tx, False) <= voted(tx, _, False)
    in_doubt(tx, coordinator) <= voted(tx, coordinator, True) & notin(outcome(tx, _))
    Commit.vote(coordinator, tx, here, False) <~ (
        Commit.prepare(_, tx, coordinator) & vetoed(tx) & notin(voted(tx, _, True))
    )
    Commit.vote(coordinator, tx, here, True) <~ in_doubt(tx, coordinator)

    outcome(tx, commit) <+ Commit.decision(_, tx, commit, coordinator) & in_doubt(tx, coordinator)
    Commit.ack(coordinator, tx, here) <~ (
        Commit.decision(_, tx, True, coordinator) & voted(tx, _, True)
    )

    done(tx, commit) <= outcome(tx, commit)
    blocked(tx, coordinator) <= (
        in_doubt(tx, coordinator) & Commit.detector.suspect(coordinator)
    )


class Atomicity(Claims):
    """All nodes report the same outcome, and a commit has the yes of every participant."""

    participants = roster("participant")
    begin = across(Coordinator.begin)
    result = across(Coordinator.result)
    open = across(Coordinator.open)
    yes = across(Coordinator.yes)
    decided = across(Coordinator.past_decision)
    committed = across(Coordinator.committed)
    voted = across(Participant.voted)
    outcome = across(Participant.outcome)
    done = across(Participant.done)
    prepare = across(Commit.prepare)
    vote = across(Commit.vote)
    decision = across(Commit.decision)

    reported = scratch(tx=str, commit=bool)
    two_coordinators = assumption(tx=str)
    torn = invariant(tx=str)
    commit_without_yes = invariant(tx=str, participant=Address)

    reported(tx, commit) <= done(_, tx, commit)
    reported(tx, commit) <= result(_, tx, commit)
    two_coordinators(tx) <= begin(coordinator, tx) & begin(other, tx) & (coordinator != other)
    torn(tx) <= reported(tx, True) & reported(tx, False)
    commit_without_yes(tx, participant) <= (
        decided(_, tx, True) & participants(participant) & notin(voted(participant, tx, _, True))
    )

    # Why it holds: one coordinator decides, once. Every outcome is that decision, or follows a no.
    owner = scratch(tx=str, coordinator=Address)
    known = scratch(tx=str, commit=bool)
    never_begun = invariant(tx=str, coordinator=Address)
    reopened = invariant(tx=str)
    yes_not_stored = invariant(tx=str, participant=Address)
    decision_not_stored = invariant(tx=str, commit=bool)

    owner(tx, coordinator) <= open(coordinator, tx)
    owner(tx, coordinator) <= decided(coordinator, tx, _)
    owner(tx, coordinator) <= committed(coordinator, tx)
    owner(tx, coordinator) <= prepare(_, tx, coordinator)
    owner(tx, coordinator) <= voted(_, tx, coordinator, _)
    owner(tx, coordinator) <= vote(coordinator, tx, _, _)
    never_begun(tx, coordinator) <= owner(tx, coordinator) & notin(begin(coordinator, tx))
    reopened(tx) <= open(_, tx) & decided(_, tx, _)

    yes_not_stored(tx, participant) <= (
        vote(_, tx, participant, True) & notin(voted(participant, tx, _, True))
    )
    yes_not_stored(tx, participant) <= (
        yes(_, tx, voters) & each(participant, voters) & notin(voted(participant, tx, _, True))
    )

    known(tx, commit) <= reported(tx, commit)
    known(tx, commit) <= outcome(_, tx, commit)
    known(tx, commit) <= decision(_, tx, commit, _)
    known(tx, True) <= committed(_, tx)
    decision_not_stored(tx, True) <= known(tx, True) & notin(decided(_, tx, True))
    decision_not_stored(tx, False) <= (
        known(tx, False) & notin(decided(_, tx, False)) & notin(voted(_, tx, _, False))
    )


cluster = Cluster(coordinator=Coordinator, participant=Participant * 3)
cluster = cluster.claiming(Atomicity).as_written()
