"""Delivers messages in the same order at every replica.

A node that sends commands embeds an `Outbox`, and derives `submit` or `keep`. Replicas embed
`Sequenced` and read `deliver`. They get every command once, in the same order everywhere. A command
is any tuple.

- A sender numbers its commands, and repeats each one until it is in the log. Sender and number
  identify a command, so repeating it has no effect.
- A sender is a node and a disk. A node with a new disk numbers from 0 again, in a new *session*:
  the runtime writes its name into `disk_session`. Without that, the session is the node's name.
- Each command carries a number `low`: its sender's commands below it are logged or given up. So the
  memory that replicas need to recognise repetitions does not grow with the log.
- A session expires when the log has 16 later ones of the same node. Replicas then forget
  it, and take no command of it again. A session's name begins with the time at which it began. So
  a wrong clock can keep a new session out, but cannot let a command count twice.
- No number is used twice, even after a crash, because numbers are reserved on disk in blocks. If a
  sender crashes, a command in `submit` that was not accepted is lost, like a message. A command in
  `keep` is sent again after the restart, for as long as the rule derives it.
- At each start, the runtime raises `reserved` to the time in microseconds. So an older copy of the
  disk uses no number twice, either.
- If the effects of a command take several ticks, derive `busy` until they are complete. The next
  command waits for that, so that it finds the same state at every replica.
- Commands are delivered one per tick, unless the program says in `touched` which keys a command
  touches. Commands with different keys share a tick. See `rounds.py`, also for commands that fail.

It is safe if messages are lost, repeated, reordered or delayed, and if nodes crash and restart. A
sender may also lose its disk. It uses no clock: standing sends do the repeating.

Sources: Schneider, "Implementing Fault-Tolerant Services Using the State Machine Approach"
(Computing Surveys 1990); Defago, Schiper, Urban, "Total Order Broadcast and Multicast Algorithms"
(Computing Surveys 2004), section 4.1, for the fixed sequencer; Ongaro, "Consensus: Bridging Theory
and Practice" (2014), section 6.3, for sessions.
"""

from typing import NamedTuple

from bloomish import (
    Address, Any, Key, Max, Program, _, as_record, channel, collect, count, each, here,
    index, max_, min_, notin, protocol, roster, scratch, table, use, variables,
)
from bloomish.notation.internal import named
from bloomish.programs.log.functions import node_of, oldest_kept
from bloomish.programs.log.membership import Watching
from bloomish.programs.log.rounds import Arranged, InRounds, Round, Waiting, batched
from bloomish.programs.log.stalls import Stalls

command, count_, first, keys, limit, low, number, rank, replica, session, slot = variables(
    "command count_ first keys limit low number rank replica session slot"
)
block, entries, entry, leader, node, old, parts, row, sequencer, standing = variables(
    "block entries entry leader node old parts row sequencer standing"
)
base, end, last, least, made, one, reason, sessions, yes = variables(
    "base end last least made one reason sessions yes"
)

BLOCK = 10_000
"""How many numbers beyond those in use a sender reserves on disk at once."""
STEP = 8
"""A sender declares its numbers settled in steps of this size, so that replicas clean up `seen`
less often.
"""
WINDOW = 500
"""How many numbers a block has. A sender sends only the commands of its two oldest blocks."""
SEEN, LOWS = "ordering: seen", "ordering: lows"
"""The names of this module's own rows in a snapshot."""
SHOWN = 64
"""How many delivered commands stay in the log for inspection."""


class Numbered(NamedTuple):
    """An entry of the sequencer's log."""

    session: Address
    number: int
    command: Any


class Entry(NamedTuple):
    """An entry of a replicated log. Its sender's numbers below `low` are logged or given up."""

    session: Address
    number: int
    low: int
    command: Any


class Saved(NamedTuple):
    """A row of `seen` or `lows` in a snapshot."""

    table: str
    session: Address
    number: int


class Ordering(Program):
    """The messages between senders and replicas."""

    submission = channel(to=Address, session=Address, number=int, low=int, command=Any)
    logged = channel(to=Address, session=Address, number=int)
    # The same acknowledgement as `logged`, for a sender whose session is just its node's name.
    accepted = channel(to=Address, number=int)


# ------------------------------------------------------------------ senders


class Submitting(Ordering):
    """Numbers commands, and keeps each one until it is accepted."""

    protocol(by="one number for each command")

    submit = scratch(command=Any)       # each row is one command
    keep = scratch(command=Any)  # each row is one command, repeated for as long as it is derived

    disk_session = table(session=Address, durable=True)
    sender = scratch(session=Address)                   # this node with this disk
    reserved = table(number=Max(int), durable=True)     # no number from here on was ever used
    next = table(number=Max(int))
    base = scratch(number=int)
    settled = table(number=Max(int))  # all lower numbers are accepted, or given up
    numbered = scratch(number=int, low=int, command=Any)
    outstanding = table(number=Key(int), low=int, command=Any)
    done = scratch(number=int)                          # the numbers that have reached the log
    kept = table(command=Key(Any), number=int, low=int, durable=True)
    arriving = scratch(standing=bool, command=Any)
    ranked = scratch(rank=int, standing=bool, command=Any)
    counted = scratch(count=int)
    standing_rank = scratch(rank=int, command=Any)      # the rank of each new command of `keep`
    standing_count = scratch(count=int)
    blocks = scratch(block=int, number=int)             # the outstanding numbers by block
    unfinished = scratch(block=int)
    oldest = scratch(block=int)
    lowest = scratch(number=int)

    reserved <= [(0,)]
    settled <= [(0,)]

    sender(session) <= disk_session(session)
    sender(here) <= notin(disk_session(_))
    # This rule changes no row. It makes `disk_session` depend on `reserved`, so that both tables
    # are synced and guarded in the same way.
    disk_session(session) <+ disk_session(session) & reserved(_)

    # --- after a start: take numbers that were never used, and send kept commands again

    base(number) <= next(number)
    base(number) <= reserved(number) & notin(next(_))
    next(number) <+ reserved(number) & notin(next(_))
    # Kept commands must be outstanding from the first tick on. Otherwise a new command would
    # declare their numbers settled. A restore gives the number -1 to the kept commands that this
    # node must not send.
    outstanding(number, low, command) <= (
        kept(command, number, low) & notin(next(_)) & (number >= 0)
    )

    # --- a command gets its number in the tick in which it arrives

    arriving(False, command) <= submit(command)
    arriving(True, command) <= keep(command) & notin(kept(command, _, _))
    counted(count()) <= arriving(_, _)
    ranked(index(command), False, command) <= submit(command)
    standing_rank(index(command), command) <= arriving(True, command)
    standing_count(count()) <= arriving(True, _)
    ranked(count_ - standing + rank, True, command) <= (
        standing_rank(rank, command) & standing_count(standing) & counted(count_)
    )
    numbered(number + rank, low, command) <= (
        ranked(rank, _, command) & base(number) & settled(low)
    )
    outstanding(number, low, command) <= numbered(number, low, command)
    kept(command, number + rank, low) <+ (
        ranked(rank, True, command) & base(number) & settled(low)
    )
    next(number + count_) <+ base(number) & counted(count_)
    reserved(number + count_ + BLOCK) <+ (
        base(number) & counted(count_) & reserved(limit) & (number + count_ > limit)
    )
    kept(command, number, low) <- kept(command, number, low) & notin(keep(command))

    # --- a command is outstanding until it is accepted

    done(number) <= Ordering.logged(_, session, number) & sender(session)
    done(number) <= Ordering.accepted(_, number) & sender(here)
    outstanding(number, low, command) <- outstanding(number, low, command) & done(number)

    # --- all numbers below the lowest outstanding one are settled. Only the oldest block is
    # --- searched for it, so the cost does not depend on how many commands are outstanding

    blocks(number // WINDOW, number) <= outstanding(number, _, _)
    unfinished(block) <= blocks(block, _)
    oldest(min_(block)) <= unfinished(block)
    lowest(min_(number)) <= oldest(block) & blocks(block, number)
    settled(number // STEP * STEP) <+ lowest(number)


class Acknowledging(Ordering):
    """Tells senders which of their commands are in the log."""

    acknowledged = scratch(session=Address, number=int)
    addressed = scratch(node=Address, session=Address, number=int)

    addressed(node_of(session), session, number) <= acknowledged(session, number)
    Ordering.logged(node, session, number) <~ addressed(node, session, number) & (node != session)
    Ordering.accepted(session, number) <~ addressed(session, session, number)


class Remembering(Program):
    """Remembers which commands a replica has seen.

    To ask whether a session has expired, derive it in `speaking`, and then read `expired`.

    A session expires only because of later sessions, and these are replaced only by still later
    ones. So an expired session stays expired, and the answer does not depend on when its rows are
    deleted.
    """

    seen = table(session=Address, number=int, durable=True)
    # All numbers below `low` have been seen.
    lows = table(session=Key(Address), low=Max(int), durable=True)
    speaking = scratch(session=Address)
    expired = scratch(session=Address)
    remembered = scratch(session=Address)
    of_node = scratch(node=Address, sessions=Any)
    # A node's oldest session that has not expired; empty in most logs.
    horizon = scratch(node=Address, least=Address)
    ended = scratch(session=Address)            # an expired session whose rows are still stored
    stranger = scratch(session=Address)

    remembered(session) <= lows(session, _)
    of_node(node_of(session), collect(session)) <= remembered(session)
    horizon(node, least) <= of_node(node, sessions) & each(least, oldest_kept(sessions))
    ended(session) <= remembered(session) & horizon(node_of(session), least) & (session < least)
    stranger(session) <= speaking(session) & notin(remembered(session))
    expired(session) <= stranger(session) & horizon(node_of(session), least) & (session < least)
    expired(session) <= ended(session) & speaking(session)

    seen(session, number) <- seen(session, number) & lows(session, low) & (number < low)
    seen(session, number) <- ended(session) & seen(session, number)
    lows(session, low) <- ended(session) & lows(session, low)


# ------------------------------------------------------------------ a fixed sequencer


class Sequencing(Ordering):
    """The replica with the smallest address decides the order. A slot holds a round of commands."""

    replicas = roster("replica")
    sequencer = scratch(node=Address)
    sequencer(min_(replica)) <= replicas(replica)

    filled = channel(to=Address, slot=int, entries=Any)
    stored = channel(to=Address, replica=Address, slot=int)


class Outbox(Submitting, Sequencing):
    """Sends commands to `Sequenced` replicas."""

    Ordering.submission(replica, session, number, low, command) <~ (
        Submitting.outstanding(number, low, command) & Sequencing.sequencer(replica)
        & Submitting.sender(session)
    )


class Sequenced(Sequencing, Acknowledging, Remembering, InRounds):
    """A log that the first replica keeps.

    The sequencer arranges the commands in rounds, numbers the rounds, and sends each round to the
    other replicas until they have stored it. With n replicas, a command takes 2n messages, and is
    first delivered after two of them. The log stops while the sequencer is down. Rounds are kept
    for a replica that is down.
    """

    busy = scratch(yes=bool)
    protocol(by="one node numbers all")

    # --- the sequencer gives a slot to every command that it has not seen

    free = table(slot=Max(int), durable=True)
    unstored = table(replica=Key(Address), slot=Key(int), entries=Any, durable=True)
    known = scratch(session=Address, number=int)
    fresh = scratch(session=Address, number=int, command=Any)
    gathered = scratch(entries=Any)
    arranged = scratch(made=Any)
    sequenced = scratch(slot=int, entries=Any)
    taken = scratch(session=Address, number=int)

    free <= [(1,)]

    Remembering.lows(session, low) <= Ordering.submission(_, session, _, low, _)
    Remembering.speaking(session) <= Ordering.submission(_, session, _, _, _)
    known(session, number) <= (
        Ordering.submission(_, session, number, _, _) & Remembering.seen(session, number)
    )
    known(session, number) <= (
        Ordering.submission(_, session, number, _, _) & Remembering.lows(session, low)
        & (number < low)
    )
    fresh(session, number, command) <= (
        Ordering.submission(_, session, number, _, command) & Sequencing.sequencer(here)
        & notin(known(session, number)) & notin(Remembering.expired(session))
    )
    InRounds.entering(Numbered(session, number, command), command) <= (
        fresh(session, number, command)
    )
    gathered(collect(Waiting(entry, keys))) <= InRounds.keyed(entry, keys)
    arranged(batched(entries, slot)) <= gathered(entries) & free(slot)
    sequenced(slot + as_record(one, Round).rank, as_record(one, Round).commands) <= (
        arranged(made) & each(one, as_record(made, Arranged).rounds) & free(slot)
    )
    free(slot + as_record(made, Arranged).size) <+ free(slot) & arranged(made)

    # By the end of the tick, a command is on the sequencer's disk. A command that did not fit into
    # the batch is not acknowledged, so its sender repeats it.
    taken(as_record(entry, Numbered).session, as_record(entry, Numbered).number) <= (
        sequenced(_, entries) & each(entry, entries)
    )
    Remembering.seen(session, number) <+ taken(session, number)
    Acknowledging.acknowledged(session, number) <= known(session, number)
    Acknowledging.acknowledged(session, number) <= taken(session, number)

    unstored(replica, slot, entries) <= (
        sequenced(slot, entries) & Sequencing.replicas(replica) & (replica != here)
    )
    Sequencing.filled(replica, slot, entries) <~ unstored(replica, slot, entries)
    unstored(replica, slot, entries) <- (
        unstored(replica, slot, entries) & Sequencing.stored(_, replica, slot)
    )

    # --- every replica delivers one slot per tick, in a later tick than the one that brought it

    log = table(slot=Key(int), entries=Any, durable=True)
    applied = table(slot=Max(int), durable=True)            # the slot to deliver next
    applying = scratch(slot=int, entries=Any)

    applied <= [(1,)]

    log(slot, entries) <+ sequenced(slot, entries)
    log(slot, entries) <+ Sequencing.filled(_, slot, entries) & applied(first) & (slot >= first)
    Sequencing.stored(sequencer, here, slot) <~ (
        Sequencing.filled(_, slot, _) & Sequencing.sequencer(sequencer)
    )
    applying(slot, entries) <= applied(slot) & log(slot, entries) & notin(busy(_))
    InRounds.due(slot, as_record(entry, Numbered).command) <= (
        applying(slot, entries) & each(entry, entries)
    )
    applied(slot + 1) <+ applying(slot, _)
    log(old, entries) <- applying(slot, _) & log(old, entries) & (old == slot - SHOWN)


class SequencedPeer(Sequenced, Outbox):
    """A replica that also sends commands."""


# ------------------------------------------------------------------ consensus


class Windowed(Submitting):
    """Sends outstanding commands to the `target`.

    It sends only the oldest commands, because the leader puts all waiting commands into one batch,
    and a batch must fit into a frame.
    """

    target = scratch(replica=Address)
    near = scratch(block=int)

    near(block) <= Submitting.oldest(block)
    near(block + 1) <= Submitting.oldest(block)
    Ordering.submission(replica, session, number, low, command) <~ (
        near(block) & Submitting.blocks(block, number)
        & Submitting.outstanding(number, low, command) & target(replica)
        & Submitting.sender(session)
    )


class DetectingOutbox(Windowed):
    """Sends commands to the `Replicated` replica that seems to be the leader."""

    log = use(Watching)
    Windowed.target(replica) <= log.detector.leader(replica)
    log.oldest_unanswered(number) <= log.detector.beat(_) & Submitting.lowest(number)


class Replicating(Ordering):
    """The messages between replicas."""

    passed = channel(to=Address, session=Address, number=int, low=int, command=Any)


class Replicated(Replicating, Acknowledging, Remembering, InRounds):
    """A log that Multi-Paxos keeps. It works while a majority of the replicas is up.

    A new leader proposes again what is not in the log yet. So a command may get into the log twice.
    Every replica skips the second copy, because all replicas remember the same commands.

    Snapshots must also carry the state of the program that reads `deliver`. When `copying` holds,
    derive `part` from that state, in rows that begin with a name. When `installed` holds, replace
    the state by its rows.

    The rows of `inserted_command` form the next round, and need no message. Derive them only from
    the program's replicated state, so that all replicas insert the same rounds.
    """

    busy = scratch(yes=bool)
    inserted_command = scratch(command=Any)
    installed = scratch(slot=int, parts=Any)
    copying = named("imaged", scratch(replica=Address))
    part = scratch(row=Any)
    submitters = scratch(node=Address)          # nodes that get heartbeats from this replica
    applying = named("turn", scratch(slot=int, session=Address, number=int, low=int, command=Any))
    protocol(by=("the log", "one slot per tick"), ordered=installed)

    log = use(Stalls)
    log.told(replica) <= submitters(replica)
    log.busy(yes) <= busy(yes)
    log.inserted_round(True) <= inserted_command(_)
    InRounds.due(slot, command) <= log.current_round(slot, _) & inserted_command(command)

    # --- the leader proposes commands. A new leader proposes all waiting commands again

    waiting = table(session=Key(Address), number=Key(int), low=int, command=Any)
    incoming = scratch(session=Address, number=int, low=int, command=Any)
    known = scratch(session=Address, number=int)
    fresh = scratch(session=Address, number=int, low=int, command=Any)
    was_ready = table(yes=bool)
    rising = scratch(yes=bool)

    incoming(session, number, low, command) <= (
        Ordering.submission(_, session, number, low, command)
    )
    incoming(session, number, low, command) <= (
        Replicating.passed(_, session, number, low, command)
    )
    known(session, number) <= incoming(session, number, _, _) & Remembering.seen(session, number)
    known(session, number) <= (
        incoming(session, number, _, _) & Remembering.lows(session, low) & (number < low)
    )
    Acknowledging.acknowledged(session, number) <= known(session, number)
    Replicating.passed(leader, session, number, low, command) <~ (
        Ordering.submission(_, session, number, low, command) & log.detector.leader(leader)
        & (leader != here)
    )

    fresh(session, number, low, command) <= (
        incoming(session, number, low, command) & notin(known(session, number))
        & notin(waiting(session, number, _, _))
    )
    waiting(session, number, low, command) <+ fresh(session, number, low, command)
    InRounds.entering(Entry(session, number, low, command), command) <= (
        fresh(session, number, low, command)
    )
    rising(True) <= log.ready(_) & notin(was_ready(True))
    InRounds.entering(Entry(session, number, low, command), command) <= (
        rising(_) & waiting(session, number, low, command)
    )
    log.propose(entry, keys) <= InRounds.keyed(entry, keys)
    was_ready(True) <+ log.ready(_)
    was_ready(yes) <- was_ready(yes) & notin(log.ready(_))
    waiting(session, number, low, command) <- (
        waiting(session, number, low, command) & applying(_, session, number, _, _)
    )
    # A replica that does not lead forgets commands, because senders repeat them.
    waiting(session, number, low, command) <- (
        waiting(session, number, low, command) & notin(log.detector.leader(here))
    )

    # --- deliver each command of the log once, and skip its repetitions

    repeated = scratch(session=Address, number=int)
    # A session whose sender reads `applying` itself, and needs no acknowledgement.
    own = scratch(session=Address)

    applying(
        slot, as_record(entry, Entry).session, as_record(entry, Entry).number,
        as_record(entry, Entry).low, as_record(entry, Entry).command,
    ) <= log.apply(slot, entry)
    Remembering.speaking(session) <= applying(_, session, _, _, _) & Remembering.horizon(_, _)
    repeated(session, number) <= (
        applying(_, session, number, _, _) & Remembering.seen(session, number)
    )
    repeated(session, number) <= (
        applying(_, session, number, _, _) & Remembering.lows(session, low) & (number < low)
    )
    InRounds.due(slot, command) <= (
        applying(slot, session, number, _, command) & notin(repeated(session, number))
        & notin(Remembering.expired(session))
    )
    Acknowledging.acknowledged(session, number) <= (
        applying(_, session, number, _, _) & log.detector.leader(here) & notin(own(session))
        & notin(Remembering.expired(session))
    )

    # --- remember the commands. Usually a round continues the numbers of a session without a gap.
    # --- It then raises the session's row in `lows`, and adds no row to `seen`

    round_span = scratch(session=Address, first=int, last=int, count=int)   # this round's numbers
    seen_span = scratch(session=Address, last=int, count=int)       # the seen numbers from `low` on
    # A session's first unseen number, if this round begins with that number.
    first_unseen = scratch(session=Address, number=int)
    # After this round, all numbers below `end` have been seen.
    gapless_round = scratch(session=Address, end=int)

    round_span(session, min_(number), max_(number), count(number)) <= (
        applying(_, session, number, _, _) & notin(Remembering.expired(session))
    )
    seen_span(session, max_(number), count()) <= (
        Remembering.seen(session, number) & Remembering.lows(session, low) & (number >= low)
    )
    first_unseen(session, low) <= round_span(session, low, _, _) & Remembering.lows(session, low)
    first_unseen(session, first) <= (
        round_span(session, first, _, _) & Remembering.lows(session, low)
        & seen_span(session, first - 1, first - low)
    )
    gapless_round(session, last + 1) <= (
        round_span(session, first, last, count_) & (count_ == last + 1 - first)
        & first_unseen(session, first)
    )
    Remembering.lows(session, end) <+ gapless_round(session, end)
    Remembering.seen(session, number) <+ (
        round_span(session, _, _, _) & notin(gapless_round(session, _))
        & applying(_, session, number, _, _)
    )
    Remembering.lows(session, low) <+ (
        round_span(session, _, _, _) & notin(gapless_round(session, _))
        & applying(_, session, _, low, _)
    )

    # --- a round in which this replica stalls. Its commands get the ranks that they would have had

    stalled_entry = scratch(session=Address, number=int, command=Any)
    # An entry that is a repetition, or whose session has expired.
    void_entry = scratch(session=Address, number=int)
    ranked_command = scratch(rank=int, command=Any)
    # These rows follow from the log, because all members give up the same commands.
    protocol(by="the log", regained=(stalled_entry, InRounds.abandoned_rank))

    InRounds.abandoned_rank(rank, reason) <= log.left_out(rank, reason)
    stalled_entry(entry.session, entry.number, entry.command) <= (
        log.stalled(slot, _, _) & log.line(base, rank, entries) & (slot == base + rank)
        & notin(inserted_command(_)) & each(row, entries) & (entry == as_record(row, Entry))
    )
    Remembering.speaking(session) <= stalled_entry(session, _, _)
    void_entry(session, number) <= (
        stalled_entry(session, number, _) & Remembering.seen(session, number)
    )
    void_entry(session, number) <= stalled_entry(session, number, _) & Remembering.expired(session)
    void_entry(session, number) <= (
        stalled_entry(session, number, _) & Remembering.lows(session, low) & (number < low)
    )
    ranked_command(index(command), command) <= (
        stalled_entry(session, number, command) & notin(void_entry(session, number))
    )
    ranked_command(index(command), command) <= log.stalled(_, _, _) & inserted_command(command)
    log.stalled_command(rank, command) <= ranked_command(rank, command) & log.stalled(_, rank, _)

    # --- snapshots include the commands that were seen

    copying(replica) <= log.copying(replica)
    installed(slot, parts) <= log.installed(slot, parts)
    log.part(row) <= part(row)
    log.part(Saved(SEEN, session, number)) <= log.copying(_) & Remembering.seen(session, number)
    log.part(Saved(LOWS, session, low)) <= log.copying(_) & Remembering.lows(session, low)
    Remembering.seen(as_record(row, Saved).session, as_record(row, Saved).number) <+ (
        installed(_, parts) & each(row, parts) & (as_record(row, Saved).table == SEEN)
    )
    Remembering.lows(as_record(row, Saved).session, as_record(row, Saved).number) <+ (
        installed(_, parts) & each(row, parts) & (as_record(row, Saved).table == LOWS)
    )


class ReplicatedPeer(Replicated, Windowed):
    """A replica that also sends commands.

    A leader needs no message for its own commands. It proposes a new command in the tick in which
    it is submitted, and its older commands when it becomes the leader. A new command cannot be in
    the log yet, and `outstanding` keeps it, so it need not be in `waiting`.
    """

    Windowed.target(replica) <= Replicated.log.detector.leader(replica) & (replica != here)
    Replicated.own(session) <= Submitting.sender(session)
    InRounds.entering(Entry(session, number, low, command), command) <= (
        Submitting.numbered(number, low, command) & Replicated.log.detector.leader(here)
        & Submitting.sender(session)
    )
    Replicated.incoming(session, number, low, command) <= (
        Replicated.rising(_) & Submitting.outstanding(number, low, command)
        & Submitting.sender(session)
    )
    Submitting.done(number) <= (
        Replicated.applying(_, session, number, _, _) & Submitting.sender(session)
        & notin(Remembering.expired(session))
    )
