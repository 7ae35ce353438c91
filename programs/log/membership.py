"""Membership: which nodes are the replicas of a log, decided by the log itself.

- The replicas of an *epoch* decide the slots of the log from its first one on. A change of the
  replicas is an entry of the log, decided like any other. The next slot begins a new epoch, which
  has the new replicas. Votes of the old epoch for later slots are void.
- One replica at a time joins or leaves. So the majorities of consecutive epochs overlap.
- A replica is a name and a *disk*. A node votes only in epochs that name its own disk. So a node
  that has lost its disk can never vote twice: it is a new replica, which has to be added.
- The first epoch has the nodes of the roster, whose disks have no name. A node that comes later, or
  with an empty disk, gets a row in `new_disk` from the runtime before its first tick, with a name
  that no other disk has. It waits until it is added, and then learns everything from the others.

Sources: Lamport, Malkhi, Zhou, "Reconfiguring a State Machine" (SIGACT News 2010), for
changes as commands; Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 4, for single
steps.
"""

from typing import NamedTuple

from bloomish import (
    Address, Any, Key, Max, Program, _, as_record, channel, collect, each, here, input,
    max_, min_, notin, protocol, roster, scratch, table, use, variables,
)
from bloomish.notation.internal import named
from bloomish.programs.protocols.failure_detector import FailureDetector
from bloomish.programs.log.functions import majority, step
from bloomish.programs.log.interface import Configuration, Member

beats, least, times, what = variables("beats least times what")
after, epoch, joins, leader, member, name, node, now, replica, replicas, version, wish = variables(
    "after epoch joins leader member name node now replica replicas version wish"
)

PATIENCE = 20
"""After this many beats of waiting for the same thing, a leader counts as failed."""


class Wish(NamedTuple):
    """A requested change of the members: a replica shall join with this disk, or leave."""

    joins: bool
    replica: Address
    disk: str


class Members(Program):
    """What replicas tell others about themselves.

    A leader that makes no progress *fails*: its links may be cut, or it may lack the state. It then
    tells everybody. The next leader is a replica that has failed less often.
    """

    protocol(by="the log")

    replicas = roster("replica")
    detector = use(FailureDetector)
    called = channel(to=Address, configuration=Configuration)
    failed = channel(to=Address, replica=Address, times=int)

    failures = table(replica=Key(Address), times=Max(int))
    fewest = scratch(times=int)
    deaf_member = scratch(replica=Address)      # it does not hear this node: see `links.py`

    failures(replica, times) <= failed(_, replica, times)
    failures(replica, 0) <= detector.watched(replica)
    fewest(min_(times)) <= (
        failures(replica, times) & detector.watched(replica) & notin(detector.suspect(replica))
        & notin(deaf_member(replica))
    )
    detector.passed_over(replica) <= deaf_member(replica)
    detector.passed_over(replica) <= (
        failures(replica, times) & fewest(least) & (times > least)
    )


class Watching(Members):
    """Lets a client watch the replicas, to find out which one leads.

    A client may hear a leader that does not hear the client. So it avoids a replica that leaves it
    waiting, until it waits for nothing. Any other replica passes its commands on.
    """

    known = table(configuration=Max(Configuration))

    known(now) <= Members.called(_, now)
    Members.detector.watched(replica) <= Members.replicas(replica) & notin(known(_))
    Members.detector.watched(as_record(member, Member).replica) <= (
        known(now) & each(member, now.members)
    )

    oldest_unanswered = scratch(number=int)     # at every beat: what this node waits for
    unanswered_beats = table(replica=Key(Address), number=Key(int), beats=int)
    avoided_replica = table(replica=Address)

    unanswered_beats(leader, what, 1) <+ (
        oldest_unanswered(what) & Members.detector.leader(leader)
        & notin(unanswered_beats(leader, what, _))
    )
    unanswered_beats(leader, what, beats + 1) <+- (
        oldest_unanswered(what) & Members.detector.leader(leader)
        & unanswered_beats(leader, what, beats) & (beats < PATIENCE)
    )
    unanswered_beats(leader, what, beats) <- (
        Members.detector.beat(_) & unanswered_beats(leader, what, beats)
    )
    avoided_replica(leader) <+ oldest_unanswered(what) & unanswered_beats(leader, what, PATIENCE)
    Members.deaf_member(replica) <= avoided_replica(replica)
    avoided_replica(replica) <- avoided_replica(replica) & notin(Members.detector.leader(_))
    avoided_replica(replica) <- (
        Members.detector.beat(_) & avoided_replica(replica) & notin(oldest_unanswered(_))
    )


class Epochs(Members):
    """One replica's view of the members of the current epoch.

    The leader of the log turns a row of `proposed` into an entry. A replica that applies that entry
    adds it to `configuration`.

    To change the replicas, insert into `add` or `remove` at any of them. Repeat that if the replica
    crashes or takes a snapshot before `members` shows the result.
    """

    new_disk = input(disk=str)
    runs = input(version=str)           # the version that this node runs from now on
    add = input(replica=Address, disk=str)
    remove = input(replica=Address)

    disk = table(disk=Max(str), durable=True)
    running = table(one=Key(int), version=str, durable=True)
    configuration = named("roll", table(roll=Max(Configuration), durable=True))
    founders = scratch(replicas=Any)
    members = scratch(replica=Address)
    quorum = scratch(epoch=int, least=int)
    voting = scratch(epoch=int)         # this node has a vote in this epoch
    abstains = scratch(yes=bool)        # this node must not use its vote: see `witnesses.py`
    acting = scratch(epoch=int)         # this node has a vote, and may use it
    peers = scratch(replica=Address)    # nodes that vote together with this one
    told = scratch(node=Address)        # nodes that want to know who leads

    disk <= [("",)]
    disk(name) <= new_disk(name) & notin(configuration(_))
    running <= [(0, "")]
    running(0, version) <+- runs(version)
    founders(collect(Member(replica, ""))) <= Members.replicas(replica)
    configuration(Configuration(1, replicas, version)) <+ (
        founders(replicas) & disk("") & running(_, version)
        & notin(runs(_)) & notin(configuration(_))
    )

    members(as_record(member, Member).replica) <= configuration(now) & each(member, now.members)
    quorum(now.epoch, majority(now.members)) <= configuration(now)
    voting(now.epoch) <= (
        configuration(now) & each(member, now.members) & disk(name)
        & (member == Member(here, name))
    )
    acting(epoch) <= voting(epoch) & notin(abstains(_))
    peers(replica) <= members(replica) & voting(_)

    # A node without a vote must never lead, because a leader counts itself. It sends no
    # heartbeats, so the others do not wait for it.
    Members.detector.watched(replica) <= members(replica) & (replica != here)
    Members.detector.watched(here) <= acting(_)
    Members.detector.told(replica) <= members(replica) & acting(_)
    Members.detector.told(node) <= told(node) & acting(_)
    # Announce the configuration from the second epoch on. The first one is just the roster.
    Members.called(node, now) <~ (
        told(node) & configuration(now) & voting(epoch) & (epoch > 1)
    )

    # --- a leader that waits for the same thing for too long has failed. All other replicas are
    # --- then preferred, however often they have failed before

    awaited = scratch(what=int)         # at every beat: what this node waits for as the leader
    patience = table(what=Key(int), beats=int)
    failing_leader = scratch(yes=bool)

    patience(what, 1) <+ awaited(what) & notin(patience(what, _))
    patience(what, beats + 1) <+- awaited(what) & patience(what, beats)
    patience(what, beats) <- Members.detector.beat(_) & patience(what, beats)
    failing_leader(True) <= awaited(what) & patience(what, beats) & (beats % PATIENCE == 0)
    Members.failures(here, times + 1) <+ failing_leader(_) & Members.failures(_, times)
    Members.failed(node, replica, times) <~ (
        Members.detector.told(node) & Members.failures(replica, times) & (times > 0)
        & (node != here)
    )

    # --- changes. A requested change, a wish, stays here until the members reflect it. A wish
    # --- counts only in the epoch in which it was sent, because a later epoch may have made the
    # --- change, and then undone it

    wishes = table(wish=Wish)
    next = scratch(wish=Wish)
    wished = channel(to=Address, wish=Wish, epoch=int)
    chosen = scratch(wish=Wish)
    proposed = scratch(replicas=Any, version=str)

    wishes(Wish(True, replica, name)) <= add(replica, name)
    wishes(Wish(False, replica, "")) <= remove(replica)
    wishes(wish) <- (
        wishes(wish) & configuration(now) & (replicas == now.members)
        & (step(replicas, wish) == replicas)
    )
    # Add replicas before removing any: until a new replica has the state, only the old replicas
    # have copies of it.
    next(max_(wish)) <= wishes(wish)
    wished(leader, wish, epoch) <~ next(wish) & Members.detector.leader(leader) & quorum(epoch, _)
    chosen(max_(wish)) <= wished(_, wish, epoch) & quorum(epoch, _)
    proposed(after, now.version) <= (
        chosen(wish) & configuration(now) & (replicas == now.members)
        & (after == step(replicas, wish)) & (after != replicas)
    )
