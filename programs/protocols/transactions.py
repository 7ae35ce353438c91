"""Transactions: parts for several nodes, which all take effect or none does.

A transaction is a tuple of parts. Each part is a tuple (node, entry, row, key): the rules of that
node which read `entry` get the row. The nodes that the parts name are the participants.

- A **submitter** numbers its transactions, and repeats each one until it knows the outcome.
- The **coordinator** is the first node of a fixed roster. It gives each transaction a ticket, and
  those of one submitter in the order of their numbers. Two transactions conflict if they have parts
  with the same node and key. Then the later ticket waits for the earlier one, so there is no
  deadlock, and a submitter's order holds. The coordinator asks for votes, decides, and
  reports. On disk, it keeps open transactions with their tickets, answers for submitters, and
  commits until all participants know them. So a participant that said no can rely on it, even if
  the coordinator crashes and asks again. A ticket that the coordinator does not know was aborted.
- A **participant** checks whether each part `can` take effect here. It writes its yes to disk
  before it sends it, and cannot change it afterwards. After a commit, it delivers its parts, all in
  one tick, once. After an abort, it delivers nothing. Parts that it rejected become `declined`, so
  that the program can answer. It also says no if the tick of its vote fails.
- Parts that are in each other's way at one node **take turns** there: each has a tick of its own,
  first in the vote, and again after the commit. The transaction keeps its locks meanwhile.

`row_locks.py` extends these roles, so that parts with one key conflict only if their rows do.

A program that embeds this module derives `submit` or `keep`, `can` and `veto`, and `suspected`. It
reads `ask`, `deliver`, `declined`, `outcome` and `aborted`, and may give a reason in `because`. The
state that `can` depends on must be durable, and only delivered parts may change it. For turns, the
program derives `crowded`, copies its rows at `begun`, applies each `turn` to that copy, and derives
`passes`.

There is no clock, so a silent node is waited for. A participant that has voted yes can only wait
for the coordinator. If the program derives `suspected`, `blocked` reports such waits.

Sources: Gray, "Notes on Data Base Operating Systems" (1978), for two-phase commit and its locks;
Mohan, Lindsay, Obermarck, "Transaction Management in the R* Distributed Database Management System"
(TODS 1986), for presumed abort; Helland, "Life beyond Distributed Transactions" (CIDR 2007), for
submitters that must get exactly one answer.
"""

from bloomish import (
    Address, Any, Key, Max, Program, _, channel, collect, count, each, field, here, index, min_,
    notin, output, protocol, roster, scratch, size, table, variables,
)

(
    coordinator_, first, key, later, least, life_, low, more, node, number, part, parts, rank,
    reason, submitter, tag, ticket, yes_,
) = variables(
    "coordinator_ first key later least life_ low more node number part parts rank submitter "
    "reason tag ticket yes_"
)

Ticket = (int, int)
"""A ticket: how often the coordinator has started, and a serial number within that start."""
HELD = 1000
"""How many transactions of one submitter the coordinator holds for an earlier one, at most. The
submitter repeats the others.
"""
NO_REASON = "a node has voted no"
"""The reason for an abort that a node of release 0.11.0 has caused or decided."""


class Transactions(Program):
    """The messages between submitters, the coordinator and participants."""

    keepers = roster("keeper")
    coordinator = scratch(node=Address)
    coordinator(min_(node)) <= keepers(node)

    # A negative `low` stands for `-low`, and asks to come after the number before this one.
    # A submitter of release 0.11.0 sends none, so its transactions never wait for each other.
    begin = channel(to=Address, submitter=Address, number=int, low=int, parts=Any)
    result = channel(to=Address, number=int, commit=bool)
    abort = channel(to=Address, number=int, reason=str)
    # This transaction is still held when it is repeated, because the number before it is missing.
    gap = channel(to=Address, number=int)
    prepare = channel(to=Address, coordinator=Address, ticket=Ticket, low=Ticket, parts=Any)
    vote = channel(to=Address, participant=Address, ticket=Ticket, yes=bool)
    # A coordinator of release 0.11.0 knows no objection, so each has a vote no beside it. That
    # vote names its receiver as the participant, which tells later releases to await the reason.
    objection = channel(to=Address, ticket=Ticket, reason=str)
    decision = channel(to=Address, coordinator=Address, ticket=Ticket, commit=bool)
    ack = channel(to=Address, participant=Address, ticket=Ticket)


class Submitter(Transactions):
    """Numbers transactions, and repeats them until the outcome is known.

    `low` is the smallest number that was open when the transaction got its number. The coordinator
    may forget all answers below it. The tag tells transactions with equal parts apart.
    """

    protocol(by=("numbers of submitters", "one answer per number"))

    submit = scratch(tag=Any, parts=Any)    # one transaction for each tick that derives it
    keep = scratch(tag=Any, parts=Any)      # one transaction, for as long as its tag is derived
    outcome = output(tag=Any, commit=bool)
    aborted = output(tag=Any, reason=str)

    kept = table(tag=Any, durable=True)
    wish = scratch(tag=Any, parts=Any)
    ranked = scratch(rank=int, tag=Any, parts=Any)
    wishes = scratch(count=int)
    next_number = table(number=Max(int), durable=True)
    waiting = table(number=Key(int), low=int, tag=Any, parts=Any, durable=True)
    least_waiting = scratch(number=int)
    settled_below = scratch(number=int)
    answer = scratch(number=int, tag=Any, parts=Any, low=int, commit=bool)

    next_number <= [(1,)]

    wish(tag, parts) <= submit(tag, parts)
    wish(tag, parts) <= keep(tag, parts) & notin(kept(tag))
    kept(tag) <+ keep(tag, _)
    kept(tag) <- kept(tag) & notin(keep(tag, _))

    ranked(index((tag, parts)), tag, parts) <= wish(tag, parts)
    wishes(count()) <= wish(_, _)
    least_waiting(min_(number)) <= waiting(number, _, _, _)
    settled_below(number) <= least_waiting(number)
    settled_below(number) <= next_number(number) & notin(least_waiting(_))
    waiting(first + rank, low, tag, parts) <+ (
        ranked(rank, tag, parts) & next_number(first) & settled_below(low)
    )
    next_number(first + more) <+ next_number(first) & wishes(more)

    Transactions.begin(node, here, number, 0 - low, parts) <~ (
        waiting(number, low, _, parts) & Transactions.coordinator(node)
    )
    # Numbers jump at a start. The transaction after the gap stops waiting once it is the oldest.
    Transactions.begin(node, here, number, number, parts) <~ (
        Transactions.gap(_, number) & least_waiting(number) & waiting(number, _, _, parts)
        & Transactions.coordinator(node)
    )
    answer(number, tag, parts, low, yes_) <= (
        Transactions.result(_, number, yes_) & waiting(number, low, tag, parts)
    )
    answer(number, tag, parts, low, False) <= (
        Transactions.abort(_, number, _) & waiting(number, low, tag, parts)
    )
    aborted(tag, reason) <= answer(number, tag, _, _, False) & Transactions.abort(_, number, reason)
    aborted(tag, NO_REASON) <= (
        answer(number, tag, _, _, False) & notin(Transactions.abort(_, number, _))
    )
    waiting(number, low, tag, parts) <- answer(number, tag, parts, low, _)
    outcome(tag, yes_) <= answer(_, tag, _, _, yes_)


class Coordinator(Transactions):
    """Gives tickets, asks for votes, decides and reports.

    Only the first keeper does this. The others are idle.
    """

    members = scratch(node=Address)         # nodes that may take part: keepers and others
    members(node) <= Transactions.keepers(node)

    # Adding members is safe, because it only changes which transactions are rejected.
    protocol(
        by=("one coordinator", "unanimous votes", "a commit that is stored before it is sent"),
        extensible=members,
    )

    # After a restart, new tickets come after all earlier ones.
    waking = table(first_tick=bool)
    life = table(number=Max(int), durable=True)
    waking <= [(True,)]
    life <= [(0,)]
    waking(yes_) <- waking(yes_)
    life(life_ + 1) <+ life(life_) & waking(_)

    # --- a submission may be answered already, under way, too old, or new

    over = table(submitter=Key(Address), below=Max(int), durable=True)
    answered = table(submitter=Key(Address), number=Key(int), commit=bool, durable=True)
    reasons = table(submitter=Key(Address), number=Key(int), reason=str, durable=True)
    queue = table(
        ticket=Key(Ticket), low=Ticket, submitter=Address, number=int, parts=Any, durable=True
    )
    under_way = scratch(submitter=Address, number=int)
    offered = scratch(submitter=Address, number=int, follows=bool, parts=Any)
    unknown = scratch(submitter=Address, number=int, follows=bool, parts=Any)
    fresh = scratch(submitter=Address, number=int, parts=Any)
    ranked = scratch(rank=int, submitter=Address, number=int, parts=Any)
    newcomers = scratch(count=int)
    next_ticket = table(number=Max(int))
    open = scratch(ticket=Ticket)
    least_open = scratch(ticket=Ticket)
    closed_below = scratch(ticket=Ticket)

    next_ticket <= [(1,)]

    over(submitter, abs(low)) <= Transactions.begin(_, submitter, _, low, _)
    under_way(submitter, number) <= queue(_, _, submitter, number, _)
    offered(submitter, number, low < 0, parts) <= (
        Transactions.begin(_, submitter, number, low, parts) & notin(waking(_))
    )
    unknown(submitter, number, yes_, parts) <= (
        offered(submitter, number, yes_, parts) & over(submitter, low) & (number >= low)
        & notin(under_way(submitter, number)) & notin(answered(submitter, number, _))
    )
    Transactions.abort(submitter, number, reason) <~ (
        Transactions.begin(_, submitter, number, _, _) & reasons(submitter, number, reason)
    )
    Transactions.result(submitter, number, yes_) <~ (
        Transactions.begin(_, submitter, number, _, _) & answered(submitter, number, yes_)
        & notin(reasons(submitter, number, _))
    )
    # A submitter of release 0.11.0 knows no `abort`.
    Transactions.result(submitter, number, False) <~ (
        Transactions.begin(_, submitter, number, low, _) & (low > 0) & reasons(submitter, number, _)
    )
    reasons(submitter, number, reason) <- (
        reasons(submitter, number, reason) & over(submitter, low) & (number < low)
    )
    answered(submitter, number, yes_) <- (
        answered(submitter, number, yes_) & over(submitter, low) & (number < low)
    )

    # --- a new transaction is held until the one before it has a ticket

    held = table(submitter=Key(Address), number=Key(int), parts=Any)
    retried = scratch(submitter=Address)
    gap_before = scratch(submitter=Address, number=int)
    first_gap = scratch(submitter=Address, number=int)
    early = scratch(submitter=Address, number=int)

    retried(submitter) <= Transactions.begin(_, submitter, _, _, _)
    offered(submitter, number, True, parts) <= retried(submitter) & held(submitter, number, parts)
    gap_before(submitter, number) <= (
        unknown(submitter, number, True, _) & over(submitter, low) & (number > low)
        & notin(unknown(submitter, number - 1, _, _)) & notin(under_way(submitter, number - 1))
        & notin(answered(submitter, number - 1, _))
    )
    first_gap(submitter, min_(number)) <= gap_before(submitter, number)
    early(submitter, number) <= (
        first_gap(submitter, first) & unknown(submitter, number, True, _) & (number >= first)
    )
    fresh(submitter, number, parts) <= (
        unknown(submitter, number, _, parts) & notin(early(submitter, number))
    )
    held(submitter, number, parts) <- retried(submitter) & held(submitter, number, parts)
    held(submitter, number, parts) <+ (
        first_gap(submitter, first) & unknown(submitter, number, True, parts) & (number >= first)
        & (number < first + HELD)
    )
    # Most gaps close by themselves. So the submitter hears of one only when it repeats itself.
    Transactions.gap(submitter, number) <~ (
        first_gap(submitter, number) & Transactions.begin(_, submitter, number, _, _)
        & held(submitter, number, _)
    )

    # --- tickets

    ranked(index((submitter, number, parts)), submitter, number, parts) <= (
        fresh(submitter, number, parts)
    )
    newcomers(count()) <= fresh(_, _, _)
    closed_below(ticket) <= least_open(ticket)
    closed_below((life_, first)) <= life(life_) & next_ticket(first) & notin(least_open(_))
    queue((life_, first + rank), low, submitter, number, parts) <+ (
        ranked(rank, submitter, number, parts) & life(life_) & next_ticket(first)
        & closed_below(low)
    )
    next_ticket(first + more) <+ next_ticket(first) & newcomers(more)

    # --- a transaction starts when it is first in line for everything that it needs

    # A transaction that is committed, and that some participant has not acknowledged.
    telling = table(ticket=Key(Ticket), parts=Any, durable=True)
    wants = scratch(ticket=Ticket, node=Address, key=Any)
    in_front = scratch(node=Address, key=Any, ticket=Ticket)
    behind = scratch(ticket=Ticket)
    running = scratch(ticket=Ticket)
    involved = scratch(ticket=Ticket, node=Address)
    share = scratch(ticket=Ticket, node=Address, parts=Any)

    open(ticket) <= queue(ticket, _, _, _, _)
    open(ticket) <= telling(ticket, _)
    least_open(min_(ticket)) <= open(ticket)
    wants(ticket, field(part, 0, Address), field(part, 3, Any)) <= (
        queue(ticket, _, _, _, parts) & each(part, parts)
    )
    wants(ticket, field(part, 0, Address), field(part, 3, Any)) <= (
        telling(ticket, parts) & each(part, parts)
    )
    in_front(node, key, min_(ticket)) <= wants(ticket, node, key)
    behind(ticket) <= (
        wants(ticket, node, key) & in_front(node, key, least) & (least < ticket)
    )
    running(ticket) <= queue(ticket, _, _, _, _) & notin(behind(ticket))
    involved(ticket, node) <= wants(ticket, node, _)
    share(ticket, field(part, 0, Address), collect(part)) <= (
        queue(ticket, _, _, _, parts) & each(part, parts)
    )
    Transactions.prepare(node, here, ticket, low, parts) <~ (
        running(ticket) & queue(ticket, low, _, _, _) & share(ticket, node, parts)
    )

    # --- decide when all have said yes, or when one says no

    yes = table(ticket=Ticket, participant=Address)
    awaited = scratch(ticket=Ticket, participant=Address)
    unanimous = scratch(ticket=Ticket)
    objected = scratch(ticket=Ticket, reason=str)
    rejected = scratch(ticket=Ticket, reason=str)

    yes(ticket, node) <= (
        Transactions.vote(_, node, ticket, True) & queue(ticket, _, _, _, _)
    )
    yes(ticket, node) <- yes(ticket, node) & notin(queue(ticket, _, _, _, _))
    awaited(ticket, node) <= involved(ticket, node) & notin(yes(ticket, node))
    objected(ticket, reason) <= Transactions.objection(_, ticket, reason)
    objected(ticket, NO_REASON) <= Transactions.vote(_, node, ticket, False) & (node != here)
    objected(ticket, "a part is for a node that does not read it") <= (
        involved(ticket, node) & notin(members(node))
    )
    rejected(ticket, min_(reason)) <= objected(ticket, reason)
    unanimous(ticket) <= running(ticket) & notin(awaited(ticket, _))

    telling(ticket, parts) <+ unanimous(ticket) & queue(ticket, _, _, _, parts)
    answered(submitter, number, True) <+ unanimous(ticket) & queue(ticket, _, submitter, number, _)
    answered(submitter, number, False) <+ (
        rejected(ticket, _) & queue(ticket, _, submitter, number, _)
    )
    reasons(submitter, number, reason) <+ (
        rejected(ticket, reason) & queue(ticket, _, submitter, number, _)
    )
    Transactions.result(submitter, number, True) <~ (
        unanimous(ticket) & queue(ticket, _, submitter, number, _)
    )
    Transactions.abort(submitter, number, reason) <~ (
        rejected(ticket, reason) & queue(ticket, _, submitter, number, _)
    )
    queue(ticket, low, submitter, number, parts) <- (
        unanimous(ticket) & queue(ticket, low, submitter, number, parts)
    )
    queue(ticket, low, submitter, number, parts) <- (
        rejected(ticket, _) & queue(ticket, low, submitter, number, parts)
    )

    # --- report a commit until all have acknowledged it, and an abort to nodes that ask

    acked = table(ticket=Ticket, participant=Address)
    owed = scratch(ticket=Ticket, participant=Address)

    owed(ticket, node) <= (
        telling(ticket, _) & involved(ticket, node) & notin(acked(ticket, node))
    )
    Transactions.decision(node, here, ticket, True) <~ owed(ticket, node)
    acked(ticket, node) <= Transactions.ack(_, node, ticket)
    telling(ticket, parts) <- telling(ticket, parts) & notin(owed(ticket, _))
    acked(ticket, node) <- acked(ticket, node) & notin(telling(ticket, _))
    Transactions.decision(node, here, ticket, False) <~ (
        Transactions.vote(_, node, ticket, True) & notin(queue(ticket, _, _, _, _))
        & notin(telling(ticket, _))
    )


class Voter(Transactions):
    """Votes, waits for the decision, and delivers the parts.

    A message about a ticket below `closed` came late: all participants know the outcome already.
    """

    ask = scratch(ticket=Ticket, part=Any)          # can this part take effect?
    can = scratch(ticket=Ticket, part=Any)          # yes, it can
    veto = scratch(ticket=Ticket)                   # the parts cannot take effect together
    deliver = scratch(ticket=Ticket, part=Any)      # the part is committed
    declined = scratch(ticket=Ticket, part=Any)     # the part could not take effect
    because = scratch(ticket=Ticket, reason=str)    # why it could not
    crowded = scratch(ticket=Ticket)                # the parts must take turns
    begun = scratch(ticket=Ticket)                  # their turns are tried from the next tick on
    turn = scratch(ticket=Ticket, part=Any)         # can this part follow the earlier turns?
    passes = scratch(ticket=Ticket, part=Any)       # yes, it can
    suspected = scratch(node=Address)
    blocked = output(ticket=Ticket, coordinator=Address)

    protocol(
        by=(
            "one transaction at a time for each key",
            "one slot per tick",
            "a vote that is logged before it is sent",
            "the coordinator's decision",
        ),
        ordered=(ask, deliver, declined),
    )

    closed = table(below=Max(Ticket), durable=True)
    prepared = table(ticket=Key(Ticket), coordinator=Address, parts=Any, durable=True)
    settled = table(ticket=Key(Ticket), commit=bool, durable=True)
    asked = scratch(ticket=Ticket, coordinator=Address, parts=Any)
    unable = scratch(ticket=Ticket)
    in_doubt = scratch(ticket=Ticket, coordinator=Address, parts=Any)

    # If a `prepare` makes its tick fail, the node replaces it by a `prepare` without parts, which
    # gets the vote no.
    untried = scratch(ticket=Ticket)
    untried(ticket) <= asked(ticket, _, ())

    # If a later ticket holds one of its locks, a ticket was already aborted. Its parts are not
    # tried, because declining them could disturb the later transaction. A subclass finds these.
    overtaken = scratch(ticket=Ticket)

    # The place of the part whose turn is next: in the vote, and after the commit. A restart begins
    # the vote anew.
    trying = table(ticket=Key(Ticket), place=int)
    turns = table(ticket=Key(Ticket), place=int, durable=True)
    undecided = scratch(ticket=Ticket)      # the vote needs a further tick
    unfinished = scratch(ticket=Ticket)     # so does the delivery

    closed(low) <= Transactions.prepare(_, _, _, low, _)
    asked(ticket, coordinator_, parts) <= (
        Transactions.prepare(_, coordinator_, ticket, _, parts)
        & closed(low) & (ticket >= low)
        & notin(prepared(ticket, _, _)) & notin(settled(ticket, _))
    )
    ask(ticket, part) <= (
        asked(ticket, _, parts) & each(part, parts) & notin(overtaken(ticket))
        & notin(trying(ticket, _))
    )
    unable(ticket) <= overtaken(ticket)
    unable(ticket) <= untried(ticket)
    unable(ticket) <= ask(ticket, part) & notin(can(ticket, part))
    unable(ticket) <= asked(ticket, _, _) & veto(ticket)
    declined(ticket, part) <= ask(ticket, part) & notin(can(ticket, part))
    prepared(ticket, coordinator_, parts) <+ (
        asked(ticket, coordinator_, parts) & notin(unable(ticket)) & notin(undecided(ticket))
    )
    settled(ticket, False) <+ unable(ticket)

    # --- each request tries one turn, and the participant repeats the request to itself

    begun(ticket) <= ask(ticket, _) & crowded(ticket) & notin(unable(ticket))
    trying(ticket, 0) <+ begun(ticket)
    turn(ticket, part) <= (
        asked(ticket, _, parts) & trying(ticket, number) & each(part, parts, position=rank)
        & (rank == number)
    )
    unable(ticket) <= turn(ticket, part) & notin(passes(ticket, part))
    undecided(ticket) <= begun(ticket)
    undecided(ticket) <= (
        asked(ticket, _, parts) & trying(ticket, number) & (number + 1 < size(parts))
    )
    trying(ticket, number + 1) <+- undecided(ticket) & trying(ticket, number)
    Transactions.prepare(here, coordinator_, ticket, low, parts) <~ (
        Transactions.prepare(_, coordinator_, ticket, low, parts) & undecided(ticket)
    )
    turns(ticket, 0) <+ turn(ticket, _) & notin(unable(ticket)) & notin(undecided(ticket))
    trying(ticket, number) <- trying(ticket, number) & turns(ticket, _)
    trying(ticket, number) <- trying(ticket, number) & settled(ticket, _)
    trying(ticket, number) <- trying(ticket, number) & closed(low) & (ticket < low)

    # --- a participant that votes no knows that the transaction aborts, and says why

    ground = scratch(ticket=Ticket, rank=int, reason=str)
    first_ground = scratch(ticket=Ticket, ground=Any)
    objections = table(ticket=Ticket, reason=str, durable=True)
    objecting = scratch(ticket=Ticket, coordinator=Address, reason=str)

    ground(ticket, 0, reason) <= because(ticket, reason)
    ground(ticket, 1, "a tick would fail") <= untried(ticket)
    ground(ticket, 2, field(part, 1, str) + " has no effect") <= declined(ticket, part)
    ground(ticket, 2, field(part, 1, str) + " has no effect") <= (
        turn(ticket, part) & notin(passes(ticket, part))
    )
    ground(ticket, 3, "two parts need one row") <= veto(ticket)
    ground(ticket, 4, NO_REASON) <= unable(ticket)
    first_ground(ticket, min_((rank, reason))) <= unable(ticket) & ground(ticket, rank, reason)
    objecting(ticket, coordinator_, field(first, 1, str)) <= (
        asked(ticket, coordinator_, _) & first_ground(ticket, first)
    )
    objections(ticket, field(first, 1, str)) <+ first_ground(ticket, first)
    objecting(ticket, coordinator_, reason) <= (
        Transactions.prepare(_, coordinator_, ticket, _, _) & objections(ticket, reason)
    )
    objecting(ticket, coordinator_, NO_REASON) <= (
        Transactions.prepare(_, coordinator_, ticket, _, _) & settled(ticket, False)
        & notin(objections(ticket, _))
    )
    Transactions.objection(coordinator_, ticket, reason) <~ objecting(ticket, coordinator_, reason)
    Transactions.vote(coordinator_, coordinator_, ticket, False) <~ (
        objecting(ticket, coordinator_, _)
    )

    # --- one that votes yes repeats its vote until it has taken the outcome

    in_doubt(ticket, coordinator_, parts) <= (
        prepared(ticket, coordinator_, parts) & notin(settled(ticket, _))
    )
    Transactions.vote(coordinator_, here, ticket, True) <~ in_doubt(ticket, coordinator_, _)
    blocked(ticket, coordinator_) <= in_doubt(ticket, coordinator_, _) & suspected(coordinator_)

    settled(ticket, yes_) <+ (
        Transactions.decision(_, _, ticket, yes_) & in_doubt(ticket, _, _)
        & notin(unfinished(ticket))
    )
    deliver(ticket, part) <= (
        Transactions.decision(_, _, ticket, True) & in_doubt(ticket, _, parts) & each(part, parts)
        & notin(turns(ticket, _))
    )
    deliver(ticket, part) <= (
        Transactions.decision(_, _, ticket, True) & turns(ticket, number)
        & in_doubt(ticket, _, parts) & each(part, parts, position=rank) & (rank == number)
    )
    unfinished(ticket) <= (
        Transactions.decision(_, _, ticket, True) & turns(ticket, number)
        & in_doubt(ticket, _, parts) & (number + 1 < size(parts))
    )
    turns(ticket, number + 1) <+- unfinished(ticket) & turns(ticket, number)
    Transactions.decision(here, coordinator_, ticket, True) <~ (
        unfinished(ticket) & in_doubt(ticket, coordinator_, _)
    )
    Transactions.ack(coordinator_, here, ticket) <~ (
        Transactions.decision(_, coordinator_, ticket, True) & notin(unfinished(ticket))
    )

    turns(ticket, number) <- turns(ticket, number) & closed(low) & (ticket < low)
    objections(ticket, reason) <- objections(ticket, reason) & closed(low) & (ticket < low)
    prepared(ticket, coordinator_, parts) <- (
        prepared(ticket, coordinator_, parts) & closed(low) & (ticket < low)
    )
    settled(ticket, yes_) <- settled(ticket, yes_) & closed(low) & (ticket < low)


class Participant(Voter):
    """A voter at which each part locks its key."""

    protocol(by="one transaction at a time for each key")

    locking = scratch(ticket=Ticket, key=Any)
    locking(ticket, field(part, 3, Any)) <= Voter.asked(ticket, _, parts) & each(part, parts)
    locking(ticket, field(part, 3, Any)) <= Voter.in_doubt(ticket, _, parts) & each(part, parts)
    Voter.overtaken(ticket) <= (
        Voter.asked(ticket, _, _) & locking(ticket, key) & locking(later, key) & (later > ticket)
    )


class Keeper(Coordinator, Participant):
    """A keeper that also takes part in transactions."""
