"""Delivers messages in the same order at every replica.

A node that sends commands embeds an `Outbox`, and derives `submit` or `keep`. Replicas embed
`Sequenced` and read `deliver`. They get every command once, in the same order everywhere. A command
is any tuple.

- A sender numbers its commands, and repeats each one until it is in the log. Sender and number
  identify a command, so repeating it has no effect.
- A sender is a node and a disk. A node with a new disk numbers from 0 again, in a new *session*:
  the runtime writes its name into `disk_session`. Without that, the session is the node's name.
- A sender's commands are delivered in the order of their numbers, although it does not wait between
  them. Each command carries a number `low`. If that is `FOLLOWS`, the command must come after the
  number before it. The leader holds it until then. If a change of leader logs it too early, all
  replicas skip it, and it is logged again.
- Any other `low` says that the sender's commands below it are logged or given up. So a command
  after a gap in the numbers gets its own number as `low`, once it is its sender's oldest. A sender
  of release 0.11.0 never says `FOLLOWS`, so its commands are delivered as they come.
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
    Address, Any, Key, Max, Program, _, as_record, channel, collect, count, each, either, here,
    index, max_, min_, notin, protocol, roster, scratch, table, use, variables,
)
from bloomish.notation.internal import named
from bloomish.programs.log.functions import node_of, oldest_kept
from bloomish.programs.log.membership import Watching
from bloomish.programs.log.rounds import Arranged, InRounds, Round, Waiting, batched_by_sender
from bloomish.programs.log.stalls import Stalls

command, count_, first, keys, limit, low, number, rank, replica, session, slot = variables(
    "command count_ first keys limit low number rank replica session slot"
)
block, entries, entry, leader, node, old, parts, row, sequencer, standing = variables(
    "block entries entry leader node old parts row sequencer standing"
)
base, end, last, least, made, one, other, reason, sessions, yes = variables(
    "base end last least made one other reason sessions yes"
)

BLOCK = 10_000
"""How many numbers beyond those in use a sender reserves on disk at once."""
FOLLOWS = -1
"""The `low` of a command that must come after the number before it."""
WINDOW = 500
"""How many numbers a block has. A sender sends only the commands of its two oldest blocks."""
HELD = 2 * WINDOW
"""How many commands of one node a leader holds at most. Their sender repeats the others."""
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
    """An entry of a replicated log."""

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
    # This command is still held when it is repeated, because the log lacks the number before it.
    gap = channel(to=Address, session=Address, number=int)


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
    numbered = scratch(number=int, command=Any)
    restored = scratch(number=int, command=Any)         # the commands from before this start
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
    restored(number, command) <= kept(command, number, _) & notin(next(_)) & (number >= 0)
    outstanding(number, FOLLOWS, command) <= restored(number, command)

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
    numbered(number + rank, command) <= ranked(rank, _, command) & base(number)
    outstanding(number, FOLLOWS, command) <= numbered(number, command)
    kept(command, number + rank, FOLLOWS) <+ ranked(rank, True, command) & base(number)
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

    # --- a start leaves gaps in the numbers, and so does a log that has gone back. The command
    # --- after a gap stops waiting when no earlier one is outstanding

    after_gap = table(number=int)
    unbound = scratch(number=int)
    sending = scratch(number=int, low=int, command=Any)     # what is outstanding, as it is sent

    after_gap(number) <= reserved(number) & notin(next(_))
    after_gap(number) <= restored(number, _) & notin(restored(number - 1, _))
    after_gap(number) <= (
        Ordering.gap(_, session, number) & sender(session) & outstanding(number, _, _)
    )
    after_gap(number) <- after_gap(number) & done(number)
    unbound(number) <= lowest(number) & after_gap(number)
    sending(number, low, command) <= outstanding(number, low, command) & notin(unbound(number))
    sending(number, number, command) <= unbound(number) & outstanding(number, _, command)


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


class Holding(Acknowledging, Remembering):
    """Lets the new commands of `incoming` into `fresh`, each after the one that it follows.

    To forget a held command is always safe, because its sender repeats it.
    """

    incoming = scratch(session=Address, number=int, low=int, command=Any)
    fresh = scratch(session=Address, number=int, low=int, command=Any)
    # The commands that were fresh, and are on their way into the log.
    waiting = table(session=Key(Address), number=Key(int), low=int, command=Any)
    held = table(session=Key(Address), number=Key(int), command=Any)
    retried = scratch(session=Address)          # this session's held commands are offered again

    # --- a command that is not in the log yet is either free, or follows the number before it. Of
    # --- several copies, one is chosen. They may differ in `low` after an update of their sender.
    # --- And a set in a leader's own copy is a tuple in a copy that was sent

    offered = scratch(session=Address, number=int, low=int, command=Any)
    known = scratch(session=Address, number=int)
    free_command = scratch(session=Address, number=int, low=int, command=Any)
    follower = scratch(session=Address, number=int, command=Any)

    retried(session) <= incoming(session, _, _, _) & held(session, _, _)
    offered(session, number, low, command) <= incoming(session, number, low, command)
    offered(session, number, FOLLOWS, command) <= retried(session) & held(session, number, command)
    known(session, number) <= offered(session, number, _, _) & Remembering.seen(session, number)
    known(session, number) <= (
        offered(session, number, _, _) & Remembering.lows(session, low) & (number < low)
    )
    Acknowledging.acknowledged(session, number) <= known(session, number)
    free_command(session, number, max_(low), min_(command)) <= (
        offered(session, number, low, command) & (low != FOLLOWS) & notin(known(session, number))
        & notin(waiting(session, number, _, _))
    )
    follower(session, number, min_(command)) <= (
        offered(session, number, FOLLOWS, command) & notin(known(session, number))
        & notin(waiting(session, number, _, _)) & notin(free_command(session, number, _, _))
    )

    # --- the followers from a session's first gap on are held

    next_in_log = scratch(session=Address, number=int)
    gap_before = scratch(session=Address, number=int)
    first_gap = scratch(session=Address, number=int)
    blocked = scratch(session=Address, number=int)

    next_in_log(session, number) <= (
        follower(session, number, _) & Remembering.lows(session, low) & (number <= low)
    )
    gap_before(session, number) <= (
        follower(session, number, _) & notin(follower(session, number - 1, _))
        & notin(waiting(session, number - 1, _, _)) & notin(next_in_log(session, number))
        & notin(free_command(session, number - 1, number - 1, _))
    )
    # The replicas have skipped this command, and will skip the next one. If new commands queued up
    # behind that one, they would be skipped too, without end.
    gap_before(session, number) <= follower(session, number, _) & waiting(session, number + 1, _, _)
    first_gap(session, min_(number)) <= gap_before(session, number)
    blocked(session, number) <= (
        first_gap(session, first) & follower(session, number, _) & (number >= first)
    )
    fresh(session, number, low, command) <= free_command(session, number, low, command)
    fresh(session, number, FOLLOWS, command) <= (
        follower(session, number, command) & notin(blocked(session, number))
    )

    held(session, number, command) <- retried(session) & held(session, number, command)
    held(session, number, command) <+ (
        first_gap(session, first) & follower(session, number, command) & (number >= first)
        & (number < first + HELD)
    )
    held(other, number, command) <- (
        first_gap(session, _) & held(other, number, command) & (other != session)
        & (node_of(other) == node_of(session))
    )
    # Most gaps close by themselves. So the sender hears of one only when it repeats the command.
    Ordering.gap(node_of(session), session, number) <~ (
        gap_before(session, number) & incoming(session, number, _, _) & held(session, number, _)
    )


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
        Submitting.sending(number, low, command) & Sequencing.sequencer(replica)
        & Submitting.sender(session)
    )


class Sequenced(Sequencing, Holding, InRounds):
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
    gathered = scratch(entries=Any)
    arranged = scratch(made=Any)
    sequenced = scratch(slot=int, entries=Any)
    taken = scratch(session=Address, number=int)
    in_turn = scratch(session=Address, number=int)      # all lower numbers are taken, or given up

    free <= [(1,)]

    Remembering.lows(session, low) <= Ordering.submission(_, session, _, low, _)
    Remembering.speaking(session) <= Ordering.submission(_, session, _, _, _)
    Holding.incoming(session, number, low, command) <= (
        Ordering.submission(_, session, number, low, command) & Sequencing.sequencer(here)
        & notin(Remembering.expired(session))
    )
    InRounds.entering(Numbered(session, number, command), command) <= (
        Holding.fresh(session, number, _, command)
    )
    gathered(collect(Waiting(entry, keys))) <= InRounds.keyed(entry, keys)
    arranged(batched_by_sender(entries, slot)) <= gathered(entries) & free(slot)
    sequenced(slot + as_record(one, Round).rank, as_record(one, Round).commands) <= (
        arranged(made) & each(one, as_record(made, Arranged).rounds) & free(slot)
    )
    free(slot + as_record(made, Arranged).size) <+ free(slot) & arranged(made)

    # By the end of the tick, a command is on the sequencer's disk. A command that did not fit into
    # the batch is not acknowledged, so its sender repeats it.
    taken(as_record(entry, Numbered).session, as_record(entry, Numbered).number) <= (
        sequenced(_, entries) & each(entry, entries)
    )
    in_turn(session, number) <= (
        taken(session, number) & Holding.fresh(session, number, low, _)
        & either(low == FOLLOWS, low == number)
    )
    Remembering.lows(session, number + 1) <+ in_turn(session, number)
    Remembering.seen(session, number) <+ taken(session, number) & notin(in_turn(session, number))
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
        & Submitting.sending(number, low, command) & target(replica)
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


class Replicated(Replicating, Holding, InRounds):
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

    was_ready = table(yes=bool)
    rising = scratch(yes=bool)

    Holding.incoming(session, number, low, command) <= (
        Ordering.submission(_, session, number, low, command)
    )
    Holding.incoming(session, number, low, command) <= (
        Replicating.passed(_, session, number, low, command)
    )
    Replicating.passed(leader, session, number, low, command) <~ (
        Ordering.submission(_, session, number, low, command) & log.detector.leader(leader)
        & (leader != here)
    )

    Holding.waiting(session, number, low, command) <+ Holding.fresh(session, number, low, command)
    InRounds.entering(Entry(session, number, low, command), command) <= (
        Holding.fresh(session, number, low, command)
    )
    rising(True) <= log.ready(_) & notin(was_ready(True))
    InRounds.entering(Entry(session, number, low, command), command) <= (
        rising(_) & Holding.waiting(session, number, low, command)
    )
    log.propose(entry, keys) <= InRounds.keyed(entry, keys)
    was_ready(True) <+ log.ready(_)
    was_ready(yes) <- was_ready(yes) & notin(log.ready(_))
    Holding.waiting(session, number, low, command) <- (
        Holding.waiting(session, number, low, command) & applying(_, session, number, _, _)
    )
    Holding.retried(session) <+ applying(_, session, _, _, _) & Holding.held(session, _, _)
    # A replica that does not lead forgets commands, because senders repeat them.
    Holding.waiting(session, number, low, command) <- (
        Holding.waiting(session, number, low, command) & notin(log.detector.leader(here))
    )
    Holding.held(session, number, command) <- (
        Holding.held(session, number, command) & notin(log.detector.leader(here))
    )

    # --- deliver each command of the log once. Skip its repetitions, and the copies that are early

    repeated = scratch(session=Address, number=int)
    early = scratch(session=Address, number=int)        # its turn has not come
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
        & notin(Remembering.expired(session)) & notin(early(session, number))
    )
    Acknowledging.acknowledged(session, number) <= (
        applying(_, session, number, _, _) & log.detector.leader(here) & notin(own(session))
        & notin(Remembering.expired(session)) & notin(early(session, number))
    )
    Holding.incoming(session, number, FOLLOWS, command) <+ (
        early(session, number) & applying(_, session, number, _, command)
        & log.detector.leader(here)
    )

    # --- remember the commands. Usually a round continues the numbers of a session without a gap.
    # --- It then raises the session's row in `lows`, and adds no row to `seen`. In any other round,
    # --- the session's new commands with `FOLLOWS` are early

    round_span = scratch(session=Address, first=int, last=int, count=int)   # this round's numbers
    seen_span = scratch(session=Address, last=int, count=int)       # the seen numbers from `low` on
    # The round's first number, if all lower numbers have been seen, or are given up.
    joining = scratch(session=Address, number=int)
    # After this round, all numbers below `end` have been seen.
    gapless_round = scratch(session=Address, end=int)
    broken_round = scratch(session=Address)

    round_span(session, min_(number), max_(number), count(number)) <= (
        applying(_, session, number, _, _) & notin(Remembering.expired(session))
    )
    seen_span(session, max_(number), count()) <= (
        Remembering.seen(session, number) & Remembering.lows(session, low) & (number >= low)
    )
    joining(session, first) <= (
        round_span(session, first, _, _) & Remembering.lows(session, low) & (first <= low)
    )
    joining(session, first) <= (
        round_span(session, first, _, _) & applying(_, session, first, first, _)
    )
    joining(session, first) <= (
        round_span(session, first, _, _) & Remembering.lows(session, low)
        & seen_span(session, first - 1, first - low)
    )
    gapless_round(session, last + 1) <= (
        round_span(session, first, last, count_) & (count_ == last + 1 - first)
        & joining(session, first)
    )
    broken_round(session) <= round_span(session, _, _, _) & notin(gapless_round(session, _))
    early(session, number) <= (
        broken_round(session) & applying(_, session, number, FOLLOWS, _)
        & notin(repeated(session, number))
    )
    Remembering.lows(session, end) <+ gapless_round(session, end) & applying(_, session, _, _, _)
    Remembering.seen(session, number) <+ (
        broken_round(session) & applying(_, session, number, _, _) & notin(early(session, number))
    )
    Remembering.lows(session, low) <+ (
        broken_round(session) & applying(_, session, _, low, _) & (low != FOLLOWS)
    )

    # --- a round in which this replica stalls. Its commands get the ranks that they would have had

    stalled_entry = scratch(session=Address, number=int, low=int, command=Any)
    # An entry that is a repetition or early, or whose session has expired.
    void_entry = scratch(session=Address, number=int)
    ranked_command = scratch(rank=int, command=Any)
    # These rows follow from the log, because all members give up the same commands.
    protocol(by="the log", regained=(stalled_entry, InRounds.abandoned_rank))

    InRounds.abandoned_rank(rank, reason) <= log.left_out(rank, reason)
    stalled_entry(entry.session, entry.number, entry.low, entry.command) <= (
        log.stalled(slot, _, _) & log.line(base, rank, entries) & (slot == base + rank)
        & notin(inserted_command(_)) & each(row, entries) & (entry == as_record(row, Entry))
    )
    Remembering.speaking(session) <= stalled_entry(session, _, _, _)
    round_span(session, min_(number), max_(number), count(number)) <= (
        stalled_entry(session, number, _, _) & notin(applying(_, session, _, _, _))
    )
    joining(session, first) <= (
        stalled_entry(session, first, first, _) & round_span(session, first, _, _)
        & notin(applying(_, session, _, _, _))
    )
    void_entry(session, number) <= (
        stalled_entry(session, number, FOLLOWS, _) & broken_round(session)
    )
    void_entry(session, number) <= (
        stalled_entry(session, number, _, _) & Remembering.seen(session, number)
    )
    void_entry(session, number) <= (
        stalled_entry(session, number, _, _) & Remembering.expired(session)
    )
    void_entry(session, number) <= (
        stalled_entry(session, number, _, _) & Remembering.lows(session, low) & (number < low)
    )
    ranked_command(index(command), command) <= (
        stalled_entry(session, number, _, command) & notin(void_entry(session, number))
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
    the log yet, and `outstanding` keeps it, so it need not be in `waiting`. Only while some of its
    commands are held does it treat itself like any other sender.
    """

    held_up = scratch(session=Address)      # this leader holds commands of its own
    repeating = scratch(session=Address)    # it offers all its outstanding commands in this tick

    Windowed.target(replica) <= Replicated.log.detector.leader(replica) & (replica != here)
    Replicated.own(session) <= Submitting.sender(session)
    InRounds.entering(Entry(session, number, low, command), command) <= (
        Submitting.numbered(number, _) & Replicated.log.detector.leader(here)
        & Submitting.sender(session) & notin(held_up(_)) & notin(repeating(_))
        & Submitting.sending(number, low, command)
    )
    Submitting.done(number) <= (
        Replicated.applying(_, session, number, _, _) & Submitting.sender(session)
        & notin(Remembering.expired(session)) & notin(Replicated.early(session, number))
    )

    held_up(session) <= (
        Submitting.sender(session) & Holding.held(session, _, _)
        & Replicated.log.detector.leader(here)
    )
    Holding.incoming(session, number, low, command) <= (
        held_up(session) & Submitting.numbered(number, _) & Submitting.sending(number, low, command)
    )
    repeating(session) <= Replicated.rising(_) & Submitting.sender(session)
    repeating(session) <= held_up(session) & Replicated.log.detector.beat(_)
    repeating(session) <= (
        held_up(session) & Submitting.unbound(number) & Holding.held(session, number, _)
    )
    Holding.incoming(session, number, low, command) <= (
        repeating(session) & Submitting.sending(number, low, command)
    )
