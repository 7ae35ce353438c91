"""The sessions of `ordering.py` deliver each command of the log once, and in its sender's order.

This part of the proof has a role of its own, in which the log below the sessions may apply any
entries and install any snapshots. So the claims hold for the entries that the real log applies.
"""

from bloomish import (
    Address, Any, Claims, Program, _, across, arbitrary, as_record, calls, each, input, lemma,
    notin, output, scratch, table, use, variables,
)
from bloomish.programs.log.functions import node_of
from bloomish.programs.log.ordering import FOLLOWS, LOWS, SEEN, Entry, ReplicatedPeer, Saved

command, least, low, node, number, other, parts, row, session, slot, synced = variables(
    "command least low node number other parts row session slot synced"
)
entry = as_record(row, Entry)
saved = as_record(row, Saved)


class RecordingSessions(Program):
    """Remembers every entry for ever, and records where the sessions decide differently."""

    order = use(ReplicatedPeer, replica="deliverer")
    request = input(command=Any)

    order.submit(command) <= request(command)

    # --- the history of the log, as this replica has applied it or got it in snapshots

    arriving = scratch(session=Address, number=int, low=int, command=Any)
    applied = table(session=Address, number=int, durable=True)
    # The sender has declared that it will not repeat its numbers below `low`.
    declared = table(session=Address, low=int, durable=True)
    # A snapshot has said that all numbers below `low` were applied or declared.
    inherited = table(session=Address, low=int, durable=True)

    arriving(entry.session, entry.number, entry.low, entry.command) <= order.log.apply(_, row)
    # An entry that is skipped as early does not count. Only one with `FOLLOWS` may be early.
    counting = scratch(session=Address, number=int)
    counting(session, number) <= (
        arriving(session, number, _, _) & notin(order.early(session, number))
    )
    applied(session, number) <+ counting(session, number)
    declared(session, low) <+ arriving(session, _, low, _)
    applied(saved.session, saved.number) <+ (
        order.log.installed(_, parts) & each(row, parts) & (saved.table == SEEN)
    )
    inherited(saved.session, saved.number) <+ (
        order.log.installed(_, parts) & each(row, parts) & (saved.table == LOWS)
    )

    # --- the sessions that have expired. The claims say nothing of them from then on

    mentioned = scratch(session=Address)
    lapsing = scratch(session=Address)
    lapsed = table(session=Address, durable=True)

    mentioned(session) <= arriving(session, _, _, _)
    mentioned(session) <= applied(session, _)
    mentioned(session) <= inherited(session, _)
    lapsing(session) <= (
        mentioned(session) & order.horizon(node_of(session), least) & (session < least)
    )
    lapsed(session) <+ lapsing(session)

    # --- a rule cannot range over all ints. So the claims about lost commands are about the numbers
    # --- that `watch` has got before the first entry. The proof lets these be any numbers

    watch = input(number=int)
    watched = table(number=int, durable=True)
    begun = table(yes=bool, durable=True)

    begun(True) <+ arriving(_, _, _, _)
    begun(True) <+ order.log.installed(_, _)
    watched(number) <+ watch(number) & notin(begun(_))

    # --- deliveries

    must_skip = scratch(session=Address, number=int)
    may_skip = scratch(session=Address, number=int)
    deliverable = scratch(command=Any)
    has_duplicated = output(command=Any)
    # Four ways to lose a command. The solver finds each proof more easily than one for all.
    has_dropped = output(session=Address, number=int)
    has_overlooked = output(session=Address)
    has_mistaken = output(session=Address, number=int)      # for a repetition
    has_cut_short = output(session=Address)                 # it expires without lapsing

    must_skip(session, number) <= arriving(session, number, _, _) & applied(session, number)
    must_skip(session, number) <= (
        arriving(session, number, _, _) & inherited(session, low) & (number < low)
    )
    may_skip(session, number) <= must_skip(session, number)
    may_skip(session, number) <= (
        arriving(session, number, _, _) & declared(session, low) & (number < low)
    )
    deliverable(command) <= (
        arriving(session, number, _, command) & notin(must_skip(session, number))
    )
    deliverable(command) <= arriving(session, _, _, command) & lapsed(session)
    has_duplicated(command) <= order.due(_, command) & notin(deliverable(command))
    has_dropped(session, number) <= (
        order.applying(slot, session, number, _, command) & notin(order.repeated(session, number))
        & notin(order.early(session, number)) & notin(order.expired(session))
        & notin(order.due(slot, command))
    )
    has_overlooked(entry.session) <= (
        order.log.apply(slot, row)
        & notin(order.applying(slot, entry.session, entry.number, entry.low, entry.command))
    )
    has_cut_short(session) <= (
        arriving(session, _, _, _) & order.expired(session) & notin(lapsing(session))
    )
    has_mistaken(session, number) <= (
        order.repeated(session, number) & watched(number) & notin(may_skip(session, number))
    )

    # --- the order of a sender

    has_come = scratch(session=Address, number=int)     # it is logged by now, or given up
    following = scratch(session=Address, number=int)
    has_overtaken = output(session=Address)
    has_put_off = output(session=Address)

    has_come(session, number) <= applied(session, number)
    has_come(session, number) <= counting(session, number)
    has_come(session, number) <= watched(number) & declared(session, low) & (number < low)
    has_come(session, number) <= watched(number) & inherited(session, low) & (number < low)
    has_come(session, number) <= watched(number) & arriving(session, _, low, _) & (number < low)
    following(entry.session, entry.number) <= order.log.apply(_, row) & (entry.low == FOLLOWS)
    has_put_off(session) <= order.early(session, number) & notin(following(session, number))
    has_overtaken(session) <= (
        counting(session, other) & arriving(session, other, FOLLOWS, _)
        & notin(order.repeated(session, other)) & notin(order.expired(session))
        & watched(number) & (number < other) & notin(has_come(session, number))
    )

    # --- what a snapshot says of the sessions

    copied_number = scratch(session=Address, number=int)
    copied_low = scratch(session=Address, low=int)
    copy_covers = scratch(session=Address, number=int)
    copy_reaches = scratch(session=Address, low=int)
    excused = scratch(session=Address, number=int)
    has_omitted = output(session=Address)
    has_added = output(session=Address)

    copied_number(saved.session, saved.number) <= (
        order.log.copying(_) & order.log.part(row) & (saved.table == SEEN)
    )
    copied_low(saved.session, saved.number) <= (
        order.log.copying(_) & order.log.part(row) & (saved.table == LOWS)
    )
    copy_covers(session, number) <= copied_number(session, number)
    copy_covers(session, number) <= (
        applied(session, number) & copied_low(session, low) & (number < low)
    )
    copy_reaches(session, low) <= (
        inherited(session, low) & copied_low(session, other) & (low <= other)
    )
    excused(session, number) <= applied(session, number)
    excused(session, number) <= watched(number) & declared(session, low) & (number < low)
    excused(session, number) <= watched(number) & inherited(session, low) & (number < low)
    has_omitted(session) <= (
        order.log.copying(_) & applied(session, number) & notin(lapsed(session))
        & notin(copy_covers(session, number))
    )
    has_omitted(session) <= (
        order.log.copying(_) & inherited(session, low) & notin(lapsed(session))
        & notin(copy_reaches(session, low))
    )
    has_added(session) <= copied_number(session, number) & notin(applied(session, number))
    has_added(session) <= (
        copied_low(session, low) & watched(number) & (number < low)
        & notin(excused(session, number))
    )


ORDER = RecordingSessions.order


class SessionMemory(Claims):
    """The sessions' memory and the history: now, and as a crash would leave them (`synced`)."""

    arbitrary(ORDER.log.apply, ORDER.log.installed, ORDER.log.copying, ORDER.horizon)
    node_calls = calls(node_of)

    watched = across(RecordingSessions.watched)
    has_duplicated = across(RecordingSessions.has_duplicated)
    has_dropped = across(RecordingSessions.has_dropped)
    has_mistaken = across(RecordingSessions.has_mistaken)
    has_cut_short = across(RecordingSessions.has_cut_short)
    has_overlooked = across(RecordingSessions.has_overlooked)
    has_overtaken = across(RecordingSessions.has_overtaken)
    has_put_off = across(RecordingSessions.has_put_off)
    has_omitted = across(RecordingSessions.has_omitted)
    has_added = across(RecordingSessions.has_added)

    seen_now = across(ORDER.seen)
    seen_synced = across(ORDER.seen, synced=True)
    seen = scratch(node=Address, synced=bool, session=Address, number=int)
    seen(node, False, session, number) <= seen_now(node, session, number)
    seen(node, True, session, number) <= seen_synced(node, session, number)

    lows_now = across(ORDER.lows)
    lows_synced = across(ORDER.lows, synced=True)
    lows = scratch(node=Address, synced=bool, session=Address, low=int)
    lows(node, False, session, low) <= lows_now(node, session, low)
    lows(node, True, session, low) <= lows_synced(node, session, low)

    applied_now = across(RecordingSessions.applied)
    applied_synced = across(RecordingSessions.applied, synced=True)
    applied_number = scratch(node=Address, synced=bool, session=Address, number=int)
    applied_number(node, False, session, number) <= applied_now(node, session, number)
    applied_number(node, True, session, number) <= applied_synced(node, session, number)

    declared_now = across(RecordingSessions.declared)
    declared_synced = across(RecordingSessions.declared, synced=True)
    declared = scratch(node=Address, synced=bool, session=Address, low=int)
    declared(node, False, session, low) <= declared_now(node, session, low)
    declared(node, True, session, low) <= declared_synced(node, session, low)

    inherited_now = across(RecordingSessions.inherited)
    inherited_synced = across(RecordingSessions.inherited, synced=True)
    inherited_low = scratch(node=Address, synced=bool, session=Address, low=int)
    inherited_low(node, False, session, low) <= inherited_now(node, session, low)
    inherited_low(node, True, session, low) <= inherited_synced(node, session, low)

    lapsed_now = across(RecordingSessions.lapsed)
    lapsed_synced = across(RecordingSessions.lapsed, synced=True)
    lapsed = scratch(node=Address, synced=bool, session=Address)
    lapsed(node, False, session) <= lapsed_now(node, session)
    lapsed(node, True, session) <= lapsed_synced(node, session)

    begun_now = across(RecordingSessions.begun)
    begun_synced = across(RecordingSessions.begun, synced=True)
    begun = scratch(node=Address, synced=bool)
    begun(node, False) <= begun_now(node, _)
    begun(node, True) <= begun_synced(node, _)


class SessionClaims(SessionMemory):
    """The memory of the sessions is a summary of the history: no less, and no more."""

    remembered = scratch(node=Address, synced=bool, session=Address, number=int)
    remembered(node, synced, session, number) <= SessionMemory.seen(node, synced, session, number)
    remembered(node, synced, session, number) <= (
        SessionMemory.applied_number(node, synced, session, number)
        & SessionMemory.lows(node, synced, session, low) & (number < low)
    )

    # A round adds its numbers to `seen`, or raises `lows` above them. A row leaves `seen` only if
    # it is below `lows`.
    number_forgotten = lemma(node=Address)
    number_forgotten(node) <= (
        SessionMemory.applied_number(node, synced, session, number)
        & notin(SessionMemory.lapsed(node, synced, session))
        & notin(remembered(node, synced, session, number))
    )

    low_reached = scratch(node=Address, synced=bool, session=Address, low=int)
    low_reached(node, synced, session, low) <= (
        SessionMemory.inherited_low(node, synced, session, low)
        & SessionMemory.lows(node, synced, session, other) & (low <= other)
    )

    # `lows` takes the value of a snapshot, and only grows.
    low_forgotten = lemma(node=Address)
    low_forgotten(node) <= (
        SessionMemory.inherited_low(node, synced, session, low)
        & notin(SessionMemory.lapsed(node, synced, session))
        & notin(low_reached(node, synced, session, low))
    )

    # `seen` gets only the numbers of rounds and snapshots.
    number_invented = lemma(node=Address)
    number_invented(node) <= (
        SessionMemory.seen(node, synced, session, number)
        & notin(SessionMemory.applied_number(node, synced, session, number))
    )

    # `lows` is empty before the first entry and the first snapshot.
    low_too_early = lemma(node=Address)
    low_too_early(node) <= (
        SessionMemory.lows(node, synced, _, _) & notin(SessionMemory.begun(node, synced))
    )

    settled_number = scratch(node=Address, synced=bool, session=Address, number=int)
    settled_number(node, synced, session, number) <= (
        SessionMemory.applied_number(node, synced, session, number)
    )
    settled_number(node, synced, session, number) <= (
        SessionMemory.watched(node, number) & SessionMemory.declared(node, synced, session, low)
        & (number < low)
    )
    settled_number(node, synced, session, number) <= (
        SessionMemory.watched(node, number)
        & SessionMemory.inherited_low(node, synced, session, low) & (number < low)
    )

    # A round raises `lows` beyond its sender's `low` only if `seen` and the round leave no gap: a
    # range with as many numbers as it is long has all of them.
    gap_passed = lemma(node=Address).using("number_invented low_too_early")
    gap_passed(node) <= (
        SessionMemory.watched(node, number) & SessionMemory.lows(node, synced, session, low)
        & (number < low) & notin(settled_number(node, synced, session, number))
    )

    # Only an entry with `FOLLOWS` is skipped as early.
    wrongly_early = lemma(node=Address)
    wrongly_early(node) <= SessionMemory.has_put_off(node, _)

    # --- the claims

    # A command is due only if the log has not had its session and number before.
    delivered_twice = lemma(node=Address).using("number_forgotten low_forgotten")
    delivered_twice(node) <= SessionMemory.has_duplicated(node, _)

    # The first entry with a session and a number is due, unless it is early or given up.
    never_delivered = lemma(node=Address).using("number_invented gap_passed")
    never_delivered(node) <= SessionMemory.has_dropped(node, _, _)
    never_delivered(node) <= SessionMemory.has_overlooked(node, _)
    never_delivered(node) <= SessionMemory.has_cut_short(node, _)
    never_delivered(node) <= SessionMemory.has_mistaken(node, _, _)

    # A command with `FOLLOWS` is not due before any earlier command of its sender.
    delivered_early = lemma(node=Address).using("number_invented gap_passed")
    delivered_early(node) <= SessionMemory.has_overtaken(node, _)

    # A snapshot has all numbers that were applied, and no others but those that were given up.
    wrong_sessions = lemma(node=Address).using(
        "number_forgotten low_forgotten number_invented gap_passed"
    )
    wrong_sessions(node) <= SessionMemory.has_omitted(node, _)
    wrong_sessions(node) <= SessionMemory.has_added(node, _)
