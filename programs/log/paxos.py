"""Multi-Paxos: a replicated log.

- One ballot covers all slots. A new leader asks once for promises for all slots that it has not
  applied. In each of these slots it proposes the vote with the highest ballot. An empty slot below
  a voted one gets a no-op. After that, a batch of commands costs one round trip.
- Votes that do not fit into one promise come page by page. Only the last page counts as a promise.
- A slot holds a batch: all commands that have reached the leader when it opens the slot, or as many
  as fit into a message. The leader keeps at most `WINDOW` slots open. So slots do not wait for
  each other, commands gather under load, and slow replicas are not flooded.
- Commands of a batch that touch different keys share a tick: see `rounds.py`. A cursor says how far
  a replica is in the batch.
- A read takes no slot. The leader answers it after a majority has confirmed that it still leads.
- With each beat of the failure detector, a replica reports how far it has come. A replica that is
  behind asks for the missing entries, or for a snapshot of the state if they are deleted: see
  `snapshots.py`.
- Votes and entries are deleted below the *truncation point*: every unsuspected replica has applied
  the slots below that point. An acceptor promises nothing to a leader that would need deleted
  votes. That leader must catch up first. So a wrong suspicion costs a snapshot, and nothing else.
- The log decides who its replicas are: see `membership.py`. Each ballot begins with the epoch that
  it is for. Replicas only vote in their own epoch.

With n replicas, a batch costs 3(n - 1) messages: `accept`, `voted` and `decide`, for each replica
except the leader.

It is safe if messages are lost, repeated, reordered or delayed, and if nodes crash and restart. It
makes progress while a majority is up and connected, whatever the other links do: see `links.py`.
A replica that has lost its disk has no vote until it is added again. A replica with an older copy
of its disk has no vote either: see `witnesses.py`.

Sources: Lamport, "Paxos Made Simple" (2001), section 3; van Renesse, Altinbuken, "Paxos Made
Moderately Complex" (Computing Surveys 2015).
"""

from typing import NamedTuple

from bloomish import (
    Address, Any, Key, Max, Program, SetUnion, _, as_record, channel, collect, each,
    either, here, input, min_, notin, protocol, scratch, size, table, variables,
)
from bloomish.notation.internal import named
from bloomish.programs.log.functions import NEVER, Ballot, Batch, Vote, Votes, above, after, gaps
from bloomish.programs.log.interface import Configuration, Reached
from bloomish.programs.log.links import Links
from bloomish.programs.log.membership import Epochs
from bloomish.programs.log.packing import as_log_receives, end_of_vote_page
from bloomish.programs.log.rounds import Arranged, Round, Waiting, batched_by_sender
from bloomish.programs.log.snapshots import Snapshots
from bloomish.programs.log.versions import Versions
from bloomish.programs.log.witnesses import Witnesses

acceptor, acceptors, ballot, base, batch, best, cast, command, commands, end = variables(
    "acceptor acceptors ballot base batch best cast command commands end"
)
first, higher, leader, lowest, made, mine, parts, reached, replica, row, slot = variables(
    "first higher leader lowest made mine parts reached replica row slot"
)
change, epoch, keys, least, next_, now, one, other, replicas, times = variables(
    "change epoch keys least next_ now one other replicas times"
)
number, question, theirs, value, version, votes = variables(
    "number question theirs value version votes"
)


class Change(NamedTuple):
    """The members of the next epoch, and the version of the program that they run."""

    members: Any
    version: str


class Named(NamedTuple):
    """A named value in a snapshot, or in an entry."""

    name: str
    value: str


class Special(NamedTuple):
    """The content of a batch without commands: a `Change`, or a `Named` with the name `ADOPTED`."""

    subject: Any
    text: str


NO_OP = (0, ())
WINDOW = 2
"""How many slots may be open, counted from the one that is being applied."""
AT_ONCE = 100
"""How many entries a replica gets for one request when it catches up."""
UNHELPED = 30
"""After so many requests of one replica, the leader makes the snapshot for it."""
IDENTITY, ADOPTED, SALT = "log: identity", "log: adopted", "log: salt"
"""The names of the values that say which cluster this is."""


class MultiPaxos(Program):
    """The messages between replicas."""

    prepare = channel(to=Address, ballot=Ballot, leader=Address, first=int)
    promise = channel(
        to=Address, ballot=Ballot, acceptor=Address,
        votes=Votes,
    )
    vote_page = channel(to=Address, ballot=Ballot, acceptor=Address, end=int, votes=Votes)
    accept = channel(to=Address, ballot=Ballot, leader=Address, slot=int, batch=Batch)
    voted = channel(to=Address, ballot=Ballot, slot=int, acceptor=Address)
    overtaken = channel(to=Address, ballot=Ballot)
    still_leading = channel(to=Address, ballot=Ballot, leader=Address)
    decide = channel(to=Address, ballot=Ballot, slot=int)

    progress = channel(to=Address, replica=Address, slot=int)
    fetch = channel(to=Address, replica=Address, first=int)
    entry = channel(to=Address, slot=int, batch=Batch)


class Log(MultiPaxos, Snapshots, Witnesses, Links):
    """The log.

    A program that embeds or inherits it derives `propose`, which has an effect only at the leader,
    and reads `apply`. That gives one round per tick, numbered from 1 without gaps. A command is
    proposed with the keys that it touches: see `rounds.py`. For snapshots, the program derives
    `part` from its state when `copying` holds, and replaces its state by `installed`. No command is
    applied in these ticks, nor while `busy` holds.

    While `inserted_round` holds, the next round is the program's own, and `apply` has no rows.
    `inserted_round` must depend only on the earlier rounds, so that all replicas count the same
    rounds.
    """

    propose = scratch(command=Any, keys=Any)
    apply = scratch(number=int, command=Any)
    busy = scratch(yes=bool)
    inserted_round = scratch(yes=bool)
    current_round = scratch(number=int, commands=Any)
    # While this holds, the replica applies no round, but still gives snapshots.
    round_hold = scratch(yes=bool)
    damaged_state = scratch(yes=bool)   # this replica's rows are wrong, so it gives no snapshot

    promised = table(ballot=Max(Ballot), durable=True)
    vote = table(slot=Key(int), vote=Vote, durable=True)
    log = table(slot=Key(int), batch=Batch, durable=True)       # decided batches
    applied = table(number=Max(int), durable=True)              # the round to apply next
    # The slot to apply next, and the number of its first round.
    current = table(slot=Max(int), base=Max(int), durable=True)
    # All slots below this one are deleted.
    truncated = named("floor", table(slot=Max(int), durable=True))
    installed = scratch(number=int, parts=Any)                  # the parts of a snapshot
    lacks_state = scratch(yes=bool)                             # a new replica lacks the state
    protocol(
        by=("ballot order", "majorities meet", "one round per tick"),
        regained=(
            log, current_round, apply, applied, current, truncated, installed, Witnesses.witnessed,
        ),
    )

    promised <= [(NEVER,)]
    vote <= [(0, (NEVER, NO_OP))]       # so that a promise has at least one row
    applied <= [(1,)]
    current <= [(1, 1)]
    truncated <= [(1,)]

    # --- the acceptor: as in single-decree Paxos, with one promise for all slots

    offered = scratch(leader=Address, ballot=Ballot)
    # The proposals that leaders ask this node to vote for, and the proposals that it accepts.
    wanted = scratch(leader=Address, ballot=Ballot, slot=int, batch=Batch)
    accepted = scratch(leader=Address, ballot=Ballot, slot=int, batch=Batch)
    votes_to_report = scratch(leader=Key(Address), ballot=Key(Ballot), votes=Votes)

    offered(leader, ballot) <= MultiPaxos.prepare(_, ballot, leader, _)
    offered(leader, ballot) <= MultiPaxos.accept(_, ballot, leader, _, _)
    offered(leader, ballot) <= MultiPaxos.still_leading(_, ballot, leader)
    promised(ballot) <= offered(_, ballot) & Epochs.acting(ballot.epoch)
    promised(ballot) <= MultiPaxos.overtaken(_, ballot) & Epochs.acting(ballot.epoch)
    promised(Ballot(epoch, 0, "")) <= Epochs.voting(epoch)
    wanted(leader, ballot, slot, batch) <= MultiPaxos.accept(_, ballot, leader, slot, batch)
    accepted(leader, ballot, slot, batch) <= (
        wanted(leader, ballot, slot, batch) & promised(ballot) & truncated(first) & (slot >= first)
        & notin(Epochs.abstains(_))
    )
    vote(slot, (ballot, batch)) <= accepted(_, ballot, slot, batch)
    votes_to_report(leader, ballot, {slot: cast}) <= (
        MultiPaxos.prepare(_, ballot, leader, first) & promised(ballot) & notin(Epochs.abstains(_))
        & truncated(lowest) & (first >= lowest)
        & vote(slot, cast) & either(slot >= first, slot == 0)
        & either(slot == 0, cast.version().epoch == ballot.epoch)
    )
    MultiPaxos.promise(leader, ballot, here, votes) <~ (
        votes_to_report(leader, ballot, votes) & (end_of_vote_page(votes) == 0)
    )
    MultiPaxos.vote_page(leader, ballot, here, end, {slot: cast}) <~ (
        votes_to_report(leader, ballot, votes) & (end == end_of_vote_page(votes)) & (end > 0)
        & each(slot, cast, votes) & (slot < end)
    )
    MultiPaxos.voted(leader, ballot, slot, here) <~ (
        accepted(leader, ballot, slot, _) & (leader != here)
    )
    MultiPaxos.overtaken(leader, higher) <~ (
        offered(leader, ballot) & promised(higher) & (higher > ballot)
    )

    Witnesses.last_promise(ballot) <= promised(ballot)
    Witnesses.last_vote(slot) <= vote(slot, _)
    Witnesses.deleted_votes(first - 1) <= truncated(first)

    # --- the leader: it uses its own ballot until it hears of a higher ballot. Nothing here
    # --- survives a crash, but the next ballot is always higher than the last one

    campaign = table(ballot=Max(Ballot))
    leading = scratch(ballot=Ballot)
    outranked = scratch(yes=bool)       # this leader has just heard of a rival that should lead
    promises = table(
        ballot=Key(Ballot), acceptors=SetUnion(Address),
        votes=Votes,
    )
    # All votes of this acceptor for slots below `end` have arrived in `promises`.
    vote_pages_end = table(ballot=Key(Ballot), acceptor=Key(Address), end=Max(int))
    next_prepare = scratch(acceptor=Address, first=int)
    won = scratch(
        ballot=Key(Ballot), votes=Votes
    )
    established = table(ballot=Ballot)
    free = table(ballot=Key(Ballot), slot=int)          # the next slot for a batch
    proposal = table(ballot=Key(Ballot), slot=Key(int), batch=Batch)

    campaign(above(ballot, here)) <+ (
        Epochs.detector.leader(here) & promised(ballot) & notin(campaign(ballot))
        & notin(lacks_state(_)) & notin(Links.lacks_majority(_)) & notin(outranked(_))
    )
    promised(ballot) <= campaign(ballot)
    leading(ballot) <= (
        Epochs.detector.leader(here) & campaign(ballot) & promised(ballot)
        & notin(Links.stepped_down(_))
    )

    MultiPaxos.prepare(replica, ballot, here, first) <~ (
        leading(ballot) & notin(established(ballot)) & current(first, _)
        & Epochs.members(replica) & notin(next_prepare(replica, _))
    )
    MultiPaxos.prepare(replica, ballot, here, end) <~ (
        leading(ballot) & notin(established(ballot)) & next_prepare(replica, end)
    )
    promises(ballot, {acceptor}, votes) <= MultiPaxos.promise(_, ballot, acceptor, votes)
    promises(ballot, set(), votes) <= MultiPaxos.vote_page(_, ballot, _, _, votes)
    vote_pages_end(ballot, acceptor, end) <= MultiPaxos.vote_page(_, ballot, acceptor, end, _)
    next_prepare(acceptor, end) <= (
        vote_pages_end(ballot, acceptor, end) & leading(ballot) & current(first, _) & (end > first)
    )
    won(ballot, votes) <= (
        leading(ballot) & notin(established(ballot)) & promises(ballot, acceptors, votes)
        & Epochs.quorum(_, least) & (size(acceptors) >= least)
    )
    established(ballot) <+ won(ballot, _)
    free(ballot, after(votes, first)) <+ won(ballot, votes) & current(first, _)
    proposal(ballot, slot, best.value()) <+ (
        won(ballot, votes) & current(first, _) & each(slot, best, votes) & (slot >= first)
    )
    proposal(ballot, slot, NO_OP) <+ (
        won(ballot, votes) & current(first, _) & each(slot, gaps(votes, first))
    )

    # --- commands: all commands that are waiting when a slot opens share that slot

    ready = scratch(ballot=Ballot)
    queue = table(command=Any, keys=Any)                # commands that wait for a slot
    pending = scratch(command=Any, keys=Any)            # commands for the next batch
    opened = scratch(ballot=Key(Ballot), slot=int)
    # A slot that gets the cluster's identity instead of a batch.
    naming_slot = scratch(ballot=Ballot, slot=int, identity=str)
    gathered = scratch(commands=Any)
    arranged = scratch(made=Any)
    closed = scratch(batch=Batch)

    ready(ballot) <= leading(ballot) & established(ballot)
    opened(ballot, slot) <= (
        ready(ballot) & free(ballot, slot) & current(first, _) & (slot < first + WINDOW)
        & notin(Epochs.proposed(_, _)) & notin(naming_slot(_, _, _))
    )
    pending(command, keys) <= propose(command, keys) & leading(_)
    queue(command, keys) <+ pending(command, keys) & notin(opened(_, _))
    pending(command, keys) <= queue(command, keys) & opened(_, _)
    gathered(collect(Waiting(command, keys))) <= pending(command, keys) & opened(_, _)
    arranged(batched_by_sender(commands, slot)) <= gathered(commands) & opened(_, slot)
    # The leader's own commands have not passed the network, which converts values. Convert them
    # here, so that the leader applies the same values as the followers.
    closed(Batch(as_record(made, Arranged).size, as_log_receives(value))) <= (
        arranged(made) & (value == as_record(made, Arranged).rounds)
    )
    proposal(ballot, slot, batch) <= opened(ballot, slot) & closed(batch)
    free(ballot, slot + 1) <+- opened(ballot, slot) & closed(_)
    queue(command, keys) <- queue(command, keys) & opened(_, _)
    queue(as_record(row, Waiting).command, as_record(row, Waiting).keys) <+ (
        arranged(made) & each(row, as_record(made, Arranged).rest)
    )
    queue(command, keys) <- queue(command, keys) & notin(leading(_))

    proposal(ballot, slot, Batch(0, Change(replicas, version))) <= (
        ready(ballot) & free(ballot, slot) & Epochs.proposed(replicas, version)
    )
    free(ballot, slot + 1) <+- ready(ballot) & free(ballot, slot) & Epochs.proposed(_, _)

    # The leader votes in the tick after its proposal. So the proposal leaves without waiting for
    # the disk, and all replicas vote at the same time.
    wanted(here, ballot, slot, batch) <+ leading(ballot) & proposal(ballot, slot, batch)
    MultiPaxos.accept(replica, ballot, here, slot, batch) <~ (
        leading(ballot) & proposal(ballot, slot, batch) & Epochs.members(replica)
        & (replica != here)
    )

    # --- decisions: a majority has voted in one ballot. `decide` carries no batch, because the
    # --- other replicas have the batch in their vote

    tally = table(ballot=Key(Ballot), slot=Key(int), acceptors=SetUnion(Address))
    settled = scratch(slot=int, batch=Batch)
    learned = scratch(slot=int, batch=Batch)
    decided = scratch(ballot=Ballot, slot=int, batch=Batch)
    new_epoch = scratch(yes=bool)       # the next tick belongs to another epoch

    tally(ballot, slot, {here}) <= accepted(here, ballot, slot, _) & proposal(ballot, slot, _)
    tally(ballot, slot, {acceptor}) <= (
        MultiPaxos.voted(_, ballot, slot, acceptor) & proposal(ballot, slot, _)
    )
    decided(ballot, slot, batch) <= (
        tally(ballot, slot, acceptors) & Epochs.quorum(ballot.epoch, least)
        & (size(acceptors) >= least) & proposal(ballot, slot, batch)
    )
    settled(slot, batch) <= decided(_, slot, batch)
    MultiPaxos.decide(replica, ballot, slot) <~ (
        decided(ballot, slot, _) & Epochs.members(replica) & (replica != here)
    )
    settled(slot, cast.value()) <= (
        MultiPaxos.decide(_, ballot, slot) & vote(slot, cast) & (cast.version() >= ballot)
        & Epochs.quorum(ballot.epoch, _)
    )
    # A decision is void if an earlier slot begins a new epoch. A batch that another replica has
    # already applied is certain, so it replaces such a decision.
    learned(slot, batch) <= (
        settled(slot, batch) & notin(new_epoch(_)) & notin(MultiPaxos.entry(_, slot, _))
    )
    learned(slot, batch) <= MultiPaxos.entry(_, slot, batch)
    log(slot, batch) <+- learned(slot, batch) & current(first, _) & (slot >= first)
    # If another batch was decided in this leader's slot, another leader has overtaken it. The old
    # leader may have no open proposal whose rejection would tell it so. So it starts a new ballot
    # here, or its commands would wait for ever.
    campaign(above(ballot, here)) <+ (
        MultiPaxos.entry(_, slot, batch) & leading(ballot) & proposal(ballot, slot, mine)
        & (mine != batch)
    )

    Epochs.awaited(0) <= (
        Epochs.detector.beat(_) & Epochs.detector.leader(here) & notin(ready(_))
    )
    Epochs.awaited(slot) <= (
        Epochs.detector.beat(_) & ready(ballot) & current(slot, _) & proposal(ballot, slot, _)
    )

    # --- two leaders that are not linked would overtake each other for ever: see `links.py`. An
    # --- idle leader would not even hear of the other one, so it asks the members in between

    rival_ballot = scratch(ballot=Ballot)

    MultiPaxos.still_leading(replica, ballot, here) <~ (
        Epochs.detector.beat(_) & ready(ballot) & Links.unlinked_member(_)
        & Epochs.members(replica) & (replica != here) & notin(Links.unlinked_member(replica))
    )
    rival_ballot(ballot) <= MultiPaxos.overtaken(_, ballot) & Links.unlinked_member(ballot.leader)
    rival_ballot(ballot) <= Links.unlinked_member(leader) & offered(leader, ballot)
    outranked(True) <= (
        rival_ballot(higher) & Epochs.detector.leader(here) & campaign(ballot) & (higher > ballot)
        & Epochs.failures(higher.leader, theirs) & Epochs.failures(here, times)
        & either(theirs < times, higher.leader < here) & (theirs <= times)
    )
    Epochs.failing_leader(True) <= outranked(_)

    # --- delete what is finished

    proposal(ballot, slot, batch) <- proposal(ballot, slot, batch) & learned(slot, _)
    proposal(ballot, slot, batch) <- (
        proposal(ballot, slot, batch) & campaign(mine) & (ballot != mine)
    )
    tally(ballot, slot, acceptors) <- (
        tally(ballot, slot, acceptors) & notin(proposal(ballot, slot, _))
    )
    promises(ballot, acceptors, votes) <- (
        promises(ballot, acceptors, votes) & established(ballot)
    )
    promises(ballot, acceptors, votes) <- (
        promises(ballot, acceptors, votes) & campaign(mine) & (ballot != mine)
    )
    vote_pages_end(ballot, acceptor, end) <- (
        vote_pages_end(ballot, acceptor, end) & notin(promises(ballot, _, _))
    )
    established(ballot) <- established(ballot) & campaign(mine) & (ballot != mine)
    free(ballot, slot) <- free(ballot, slot) & campaign(mine) & (ballot != mine)

    # --- one round per tick

    step = scratch(on=bool)
    due = scratch(slot=int, base=int, end=int)
    line = scratch(base=int, rank=int, commands=Any)

    due(slot, base, base + batch.size) <= (
        current(slot, base) & log(slot, batch) & notin(Versions.halted(_))
        & notin(inserted_round(_))
    )
    line(base, as_record(one, Round).rank, as_record(one, Round).commands) <= (
        current(slot, base) & log(slot, batch) & (batch.size > 0) & each(one, batch.content)
    )
    current_round(number, commands) <= (
        step(_) & applied(number) & due(_, base, _) & line(base, number - base, commands)
        & notin(Snapshots.copying(_)) & notin(installed(_, _)) & notin(busy(_))
        & notin(round_hold(_))
    )
    apply(number, command) <= current_round(number, commands) & each(command, commands)
    applied(number + 1) <+ current_round(number, _)
    current(slot + 1, end) <+ current_round(number, _) & due(slot, _, end) & (number + 1 == end)
    current(slot + 1, end) <+ due(slot, end, end)

    # An inserted round moves the rest of the batch by one position.
    current_round(number, ()) <= (
        step(_) & applied(number) & inserted_round(_)
        & notin(Snapshots.copying(_)) & notin(installed(_, _)) & notin(busy(_))
        & notin(round_hold(_))
    )
    current(slot, base + 1) <+ current_round(_, _) & inserted_round(_) & current(slot, base)

    # `step` lasts for one tick, and so do the rows derived from it. The engine therefore need not
    # keep them up to date.
    step(True) <+ learned(_, _)
    step(True) <+ current_round(_, _)
    step(True) <+ due(_, end, end)
    step(True) <+ Snapshots.copying(_)
    step(True) <+ installed(_, _)
    step(True) <+ busy(_)
    # After a start, nothing else triggers a step, so the beat does. With `<=`, a failing round
    # would be blamed on the beat, and the failing command would never be skipped.
    step(True) <+ Epochs.detector.beat(_) & due(_, _, _)
    step(True) <+ Epochs.detector.beat(_) & inserted_round(_)

    # --- a new epoch begins. Decisions for later slots were made by the old epoch, and are void

    special_entry = scratch(slot=int, subject=Any, text=str)    # the due entry has no commands
    changed = scratch(slot=int, replicas=Any, version=str)

    special_entry(slot, as_record(change, Special).subject, as_record(change, Special).text) <= (
        due(slot, end, end) & log(slot, batch) & (change == batch.content) & (change != ())
    )
    changed(slot, replicas, version) <= (
        special_entry(slot, replicas, version) & (replicas != ADOPTED)
    )
    Epochs.configuration(Configuration(slot + 1, replicas, version)) <+ (
        changed(slot, replicas, version)
    )
    new_epoch(True) <= changed(_, _, _)
    new_epoch(True) <= installed(_, _)
    log(slot, batch) <- new_epoch(_) & current(first, _) & log(slot, batch) & (slot > first)

    # --- catching up

    # The slot that each replica has last reported; it can go down after a crash.
    heard = table(replica=Key(Address), slot=int)
    silent = scratch(replica=Address)
    stable = scratch(slot=int)
    bound = scratch(slot=int)
    helped = scratch(yes=bool)
    # How often a replica has asked for a snapshot since it last began to take one.
    unhelped_fetches = table(replica=Key(Address), times=int)

    MultiPaxos.progress(replica, here, slot) <~ (
        Epochs.detector.beat(_) & current(slot, _) & Epochs.peers(replica) & (replica != here)
    )
    # A removed replica may not know of its removal, and still reports its progress. Answer it, so
    # that it catches up and finds out.
    MultiPaxos.progress(replica, here, slot) <~ (
        MultiPaxos.progress(_, replica, first) & current(slot, _) & (first < slot)
        & notin(Epochs.peers(replica))
    )
    heard(replica, min_(slot)) <+- (
        MultiPaxos.progress(_, replica, slot) & Epochs.members(replica) & (replica != here)
    )
    # Record this replica's own progress only at a beat. Otherwise each batch would take one more
    # tick.
    heard(here, slot) <+- Epochs.detector.beat(_) & current(slot, _)
    heard(replica, slot) <- new_epoch(_) & heard(replica, slot)

    MultiPaxos.fetch(replica, here, first) <~ (
        MultiPaxos.progress(_, replica, slot) & current(first, _) & (slot > first)
        & notin(log(first, _)) & notin(Snapshots.taking(_, _, _, _))
    )
    MultiPaxos.entry(replica, slot, batch) <~ (
        MultiPaxos.fetch(_, replica, first) & truncated(lowest) & (first >= lowest)
        & log(slot, batch) & (slot >= first) & (slot < first + AT_ONCE)
        & current(next_, _) & (slot < next_)
    )
    # Fetching entries cannot help a halted replica. It needs a snapshot from a replica that runs
    # the new version.
    MultiPaxos.fetch(replica, here, 0) <~ (
        MultiPaxos.progress(_, replica, slot) & current(first, _) & (slot > first)
        & Versions.halted(_) & notin(Snapshots.taking(_, _, _, _))
    )

    # The leader makes no snapshot if another replica can make it, because making a snapshot takes
    # time. But that replica may have no link with the one that asks.
    helped(True) <= (
        MultiPaxos.fetch(_, replica, _) & leading(_) & truncated(lowest) & heard(other, slot)
        & (slot >= lowest) & (other != here) & notin(Links.unlinked_member(other))
        & notin(unhelped_fetches(replica, UNHELPED))
    )
    unhelped_fetches(replica, 1) <+ (
        MultiPaxos.fetch(_, replica, first) & truncated(lowest) & (first < lowest)
        & notin(unhelped_fetches(replica, _))
    )
    unhelped_fetches(replica, times + 1) <+- (
        MultiPaxos.fetch(_, replica, _) & unhelped_fetches(replica, times) & (times < UNHELPED)
        & notin(Snapshots.needs(_, replica, _))
    )
    unhelped_fetches(replica, times) <- (
        Snapshots.needs(_, replica, _) & unhelped_fetches(replica, times)
    )
    Snapshots.takers(replica) <= (
        MultiPaxos.fetch(_, replica, first) & truncated(lowest) & (first < lowest) & notin(busy(_))
        & notin(helped(_)) & notin(Versions.halted(_)) & notin(damaged_state(_))
    )
    Snapshots.reaches(Reached(number, slot, base, now)) <= (
        Snapshots.copying(_) & applied(number) & current(slot, base) & Epochs.configuration(now)
    )
    Snapshots.outdated(True) <= (
        Epochs.detector.beat(_) & Snapshots.giving(_, reached, _) & truncated(first)
        & (reached.slot < first)
    )
    # A replica that lacks the state should not lead.
    Epochs.failures(here, times + 1) <+ (
        Snapshots.best(_) & Epochs.detector.leader(here) & Epochs.failures(here, times)
    )
    installed(reached.position, parts) <= (
        Snapshots.finished(reached) & Snapshots.whole(parts) & applied(number) & current(slot, _)
        & either(reached.position > number, reached.slot > slot)
    )
    applied(number) <+ installed(number, _)
    current(reached.slot, reached.first_of_slot) <+ (
        installed(_, _) & Snapshots.finished(reached)
    )
    truncated(reached.slot) <+ installed(_, _) & Snapshots.finished(reached)
    Epochs.configuration(reached.configuration) <+ installed(_, _) & Snapshots.finished(reached)
    # When a leader installs a snapshot, it loses the slots that it has decided but not applied. It
    # starts a new ballot to find them again.
    campaign(above(ballot, here)) <+ installed(_, _) & established(ballot) & promised(ballot)
    # Forget all requested changes of members, because the snapshot may skip the epoch in which they
    # took effect.
    Epochs.wishes(one) <- installed(_, _) & Epochs.wishes(one)

    # A new member with a later version cannot take the state until the others have switched, and
    # they may need its vote for that. So it takes only the configuration from a snapshot's offer,
    # and votes. It ignores the configuration of the first epoch: it is not a member of that epoch,
    # and with that configuration it would seem to have the state.
    lacks_state(True) <= notin(Epochs.configuration(_))
    lacks_state(True) <= Epochs.configuration(now) & current(slot, _) & (slot < now.epoch)
    Versions.halted(True) <= lacks_state(_)
    Epochs.configuration(reached.configuration) <+ (
        Snapshots.offer(_, _, reached, _) & lacks_state(_) & Versions.running(_, version)
        & (reached.configuration.version != version) & (reached.configuration.epoch > 1)
    )
    # Such a new member holds back the truncation, and learns of an epoch only from a snapshot. So
    # drop a snapshot of an earlier epoch, unless a replica is taking it.
    Snapshots.outdated(True) <= (
        Epochs.detector.beat(_) & Snapshots.giving(_, reached, _) & Epochs.configuration(now)
        & (reached.configuration.epoch < now.epoch) & notin(Snapshots.needed(_, _, _))
    )
    Epochs.failures(here, times + 1) <+ (
        Epochs.detector.beat(_) & lacks_state(_) & Epochs.detector.leader(here)
        & Epochs.failures(here, times)
    )

    # --- the identity and the salt of the cluster, which a new replica learns from its snapshot. A
    # --- log that began without an identity adopts the first identity that is decided as an entry

    founded_as = input(identity=str, salt=str)
    suggested_identity = input(identity=str)

    identity = table(name=Max(str), durable=True)
    adopted_identity = table(name=Max(str), durable=True)
    cluster_salt = table(salt=str, durable=True)
    own_suggestion = table(name=Max(str))
    known_as = scratch(name=str)        # the identity that the cluster has now
    salted_with = scratch(salt=str)
    inherited_value = scratch(name=str, value=str)

    identity <= [("",)]
    adopted_identity <= [("",)]
    identity(value) <= founded_as(value, _)
    cluster_salt(value) <= founded_as(_, value)
    known_as(value) <= identity(value) & adopted_identity("")
    known_as(value) <= adopted_identity(value) & (value != "")
    salted_with(value) <= cluster_salt(value)
    salted_with(value) <= identity(value) & notin(cluster_salt(_))

    own_suggestion(value) <= suggested_identity(value)
    naming_slot(ballot, slot, value) <= (
        Epochs.detector.beat(_) & own_suggestion(value) & known_as("") & ready(ballot)
        & free(ballot, slot) & current(first, _) & (slot <= first + WINDOW)
        & notin(Epochs.proposed(_, _)) & notin(Versions.halted(_))
    )
    proposal(ballot, slot, Batch(0, Named(ADOPTED, value))) <= naming_slot(ballot, slot, value)
    free(ballot, slot + 1) <+- naming_slot(ballot, slot, _)
    adopted_identity(value) <+ special_entry(_, ADOPTED, value) & known_as("")

    Snapshots.part(Named(IDENTITY, value)) <= (
        Snapshots.copying(_) & identity(value) & (value != "")
    )
    Snapshots.part(Named(ADOPTED, value)) <= (
        Snapshots.copying(_) & adopted_identity(value) & (value != "")
    )
    Snapshots.part(Named(SALT, value)) <= Snapshots.copying(_) & cluster_salt(value)
    inherited_value(as_record(row, Named).name, as_record(row, Named).value) <= (
        installed(_, parts) & each(row, parts) & (one == as_record(row, Named).name)
        & either(one == IDENTITY, one == ADOPTED, one == SALT)
    )
    identity(value) <+ inherited_value(IDENTITY, value)
    adopted_identity(value) <+ inherited_value(ADOPTED, value)
    cluster_salt(value) <+ inherited_value(SALT, value)

    # --- truncation

    silent(replica) <= (
        Epochs.members(replica) & notin(heard(replica, _)) & notin(Epochs.detector.suspect(replica))
    )
    bound(slot) <= (
        Epochs.detector.beat(_) & heard(replica, slot) & notin(Epochs.detector.suspect(replica))
    )
    bound(slot) <= Epochs.detector.beat(_) & Snapshots.needed(_, slot, _)
    stable(min_(slot)) <= bound(slot) & notin(silent(_))
    truncated(slot) <+ stable(slot)
    log(slot, batch) <- (
        Epochs.detector.beat(_) & truncated(first) & log(slot, batch) & (slot < first)
    )
    vote(slot, cast) <- (
        Epochs.detector.beat(_) & truncated(first) & vote(slot, cast) & (slot < first) & (slot > 0)
    )


# ------------------------------------------------------------------ reads beside the log


class Reads(Log):
    """Linearizable reads that need no slot, no vote and no disk.

    A leader notes its next free slot, and *polls* the others: it asks whether they have promised a
    higher ballot. If a majority has not, no later leader can have decided anything before that
    moment. So everything decided by then is below the noted slot. Once the leader has applied all
    slots below it, its state answers the read. Reads that arrive during a poll share the next poll,
    which costs 2(n - 1) messages for all of them.

    A program that inherits it derives `ask`, which has an effect only at the leader, and answers
    from its state when `granted` holds. A question is lost when the leader or the epoch changes,
    and must then be asked again.

    Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 6.4, without leases,
    because this protocol must not rely on clocks.
    """

    confirm = channel(to=Address, ballot=Ballot, number=int, leader=Address)
    confirmed = channel(to=Address, ballot=Ballot, number=int, acceptor=Address)

    ask = scratch(question=Any)
    granted = scratch(question=Any)

    asked = table(question=Any)
    last = table(number=Max(int))                               # the number of the last poll
    begun = scratch(ballot=Ballot, number=int, slot=int)
    round_ = table(ballot=Key(Ballot), number=int, slot=int)
    of_round = table(question=Any)
    backing = table(ballot=Key(Ballot), number=Key(int), acceptors=SetUnion(Address))
    backed = scratch(slot=int)
    # A confirmed read that waits until the log is applied up to `slot`.
    cleared = table(question=Any, slot=int)

    last <= [(0,)]
    asked(question) <= ask(question)
    begun(ballot, number + 1, slot) <= (
        asked(_) & Log.leading(ballot) & Log.free(ballot, slot) & last(number)
        & notin(round_(_, _, _))
    )
    last(number) <+ begun(_, number, _)
    round_(ballot, number, slot) <+ begun(ballot, number, slot)
    of_round(question) <+ begun(_, _, _) & asked(question)
    asked(question) <- begun(_, _, _) & asked(question)

    confirm(replica, ballot, number, here) <~ (
        Log.leading(ballot) & round_(ballot, number, _) & Epochs.members(replica)
        & (replica != here)
    )
    Log.offered(leader, ballot) <= confirm(_, ballot, _, leader)
    confirmed(leader, ballot, number, here) <~ (
        confirm(_, ballot, number, leader) & Log.promised(ballot) & notin(Epochs.abstains(_))
    )

    backing(ballot, number, {here}) <= round_(ballot, number, _)
    backing(ballot, number, {acceptor}) <= (
        confirmed(_, ballot, number, acceptor) & round_(ballot, number, _)
    )
    backed(slot) <= (
        round_(ballot, number, slot) & backing(ballot, number, acceptors)
        & Epochs.quorum(ballot.epoch, least) & (size(acceptors) >= least)
    )
    granted(question) <= (
        backed(slot) & Log.current(first, _) & (first >= slot) & of_round(question)
    )
    cleared(question, slot) <+ (
        backed(slot) & Log.current(first, _) & (first < slot) & of_round(question)
        & notin(Log.new_epoch(_))
    )
    granted(question) <= cleared(question, slot) & Log.current(first, _) & (first >= slot)

    Log.awaited(-number) <= Log.detector.beat(_) & round_(_, number, _)

    # --- delete what is finished

    of_round(question) <- of_round(question) & backed(_)
    round_(ballot, number, slot) <- round_(ballot, number, slot) & backed(_)
    cleared(question, slot) <- cleared(question, slot) & granted(question)
    # A poll asked only the members of its own epoch, so its result is void in a new epoch.
    cleared(question, slot) <- cleared(question, slot) & Log.new_epoch(_)
    asked(question) <- asked(question) & notin(Log.leading(_))
    of_round(question) <- of_round(question) & round_(ballot, _, _) & notin(Log.leading(ballot))
    backing(ballot, number, acceptors) <- (
        backing(ballot, number, acceptors) & notin(round_(ballot, number, _))
    )
    round_(ballot, number, slot) <- round_(ballot, number, slot) & notin(Log.leading(ballot))
